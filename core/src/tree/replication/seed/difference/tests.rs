//! Tests the records of a seed by difference. The simulation tests whole transfers.

use bytes::{Bytes, BytesMut};

use super::records::{ChunkPatch, DifferenceRecord, RowRun};
use crate::id::Incarnation;

fn patch() -> ChunkPatch {
    ChunkPatch {
        digest: 0x0102 << 64 | 3,
        incarnation: Incarnation::new(4),
        index: 5,
        runs: vec![RowRun { range: Some(6), rows: 7 }, RowRun { range: None, rows: 8 }],
        included: Bytes::from_static(b"rows"),
    }
}

fn encoded() -> Vec<u8> {
    let mut bytes = Vec::new();
    patch().put(&mut bytes);
    bytes
}

#[test]
fn a_patch_has_the_documented_layout_and_waits_for_its_last_byte() {
    let fields: [&[u8]; 6] = [
        &[1, 52, 0, 0, 0],
        &[3, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0],
        &[4, 0, 0, 0, 0, 0, 0, 0],
        &[5, 0, 0, 0, 2, 0, 0, 0],
        &[6, 0, 0, 0, 7, 0, 0, 0, 255, 255, 255, 255, 8, 0, 0, 0],
        b"rows",
    ];
    assert_eq!(encoded(), fields.concat());
    let mut received = BytesMut::new();
    for byte in encoded() {
        assert_eq!(DifferenceRecord::take(&mut received).unwrap(), None);
        received.extend_from_slice(&[byte]);
    }
    assert_eq!(DifferenceRecord::take(&mut received).unwrap(), Some(DifferenceRecord::Patch(patch())));
    assert!(received.is_empty());
}

#[test]
fn an_unknown_kind_a_huge_length_and_too_many_runs_are_refused() {
    for offset in [0, 4, 36] {
        let mut bytes = encoded();
        bytes[offset] = 0xff;
        assert!(DifferenceRecord::take(&mut BytesMut::from(&bytes[..])).is_err(), "byte {offset}");
    }
}
