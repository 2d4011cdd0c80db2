//! Decides the requests of a cycle on closed trees, and collects the group that each log gets. No I/O happens here.

use super::batch::{PartTransaction, ReceivedPart, in_tree};
use super::queue::{Outcome, PartOutcome, Request, Work};
use crate::clock::HybridClock;
use crate::id::Hlc;
use crate::limits::{Limits, MAX_GROUP_FRAMES};
use crate::record::{CrossTree, ReadyGroup, RecordView};
use crate::tree::{ClosedTree, PartDecider, Tree};
use crate::wal::LogPart;

/// A cycle decides no more batches in a tree once that takes this many times the memory of a group.
const MEMORY_FACTOR: usize = 4;

/// The room that a part takes in a group.
#[derive(Clone, Copy, Default)]
pub(super) struct PartSize {
    pub(super) bytes: usize,
    /// The number of local records and received blocks, each of which may take a frame.
    items: usize,
}

impl PartSize {
    fn plus(self, other: Self) -> Self {
        Self { bytes: self.bytes + other.bytes, items: self.items + other.items }
    }
}

pub(super) fn size_of_groups(groups: &[ReadyGroup]) -> PartSize {
    let blocks = groups.iter().flat_map(|group| &group.blocks);
    blocks.fold(PartSize::default(), |sum, (block, _)| {
        sum.plus(PartSize { bytes: block.bytes().len(), items: 1 })
    })
}

/// The result of deciding a cycle.
pub(super) struct Decisions {
    /// The group for each of the closed trees.
    pub(super) parts: Vec<LogPart>,
    /// The outcomes, which hold once all groups are applied.
    pub(super) decided: Vec<(Request, Outcome)>,
    /// The requests for which the groups had no room.
    pub(super) deferred: Vec<Request>,
}

/// A closed tree, with the group that is being collected for it.
struct Draft<'a> {
    closed: &'a ClosedTree,
    decider: PartDecider<'a>,
    part: LogPart,
    size: PartSize,
}

struct Drafts<'a> {
    drafts: Vec<Draft<'a>>,
    clock: &'a HybridClock,
    limits: &'a Limits,
}

/// Decides requests in order. Each local batch sees those before it. `closed` must contain all their trees.
pub(super) fn decide(
    closed: &[ClosedTree],
    requests: Vec<Request>,
    clock: &HybridClock,
    limits: &Limits,
) -> Decisions {
    let drafts = closed.iter().zip(ClosedTree::deciders(closed)).map(|(closed, decider)| Draft {
        closed,
        decider,
        part: LogPart::default(),
        size: PartSize::default(),
    });
    let mut drafts = Drafts { drafts: drafts.collect(), clock, limits };
    let (mut decided, mut deferred) = (Vec::with_capacity(requests.len()), Vec::new());
    for mut request in requests {
        let outcome = match &mut request.work {
            _ if !deferred.is_empty() => None,
            Work::Local(parts) => drafts.decide_local(parts),
            Work::Received(parts) => drafts.add_received(parts),
        };
        match outcome {
            Some(outcome) => decided.push((request, outcome)),
            None => deferred.push(request),
        }
    }
    Decisions { parts: drafts.drafts.into_iter().map(|draft| draft.part).collect(), decided, deferred }
}

impl Drafts<'_> {
    fn place_of(&self, tree: &Tree) -> usize {
        let place = self.drafts.iter().position(|draft| draft.closed.tree.is_same(tree));
        place.expect("every tree of a request is closed")
    }

    /// Returns whether a group has room for `more`. An empty group has room for anything.
    fn fits(&self, place: usize, more: PartSize) -> bool {
        let (size, limits) = (self.drafts[place].size, self.limits);
        let sum = size.plus(more);
        let is_within =
            sum.bytes <= limits.pending_bytes && sum.items <= limits.pending_records.min(MAX_GROUP_FRAMES);
        size.items == 0 || more.items == 0 || is_within
    }

    /// Adds groups from other sites. Returns `None` if they have to wait for the next cycle.
    fn add_received(&mut self, parts: &mut [ReceivedPart]) -> Option<Outcome> {
        for part in parts.iter() {
            let place = self.place_of(&part.tree);
            if let Err(error) = self.drafts[place].closed.log.check_chain(part.behind) {
                return Some(Outcome::Failed(in_tree(&part.tree, error)));
            }
            if !self.fits(place, size_of_groups(&part.groups)) {
                return None;
            }
        }
        for part in parts {
            let place = self.place_of(&part.tree);
            let draft = &mut self.drafts[place];
            draft.size = draft.size.plus(size_of_groups(&part.groups));
            draft.part.foreign.append(&mut part.groups);
        }
        Some(Outcome::Done(Hlc::ZERO, Vec::new()))
    }

    /// Decides a local batch. Returns `None` if it has to wait for the next cycle.
    fn decide_local(&mut self, parts: &mut [PartTransaction]) -> Option<Outcome> {
        let places: Vec<usize> = parts.iter().map(|part| self.place_of(&part.tree)).collect();
        let memory =
            self.limits.pending_bytes.max(self.limits.max_record_bytes).saturating_mul(MEMORY_FACTOR);
        if places.iter().any(|place| self.drafts[*place].decider.bytes() > memory) {
            return None;
        }
        let outcome = match self.clock.tick() {
            Ok(hlc) => self.run_parts(parts, &places, hlc),
            Err(error) => Some(Outcome::NoClock(error)),
        };
        for place in places {
            let decider = &mut self.drafts[place].decider;
            if matches!(outcome, Some(Outcome::Done(..))) { decider.keep() } else { decider.roll_back() }
        }
        outcome
    }

    /// Runs the transactions of a batch, and adds their records to the groups if all succeed.
    fn run_parts(&mut self, parts: &mut [PartTransaction], places: &[usize], hlc: Hlc) -> Option<Outcome> {
        let (mut outcomes, mut written) = (Vec::with_capacity(parts.len()), Vec::new());
        for (PartTransaction { tree, decide, .. }, place) in parts.iter_mut().zip(places) {
            let (decider, mut answers) = (&mut self.drafts[*place].decider, Vec::new());
            let decided = decider.decide(hlc, &mut |transaction| {
                answers = decide(transaction)?;
                Ok(())
            });
            if let Err(error) = decided {
                return Some(Outcome::Failed(in_tree(tree, error)));
            }
            if let Some(feature) = decider.missing_feature() {
                return Some(Outcome::NeedsFeature(tree.clone(), feature));
            }
            let has_records = decider.records().next().is_some();
            written.extend(has_records.then_some(*place));
            outcomes.push(PartOutcome { has_records, answers });
        }
        self.add_records(&written, hlc).then_some(Outcome::Done(hlc, outcomes))
    }

    /// Adds the records of the current batch to the groups at `written`. Returns `false` if one of them has no room.
    fn add_records(&mut self, written: &[usize], hlc: Hlc) -> bool {
        // Other sites wait for every tree in the list, so it has only those with records. One tree needs no list.
        let tags = written.iter().map(|place| self.drafts[*place].closed.tree.identity().tree.tag());
        let trees = CrossTree::new(tags).ok();
        let overhead = trees.as_ref().map_or(0, CrossTree::record_overhead);
        let size_at = |place: &usize| {
            let records = self.drafts[*place].decider.records();
            let sizes = records.map(|record| PartSize { bytes: record.record_bytes() + overhead, items: 1 });
            sizes.fold(PartSize::default(), PartSize::plus)
        };
        let sizes: Vec<PartSize> = written.iter().map(size_at).collect();
        if !written.iter().zip(&sizes).all(|(place, size)| self.fits(*place, *size)) {
            return false;
        }
        for (place, size) in written.iter().zip(sizes) {
            let draft = &mut self.drafts[*place];
            draft.size = draft.size.plus(size);
            for record in draft.decider.records() {
                let record = RecordView { hlc, in_batch: size.items > 1, ..record };
                draft.part.local.push(&trees.as_ref().map_or(record, |trees| trees.mark(record)));
            }
        }
        true
    }
}
