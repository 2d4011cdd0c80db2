//! A part does not wait for a partner that will never get its own.

use tidewire_cluster::Batch;
use tidewire_cluster::config::{TreeConfig, TreeRight};
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, applied_alone, has, held_back, is_partial, shows, start, until, write};

#[test]
fn a_deleted_partner_is_not_awaited_and_creating_it_again_marks_the_tree_that_is_ahead() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.sites[0].add_tree("u");
            world.start_all().await;
            let settings = TreeConfig { partitions: 4, ..TreeConfig::new("u") };
            world.cluster(1).create_tree(settings.clone()).await.unwrap();
            sleep(40 * SECOND).await;
            world.cut_tree(0, 1, "u");
            write(&world, 0, &["t", "u"], "held").await;
            sleep(2 * SECOND).await;
            assert_eq!(shows(&world, 1, "held"), [false, false], "seed {seed}");

            world.cluster(1).delete_tree("u", true).await.unwrap();
            write(&world, 0, &["t", "u"], "unserved").await;
            sleep(SECOND).await;
            assert!(has(&world, 1, "t", "held") && has(&world, 1, "t", "unserved"), "seed {seed}");
            assert!(!is_partial(&world, 1, "t"), "seed {seed}");

            world.cluster(1).create_tree(settings).await.unwrap();
            assert!(is_partial(&world, 1, "t"), "seed {seed}: at once");
            sleep(5 * SECOND).await;
            assert!(is_partial(&world, 1, "t"), "seed {seed}: while the new tree is empty");
            world.heal_trees();
            until(&world, "the mark ends", || !is_partial(&world, 1, "t")).await;
            assert_eq!(shows(&world, 1, "unserved"), [true, true], "seed {seed}");
            assert_eq!(applied_alone(&world, 1), 0, "seed {seed}");
        });
    }
}

#[test]
fn health_says_how_to_release_a_part_whose_origin_has_deleted_the_partner() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.sites[1].add_tree("u");
            world.start_all().await;
            let settings = TreeConfig { partitions: 4, ..TreeConfig::new("u") };
            world.cluster(0).create_tree(settings).await.unwrap();
            sleep(40 * SECOND).await;
            world.cut_tree(0, 1, "u");
            write(&world, 0, &["t", "u"], "order").await;
            world.cluster(0).delete_tree("u", true).await.unwrap();
            world.heal_trees();
            let advice =
                "If a has deleted tree u or no longer sends it, delete it here too, or set write = false";
            until(&world, "health names the remedy", || held_back(&world, 1).contains(advice)).await;
            assert_eq!(shows(&world, 1, "order"), [false, false], "seed {seed}");

            let origin = world.sites[0].id().clone();
            let right = |tree: &str| TreeRight { tree: tree.to_owned(), read: true, write: tree == "t" };
            world.sites[1].exchange(&origin, |peer| peer.rights = vec![right("t"), right("u")]);
            world.kill_and_start(1).await;
            until(&world, "the part is released", || has(&world, 1, "t", "order")).await;
        });
    }
}

#[test]
fn a_partner_that_takes_no_writes_of_the_origin_is_not_awaited() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            for (at, other) in [(0, 1), (1, 0)] {
                let other = world.sites[other].id().clone();
                world.sites[at].exchange(&other, |peer| peer.trees = vec!["t".to_owned()]);
            }
            let world = start(world).await;
            write(&world, 0, &["t", "u"], "order").await;
            sleep(SECOND).await;
            assert_eq!(shows(&world, 1, "order"), [true, false], "seed {seed}");
        });
    }
}

#[test]
fn removing_the_last_peer_does_not_release_a_held_part() {
    for seed in seeds(1) {
        virtual_time(async {
            let chain = [(0, 1), (1, 2)].map(|(from, to)| Edge { from, to, forward: true });
            let mut world = start(World::of_edges(seed, 3, &chain, &Limits::tiny())).await;
            let last = world.cluster(2);
            last.remove_peer("a").await.unwrap();
            world.cut_tree(1, 2, "u");
            write(&world, 0, &["t", "u"], "order").await;
            let is_held = || last.status().trees.iter().any(|tree| !tree.held_parts.is_empty());
            until(&world, "the last site holds a part", is_held).await;

            world.sites[1].crash().await;
            sleep(40 * SECOND).await;
            last.remove_peer("b").await.unwrap();
            sleep(3 * SECOND).await;
            assert_eq!((shows(&world, 2, "order"), is_held()), ([false, false], true), "seed {seed}");
        });
    }
}

#[test]
fn a_part_outside_the_interest_or_in_a_dead_letter_does_not_hold_the_other_one() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.add_trees(&["u"]);
            world.sites[1].configure_tree("u", |tree| tree.interest = vec!["wanted/".to_owned()]);
            world.sites[1].limit(|limits| limits.max_record_bytes = 1_024);
            world.start_all().await;
            sleep(2 * SECOND).await;
            write(&world, 0, &["t", "u"], "other").await;
            sleep(2 * SECOND).await;
            assert!(has(&world, 1, "t", "other"), "seed {seed}: the cover takes the place of the part");

            let (mut small, mut large) = (Batch::new(), Batch::new());
            small.put("wanted/1", "v");
            large.put("wanted/1", "v").put("wanted/large", vec![0; 2_048]);
            world.cluster(0).batch([("t", small), ("u", large)]).await.unwrap();
            until(&world, "the rest of the batch arrives", || {
                let [in_t, in_u] = shows(&world, 1, "wanted/1");
                assert_eq!(in_t, in_u, "seed {seed}");
                in_t
            })
            .await;
            assert_eq!(world.tree_named(1, "u").dead_letters().len(), 1, "seed {seed}");
            write(&world, 0, &["t", "u"], "wanted/2").await;
            until(&world, "the next batch arrives", || shows(&world, 1, "wanted/2") == [true, true]).await;
        });
    }
}
