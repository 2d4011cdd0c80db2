//! Finds backdated writes: local writes that a peer lacks, although it considers itself complete up to their
//! timestamps.
//!
//! The stored ceiling of the clock rules them out, unless the ceiling itself comes from an older copy.

use std::collections::{BTreeMap, BTreeSet};

use super::WriteHistory;
use crate::causal::OriginMarks;
use crate::error::Error;
use crate::id::{Hlc, Lsn, Offset, OriginTag, PartitionId, Version};
use crate::record::merged::{contributions, is_merged_key};
use crate::record::{Block, Interest};
use crate::small_map::SmallMap;
use crate::tree::store::Entry;

/// The number of entries that are checked each time the state is locked.
const ENTRIES_PER_STEP: usize = 4_096;

impl WriteHistory<'_> {
    /// Makes later local writes newer than a timestamp that this site has closed, according to a peer. Returns whether
    /// the clock was behind it. A timestamp that exceeds the allowed skew is ignored.
    pub(in crate::tree) fn advance_clock_to(self, closed: Hlc) -> bool {
        let clock = &self.tree.0.clock;
        let is_behind = clock.last() < closed && clock.excess_skew(closed).is_none();
        if is_behind {
            clock.observe(closed);
        }
        is_behind
    }

    /// Returns the timestamp of the first local write at or after `from` that `held` does not cover.
    pub(super) async fn first_own_write(
        self,
        mut from: Lsn,
        held: Option<&OriginMarks>,
    ) -> Result<Option<Hlc>, Error> {
        let (own, end) = (self.identity.origin(), self.applied.shown().next_lsn);
        while from < end {
            let groups = self.applied.log.read(from, self.tree.0.limits.read_bytes).await?;
            let blocks = groups.iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
            let first =
                blocks.filter(|block| block.origin() == own).find_map(|block| first_uncovered(block, held));
            match groups.last() {
                Some(last) if first.is_none() => from = last.next_lsn(),
                _ => return Ok(first),
            }
        }
        Ok(None)
    }

    /// Returns the partitions with a backdated value within `interest`, for a peer that has the watermarks `held` and
    /// is complete up to `closed`. Scans the state.
    ///
    /// Deletes need no check, because the receiver of a seed applies its tombstones whatever their age.
    pub(in crate::tree) async fn backdated_partitions(
        self,
        held: Option<&OriginMarks>,
        closed: Hlc,
        interest: &Interest,
    ) -> Result<BTreeSet<PartitionId>, Error> {
        // For each partition in which the peer lacks writes, the timestamp of the last one that it has.
        let mut behind = SmallMap::new();
        for (partition, here) in self.tree.own_marks().iter() {
            let theirs = held.map(|marks| marks.get(partition)).unwrap_or_default();
            let is_known = theirs.hlc != Hlc::ZERO || theirs.next == Offset::ZERO;
            if is_known && theirs.next < here.next && theirs.hlc < closed {
                behind.insert(partition, theirs.hlc);
            }
        }
        if behind.is_empty() {
            return Ok(BTreeSet::new());
        }
        let (own, partitions) = (self.identity.origin(), self.identity.partitions);
        let (applied, interest) = (self.applied.clone(), interest.clone());
        let scan = self.tasks.blocking(move || {
            let (mut found, mut after) = (BTreeSet::new(), None::<Vec<u8>>);
            loop {
                applied.settle();
                let (state, mut visited, mut last) = (applied.read(), 0, None);
                state.walk(
                    |key| after.as_deref().is_some_and(|after| key <= after),
                    |entry| {
                        let key = entry.key();
                        if let Some(hlc) =
                            newest_value_up_to(entry, own, closed).filter(|_| interest.contains(key))
                        {
                            let partition = PartitionId::of(key, partitions);
                            if behind.get(&partition).is_some_and(|newest| hlc > *newest) {
                                found.insert(partition);
                            }
                        }
                        (visited, last) = (visited + 1, Some(key));
                        visited < ENTRIES_PER_STEP
                    },
                );
                if visited < ENTRIES_PER_STEP {
                    return found;
                }
                after = last.map(<[u8]>::to_vec);
            }
        });
        scan.await
    }
}

/// Returns the timestamp of the newest value or live contribution in an entry that `origin` wrote up to `closed`.
fn newest_value_up_to(entry: Entry<'_>, origin: OriginTag, closed: Hlc) -> Option<Hlc> {
    let within =
        |version: Version| (version.origin == origin && version.hlc <= closed).then_some(version.hlc);
    if !is_merged_key(entry.key()) {
        return within(entry.version).filter(|_| entry.is_live());
    }
    contributions(entry.resident()?).live().filter_map(|live| within(live.version())).max()
}

/// Returns the timestamp of the first record of a local block that `held` does not cover.
fn first_uncovered(block: &Block, held: Option<&OriginMarks>) -> Option<Hlc> {
    let mut offsets: BTreeMap<PartitionId, Offset> =
        block.runs().map(|run| (run.partition, run.first)).collect();
    for record in block.records().flatten() {
        let offset = offsets.get_mut(&record.partition)?;
        if *offset >= held.map_or(Offset::ZERO, |marks| marks.get(record.partition).next) {
            return Some(record.hlc);
        }
        *offset = offset.next();
    }
    None
}
