//! By default, a sink keeps its destination equal to the tree while values expire.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::id::Lsn;
use tidewire_core::record::Kind;
use tidewire_core::tree::{ChangeView, PutOptions};
use tidewire_tests::{SharedSink, World, forgetful, values};
use tokio::time::sleep;

use super::owners::{SINK, TREE, cluster, owned_by_a, put, scenario, seconds};

async fn put_expiring(world: &World, at: usize, key: &str, millis: u64) {
    let options = PutOptions { ttl: Some(Duration::from_millis(millis)) };
    world.tree(at).put_with(key.to_owned(), format!("{at}-{millis}"), options).await.expect("written");
}

/// Returns the destination's keys and values, including those with a deadline.
fn held(sink: &SharedSink) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut held = BTreeMap::new();
    for change in sink.destination.changes() {
        match change.kind {
            Kind::Set => held.insert(change.key.to_vec(), change.value.to_vec()),
            _ => held.remove(&change.key[..]),
        };
    }
    held
}

fn history(sink: &SharedSink, key: &str) -> Vec<Kind> {
    sink.destination.changes().iter().filter(|change| change.key == key).map(|change| change.kind).collect()
}

fn expired_in_memory(world: &World) -> Vec<u64> {
    (0..3).map(|at| world.tree(at).size().graves.expired).collect()
}

#[test]
fn an_expired_value_is_deleted_unless_it_was_overwritten_or_extended() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        for key in ["expires", "overwritten", "extended", "persisted"] {
            put_expiring(world, 1, key, 10_000).await;
        }
        seconds(3).await;
        put(world, 2, "overwritten", "lasting").await;
        world.tree(2).expire("extended", Duration::from_secs(60)).await.expect("written");
        world.tree(0).persist("persisted").await.expect("written");
        seconds(20).await;
        assert_eq!(history(sink, "expires"), [Kind::Set, Kind::Delete], "seed {}", world.seed);
        for key in ["overwritten", "extended", "persisted"] {
            assert_eq!(history(sink, key), [Kind::Set; 2], "seed {}: {key}", world.seed);
        }
        seconds(120).await;
        let keys: Vec<Vec<u8>> = held(sink).into_keys().collect();
        assert_eq!(keys, [&b"overwritten"[..], b"persisted"], "seed {}", world.seed);
        world.tree(0).delete("persisted").await.expect("deleted");
        seconds(60).await;
        assert_eq!(held(sink).len(), 1, "seed {}", world.seed);
        assert_eq!(expired_in_memory(world), [0; 3], "seed {}", world.seed);
    });
}

#[test]
fn a_value_counts_as_expired_only_after_its_latest_deadline() {
    scenario(&forgetful(), owned_by_a, async |world, _| {
        for key in ["expires", "extended", "persisted"] {
            put_expiring(world, 0, key, 10_000).await;
        }
        world.tree(0).expire("extended", Duration::from_secs(60)).await.expect("written");
        world.tree(0).persist("persisted").await.expect("written");
        seconds(3).await;
        // Without the writes of this site, no site can remove an expired value.
        world.isolate(2);
        seconds(27).await;
        assert_eq!(world.tree(0).size().graves.expired, 1, "seed {}", world.seed);
        seconds(60).await;
        assert_eq!(world.tree(0).size().graves.expired, 2, "seed {}", world.seed);
        world.heal().await;
        seconds(180).await;
        assert_eq!(expired_in_memory(world), [0; 3], "seed {}", world.seed);
    });
}

#[test]
fn a_value_that_arrives_after_its_deadline_is_delivered_as_a_delete() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        put(world, 1, "late", "old").await;
        seconds(3).await;
        world.isolate(1);
        put_expiring(world, 1, "late", 1_000).await;
        put_expiring(world, 0, "raises the mark", 10_000).await;
        seconds(30).await;
        world.heal().await;
        seconds(90).await;
        assert_eq!(history(sink, "late"), [Kind::Set, Kind::Delete], "seed {}", world.seed);
    });
}

#[test]
fn a_standby_keeps_what_expired_while_the_owner_was_paused_and_deletes_it() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        put_expiring(world, 0, "before", 1_000).await;
        put_expiring(world, 0, "during", 30_000).await;
        seconds(15).await;
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        seconds(120).await;
        assert_eq!(expired_in_memory(world), [1; 3], "seed {}", world.seed);
        world.kill_and_start(1).await;
        seconds(60).await;
        sink.add_to_all(world).await;
        world.sites[0].crash().await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        seconds(30).await;
        for key in ["before", "during"] {
            assert_eq!(history(sink, key), [Kind::Set, Kind::Delete], "seed {}: {key}", world.seed);
        }
    });
}

#[test]
fn removing_the_sink_releases_the_expired_values() {
    scenario(&forgetful(), owned_by_a, async |world, _| {
        put_expiring(world, 0, "k", 10_000).await;
        seconds(3).await;
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        seconds(90).await;
        cluster(world, 2).remove_sink(TREE, SINK).await.expect("removed");
        seconds(90).await;
        assert_eq!(expired_in_memory(world), [1, 1, 0], "seed {}", world.seed);
    });
}

#[test]
fn the_destination_ends_equal_to_the_tree_through_crashes_partitions_and_takeovers() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        let any_site = |world: &World| usize::try_from(world.random.below(3)).expect("small");
        for _ in 0..12 {
            if world.random.chance(0.4) {
                world.isolate(any_site(world));
            }
            for _ in 0..25 {
                let (at, key) = (any_site(world), format!("k{}", world.random.below(150)));
                match world.random.below(8) {
                    0 => put(world, at, &key, "lasting").await,
                    1 => _ = world.tree(at).expire(key, Duration::from_secs(9)).await.expect("written"),
                    _ => put_expiring(world, at, &key, 1 + world.random.below(12_000)).await,
                }
                sleep(Duration::from_millis(world.random.below(400))).await;
            }
            world.heal().await;
            if world.random.chance(0.5) {
                world.kill_and_start(any_site(world)).await;
                sink.add_to_all(world).await;
            }
            if world.random.chance(0.5) {
                sink.take_over(&world.sites[any_site(world)]).await.expect("the site has the sink");
            }
        }
        seconds(180).await;
        assert_eq!(held(sink), values(&world.tree(0)), "seed {}", world.seed);
        assert_eq!(expired_in_memory(world), [0; 3], "seed {}", world.seed);
        sink.demand_each_change_once(world.seed);
    });
}

#[test]
fn a_value_with_a_shortened_deadline_is_deleted_without_waiting_for_other_sites() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        for key in ["expires", "persisted"] {
            put(world, 0, key, "v").await;
        }
        seconds(3).await;
        for key in ["expires", "persisted"] {
            world.tree(0).expire(key, Duration::from_secs(10)).await.expect("written");
        }
        seconds(3).await;
        world.isolate(2);
        world.tree(2).persist("persisted").await.expect("written");
        seconds(12).await;
        assert_eq!(history(sink, "expires"), [Kind::Set, Kind::Set, Kind::Delete], "seed {}", world.seed);
        world.recover().await;
        seconds(30).await;
        assert_eq!(Vec::from_iter(held(sink).into_keys()), [b"persisted"], "seed {}", world.seed);
    });
}

#[test]
fn the_deadlines_that_additions_imply_reach_a_sink_only_if_they_take_effect() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        seconds(3).await;
        let tree = world.tree(0);
        for key in ["emptied", "expiring"] {
            tree.add(key, ["x"]).await.expect("written");
        }
        tree.remove("emptied", ["x"]).await.expect("written");
        tree.expire("expiring", Duration::from_secs(600)).await.expect("written");
        tree.add("expiring", ["y"]).await.expect("written");
        seconds(3).await;
        let changes = sink.destination.changes();
        assert!(changes.len() == 5 && changes.iter().all(|change| change.part.is_none()), "{changes:?}");
        assert_eq!(
            tree.try_rows(Lsn::new(u64::MAX), None)
                .expect("readable values")
                .rows
                .iter()
                .find(|row| row.key == "emptied"),
            None
        );

        world.isolate(1);
        tree.delete("expiring").await.expect("deleted");
        world.tree(1).add("expiring", ["z"]).await.expect("written");
        tree.add("created twice", ["x"]).await.expect("written");
        tree.expire("created twice", Duration::from_secs(600)).await.expect("written");
        world.tree(1).add("created twice", ["y"]).await.expect("written");
        seconds(3).await;
        world.recover().await;
        seconds(3).await;
        for (key, expires) in [("expiring", true), ("created twice", false)] {
            let last = sink.destination.changes().into_iter().rfind(|change| change.key == key);
            assert_eq!(last.expect("delivered").deadline_ms.is_some(), expires, "seed {}: {key}", world.seed);
        }
    });
}
