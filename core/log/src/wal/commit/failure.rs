//! [`LogFailure`], the reason why writes fail, and [`Repair`], which makes the end of the log consistent again.

use std::time::Duration;

use tokio::time::Instant;

use super::state::WriterState;
use super::ticket::Unanswered;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind, io_causes};
use crate::id::GroupSequence;
use crate::wal::provider::outcome::StorageOutcome;

/// The time after a failed repair from which a write triggers another attempt.
const WRITE_PAUSE: Duration = Duration::from_millis(500);
/// The delay before the first automatic retry of a repair. It doubles after each failure.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest of these pauses.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// The health of a log, which determines whether it accepts writes.
#[derive(Clone, Debug)]
pub enum LogState {
    /// The log accepts writes.
    Working,
    /// A group failed, and the end of the log is being repaired. Meanwhile, writes fail immediately.
    Repairing {
        /// The cause.
        cause: Error,
    },
    /// The repair failed. It is retried on the next write or after a delay.
    Failed {
        /// The cause.
        cause: Error,
        /// The number of failed repair attempts.
        repairs: u32,
        /// The time until the next automatic attempt.
        next_try: Duration,
    },
    /// A component panicked, or the log was halted. Only a restart recovers the log.
    Broken {
        /// The cause.
        cause: Error,
    },
}

impl WriterState {
    /// Whether it takes writes.
    pub(super) fn log_state(&self) -> LogState {
        if let Some(cause) = &self.halted {
            return LogState::Broken { cause: cause.clone() };
        }
        match &self.failure {
            None => LogState::Working,
            Some(failure) if !failure.is_repairable() => {
                LogState::Broken { cause: failure.cause.undone.clone() }
            }
            Some(failure) if failure.failed() == 0 => {
                LogState::Repairing { cause: failure.cause.undone.clone() }
            }
            Some(failure) => LogState::Failed {
                cause: failure.cause.undone.clone(),
                repairs: failure.failed(),
                next_try: failure.next_try().saturating_duration_since(Instant::now()),
            },
        }
    }
}

/// The errors for a failure: one for writes that did not happen, and one for writes that may have happened.
#[derive(Clone, Debug)]
pub(super) struct FailureCause {
    pub(super) undone: Error,
    pub(super) in_doubt: Error,
}

impl FailureCause {
    /// A group could not be made durable.
    pub(super) fn storage(error: &StorageError) -> Self {
        let (undone, in_doubt) = match error.kind() {
            _ if io_causes(error).any(|kind| kind == std::io::ErrorKind::FileTooLarge) => (
                "a log file has reached the size limit: the write did not happen",
                "a log file has reached the size limit: the write may have happened; read the key to check \
                 once writes resume",
            ),
            StorageErrorKind::Full => (
                "the disk is full: the write did not happen; free some space, and writes resume automatically",
                "the disk is full: the write may have happened; free some space, and read the key to check \
                 once writes resume",
            ),
            _ => (
                "the log failed: the write did not happen; the log retries its repair automatically and on \
                 the next write",
                "the log failed and is not repaired yet: the write may have happened; read the key to check \
                 once writes resume",
            ),
        };
        Self {
            undone: Error::new(ErrorKind::Unavailable, undone).with_source(error.clone()),
            in_doubt: Error::outcome_unknown(in_doubt).with_source(error.clone()),
        }
    }

    /// A committer panicked.
    pub(super) fn panicked() -> Self {
        let undone = "a committer panicked: the log and the visible data may differ; restart the node";
        let in_doubt =
            "a committer panicked: the write may have happened; restart the node, then read the key to check";
        Self {
            undone: Error::new(ErrorKind::Unavailable, undone).needing_operator(),
            in_doubt: Error::outcome_unknown(in_doubt),
        }
    }

    /// The log stops, and waits no more.
    pub(super) fn shutting_down() -> Self {
        let in_doubt = "shutting down before the storage responded: the write may have happened; \
                        read the key after the restart or takeover to check";
        Self {
            undone: Error::shutting_down(),
            in_doubt: Error::outcome_unknown(in_doubt).caused_by_shutdown(),
        }
    }
}

/// Why writes fail.
pub(super) struct LogFailure {
    pub(super) cause: FailureCause,
    /// Repairs that failed.
    failed: u32,
    tried: Instant,
    /// No repair helps.
    for_good: bool,
}

impl LogFailure {
    pub(super) fn new(cause: FailureCause) -> Self {
        Self { cause, failed: 0, tried: Instant::now(), for_good: false }
    }

    /// Creates a failure that only a restart clears.
    pub(super) fn for_good(cause: FailureCause) -> Self {
        Self { for_good: true, ..Self::new(cause) }
    }

    /// Whether a repair may help.
    pub(super) fn is_repairable(&self) -> bool {
        !self.for_good
    }

    /// A repair has failed.
    pub(super) fn repair_failed(&mut self) {
        self.failed += 1;
        self.tried = Instant::now();
    }

    /// How many repairs have failed.
    pub(super) fn failed(&self) -> u32 {
        self.failed
    }

    /// Whether a write that comes now has the repair tried again.
    pub(super) fn write_may_retry(&self) -> bool {
        self.tried.elapsed() >= WRITE_PAUSE
    }

    /// When the repair is tried again by itself.
    pub(super) fn next_try(&self) -> Instant {
        let doublings = self.failed.saturating_sub(1).min(10);
        self.tried + LONGEST_PAUSE.min(FIRST_PAUSE * 2_u32.pow(doublings))
    }
}

/// Groups that have failed with no durable group in between. The log may have been repaired after each of them.
pub(super) struct FailureStreak {
    first: Instant,
    last: Instant,
    pub(super) cause: Error,
}

impl FailureStreak {
    /// Adds a failure to `streak`, or starts a new one.
    pub(super) fn extend(streak: Option<Self>, cause: Error) -> Self {
        let now = Instant::now();
        Self { first: streak.map_or(now, |streak| streak.first), last: now, cause }
    }

    /// Returns the age and the latest cause of a streak that spans `after`, unless writers have stopped trying.
    pub(super) fn lasts(&self, after: Duration) -> Option<(Duration, Error)> {
        let is_current = self.last - self.first >= after && self.last.elapsed() < 2 * after;
        is_current.then(|| (self.first.elapsed(), self.cause.clone()))
    }
}

/// A pending repair of the end of the log, which must finish before writes resume.
#[derive(Default)]
pub(super) struct Repair {
    /// The writers that get the cause once the repair is done.
    pub(super) waiting: Unanswered,
    /// The group number to use again; None: it was restored before.
    pub(super) restart: Option<GroupSequence>,
    pub(super) attempt: u64,
    /// When the provider was asked, and the outcome of that request.
    pub(super) asked: Option<(Instant, StorageOutcome)>,
    pub(super) answer: Option<Result<(), StorageError>>,
}

impl Repair {
    /// The first try after a failure.
    pub(super) fn after(waiting: Unanswered, restart: GroupSequence) -> Self {
        Self { waiting, restart: Some(restart), ..Self::default() }
    }

    /// Whether the provider has been asked for too long.
    pub(super) fn is_late(&self, deadline: Duration) -> bool {
        let asked = self.asked.as_ref().filter(|_| self.answer.is_none());
        asked.is_some_and(|(since, _)| since.elapsed() >= deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_before_the_next_try_grows_up_to_a_bound() {
        let mut failure = LogFailure::new(FailureCause::panicked());
        let pauses = (0..8).map(|_| {
            failure.repair_failed();
            failure.next_try().duration_since(Instant::now()).as_secs()
        });
        assert_eq!(pauses.collect::<Vec<_>>(), [1, 2, 4, 8, 10, 10, 10, 10]);
    }
}
