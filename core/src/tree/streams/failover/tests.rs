//! Tests of failovers on a single site. The simulation covers a former home that comes back.

use bytes::Bytes;

use crate::error::ErrorDetail;
use crate::id::ClusterId;
use crate::record::Mutation;
use crate::tree::streams::tests::{items, opened};
use crate::tree::streams::{StreamStart, keys};

#[tokio::test(start_paused = true)]
async fn a_reader_that_reaches_a_gap_among_the_inherited_items_moves_the_start_behind_it() {
    let (_site, _disk, tree) = opened(1).await;
    let stream = tree.stream("s");
    let mut last = stream.append("inherited").await.expect("appended");
    while last.number < 100 {
        last = stream.append_all(vec![Bytes::from("inherited"); 33]).await.expect("appended");
    }
    stream.move_to(&ClusterId::new("b").expect("a name")).await.expect("moved");
    stream.take_over().await.expect("taken over");
    stream.append("of the heir").await.expect("appended");
    tree.append(&[Mutation::delete(keys::of_item("s", last.epoch, 20))]).await.expect("deleted");

    let mut reader = stream.read(StreamStart::After(19)).expect("readable");
    assert_eq!(reader.take().expect_err("it does not wait").detail(), Some(ErrorDetail::FellOff));
    let numbers: Vec<u64> = items(&tree, "s").into_iter().map(|(number, _)| number).collect();
    assert_eq!(numbers, (21..=101).collect::<Vec<_>>());
}
