//! Tests of stream retention rules and of the size limit for all streams of a tree.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::tests::items;
use super::*;
use crate::contract::stream_keys::STREAMS;
use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::id::ClusterId;
use crate::limits::{Limits, StreamRule};
use crate::tree::Tree;
use crate::tree::tests::Site;

fn numbers(tree: &Tree, path: &str) -> Vec<u64> {
    items(tree, path).into_iter().map(|(number, _)| number).collect()
}

async fn append(tree: &Tree, path: &str, count: usize, bytes: usize) {
    let items = vec![Bytes::from(vec![b'x'; bytes]); count];
    tree.stream(path).append_all(items).await.expect("appended");
}

#[tokio::test(start_paused = true)]
async fn streams_are_trimmed_by_the_rule_of_the_longest_prefix() {
    let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
    let rule = |prefix: &str, max_age: Option<u64>, max_bytes| StreamRule {
        prefix: prefix.into(),
        max_age: max_age.map(Duration::from_secs),
        max_bytes,
        trim_consumed: false,
    };
    let paths = ["log/a", "log/kept/b", "size/c", "other"];
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    for path in paths {
        append(&tree, path, 2, 100).await;
    }
    // What was there before the rules is found, too.
    site.tasks.abort_and_join().await;
    site.limits.stream_rules =
        vec![rule("log/", Some(60), None), rule("log/kept/", None, None), rule("size/", None, Some(1_000))];
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    tokio::time::sleep(Duration::from_secs(50)).await;
    for path in paths {
        append(&tree, path, 20, 100).await;
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(numbers(&tree, "log/a"), (3..=22).collect::<Vec<_>>());
    assert_eq!((numbers(&tree, "log/kept/b").len(), numbers(&tree, "other").len()), (22, 22));
    let left = numbers(&tree, "size/c");
    assert!((5..10).contains(&left.len()) && left.last() == Some(&22), "{left:?}");
    append(&tree, "size/c", 1, 2_000).await;
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert_eq!(numbers(&tree, "size/c"), [23], "the last one stays, however large it is");
    assert_eq!(numbers(&tree, "log/a"), [0_u64; 0]);
    let next = tree.stream("log/a").append("x").await.expect("appended");
    assert_eq!(next.number, 23);
}

#[tokio::test(start_paused = true)]
async fn a_long_trimming_leaves_one_range_behind() {
    let (mut site, disk) = (Site::new("a", 2), MemDisk::new());
    site.limits = Limits::default();
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    for _ in 0..5 {
        append(&tree, "s", 5_000, 1).await;
    }
    for first in [10, 11, 24_990] {
        tree.stream("s").trim(first).await.expect("trimmed");
    }
    assert_eq!(numbers(&tree, "s").len(), 11);
    assert_eq!(tree.size().graves.ranges, 1);
}

#[tokio::test(start_paused = true)]
async fn a_tree_whose_streams_keep_too_much_takes_no_items_until_some_are_trimmed() {
    let (mut site, disk) = (Site::new("a", 3), MemDisk::new());
    site.limits.stream_bytes = 20_000;
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    append(&tree, "small", 10, 100).await;
    append(&tree, "large", 20, 1_000).await;
    let (small, large) = (tree.stream("small"), tree.stream("large"));
    let full = small.append("x").await.expect_err("the streams are full");
    assert!(
        full.kind() == ErrorKind::Busy && full.to_string().contains("\"large\" is the largest"),
        "{full}"
    );
    tree.put("plain", "v").await.expect("other keys are taken");
    let closes = Append { closes: true, ..Append::default() };
    assert!(matches!(small.write(closes).await.expect("it takes no room"), Appended::Done(_)));
    assert_eq!(numbers(&tree, "large").len(), 20);
    large.trim(10).await.expect("trimmed");
    large.append("x").await.expect("there is room");
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_may_not_write_trims_and_deletes_nothing_by_itself() {
    let (mut site, disk) = (Site::new("a", 4), MemDisk::new());
    site.limits.stream_rules = vec![StreamRule {
        prefix: "log/".into(),
        max_age: Some(Duration::from_secs(60)),
        ..StreamRule::default()
    }];
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    append(&tree, "log/a", 3, 100).await;
    let options = StreamOptions { ttl_seconds: Some(30), ..StreamOptions::default() };
    let first = Append { items: vec!["x".into()], ..Append::default() };
    tree.stream("short").create(options, first).await.expect("created");
    tree.set_gate(crate::tree::GateReason::Restored, Some(Error::new(ErrorKind::Unavailable, "restored")));
    let before = tree.scan(&STREAMS, None, 99);
    tokio::time::sleep(Duration::from_secs(300)).await;
    let stream = tree.stream("log/a");
    let refused = [
        stream.trim(2).await,
        stream.delete().await,
        stream.move_to(&ClusterId::new("b").expect("a name")).await,
        tree.stream("short").delete().await,
    ];
    assert!(refused.iter().all(|said| kind_of(said) == Some(ErrorKind::Unavailable)), "{refused:?}");
    assert_eq!(tree.scan(&STREAMS, None, 99), before);

    tree.set_gate(crate::tree::GateReason::Restored, None);
    tokio::time::sleep(Duration::from_secs(130)).await;
    assert_eq!(numbers(&tree, "log/a"), [0_u64; 0]);
    assert_eq!(tree.stream("short").info().expect("readable"), None);
}

fn kind_of(said: &Result<(), crate::error::Error>) -> Option<ErrorKind> {
    said.as_ref().err().map(crate::error::Error::kind)
}

#[tokio::test(start_paused = true)]
async fn asking_for_streams_that_do_not_exist_keeps_no_memory() {
    let (_site, _disk, tree) = super::tests::opened(5).await;
    tree.stream("there").append("x").await.expect("appended");
    assert_eq!(numbers(&tree, "there"), [1]);
    for number in 0..10_000 {
        let stream = tree.stream(format!("missing/{number}"));
        assert_eq!(stream.info().expect("readable"), None);
        assert_eq!(stream.read(StreamStart::Now).expect("readable").take().expect("readable"), None);
    }
    assert_eq!(tree.0.streams.slot_count(), 1, "only the existing stream is cached");
}

#[tokio::test(start_paused = true)]
async fn the_size_of_the_streams_is_corrected_after_a_change_that_bypassed_the_log() {
    let (mut site, disk) = (Site::new("a", 6), MemDisk::new());
    site.limits.stream_bytes = 20_000;
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    append(&tree, "s", 1, 100).await;
    let (streams, real) = (&tree.0.streams, tree.0.streams.gauges.bytes.get());
    // A seed replaces items without applying a group, which leaves an outdated size like this one.
    streams.set_bytes(30_000);
    tree.size();
    assert_eq!(streams.gauges.bytes.get(), real);
    streams.set_bytes(30_000);
    append(&tree, "s", 1, 100).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_ends_as_soon_as_its_tree_is_deleted() {
    let (_site, _disk, tree) = super::tests::opened(7).await;
    append(&tree, "s", 1, 1).await;
    let follow = async |path: &str| {
        let mut reader = tree.stream(path).read(StreamStart::Now).expect("readable");
        (reader.next().await.expect_err("the tree is gone").kind(), tokio::time::Instant::now())
    };
    let delete = async {
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        let deleted_at = tokio::time::Instant::now();
        tree.end_for_good().await;
        (ErrorKind::NotFound, deleted_at)
    };
    let (existing, missing, expected) = tokio::join!(follow("s"), follow("missing"), delete);
    assert_eq!([existing, missing], [expected; 2]);
}
