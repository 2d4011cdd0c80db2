//! [`Batch`]: the groups that have passed the gate and will be applied next. Does no I/O.

use tidewire_core::causal::VersionVector;
use tidewire_core::dead_letters::Letter;
use tidewire_core::id::{Dot, Hlc, OriginTag, TreeTag};
use tidewire_core::limits::MAX_GROUP_FRAMES;
use tidewire_core::record::Block;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::ReadyGroup;
use tokio::time::Instant;

use crate::admission::budget::Permit;
use crate::admission::faults;

/// A group inside the gate.
#[derive(Debug)]
pub(crate) struct GateGroup {
    pub(crate) group: ReadyGroup,
    /// The group's dependencies on other origins.
    pub(crate) deps: VersionVector,
    /// The other trees of its batches that it still waits for, each with the HLC that the tree must reach.
    pub(crate) partners: Vec<(TreeTag, Hlc)>,
    pub(crate) bytes: u64,
    pub(crate) since: Instant,
    /// Whether the group has stopped waiting for its dependencies.
    pub(crate) given_up: bool,
    /// Its dead letters, which are parked before it is applied.
    pub(crate) letters: Vec<Letter>,
    /// Releases the group's share of the budget when the group is durable or dropped.
    _permit: Permit,
}

/// How many records of one origin are in a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// The number of records that are applied.
    pub(crate) records: u64,
    /// The number of records that the peer filtered out because this site does not hold their keys. They still count as
    /// covered.
    pub(crate) left_out: u64,
}

/// Groups that can be applied now, in order. The task that applies them owns the batch until it is done or given back.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// Frontiers to raise, before the groups.
    pub(crate) advances: Vec<(OriginTag, Hlc)>,
    pub(crate) groups: Vec<GateGroup>,
    pub(crate) bytes: u64,
    pub(crate) blocks: usize,
}

impl Batch {
    /// The groups, for the tree.
    pub(crate) fn ready(&self) -> Vec<ReadyGroup> {
        self.groups.iter().map(|queued| queued.group.clone()).collect()
    }

    /// The dead letters to park before the groups are applied.
    pub(crate) fn letters(&self) -> Vec<Letter> {
        self.groups.iter().flat_map(|queued| &queued.letters).cloned().collect()
    }

    /// Marks a record that the tree rejected as a dead letter. Returns `false` if no group contains the record.
    pub(crate) fn blame(&mut self, dot: Dot, reason: &str) -> bool {
        for queued in &mut self.groups {
            let mut blocks =
                queued.group.blocks.iter().filter(|_| queued.group.incarnation == dot.incarnation);
            if let Some(letter) = blocks.find_map(|(block, _)| faults::of_dot(block, dot, reason)) {
                queued.letters.push(letter);
                return true;
            }
        }
        false
    }

    /// Returns the record counts for each origin.
    pub(crate) fn counts(&self) -> SmallMap<OriginTag, Counts> {
        let mut counts: SmallMap<OriginTag, Counts> = SmallMap::new();
        for queued in &self.groups {
            let of = counts.entry(queued.group.origin).or_default();
            of.records += queued.records();
            of.left_out += queued.group.blocks.iter().map(|(block, _)| left_out_of(block)).sum::<u64>();
        }
        counts
    }

    /// Returns the origin and write time of the first record of each group.
    pub(crate) fn written(&self) -> impl Iterator<Item = (OriginTag, Hlc)> + '_ {
        let first = |queued: &GateGroup| {
            queued.group.blocks.first().map(|(block, _)| (queued.group.origin, block.first_hlc()))
        };
        self.groups.iter().filter_map(first)
    }

    /// Returns whether a group fits in the batch. With `overshoots`, the first group always fits, so that an oversized
    /// group cannot be stuck forever.
    pub(crate) fn fits(&self, queued: &GateGroup, limit: u64, overshoots: bool) -> bool {
        let bytes = self.bytes + queued.bytes <= limit;
        let blocks = self.blocks + queued.group.blocks.len() <= MAX_GROUP_FRAMES;
        overshoots && self.groups.is_empty() || bytes && blocks
    }

    /// Returns whether the batch contains a group from `origin`.
    pub(crate) fn holds(&self, origin: OriginTag) -> bool {
        self.groups.iter().any(|queued| queued.group.origin == origin)
    }
}

impl GateGroup {
    pub(crate) fn new(group: ReadyGroup, causal: bool, permit: Permit, since: Instant) -> Self {
        let mut deps = VersionVector::default();
        if causal {
            for (block, _) in &group.blocks {
                deps.join(&block.deps());
            }
            // The queue order already guarantees that earlier writes of the same origin are applied first.
            deps = deps.iter().filter(|(origin, _)| *origin != group.origin).collect();
        }
        let bytes = group.blocks.iter().map(|(block, _)| block.bytes().len() as u64).sum();
        Self {
            group,
            deps,
            partners: Vec::new(),
            bytes,
            since,
            given_up: false,
            letters: Vec::new(),
            _permit: permit,
        }
    }

    /// Returns the number of records to apply, excluding skipped duplicates.
    pub(crate) fn records(&self) -> u64 {
        let counts = |(block, skip): &(Block, u16)| {
            // The mark in a cover block is not a real record.
            let records = if block.is_cover() { 0 } else { block.count() };
            u64::from(records.saturating_sub(u32::from(*skip)))
        };
        self.group.blocks.iter().map(counts).sum()
    }
}

/// Returns the number of records that a block covers but omits, because this site does not hold their keys.
fn left_out_of(block: &Block) -> u64 {
    if !block.is_filtered() {
        return 0;
    }
    let covered: u64 = block.runs().map(|run| run.end().since(run.first)).sum();
    covered - if block.is_cover() { 0 } else { u64::from(block.count()) }
}
