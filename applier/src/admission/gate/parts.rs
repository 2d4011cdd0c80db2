//! The part of the [`Gate`] that holds groups with parts of batches across trees. Does no I/O.
//!
//! A group leaves through [`Gate::take`] once it awaits no partner tree any more. Otherwise it is offered to its
//! partners, and stays at the front of its queue until they have been applied together.

use std::collections::BTreeSet;

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag, TreeTag};
use tidewire_core::limits::MAX_GROUP_FRAMES;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::ReadyGroup;

use super::{Gate, Item, Queue};
use crate::admission::batch::{Batch, GateGroup};
use crate::partners::cut::OfferedGroup;

/// How many groups at the front of a queue are examined at once.
const WINDOW: usize = 256;

/// Returns each tree other than `own` that the batches in a group write to, with the HLC of the last such batch.
pub(super) fn partners_of(group: &ReadyGroup, own: TreeTag) -> Vec<(TreeTag, Hlc)> {
    let mut partners = SmallMap::new();
    let blocks = group.blocks.iter().filter(|(block, _)| !block.is_known_plain());
    for (hlc, trees) in blocks.flat_map(|(block, _)| block.parts()) {
        partners.extend(trees.filter(|tree| *tree != own).map(|tree| (tree, hlc)));
    }
    partners.into_iter().collect()
}

impl Queue {
    fn window(&self) -> impl Iterator<Item = &GateGroup> {
        let groups = self.items.iter().filter_map(|item| match item {
            Item::Group(queued) => Some(&**queued),
            Item::Closed(_) => None,
        });
        groups.take(WINDOW)
    }

    fn may_hold_parts(&self) -> bool {
        self.last_part > Hlc::ZERO && !self.items.is_empty()
    }
}

impl Gate {
    /// Holds the parts in all pages that are admitted from now on. `own` is the tree of this gate.
    pub(crate) fn hold_parts(&mut self, own: TreeTag) {
        self.own_tree = Some(own);
    }

    /// Whether any group may await a partner.
    pub(crate) fn may_hold_parts(&self) -> bool {
        self.own_tree.is_some() && self.queues.values().any(Queue::may_hold_parts)
    }

    /// Returns the HLC of the last part that was admitted of each origin.
    pub(crate) fn last_parts(&self) -> VersionVector {
        self.queues.iter().map(|(origin, queue)| (*origin, queue.last_part)).collect()
    }

    /// Returns the partners that the next groups of each origin await.
    pub(crate) fn awaited(&self) -> BTreeSet<(OriginTag, TreeTag)> {
        let mut awaited = BTreeSet::new();
        for (origin, queue) in self.queues.iter().filter(|(_, queue)| queue.may_hold_parts()) {
            let partners = queue.window().flat_map(|queued| &queued.partners);
            awaited.extend(partners.map(|(partner, _)| (*origin, *partner)));
        }
        awaited
    }

    /// Returns the HLC of the last batch with `partner` that [`release`](Self::release) would let pass.
    pub(crate) fn last_awaited(&self, origin: OriginTag, partner: TreeTag, up_to: Hlc) -> Option<Hlc> {
        let awaited = self.queues.get(&origin)?.window().flat_map(|queued| &queued.partners);
        awaited.filter(|(tree, hlc)| *tree == partner && *hlc <= up_to).map(|(_, hlc)| *hlc).max()
    }

    /// Stops waiting for `partner` in the next groups of `origin` whose batches with it are not above `up_to`. Returns
    /// the number of records in those groups.
    pub(crate) fn release(&mut self, origin: OriginTag, partner: TreeTag, up_to: Hlc) -> u64 {
        let Some(queue) = self.queues.get_mut(&origin) else { return 0 };
        let groups = queue.items.iter_mut().filter_map(|item| match item {
            Item::Group(queued) => Some(queued),
            Item::Closed(_) => None,
        });
        let mut records = 0;
        for queued in groups.take(WINDOW) {
            if let Some(index) =
                queued.partners.iter().position(|(tree, hlc)| *tree == partner && *hlc <= up_to)
            {
                queued.partners.remove(index);
                records += queued.records();
            }
        }
        records
    }

    /// Returns the groups that wait for nothing but partners, each with the size of its origin's queue.
    pub(crate) fn held_parts<'a>(
        &'a self,
        frontier: &'a VersionVector,
    ) -> impl Iterator<Item = (&'a GateGroup, u64)> + 'a {
        self.queues.values().filter_map(move |queue| match queue.items.front() {
            Some(Item::Group(queued)) if !queued.partners.is_empty() && frontier.covers(&queued.deps) => {
                Some((&**queued, queue.bytes))
            }
            _ => None,
        })
    }

    /// Returns copies of the next groups of `origin` whose dependencies are applied, up to about `limit` bytes.
    pub(crate) fn offer(&self, origin: OriginTag, frontier: &VersionVector, limit: u64) -> Vec<OfferedGroup> {
        let (mut offer, mut bytes, mut blocks) = (Vec::new(), 0, 0);
        for queued in self.queues.get(&origin).into_iter().flat_map(Queue::window) {
            bytes += queued.bytes;
            blocks += queued.group.blocks.len();
            let fits = offer.is_empty() || bytes <= limit && blocks <= MAX_GROUP_FRAMES;
            if !fits || !frontier.covers(&queued.deps) {
                break;
            }
            let (group, partners, letters) =
                (queued.group.clone(), queued.partners.clone(), queued.letters.clone());
            offer.push(OfferedGroup { group, partners, letters });
        }
        offer
    }

    /// Takes the first `count` groups of an offer.
    pub(crate) fn take_offered(&mut self, origin: OriginTag, count: usize) -> Batch {
        let mut batch = Batch::default();
        let Some(queue) = self.queues.get_mut(&origin) else { return batch };
        while batch.groups.len() < count
            && let Some(item) = queue.pop()
        {
            // A closed timestamp between two groups is implied by the second one.
            if let Item::Group(queued) = item {
                batch.bytes += queued.bytes;
                batch.blocks += queued.group.blocks.len();
                queue.stalled = queue.stalled.filter(|_| queued.given_up);
                batch.groups.push(*queued);
            }
        }
        batch
    }
}
