//! The evidence by which a node notices that a store has lost slots or has gone back in time. Does no I/O.
//!
//! A missing slot looks like the end of an open journal, and an older copy of a store looks like any other store. The
//! descriptor therefore records how far each journal reached ([`Evidence`]), and each node remembers the furthest point
//! that it has seen ([`Memory`]). Version 0.3 drops both, which only removes evidence.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::descriptor::Descriptor;
use super::fitness::FitnessFields;

/// The number of ended journals that the descriptor lists.
const HISTORY_ENTRIES: usize = 32;

/// A point in the journals: the slots of `epoch` below `end` were confirmed. Later points compare greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u64, u64)", into = "(u64, u64)")]
pub(crate) struct Mark {
    pub(crate) epoch: u64,
    pub(crate) end: u64,
}

impl From<(u64, u64)> for Mark {
    fn from((epoch, end): (u64, u64)) -> Self {
        Self { epoch, end }
    }
}

impl From<Mark> for (u64, u64) {
    fn from(mark: Mark) -> Self {
        (mark.epoch, mark.end)
    }
}

impl Mark {
    /// Returns whether this mark is older than all of `history` and than the open journal, which reaches to `seen`.
    fn predates(self, seen: Self, history: &[Self]) -> bool {
        self.epoch < history.first().unwrap_or(&seen).epoch
    }

    /// Returns the number of slots of `epoch` that this mark proves to have been confirmed.
    pub(crate) fn end_in(self, epoch: u64) -> u64 {
        if self.epoch == epoch { self.end } else { 0 }
    }
}

/// The fields of a stored descriptor that [`Descriptor`] does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The first slot of the open journal that was not confirmed when its owner last swapped the descriptor.
    pub(super) confirmed: u64,
    /// The ends of the latest journals before the open one, oldest first.
    pub(super) history: Vec<Mark>,
    pub(super) fitness: FitnessFields,
    /// The owner's time when it made the swap, in milliseconds since 1970, or zero if it gave none.
    pub(super) time: u64,
}

impl Evidence {
    /// Records that a seal or a move has ended a journal.
    pub(super) fn end_journal(&mut self, end: Mark) {
        self.history.push(end);
        self.history.drain(..self.history.len().saturating_sub(HISTORY_ENTRIES));
    }

    /// Returns the furthest point that `descriptor` vouches for.
    pub(crate) fn mark(&self, descriptor: &Descriptor) -> Mark {
        let last = descriptor.journals.last();
        last.map(|journal| Mark { epoch: journal.epoch, end: self.confirmed }).unwrap_or_default()
    }

    /// Returns `descriptor` as it is stored together with this evidence.
    pub(super) fn encode(&self, descriptor: &Descriptor) -> Bytes {
        let mut stored = json!(descriptor);
        if let Some(last) = descriptor.journals.len().checked_sub(1) {
            stored["journals"][last]["confirmed"] = json!(self.confirmed);
        }
        stored["history"] = json!(self.history);
        stored["fitness"] = json!(self.fitness);
        stored["time"] = json!(self.time);
        stored.to_string().into()
    }

    /// Reads the evidence in a stored descriptor.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        #[derive(Deserialize)]
        struct Journal {
            #[serde(default)]
            confirmed: u64,
        }
        #[derive(Deserialize)]
        struct Fields {
            journals: Vec<Journal>,
            #[serde(default)]
            history: Vec<Mark>,
            #[serde(default)]
            fitness: FitnessFields,
            #[serde(default)]
            time: u64,
        }

        let Fields { journals, history, fitness, time } = serde_json::from_slice(bytes)?;
        Ok(Self { confirmed: journals.last().map_or(0, |journal| journal.confirmed), history, fitness, time })
    }
}

/// What a node knows about its site's past, independently of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Memory {
    /// The boot id in the descriptor, which distinguishes sites with the same name.
    pub(crate) boot: u64,
    /// The highest revision of the descriptor that is known to have existed.
    pub(crate) revision: u64,
    /// The furthest point in the journals that is known to have been confirmed.
    #[serde(default)]
    pub(crate) mark: Mark,
    /// Whether the node has refused the store, which has not proved since that it contains the mark.
    #[serde(default)]
    pub(crate) refused: bool,
    /// By how many milliseconds the node's clock was ahead of the owner's when they were last compared. Zero if they
    /// agreed.
    #[serde(default)]
    pub(crate) clock_lead: i64,
}

impl Memory {
    /// Checks that a descriptor continues everything that is remembered, and then remembers it too.
    ///
    /// Otherwise remembers the refusal, and returns what the store lacks.
    pub(super) fn observe(&mut self, descriptor: &Descriptor, evidence: &Evidence) -> Result<(), String> {
        let seen = evidence.mark(descriptor);
        if let Some(loss) = self.find_loss(descriptor.revision, seen, &evidence.history) {
            self.refused = true;
            return Err(loss);
        }
        // An open journal may reach further than its descriptor says. Only its seal will tell.
        self.refused &= seen < self.mark;
        self.revision = descriptor.revision;
        self.mark = self.mark.max(seen);
        Ok(())
    }

    /// Returns whether the node remembers a journal whose end the descriptor no longer records.
    pub(super) fn is_too_old_to_check(&self, descriptor: &Descriptor, evidence: &Evidence) -> bool {
        self.mark != Mark::default() && self.mark.predates(evidence.mark(descriptor), &evidence.history)
    }

    fn find_loss(&self, revision: u64, seen: Mark, history: &[Mark]) -> Option<String> {
        let Mark { epoch, end } = self.mark;
        if revision < self.revision {
            return Some(format!("it has gone back from revision {} to {revision}", self.revision));
        }
        if epoch == seen.epoch {
            return None;
        }
        // A node that was away for long, or during a takeover by version 0.3, finds no entry for its mark. That proves
        // nothing, but it must not lift a refusal either.
        if self.mark.predates(seen, history) {
            return self.refused.then(|| "this node has found it in an earlier state before".to_owned());
        }
        match history.iter().find(|ended| ended.epoch == epoch) {
            Some(ended) if ended.end >= end => None,
            Some(ended) => Some(format!(
                "its journal of epoch {epoch} ends before slot {}, but this node knows of {end} slots",
                ended.end
            )),
            None => Some(format!("it lacks the journal of epoch {epoch}, which this node has seen")),
        }
    }
}
