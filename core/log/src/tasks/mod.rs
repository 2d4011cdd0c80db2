//! Task management for a site. Tasks are named, owned and joined, and their panics are reported.
//!
//! No other module spawns tasks. Blocking work goes through [`Tasks::blocking`], which a simulation runs inline.
//! Work that is repeated or retried is paced by a [`BackgroundLoop`].

mod background;

use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

pub use self::background::BackgroundLoop;
use self::background::ProblemSlot;
use crate::error::{Error, ErrorKind};
use crate::logging::redacted;

/// The most blocking threads of the runtime that [`Tasks::blocking_on_disk`] takes. Tokio has 512 by default.
const DISK_THREADS: usize = 128;

/// The place where blocking work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// On separate threads, as in production.
    Spawn,
    /// Sequentially in the caller's task, as in a simulation.
    Inline,
}

struct TaskSet {
    stop: CancellationToken,
    running: Mutex<JoinSet<()>>,
    panics: Mutex<Vec<String>>,
    problems: Mutex<Vec<Weak<ProblemSlot>>>,
    threads: Threads,
    /// The child sets, which stop no later than this one.
    parts: Mutex<Vec<Tasks>>,
}

impl TaskSet {
    fn new(stop: CancellationToken, threads: Threads) -> Self {
        let (running, panics, parts) = (Mutex::new(JoinSet::new()), Mutex::default(), Mutex::default());
        Self { stop, running, panics, problems: Mutex::default(), threads, parts }
    }
}

/// A set of tasks with one stop signal. Cheap to clone.
#[derive(Clone)]
pub struct Tasks(Arc<TaskSet>);

impl std::fmt::Debug for Tasks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tasks").field("running", &self.0.running.lock().len()).finish()
    }
}

impl Tasks {
    /// Creates an empty set.
    pub fn new(threads: Threads) -> Self {
        Self(Arc::new(TaskSet::new(CancellationToken::new(), threads)))
    }

    /// Creates a child set that can be stopped separately. Stopping, joining or aborting this set also affects the
    /// child.
    #[must_use]
    pub fn part(&self) -> Self {
        let part = Self(Arc::new(TaskSet::new(self.0.stop.child_token(), self.0.threads)));
        let mut parts = self.0.parts.lock();
        parts.retain(|part| !part.0.stop.is_cancelled() || !part.0.running.lock().is_empty());
        parts.push(part.clone());
        part
    }

    /// Returns this set and all of its descendants.
    fn all(&self) -> Vec<Self> {
        let parts = self.0.parts.lock().clone();
        std::iter::once(self.clone()).chain(parts.iter().flat_map(Self::all)).collect()
    }

    /// Returns where blocking work runs.
    pub fn threads(&self) -> Threads {
        self.0.threads
    }

    /// Returns the stop signal. Use a child token to stop a single component.
    pub fn stop_token(&self) -> CancellationToken {
        self.0.stop.clone()
    }

    /// Spawns a task, which must end on its own or when it sees the stop signal. A panic ends only this task, and is
    /// logged and recorded in [`panics`](Self::panics).
    pub fn spawn(&self, name: impl Into<String>, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name.into(), Box::pin(task));
    }

    /// Not generic, so that Tokio's task code is compiled once instead of once for every task.
    fn spawn_boxed(&self, name: String, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let inner = Arc::downgrade(&self.0);
        let mut running = self.0.running.lock();
        while running.try_join_next().is_some() {}
        running.spawn(async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                let said = panic_text(panic.as_ref());
                tracing::error!(task = name, panic = redacted(&said), "task panicked");
                if let Some(inner) = inner.upgrade() {
                    inner.panics.lock().push(format!("{name}: {said}"));
                }
            }
        });
    }

    /// Runs `work` to completion in its own task and returns the result. Dropping the future does not stop the work.
    ///
    /// # Errors
    /// Returns the error of `work`, or `Unavailable` if it panicked. If the task was aborted, the work may have taken
    /// effect, so the error has the detail [`OutcomeUnknown`](crate::error::ErrorDetail::OutcomeUnknown).
    pub async fn finish<T: Send + 'static>(
        &self,
        name: impl Into<String>,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let (name, (sender, answer)) = (name.into(), oneshot::channel());
        self.spawn(name.clone(), async move {
            match AssertUnwindSafe(work).catch_unwind().await {
                Ok(result) => _ = sender.send(result),
                Err(panic) => {
                    let message = format!(
                        "the task {name:?} panicked and may be partly done: {}; restart the node and report \
                         this bug",
                        panic_text(panic.as_ref())
                    );
                    let _gone = sender.send(Err(Error::new(ErrorKind::Unavailable, message)));
                    // `spawn` logs and records the panic.
                    std::panic::resume_unwind(panic);
                }
            }
        });
        answer.await.unwrap_or_else(|_| {
            let message = "the site stopped before it finished the request; check whether it took effect";
            Err(Error::outcome_unknown(message).caused_by_shutdown())
        })
    }

    /// Runs blocking work on a blocking thread, or inline under [`Threads::Inline`]. Dropping the future does not stop
    /// the work.
    ///
    /// # Errors
    /// Returns `Unavailable` if the work panicked or the runtime is shutting down.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.begin_blocking(work).await
    }

    /// Like [`blocking`](Self::blocking), for work that may hang with a disk in any number of trees at once.
    ///
    /// The runtime has a limited number of blocking threads, which scans and other requests need too. Such work takes only
    /// some of them, and beyond that gets a thread of its own.
    pub(crate) async fn blocking_on_disk(
        &self,
        work: impl Fn() + Send + Sync + 'static,
    ) -> Result<(), Error> {
        static SHARE: Semaphore = Semaphore::const_new(DISK_THREADS);
        if let Ok(permit) = SHARE.try_acquire() {
            let counted = move || {
                let _permit = permit;
                work();
            };
            return self.blocking(counted).await;
        }
        let (work, runtime, (ended, end)) = (Arc::new(work), Handle::current(), oneshot::channel());
        let own = work.clone();
        let spawned = std::thread::Builder::new().name("tidewire-disk".to_owned()).spawn(move || {
            let _within = runtime.enter();
            own();
            let _gone = ended.send(());
        });
        match spawned {
            Ok(_) => end.await.map_err(|_| Error::new(ErrorKind::Unavailable, "blocking work panicked")),
            // The system allows no more threads, so the work waits for one of the runtime's.
            Err(_) => self.blocking(move || work()).await,
        }
    }

    /// Starts blocking work without waiting for it. Under [`Threads::Inline`], the work finishes before this returns.
    pub fn begin_blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Begun<T> {
        match self.0.threads {
            Threads::Inline => Begun(BegunState::Done(Some(work()))),
            Threads::Spawn => {
                let task = spawn_blocking(Box::new(|| Box::new(work())));
                Begun(BegunState::Running(task, |output| *output.downcast().expect("the work returns a T")))
            }
        }
    }

    /// Returns the panics so far, each formatted as `name: message`.
    pub fn panics(&self) -> Vec<String> {
        self.all().iter().flat_map(|set| set.0.panics.lock().clone()).collect()
    }

    /// Signals every task to stop, without waiting.
    pub fn stop(&self) {
        self.0.stop.cancel();
    }

    /// Signals every task to stop and waits until all have ended.
    pub async fn join(&self) {
        self.stop();
        loop {
            let all = self.all().into_iter();
            let mut running: Vec<JoinSet<()>> =
                all.map(|set| std::mem::take(&mut *set.0.running.lock())).collect();
            if running.iter().all(JoinSet::is_empty) {
                return;
            }
            for tasks in &mut running {
                while tasks.join_next().await.is_some() {}
            }
        }
    }

    /// Aborts every task at its current await point, as a crash would.
    pub fn abort(&self) {
        self.stop();
        self.all().iter().for_each(|set| set.0.running.lock().abort_all());
    }

    /// Aborts every task and waits until all have been dropped.
    pub async fn abort_and_join(&self) {
        self.abort();
        self.join().await;
    }
}

type AnyOutput = Box<dyn Any + Send>;

/// Not generic, for the same reason as [`Tasks::spawn_boxed`].
#[expect(clippy::disallowed_methods, reason = "the one place that hands work to blocking threads")]
fn spawn_blocking(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

enum BegunState<T> {
    Done(Option<T>),
    /// The task, and the function that restores the type of its output.
    Running(JoinHandle<AnyOutput>, fn(AnyOutput) -> T),
}

/// A future for the result of blocking work that has already started. Dropping it does not stop the work.
pub struct Begun<T>(BegunState<T>);

impl<T> std::fmt::Debug for Begun<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Begun")
    }
}

impl<T> Unpin for Begun<T> {}

impl<T> Future for Begun<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let lost = || Error::new(ErrorKind::Unavailable, "background work did not finish");
        match &mut self.0 {
            BegunState::Done(done) => Poll::Ready(done.take().ok_or_else(lost)),
            BegunState::Running(handle, unbox) => {
                Pin::new(handle).poll(context).map_ok(*unbox).map_err(|error| lost().with_source(error))
            }
        }
    }
}

/// Returns the message of a panic payload, or a placeholder if it has none.
pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(ToString::to_string)
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "no message".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_ends_its_own_task_and_surfaces_with_the_name() {
        let tasks = Tasks::new(Threads::Inline);
        let stop = tasks.stop_token();
        tasks.spawn("steady", async move { stop.cancelled().await });
        tasks.spawn("shaky", async { panic!("broken on purpose") });
        tasks.join().await;
        assert_eq!(tasks.panics(), ["shaky: broken on purpose"]);
    }

    #[tokio::test]
    async fn aborted_work_has_an_unknown_outcome() {
        let tasks = Tasks::new(Threads::Inline);
        let work = tasks.finish::<()>("work", std::future::pending());
        let (result, ()) = futures::future::join(work, tasks.abort_and_join()).await;
        let error = result.expect_err("it was aborted");
        assert_eq!(error.detail(), Some(crate::error::ErrorDetail::OutcomeUnknown));
        assert!(error.is_shutting_down());
    }

    #[tokio::test]
    async fn work_is_finished_though_its_caller_is_gone() {
        let tasks = Tasks::new(Threads::Inline);
        let (done, go) = (Arc::new(Mutex::new(false)), Arc::new(tokio::sync::Notify::new()));
        let (flag, may_go) = (done.clone(), go.clone());
        let work = async move {
            may_go.notified().await;
            *flag.lock() = true;
            Ok(())
        };
        assert!(tasks.finish("work", work).now_or_never().is_none());
        assert!(!*done.lock());
        go.notify_one();
        tasks.join().await;
        assert!(*done.lock());
    }

    #[tokio::test]
    async fn the_caller_of_work_that_panics_learns_of_the_panic_and_not_of_a_shutdown() {
        let tasks = Tasks::new(Threads::Inline);
        let error = tasks.finish::<()>("shaky", async { panic!("broken on purpose") }).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unavailable);
        assert!(!error.is_shutting_down() && error.to_string().contains("broken on purpose"), "{error}");
        assert_eq!(tasks.panics(), ["shaky: broken on purpose"]);
    }

    #[tokio::test]
    async fn a_part_ends_alone_or_with_the_whole() {
        let tasks = Tasks::new(Threads::Inline);
        let ended = Arc::new(Mutex::new(Vec::new()));
        let until_stopped = |tasks: &Tasks, name: &'static str| {
            let (stop, ended) = (tasks.stop_token(), ended.clone());
            tasks.spawn(name, async move {
                stop.cancelled().await;
                ended.lock().push(name);
            });
        };
        let (first, second) = (tasks.part(), tasks.part());
        until_stopped(&tasks, "whole");
        until_stopped(&first, "first");
        until_stopped(&second, "second");
        first.join().await;
        assert_eq!(*ended.lock(), ["first"]);
        second.spawn("shaky", async { panic!("broken on purpose") });
        tasks.join().await;
        ended.lock().sort_unstable();
        assert_eq!(*ended.lock(), ["first", "second", "whole"]);
        assert_eq!(tasks.panics(), ["shaky: broken on purpose"]);
    }

    #[tokio::test]
    async fn join_waits_for_tasks_that_other_tasks_start() {
        let tasks = Tasks::new(Threads::Inline);
        let done = Arc::new(Mutex::new(false));
        let (inner, flag) = (tasks.clone(), done.clone());
        tasks.spawn("outer", async move {
            inner.clone().spawn("inner", async move {
                tokio::task::yield_now().await;
                *flag.lock() = true;
            });
        });
        tasks.join().await;
        assert!(*done.lock());
    }
}
