//! A delete by condition removes the same keys on every site and in every sink, whatever their values are there.

use std::collections::BTreeMap;
use std::time::Duration;
use tidewire_core::tree::Batch;

use bytes::Bytes;
use tidewire_cluster::{KeySelection, Operation, Tree, ValueFilter};
use tidewire_core::id::Version;
use tidewire_core::limits::{Limits, MAX_BATCH_OPERATIONS};
use tidewire_core::record::Kind;
use tidewire_core::sink::MemDestination;
use tidewire_tests::{World, seeds, values, virtual_time};
use tokio::time::sleep;

/// The newest write of each key. `None` is a delete.
type Latest = BTreeMap<Bytes, (Version, Option<Bytes>)>;

fn note(latest: &mut Latest, key: Bytes, version: Version, value: Option<Bytes>) {
    if latest.get(&key).is_none_or(|(known, _)| *known < version) {
        latest.insert(key, (version, value));
    }
}

fn live(latest: &Latest) -> BTreeMap<Vec<u8>, Vec<u8>> {
    latest.iter().filter_map(|(key, (_, value))| Some((key.to_vec(), value.as_ref()?.to_vec()))).collect()
}

/// Gives the second site a sink.
async fn add_sink(world: &World) -> MemDestination {
    let (destination, tree) = (MemDestination::new(), world.tree(1).identity().tree.clone());
    let cluster = world.sites[1].cluster().expect("it runs");
    cluster.add_sink(tree.as_str(), "out", destination.sink()).await.expect("a new sink");
    destination
}

/// Checks that both sites and the sink end with the expected writes, and that the sink gets only sets and deletes.
async fn demand_everywhere(world: &mut World, destination: &MemDestination, expected: &Latest) {
    let seed = world.seed;
    world.demand_convergence(Duration::from_secs(180)).await;
    sleep(Duration::from_secs(10)).await;
    for at in 0..2 {
        assert_eq!(values(&world.tree(at)), live(expected), "seed {seed}, site {at}");
    }
    let mut delivered = Latest::new();
    for change in destination.changes() {
        assert!(matches!(change.kind, Kind::Set | Kind::Delete), "seed {seed}: {change:?}");
        note(&mut delivered, change.key, change.version, (change.kind == Kind::Set).then_some(change.value));
    }
    assert_eq!(&delivered, expected, "seed {seed}");
}

/// Deletes the keys with the value `old`, and returns how many there were.
async fn delete_old(tree: &Tree, expected: &mut Latest) -> usize {
    let deleted =
        tree.delete_where(KeySelection::prefix("k"), ValueFilter::equals("old")).await.expect("deleted");
    for key in &deleted.keys {
        note(expected, key.clone(), deleted.version.expect("a key was deleted"), None);
    }
    deleted.keys.len()
}

#[test]
fn every_site_and_sink_deletes_exactly_the_keys_that_matched_at_the_origin() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.start_all().await;
            let (destination, random) = (add_sink(&world).await, world.random.fork());
            let (mut expected, mut count) = (Latest::new(), 0);
            for round in 0..12 {
                // While the sites are apart, the same condition matches different keys on each of them.
                if random.chance(0.6) {
                    world.isolate(0);
                } else {
                    world.network.heal_all();
                }
                for _ in 0..10 {
                    let key = Bytes::from(format!("k{}", random.below(16)));
                    let value = Bytes::from(if random.chance(0.5) { "old" } else { "new" });
                    let version =
                        world.tree(usize::from(random.chance(0.5))).put(key.clone(), value.clone()).await;
                    note(&mut expected, key, version.expect("written"), Some(value));
                    sleep(Duration::from_millis(random.below(40))).await;
                }
                count += delete_old(&world.tree(round % 2), &mut expected).await;
                if random.chance(0.2) {
                    world.kill_and_start(0).await;
                }
            }
            assert!(count > 0, "seed {seed}");
            world.heal().await;
            demand_everywhere(&mut world, &destination, &expected).await;
        });
    }
}

#[test]
fn a_delete_by_condition_may_have_more_keys_than_a_batch() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &Limits::default());
        world.start_all().await;
        let (destination, mut expected) = (add_sink(&world).await, Latest::new());
        let half = MAX_BATCH_OPERATIONS / 2 + 100;
        for part in 0..2 {
            let sets =
                (0..half).map(|number| Operation::Set(format!("k{part}-{number}").into(), "old".into()));
            world.tree(0).commit(Batch::from_iter(sets)).await.expect("written");
        }
        assert_eq!(delete_old(&world.tree(0), &mut expected).await, 2 * half);
        world.kill_and_start(0).await;
        demand_everywhere(&mut world, &destination, &expected).await;
    });
}
