//! [`Change`] and [`ChangeView`]: decoding of batches into keys and values.
//!
//! Log order differs from version order, because a write from a peer can arrive after a newer write to the same key.
//! Decoding skips such writes, so applying the changes in log order reproduces the contents of the tree.

use bytes::Bytes;

use super::merged::MergedChange;
use super::source_view::SourceView;
use super::stream_keys::is_stream_key;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::feed::{Batch, Cursor, KeyRange, StateRows};
use crate::id::{Dot, Incarnation, Lsn, Offset, OriginTag, SeedNumber, TreeTag, Version};
use crate::limits::MAX_PARTITIONS;
use crate::record::merged::{is_implied, is_merged_key};
use crate::record::{CrossTree, FramedBlock, Group, Kind, RecordView};

/// A write or delete that took effect on this site.
///
/// A write that lost a conflict when it arrived does not produce a change. The `key`, `end_key` and `value` fields
/// share memory with their batch, so copy them if you keep them for long.
///
/// # Examples
///
/// A sink gets changes by passing each batch to [`ChangeView::try_decode`]. This example uses the in-memory log of the
/// `test-util` feature.
///
/// ```
/// # #[cfg(feature = "test-util")] {
/// # use tidewire_core_feed::{contract::ChangeView, sink::MemFeed};
/// # use tidewire_core_log::record::{Kind, Mutation};
/// let log = MemFeed::sample();
/// log.push(&[Mutation::set("order-17", "paid"), Mutation::delete("order-18")]);
///
/// let batch = log.whole();
/// let changes = log.try_decode(&batch, batch.start().lsn).expect("readable values");
/// assert_eq!(changes[0].value, "paid");
/// assert_eq!(changes[1].kind, Kind::Delete);
/// assert_eq!(changes[1].cursor, batch.end());
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The effect on the key.
    pub kind: Kind,
    /// The key, or the first key of a deleted range. For an element of a collection, the
    /// [joined key](MergedChange::joined_key).
    pub key: Bytes,
    /// The exclusive end of a deleted range.
    pub end_key: Option<Bytes>,
    /// The value that was written. Empty for a delete.
    pub value: Bytes,
    /// When the value expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
    /// The version of the write.
    pub version: Version,
    /// The unique identity of the write, or `None` for a snapshot row, whose identity is not known.
    pub dot: Option<Dot>,
    /// The position of the record in the local log. For a snapshot row, the position of the record that follows it.
    pub lsn: Lsn,
    /// The cursor from which to resume after this change.
    pub cursor: Cursor,
    /// The change's place in its atomic batch, or `None` for a single write or a snapshot row.
    pub part: Option<BatchPart>,
    /// The trees that the change's batch wrote to, if it is a batch across trees. [`ChangeView::tree_name`] returns
    /// their names. The batch's changes have the same version in all of them, and `part` counts those in this tree.
    pub cross_tree: Option<CrossTree>,
    /// Set for a change to a counter, a collection or an extended deadline. A sink that ignores it treats each element
    /// as an ordinary key.
    pub merged: Option<Box<MergedChange>>,
}

impl Change {
    /// Returns the writes that this change depends on: for each other site, the timestamp up to which the change's origin
    /// had received its writes. `batch` is the batch from which the change was decoded.
    ///
    /// The vector covers all that the writer can have seen, and may include writes that arrived during the commit. Earlier
    /// writes of the same origin are implied. Returns `None` for a snapshot row, whose dependencies are not stored.
    pub fn dependencies(&self, batch: &Batch) -> Option<VersionVector> {
        self.dot.and_then(|_| batch.dependencies_at(self.lsn))
    }

    /// Returns the path of the stream and the position of the item, if the key has the form `PATH/POSITION`.
    ///
    /// All changes have such keys if their view [has stream items](ChangeView::has_stream_items). A position parses as a
    /// `StreamPosition`, and the positions of one stream sort as text.
    pub fn stream_item(&self) -> Option<(&str, &str)> {
        let (path, position) = std::str::from_utf8(&self.key).ok()?.rsplit_once('/')?;
        let (epoch, number) = position.split_once('_')?;
        let is_epoch = epoch.len() == 24 && epoch.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_number = number.len() >= 16 && number.bytes().all(|byte| byte.is_ascii_digit());
        (is_epoch && is_number).then_some((path, position))
    }
}

/// The place of a change in an atomic batch. All changes of the batch have the same version.
///
/// Writes that lost a conflict on arrival are not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchPart {
    /// The number of the change within the batch, starting at 1.
    pub index: u32,
    /// The number of changes that the batch produced on this site.
    pub total: u32,
}

/// Decodes batches into changes, and looks up facts about them that require the tree's state.
///
/// In a tree with values on disk, the methods that return a `Result` may read files.
pub trait ChangeView: Send + Sync + 'static {
    /// Returns the changes of `batch` at or after `from`, in log order, or the batch's snapshot rows as changes.
    ///
    /// Skips records outside the batch's range, writes that lost a conflict, maintenance records and stream records.
    /// A range delete is followed by snapshot rows for the merged values in its range that survived it.
    ///
    /// # Errors
    /// Fails if a change needs a value that cannot be read from disk. A change to a deadline needs the value of its key.
    /// A sink passes the error to [`SinkError::unreadable_value`](crate::error::SinkError::unreadable_value).
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error>;

    /// Returns whether the changes are the items of streams, because the sink has the setting `streams`. Each item is a
    /// [`Kind::Set`] of a unique key, which [`Change::stream_item`] takes apart. A view that wraps another one must
    /// forward this call.
    fn has_stream_items(&self) -> bool {
        false
    }

    /// Returns about how many bytes decoding `group` reads from value files. Only a pump asks this, of the tree itself.
    #[doc(hidden)]
    fn bytes_to_fetch(&self, group: &Group) -> u64 {
        let _ = group;
        0
    }

    /// Returns the keys that the range delete `change` removed on this site and that have not been set since.
    ///
    /// The result is in key order, starts after the key `after`, and has at most `limit` keys.
    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes>;

    /// Returns whether the key of `change` has since been deleted or has expired, and its tombstone is gone or may be
    /// removed at any moment.
    ///
    /// [`removed`](Self::removed) does not list such a key for a later range delete. A sink that relies on `removed`
    /// must therefore treat the change as a delete.
    fn is_forgotten(&self, change: &Change) -> bool {
        let _ = change;
        false
    }

    /// Returns the number of the last seed that the tree imported. The rows of a seed are not in the log.
    fn seeded(&self) -> SeedNumber {
        SeedNumber::ZERO
    }

    /// Returns the next page of snapshot rows after the key `after`, in key order.
    ///
    /// It includes each key, deleted or not, whose last write is before the log position `below` or is not in the log.
    ///
    /// # Errors
    /// Fails if a value of the page cannot be read from disk.
    fn try_rows(&self, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, Error> {
        let _ = (below, after);
        Ok(StateRows::default())
    }

    /// Returns a page of the current rows in `keys`, in key order, including deleted keys.
    ///
    /// Skips keys that were changed at or after the log position `below`. If `keys` is a single key that the tree does
    /// not know, it is returned as deleted. A single key includes its elements.
    ///
    /// # Errors
    /// Fails if a value of the page cannot be read from disk.
    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        let _ = (keys, below);
        Ok(StateRows::default())
    }

    /// Returns whether the tree has a value or a tombstone for `key`, which may be the joined key of an element.
    fn knows(&self, key: &[u8]) -> bool {
        let _ = key;
        true
    }

    /// Returns the records of the tree's sources. A view that wraps another one must forward this call.
    #[doc(hidden)]
    fn sources(&self) -> Option<&dyn SourceView> {
        None
    }

    /// Returns the name of an origin, or a description with its tag if the name is unknown.
    fn origin_name(&self, origin: OriginTag) -> String;

    /// Returns the name of a tree in [`Change::cross_tree`], or its [placeholder](TreeTag::placeholder) if this site
    /// does not have that tree.
    fn tree_name(&self, tree: TreeTag) -> String {
        tree.placeholder()
    }
}

/// Appends the snapshot rows of `batch` to `into` as changes.
pub fn decode_rows(batch: &Batch, into: &mut Vec<Change>) {
    let rows = batch.rows().iter().filter(|row| !is_stream_key(&row.key));
    let changes = rows.map(|row| Change {
        kind: if row.value.is_some() { Kind::Set } else { Kind::Delete },
        key: row.key.clone(),
        end_key: None,
        value: row.value.clone().unwrap_or_default(),
        deadline_ms: row.deadline_ms,
        version: row.version,
        dot: None,
        lsn: batch.end().lsn,
        cursor: batch.end(),
        part: None,
        cross_tree: None,
        merged: None,
    });
    into.extend(changes);
}

/// Appends the changes of a block to `into`. `effective` returns whether the record at a position took effect.
/// Skips the records of merged values.
pub fn decode_block(
    framed: &FramedBlock,
    incarnation: Incarnation,
    batch: &Batch,
    from: Lsn,
    effective: impl Fn(Lsn) -> bool,
    into: &mut Vec<Change>,
) {
    decode_records(framed, incarnation, batch, from, |lsn, key| !is_stream_key(key) && effective(lsn), into);
}

/// Like [`decode_block`], but includes the records of merged values as they are stored. The caller must replace their
/// keys and values.
pub fn decode_block_with_merged(
    framed: &FramedBlock,
    incarnation: Incarnation,
    batch: &Batch,
    from: Lsn,
    effective: impl Fn(Lsn) -> bool,
    into: &mut Vec<Change>,
) {
    let is_wanted = |lsn, key: &[u8]| (!is_stream_key(key) || is_merged_key(key)) && effective(lsn);
    decode_records(framed, incarnation, batch, from, is_wanted, into);
}

/// Appends the records of a block whose position and stored key are wanted, including internal ones.
pub fn decode_records(
    framed: &FramedBlock,
    incarnation: Incarnation,
    batch: &Batch,
    from: Lsn,
    is_wanted: impl Fn(Lsn, &[u8]) -> bool,
    into: &mut Vec<Change>,
) {
    let block = &framed.block;
    let mut offsets = [Offset::ZERO; MAX_PARTITIONS as usize];
    for run in block.runs() {
        offsets[run.partition.index()] = run.first;
    }
    let skip = usize::from(framed.frame.skip);
    let (from, end) = (from.max(batch.start().lsn), batch.end().lsn);
    let mut lsn = framed.frame.first_lsn;
    let mut atomic = AtomicBatch { version: None, first: into.len(), total: 0, has_implied: false };
    for (at, record) in block.records().flatten().enumerate() {
        let Some(offset) = offsets.get_mut(record.partition.index()) else { continue };
        let own = record.offset.unwrap_or(*offset);
        let dot = Dot { origin: block.origin(), incarnation, partition: record.partition, offset: own };
        *offset = own.next();
        if at < skip {
            continue;
        }
        let version = Version { hlc: record.hlc, origin: block.origin() };
        let is_inside = (from..end).contains(&lsn);
        if (is_inside || record.in_batch) && record.kind != Kind::Mark && is_wanted(lsn, record.key) {
            let part = record.in_batch.then(|| atomic.count(&record, version, into)).flatten();
            if !is_inside {
                lsn = lsn.next();
                continue;
            }
            let slice = |part: &[u8]| block.bytes().slice_ref(part);
            into.push(Change {
                kind: record.kind,
                key: slice(record.key),
                end_key: record.end_key.map(slice),
                value: slice(record.value),
                deadline_ms: record.deadline_ms,
                version,
                dot: Some(dot),
                lsn,
                cursor: Cursor { lsn: lsn.next(), ..batch.end() },
                part,
                cross_tree: record.cross_tree(),
                merged: None,
            });
        }
        lsn = lsn.next();
    }
    atomic.end(into);
}

/// The atomic batch that is being decoded.
struct AtomicBatch {
    version: Option<Version>,
    /// The index of the batch's first change in the output.
    first: usize,
    total: u32,
    /// Whether the batch has a record that does not count, and may be a batch only because of it.
    has_implied: bool,
}

impl AtomicBatch {
    /// Counts the change that is about to be appended to `decoded`. `end` fills in the total later.
    fn count(
        &mut self,
        record: &RecordView<'_>,
        version: Version,
        decoded: &mut [Change],
    ) -> Option<BatchPart> {
        if self.version != Some(version) {
            self.end(decoded);
            *self = Self { version: Some(version), first: decoded.len(), total: 0, has_implied: false };
        }
        if is_merged_key(record.key) && is_implied(record.value) {
            self.has_implied = true;
            return None;
        }
        self.total += 1;
        Some(BatchPart { index: self.total, total: 0 })
    }

    fn end(&self, decoded: &mut [Change]) {
        for change in
            decoded.iter_mut().skip(self.first).filter(|change| Some(change.version) == self.version)
        {
            if self.has_implied && self.total == 1 && change.cross_tree.is_none() {
                change.part = None;
            } else if let Some(part) = &mut change.part {
                part.total = self.total;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::LogView;
    use crate::id::{Hlc, PartitionId};
    use crate::record::{BlockBuilder, Mutation};
    use crate::sink::MemFeed;

    #[test]
    fn each_change_of_an_atomic_batch_says_which_of_how_many_it_is_also_in_a_slice() {
        let log = MemFeed::sample();
        let identity = log.identity();
        let mut builder = BlockBuilder::new(identity.origin(), 1, 0, 256);
        // A write of its own, a batch of three, one of two, and a write of its own.
        for (offset, hlc) in (0..).zip([1, 2, 2, 2, 3, 3, 4]) {
            let (write, is_batch) = (Mutation::set(format!("k{offset}"), "v"), matches!(hlc, 2 | 3));
            builder.push(&write, PartitionId::new(0), Offset::new(offset), Hlc::new(hlc), is_batch);
        }
        log.push_blocks(vec![builder.seal(&VersionVector::default(), identity.incarnation)]);
        let part = |index, total| Some(BatchPart { index, total });
        let expected = [None, part(1, 3), part(2, 3), part(3, 3), part(1, 2), part(2, 2), None];
        for from in 0..7_usize {
            for to in from..=7 {
                let slice = log.whole().slice(Lsn::new(from as u64), Lsn::new(to as u64));
                let parts = log
                    .try_decode(&slice, Lsn::ZERO)
                    .expect("readable values")
                    .into_iter()
                    .map(|change| change.part);
                assert_eq!(parts.collect::<Vec<_>>(), expected[from..to], "{from} to {to}");
            }
        }
    }
}
