//! A seed may show one part of a batch early, and the tree says so until its partners have caught up.

use tidewire_cluster::config::TreeConfig;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, has, is_partial, shows, start, until, write};

/// Seeds the tree `t` of a site from `giver`, and checks that the part is never visible without the mark.
async fn reseed(world: &World, at: usize, giver: &str) {
    world.cluster(at).reseed(giver, Some("t")).await.expect("requested");
    until(world, "the seed arrives", || has(world, at, "t", "order")).await;
    assert!(is_partial(world, at, "t"), "seed {}: site {at} shows one part without a mark", world.seed);
}

#[test]
fn a_partial_seed_survives_a_crash_is_handed_on_and_ends_when_the_partner_has_caught_up() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = start(World::new(seed, 3)).await;
            world.cut_tree(0, 1, "u");
            world.cut_tree(0, 2, "u");
            // The last site learns of the batch, and of its other tree, only from the second site's seed.
            world.cut_tree(0, 2, "t");
            write(&world, 0, &["t", "u"], "order").await;
            reseed(&world, 1, "a").await;
            sleep(2 * SECOND).await;
            let mark = world.tree(1).partially_seeded().unwrap();
            let version = world.tree(0).get("order").unwrap().version;
            assert!(mark.get(version.origin) >= version.hlc, "seed {seed}: {mark:?}");

            world.kill_and_start(1).await;
            sleep(2 * SECOND).await;
            assert_eq!(world.tree(1).partially_seeded(), Some(mark.clone()), "seed {seed}");

            reseed(&world, 2, "b").await;
            sleep(2 * SECOND).await;
            assert!(world.tree(2).partially_seeded().is_some_and(|own| own.covers(&mark)), "seed {seed}");
            assert_eq!([1, 2].map(|at| shows(&world, at, "order")), [[true, false]; 2], "seed {seed}");

            world.heal_trees();
            for at in [1, 2] {
                until(&world, "the mark ends", || !is_partial(&world, at, "t")).await;
                assert_eq!(shows(&world, at, "order"), [true, true], "seed {seed}");
            }
            world.kill_and_start(1).await;
            assert!(!is_partial(&world, 1, "t"), "seed {seed}: the end is stored too");
        });
    }
}

#[test]
fn a_partial_seed_ends_although_no_peer_has_the_partner() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.start_all().await;
            let settings = TreeConfig { partitions: 4, ..TreeConfig::new("u") };
            for at in 0..2 {
                world.cluster(at).create_tree(settings.clone()).await.unwrap();
            }
            sleep(40 * SECOND).await;
            write(&world, 0, &["t", "u"], "order").await;
            until(&world, "the batch arrives", || shows(&world, 1, "order") == [true, true]).await;
            for at in 0..2 {
                world.cluster(at).delete_tree("u", true).await.unwrap();
            }
            world.cluster(1).create_tree(settings).await.unwrap();
            assert!(is_partial(&world, 1, "t"), "seed {seed}");
            until(&world, "the mark ends", || !is_partial(&world, 1, "t")).await;
        });
    }
}

#[test]
fn a_seed_of_a_tree_without_batches_across_trees_is_not_partial() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = start(World::new(seed, 2)).await;
            world.cut_tree(0, 1, "u");
            world.tree(0).put("order", "v").await.unwrap();
            world.cluster(1).reseed("a", Some("t")).await.unwrap();
            until(&world, "the seed arrives", || world.tree(1).seed_wish().is_none()).await;
            assert!(!is_partial(&world, 1, "t"), "seed {seed}");
        });
    }
}

#[test]
fn a_partial_seed_lasts_while_the_partner_has_only_an_announcement_from_before_the_seed() {
    for seed in seeds(2) {
        virtual_time(async {
            // `c` gets everything through `b`, and `a` has not started yet.
            let edges = [(0, 1), (1, 2)].map(|(from, to)| Edge { from, to, forward: true });
            let mut world = World::of_edges(seed, 3, &edges, &Limits::tiny());
            world.add_trees(&["u"]);
            for at in [1, 2] {
                world.start(at).await;
            }
            sleep(40 * SECOND).await;
            world.cut_tree(1, 2, "u");
            world.start(0).await;
            write(&world, 0, &["t", "u"], "order").await;
            until(&world, "the relay has the batch", || shows(&world, 1, "order") == [true, true]).await;
            reseed(&world, 2, "b").await;
            sleep(10 * SECOND).await;
            assert!(is_partial(&world, 2, "t"), "seed {seed}: u has not even heard of a");

            world.heal_trees();
            until(&world, "the mark ends", || !is_partial(&world, 2, "t")).await;
            assert_eq!(shows(&world, 2, "order"), [true, true], "seed {seed}");
        });
    }
}
