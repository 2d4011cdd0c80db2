//! [`Letter`], a record or a run of unreadable records that a tree cannot apply.

use bytes::{BufMut, Bytes, BytesMut};

use crate::id::{Dot, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::{Fields, RecordView};

/// The first byte of a stored dead letter.
const VERSION: u8 = 1;
/// Everything before the stretches: version, outcome and its position, origin, incarnation, HLC, time, position.
const HEAD_BYTES: usize = 2 + 8 * 6;

/// A run of consecutive records in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The partition.
    pub partition: PartitionId,
    /// The offset of the first record.
    pub first: Offset,
    /// The number of records.
    pub count: u32,
}

impl Stretch {
    /// Returns the offset after the last record.
    pub fn end(&self) -> Offset {
        self.first.advanced(u64::from(self.count))
    }
}

/// The outcome of a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The dead letter is waiting for an operator to replay or drop it.
    Parked,
    /// The dead letter was applied when the log ended at this position. It is kept until snapshots contain it.
    Replayed(Lsn),
    /// The dead letter was dropped when the log ended at this position. It is kept as long as recovery may replay its
    /// block.
    Dropped(Lsn),
}

/// A dead letter of a tree: one record that cannot be applied, or the rest of a block starting at an unreadable record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The site where the records were first committed.
    pub origin: OriginTag,
    /// The incarnation of the origin's log.
    pub incarnation: Incarnation,
    /// The offsets of the records, which identify the dead letter. Never empty.
    pub stretches: Vec<Stretch>,
    /// The HLC of the record, or a lower bound for the HLCs of all its records.
    pub hlc: Hlc,
    /// The encoded records, exactly as they appear in the block.
    pub bytes: Bytes,
    /// The reason why the records cannot be applied.
    pub reason: String,
    /// The time at which the dead letter was parked, in milliseconds since the Unix epoch.
    pub first_seen_ms: u64,
    /// A log position at or before the block that contains the records.
    pub lsn: Lsn,
    /// The outcome of the dead letter.
    pub fate: Fate,
}

impl Letter {
    /// Returns the identity of the first record.
    pub fn dot(&self) -> Dot {
        let Stretch { partition, first, .. } = self.stretches[0];
        Dot { origin: self.origin, incarnation: self.incarnation, partition, offset: first }
    }

    /// Returns the number of records.
    pub fn records(&self) -> u64 {
        self.stretches.iter().map(|stretch| u64::from(stretch.count)).sum()
    }

    /// Returns the records before the first unreadable one.
    #[doc(hidden)]
    pub fn parsed(&self) -> impl Iterator<Item = RecordView<'_>> {
        let mut rest = &self.bytes[..];
        std::iter::from_fn(move || {
            let (record, length) = RecordView::parse(rest).ok()?;
            rest = &rest[length..];
            Some(record)
        })
    }

    /// Returns the storage name. Within a partition, names sort by offset.
    pub(super) fn name(&self) -> String {
        let Dot { origin, incarnation, partition, offset } = self.dot();
        let (origin, incarnation) = (origin.get(), incarnation.get());
        format!("{origin:016x}-{incarnation:016x}-{:04x}-{:016x}", partition.get(), offset.get())
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(HEAD_BYTES + 64 + self.reason.len() + self.bytes.len());
        let (fate, at) = match self.fate {
            Fate::Parked => (0, Lsn::ZERO),
            Fate::Replayed(at) => (1, at),
            Fate::Dropped(at) => (2, at),
        };
        bytes.put_slice(&[VERSION, fate]);
        for long in [
            at.get(),
            self.origin.get(),
            self.incarnation.get(),
            self.hlc.get(),
            self.first_seen_ms,
            self.lsn.get(),
        ] {
            bytes.put_u64_le(long);
        }
        bytes.put_u16_le(u16::try_from(self.stretches.len()).expect("no more than there are partitions"));
        for Stretch { partition, first, count } in &self.stretches {
            bytes.put_u16_le(partition.get());
            bytes.put_u64_le(first.get());
            bytes.put_u32_le(*count);
        }
        bytes.put_u32_le(u32::try_from(self.reason.len()).expect("a reason is a sentence"));
        bytes.put_slice(self.reason.as_bytes());
        bytes.put_slice(&self.bytes);
        bytes.freeze()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new("a dead letter", bytes);
        let fate = match (*fields.array().ok()?, Lsn::new(fields.u64().ok()?)) {
            ([VERSION, 0], _) => Fate::Parked,
            ([VERSION, 1], at) => Fate::Replayed(at),
            ([VERSION, 2], at) => Fate::Dropped(at),
            _ => return None,
        };
        let origin = OriginTag::new(fields.u64().ok()?);
        let incarnation = Incarnation::new(fields.u64().ok()?);
        let hlc = Hlc::new(fields.u64().ok()?);
        let first_seen_ms = fields.u64().ok()?;
        let lsn = Lsn::new(fields.u64().ok()?);
        let mut stretches = Vec::new();
        for _ in 0..fields.u16().ok().filter(|count| *count > 0)? {
            stretches.push(Stretch {
                partition: PartitionId::new(fields.u16().ok()?),
                first: Offset::new(fields.u64().ok()?),
                count: fields.u32().ok()?,
            });
        }
        let reason = String::from_utf8(fields.string().ok()?.to_vec()).ok()?;
        let bytes = Bytes::copy_from_slice(fields.rest());
        Some(Self { origin, incarnation, stretches, hlc, bytes, reason, first_seen_ms, lsn, fate })
    }
}

#[cfg(test)]
pub(super) fn sample(partition: u16, offset: u64, hlc: u64) -> Letter {
    Letter {
        origin: OriginTag::new(7),
        incarnation: Incarnation::new(9),
        stretches: vec![Stretch {
            partition: PartitionId::new(partition),
            first: Offset::new(offset),
            count: 1,
        }],
        hlc: Hlc::new(hlc),
        bytes: Bytes::from_static(b"the record"),
        reason: "too large".to_owned(),
        first_seen_ms: 5,
        lsn: Lsn::new(offset),
        fate: Fate::Parked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_survives_being_stored_with_its_fate_and_half_a_head_is_refused() {
        for fate in [Fate::Parked, Fate::Replayed(Lsn::new(3)), Fate::Dropped(Lsn::new(4))] {
            let mut letter = Letter { fate, ..sample(3, 17, 99) };
            letter.stretches.push(Stretch {
                partition: PartitionId::new(5),
                first: Offset::new(2),
                count: 8,
            });
            let bytes = letter.encode();
            assert_eq!(Letter::decode(&bytes), Some(letter.clone()));
            assert_eq!((letter.records(), letter.dot().offset), (9, Offset::new(17)));
            let behind_the_reason = bytes.len() - letter.bytes.len();
            for length in 0..behind_the_reason {
                assert_eq!(Letter::decode(&bytes[..length]), None, "{length}");
            }
        }
    }
}
