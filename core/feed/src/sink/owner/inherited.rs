//! [`Inherited`]: hides from a successor the changes that the former owner has delivered or made obsolete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;

use super::delivered_rows::DeliveredRows;
use super::host::SinkHost;
use super::progress::{SinkProgress, Span, key_checksum};
use crate::contract::{Change, decode_block};
use crate::feed::{Batch, Cursor, FeedError};
use crate::id::{Dot, Incarnation, Lsn, SeedNumber, Version};
use crate::record::Kind;
use crate::sink::pump::PumpLog;

/// The most memory for covered keys. A takeover that needs more delivers snapshot rows instead.
const MAX_BYTES: usize = 64 << 20;
/// The memory of one covered key in addition to its bytes.
const KEY_OVERHEAD: usize = 96;
/// The most covered range deletes. Every change is compared with each of them.
const MAX_RANGES: usize = 1_000;

/// The start, the end and the version of a range delete.
pub(super) type DeletedRange = (Bytes, Bytes, Version);

/// The progress that a site took over, and the covered writes that follow an uncovered one in its log.
///
/// For example, the former owner received `k = 2` and delivered it. The successor received the older, concurrent
/// `k = 1` first, so both took effect there. It must skip `k = 1` although no site has delivered it.
pub(super) struct Inherited {
    progress: SinkProgress,
    /// No covered write is at or after this position.
    pub(super) until: Lsn,
    /// The newest of those covered writes for each key.
    keys: BTreeMap<Bytes, (Version, Kind)>,
    ranges: Vec<DeletedRange>,
    /// Range deletes that must be finished or repeated. The destination may already have the deletes of some of their keys.
    unsettled_ranges: Vec<(Span, DeletedRange)>,
    /// The position of the first range delete that the former owner has not delivered.
    first_uncovered_range: Option<Lsn>,
    bytes: usize,
    rows: DeliveredRows,
}

impl Inherited {
    /// Creates a filter that knows no covered writes yet. `seed` is the tree's last seed at the takeover.
    pub(super) fn new(progress: SinkProgress, until: Lsn, seed: SeedNumber) -> Self {
        let (ranges, unsettled_ranges) = (Vec::new(), Vec::new());
        Self {
            progress,
            until,
            keys: BTreeMap::new(),
            ranges,
            unsettled_ranges,
            first_uncovered_range: None,
            bytes: 0,
            rows: DeliveredRows::new(seed),
        }
    }

    /// Reads the covered writes from `from` on. Returns false if there are too many to remember.
    pub(super) async fn read(&mut self, log: &dyn PumpLog, from: Cursor) -> Result<bool, FeedError> {
        let (mut reader, mut has_met_uncovered) = (log.feed(from), false);
        while reader.cursor().lsn < self.until.min(log.end().lsn) {
            let batch = reader.next().await?;
            // A write that lost here may have won on the former owner, so this includes the losers.
            let mut writes = Vec::new();
            for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
                decode_block(framed, Incarnation::ZERO, &batch, from.lsn, |_| true, &mut writes);
            }
            for write in &writes {
                if !self.is_covered(write) {
                    has_met_uncovered = true;
                    if write.end_key.is_some() {
                        self.first_uncovered_range.get_or_insert(write.lsn);
                    }
                    let unsettled =
                        write.dot.map(Span::of_dot).filter(|span| self.progress.is_unsettled(span));
                    self.unsettled_ranges.extend(unsettled.and_then(|span| Some((span, range_of(write)?))));
                } else if has_met_uncovered || self.is_provisional(write) {
                    // A provisional write is repeated, so it must yield to the covered writes after it.
                    has_met_uncovered = true;
                    self.remember(write);
                }
            }
            if self.bytes > MAX_BYTES || self.ranges.len() + self.unsettled_ranges.len() > MAX_RANGES {
                return Ok(false);
            }
            tokio::task::yield_now().await;
        }
        Ok(true)
    }

    fn remember(&mut self, write: &Change) {
        if let Some(range) = range_of(write) {
            self.ranges.push(range);
        } else if let Some(newest) = self.keys.get_mut(&write.key) {
            if newest.0 < write.version {
                *newest = (write.version, write.kind);
            }
        } else {
            self.bytes += write.key.len() + KEY_OVERHEAD;
            self.keys.insert(Bytes::copy_from_slice(&write.key), (write.version, write.kind));
        }
    }

    /// Removes the changes of `batch` that must not be delivered.
    pub(super) fn filter(&self, host: &dyn SinkHost, batch: &Batch, changes: &mut Vec<Change>) {
        if let Some(snapshot) = batch.snapshot() {
            self.rows.remove(host, &self.progress, snapshot.seed, changes);
        } else if batch.start().lsn < self.until && batch.rows().is_empty() {
            changes.retain_mut(|change| !self.is_covered(change) || self.repeat_as_row(change));
            let obsolete: Vec<Change> = changes.extract_if(.., |change| self.is_obsolete(change)).collect();
            renumber_parts(changes, &obsolete);
        }
    }

    fn is_covered(&self, change: &Change) -> bool {
        change.dot.is_some_and(|dot| self.is_settled(dot)) || self.is_provisional(change)
    }

    /// Returns whether the former owner has passed a write, and has left nothing to do for it.
    pub(super) fn is_settled(&self, dot: Dot) -> bool {
        self.progress.covers(dot)
    }

    /// Returns whether the former owner has delivered a change with a merged value that may include lost writes.
    fn is_provisional(&self, change: &Change) -> bool {
        let is_listed = |dot| self.progress.left_out.contains_key(&Span::of_dot(dot));
        change.end_key.is_none() && change.dot.is_some_and(is_listed)
    }

    /// Turns a covered change to a merged value into a snapshot row if this site delivers a range delete before it, which
    /// may remove the value from the destination, or if its value was provisional. Returns whether it did.
    fn repeat_as_row(&self, change: &mut Change) -> bool {
        let follows_range = self.first_uncovered_range.is_some_and(|range| range < change.lsn);
        // A provisional change is a plain write here if all increments of its counter were lost.
        let is_due = follows_range && change.merged.is_some() || self.is_provisional(change);
        if !is_due {
            return false;
        }
        if let Some(merged) = &mut change.merged {
            merged.increment = None;
        }
        (change.dot, change.part, change.cross_tree) = (None, None, None);
        true
    }

    /// Returns whether a covered write is newer for every key that `change` affects.
    fn is_obsolete(&self, change: &Change) -> bool {
        if change.merged.is_some() {
            // It has the current value, whatever its version is.
            return false;
        }
        let Some(end) = &change.end_key else {
            // A delete must stay, because the repeated range delete leaves out the keys that were already gone.
            let is_deleted = change.kind == Kind::Set
                && self.unsettled_ranges.iter().any(|(_, range)| deletes(range, &change.key, change.version));
            return is_deleted || self.has_newer(&change.key, change.version);
        };
        self.ranges
            .iter()
            .any(|(from, to, version)| *version > change.version && *from <= change.key && end <= to)
    }

    /// Returns whether the former owner has passed a write of `key` that is newer than a version.
    fn has_newer(&self, key: &[u8], than: Version) -> bool {
        let mut unsettled = self.unsettled_ranges.iter();
        self.keys.get(key).is_some_and(|(version, _)| *version > than)
            || self.ranges.iter().any(|range| deletes(range, key, than))
            || unsettled.any(|(span, range)| deletes(range, key, than) && self.is_done(span, key))
    }

    /// Returns whether the unsettled range delete at `span` was delivered for `key`.
    fn is_done(&self, span: &Span, key: &[u8]) -> bool {
        self.progress.left_out.get(span).is_some_and(|keys| !keys.contains(&key_checksum(key)))
    }

    /// Returns whether the destination may still need the range delete `range` for `key`.
    pub(super) fn owes(&self, range: &Change, key: &[u8]) -> bool {
        range.dot.is_none_or(|dot| !self.is_done(&Span::of_dot(dot), key))
    }

    /// Corrects one page of the keys that the range delete `range` removed here, so that it fits the destination.
    /// `page` has all such keys after `after` and up to `last`. Only the first `limit` keys of the result are complete.
    pub(super) fn correct_removed(
        &self,
        host: &dyn SinkHost,
        range: &Change,
        (after, last): (Option<&[u8]>, Option<&[u8]>),
        page: Vec<Bytes>,
        limit: usize,
    ) -> Vec<Bytes> {
        let Some(end) = range.end_key.as_deref().filter(|_| range.lsn < self.until) else { return page };
        let mut removed: BTreeSet<Bytes> = page.into_iter().collect();
        // A covered value that arrived after the range delete never took effect here, but the destination has it.
        let from = after
            .filter(|after| *after >= &range.key[..])
            .map_or(Bound::Included(&range.key[..]), Bound::Excluded);
        let covered = self.keys.range::<[u8], _>((from, Bound::Unbounded));
        let within =
            covered.take_while(|(key, _)| &key[..] < end && last.is_none_or(|last| &key[..] <= last));
        let delivered = within.filter(|(key, (_, kind))| *kind == Kind::Set && !host.outlives(key, range));
        removed.extend(delivered.map(|(key, _)| key.clone()));
        let is_due = |key: &[u8]| self.owes(range, key) && !self.has_newer(key, range.version);
        if range.dot.is_some_and(|dot| self.progress.is_unsettled(&Span::of_dot(dot))) {
            // An older delete that came first here may have lost to the range delete on the former owner. It then counts
            // as passed, although nothing has removed its key from the destination.
            removed.extend(host.deleted_before(range, (after, last), limit, &is_due));
        }
        removed.into_iter().filter(|key| is_due(key)).collect()
    }
}

/// Returns the bounds and the version of a range delete, without keeping its batch in memory.
fn range_of(write: &Change) -> Option<DeletedRange> {
    let end = write.end_key.as_ref()?;
    Some((Bytes::copy_from_slice(&write.key), Bytes::copy_from_slice(end), write.version))
}

/// Returns whether a range delete removes the version `of` of a key.
pub(super) fn deletes((from, to, version): &DeletedRange, key: &[u8], of: Version) -> bool {
    *version > of && &from[..] <= key && key < &to[..]
}

/// Numbers the changes of each atomic batch as if its `obsolete` changes had lost on arrival.
fn renumber_parts(changes: &mut [Change], obsolete: &[Change]) {
    let mut gaps: BTreeMap<Version, Vec<u32>> = BTreeMap::new();
    for change in obsolete {
        if let Some(part) = change.part {
            gaps.entry(change.version).or_default().push(part.index);
        }
    }
    for change in changes {
        if let (Some(part), Some(gaps)) = (&mut change.part, gaps.get(&change.version)) {
            let before = gaps.partition_point(|gap| *gap < part.index);
            part.index -= u32::try_from(before).unwrap_or_default();
            part.total -= u32::try_from(gaps.len()).unwrap_or_default();
        }
    }
}
