//! Lost keys, lost deletes and changed values among many keys are found and repaired while writes continue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tidewire_core::tree::Batch;

use parking_lot::Mutex;
use tidewire_cluster::{Operation, Prefer, RepairOptions, RepairOutcome, Tree, Version};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::SECOND;

/// The number of damaged keys. A third each is lost, not deleted, or changed.
const DAMAGED: u64 = 300;
const BATCH: usize = 1_000;

/// The last acknowledged write of each key: its version, and whether it set a value.
type LastWrites = Arc<Mutex<BTreeMap<String, (Version, bool)>>>;

fn key(number: u64) -> String {
    format!("key {number:07}")
}

/// Writes and deletes the first half of the damaged keys, and as many healthy ones, one key at a time.
async fn keep_writing(tree: Tree, stride: u64, random: Random, last_writes: LastWrites) {
    loop {
        let key = key(random.below(DAMAGED / 2) * stride + random.below(2));
        let is_set = random.chance(0.7);
        let written =
            if is_set { tree.put(key.clone(), "newer").await } else { tree.delete(key.clone()).await };
        let write = (written.expect("written"), is_set);
        last_writes.lock().entry(key).and_modify(|last| *last = write.max(*last)).or_insert(write);
        sleep(Duration::from_millis(random.below(100))).await;
    }
}

/// Damages every `stride`th key on site b, in memory and on disk.
async fn damage(world: &World, stride: u64) {
    let (a, b) = (world.tree(0), world.tree(1));
    for number in 0..DAMAGED {
        let key = key(number * stride);
        match number % 3 {
            0 => assert!(b.lose_key(key.as_bytes())),
            1 => assert!(b.flip_value(key.as_bytes())),
            _ => {
                let lose_delete = b.save_entry(key.as_bytes()).expect("it exists");
                let version = a.delete(key).await.expect("deleted");
                b.wait_for(&a.token(version), 60 * SECOND).await.expect("it arrives");
                lose_delete();
            }
        }
    }
    b.snapshot().await.expect("written");
}

async fn damage_and_repair(seed: u64, keys: u64) {
    let mut world = World::with_limits(seed, 2, &Limits::default());
    world.start_all().await;
    let (a, b, stride) = (world.tree(0), world.tree(1), keys / DAMAGED);
    for first in (0..keys).step_by(BATCH) {
        let sets = (first..keys).take(BATCH).map(|number| Operation::Set(key(number).into(), "value".into()));
        let version = a.commit(Batch::from_iter(sets)).await.expect("written").version;
        b.wait_for(&a.token(version), 60 * SECOND).await.expect("it arrives");
    }
    damage(&world, stride).await;
    let untouched: Vec<String> = (DAMAGED / 2..DAMAGED).map(|number| key(number * stride)).collect();
    let expected: Vec<_> = untouched.iter().map(|key| a.get(key)).collect();
    let (last_writes, mut writers) = (LastWrites::default(), JoinSet::new());
    for tree in [&a, &b] {
        writers.spawn(keep_writing(tree.clone(), stride, world.random.fork(), last_writes.clone()));
    }

    let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
    let report = world.cluster(1).repair("t", "a", &options).await.expect("repaired");
    assert_eq!((report.remaining(), report.left_out), (0, 0), "seed {seed}");
    for key in &untouched {
        let outcome = report.keys.iter().find(|repair| repair.found.key == key).map(|repair| repair.outcome);
        assert_eq!(outcome, Some(RepairOutcome::Repaired), "seed {seed}: {key}");
    }
    let (repaired, superseded) =
        (report.count(RepairOutcome::Repaired), report.count(RepairOutcome::Superseded));
    sleep(SECOND).await;
    writers.shutdown().await;
    world.demand_convergence(60 * SECOND).await;
    let last_writes = std::mem::take(&mut *last_writes.lock());
    println!(
        "seed {seed}: {keys} keys, {repaired} repaired, {superseded} superseded, {} rewritten",
        last_writes.len()
    );
    assert!(last_writes.len() > 10, "seed {seed}: too few writes");

    let check = |b: &Tree| {
        assert_eq!(b.digest().digest, a.digest().digest, "seed {seed}");
        assert_eq!(untouched.iter().map(|key| b.get(key)).collect::<Vec<_>>(), expected, "seed {seed}");
        for (key, (version, _)) in &last_writes {
            // A write that was in progress when its writer stopped may be newer than the last acknowledged one.
            assert!(b.get(key).is_none_or(|found| found.version >= *version), "seed {seed}: {key} went back");
        }
        let missing = last_writes.iter().filter(|(key, (_, is_set))| *is_set && b.get(key).is_none());
        assert!(
            missing.count() <= 2,
            "seed {seed}: more keys are missing than the two writers can have deleted"
        );
    };
    check(&b);
    drop(b);
    world.sites[1].crash().await;
    world.start(1).await;
    check(&world.tree(1));
}

#[test]
fn damage_among_many_keys_is_found_and_repaired_under_writes() {
    let is_full = std::env::var("TIDEWIRE_ACCEPTANCE").is_ok_and(|size| size == "full");
    for seed in seeds(1) {
        virtual_time(damage_and_repair(seed, if is_full { 1_000_000 } else { 10_000 }));
    }
}
