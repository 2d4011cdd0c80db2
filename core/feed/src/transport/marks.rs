//! Conversion of watermarks, version vectors and offsets to and from their wire format.
//!
//! Decoding validates a peer's input: counts are bounded, each partition exists and occurs once, and no offset is large
//! enough to overflow in later arithmetic. Both sides use these functions for every frame that they decode.

use std::collections::BTreeMap;

use super::wire;
use crate::causal::{OriginMarks, VersionVector, Watermarks};
use crate::error::{LinkError, LinkErrorKind};
use crate::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::limits::MAX_KNOWN_CLUSTERS;

/// The exclusive limit for offsets from a peer. No real log comes close, and adding a count below it cannot overflow.
const OFFSET_END: u64 = 1 << 62;

pub(super) fn violation(what: impl Into<String>) -> LinkError {
    LinkError::new(LinkErrorKind::Protocol, what)
}

fn partition(raw: u32, partitions: u16) -> Result<PartitionId, LinkError> {
    match u16::try_from(raw) {
        Ok(partition) if partition < partitions => Ok(PartitionId::new(partition)),
        _ => Err(violation(format!("no partition {raw} in a tree with {partitions} partitions"))),
    }
}

fn offset(raw: u64) -> Result<Offset, LinkError> {
    if raw < OFFSET_END { Ok(Offset::new(raw)) } else { Err(violation(format!("offset {raw} is too large"))) }
}

fn bounded<T>(what: &str, entries: &[T], most: usize) -> Result<(), LinkError> {
    if entries.len() <= most {
        return Ok(());
    }
    Err(violation(format!("received {} {what}, but the limit is {most}", entries.len())))
}

/// Encodes the watermarks of one origin, omitting partitions in which nothing is covered.
pub fn encode_origin(origin: OriginTag, marks: &OriginMarks) -> wire::OriginWatermarks {
    let partitions = marks.iter().filter(|(_, mark)| mark.next > Offset::ZERO).map(|(partition, mark)| {
        wire::PartitionWatermark {
            partition: u32::from(partition.get()),
            next: mark.next.get(),
            hlc: mark.hlc.get(),
        }
    });
    wire::OriginWatermarks {
        origin: origin.get(),
        incarnation: marks.incarnation().get(),
        partitions: partitions.collect(),
    }
}

/// Encodes the watermarks of every origin.
pub fn encode_watermarks(watermarks: &Watermarks) -> Vec<wire::OriginWatermarks> {
    watermarks.iter().map(|(origin, marks)| encode_origin(origin, marks)).collect()
}

/// Decodes the watermarks of one origin for a tree with `partitions` partitions.
///
/// # Errors
/// Returns `Protocol` if a partition does not exist, occurs twice or is out of order, or if an offset is too large.
pub fn decode_origin(
    sent: &wire::OriginWatermarks,
    partitions: u16,
) -> Result<(OriginTag, OriginMarks), LinkError> {
    bounded("partitions of one origin", &sent.partitions, usize::from(partitions))?;
    let mut marks = OriginMarks::new(Incarnation::new(sent.incarnation), partitions);
    let mut last = None;
    for mark in &sent.partitions {
        let partition = partition(mark.partition, partitions)?;
        if last.replace(partition).is_some_and(|last| last >= partition) {
            return Err(violation("watermarks are not in the order of their partitions"));
        }
        marks.advance(partition, offset(mark.next)?, Hlc::new(mark.hlc));
    }
    Ok((OriginTag::new(sent.origin), marks))
}

/// Decodes the watermarks of every origin for a tree with `partitions` partitions.
///
/// # Errors
/// Fails like [`decode_origin`]. Also returns `Protocol` if there are too many origins or an origin occurs twice.
pub fn decode_watermarks(sent: &[wire::OriginWatermarks], partitions: u16) -> Result<Watermarks, LinkError> {
    bounded("origins with watermarks", sent, MAX_KNOWN_CLUSTERS)?;
    let mut watermarks = Watermarks::default();
    for one in sent {
        let (origin, marks) = decode_origin(one, partitions)?;
        if watermarks.origin(origin).is_some() {
            return Err(violation(format!("watermarks of origin {origin} occur twice")));
        }
        watermarks.insert(origin, marks);
    }
    Ok(watermarks)
}

/// Encodes a version vector.
pub fn encode_vector(vector: &VersionVector) -> Vec<wire::OriginHlc> {
    vector.iter().map(|(origin, hlc)| wire::OriginHlc { origin: origin.get(), hlc: hlc.get() }).collect()
}

/// Decodes a version vector.
///
/// # Errors
/// Returns `Protocol` if there are too many origins or an origin occurs twice.
pub fn decode_vector(sent: &[wire::OriginHlc]) -> Result<VersionVector, LinkError> {
    bounded("origins in a vector", sent, MAX_KNOWN_CLUSTERS)?;
    let entries: BTreeMap<_, _> =
        sent.iter().map(|entry| (OriginTag::new(entry.origin), Hlc::new(entry.hlc))).collect();
    if entries.len() != sent.len() {
        return Err(violation("a vector names an origin twice"));
    }
    Ok(entries.into_iter().collect())
}

/// Encodes a list of per-partition offsets.
pub fn encode_offsets(offsets: &[(PartitionId, Offset)]) -> Vec<wire::PartitionMark> {
    let mark = |(partition, offset): &(PartitionId, Offset)| wire::PartitionMark {
        partition: u32::from(partition.get()),
        offset: offset.get(),
    };
    offsets.iter().map(mark).collect()
}

/// Decodes per-partition offsets for a tree with `partitions` partitions, and sorts them by partition.
///
/// # Errors
/// Returns `Protocol` if a partition does not exist or occurs twice, or if an offset is too large.
pub fn decode_offsets(
    sent: &[wire::PartitionMark],
    partitions: u16,
) -> Result<Vec<(PartitionId, Offset)>, LinkError> {
    bounded("marks of partitions", sent, usize::from(partitions))?;
    let mut offsets = BTreeMap::new();
    for mark in sent {
        let partition = partition(mark.partition, partitions)?;
        if offsets.insert(partition, offset(mark.offset)?).is_some() {
            return Err(violation(format!("partition {partition} is marked twice")));
        }
    }
    Ok(offsets.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PARTITIONS: u16 = 8;

    fn origins() -> impl Strategy<Value = Watermarks> {
        let mark = (0..PARTITIONS, 0_u64..50, any::<u64>());
        let marks = proptest::collection::vec(mark, 0..12);
        proptest::collection::btree_map(any::<u64>(), (any::<u64>(), marks), 0..6).prop_map(|origins| {
            let mut watermarks = Watermarks::default();
            for (origin, (incarnation, marks)) in origins {
                let mut all = OriginMarks::new(Incarnation::new(incarnation), PARTITIONS);
                for (partition, next, hlc) in marks.into_iter().filter(|(_, next, _)| *next > 0) {
                    all.advance(PartitionId::new(partition), Offset::new(next), Hlc::new(hlc));
                }
                watermarks.insert(OriginTag::new(origin), all);
            }
            watermarks
        })
    }

    proptest! {
        #[test]
        fn watermarks_survive_the_wire(watermarks in origins()) {
            let sent = encode_watermarks(&watermarks);
            prop_assert_eq!(decode_watermarks(&sent, PARTITIONS).unwrap(), watermarks);
        }

        #[test]
        fn vectors_survive_the_wire(entries in proptest::collection::vec((any::<u64>(), any::<u64>()), 0..9)) {
            let entries = entries.into_iter().map(|(origin, hlc)| (OriginTag::new(origin), Hlc::new(hlc)));
            let vector: VersionVector = entries.collect();
            prop_assert_eq!(decode_vector(&encode_vector(&vector)).unwrap(), vector);
        }

        #[test]
        fn offsets_survive_the_wire_and_come_back_sorted(
            offsets in proptest::collection::btree_map(0..PARTITIONS, 0..OFFSET_END, 0..9),
        ) {
            let offsets: Vec<_> =
                offsets.into_iter().map(|(p, o)| (PartitionId::new(p), Offset::new(o))).collect();
            let mut sent = encode_offsets(&offsets);
            sent.reverse();
            prop_assert_eq!(decode_offsets(&sent, PARTITIONS).unwrap(), offsets);
        }
    }

    #[test]
    fn f52_what_a_peer_cannot_mean_is_refused() {
        let mark = |partition, offset| wire::PartitionMark { partition, offset };
        assert!(decode_offsets(&[mark(7, 1)], PARTITIONS).is_ok());
        for bad in [&[mark(8, 1)][..], &[mark(65_536, 1)], &[mark(1, 1), mark(1, 2)], &[mark(0, u64::MAX)]] {
            let error = decode_offsets(bad, PARTITIONS).unwrap_err();
            assert_eq!(error.kind(), LinkErrorKind::Protocol, "{bad:?}");
        }
        let origin = |origin, partitions: &[u32]| wire::OriginWatermarks {
            origin,
            incarnation: 1,
            partitions: partitions
                .iter()
                .map(|partition| wire::PartitionWatermark { partition: *partition, next: 1, hlc: 1 })
                .collect(),
        };
        for bad in [&[origin(1, &[8])][..], &[origin(1, &[2, 2])], &[origin(1, &[]), origin(1, &[])]] {
            assert!(decode_watermarks(bad, PARTITIONS).is_err(), "{bad:?}");
        }
        let many: Vec<_> = (0..=MAX_KNOWN_CLUSTERS as u64).map(|tag| origin(tag, &[])).collect();
        assert!(decode_watermarks(&many, PARTITIONS).is_err());
        assert!(decode_watermarks(&many[1..], PARTITIONS).is_ok());
        let entry = |origin| wire::OriginHlc { origin, hlc: 1 };
        assert!(decode_vector(&[entry(1), entry(1)]).is_err());
    }
}
