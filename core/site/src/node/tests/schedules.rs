//! Random schedules in which two machines take turns on their own disks, and lose power at any time.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::id::TreeName;
use tidewire_core::random::Random;
use tidewire_core::testing::Seeds;
use tokio::time::timeout;

use super::rig::{Machine, Serving, TestSite};

const TAKEOVERS: u64 = 6;

/// The acknowledged value of each key.
type Expected = BTreeMap<String, String>;

/// Changes the owner's files in a random way.
async fn step(machine: &Machine, serving: &mut Serving, expected: &mut Expected, random: &Random) {
    let tree = serving.tree.clone();
    match random.below(20) {
        0..3 => _ = tree.snapshot().await.unwrap(),
        3..6 => _ = tree.trim(tree.checkpoint()).await.unwrap(),
        6 => serving.ownership.checkpoint().await.unwrap(),
        7 if random.chance(0.3) => {
            tree.kill().await;
            tree.end_for_good().await;
            serving.ownership.journaled().remove_tree(&TreeName::new("orders").unwrap()).await.unwrap();
            expected.clear();
            serving.tree = machine.open_tree(&serving.ownership, "orders").await.unwrap();
        }
        _ => {
            for _ in 0..4 {
                let (key, value) = (format!("key-{}", random.below(20)), format!("{:0400}", random.id()));
                tree.put(key.clone(), value.clone()).await.unwrap();
                expected.insert(key, value);
            }
        }
    }
}

async fn run(seed: u64) {
    let (mut site, random) = (TestSite::new().await, Random::from_seed(seed));
    site.tuning.journal_slots = 5 + random.below(50);
    let (mut owner, mut standby, mut expected) = (site.machine("a"), site.machine("b"), Expected::new());
    for _ in 0..TAKEOVERS {
        // This takeover may be cut off by a power failure.
        let _interrupted =
            owner.cutoff.run(random.below(100), Box::pin(owner.node.acquire())).await.map(drop);
        owner = site.restart(owner);
        let mut serving = owner.serve().await;
        assert_eq!(serving.tree.size().entries, expected.len() as u64);
        for (key, value) in &expected {
            assert_eq!(serving.tree.get(key).unwrap().value, *value);
        }
        let work = async {
            for _ in 0..random.below(30) {
                Box::pin(step(&owner, &mut serving, &mut expected, &random)).await;
            }
        };
        let watched = Duration::from_millis(random.below(4_000));
        let ((), acquired) = tokio::join!(work, timeout(watched, Box::pin(standby.node.acquire())));
        assert!(acquired.is_err(), "{acquired:?}");
        (owner, standby) = (site.restart(owner), site.restart(standby));
        if random.chance(0.5) {
            std::mem::swap(&mut owner, &mut standby);
        }
    }
}

#[test]
fn trims_and_recreated_trees_survive_power_failures_on_both_nodes() {
    let name = "trims_and_recreated_trees_survive_power_failures_on_both_nodes";
    let mut seeds = Seeds::fixed(name, 8);
    while let Some(seed) = seeds.next() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(Box::pin(run(seed)));
        seeds.did(TAKEOVERS);
    }
}
