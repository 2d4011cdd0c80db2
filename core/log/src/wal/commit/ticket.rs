//! [`Ticket`], the outcome that all writers of a group wait for, with one wake per group, and [`Unanswered`], the
//! tickets of abandoned groups.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::failure::FailureCause;
use super::queue::Waiter;
use crate::error::Error;

/// The outcome of one group.
#[derive(Debug, Default)]
pub(super) struct Ticket {
    result: OnceLock<Result<(), Error>>,
    done: Notify,
    /// Writers that were decided with the group: each waits by itself.
    decided: Mutex<Vec<Arc<Waiter>>>,
}

/// Wakes the writers of a group when it is dropped, so also with a task that never runs.
#[must_use]
pub(super) struct WakeWriters(Arc<Ticket>);

impl Drop for WakeWriters {
    fn drop(&mut self) {
        self.0.done.notify_waiters();
        let mut decided = std::mem::take(&mut *self.0.decided.lock());
        // Wake rejected writers first. Otherwise the writer that just changed a key would always be the next to change
        // it.
        decided.sort_by_key(|waiter| waiter.is_placed());
        decided.iter().for_each(|waiter| waiter.wake());
    }
}

impl Ticket {
    /// Sets the outcome. The first one counts.
    pub(super) fn publish(self: &Arc<Self>, result: Result<(), Error>) -> WakeWriters {
        let _ = self.result.set(result);
        WakeWriters(self.clone())
    }

    /// Sets the outcome, and wakes all writers.
    pub(super) fn complete(self: &Arc<Self>, result: Result<(), Error>) {
        drop(self.publish(result));
    }

    /// Registers another writer to wake. Must be called before the outcome is set.
    pub(super) fn wake_also(&self, decided: Arc<Waiter>) {
        self.decided.lock().push(decided);
    }

    /// Waits for the outcome. Dropping the future changes nothing about the group.
    pub(super) async fn wait(&self) -> Result<(), Error> {
        loop {
            // The future is registered on creation, not on its first poll, so an outcome set after the check below
            // wakes it.
            let done = self.done.notified();
            if let Some(result) = self.result.get() {
                return result.clone();
            }
            done.await;
        }
    }
}

/// The writers of groups that were given up on.
#[derive(Clone, Debug, Default)]
pub(super) struct Unanswered {
    /// The disk never had their groups, or has them no more: the writes did not happen.
    undone: Vec<Arc<Ticket>>,
    /// The disk was given their groups: until a repair has cut them off, a restart may find them.
    in_doubt: Vec<Arc<Ticket>>,
}

impl Unanswered {
    /// Adds the writers of a group that the disk was not given.
    pub(super) fn add_undone(&mut self, ticket: Arc<Ticket>) {
        self.undone.push(ticket);
    }

    /// Adds the writers of a group that the disk was given.
    pub(super) fn add_in_doubt(&mut self, ticket: Arc<Ticket>) {
        self.in_doubt.push(ticket);
    }

    /// Adds those of another failure.
    pub(super) fn join(&mut self, other: Self) {
        self.undone.extend(other.undone);
        self.in_doubt.extend(other.in_doubt);
    }

    /// The end of the log is certain, and none of their groups lies before it.
    pub(super) fn settle(&mut self) {
        self.undone.append(&mut self.in_doubt);
    }

    /// Fails every writer with the error that fits its write.
    pub(super) fn tell(&self, cause: &FailureCause) {
        let undone = self.undone.iter().map(|ticket| (ticket, &cause.undone));
        let in_doubt = self.in_doubt.iter().map(|ticket| (ticket, &cause.in_doubt));
        for (ticket, error) in undone.chain(in_doubt) {
            ticket.complete(Err(error.clone()));
        }
    }
}
