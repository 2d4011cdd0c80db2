//! [`RunFault`]: why a run of a pump failed, and whether another one can help.

use crate::error::{Error, ErrorKind, SinkError, SinkErrorKind};
use crate::feed::{Cursor, FeedError};
use crate::id::Lsn;

/// Why a run failed.
pub(super) enum RunFault {
    Sink(SinkError),
    Feed(FeedError),
    Panicked(String),
    /// The sink reported a durable position that was never written to it.
    Claim(Cursor),
    /// The destination rejects this single record, and the policy is to halt.
    Poison {
        lsn: Lsn,
        dot: Option<String>,
        error: SinkError,
    },
    /// The destination rejects a snapshot row.
    Row(SinkError),
    /// A record could not be parked.
    Parking(Error),
}

impl RunFault {
    /// Whether another run can succeed without any change by an operator.
    pub(super) fn is_passing(&self) -> bool {
        match self {
            // A record error that matches no record is retried, and never causes a record to be skipped.
            Self::Sink(error) => error.kind() != SinkErrorKind::Config,
            Self::Feed(FeedError::Failed(_) | FeedError::Seeded) | Self::Panicked(_) => true,
            Self::Parking(error) => error.kind() != ErrorKind::TooLarge,
            Self::Feed(FeedError::FellOff { .. } | FeedError::Foreign { .. })
            | Self::Claim(_)
            | Self::Row(_)
            | Self::Poison { .. } => false,
        }
    }

    /// Whether this also happens to a healthy sink, such as a link that reconnects to announce a new origin.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, Self::Sink(error) if error.kind() == SinkErrorKind::Transient)
    }

    /// Whether the sink has only asked for the next run.
    pub(super) fn is_new_run(&self) -> bool {
        matches!(self, Self::Sink(error) if error.is_new_run())
    }

    /// Whether the sink's position is invalid, because the destination changed or the log does not contain it.
    pub(super) fn loses_position(&self) -> bool {
        match self {
            Self::Sink(error) => error.is_destination_changed(),
            Self::Feed(error) => matches!(error, FeedError::FellOff { .. } | FeedError::Foreign { .. }),
            _ => false,
        }
    }

    /// Whether the destination is empty or deleted, so that it is safe to refill.
    pub(super) fn is_destination_gone(&self) -> bool {
        matches!(self, Self::Sink(error) if error.is_destination_gone())
    }

    /// Converts a record error into a snapshot row error, for which no log record is to blame.
    pub(super) fn of_row(self) -> Self {
        match self {
            Self::Sink(error) if error.kind() == SinkErrorKind::Record => Self::Row(error),
            other => other,
        }
    }

    /// The error of a sink that says a record is to blame.
    pub(super) fn record(&self) -> Option<&SinkError> {
        match self {
            Self::Sink(error) if error.kind() == SinkErrorKind::Record => Some(error),
            _ => None,
        }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Sink(error) => with_causes(error),
            Self::Feed(error) => error.to_string(),
            Self::Panicked(said) => format!("the sink panicked: {said}; this is a bug in its code"),
            Self::Claim(cursor) => {
                format!("the sink reported {cursor} as durable but never received it; report this bug")
            }
            Self::Poison { lsn, dot, error } => {
                let error = with_causes(error);
                let dot = dot.as_deref().unwrap_or("none, the write lost a conflict");
                format!(
                    "the destination refuses the record at {lsn} (dot {dot}): {error}; fix the destination \
                     and restart the sink, or make the record a dead letter with `tidewire sinks skip` \
                     (on_poison = \"dead_letter\" does this automatically)"
                )
            }
            Self::Row(error) => format!(
                "the destination refuses a snapshot row (a key from a seed or from the trimmed log, or an expired key): \
                 {}; fix the destination, or overwrite or delete that key, then restart the sink",
                with_causes(error)
            ),
            Self::Parking(error) => {
                format!("the destination refuses a record, and storing it as a dead letter failed: {error}")
            }
        }
    }
}

/// Returns the message of an error, followed by those of its causes that it does not include already.
fn with_causes(error: &dyn std::error::Error) -> String {
    /// Ends a chain of causes that is circular.
    const MAX_CAUSES: usize = 64;
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()).take(MAX_CAUSES) {
        let message = cause.to_string();
        if !text.contains(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
    }
    text
}

impl From<SinkError> for RunFault {
    fn from(error: SinkError) -> Self {
        Self::Sink(error)
    }
}

impl From<FeedError> for RunFault {
    fn from(error: FeedError) -> Self {
        Self::Feed(error)
    }
}
