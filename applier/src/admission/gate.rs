//! [`Gate`]: filters out duplicate groups and orders the rest by their dependencies. Does no I/O.
//!
//! For each origin, the gate tracks which offsets are *admitted*, meaning covered by an accepted page that may or may
//! not be applied yet. A record is a duplicate if it is admitted, but it is acknowledged only once it is applied. A
//! duplicate of a waiting record is therefore dropped without an acknowledgement. The groups of an origin leave the
//! gate whole and in order. In a causal tree, a group leaves only when the frontier covers its dependencies.
//!
//! Several links may carry the same origin: its direct link and those of relays. A session may end at any time, and its
//! pages stay admitted. This is safe because every session sends the origin's history without gaps, starting at or
//! below the position that was applied when the session began. Any interleaving of such runs admits a prefix of the
//! history. A refused page ends its session, so no run continues after a gap.

mod parts;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tidewire_core::causal::{OriginMarks, VersionVector};
use tidewire_core::dead_letters::Letter;
use tidewire_core::id::{Dot, Hlc, Incarnation, Offset, OriginTag, PartitionId, TreeName, TreeTag};
use tidewire_core::record::Block;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::pages::{Page, PageGroup};
use tidewire_core::tree::{Consistency, Progress, ReadyGroup};
use tokio::time::Instant;

use crate::admission::batch::{Batch, GateGroup};
use crate::admission::budget::Permit;
use crate::admission::faults;
use crate::admission::sifting::sift;
use crate::apply::in_flight::InFlight;
use crate::observe::queued_writes::QueuedGroup;
use crate::protocol::heartbeat::Heartbeat;
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::settings::BLOCK_OVERHEAD;

/// The memory that a page takes, for its permit.
pub(crate) fn page_cost(page: &Page) -> u64 {
    page.groups.iter().map(|group| cost(group.blocks.iter())).sum()
}

fn cost<'a>(blocks: impl Iterator<Item = &'a Block>) -> u64 {
    blocks.map(|block| block.bytes().len() as u64 + BLOCK_OVERHEAD).sum()
}

#[derive(Debug)]
enum Item {
    Group(Box<GateGroup>),
    /// A closed timestamp. Once all earlier items are applied, the origin is complete up to this HLC.
    Closed(Hlc),
}

#[derive(Debug)]
struct Queue {
    admitted: OriginMarks,
    closed: Hlc,
    items: VecDeque<Item>,
    bytes: u64,
    /// When the queue began waiting for dependencies. Groups released by `give_up` do not reset it.
    stalled: Option<Instant>,
    /// The HLC of the last admitted part of a batch across trees.
    last_part: Hlc,
}

/// The dependency that the first group of an origin waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Waiting {
    /// The origin of the waiting groups.
    pub(crate) origin: OriginTag,
    /// The origin whose writes they are waiting for.
    pub(crate) on: OriginTag,
    /// The HLC up to which those writes are needed.
    pub(crate) until: Hlc,
    /// When the first group began waiting.
    pub(crate) since: Instant,
    /// Bytes of the groups that wait.
    pub(crate) bytes: u64,
    /// The trees in which the writes of `on` are needed, or none if they are needed in this one.
    pub(crate) partners: Vec<TreeName>,
}

/// Groups of an origin that were applied without all their dependencies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GaveUp {
    /// The origin of the records.
    pub(crate) origin: OriginTag,
    /// The origin that the first group was waiting for.
    pub(crate) on: OriginTag,
    /// The HLC up to which its writes were needed.
    pub(crate) until: Hlc,
    /// The number of records.
    pub(crate) records: u64,
}

/// The order in which groups of all origins go into a tree.
#[derive(Debug)]
pub(crate) struct Gate {
    partitions: u16,
    consistency: Consistency,
    queues: SmallMap<OriginTag, Queue>,
    /// The origin that goes first in the next batch, because it did not fit in the last one.
    turn: OriginTag,
    /// The tag of this tree, once it holds the parts of batches across trees.
    own_tree: Option<TreeTag>,
}

impl Gate {
    pub(crate) fn new(partitions: u16, consistency: Consistency) -> Self {
        Self { partitions, consistency, queues: SmallMap::new(), turn: OriginTag::ZERO, own_tree: None }
    }

    /// Admits the new groups of a validated page, all or nothing. Returns the number of duplicate records.
    ///
    /// # Errors
    /// Fails if the page starts after the admitted offsets or violates a closed timestamp of its origin.
    pub(crate) fn admit(
        &mut self,
        page: Page,
        mut permit: Permit,
        applied: &Progress,
        now: Instant,
    ) -> Result<u64, Refusal> {
        let (causal, own_tree) = (self.consistency == Consistency::Causal, self.own_tree);
        let queue = self.queue(page.origin, page.incarnation, applied)?;
        check_gap(&page.after, &queue.admitted)?;
        let mut items = Vec::with_capacity(page.groups.len());
        let (mut closed, mut duplicates) = (queue.closed, 0);
        for PageGroup { closed: promised, blocks } in page.groups {
            let fresh = sift(blocks, &queue.admitted, closed, applied.reaped, &mut duplicates)?;
            if fresh.is_empty() {
                items.extend((promised > closed).then_some(Item::Closed(promised)));
            } else {
                let (origin, incarnation) = (page.origin, page.incarnation);
                let permit = permit.split(cost(fresh.iter().map(|(block, _)| block)));
                let group = ReadyGroup { origin, incarnation, closed: promised, blocks: fresh };
                let mut queued = Box::new(GateGroup::new(group, causal, permit, now));
                queued.partners =
                    own_tree.map(|own| parts::partners_of(&queued.group, own)).unwrap_or_default();
                items.push(Item::Group(queued));
            }
            closed = closed.max(promised);
        }
        for item in items {
            queue.push(item);
        }
        for (partition, through) in page.through {
            queue.admitted.advance(partition, through, Hlc::ZERO);
        }
        queue.closed = closed;
        Ok(duplicates)
    }

    /// A dead letter for each stale record of a page: not covered, and not newer than the removed tombstones.
    pub(crate) fn late(&self, page: &Page, applied: &Progress) -> Vec<Letter> {
        let marks = self.queues.get(&page.origin).map(|queue| &queue.admitted);
        let marks = marks.or_else(|| applied.watermarks.origin(page.origin));
        let covered = |partition| marks.map_or(Offset::ZERO, |marks| marks.get(partition).next);
        let old = page.blocks().filter(|block| block.first_hlc() <= applied.reaped);
        old.flat_map(|block| faults::late(block, page.incarnation, applied.reaped, covered)).collect()
    }

    /// Attaches dead letters to the waiting groups that contain their records.
    pub(crate) fn blame(&mut self, letters: Vec<Letter>) {
        for letter in letters {
            let Some(queue) = self.queues.get_mut(&letter.origin) else { continue };
            let Dot { partition, offset, .. } = letter.dot();
            let holds = |block: &Block| {
                block.run(partition).is_some_and(|run| (run.first..run.end()).contains(&offset))
            };
            let queued = queue.items.iter_mut().rev().find_map(|item| match item {
                Item::Group(queued) if queued.group.blocks.iter().any(|(block, _)| holds(block)) => {
                    Some(queued)
                }
                _ => None,
            });
            // Covered records need no permit.
            if let Some(queued) = queued {
                queued.letters.push(letter);
            }
        }
    }

    /// Queues a closed timestamp, which takes effect once all earlier groups are applied.
    ///
    /// # Errors
    /// Fails if records before the heartbeat are missing.
    pub(crate) fn heartbeat(&mut self, heartbeat: &Heartbeat, applied: &Progress) -> Result<(), Refusal> {
        let Heartbeat { origin, incarnation, closed, ref tails, .. } = *heartbeat;
        let queue = self.queue(origin, incarnation, applied)?;
        check_gap(tails, &queue.admitted)?;
        if closed > queue.closed {
            queue.closed = closed;
            queue.push(Item::Closed(closed));
        }
        Ok(())
    }

    /// Takes the groups that can be applied now, up to about `limit` bytes, and at least one group while at most one
    /// batch is in flight. Origins take turns, one group each. The caller applies the batch and then drops it, or gives
    /// it back. It goes behind the batches in flight, whose end the frontier includes.
    pub(crate) fn take(&mut self, frontier: &VersionVector, limit: u64, in_flight: &InFlight) -> Batch {
        let mut reached = frontier.clone();
        let mut batch = Batch::default();
        let (mut full, overshoots) = (None, in_flight.len() < 2);
        let mut origins: Vec<OriginTag> = self.queues.keys().copied().collect();
        let first = origins.partition_point(|origin| *origin < self.turn);
        origins.rotate_left(first);
        loop {
            let mut moved = false;
            for origin in &origins {
                let queue = self.queues.get_mut(origin).expect("the keys were just read");
                match queue.items.front() {
                    // A closed timestamp that follows groups of this batch waits until they are applied.
                    Some(Item::Closed(closed)) if !batch.holds(*origin) && !in_flight.holds(*origin) => {
                        batch.advances.push((*origin, *closed));
                        reached.raise(*origin, *closed);
                    }
                    Some(Item::Group(queued)) if !queued.partners.is_empty() => continue,
                    Some(Item::Group(queued)) if reached.covers(&queued.deps) => {
                        if !batch.fits(queued, limit, overshoots) {
                            if *origin == self.turn && !overshoots {
                                // This origin has already yielded once. Stop here so that there is room for it soon.
                                return batch;
                            }
                            full = full.or(Some(*origin));
                            continue;
                        }
                        batch.bytes += queued.bytes;
                        batch.blocks += queued.group.blocks.len();
                        reached.raise(*origin, queued.group.closed);
                        queue.stalled = queue.stalled.filter(|_| queued.given_up);
                    }
                    _ => continue,
                }
                if let Some(Item::Group(queued)) = queue.pop() {
                    batch.groups.push(*queued);
                }
                moved = true;
            }
            if !moved {
                self.turn = full.unwrap_or_default();
                return batch;
            }
        }
    }

    /// Releases groups that have waited for `patience`, though some of their dependencies are not applied. They keep
    /// their order within their origin; causality is given up for them. Groups behind them that wait for the same
    /// dependency do not wait as long again. Returns for each origin how many records were released, and the dependency
    /// of the first one.
    pub(crate) fn give_up(
        &mut self,
        frontier: &VersionVector,
        patience: Duration,
        now: Instant,
    ) -> Vec<GaveUp> {
        let mut given_up = Vec::new();
        for (origin, queue) in &mut self.queues {
            let mut all: Option<GaveUp> = None;
            for item in &mut queue.items {
                let Item::Group(queued) = item else { continue };
                let Some((on, until)) = frontier.first_missing(&queued.deps) else { continue };
                if *queue.stalled.get_or_insert(queued.since) + patience > now {
                    break;
                }
                (queued.deps, queued.given_up) = (VersionVector::default(), true);
                let first = GaveUp { origin: *origin, on, until, records: 0 };
                all.get_or_insert(first).records += queued.records();
            }
            given_up.extend(all);
        }
        given_up
    }

    /// Returns the groups of a failed batch to the front of their queues.
    pub(crate) fn give_back(&mut self, batch: Batch) {
        for queued in batch.groups.into_iter().rev() {
            let queue = self
                .queues
                .get_mut(&queued.group.origin)
                .expect("no origin is forgotten while it is applied");
            queue.bytes += queued.bytes;
            queue.items.push_front(Item::Group(Box::new(queued)));
        }
    }

    /// Drops the waiting groups of an origin that no link carries anymore. Its later pages start from the applied
    /// position.
    pub(crate) fn forget(&mut self, origin: OriginTag) {
        self.queues.remove(&origin);
    }

    /// Whether anything waits.
    pub(crate) fn is_holding(&self) -> bool {
        self.queues.values().any(|queue| !queue.items.is_empty())
    }

    /// The dependency that each origin's groups wait for, given the applied frontier.
    pub(crate) fn waiting(&self, frontier: &VersionVector) -> Vec<Waiting> {
        let waiting = |(origin, queue): (&OriginTag, &Queue)| match queue.items.front() {
            Some(Item::Group(queued)) => {
                let (on, until) = frontier.first_missing(&queued.deps)?;
                Some(Waiting {
                    origin: *origin,
                    on,
                    until,
                    since: queued.since,
                    bytes: queue.bytes,
                    partners: Vec::new(),
                })
            }
            _ => None,
        };
        self.queues.iter().filter_map(waiting).collect()
    }

    /// Returns the HLC of the first waiting write of each origin.
    pub(crate) fn first_waiting(&self) -> impl Iterator<Item = (OriginTag, Hlc)> {
        self.queues.iter().filter_map(|(origin, queue)| {
            let Item::Group(queued) = queue.items.front()? else { return None };
            Some((*origin, queued.group.blocks.iter().map(|(block, _)| block.first_hlc()).min()?))
        })
    }

    /// Returns the number of admitted offsets of each origin that has groups waiting or in flight.
    pub(crate) fn received(&self, in_flight: &InFlight) -> BTreeMap<OriginTag, u64> {
        let unapplied =
            self.queues.iter().filter(|(origin, queue)| queue.bytes > 0 || in_flight.holds(**origin));
        unapplied.map(|(origin, queue)| (*origin, queue.admitted.covered())).collect()
    }

    /// Returns all waiting groups, each with the dependency that holds it up, given the applied frontier.
    pub(crate) fn queued(&self, frontier: &VersionVector) -> Vec<QueuedGroup> {
        let mut groups = Vec::new();
        for queue in self.queues.values() {
            // A group also waits for whatever the groups ahead of it wait for.
            let mut waits_for = None;
            for item in &queue.items {
                let Item::Group(queued) = item else { continue };
                waits_for = waits_for.or_else(|| frontier.first_missing(&queued.deps));
                waits_for =
                    waits_for.or_else(|| queued.partners.first().map(|(_, hlc)| (queued.group.origin, *hlc)));
                groups.push(QueuedGroup { group: queued.group.clone(), since: queued.since, waits_for });
            }
        }
        groups
    }

    fn queue(
        &mut self,
        origin: OriginTag,
        incarnation: Incarnation,
        applied: &Progress,
    ) -> Result<&mut Queue, Refusal> {
        let partitions = self.partitions;
        let queue = self.queues.entry(origin).or_insert_with(|| Queue {
            admitted: applied
                .watermarks
                .origin(origin)
                .cloned()
                .unwrap_or_else(|| OriginMarks::new(incarnation, partitions)),
            closed: applied.frontier.get(origin),
            items: VecDeque::new(),
            bytes: 0,
            stalled: None,
            last_part: Hlc::ZERO,
        });
        if queue.admitted.incarnation() == incarnation {
            return Ok(queue);
        }
        let known = queue.admitted.incarnation();
        Err(Refusal::new(
            RefusalKind::Incarnation,
            format!(
                "received positions for incarnation {incarnation} of a log, but the receiver knows \
                 incarnation {known}"
            ),
        ))
    }
}

impl Queue {
    fn push(&mut self, item: Item) {
        if let Item::Group(queued) = &item {
            self.last_part = queued.partners.iter().map(|(_, hlc)| *hlc).fold(self.last_part, Hlc::max);
        }
        debug_assert!(
            matches!(item, Item::Group(_))
                || self.items.back().is_none_or(|last| last.closed() < item.closed()),
            "a closed timestamp moves the frontier past everything that is queued before it"
        );
        match (self.items.back_mut(), item) {
            (Some(Item::Closed(last)), Item::Closed(closed)) => *last = closed,
            (_, item) => {
                self.bytes += item.bytes();
                self.items.push_back(item);
            }
        }
    }

    fn pop(&mut self) -> Option<Item> {
        let item = self.items.pop_front()?;
        self.bytes -= item.bytes();
        Some(item)
    }
}

impl Item {
    /// The HLC up to which the origin is complete once the item is applied.
    fn closed(&self) -> Hlc {
        match self {
            Self::Group(queued) => queued.group.closed,
            Self::Closed(closed) => *closed,
        }
    }

    fn bytes(&self) -> u64 {
        match self {
            Self::Group(queued) => queued.bytes,
            Self::Closed(_) => 0,
        }
    }
}

fn check_gap(starts: &[(PartitionId, Offset)], admitted: &OriginMarks) -> Result<(), Refusal> {
    let gap = starts.iter().find(|(partition, start)| *start > admitted.get(*partition).next);
    let Some((partition, start)) = gap else { return Ok(()) };
    let covered = admitted.get(*partition).next;
    Err(Refusal::new(
        RefusalKind::Gap,
        format!(
            "the data starts at offset {start} of partition {partition}, but the receiver expects offset \
             {covered}; resend from the watermarks"
        ),
    ))
}

#[cfg(test)]
#[path = "gate_tests.rs"]
mod tests;
