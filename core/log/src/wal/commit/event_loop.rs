//! [`EventLoop`]: one thread that serves connections and commits their writes, so that a write wakes no other thread.
//!
//! The thread drives a runtime of its own, and leaves it for each commit. If a commit takes long, a standby thread can
//! therefore take over the runtime, and readers do not wait for the disk. The two threads then swap roles.

use std::cell::OnceCell;
use std::future::{Future, poll_fn};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Notify;

use super::ticket::WakeWriters;
use crate::tasks::{Tasks, panic_text};

/// The standby checks this often while there are commits, and takes over if it finds the same commit twice.
const STANDBY_TICK: Duration = Duration::from_millis(5);

thread_local! {
    static CURRENT: OnceCell<Arc<LoopShared>> = const { OnceCell::new() };
}

type Commit = Box<dyn FnOnce() + Send>;

/// A thread for tasks that mostly do socket I/O and small writes. Cheap to clone.
///
/// Its threads end once all handles are dropped and all tasks have ended.
#[derive(Clone)]
pub struct EventLoop(Arc<Owner>);

impl std::fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EventLoop")
    }
}

struct Owner {
    shared: Arc<LoopShared>,
    own: Handle,
    main: Handle,
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl EventLoop {
    /// Starts threads called `name` that drive `runtime`, which must be a current-thread runtime. Call this inside the
    /// main runtime.
    ///
    /// # Errors
    /// Fails if a thread cannot be started.
    pub fn start(name: &str, runtime: Runtime) -> io::Result<Self> {
        let owner = Owner { shared: Arc::default(), own: runtime.handle().clone(), main: Handle::current() };
        let runtime = Arc::new(OwnRuntime(Some(runtime)));
        for is_standby in [false, true] {
            let (shared, main, runtime) = (owner.shared.clone(), owner.main.clone(), runtime.clone());
            std::thread::Builder::new().name(name.to_owned()).spawn(move || {
                let _main = main.enter();
                shared.run(runtime.0.as_ref().expect("taken only on drop"), is_standby);
            })?;
        }
        Ok(Self(Arc::new(owner)))
    }

    /// Returns the loop's runtime, with which the sockets of its tasks should be registered.
    pub fn handle(&self) -> &Handle {
        &self.0.own
    }

    /// Runs a member of `tasks` on the loop. Its timers, and everything that it spawns, belong to the main runtime.
    pub fn spawn(&self, tasks: &Tasks, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        let (owner, mut task) = (self.0.clone(), Box::pin(task));
        let _own = self.0.own.enter();
        tasks.spawn(
            name,
            poll_fn(move |cx| {
                let _main = owner.main.enter();
                task.as_mut().poll(cx)
            }),
        );
    }
}

#[cfg(test)]
impl EventLoop {
    /// Makes the current thread act as a loop without a standby, whose commits run in the returned future. A test can
    /// then poll each writer by hand, in virtual time.
    pub(in crate::wal) fn adopt_thread() -> impl Future<Output = ()> + Send {
        let shared = CURRENT.with(|current| current.get_or_init(Arc::default).clone());
        async move {
            while let Some(commit) = shared.next_commit().await {
                commit();
                shared.state.lock().is_busy = false;
            }
        }
    }
}

/// A runtime that may be dropped inside another one.
struct OwnRuntime(Option<Runtime>);

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// The state that the two threads share with each other and with the logs.
#[derive(Default)]
pub(super) struct LoopShared {
    state: Mutex<LoopState>,
    /// Wakes the thread that drives the runtime.
    has_work: Notify,
    standby: Condvar,
}

#[derive(Default)]
struct LoopState {
    next_commit: Option<Commit>,
    /// Whether a commit is waiting or running. There is only one at a time, so that one thread is always free.
    is_busy: bool,
    /// The number of commits that have started.
    commits: u64,
    /// Whether neither thread drives the runtime.
    is_unattended: bool,
    is_standby_asleep: bool,
    is_stopped: bool,
    /// The groups whose writers have to be woken. There is at most one for each waiting writer.
    wakes: Vec<WakeWriters>,
}

impl LoopShared {
    /// Returns the loop that this thread belongs to.
    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.get().cloned()).ok().flatten()
    }

    /// Runs `commit` once the tasks that are ready have run. Returns `false` and drops it if the loop has another one.
    pub(super) fn try_commit(&self, commit: Commit) -> bool {
        let mut state = self.state.lock();
        if state.is_busy || state.is_stopped {
            return false;
        }
        (state.next_commit, state.is_busy) = (Some(commit), true);
        drop(state);
        self.has_work.notify_one();
        true
    }

    /// Wakes writers from inside the runtime. From outside, each of them would cost a system call.
    pub(super) fn wake(&self, writers: WakeWriters) {
        let mut state = self.state.lock();
        if state.is_stopped {
            drop(state);
            return drop(writers);
        }
        state.wakes.push(writers);
        drop(state);
        self.has_work.notify_one();
    }

    fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.has_work.notify_one();
        self.standby.notify_all();
    }

    fn run(self: &Arc<Self>, runtime: &Runtime, mut is_standby: bool) {
        CURRENT.with(|current| _ = current.set(self.clone()));
        while !is_standby || self.wait_to_take_over() {
            let Some(commit) = runtime.block_on(self.next_commit()) else { return };
            if let Err(panic) = catch_unwind(AssertUnwindSafe(commit)) {
                tracing::error!(error = panic_text(panic.as_ref()), "a committer stopped unexpectedly");
            }
            let mut state = self.state.lock();
            state.is_busy = false;
            is_standby = !std::mem::take(&mut state.is_unattended);
        }
    }

    /// Wakes writers until there is a commit to run. Returns `None` once the loop has stopped.
    async fn next_commit(&self) -> Option<Commit> {
        loop {
            let (wakes, commit, is_stopped) = {
                let mut state = self.state.lock();
                let commit = state.next_commit.take();
                if commit.is_some() {
                    state.commits += 1;
                    state.is_unattended = true;
                    if std::mem::take(&mut state.is_standby_asleep) {
                        self.standby.notify_one();
                    }
                }
                (std::mem::take(&mut state.wakes), commit, state.is_stopped)
            };
            drop(wakes);
            if commit.is_some() || is_stopped {
                return commit;
            }
            self.has_work.notified().await;
        }
    }

    /// Waits until a commit has kept the other thread for a whole tick. Returns `false` once the loop has stopped.
    fn wait_to_take_over(&self) -> bool {
        let mut state = self.state.lock();
        while !state.is_stopped {
            let commits = state.commits;
            self.standby.wait_for(&mut state, STANDBY_TICK);
            if state.commits != commits || state.is_stopped {
                continue;
            }
            if std::mem::take(&mut state.is_unattended) {
                return true;
            }
            state.is_standby_asleep = true;
            self.standby.wait(&mut state);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;
    use std::thread::ThreadId;

    use tokio::runtime::Builder;
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::tasks::Threads;
    use crate::wal::commit::ticket::Ticket;

    const TIMEOUT: Duration = Duration::from_secs(10);

    fn start() -> (EventLoop, Tasks) {
        let runtime = Builder::new_current_thread().build().expect("a runtime");
        (EventLoop::start("test", runtime).expect("two threads"), Tasks::new(Threads::Spawn))
    }

    /// Returns the thread that runs a new task. The task uses a timer, which only the main runtime has.
    async fn serving_thread(event_loop: &EventLoop, tasks: &Tasks) -> ThreadId {
        let (sender, thread) = oneshot::channel();
        event_loop.spawn(tasks, "reader", async move {
            sleep(Duration::from_millis(1)).await;
            sender.send(std::thread::current().id()).expect("the test waits");
        });
        timeout(TIMEOUT, thread).await.expect("the loop runs").expect("the task finishes")
    }

    async fn wait_until(holds: impl Fn() -> bool) {
        let waiting = async {
            while !holds() {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(TIMEOUT, waiting).await.expect("it happens in time");
    }

    #[tokio::test]
    async fn tasks_keep_running_while_a_commit_hangs() {
        let (event_loop, tasks) = start();
        let shared = &event_loop.0.shared;
        for _ in 0..3 {
            wait_until(|| shared.state.lock().is_standby_asleep).await;
            let before = serving_thread(&event_loop, &tasks).await;
            let ((release, released), (sender, committing)) = (sync_channel::<()>(1), oneshot::channel());
            assert!(shared.try_commit(Box::new(move || {
                sender.send(std::thread::current().id()).expect("the test waits");
                released.recv().expect("the test releases it");
            })));
            assert_eq!(committing.await, Ok(before));
            assert_ne!(serving_thread(&event_loop, &tasks).await, before);
            assert!(!shared.try_commit(Box::new(|| {})), "no thread would be left");
            release.send(()).expect("the commit waits");
            wait_until(|| !shared.state.lock().is_busy).await;
        }
    }

    #[tokio::test]
    async fn the_loop_survives_a_commit_that_panics() {
        let (event_loop, tasks) = start();
        let shared = &event_loop.0.shared;
        assert!(shared.try_commit(Box::new(|| panic!("broken on purpose"))));
        wait_until(|| !shared.state.lock().is_busy).await;
        serving_thread(&event_loop, &tasks).await;
    }

    #[tokio::test]
    async fn the_threads_end_after_the_last_task_and_writers_are_still_woken() {
        let (event_loop, tasks) = start();
        let (shared, stop) = (event_loop.0.shared.clone(), tasks.stop_token());
        event_loop.spawn(&tasks, "connection", async move { stop.cancelled().await });
        drop(event_loop);
        assert!(!shared.state.lock().is_stopped);
        tasks.join().await;
        wait_until(|| Arc::strong_count(&shared) == 1).await;

        let ticket = Arc::<Ticket>::default();
        shared.wake(ticket.publish(Ok(())));
        assert_eq!(Arc::strong_count(&ticket), 1, "nothing is left for the loop");
    }
}
