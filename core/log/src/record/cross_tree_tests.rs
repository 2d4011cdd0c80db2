//! Tests the list of trees in the records of a batch across trees.

use super::decoders::block_with_parts;
use super::{Block, BlockBuilder, Coverage, CrossTree, FormatError, Interest, Mutation, RecordView, view};
use crate::causal::VersionVector;
use crate::id::{Hlc, Incarnation, Offset, OriginTag, TreeName, TreeTag};
use crate::limits::MAX_BATCH_TREES;

const INCARNATION: Incarnation = Incarnation::new(0x1122_3344_5566_7788);

fn list(tags: impl IntoIterator<Item = u64>) -> Result<CrossTree, FormatError> {
    CrossTree::new(tags.into_iter().map(TreeTag::new))
}

/// Returns the HLC and the number of trees of each part.
fn parts(block: &Block) -> Vec<(u64, usize)> {
    block.parts().map(|(hlc, trees)| (hlc.get(), trees.len())).collect()
}

#[test]
fn the_bytes_of_parts_are_fixed() {
    let block = block_with_parts();
    let hex: String = block.bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, include_str!("../../golden/cross-tree-v1.hex").trim());
    assert_eq!(TreeName::new("eu-west").unwrap().tag().placeholder(), "#6e816553357dbc7d");
    assert!(block.has_parts() && block.check(8).unwrap().cross_tree);
    assert_eq!(parts(&block), [(7, 2), (9, 16)]);
    let in_batch: Vec<bool> = block.records().flatten().map(|record| record.in_batch).collect();
    assert_eq!(in_batch, [true, true, false, true]);
}

#[test]
fn a_list_of_any_allowed_length_reads_back_and_does_not_count_towards_the_record_limit() {
    let write = Mutation::set("key", "value");
    for count in 2..=MAX_BATCH_TREES as u64 {
        let trees = list((1..=count).rev().chain([1])).unwrap();
        assert!(trees.trees().map(TreeTag::get).eq(1..=count));
        let (record, mut bytes) = (trees.mark(write.view()), Vec::new());
        view::encode(&mut bytes, &record);
        assert_eq!(RecordView::parse(&bytes), Ok((record, record.record_bytes())));
        assert_eq!(bytes.len(), write.record_bytes() + trees.record_overhead());
        assert_eq!((record.check(), record.cross_tree()), (Ok(()), Some(trees.clone())));
        assert_eq!(record.payload_bytes(), write.view().payload_bytes());
    }
    for count in [0, 1, MAX_BATCH_TREES as u64 + 1, 32, 1_000] {
        assert!(list(0..count).is_err(), "{count}");
    }
}

#[test]
fn a_record_with_an_invalid_list_is_rejected() {
    let (write, trees) = (Mutation::set("key", "value"), list([1, 2]).unwrap());
    let good = trees.encoded();
    let mut invalid: Vec<Vec<u8>> = (0..good.len()).map(|length| good[..length].to_vec()).collect();
    invalid.push([good, &[0]].concat());
    invalid.push([&[0x12][..], &good[1..]].concat());
    invalid.push([&good[..2], &good[10..], &good[2..10]].concat());
    invalid.push([&good[..10], &good[2..10]].concat());
    for bytes in &invalid {
        let record = RecordView { extended: Some(bytes), in_batch: true, ..write.view() };
        assert!(record.check().is_err() && record.trees().is_none(), "{bytes:x?}");
    }
    assert!(RecordView { in_batch: false, ..trees.mark(write.view()) }.check().is_err());
}

#[test]
fn the_records_of_one_batch_must_list_the_same_trees() {
    let (write, one, other) = (Mutation::set("k", "v"), list([1, 2]).unwrap(), list([1, 3]).unwrap());
    let check = |lists: [Option<&CrossTree>; 2]| {
        let mut builder = BlockBuilder::new(OriginTag::new(1), 1, 0, 64);
        for (offset, trees) in (0..).zip(lists) {
            let extended = trees.map(CrossTree::encoded);
            let record = RecordView { hlc: Hlc::new(5), in_batch: true, extended, ..write.view() };
            builder.push_record(&record, Offset::new(offset));
        }
        builder.seal(&VersionVector::default(), INCARNATION).check(1).ok().map(|checked| checked.cross_tree)
    };
    assert_eq!([check([Some(&one), Some(&one)]), check([None, None])], [Some(true), Some(false)]);
    for lists in [[Some(&one), Some(&other)], [Some(&one), None], [None, Some(&one)]] {
        assert_eq!(check(lists), None, "{lists:?}");
    }
}

#[test]
fn a_filtered_block_keeps_the_trees_of_its_records_also_behind_a_relay() {
    let filter = |block: &Block, prefixes: &[&'static str]| {
        let interest = Interest::new(prefixes.iter().copied()).unwrap();
        let filtered = Coverage::default().filter(block, &interest, INCARNATION);
        assert_eq!(filtered.check(8).unwrap().cross_tree, filtered.has_parts());
        filtered
    };
    let relayed = filter(&block_with_parts(), &["b", "c"]);
    assert_eq!(parts(&relayed), [(7, 2)]);
    assert_eq!(parts(&filter(&relayed, &["c"])), [(7, 2)]);
    assert_eq!(parts(&filter(&relayed, &["b"])), []);
    assert!(!Coverage::of(&relayed).cover(relayed.origin(), INCARNATION).has_parts());
}
