//! [`CommitRunner`], which runs committers on blocking threads in production, and in tasks in a simulation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::event_loop::LoopShared;
use super::ticket::WakeWriters;
use crate::random::Random;
use crate::tasks::{Tasks, Threads};

/// The time that an idle committer thread stays alive. Occasional writes reuse it, and an idle log has no thread.
const STAY: Duration = Duration::from_millis(200);

/// Something with groups to commit.
pub(super) trait CommitJob: Send + Sync + 'static {
    /// Commits one after the other until nothing is pending. May block the thread.
    fn drive(&self, linger: bool);
}

/// An executor for committers. Idle trees have no committer.
///
/// No thread of the caller's runtime ever waits for a sync. Even one blocked worker can stop the whole runtime: the
/// others cannot steal a task that has yielded there, and may all sleep without polling the sockets and timers.
#[derive(Clone, Debug)]
pub struct CommitRunner {
    tasks: Tasks,
    /// In simulation: how long a write takes at most.
    latency: Duration,
    random: Random,
    crew: Arc<Crew>,
}

impl CommitRunner {
    /// Creates a runner that uses the threads of `tasks`.
    pub fn new(tasks: Tasks) -> Self {
        Self::simulated(tasks, Duration::ZERO, Random::from_seed(0))
    }

    /// Creates a runner for simulation, in which a write takes up to `latency` of virtual time.
    pub fn simulated(tasks: Tasks, latency: Duration, random: Random) -> Self {
        Self { tasks, latency, random, crew: Arc::default() }
    }

    /// Returns `true` if jobs run in parallel.
    pub(super) fn has_threads(&self) -> bool {
        self.tasks.threads() == Threads::Spawn
    }

    /// Returns the event loop that the caller runs on, if it may commit.
    pub(super) fn event_loop(&self) -> Option<Arc<LoopShared>> {
        self.has_threads().then(LoopShared::current).flatten()
    }

    /// Runs a job soon.
    pub(super) fn submit(&self, job: Arc<dyn CommitJob>) {
        match self.tasks.threads() {
            Threads::Spawn => {
                if !self.crew.push(job) {
                    self.send_for_committer();
                }
            }
            Threads::Inline => {
                let latency = self.latency.mul_f64(self.random.below(1_000) as f64 / 1_000.0);
                self.tasks.spawn("commit", async move {
                    tokio::time::sleep(latency).await;
                    job.drive(false);
                });
            }
        }
    }

    /// Wakes writers from a task. A runtime without worker threads may never run again while the writers belong to
    /// another runtime, so in that case they are woken directly.
    pub(super) fn wake_on_runtime(&self, wake: WakeWriters) {
        if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
            self.tasks.spawn("wake writers", async move { drop(wake) });
        }
    }

    fn send_for_committer(&self) {
        let (tasks, crew, stop) = (self.tasks.clone(), self.crew.clone(), self.tasks.stop_token());
        self.tasks.spawn("commit", async move {
            let serving = crew.clone();
            let work = tasks.blocking_on_disk(move || serving.serve());
            tokio::pin!(work);
            let ended = tokio::select! {
                biased;
                ended = &mut work => ended,
                () = stop.cancelled() => {
                    crew.close();
                    work.await
                }
            };
            if let Err(error) = ended {
                tracing::error!(%error, "a committer stopped unexpectedly");
            }
        });
    }
}

/// Where jobs wait for committers, and committers for jobs.
#[derive(Default)]
struct Crew {
    waiting: Mutex<CommitQueue>,
    called: Condvar,
}

#[derive(Default)]
struct CommitQueue {
    jobs: VecDeque<Arc<dyn CommitJob>>,
    committers: usize,
    /// Threads no longer wait for more work.
    closed: bool,
}

impl std::fmt::Debug for Crew {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Crew").field("committers", &self.waiting.lock().committers).finish_non_exhaustive()
    }
}

impl Crew {
    /// Queues a job. Returns `false` if no committer is waiting, so the caller must start one.
    fn push(&self, job: Arc<dyn CommitJob>) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.jobs.push_back(job);
        let taken = waiting.jobs.len() <= waiting.committers;
        drop(waiting);
        if taken {
            self.called.notify_one();
        }
        taken
    }

    /// Does jobs until there has been none for a while.
    fn serve(&self) {
        let mut waiting = self.waiting.lock();
        loop {
            if let Some(job) = waiting.jobs.pop_front() {
                drop(waiting);
                job.drive(true);
                drop(job);
                waiting = self.waiting.lock();
            } else if waiting.closed {
                return;
            } else {
                waiting.committers += 1;
                let late = self.called.wait_for(&mut waiting, STAY).timed_out();
                waiting.committers -= 1;
                if late && waiting.jobs.is_empty() {
                    return;
                }
            }
        }
    }

    /// Ends the threads that wait for work.
    fn close(&self) {
        self.waiting.lock().closed = true;
        self.called.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
    use std::thread::ThreadId;

    use futures::task::{ArcWake, waker};
    use tokio::runtime::Builder;

    use super::*;
    use crate::wal::commit::ticket::Ticket;

    /// Says which thread did it.
    struct Job(SyncSender<ThreadId>);

    impl CommitJob for Job {
        fn drive(&self, linger: bool) {
            assert!(linger, "a committer with a thread of its own may wait on it");
            self.0.send(std::thread::current().id()).expect("the test waits");
        }
    }

    impl ArcWake for Job {
        fn wake_by_ref(job: &Arc<Self>) {
            job.drive(true);
        }
    }

    fn job() -> (Arc<Job>, Receiver<ThreadId>) {
        let (done, does) = sync_channel(1);
        (Arc::new(Job(done)), does)
    }

    #[expect(clippy::disallowed_methods, reason = "the test joins it")]
    fn committer(crew: &Arc<Crew>) -> std::thread::JoinHandle<()> {
        let crew = crew.clone();
        std::thread::spawn(move || crew.serve())
    }

    /// Until so many wait for jobs.
    fn waits(crew: &Crew, committers: usize) {
        while crew.waiting.lock().committers != committers {
            std::thread::yield_now();
        }
    }

    #[test]
    fn writers_are_woken_by_a_worker_and_by_the_committer_where_no_task_would_run() {
        let threaded = || Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let (working, ended) = (threaded(), threaded().handle().clone());
        let undriven = Builder::new_current_thread().build().expect("a runtime");
        for (runtime, here) in [(working.handle(), false), (&ended, true), (undriven.handle(), true)] {
            let _within = runtime.enter();
            let (runner, ticket) = (CommitRunner::new(Tasks::new(Threads::Spawn)), Arc::<Ticket>::default());
            let ((writer, woken), mut answer) = (job(), Box::pin(ticket.wait()));
            let waker = waker(writer);
            let mut context = std::task::Context::from_waker(&waker);
            assert!(answer.as_mut().poll(&mut context).is_pending());
            runner.wake_on_runtime(ticket.publish(Ok(())));
            let thread = woken.recv_timeout(STAY * 50).expect("woken");
            assert_eq!(thread == std::thread::current().id(), here);
            assert!(answer.as_mut().poll(&mut context).is_ready());
        }
    }

    #[test]
    fn a_committer_is_sent_for_where_more_jobs_wait_than_committers() {
        let crew = Crew::default();
        assert!(!crew.push(job().0), "nobody is there");
        crew.waiting.lock().jobs.clear();
        crew.waiting.lock().committers = 2;
        assert!(crew.push(job().0) && crew.push(job().0), "each has one");
        assert!(!crew.push(job().0), "two cannot do three");
    }

    #[test]
    fn a_committer_that_has_nothing_to_do_stays_for_a_moment_and_takes_the_next_job() {
        let crew = Arc::new(Crew::default());
        let (first, did) = job();
        assert!(!crew.push(first));
        let serving = committer(&crew);
        let thread = did.recv_timeout(STAY * 50).expect("done");
        waits(&crew, 1);
        let (second, did) = job();
        assert!(crew.push(second), "it stays");
        assert_eq!(did.recv_timeout(STAY * 50), Ok(thread));
        serving.join().expect("ends when there has been nothing to do");
        assert_eq!(crew.waiting.lock().committers, 0, "nobody counts on it any more");
        assert!(!crew.push(job().0));
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the committer is a thread that waits in real time")]
    fn a_job_that_comes_as_a_committer_is_about_to_leave_is_done() {
        let crew = Arc::new(Crew::default());
        let serving = committer(&crew);
        waits(&crew, 1);
        let (last, did) = job();
        let mut waiting = crew.waiting.lock();
        // It has waited long enough, and finds that others are at the jobs.
        std::thread::sleep(STAY * 2);
        waiting.jobs.push_back(last);
        drop(waiting);
        did.recv_timeout(STAY * 50).expect("the writer that left it counted on the committer");
        serving.join().expect("ends");
    }

    #[test]
    fn whoever_waits_for_jobs_goes_home_when_the_crew_is_closed() {
        let crew = Arc::new(Crew::default());
        let serving = committer(&crew);
        waits(&crew, 1);
        let (left, did) = job();
        assert!(crew.push(left));
        crew.close();
        serving.join().expect("ends");
        assert!(did.try_recv().is_ok(), "what was left is done first");
    }
}
