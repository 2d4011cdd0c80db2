//! [`LogFailure`]: why writes fail. [`Repair`]: makes the end of the log consistent, so that writes work again.

use std::time::Duration;

use tokio::time::Instant;

use super::ticket::Unanswered;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::GroupSequence;
use crate::wal::provider::outcome::StorageOutcome;

/// How long after a failed repair a write has the next one tried.
const WRITE_PAUSE: Duration = Duration::from_millis(500);
/// How long after the first failed repair the log tries by itself; twice as long after each further one.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest of these pauses.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Whether a log takes writes.
#[derive(Clone, Debug)]
pub enum LogState {
    /// It does.
    Working,
    /// A group failed, and the end of the log is being made consistent. Writes fail at once meanwhile.
    Repairing {
        /// The cause.
        cause: Error,
    },
    /// That failed as well. It is tried again, with the next write or by itself.
    Failed {
        /// The cause.
        cause: Error,
        /// How many tries have failed.
        repairs: u32,
        /// How long until the log tries by itself.
        next_try: Duration,
    },
    /// A part has panicked: only a restart helps.
    Broken {
        /// The cause.
        cause: Error,
    },
}

/// Why a write failed, in the words for each of two writers: of one whose write did not happen, and of one whose write may
/// have happened.
#[derive(Clone, Debug)]
pub(super) struct FailureCause {
    pub(super) undone: Error,
    pub(super) in_doubt: Error,
}

impl FailureCause {
    /// A group could not be made durable.
    pub(super) fn storage(error: &StorageError) -> Self {
        let (undone, in_doubt) = match error.kind() {
            StorageErrorKind::Full => (
                "the disk is full: the write did not happen; make room, writes then work again",
                "the disk is full: the write may have happened; make room, and read it when writes work again",
            ),
            _ => (
                "the log failed: the write did not happen; it is tried again with the next write, and by itself",
                "the log failed and is not repaired yet: the write may have happened; read it when writes work again",
            ),
        };
        Self {
            undone: Error::new(ErrorKind::Unavailable, undone).with_source(error.clone()),
            in_doubt: Error::outcome_unknown(in_doubt).with_source(error.clone()),
        }
    }

    /// A committer panicked.
    pub(super) fn panicked() -> Self {
        let undone = "a committer panicked: what the log holds and what is visible may differ; restart";
        let in_doubt = "a committer panicked: the write may have happened; restart, and read it then";
        Self {
            undone: Error::new(ErrorKind::Unavailable, undone),
            in_doubt: Error::outcome_unknown(in_doubt),
        }
    }

    /// The log stops, and waits no more.
    pub(super) fn shutting_down() -> Self {
        let in_doubt =
            "shutting down before the disk answered: the write may have happened; read it after the restart";
        Self { undone: Error::shutting_down(), in_doubt: Error::outcome_unknown(in_doubt) }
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

    /// One that only a restart releases.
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

/// A tail that has to be made consistent before writing goes on.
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
