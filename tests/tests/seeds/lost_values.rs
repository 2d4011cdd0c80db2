//! A seed from a site that has lost values does not delete them in silence, and real deletes raise no alarm.

use std::time::Duration;

use tidewire_cluster::status::problem_kinds::SEED_LACKED_KEYS;
use tidewire_cluster::{Prefer, RepairOptions};
use tidewire_core::limits::Limits;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemQueries, World, forgetful, virtual_time};
use tokio::time::sleep;

use super::{RECEIVER, SECOND, SENDER, until};

/// Gives both sites a plain value and a counter, and then cuts the receiver off. `is_reaped` says whether the sender has
/// removed the tombstones of their age.
async fn shared_values(is_reaped: bool) -> World {
    let reap_after = if is_reaped { Duration::ZERO } else { 3_600 * SECOND };
    let mut world =
        World::with_limits(1, 2, &Limits { reap_after, wal_retention: 5 * SECOND, ..forgetful() });
    world.start_all().await;
    let tree = world.tree(SENDER);
    tree.increment("visits", 5).await.unwrap();
    let version = tree.put("precious", "v").await.unwrap();
    tree.delete("brief").await.unwrap();
    sleep(20 * SECOND).await;
    assert_eq!(ApplyTarget::progress(&tree).reaped > version.hlc, is_reaped);
    // The sender reaps up to the last time that it has heard of. The receiver gets all writes until then.
    world.cut_tree(RECEIVER, SENDER, "t");
    sleep(SECOND).await;
    tree.put("last", "v").await.unwrap();
    sleep(SECOND).await;
    world.isolate(RECEIVER);
    world
}

/// Lets the receiver get a seed, on request or because it has fallen off the log. Returns which values it has then.
async fn seed(world: &mut World, is_requested: bool) -> [bool; 2] {
    if is_requested {
        world.cluster(RECEIVER).reseed("a", None).await.unwrap();
    } else {
        for _ in 0..2 {
            world.outlast_the_logs(SENDER).await;
            sleep(40 * SECOND).await;
        }
    }
    world.heal_trees();
    world.heal().await;
    until(world, "it is seeded", || world.sites[RECEIVER].counter("tidewire_reseeds_total") > 0).await;
    let values = |world: &World| ["precious", "visits"].map(|key| world.tree(RECEIVER).get(key).is_some());
    let in_memory = values(world);
    world.kill_and_start(RECEIVER).await;
    assert_eq!(values(world), in_memory);
    in_memory
}

#[test]
fn values_that_the_sender_has_lost_are_reported_and_kept_unless_its_copy_was_chosen() {
    for (is_reaped, is_requested) in [(false, false), (false, true), (true, false), (true, true)] {
        virtual_time(async {
            let mut world = shared_values(is_reaped).await;
            let sender = world.tree(SENDER);
            assert!(
                sender.stored_keys().iter().filter(|key| **key != "last").all(|key| sender.lose_key(key))
            );
            let is_kept = !(is_reaped && is_requested);
            assert_eq!(seed(&mut world, is_requested).await, [is_kept; 2], "{is_reaped} {is_requested}");
            let outcome = if is_kept { "has kept" } else { "has deleted" };
            world.cluster(RECEIVER).demand_problem(SEED_LACKED_KEYS, &[outcome, "\"precious\" and"]);

            sleep(40 * SECOND).await;
            let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
            world.cluster(SENDER).repair("t", "b", &options).await.unwrap();
            assert_eq!(sender.get("precious").is_some(), is_kept);
            assert_eq!(world.cluster(RECEIVER).accept_loss(Some("t")).await.unwrap().len(), 1);
            world.kill_and_start(RECEIVER).await;
            assert!(!world.cluster(RECEIVER).has_problem(SEED_LACKED_KEYS));
        });
    }
}

#[test]
fn deletes_that_the_receiver_has_missed_are_no_loss() {
    for is_reaped in [false, true] {
        virtual_time(async {
            let mut world = shared_values(is_reaped).await;
            world.tree(SENDER).delete_range("p", "q").await.unwrap();
            world.tree(SENDER).delete("visits").await.unwrap();
            if is_reaped {
                sleep(40 * SECOND).await;
                world.cluster(SENDER).seal_peer("b").await.unwrap();
                until(&world, "they are reaped", || world.tree(SENDER).size().graves.total() == 0).await;
                world.cluster(SENDER).resume_peer("b").await.unwrap();
            }
            assert_eq!(seed(&mut world, false).await, [false; 2]);
            assert!(!world.cluster(RECEIVER).has_problem(SEED_LACKED_KEYS));
        });
    }
}
