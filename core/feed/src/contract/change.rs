//! [`Change`] and [`ChangeView`]: batches decoded into effective changes, for consumers that want keys and values.
//!
//! A log order is not a version order: writes that lost on arrival are left out, so a consumer that applies the changes
//! in log order ends with the state of the tree.

use bytes::Bytes;

use super::stream_keys::is_stream_key;
use crate::feed::{Batch, Cursor, KeyRange, StateRows};
use crate::id::{Dot, Incarnation, Lsn, Offset, OriginTag, SeedNumber, Version};
use crate::limits::MAX_PARTITIONS;
use crate::record::{FramedBlock, Kind};

/// One effective change: it won when it was applied here. Writes that lost on arrival are left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The effect on the key.
    pub kind: Kind,
    /// The key, or the first key of a range: a slice of its batch, so copy what you keep.
    pub key: Bytes,
    /// The key after the last one of a range: a slice of its batch.
    pub end_key: Option<Bytes>,
    /// The value: a slice of its batch, so copy what you keep.
    pub value: Bytes,
    /// When the value expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
    /// Its version.
    pub version: Version,
    /// Its identity; None for a row of the state, of which that is not known.
    pub dot: Option<Dot>,
    /// Where it lies in this log; for a row of the state, before which record it belongs.
    pub lsn: Lsn,
    /// Where reading goes on after it.
    pub cursor: Cursor,
    /// Its place in the atomic batch that it was written with; None for a write of its own, and for a row of the state.
    pub part: Option<BatchPart>,
}

/// The place of a change in an atomic batch, all of whose changes have one version. Writes that lost do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchPart {
    /// Its number, from 1.
    pub index: u32,
    /// How many changes of the batch there are here.
    pub total: u32,
}

/// Facts about changes that only the tree knows, not the bytes of a batch.
pub trait ChangeView: Send + Sync + 'static {
    /// The effective changes of a batch at or after `from`, in log order, of the stretch that the batch means, or its rows of
    /// the state. Maintenance is left out, and so are streams.
    fn decode(&self, batch: &Batch, from: Lsn) -> Vec<Change>;

    /// Keys that a range delete removed here, and that nothing has set since: in key order, after a key, at most
    /// `limit`.
    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes>;

    /// Whether the key of a change was deleted or expired since, and what says so is forgotten here or may be at any
    /// moment: a range delete that comes later in the log does not name it any more. A consumer that asks for
    /// [`removed`](Self::removed) keys takes such a change for a delete.
    fn is_forgotten(&self, change: &Change) -> bool {
        let _ = change;
        false
    }

    /// The last seed that the state has taken over: what came with it is not in the log.
    fn seeded(&self) -> SeedNumber {
        SeedNumber::ZERO
    }

    /// Some of the keys, deleted ones included, that were set or deleted last by something that lies below a position of the
    /// log, or nowhere in it: in key order, after a key.
    fn rows(&self, below: Lsn, after: Option<&[u8]>) -> StateRows {
        let _ = (below, after);
        StateRows::default()
    }

    /// The present state of some keys, deleted ones included, as far as nothing at or behind a position of the log has
    /// changed it since; in key order, and not all at once. One key that is asked for alone comes as deleted if the state
    /// has forgotten it.
    fn rows_of(&self, keys: &KeyRange, below: Lsn) -> StateRows {
        let _ = (keys, below);
        StateRows::default()
    }

    /// Whether the state holds anything of a key: a value, or that it was deleted.
    fn knows(&self, key: &[u8]) -> bool {
        let _ = key;
        true
    }

    /// The name of an origin, or a text with its tag if it is not known.
    fn origin_name(&self, origin: OriginTag) -> String;
}

/// The rows of a batch as changes.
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
    });
    into.extend(changes);
}

/// Decodes a block; `effective` says of a record's position whether it won when it was applied.
pub fn decode_block(
    framed: &FramedBlock,
    incarnation: Incarnation,
    batch: &Batch,
    from: Lsn,
    effective: impl Fn(Lsn) -> bool,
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
    let mut atomic = AtomicBatch { version: None, first: into.len(), total: 0 };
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
        if (is_inside || record.in_batch)
            && record.kind != Kind::Mark
            && !is_stream_key(record.key)
            && effective(lsn)
        {
            let part = record.in_batch.then(|| atomic.count(version, into));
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
            });
        }
        lsn = lsn.next();
    }
    atomic.end(into);
}

/// The atomic batch that is being decoded.
struct AtomicBatch {
    version: Option<Version>,
    /// Where its changes begin.
    first: usize,
    total: u32,
}

impl AtomicBatch {
    /// Counts a change, which comes behind the decoded ones. The total is known at the end.
    fn count(&mut self, version: Version, decoded: &mut [Change]) -> BatchPart {
        if self.version != Some(version) {
            self.end(decoded);
            *self = Self { version: Some(version), first: decoded.len(), total: 0 };
        }
        self.total += 1;
        BatchPart { index: self.total, total: 0 }
    }

    fn end(&self, decoded: &mut [Change]) {
        for change in
            decoded.iter_mut().skip(self.first).filter(|change| Some(change.version) == self.version)
        {
            if let Some(part) = &mut change.part {
                part.total = self.total;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causal::VersionVector;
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
                let parts = log.decode(&slice, Lsn::ZERO).into_iter().map(|change| change.part);
                assert_eq!(parts.collect::<Vec<_>>(), expected[from..to], "{from} to {to}");
            }
        }
    }
}
