//! A destination that keeps the position with the data gets each change once, whatever crashes; and one that was replaced, or
//! fell back to an older state, is noticed and ends complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_cluster::SinkOptions;
use tidewire_cluster::plugin::OnPositionLost;
use tidewire_core::record::Kind;
use tidewire_core::sink::TransactionalDestination;
use tidewire_core::tree::Start;
use tidewire_tests::{Site, World, enough_seeds, forgetful, seeds, values, virtual_time};
use tokio::time::{Instant, sleep};

const TREE: &str = "t";
const SINK: &str = "out";

async fn feed(site: &Site, destination: &TransactionalDestination, on_position_lost: OnPositionLost) {
    let mut options = SinkOptions::default();
    options.settings.on_position_lost = on_position_lost;
    let cluster = site.cluster().expect("it runs");
    cluster.add_sink_with(TREE, SINK, destination.sink(), options).await.expect("a new sink");
}

/// Waits until the sink has caught up, and gives the command that a halted one names. Answers how often.
async fn caught_up(seed: u64, site: &Site) -> u32 {
    let (cluster, end) = (site.cluster().expect("it runs"), Instant::now() + Duration::from_secs(600));
    let mut resets = 0;
    loop {
        let sink = cluster.status().sinks.remove(0);
        let reason = sink.reason.unwrap_or_default();
        match sink.state.as_str() {
            "caught_up" => return resets,
            "halted" => {
                assert!(reason.contains("tidewire sinks reset out --to beginning"), "seed {seed}: {reason}");
                cluster.reset_sink(TREE, SINK, Start::Beginning).await.expect("there is such a sink");
                resets += 1;
            }
            _ => {}
        }
        assert!(Instant::now() < end, "seed {seed}: {} {reason}", sink.state);
        sleep(Duration::from_millis(200)).await;
    }
}

/// The keys and values that the changes leave. No change may be there twice.
fn left(seed: u64, destination: &TransactionalDestination) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (mut left, mut dots) = (BTreeMap::new(), BTreeSet::new());
    for change in destination.changes() {
        if let Some(dot) = change.dot {
            let dot = (dot.origin, dot.partition, dot.offset);
            assert!(dots.insert(dot), "seed {seed}: {dot:?} came twice");
        }
        let key = change.key.to_vec();
        match change.kind {
            Kind::Set => _ = left.insert(key, change.value.to_vec()),
            Kind::Delete => _ = left.remove(&key),
            Kind::DeleteRange => {
                let end = change.end_key.expect("a range has an end").to_vec();
                left.retain(|other, _| *other < key || *other >= end);
            }
            Kind::Mark => {}
        }
    }
    left
}

#[test]
fn each_change_arrives_once_and_a_destination_that_lost_data_is_noticed() {
    const SEEDS: u64 = 16;
    let (mut resets, mut crashes) = (0, 0);
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.start_all().await;
            let random = world.random.fork();
            let on_lost = if seed % 2 == 0 { OnPositionLost::Stop } else { OnPositionLost::Resnapshot };
            let destination = TransactionalDestination::new();
            feed(&world.sites[0], &destination, on_lost).await;
            let mut copy = destination.copy();
            for round in 0..8 {
                let tree = world.sites[0].tree().expect("it runs");
                for _ in 0..random.below(60) {
                    let key = format!("key {:02}", random.below(40));
                    match random.below(4) {
                        0 => tree.delete(key).await.expect("deleted"),
                        _ => tree.put(key, format!("{round}").repeat(50)).await.expect("written"),
                    };
                }
                drop(tree);
                // Now and then in the middle of a transaction, or before the position is stored.
                sleep(Duration::from_millis([0, 3, 7, 2_500][random.below(4) as usize])).await;
                match random.below(6) {
                    0 => destination.replace(),
                    1 => destination.restore(&copy),
                    2 => copy = destination.copy(),
                    _ => {
                        crashes += 1;
                        world.sites[0].crash().await;
                        world.start_all().await;
                        feed(&world.sites[0], &destination, on_lost).await;
                    }
                }
                // So long a sink may take to look at a destination in the middle of a run.
                sleep(Duration::from_secs(2)).await;
                resets += caught_up(seed, &world.sites[0]).await;
                let tree = world.sites[0].tree().expect("it runs");
                let (left, held) = (left(seed, &destination), values(&tree));
                let differ: Vec<_> =
                    left.keys().chain(held.keys()).filter(|key| left.get(*key) != held.get(*key)).collect();
                assert!(differ.is_empty(), "seed {seed}, round {round}: {differ:?}");
            }
        });
    }
    assert!(!enough_seeds(SEEDS) || resets > 0 && crashes > 0, "{resets} {crashes}");
}

#[test]
fn a_destination_misses_nothing_of_a_restored_tree_whenever_it_comes_back() {
    const SEEDS: u64 = 12;
    let mut halted = 0;
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::new(seed, 1);
            world.start_all().await;
            let (random, destination) = (world.random.fork(), TransactionalDestination::new());
            let write = async |site: &Site, count: u64| {
                let tree = site.tree().expect("it runs");
                for n in 0..count {
                    let key = format!("key {:02}", random.below(40));
                    tree.put(key, format!("{n} {}", random.next_u64())).await.expect("written");
                }
            };
            feed(&world.sites[0], &destination, OnPositionLost::Resnapshot).await;
            write(&world.sites[0], 1 + random.below(40)).await;
            sleep(Duration::from_millis(random.below(3_000))).await;
            world.sites[0].tree().expect("it runs").snapshot().await.expect("written");
            let backup = world.sites[0].backup();
            let lost = random.below(2) * (1 + random.below(40));
            write(&world.sites[0], lost).await;
            assert_eq!(caught_up(seed, &world.sites[0]).await, 0);
            world.sites[0].crash().await;
            world.sites[0].restore_alone(backup).await;
            world.start_all().await;
            // The destination is away meanwhile.
            write(&world.sites[0], random.below(80)).await;
            feed(&world.sites[0], &destination, OnPositionLost::Resnapshot).await;
            let resets = caught_up(seed, &world.sites[0]).await;
            assert_eq!(resets > 0, lost > 0, "seed {seed}: {lost} changes are lost");
            halted += resets;
            let tree = world.sites[0].tree().expect("it runs");
            assert_eq!(left(seed, &destination), values(&tree), "seed {seed}");
        });
    }
    assert!(!enough_seeds(SEEDS) || halted > 0);
}
