//! [`BackgroundLoop`]: the timing, cancellation and health reporting that all background work shares.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Tasks;
use crate::backoff::{Backoff, BackoffSettings};
use crate::health::HealthProblem;
use crate::logging::RetryLog;

/// The problem of a loop whose rounds keep failing.
#[derive(Debug)]
pub(super) struct LastingProblem {
    problem: HealthProblem,
    /// When the first of the consecutive rounds failed.
    since: Instant,
}

/// Where a loop publishes its problem. The set of tasks holds it weakly, so a problem ends with its loop.
pub(super) type ProblemSlot = Mutex<Option<LastingProblem>>;

/// Paces work that is done in rounds, and shows in the site's health when the rounds keep failing.
///
/// The loop waits for its interval before each round, or for its backoff after a failed one. It uses no randomness. It
/// ends between two rounds; run it with [`Tasks::spawn_until_stopped`] if a round may also be interrupted.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// # use tidewire_core_log::health::{HealthProblem, ProblemKind, ProblemSeverity, ProblemSubject};
/// # use tidewire_core_log::tasks::{Tasks, Threads};
///
/// const EXPORT_FAILING: ProblemKind = ProblemKind::new("export_failing", ProblemSeverity::Degraded);
///
/// # async fn export() -> Result<(), &'static str> { Err("the disk is full") }
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() {
/// let tasks = Tasks::new(Threads::Inline);
/// let mut rounds = tasks
///     .background_loop(Duration::from_secs(60))
///     .with_backoff(Duration::from_secs(1), Duration::from_secs(30));
/// tasks.spawn("export", async move {
///     while rounds.next_round().await {
///         match export().await {
///             Ok(()) => rounds.succeeded(),
///             Err(error) => rounds.report(HealthProblem::new(EXPORT_FAILING, ProblemSubject::site(), error)),
///         }
///     }
/// });
///
/// tokio::time::sleep(Duration::from_secs(90)).await;
/// assert!(tasks.problems()[0].is(EXPORT_FAILING));
/// tasks.join().await;
/// # }
/// ```
#[derive(Debug)]
pub struct BackgroundLoop {
    stop: CancellationToken,
    interval: Duration,
    /// `None` if a failed round is repeated after the usual interval.
    backoff: Option<Backoff>,
    /// When the first of the consecutive rounds failed.
    failing_since: Option<Instant>,
    /// How long rounds may fail before their problem is published.
    grace: Duration,
    problem: Arc<ProblemSlot>,
    retries: RetryLog,
}

impl BackgroundLoop {
    /// Retries a failed round after `first` instead of the interval. Each further failure doubles that, up to `most`.
    #[must_use]
    pub fn with_backoff(self, first: Duration, most: Duration) -> Self {
        Self { backoff: Some(Backoff::new(BackoffSettings { first, most, jitter_percent: 0 })), ..self }
    }

    /// Keeps a [reported](Self::report) problem out of health until the rounds have failed for this long.
    #[must_use]
    pub fn with_grace(self, grace: Duration) -> Self {
        Self { grace, ..self }
    }

    /// Replaces the stop signal with a child of it, so that the loop can also be stopped on its own.
    #[must_use]
    pub fn stopped_by(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Changes the interval, starting with the next wait.
    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
    }

    /// Shortens the next backoff to at most `limit`, for a failure that is cheap to retry.
    pub fn shorten_backoff(&mut self, limit: Duration) {
        self.backoff.iter_mut().for_each(|backoff| backoff.shorten(limit));
    }

    /// Waits until the next round is due. Returns `false` if the loop must stop instead.
    pub async fn next_round(&mut self) -> bool {
        let backoff = self.backoff.as_mut().filter(|_| self.failing_since.is_some());
        let pause = backoff.map_or(self.interval, Backoff::failed_without_jitter);
        self.unless_stopped(sleep(pause)).await.is_some()
    }

    /// Waits until the next round is due, and returns the value that it works on. Returns `None` if the loop must stop
    /// or the value is gone. The loop does not keep the value alive between rounds.
    pub async fn next_round_with<T: ?Sized>(&mut self, owner: &Weak<T>) -> Option<Arc<T>> {
        if self.next_round().await { owner.upgrade() } else { None }
    }

    /// Returns the output of `work`, or drops it and returns `None` as soon as the loop must stop.
    pub async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        unless_stopped(&self.stop, work).await
    }

    /// Notes that a round has succeeded. This resets the backoff and withdraws the problem.
    pub fn succeeded(&mut self) {
        self.retries.succeeded();
        if self.failing_since.take().is_some() {
            self.backoff.iter_mut().for_each(Backoff::reset);
            *self.problem.lock() = None;
        }
    }

    /// Returns the level at which to log a failed round, as `RetryLog::failed` does.
    pub fn log_level(&self) -> Option<tracing::Level> {
        self.retries.failed()
    }

    /// Notes that a round has failed for a reason that health already shows in another way.
    pub fn failed(&mut self) {
        self.failing_since.get_or_insert_with(Instant::now);
        *self.problem.lock() = None;
    }

    /// Notes that a round has failed, and adds `problem` to [`Tasks::problems`] until the outcome of another round.
    pub fn report(&mut self, problem: HealthProblem) {
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        *self.problem.lock() = (since.elapsed() >= self.grace).then_some(LastingProblem { problem, since });
    }
}

impl Tasks {
    /// Creates a loop that pauses for `interval` before each round, and that stops with this set.
    #[doc(hidden)]
    pub fn background_loop(&self, interval: Duration) -> BackgroundLoop {
        let (problem, mut slots) = (Arc::default(), self.0.problems.lock());
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&problem));
        let (stop, grace) = (self.stop_token(), Duration::ZERO);
        BackgroundLoop {
            stop,
            interval,
            backoff: None,
            failing_since: None,
            grace,
            problem,
            retries: RetryLog::default(),
        }
    }

    /// Like [`spawn`](Self::spawn), but the stop signal drops the task at its current await point.
    pub fn spawn_until_stopped(
        &self,
        name: impl Into<String>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.spawn_boxed_until_stopped(name.into(), Box::pin(task));
    }

    /// Not generic, for the same reason as [`Tasks::spawn_boxed`].
    fn spawn_boxed_until_stopped(&self, name: String, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let stop = self.stop_token();
        self.spawn(name, async move { _ = unless_stopped(&stop, task).await });
    }

    /// Returns the problems that the loops of this set and of its child sets currently report.
    pub fn problems(&self) -> Vec<HealthProblem> {
        let read = |slot: Weak<ProblemSlot>| {
            let slot = slot.upgrade()?;
            let lasting = slot.lock();
            lasting.as_ref().map(|lasting| lasting.problem.clone().lasting(lasting.since.elapsed()))
        };
        self.all().iter().flat_map(|set| set.0.problems.lock().clone()).filter_map(read).collect()
    }
}

/// Checks the signal first, so that no further work is done once it is set.
async fn unless_stopped<T>(stop: &CancellationToken, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! { biased;
        () = stop.cancelled() => None,
        output = work => Some(output),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{ProblemKind, ProblemSeverity, ProblemSubject};
    use crate::tasks::Threads;

    const SECOND: Duration = Duration::from_secs(1);
    const STUCK: ProblemKind = ProblemKind::new("stuck", ProblemSeverity::Degraded);

    fn problem(description: &str) -> HealthProblem {
        HealthProblem::new(STUCK, ProblemSubject::site(), description)
    }

    /// Waits for the next round, and returns how many seconds that took.
    async fn pause(rounds: &mut BackgroundLoop) -> u64 {
        let began = Instant::now();
        assert!(rounds.next_round().await);
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn failures_double_the_pause_and_a_success_restores_the_interval() {
        let tasks = Tasks::new(Threads::Inline);
        let mut rounds = tasks.background_loop(60 * SECOND).with_backoff(SECOND, 5 * SECOND);
        let mut pauses = vec![pause(&mut rounds).await];
        for succeeds in [false, false, false, false, false, true, false] {
            if succeeds {
                rounds.succeeded()
            } else {
                rounds.failed()
            }
            pauses.push(pause(&mut rounds).await);
        }
        assert_eq!(pauses, [60, 1, 2, 4, 5, 5, 60, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_backoff_a_failed_round_is_repeated_after_the_interval() {
        let mut rounds = Tasks::new(Threads::Inline).background_loop(3 * SECOND);
        rounds.failed();
        assert_eq!(pause(&mut rounds).await, 3);
        rounds.set_interval(7 * SECOND);
        assert_eq!(pause(&mut rounds).await, 7);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_ends_a_wait_at_once_and_interrupts_a_round_only_on_request() {
        let (tasks, finished) = (Tasks::new(Threads::Inline), Arc::new(Mutex::new(Vec::new())));
        let work = |name: &'static str, interval| {
            let (mut rounds, finished) = (tasks.background_loop(interval), finished.clone());
            async move {
                while rounds.next_round().await {
                    sleep(10 * SECOND).await;
                    finished.lock().push(name);
                }
            }
        };
        tasks.spawn("waiting", work("waiting", 1_000 * SECOND));
        tasks.spawn("working", work("working", SECOND));
        tasks.spawn_until_stopped("interrupted", work("interrupted", SECOND));
        let began = Instant::now();
        sleep(5 * SECOND).await;
        tasks.join().await;
        assert_eq!((finished.lock().clone(), began.elapsed()), (vec!["working"], 11 * SECOND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_loop_ends_with_its_own_signal_or_with_its_owner() {
        let tasks = Tasks::new(Threads::Inline);
        let stop = tasks.stop_token().child_token();
        let mut stopped = tasks.background_loop(Duration::ZERO).stopped_by(stop.clone());
        stop.cancel();
        assert!(!stopped.next_round().await);
        assert_eq!(stopped.unless_stopped(async { "ready" }).await, None);

        let (mut rounds, owner) = (tasks.background_loop(SECOND), Arc::new(7));
        let weak = Arc::downgrade(&owner);
        assert_eq!(rounds.next_round_with(&weak).await.as_deref(), Some(&7));
        drop(owner);
        assert_eq!(rounds.next_round_with(&weak).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_problem_reaches_the_parent_set_after_the_grace_and_dates_from_the_first_failure() {
        let tasks = Tasks::new(Threads::Inline);
        let mut rounds = tasks.part().background_loop(SECOND).with_grace(2 * SECOND);
        for description in ["first", "second"] {
            rounds.report(problem(description));
            assert_eq!(tasks.problems(), []);
            pause(&mut rounds).await;
        }
        rounds.report(problem("third"));
        pause(&mut rounds).await;
        assert_eq!(tasks.problems(), [problem("third").lasting(3 * SECOND)]);

        rounds.succeeded();
        rounds.report(problem("unrelated"));
        assert_eq!(tasks.problems(), [], "the grace starts again");
    }

    #[tokio::test(start_paused = true)]
    async fn a_problem_ends_with_the_next_outcome_or_with_its_loop() {
        let tasks = Tasks::new(Threads::Inline);
        let mut rounds = tasks.background_loop(SECOND);
        for outcome in [BackgroundLoop::succeeded, BackgroundLoop::failed] {
            rounds.report(problem("stuck"));
            assert_eq!(tasks.problems(), [problem("stuck")]);
            outcome(&mut rounds);
            assert_eq!(tasks.problems(), []);
        }
        rounds.report(problem("stuck"));
        drop(rounds);
        assert_eq!(tasks.problems(), []);
    }
}
