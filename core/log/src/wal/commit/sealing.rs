//! Sealing, in which pending records become a group in flight.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::flight::InFlight;
use super::pending::{Pending, Seal};
use super::state::WriterState;
use super::ticket::Ticket;
use super::writer::WriterShared;
use crate::id::Hlc;
use crate::record::Group;
use crate::wal::provider::completion::Completion;
use crate::wal::provider::outcome::StorageOutcome;

impl WriterState {
    /// Seals the pending group.
    pub(super) fn send_off(&mut self, shared: &Arc<WriterShared>, beside: bool) -> (Arc<Group>, Completion) {
        self.attempts += 1;
        let done = shared.answered(self.attempts, beside);
        if beside {
            self.slot.step_aside();
        }
        let pending = self.take_pending();
        let (ticket, opened, writers) = (pending.ticket.clone(), pending.opened(), pending.writers());
        let group = self.encode(pending, shared);
        self.launch(group.clone(), done.fate().clone(), ticket, opened, writers);
        (group, done)
    }

    /// Like [`send_off`](Self::send_off), for a group that is already encoded and that no writer waits for.
    pub(super) fn send_off_draft(&mut self, shared: &Arc<WriterShared>, group: Arc<Group>) -> Completion {
        self.attempts += 1;
        let done = shared.answered(self.attempts, false);
        self.launch(group, done.fate().clone(), Arc::default(), Instant::now(), 0);
        done
    }

    pub(super) fn take_pending(&mut self) -> Pending {
        // The leader of this group is done: the next group has a leader of its own.
        self.has_leader = false;
        let successor = self.pending.successor();
        std::mem::replace(&mut self.pending, successor)
    }

    /// Returns the HLC of the last local record if the records are older than the closing of the log, and so from an
    /// earlier run. Their group must close no later timestamp: the files may be a copy that lacks the rest of that run.
    fn last_recovered(&self, pending: &Pending) -> Option<Hlc> {
        let hlcs = self.closure.withholds_promises().then(|| pending.local().map(|record| record.hlc))?;
        hlcs.take_while(|hlc| !self.closure.may_write_up_to(*hlc)).last()
    }

    /// Encodes records as the next group of the log.
    pub(super) fn encode(&self, pending: Pending, shared: &WriterShared) -> Arc<Group> {
        // Under the lock that gives out positions: later writes get higher HLCs. Without room below the ceiling the
        // last HLC given out is as true.
        let closed = if let Some(last) = self.last_recovered(&pending) {
            last
        } else if pending.has_local() {
            shared.clock.tick().unwrap_or_else(|_| shared.clock.last().min(shared.clock.ceiling()))
        } else {
            Hlc::ZERO
        };
        let seal = Seal {
            sequence: self.next_sequence,
            first_lsn: self.next_lsn,
            closed,
            deps: &self.observed,
            incarnation: shared.incarnation,
        };
        Arc::new(pending.seal(&seal))
    }

    /// Notes that a group is in flight as the current attempt.
    fn launch(
        &mut self,
        group: Arc<Group>,
        outcome: StorageOutcome,
        ticket: Arc<Ticket>,
        opened: Instant,
        writers: usize,
    ) {
        self.next_sequence = self.next_sequence.next();
        self.next_lsn = group.next_lsn();
        let (attempt, since) = (self.attempts, Instant::now());
        self.flights.push(InFlight {
            attempt,
            group,
            ticket,
            writers,
            opened,
            since,
            outcome,
            answer: None,
            took: Duration::ZERO,
            applying: false,
        });
    }
}
