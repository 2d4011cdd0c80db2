//! A destination that was replaced, exchanged or restored from an older copy is noticed each time: a sink that has caught up
//! feeds a destination that holds what the tree holds.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::SinkOptions;
use tidewire_cluster::plugin::OnPositionLost;
use tidewire_core::record::Kind;
use tidewire_core::sink::MemDestination;
use tidewire_core::tree::Start;
use tidewire_tests::{Site, World, enough_seeds, forgetful, seeds, values, virtual_time};
use tokio::time::{Instant, sleep};

const TREE: &str = "t";
const SINK: &str = "out";

async fn feed(site: &Site, destination: &MemDestination, on_position_lost: OnPositionLost) {
    let mut options = SinkOptions::default();
    options.settings.on_position_lost = on_position_lost;
    let cluster = site.cluster().expect("it runs");
    cluster.add_sink_with(TREE, SINK, destination.stateful_sink(), options).await.expect("a new sink");
}

/// What the changes leave, applied as they came.
fn left(destination: &MemDestination) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut left = BTreeMap::new();
    for change in destination.changes() {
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

/// Waits until the sink has caught up, and gives the command that a halted one names. Answers how often.
async fn caught_up(seed: u64, site: &Site) -> u32 {
    let (cluster, end, mut resets) =
        (site.cluster().expect("it runs"), Instant::now() + Duration::from_secs(600), 0);
    loop {
        let sink = cluster.status().sinks.remove(0);
        let reason = sink.reason.unwrap_or_default();
        match sink.state.as_str() {
            "caught_up" => return resets,
            "halted" => {
                assert!(reason.contains("tidewire sinks reset out --to beginning"), "seed {seed}: {reason}");
                assert!(!cluster.readiness(true).ready, "seed {seed}: a halted sink is not healthy");
                assert_eq!(cluster.readiness(false).problems, [], "seed {seed}");
                cluster.reset_sink(TREE, SINK, Start::Beginning).await.expect("there is such a sink");
                resets += 1;
            }
            _ => {}
        }
        assert!(Instant::now() < end, "seed {seed}: {} {reason}", sink.state);
        sleep(Duration::from_millis(200)).await;
    }
}

#[test]
fn a_sink_that_has_caught_up_feeds_a_destination_that_is_complete() {
    const SEEDS: u64 = 16;
    let (mut resets, mut by_itself) = (0, 0);
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.start_all().await;
            let random = world.random.fork();
            let on_lost = if seed % 2 == 0 { OnPositionLost::Stop } else { OnPositionLost::Resnapshot };
            let destinations = [MemDestination::new(), MemDestination::new()];
            let mut present = 0;
            feed(&world.sites[0], &destinations[present], on_lost).await;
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
                sleep(Duration::from_millis(random.below(4_000))).await;
                let is_new = destinations[present].changes().is_empty();
                let event = random.below(5);
                match event {
                    0 => destinations[present].replace(),
                    1 => destinations[present].lose(1),
                    chance => {
                        if chance == 2 {
                            world.sites[0].crash().await;
                        } else {
                            world.sites[0].stop().await;
                        }
                        present = if chance == 4 { present } else { 1 - present };
                        world.start_all().await;
                        feed(&world.sites[0], &destinations[present], on_lost).await;
                    }
                }
                // So long a sink may take to look at a destination in the middle of a run.
                sleep(Duration::from_secs(2)).await;
                let needed = caught_up(seed, &world.sites[0]).await;
                assert!(
                    on_lost == OnPositionLost::Stop || needed == 0,
                    "seed {seed}: it begins anew by itself"
                );
                let is_lost = event == 0 && !is_new;
                (resets, by_itself) = (resets + needed, by_itself + u32::from(seed % 2 == 1 && is_lost));
                let tree = world.sites[0].tree().expect("it runs");
                let (left, held) = (left(&destinations[present]), values(&tree));
                let differ: Vec<_> =
                    left.keys().chain(held.keys()).filter(|key| left.get(*key) != held.get(*key)).collect();
                assert!(differ.is_empty(), "seed {seed}, round {round}, event {event}: {differ:?}");
            }
        });
    }
    assert!(!enough_seeds(SEEDS) || resets > 0 && by_itself > 0, "{resets} {by_itself}");
}
