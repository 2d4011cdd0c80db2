//! Tests that seeds, and the deletes of peers, obey the memory limit without being blocked by it.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use super::tests::seed;
use crate::disk::MemDisk;
use crate::limits::MemoryBound;
use crate::tree::tests::{Site, ready_groups};
use crate::tree::{ApplyTarget, Tree};

const LIMIT: u64 = 50_000;

thread_local! {
    /// The trees whose live data counts as the memory usage of the process.
    static MEASURED: RefCell<Vec<Tree>> = const { RefCell::new(Vec::new()) };
    /// The highest usage that was measured.
    static PEAK: Cell<u64> = const { Cell::new(0) };
}

fn usage() -> Option<u64> {
    let used = MEASURED.with_borrow(|trees| trees.iter().map(ApplyTarget::live_bytes).sum());
    PEAK.set(PEAK.get().max(used));
    Some(used)
}

async fn open(name: &'static str, memory: &Arc<MemoryBound>) -> (Site, Tree) {
    let mut site = Site::new(name, name.bytes().map(u64::from).sum());
    site.limits.memory = memory.clone();
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    (site, tree)
}

async fn receiver(name: &'static str, memory: &Arc<MemoryBound>, sender: &Tree) -> (Site, Tree) {
    let (site, tree) = open(name, memory).await;
    tree.enroll(&sender.identity().cluster, sender.identity().incarnation).await.expect("enrolled");
    MEASURED.with_borrow_mut(|trees| trees.push(tree.clone()));
    (site, tree)
}

async fn write(tree: &Tree, prefix: &str, count: usize) {
    for number in 0..count {
        tree.put(format!("{prefix}{number:03}"), vec![7; 1_000]).await.expect("written");
    }
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_does_not_fit_changes_nothing_and_is_taken_once_the_sender_has_shrunk() {
    let (_a, sender) = open("a", &Arc::default()).await;
    let (_b, tree) = receiver("b", &Arc::new(MemoryBound::new(LIMIT, usage)), &sender).await;
    write(&sender, "k", 100).await;
    let refused = seed(&tree, &sender).await.expect_err("it is twice the limit");
    assert!(refused.is_memory_full(), "{refused}");
    assert!(tree.size().entries == 0 && tree.seed_wish().is_some());
    assert!(
        tree.seeds().seed_memory_shortage().is_some_and(|reason| reason.contains("limits.max_memory_bytes"))
    );
    assert!(
        tree.seeds().stage_seed(&sender.identity().cluster, &[]).await.is_err(),
        "the next transfer does not start at once"
    );

    sender.delete_range("k020", "l").await.expect("deleted");
    tokio::time::sleep(Duration::from_secs(60)).await;
    seed(&tree, &sender).await.expect("it fits");
    assert_eq!((tree.digest().digest, tree.seeds().seed_memory_shortage()), (sender.digest().digest, None));
    tree.put("own", "v").await.expect("the reservation was released");
    MEASURED.take();
}

#[tokio::test(start_paused = true)]
async fn trees_that_are_seeded_at_the_same_time_share_the_limit() {
    let (_a, sender) = open("a", &Arc::default()).await;
    let memory = Arc::new(MemoryBound::new(LIMIT, usage));
    let (_b, one) = receiver("b", &memory, &sender).await;
    let (_c, other) = receiver("c", &memory, &sender).await;
    write(&sender, "k", 30).await;
    let (first, second) = tokio::join!(seed(&one, &sender), seed(&other, &sender));
    assert!(first.is_ok() != second.is_ok(), "only one fits: {first:?}, {second:?}");
    MEASURED.take();
}

#[tokio::test(start_paused = true)]
async fn a_full_tree_takes_a_seed_that_shrinks_it_and_merges_the_deletes_first() {
    let (_a, sender) = open("a", &Arc::default()).await;
    let memory = Arc::new(MemoryBound::new(LIMIT, usage));
    let (_b, tree) = receiver("b", &memory, &sender).await;
    write(&sender, "z", 50).await;
    tree.apply(ready_groups(&sender).await).await.expect("one batch may exceed the limit");
    let full = memory.look();
    assert!(full >= LIMIT);
    write(&sender, "a", 30).await;
    sender.delete_range("z", "zz").await.expect("deleted");
    let watch = async {
        loop {
            usage();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        biased;
        seeded = seed(&tree, &sender) => assert!(seeded.is_ok(), "it frees memory: {seeded:?}"),
        () = watch => {}
    }
    assert_eq!((tree.digest().digest, PEAK.get()), (sender.digest().digest, full));
    MEASURED.take();
}

#[tokio::test(start_paused = true)]
async fn a_full_tree_applies_a_peers_trim_and_deletion_of_a_stream() {
    let (_a, home) = open("a", &Arc::default()).await;
    let memory = Arc::new(MemoryBound::new(LIMIT, usage));
    let (_b, tree) = receiver("b", &memory, &home).await;
    for _ in 0..60 {
        home.stream("mail").append(vec![7; 1_000]).await.expect("appended");
    }
    let appends = ready_groups(&home).await;
    tree.apply(appends.clone()).await.expect("one batch may exceed the limit");
    assert!(memory.look() >= LIMIT);
    home.stream("mail").trim(3).await.expect("trimmed");
    home.stream("mail").delete().await.expect("deleted");
    for group in ready_groups(&home).await.split_off(appends.len()) {
        tree.apply(vec![group]).await.expect("it needs no memory");
    }
    tree.put("k", "v").await.expect("there is room again");
    MEASURED.take();
}
