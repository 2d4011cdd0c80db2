//! [`Progress`]: which bundles the applier has been given, and which of them it has applied. Does no I/O.

use std::collections::{BTreeSet, VecDeque};

use tidewire_core::causal::Watermarks;
use tidewire_core::id::OriginTag;
use tokio::time::Instant;

use crate::mailbox::MessageId;
use crate::marks::{joined, lacking, only};

/// The number of units in flight that are tracked one by one. Further ones are merged into the last.
const MAX_IN_FLIGHT: usize = 256;

/// Units that the applier has been given, and that may be waiting for writes of another tree or origin.
#[derive(Debug)]
pub(super) struct FedUnit {
    pub(super) first: MessageId,
    last: MessageId,
    /// The watermarks once these units and all earlier ones are applied.
    reach: Watermarks,
    pub(super) fed_at: Instant,
}

/// The position of a receiver among the bundles.
#[derive(Debug)]
pub(super) struct Progress {
    /// The newest bundle that is durable in the tree. Earlier ones are applied or have been replaced.
    pub(super) applied: MessageId,
    /// The lowest ID that may still be given to the applier.
    pub(super) next: MessageId,
    /// The tree's watermarks, as the applier last reported them.
    pub(super) marks: Watermarks,
    in_flight: VecDeque<FedUnit>,
}

impl Progress {
    /// Resumes with the last applied bundle. Its Hello, heartbeats and reports restore what a restart has lost.
    pub(super) fn new(applied: MessageId) -> Self {
        Self { applied, next: applied, marks: Watermarks::default(), in_flight: VecDeque::new() }
    }

    /// Returns the watermarks that the tree has once all units in flight are applied.
    pub(super) fn fed_marks(&self) -> Watermarks {
        self.in_flight.back().map_or_else(|| self.marks.clone(), |unit| joined(&unit.reach, &self.marks))
    }

    /// Returns the last bundle that the applier has been given.
    pub(super) fn last_fed(&self) -> MessageId {
        self.in_flight.back().map_or(self.applied, |unit| unit.last)
    }

    pub(super) fn oldest_in_flight(&self) -> Option<&FedUnit> {
        self.in_flight.front()
    }

    /// Records that the applier has been given the bundles from `first` to `last`, which reach `after`.
    pub(super) fn feed(&mut self, first: MessageId, last: MessageId, after: &Watermarks) {
        let reach = joined(&self.fed_marks(), after);
        let is_full = self.in_flight.len() >= MAX_IN_FLIGHT;
        match self.in_flight.back_mut().filter(|_| is_full) {
            Some(unit) => (unit.last, unit.reach) = (last, reach),
            None => self.in_flight.push_back(FedUnit { first, last, reach, fed_at: Instant::now() }),
        }
        self.next = last.next();
    }

    /// Moves past the units that the tree covers in the origins that it takes. Returns whether there were any.
    pub(super) fn settle(&mut self, taken: &BTreeSet<OriginTag>) -> bool {
        let before = self.applied;
        while let Some(unit) = self.in_flight.front() {
            if lacking(&self.marks, &only(&unit.reach, |origin| taken.contains(&origin))) > 0 {
                break;
            }
            self.applied = self.applied.max(unit.last);
            self.in_flight.pop_front();
        }
        self.applied != before
    }

    /// Goes back to the first unit that is not applied, because the applier may have dropped it.
    pub(super) fn restart(&mut self) {
        self.next = self.in_flight.front().map_or(self.next, |unit| unit.first);
        self.in_flight.clear();
    }

    /// Gives up the units in flight, because a later unit replaces them.
    pub(super) fn abandon(&mut self) {
        self.in_flight.clear();
    }
}
