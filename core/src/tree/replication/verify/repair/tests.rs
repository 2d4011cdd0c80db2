//! Tests repairs between two trees in one process: crashes, disk failures, dead letters and requests for other keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Prefer, RepairOptions, RepairOutcome, RepairReport};
use crate::disk::{CrashImages, Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use crate::error::{Error, ErrorKind};
use crate::limits::MemoryBound;
use crate::record::Interest;
use crate::tree::replication::verify::tests::{Near, ship};
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::{ApplyTarget, EntryId, SeedWish, SumTerms, Tree, TreeHome, ValueType};

async fn repair(damaged: &Tree, healthy: &Tree) -> Result<RepairReport, Error> {
    let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
    damaged.comparisons().repair_from(&Near(healthy.clone()), &options, &BTreeSet::new()).await
}

/// Returns a healthy tree, and a copy on `disk` whose snapshots contain five kinds of damage.
async fn healthy_and_damaged(sites: &mut [Site; 2], disk: Arc<dyn Disk>) -> (Tree, Tree) {
    let healthy = sites[0].open(Arc::new(MemDisk::new())).await.expect("opens");
    let damaged = sites[1].open(disk).await.expect("opens");
    let mut sent = 0;
    for number in 0..60 {
        healthy.put(format!("k{number:02}"), "value ".repeat(20)).await.expect("put");
    }
    healthy.increment("counter", 5).await.expect("incremented");
    ship(&healthy, &damaged, &mut sent).await;
    let lose_delete = damaged.save_entry(b"k30").expect("it exists");
    healthy.delete("k30").await.expect("deleted");
    ship(&healthy, &damaged, &mut sent).await;
    lose_delete();
    // The counter has the last key of the tree, and k00 the first.
    let counter = damaged.stored_keys().pop().expect("it has keys");
    assert!(damaged.lose_key(b"k00") && damaged.lose_key(&counter));
    assert!(damaged.flip_value(b"k10") && damaged.lose_write(b"k20"));
    for _ in 0..2 {
        damaged.snapshot().await.expect("written");
    }
    (healthy, damaged)
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_disk_operation_of_a_repair_leaves_the_state_before_or_after() {
    let (mut sites, disk) = ([Site::new("a", 1), Site::new("b", 2)], MemDisk::new());
    let images = Arc::new(CrashImages::new(&disk, || ()));
    let (healthy, damaged) = healthy_and_damaged(&mut sites, images.clone()).await;
    let (before, after) = (damaged.digest().digest, healthy.digest().digest);
    let seed_before = damaged.0.seeds.imported();
    images.record(true);
    assert_eq!(repair(&damaged, &healthy).await.expect("repaired").count(RepairOutcome::Repaired), 5);
    let acknowledged = disk.copy();
    damaged.snapshot().await.expect("written");
    images.record(false);
    assert_eq!(damaged.digest().digest, after);

    let mut counts = [0, 0];
    for (moment, (image, ())) in (0..).zip(images.take()) {
        let reopened = sites[1].open(Arc::new(image.crash(moment))).await;
        let reopened = reopened.unwrap_or_else(|error| panic!("moment {moment}: {error}"));
        let is_repaired = reopened.digest().digest == after;
        assert!(is_repaired || reopened.digest().digest == before, "moment {moment}: a partial repair");
        assert!(
            !is_repaired || reopened.0.seeds.imported() > seed_before,
            "moment {moment}: sinks miss the repair"
        );
        counts[usize::from(is_repaired)] += 1;
    }
    assert!(counts.iter().all(|count| *count >= 5), "{counts:?} moments before and after");
    let reopened = sites[1].open(Arc::new(acknowledged.crash(1))).await.expect("opens");
    assert_eq!(reopened.digest().digest, after);
}

#[tokio::test(start_paused = true)]
async fn a_repair_that_cannot_be_stored_changes_nothing() {
    let mut failures = 0;
    for operation in [DiskOperation::Write, DiskOperation::Rename, DiskOperation::SyncDir] {
        for nth in 1..=4 {
            let (mut sites, disk) = ([Site::new("a", 1), Site::new("b", 2)], MemDisk::new());
            let faults = DiskFaults::from_seed(nth);
            let faulty = Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone()));
            let (healthy, damaged) = healthy_and_damaged(&mut sites, faulty).await;
            let before = damaged.digest().digest;
            faults.fail_nth(operation, nth);
            let has_failed = repair(&damaged, &healthy).await.is_err();
            failures += usize::from(has_failed);
            let expected = if has_failed { before } else { healthy.digest().digest };
            assert_eq!(damaged.digest().digest, expected, "{operation:?} {nth}");
            let reopened = sites[1].open(Arc::new(disk.crash(nth))).await.expect("opens");
            assert_eq!(reopened.digest().digest, expected, "{operation:?} {nth}, after a restart");
        }
    }
    assert!((4..12).contains(&failures), "{failures} repairs failed");
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_is_requested_during_a_repair_stays_requested() {
    let (mut sites, disk) = ([Site::new("a", 1), Site::new("b", 2)], MemDisk::new());
    let (healthy, damaged) = healthy_and_damaged(&mut sites, Arc::new(disk.clone())).await;
    let request = async {
        while damaged.0.snapshots.writing.try_lock().is_ok() {
            tokio::task::yield_now().await;
        }
        damaged.wish_for_seed(SeedWish { from: None }).await.expect("stored");
    };
    let repairing = damaged.0.tasks.finish("repair", {
        let (damaged, healthy) = (damaged.clone(), healthy.clone());
        async move { repair(&damaged, &healthy).await }
    });
    let (report, ()) = tokio::join!(repairing, request);
    assert_eq!(report.expect("repaired").remaining(), 0);
    assert_eq!(repair(&damaged, &healthy).await.expect_err("a seed is due").kind(), ErrorKind::Unavailable);
    assert!(sites[1].open(Arc::new(disk.crash(1))).await.expect("opens").seed_wish().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_waiting_dead_letter_is_left_alone_and_a_dropped_one_is_repaired() {
    let (mut at_a, mut at_b) = (Site::new("a", 1), Site::new("b", 2));
    let a = at_a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = at_b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let version = a.put("big", "value").await.expect("put");
    let letter = letter_of(&ready_groups(&a).await, "big");
    b.enroll(&a.identity().cluster, a.identity().incarnation).await.expect("enrolled");
    b.park(vec![letter.clone()]).await.expect("parked");
    ship(&a, &b, &mut 0).await;
    assert_eq!(repair(&b, &a).await.expect("runs").count(RepairOutcome::DeadLetter), 1);
    assert_eq!(b.get("big"), None);

    b.drop_letter(letter.dot()).await.expect("dropped");
    let dropped = || b.0.letters.as_ref().expect("it keeps them").dropped().get().len();
    assert_eq!(dropped(), 1);
    assert_eq!(repair(&b, &a).await.expect("runs").count(RepairOutcome::Repaired), 1);
    assert_eq!((b.get("big").map(|found| found.version), dropped()), (Some(version), 0));
}

#[tokio::test(start_paused = true)]
async fn a_listing_reveals_nothing_outside_the_interest() {
    let mut site = Site::new("a", 1);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.put("secret", "1").await.expect("put");
    let terms =
        SumTerms { interest: Interest::new(["eu/", "us/"]).expect("prefixes"), ..SumTerms::default() };
    let refused =
        tree.comparisons().list_keys(&terms, &["secret".into()]).await.expect_err("outside the interest");
    assert_eq!(refused.kind(), ErrorKind::Conflict);

    tree.delete_range("a secret", "z").await.expect("deleted");
    let listing = tree.comparisons().list_keys(&terms, &["eu/1".into()]).await.expect("listed");
    let bounds: Vec<_> = listing.deleted.iter().map(|range| (&range.from[..], &range.to[..])).collect();
    assert_eq!(bounds, [(&b"eu/1"[..], &b"eu/1\0"[..])]);
}

#[tokio::test(start_paused = true)]
async fn a_repair_is_refused_while_memory_is_full() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let mut sites = [Site::new("a", 1), Site::new("b", 2)];
    sites[1].limits.memory = Arc::new(MemoryBound::new(1 << 30, || Some(USED.load(Ordering::Relaxed))));
    let (healthy, damaged) = healthy_and_damaged(&mut sites, Arc::new(MemDisk::new())).await;
    USED.store(2 << 30, Ordering::Relaxed);
    damaged.0.limits.memory.look();
    assert!(repair(&damaged, &healthy).await.expect_err("memory is full").is_memory_full());
    assert_eq!(damaged.get("k00"), None);
}

#[tokio::test(start_paused = true)]
async fn a_range_delete_on_the_peer_becomes_a_tombstone_with_its_version() {
    let (mut at_a, mut at_b) = (Site::new("a", 1), Site::new("b", 2));
    let a = at_a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = at_b.open(Arc::new(MemDisk::new())).await.expect("opens");
    a.put("k", "value").await.expect("put");
    ship(&a, &b, &mut 0).await;
    let version = a.delete_range("a", "z").await.expect("deleted");
    assert!(a.lose_key(b"k"), "only the range remains");
    // The range delete counts as applied on b, but has had no effect.
    b.0.applied.write().raise_frontier(version.origin, version.hlc);
    assert_eq!(repair(&b, &a).await.expect("runs").count(RepairOutcome::Repaired), 1);
    let entry = b.0.applied.read().find(b"k").map(|entry| (entry.version, entry.is_live()));
    assert_eq!(entry, Some((version, false)));
}

#[tokio::test(start_paused = true)]
async fn each_entry_of_a_redis_stream_and_each_long_member_is_compared_and_repaired() {
    let (mut at_a, mut at_b) = (Site::new("a", 1), Site::new("b", 2));
    let a = at_a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = at_b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let names = || ["a", "b", "c"].map(|end| ("m".repeat(5_000) + end).into_bytes());
    a.set_home(TreeHome::Here);
    a.set_scores("z", names().map(|name| (name, 1.0))).await.expect("written");
    a.transact(|it| Ok(it.add_entry(b"x", EntryId::MAX, [(&b"f"[..], &b"v"[..])])?)).await.expect("added");
    ship(&a, &b, &mut 0).await;
    assert_eq!(b.stored_keys().len(), 5);
    for (key, is_lost) in b.stored_keys().iter().flat_map(|key| [(key, true), (key, false)]) {
        assert!(if is_lost { b.lose_key(key) } else { b.flip_value(key) });
        assert_eq!(b.comparisons().compare(&Near(a.clone())).await.expect("compared").differences.len(), 1);
        assert_eq!(repair(&b, &a).await.expect("runs").count(RepairOutcome::Repaired), 1);
        assert_eq!(a.digest().digest, b.digest().digest);
        b.view(|view| {
            let set = view.collection(b"z", ValueType::SortedSet).expect("a sorted set");
            assert!(set.range(0..set.len()).map(|member| member.name().to_vec()).eq(names()));
            assert_eq!(view.redis_stream(b"x").expect("a stream").id_at(0), Some(EntryId::MAX));
        });
    }
}
