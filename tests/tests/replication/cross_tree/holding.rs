//! A part is held until the other trees of its batch have theirs, and nothing waits in a circle.

use std::time::Duration;

use futures::future::join_all;
use tidewire_cluster::config::OnStall;
use tidewire_core::limits::Limits;
use tidewire_core::tree::LogView;
use tidewire_tests::{Edge, Topology, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{
    SECOND, account, applied_alone, has, held_back, is_healthy, is_partial, shows, start, until, write,
};

#[test]
fn a_part_is_held_while_the_link_of_its_partner_is_away_and_health_says_so() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = start(World::new(seed, 2)).await;
            world.cut_tree(0, 1, "u");
            write(&world, 0, &["t", "u"], "order").await;
            world.tree(0).put("later", "v").await.unwrap();
            let reason = "A batch across trees is held until tree u has its part. Waiting";
            until(&world, "health names the other tree", || {
                assert_eq!(shows(&world, 1, "order"), [false, false], "seed {seed}");
                held_back(&world, 1).contains(reason)
            })
            .await;
            assert!(!has(&world, 1, "t", "later"), "seed {seed}: the origin's writes stay in order");

            // The part was not acknowledged, so it is sent again.
            world.kill_and_start(1).await;
            sleep(3 * SECOND).await;
            assert_eq!(shows(&world, 1, "order"), [false, false], "seed {seed}");

            world.heal_trees();
            until(&world, "the later write arrives", || has(&world, 1, "t", "later")).await;
            assert_eq!(shows(&world, 1, "order"), [true, true], "seed {seed}");
            until(&world, "the site is healthy", || is_healthy(&world, 1)).await;
            assert_eq!(applied_alone(&world, 1), 0, "seed {seed}");
        });
    }
}

#[test]
fn a_held_part_is_dropped_when_its_origin_is_restored_without_the_batch() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = start(World::new(seed, 2)).await;
            write(&world, 0, &["t", "u"], "kept").await;
            let backup = world.sites[0].take_backup().await.unwrap();
            world.cut_tree(0, 1, "u");
            write(&world, 0, &["t", "u"], "lost").await;
            sleep(SECOND).await;

            world.sites[0].crash().await;
            world.sites[0].restore_backup(backup).await;
            world.heal().await;
            until(&world, "both sites are healthy", || is_healthy(&world, 0) && is_healthy(&world, 1)).await;
            world.tree(0).put("later", "v").await.unwrap();
            world.recover().await;
            assert_eq!(shows(&world, 1, "kept"), [true, true], "seed {seed}");
            assert_eq!(shows(&world, 1, "lost"), [false, false], "seed {seed}");
            assert!(has(&world, 1, "t", "later"), "seed {seed}");
        });
    }
}

#[test]
fn held_parts_of_two_relays_stay_held_when_one_of_them_reconnects() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = start(World::of_topology(seed, Topology::Flood)).await;
            let [first, last] = [0, world.sites.len() - 1].map(|at| world.sites[at].id().clone());
            let at = world.sites.len() - 1;
            (0..at).for_each(|from| world.cut_tree(from, at, "u"));
            write(&world, 0, &["t", "u"], "first").await;
            write(&world, 1, &["t", "u"], "second").await;
            sleep(SECOND).await;
            world.network.cut(&first, &last);
            sleep(SECOND).await;
            world.network.heal_all();
            // If each reconnection dropped the parts, the two links would restart each other, and no wait would last.
            until(&world, "health reports the wait", || {
                held_back(&world, at).contains("is held until tree u")
            })
            .await;
        });
    }
}

#[test]
fn apply_after_lets_a_part_through_alone_and_counts_it() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.sites[1].configure(|tree| {
                tree.on_stall = OnStall::ApplyAfter;
                tree.apply_after = "5s".parse().unwrap();
            });
            let world = start(world).await;
            world.cut_tree(0, 1, "u");
            write(&world, 0, &["t", "u"], "first").await;
            sleep(4 * SECOND).await;
            assert_eq!(shows(&world, 1, "first"), [false, false], "seed {seed}");
            sleep(4 * SECOND).await;
            assert_eq!(
                (shows(&world, 1, "first"), applied_alone(&world, 1)),
                ([true, false], 1),
                "seed {seed}"
            );

            write(&world, 0, &["t", "u"], "second").await;
            sleep(2 * SECOND).await;
            assert!(has(&world, 1, "t", "second"), "seed {seed}: it does not wait as long again");

            world.heal_trees();
            until(&world, "the other parts arrive", || has(&world, 1, "u", "second")).await;
            write(&world, 0, &["t", "u"], "third").await;
            until(&world, "the next batch arrives", || shows(&world, 1, "third") == [true, true]).await;
            assert_eq!(applied_alone(&world, 1), 2, "seed {seed}: batches are whole again");
        });
    }
}

#[test]
fn parts_that_the_receiver_cannot_store_are_retried_together_and_logged_once() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = start(World::new(seed, 2)).await;
            write(&world, 0, &["t", "u"], "first").await;
            until(&world, "the first batch arrives", || shows(&world, 1, "first") == [true, true]).await;
            world.sites[1].faults.fill();
            write(&world, 0, &["t", "u"], "second").await;
            write(&world, 0, &["t", "u"], "third").await;
            until(&world, "health reports the disk", || !is_healthy(&world, 1)).await;
            sleep(Duration::from_millis(world.random.below(5_000))).await;
            assert_eq!(shows(&world, 1, "second"), [false, false], "seed {seed}");

            world.sites[1].faults.heal();
            until(&world, "the batches arrive", || {
                let shown = ["second", "third"].map(|key| shows(&world, 1, key));
                assert!(shown.iter().all(|[in_t, in_u]| in_t == in_u), "seed {seed}: {shown:?}");
                shown[1] == [true, true]
            })
            .await;
            until(&world, "the site is healthy", || is_healthy(&world, 1)).await;
            for tree in ["t", "u"] {
                let [here, there] = [1, 0].map(|at| world.tree_named(at, tree).end().lsn);
                assert_eq!(here, there, "seed {seed}: the log of {tree} has each record once");
            }
        });
    }
}

const TREES: [&str; 3] = ["t", "u", "v"];
const BATCHES: [&[&str]; 4] = [&["t", "u"], &["u", "v"], &["t", "v"], &["t", "u", "v"]];

/// Checks that every site shows all parts of each batch or none. A key starts with the index of its trees in `BATCHES`.
fn demand_whole_batches(world: &World) {
    for at in (0..3).filter(|at| TREES.iter().all(|tree| !is_partial(world, *at, tree))) {
        for (index, trees) in BATCHES.iter().enumerate() {
            let prefix = format!("{index}/");
            let count =
                |tree: &&str| world.tree_named(at, tree).scan(prefix.as_bytes(), None, usize::MAX).len();
            let counts: Vec<usize> = trees.iter().map(count).collect();
            let is_whole = counts.iter().all(|count| *count == counts[0]);
            assert!(is_whole, "site {at} shows {counts:?} batches in {trees:?}; {}", account(world));
        }
    }
}

#[test]
fn batches_with_different_partners_stay_whole_through_relays_with_small_buffers() {
    for seed in seeds(3) {
        virtual_time(async {
            let limits = Limits { apply_buffer_bytes: 600, ..Limits::tiny() };
            let mut world = match seed % 3 {
                0 => World::with_default_peers(seed, 3, &limits),
                1 => World::of_topology_with(seed, Topology::Flood, &limits),
                _ => {
                    let ring = [(0, 1), (1, 2), (2, 0)].map(|(from, to)| Edge { from, to, forward: true });
                    World::of_edges(seed, 3, &ring, &limits)
                }
            };
            world.add_trees(&["v"]);
            let mut world = start(world).await;
            let pick = |count: u64| usize::try_from(world.random.below(count)).unwrap();
            for round in 0..16 {
                let (at, tree) = (pick(3), TREES[pick(3)]);
                // Concurrent batches share one group in each tree.
                let batches: Vec<_> = (0..3).map(|number| (pick(4), number)).collect();
                let keys: Vec<_> = batches
                    .iter()
                    .map(|(index, number)| (*index, format!("{index}/{round}/{number}")))
                    .collect();
                join_all(keys.iter().map(|(index, key)| write(&world, at, BATCHES[*index], key))).await;
                world.tree_named(at, tree).put("plain", "v").await.unwrap();
                match pick(4) {
                    0 | 1 => world.cut_tree(at, (at + 1 + pick(2)) % 3, tree),
                    2 => world.heal_trees(),
                    _ => {}
                }
                for _ in 0..4 {
                    sleep(Duration::from_millis(world.random.below(60))).await;
                    demand_whole_batches(&world);
                }
            }
            world.heal_trees();
            world.demand_convergence(300 * SECOND).await;
            demand_whole_batches(&world);
            let alone = [0, 1, 2].map(|at| applied_alone(&world, at));
            assert_eq!(alone, [0; 3], "seed {seed}: links that work never block each other");
        });
    }
}

#[test]
fn full_links_from_two_relays_that_block_each_other_end_in_a_partial_seed() {
    for seed in seeds(1) {
        virtual_time(async {
            let limits = Limits { apply_buffer_bytes: 2_000, ..Limits::tiny() };
            let edges =
                [(0, 1), (1, 0), (0, 2), (1, 2)].map(|(from, to)| Edge { from, to, forward: to == 2 });
            let world = start(World::of_edges(seed, 3, &edges, &limits)).await;
            // The third site gets `t` only from the first, and `u` only from the second. Each has its own batch first.
            world.cut_tree(0, 2, "u");
            world.cut_tree(1, 2, "t");
            world.network.cut(world.sites[0].id(), world.sites[1].id());
            for (at, tree, key) in [(0, "t", "first"), (1, "u", "second")] {
                write(&world, at, &["t", "u"], key).await;
                for _ in 0..12 {
                    world.tree_named(at, tree).put("filler", vec![0; 400]).await.unwrap();
                }
            }
            world.network.heal_all();
            until(&world, "both batches arrive", || {
                let shown = ["first", "second"].map(|key| shows(&world, 2, key));
                for [in_t, in_u] in shown {
                    let is_alone = in_t && !in_u && !is_partial(&world, 2, "t")
                        || in_u && !in_t && !is_partial(&world, 2, "u");
                    assert!(!is_alone, "seed {seed}: {shown:?} without a mark");
                }
                shown == [[true; 2]; 2]
            })
            .await;
            assert!(applied_alone(&world, 2) > 0, "seed {seed}: the links did block each other");
            until(&world, "the marks end", || !is_partial(&world, 2, "t") && !is_partial(&world, 2, "u"))
                .await;
        });
    }
}
