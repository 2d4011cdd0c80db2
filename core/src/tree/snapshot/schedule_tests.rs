//! Tests the snapshots that a tree writes by time and by count.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::sleep;

use super::SnapshotTriggers;
use crate::disk::MemDisk;
use crate::limits::{Limits, MemoryBound};
use crate::tree::Tree;
use crate::tree::tests::Site;

const SECOND: Duration = Duration::from_secs(1);

async fn open(change: impl FnOnce(&mut Limits)) -> (Site, Tree) {
    let mut site = Site::new("a", 1);
    site.limits.snapshot_log_bytes = u64::MAX;
    change(&mut site.limits);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    (site, tree)
}

/// Writes `records`, waits, and returns the number of snapshots so far.
async fn snapshots_after(tree: &Tree, records: u32, wait: Duration) -> u64 {
    for key in 0..records {
        tree.put(format!("key {key}"), "value").await.expect("written");
    }
    sleep(wait).await;
    tree.last_snapshot().map_or(0, |last| last.number + 1)
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_follows_after_the_interval_only_if_the_tree_has_changed() {
    let (_site, tree) = open(|limits| limits.snapshot_interval = 60 * SECOND).await;
    assert_eq!(snapshots_after(&tree, 1, 58 * SECOND).await, 0);
    assert_eq!(snapshots_after(&tree, 0, 4 * SECOND).await, 1, "no further write is needed to wake it");
    assert_eq!(snapshots_after(&tree, 1, 50 * SECOND).await, 1);
    assert_eq!(snapshots_after(&tree, 0, 10 * SECOND).await, 2);
    assert_eq!(snapshots_after(&tree, 0, 3_600 * SECOND).await, 2, "an idle tree writes none");
    assert_eq!(snapshots_after(&tree, 1, SECOND).await, 3, "the last one is old");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_follows_after_the_number_of_records() {
    let (_site, tree) = open(|limits| limits.snapshot_records = 20).await;
    assert_eq!(snapshots_after(&tree, 19, 60 * SECOND).await, 0);
    assert_eq!(snapshots_after(&tree, 1, SECOND).await, 1);
    assert_eq!(snapshots_after(&tree, 19, 60 * SECOND).await, 1);
    assert_eq!(snapshots_after(&tree, 1, SECOND).await, 2);
}

#[tokio::test(start_paused = true)]
async fn changed_triggers_apply_without_a_write_and_those_of_the_tree_take_precedence() {
    let (site, tree) = open(|_| {}).await;
    tree.set_snapshot_triggers(SnapshotTriggers { interval: None, records: Some(0) });
    assert_eq!(snapshots_after(&tree, 10, 60 * SECOND).await, 0);
    site.limits.reload(&Limits::default(), &Limits { snapshot_records: 5, ..Limits::default() });
    assert_eq!(snapshots_after(&tree, 0, SECOND).await, 0, "the tree has turned this trigger off");
    tree.set_snapshot_triggers(SnapshotTriggers::default());
    assert_eq!(snapshots_after(&tree, 0, SECOND).await, 1);
    assert_eq!(snapshots_after(&tree, 1, 60 * SECOND).await, 1);
    site.limits.reload(&Limits::default(), &Limits { snapshot_interval: 30 * SECOND, ..Limits::default() });
    assert_eq!(snapshots_after(&tree, 0, SECOND).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_speeds_up_when_the_log_outgrows_it() {
    let (_site, tree) = open(|limits| {
        (limits.snapshot_log_bytes, limits.snapshot_chunk_bytes) = (64 * 1024, 64);
        limits.snapshot_bytes_per_second = 100;
    })
    .await;
    assert_eq!(snapshots_after(&tree, 200, SECOND).await, 0);
    assert!(tree.snapshot().await.expect("written").took > 60 * SECOND);
    let writes = async {
        for _ in 0..500 {
            tree.put("busy", vec![7; 200]).await.expect("written");
        }
    };
    let (report, ()) = tokio::join!(tree.snapshot(), writes);
    assert!(report.expect("written").took < 20 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_speeds_up_when_the_tombstones_that_it_holds_fill_the_memory() {
    static USED_MIB: AtomicU64 = AtomicU64::new(0);
    let memory = Arc::new(MemoryBound::new(160 << 20, || Some(USED_MIB.load(Ordering::Relaxed) << 20)));
    let (_site, tree) = open(|limits| {
        (limits.snapshot_bytes_per_second, limits.snapshot_chunk_bytes) = (100, 64);
        limits.memory = memory.clone();
    })
    .await;
    let use_memory = |mib| {
        USED_MIB.store(mib, Ordering::Relaxed);
        memory.look();
    };
    let snapshot_while = async |from_mib, to_mib| {
        use_memory(from_mib);
        let growth = async {
            sleep(SECOND).await;
            use_memory(to_mib);
        };
        tokio::join!(tree.snapshot(), growth).0.expect("written").took
    };
    assert_eq!(snapshots_after(&tree, 200, SECOND).await, 0);
    assert!(snapshot_while(100, 120).await > 60 * SECOND, "its end would free nothing");
    tree.delete("key 0").await.expect("deleted");
    assert!(snapshot_while(100, 102).await > 60 * SECOND, "the memory will last");
    assert!(snapshot_while(100, 120).await < 20 * SECOND);
    assert!(snapshot_while(160, 160).await < 20 * SECOND, "writes are waiting for its end");
}
