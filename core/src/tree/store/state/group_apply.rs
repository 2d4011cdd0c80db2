//! Applies groups to a [`State`]: record by record, in the order of the log. The last writer wins, except that the
//! records of merged values are joined.

use super::State;
use super::repeated_copies::CopyBatches;
use crate::contract::stream_keys::is_stream_key;
use crate::id::{Hlc, Lsn, OriginTag, Version};
use crate::limits::MAX_PARTITIONS;
use crate::record::merged::is_merged_key;
use crate::record::{FormatError, FramedBlock, Group, Kind, RecordView};
use crate::tree::store::entry::NewEntry;
use crate::tree::store::key_table::KeyTag;
use crate::tree::store::range_tombstones::RangeDeletion;

/// Records whose entries are looked up together: at least as many memory reads as a core has in flight.
const SOUGHT: usize = 32;

/// The result of applying a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupOutcome {
    /// Concurrent writes of one key, of which one lost.
    pub(in crate::tree) conflicts: u64,
    /// Whether any record of the group lost.
    pub(in crate::tree) lost: bool,
    /// Records of keys that are not held.
    pub(in crate::tree) unheld: u64,
    /// Keys that got values of several types.
    pub(in crate::tree) mixed: u64,
}

/// A record that is being applied to the state.
struct RecordLookup<'b> {
    record: RecordView<'b>,
    tag: KeyTag,
    /// The slot of the key's entry, if known.
    found: Option<u32>,
}

impl State {
    /// Applies a group whole. `incarnation_of` knows the incarnation of every origin in the log.
    pub(in crate::tree) fn apply(
        &mut self,
        group: &Group,
        incarnation_of: impl Fn(OriginTag) -> crate::id::Incarnation,
    ) -> GroupOutcome {
        let mut outcome = GroupOutcome::default();
        for framed in group.blocks() {
            let (last, readable) = self.apply_block(framed, &mut outcome);
            let origin = framed.block.origin();
            let marks = self.progress.watermarks.origin_mut(origin, incarnation_of(origin), self.partitions);
            for run in framed.block.runs() {
                let filtered = framed.block.is_filtered();
                // In a filtered block, the last records of a run may have been omitted.
                let last = if filtered { run.last } else { last[run.partition.index()] };
                let moved = marks.advance(run.partition, run.end(), last);
                if !readable || filtered && moved && last == Hlc::ZERO {
                    marks.forget_hlc(run.partition);
                }
            }
            self.progress.frontier.raise(origin, framed.frame.closed);
            self.note_dependencies(&framed.block);
        }
        outcome.mixed = self.take_mixed();
        self.next_lsn = group.next_lsn();
        self.unheld.records += outcome.unheld;
        if group.next_lsn() <= self.superseded.settled() {
            // The snapshot is newer than this group. The group's records may lose to later writes, and its conflicts
            // were already counted.
            return GroupOutcome::default();
        }
        outcome
    }

    /// Applies the records of a block. Returns the last HLC of each partition, and whether all records could be read.
    fn apply_block(
        &mut self,
        framed: &FramedBlock,
        outcome: &mut GroupOutcome,
    ) -> ([Hlc; MAX_PARTITIONS as usize], bool) {
        let mut last = [Hlc::ZERO; MAX_PARTITIONS as usize];
        let origin = framed.block.origin();
        let deps = (origin != self.origin).then(|| framed.block.deps());
        if let Some(deps) = &deps {
            let first = Version { hlc: framed.block.first_hlc(), origin };
            self.early_arrivals.note(first, deps, &self.progress.frontier, self.origin);
        }
        let seen = |other: Version| match &deps {
            None => true,
            Some(deps) => other.origin == origin || deps.get(other.origin) >= other.hlc,
        };
        let (mut lsn, copies) = (framed.frame.first_lsn, CopyBatches::of(&framed.block, self));
        let mut left_out = self.parked.left_out_of(&framed.block);
        let mut skip = framed.frame.skip;
        let mut records = framed.block.records();
        let mut next = Vec::with_capacity(SOUGHT.min(framed.block.count() as usize));
        loop {
            let readable = self.look_up(&mut records, &mut next);
            for RecordLookup { record, tag, found } in &next {
                let parked = left_out.as_mut().is_some_and(|left_out| left_out.passes(record));
                if skip > 0 {
                    skip -= 1;
                    continue;
                }
                let version = Version { hlc: record.hlc, origin };
                let is_repeat = copies.is_repeat(record, origin, self);
                if parked
                    || !self.apply_sought(record, (*tag, *found), (version, lsn), seen, outcome)
                    || is_repeat
                {
                    self.superseded.push(lsn);
                    outcome.lost = true;
                }
                if let Some(last) = last.get_mut(record.partition.index()) {
                    *last = record.hlc;
                }
                lsn = lsn.next();
            }
            if !readable && left_out.is_none() {
                // Blocks are validated record by record before they are appended, and by checksum when they are read.
                // Unreadable records become dead letters.
                tracing::error!(%lsn, "a record of the log cannot be read");
            }
            if !readable || next.len() < SOUGHT {
                return (last, readable);
            }
        }
    }

    /// Takes the next records of a block and looks up their slots. Each lookup step runs for all records before the
    /// next step, so that the memory reads overlap. Returns whether all records could be read.
    fn look_up<'b>(
        &self,
        records: &mut impl Iterator<Item = Result<RecordView<'b>, FormatError>>,
        next: &mut Vec<RecordLookup<'b>>,
    ) -> bool {
        next.clear();
        let mut readable = true;
        for record in records.take(SOUGHT) {
            let Ok(record) = record else {
                readable = false;
                break;
            };
            next.push(RecordLookup { tag: KeyTag::of(record.key), record, found: None });
        }
        for sought in next.iter_mut() {
            sought.found = self.table.find(sought.tag, |_| true);
        }
        for RecordLookup { record, found, .. } in next.iter_mut() {
            *found = found.filter(|slot| self.entries.key_bytes(*slot as usize) == record.key.len());
        }
        for RecordLookup { record, found, .. } in next.iter_mut() {
            *found = found.filter(|slot| self.entries.key(*slot as usize) == record.key);
        }
        readable
    }

    /// Last writer wins. `seen` says whether the writer may have seen a version that is here. Returns whether it won.
    pub(in crate::tree) fn apply_record(
        &mut self,
        record: &RecordView<'_>,
        version: Version,
        lsn: Lsn,
        seen: impl Fn(Version) -> bool,
        outcome: &mut GroupOutcome,
    ) -> bool {
        self.apply_sought(record, (KeyTag::of(record.key), None), (version, lsn), seen, outcome)
    }

    /// Like [`apply_record`](Self::apply_record), for a record whose slot may already be known.
    fn apply_sought(
        &mut self,
        record: &RecordView<'_>,
        (tag, found): (KeyTag, Option<u32>),
        (version, lsn): (Version, Lsn),
        seen: impl Fn(Version) -> bool,
        outcome: &mut GroupOutcome,
    ) -> bool {
        if !self.interest.is_all() && record.kind != Kind::Mark && !self.interest.wants(record) {
            outcome.unheld += 1;
            return false;
        }
        if is_merged_key(record.key) {
            // Deleted ranges do not apply here, and concurrent contributions do not conflict.
            if record.kind != Kind::Set {
                return false;
            }
            let has_joined = self.join_sought(record.key, record.value, (tag, found), lsn);
            return self.apply_discards(record.key, record.value, lsn) || has_joined;
        }
        let value = match record.kind {
            Kind::Set => Some(record.value),
            Kind::Delete => None,
            Kind::DeleteRange => {
                return self.apply_range(record, RangeDeletion { version, lsn }, seen, outcome);
            }
            Kind::Mark => return true,
        };
        // A record just before it may have made the entry.
        let found = found.or_else(|| self.slot(tag, record.key));
        let mut here = found.map(|slot| self.entries.version(slot as usize));
        if !self.ranges.is_empty() {
            here = here.max(self.ranges.covering(record.key).map(|cut| cut.version));
        }
        if let Some(here) = here {
            outcome.conflicts += u64::from(!seen(here) && self.is_conflict(record.key, here, version));
            if here >= version {
                return false;
            }
        }
        let fresh = NewEntry::new(record.key, value, record.deadline_ms, version, lsn);
        match found {
            Some(slot) => self.replace(slot, &fresh),
            None => self.insert(tag, &fresh),
        }
        true
    }

    /// Returns whether a write that has not seen the version `applied` counts as a conflict with it. The internal keys
    /// of streams and consumers have their own rules, and never count.
    fn is_conflict(&self, key: &[u8], applied: Version, arriving: Version) -> bool {
        !is_stream_key(key) && !self.early_arrivals.had_seen(applied, arriving)
    }

    /// Deletes the entries of a range that have a lower version, and remembers the range for older writes that arrive
    /// later. A conflict is counted for each key with a value that the writer had not seen. Returns whether any part of
    /// the range was not deleted by a greater version before.
    fn apply_range(
        &mut self,
        record: &RecordView<'_>,
        cut: RangeDeletion,
        seen: impl Fn(Version) -> bool,
        outcome: &mut GroupOutcome,
    ) -> bool {
        let Some(to) = record.end_key else {
            // Unreachable in practice: such records are rejected in local writes and in replicated blocks.
            tracing::error!(lsn = %cut.lsn, "a range delete without an end has no effect");
            return true;
        };
        let won = self.ranges.insert(record.key, to, cut);
        for slot in self.slots_within(record.key, to) {
            let entry = self.entries.get(slot as usize);
            if !entry.is_live() || is_merged_key(entry.key()) {
                continue;
            }
            outcome.conflicts +=
                u64::from(!seen(entry.version) && self.is_conflict(entry.key(), entry.version, cut.version));
            if entry.version < cut.version {
                let key = entry.key().to_vec();
                self.replace(slot, &NewEntry::new(&key, None, None, cut.version, cut.lsn));
            }
        }
        won
    }
}
