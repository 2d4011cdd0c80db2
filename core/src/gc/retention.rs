//! [`Retention`]: decides how much of a log to keep, and for which consumer. Does no I/O.

use crate::cursors::Consumer;
use crate::id::{Incarnation, Lsn};
use crate::wal::Bounds;

/// The part of the log that a consumer still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The consumer needs all records from this position onward.
    From(Lsn),
    /// The consumer needs the whole log, because it has not reported a position in this log yet.
    Everything,
    /// The consumer retains nothing, because its position has already been trimmed. It must start over from a snapshot.
    FellOff,
}

/// A consumer and its claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerClaim {
    /// The name of the consumer.
    pub consumer: String,
    /// The part of the log that the consumer still needs.
    pub claim: Claim,
}

/// The reason why a log cannot be trimmed further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// Nothing retains the log. All records are acknowledged and covered by snapshots.
    Nobody,
    /// The tree needs the rest of the log for its own recovery.
    Checkpoint,
    /// The log is trimmed up to its age limit. Records older than `wal_retention` are trimmed even though a consumer
    /// needs them.
    Age,
    /// The log contains dead letters, which are kept until an operator replays or drops them.
    DeadLetters,
    /// The named consumer has not acknowledged the rest of the log. A name of the form `site NAME` means that this site
    /// lacks writes of other origins.
    Consumer(String),
}

/// The part of a log that has to be kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The first position that must be kept.
    pub keep: Lsn,
    /// The reason why the log is kept from `keep` onward.
    pub holder: Holder,
    /// The claims of all consumers, sorted by name.
    pub standings: Vec<ConsumerClaim>,
}

impl Retention {
    /// Computes the lowest position that the tree or any consumer needs.
    ///
    /// A consumer whose position has been trimmed needs nothing. A consumer whose position cannot belong to this log
    /// needs the whole log.
    pub fn decide(
        consumers: Vec<Consumer>,
        checkpoint: Lsn,
        incarnation: Incarnation,
        bounds: &Bounds,
    ) -> Self {
        let standings: Vec<ConsumerClaim> = consumers
            .into_iter()
            .map(|consumer| ConsumerClaim {
                claim: claim(&consumer, incarnation, bounds),
                consumer: consumer.name,
            })
            .collect();
        let (mut keep, mut holder) = (bounds.next, Holder::Nobody);
        if checkpoint < keep {
            (keep, holder) = (checkpoint.max(bounds.first), Holder::Checkpoint);
        }
        for standing in &standings {
            let Some(from) = standing.claim.lowest(bounds) else { continue };
            // On a tie, report the consumer, because a snapshot would not free anything.
            if from < keep || from == keep && holder == Holder::Checkpoint {
                (keep, holder) = (from, Holder::Consumer(standing.consumer.clone()));
            }
        }
        Self { keep, holder, standings }
    }

    /// Applies the age limit: records below `aged` may be trimmed even if a consumer needs them.
    ///
    /// This is the only limit that overrides a consumer, which then finds that its position has been trimmed. The
    /// result never goes beyond `checkpoint`.
    #[must_use]
    pub fn aged(self, aged: Lsn, bounds: &Bounds, checkpoint: Lsn) -> Self {
        let aged = aged.min(bounds.next);
        if self.holder == Holder::Checkpoint || aged <= self.keep {
            return self;
        }
        let (keep, holder) = if checkpoint < aged {
            (checkpoint.max(bounds.first), Holder::Checkpoint)
        } else {
            (aged, Holder::Age)
        };
        Self { keep, holder, ..self }
    }

    /// Keeps the log from the first dead letter onward, regardless of its age. `from` is the position of that dead
    /// letter.
    #[must_use]
    pub fn blocked(self, from: Option<Lsn>, bounds: &Bounds) -> Self {
        match from {
            Some(from) if from < self.keep => {
                Self { keep: from.max(bounds.first), holder: Holder::DeadLetters, ..self }
            }
            _ => self,
        }
    }

    /// Computes the part of the log that the consumers need, ignoring the tree's checkpoint.
    pub fn of_consumers(consumers: Vec<Consumer>, incarnation: Incarnation, bounds: &Bounds) -> Self {
        Self::decide(consumers, bounds.next, incarnation, bounds)
    }

    /// Returns the names of the consumers whose position has been trimmed.
    pub fn fell_off(&self) -> Vec<String> {
        let fell_off = self.standings.iter().filter(|standing| standing.claim == Claim::FellOff);
        fell_off.map(|standing| standing.consumer.clone()).collect()
    }
}

impl Claim {
    /// Returns the claim as it stands once the log has been trimmed to `bounds`.
    #[must_use]
    pub fn after(self, bounds: &Bounds) -> Self {
        match self {
            Self::From(lsn) if lsn < bounds.first => Self::FellOff,
            other => other,
        }
    }

    /// Returns the lowest position that the claim retains in a log with these bounds, or `None` if it retains nothing.
    pub fn lowest(self, bounds: &Bounds) -> Option<Lsn> {
        match self {
            Self::From(lsn) => Some(lsn),
            Self::Everything => Some(bounds.first),
            Self::FellOff => None,
        }
    }
}

fn claim(consumer: &Consumer, incarnation: Incarnation, bounds: &Bounds) -> Claim {
    match consumer.stored {
        _ if consumer.fell_off => Claim::FellOff,
        Some(cursor) if cursor.incarnation == incarnation && cursor.lsn < bounds.first => Claim::FellOff,
        Some(cursor) if cursor.incarnation == incarnation && cursor.lsn <= bounds.next => {
            Claim::From(cursor.lsn)
        }
        // The position belongs to another incarnation or is beyond the end, so the position in this log is unknown.
        _ => Claim::Everything,
    }
}
