//! [`InFlight`], a group that is being written, and [`Flights`], all such groups in acknowledgement order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::ticket::{Ticket, Unanswered};
use crate::error::StorageError;
use crate::id::{Hlc, OriginTag};
use crate::record::Group;
use crate::wal::provider::outcome::StorageOutcome;

/// A group that was handed to the provider.
pub(super) struct InFlight {
    pub(super) attempt: u64,
    pub(super) group: Arc<Group>,
    pub(super) ticket: Arc<Ticket>,
    /// The number of writers waiting for the group.
    pub(super) writers: usize,
    /// When its first record came.
    pub(super) opened: Instant,
    /// When it was handed over.
    pub(super) since: Instant,
    pub(super) outcome: StorageOutcome,
    pub(super) answer: Option<Result<(), StorageError>>,
    /// How long the provider took to answer.
    pub(super) took: Duration,
    /// Whether the group is durable and being applied. Closed timestamps still wait for it.
    pub(super) applying: bool,
}

impl InFlight {
    /// Its writers, after it was given up on.
    fn unanswered(&self, to: &mut Unanswered) {
        if self.outcome.is_absent() {
            to.add_undone(self.ticket.clone());
        } else {
            to.add_in_doubt(self.ticket.clone());
        }
    }
}

/// A durable group, to be applied.
pub(super) struct Landed {
    pub(super) group: Arc<Group>,
    pub(super) ticket: Arc<Ticket>,
    pub(super) opened: Instant,
    pub(super) since: Instant,
    /// How long write and sync took.
    pub(super) took: Duration,
}

/// What to do about the oldest group in flight.
pub(super) enum OldestGroup {
    /// To apply it.
    Landed(Landed),
    /// The append failed: fail this group and all behind it.
    Failed(StorageError),
    /// Nothing yet.
    Open,
}

/// The groups without an answer, or with one that waits for those before it.
#[derive(Default)]
pub(super) struct Flights {
    list: VecDeque<InFlight>,
    bytes: u64,
}

impl Flights {
    /// Returns how long the oldest group has been in flight.
    pub(super) fn oldest_age(&self) -> Option<Duration> {
        self.list.front().map(|flight| flight.since.elapsed())
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Bytes of all groups in flight.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of records in the groups that are not known to be durable.
    pub(super) fn unconfirmed_records(&self) -> u64 {
        let open =
            self.list.iter().filter(|flight| !flight.applying && !matches!(flight.answer, Some(Ok(()))));
        open.map(|flight| flight.group.records()).sum()
    }

    /// Whether a record of an origin is in one of them.
    pub(super) fn holds(&self, origin: OriginTag) -> bool {
        let mut blocks = self.list.iter().flat_map(|flight| flight.group.blocks());
        blocks.any(|framed| framed.block.origin() == origin)
    }

    /// Returns the timestamp of the oldest record of an origin that is in flight.
    pub(super) fn oldest_of(&self, origin: OriginTag) -> Option<Hlc> {
        let mut blocks = self.list.iter().flat_map(|flight| flight.group.blocks());
        blocks.find(|framed| framed.block.origin() == origin).map(|framed| framed.block.first_hlc())
    }

    /// Whether one has failed, and only waits for those before it.
    pub(super) fn has_failed(&self) -> bool {
        self.list.iter().any(|flight| matches!(flight.answer, Some(Err(_))))
    }

    pub(super) fn push(&mut self, flight: InFlight) {
        self.bytes += flight.group.stored_bytes();
        self.list.push_back(flight);
    }

    /// Notes an answer. False: the group was given up on before.
    pub(super) fn answer(&mut self, attempt: u64, answer: Result<(), StorageError>) -> bool {
        let Some(flight) = self.list.iter_mut().find(|flight| flight.attempt == attempt) else {
            return false;
        };
        if flight.applying {
            return false;
        }
        if flight.answer.is_none() {
            (flight.answer, flight.took) = (Some(answer), flight.since.elapsed());
        }
        true
    }

    /// Whether the oldest one can be dealt with.
    pub(super) fn head_is_answered(&self) -> bool {
        self.list.front().is_some_and(|head| head.answer.is_some())
    }

    /// Whether the oldest one is durable and not being applied yet.
    pub(super) fn head_is_durable(&self) -> bool {
        self.list.front().is_some_and(|head| matches!(head.answer, Some(Ok(()))))
    }

    /// The group in flight, if it is the only one, durable, and not applied yet.
    pub(super) fn only_landed(&self) -> Option<&Group> {
        match self.list.as_slices() {
            ([InFlight { group, answer: Some(Ok(())), .. }], []) => Some(group),
            _ => None,
        }
    }

    /// Whether the oldest one is being applied.
    #[cfg(test)]
    pub(super) fn is_applying(&self) -> bool {
        self.list.front().is_some_and(|head| head.applying)
    }

    /// Takes the answer of the oldest one. A durable group stays until [`applied`](Self::applied).
    pub(super) fn head(&mut self) -> OldestGroup {
        let Some(head) = self.list.front_mut() else { return OldestGroup::Open };
        match head.answer.take() {
            None => OldestGroup::Open,
            Some(Err(error)) => OldestGroup::Failed(error),
            Some(Ok(())) => {
                head.applying = true;
                OldestGroup::Landed(Landed {
                    group: head.group.clone(),
                    ticket: head.ticket.clone(),
                    opened: head.opened,
                    since: head.since,
                    took: head.took,
                })
            }
        }
    }

    /// Removes the oldest group after it was applied. Returns the number of its writers.
    pub(super) fn applied(&mut self) -> usize {
        let Some(head) = self.list.pop_front() else { return 0 };
        self.bytes -= head.group.stored_bytes();
        head.writers
    }

    /// Abandons the first overdue group that is not durable, and returns its index.
    pub(super) fn give_up_late(&mut self, deadline: Duration) -> Option<usize> {
        for (at, flight) in self.list.iter_mut().enumerate() {
            if flight.applying || flight.answer.is_some() || flight.since.elapsed() < deadline {
                continue;
            }
            if flight.outcome.give_up() {
                return Some(at);
            }
            // It is durable, and only the answer is late.
            (flight.answer, flight.took) = (Some(Ok(())), flight.since.elapsed());
        }
        None
    }

    /// Removes and abandons the group at index `at` and all later ones. Returns the groups and their writers.
    pub(super) fn fail_from(&mut self, at: usize) -> (Vec<Arc<Group>>, Unanswered) {
        let failed = self.list.split_off(at);
        let mut writers = Unanswered::default();
        for flight in &failed {
            flight.outcome.give_up();
            self.bytes -= flight.group.stored_bytes();
            flight.unanswered(&mut writers);
        }
        (failed.into_iter().map(|flight| flight.group).collect(), writers)
    }

    /// The writers of groups that may or may not become durable.
    pub(super) fn waiting(&self) -> Unanswered {
        let mut writers = Unanswered::default();
        let open = self.list.iter().filter(|flight| !flight.applying);
        open.for_each(|flight| flight.unanswered(&mut writers));
        writers
    }
}
