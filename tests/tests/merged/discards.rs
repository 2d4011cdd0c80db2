//! A plain value whose deadline was shortened is deleted by version. Seeds, comparisons and repairs respect that.

use tidewire_cluster::{ListEnd, RepairOptions, Version};
use tidewire_core::limits::{Limits, MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::edits::text;
use super::{SECOND, demand_everywhere, reseed, started, three_sites};

/// Returns three sites that have the permanent value `k`, and its version. Site `c` is cut off, so nothing is reaped.
async fn sites_with_value() -> (World, Version) {
    let mut world = three_sites(0).await;
    let version = world.tree(1).put("k", "40").await.expect("written");
    world.recover().await;
    sleep(3 * SECOND).await;
    world.isolate(2);
    (world, version)
}

/// Lets `k` expire on site `a`, and starts a counter in its place.
async fn discard(world: &World) {
    world.tree(0).expire("k", SECOND).await.expect("written");
    sleep(2 * SECOND).await;
    assert_eq!(world.tree(0).increment("k", 1).await.expect("written").value, 1);
    sleep(3 * SECOND).await;
}

#[test]
fn a_discard_in_transit_is_no_difference_and_a_seed_from_before_it_restores_nothing() {
    virtual_time(async {
        let (mut world, _) = sites_with_value().await;
        discard(&world).await;
        world.kill_and_start(1).await;
        // Site b forwards nothing, so c learns of the discard only from a seed.
        world.network.heal(world.sites[1].id(), world.sites[2].id());
        sleep(15 * SECOND).await;
        for (here, there) in [(1, "c"), (2, "b")] {
            let verified = world.tree(here).verify(there).await.expect("compared");
            assert!(verified.differences.is_empty() && !verified.on_their_way.is_empty(), "{verified:?}");
        }
        for (at, giver) in [(1, 2), (2, 1)] {
            reseed(&world, at, giver).await;
            assert_eq!(text(&world.tree(at), "k").as_deref(), Some("1"));
            assert_eq!(world.tree(at).features(), ["merge", "deadlines"]);
        }
        demand_everywhere(&mut world, "k", Some("1")).await;
    });
}

#[test]
fn a_lost_discard_is_repaired_and_still_spares_a_concurrent_put() {
    virtual_time(async {
        let (mut world, version) = sites_with_value().await;
        let lose_discard = world.tree(1).save_entry(b"k").expect("it is stored");
        assert!(world.tree(2).put("k", "100").await.expect("written") > version);
        discard(&world).await;
        // A restarted site scans for old tombstones. That of k must stay, although its version is old.
        world.tree(0).snapshot().await.expect("written");
        world.kill_and_start(0).await;
        sleep(5 * SECOND).await;
        lose_discard();
        assert_eq!(text(&world.tree(1), "k").as_deref(), Some("41"));
        for (at, peer) in [(0, "b"), (1, "a")] {
            world.cluster(at).repair("t", peer, &RepairOptions::default()).await.expect("it runs");
            assert_eq!(text(&world.tree(at), "k").as_deref(), Some("1"));
        }
        demand_everywhere(&mut world, "k", Some("101")).await;
    });
}

#[test]
fn merged_deadlines_lower_neither_the_longest_key_nor_the_largest_batch() {
    virtual_time(async {
        let mut world = started(World::with_limits(0, 2, &Limits::default())).await;
        let (tree, long) = (world.tree(0), "k".repeat(MAX_KEY_BYTES));
        tree.put(long.clone(), "v").await.expect("written");
        tree.expire(long.clone(), SECOND).await.expect("written");
        let lists = tree.transact(|transaction| {
            for number in 0..=MAX_BATCH_OPERATIONS / 2 + 10 {
                transaction.push(format!("list/{number}").as_bytes(), ListEnd::Back, b"")?;
            }
            Ok(())
        });
        lists.await.expect("written");
        tree.delete_range("list/", "list0").await.expect("deleted");
        assert_eq!(tree.features(), ["merge", "deadlines"]);
        sleep(2 * SECOND).await;
        demand_everywhere(&mut world, &long, None).await;
    });
}

#[test]
fn a_value_that_an_older_copy_writes_again_keeps_its_shortened_deadline() {
    virtual_time(async {
        let mut world = three_sites(1).await;
        world.tree(0).increment("n", 1).await.expect("written");
        world.recover().await;
        let copy = world.sites[0].backup();
        world.isolate(2);
        let version = world.tree(0).put("k", "lost").await.expect("written");
        world.tree(0).expire("k", 3_600 * SECOND).await.expect("written");
        let deadline_ms = world.tree(0).get("k").expect("it exists").deadline_ms;
        sleep(2 * SECOND).await;
        world.sites[0].crash().await;
        world.sites[0].restore(copy);
        // Site c accepts the writes of the copy, so the lost ones have to be repeated for it.
        world.isolate(0);
        world.network.heal(world.sites[0].id(), world.sites[2].id());
        world.start(0).await;
        for number in 0..16 {
            world.tree(0).put(number.to_string(), "v").await.expect("written");
        }
        sleep(4 * SECOND).await;
        world.network.heal_all();
        reseed(&world, 0, 1).await;
        demand_everywhere(&mut world, "k", Some("lost")).await;

        // The value must not depend on a later write, which a crash could have prevented.
        let tree = world.tree(2);
        tree.stored_keys().iter().filter(|key| **key != "k").for_each(|key| _ = tree.lose_key(key));
        let repeated = tree.get("k").expect("it exists");
        assert!(repeated.version > version && repeated.deadline_ms == deadline_ms, "{repeated:?}");
    });
}
