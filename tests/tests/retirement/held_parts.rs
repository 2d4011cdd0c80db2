//! A site is lost after one part of its batch across trees has reached a survivor, and the other has not.

use tidewire_cluster::Batch;
use tidewire_cluster::config::OnStall;
use tidewire_cluster::retirement::{RetireOptions, RetirementStage};
use tidewire_cluster::status::problem_kinds::BATCH_INCOMPLETE;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, account, cluster, cut, is_healthy, mesh, put, retire_completely, stage, until};
use crate::transfers::checks::held_parts;

/// Starts three sites and writes a batch on `c`, while the links in `cuts` from `c` to a site and a tree are cut.
/// `on_stall` is the setting of `t` on `a`.
async fn write_last_batch(seed: u64, cuts: &[(usize, &str)], on_stall: OnStall) -> World {
    let world = mesh(seed, 3, |world| {
        world.add_trees(&["u"]);
        world.sites[0].configure(|tree| tree.on_stall = on_stall);
    })
    .await;
    for (to, tree) in cuts {
        world.cut_tree(2, *to, tree);
    }
    write_batch(&world, "order").await;
    world
}

/// Writes `key` to `t` and `u` in one batch on `c`.
async fn write_batch(world: &World, key: &'static str) {
    let mut part = Batch::new();
    part.put(key, "v");
    cluster(world, 2).batch([("t", part.clone()), ("u", part)]).await.expect("written");
    sleep(SECOND).await;
}

/// Kills and retires `c`, and checks whether the survivors show the batch in `t` and `u`.
async fn retire_and_expect(mut world: World, expected: [bool; 2]) {
    world.sites[2].crash().await;
    retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
    if expected == [true, false] {
        for at in 0..2 {
            until(&world, "the batch is reported", || cluster(&world, at).has_problem(BATCH_INCOMPLETE))
                .await;
            world.kill_and_start(at).await;
            until(&world, "it is reported again", || cluster(&world, at).has_problem(BATCH_INCOMPLETE)).await;
            world.sites[at].stop().await;
            world.start(at).await;
            let site = cluster(&world, at);
            until(&world, "a restart accepts nothing", || site.has_problem(BATCH_INCOMPLETE)).await;
            site.backup("daily").await.expect("its name is new");
            site.backup("daily").await.expect_err("an earlier backup can help to undo the batch");
            site.accept_loss(None).await.expect("accepted");
        }
    }
    until(&world, "both survivors are healthy", || (0..2).all(|at| is_healthy(&world, at))).await;
    until(&world, "no tree is partially seeded", || {
        (0..2).all(|at| world.tree(at).partially_seeded().is_none())
    })
    .await;
    for at in 0..2 {
        let shown = ["t", "u"].map(|tree| world.tree_named(at, tree).get("order").is_some());
        assert_eq!(shown, expected, "on site {at}; {}", account(&world));
    }
}

#[test]
fn a_part_that_was_only_held_is_dropped_when_its_site_is_retired() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = write_last_batch(seed, &[(0, "u"), (1, "u")], OnStall::Wait).await;
            retire_and_expect(world, [false, false]).await;
        });
    }
}

#[test]
fn levelling_brings_all_parts_of_a_batch_that_one_survivor_has() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = write_last_batch(seed, &[(1, "u")], OnStall::Wait).await;
            retire_and_expect(world, [true, true]).await;
        });
    }
}

#[test]
fn levelling_finishes_although_a_survivor_shows_a_part_whose_partner_is_lost() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = write_last_batch(seed, &[(0, "u"), (1, "u")], OnStall::ApplyAfter).await;
            until(&world, "a shows one part", || world.tree(0).get("order").is_some()).await;
            assert!(world.tree(1).get("order").is_none(), "seed {seed}");
            retire_and_expect(world, [true, false]).await;
        });
    }
}

#[test]
fn a_part_that_was_applied_alone_is_reported_only_if_the_rest_cannot_arrive() {
    for does_rest_arrive in [false, true] {
        virtual_time(async {
            let mut world = write_last_batch(1, &[(0, "u"), (1, "u"), (1, "t")], OnStall::ApplyAfter).await;
            until(&world, "a shows one part", || world.tree(0).get("order").is_some()).await;
            sleep(SECOND).await;
            world.kill_and_start(0).await;
            sleep(2 * SECOND).await;
            assert!(!cluster(&world, 0).has_problem(BATCH_INCOMPLETE), "c can still send the rest");
            assert!(cluster(&world, 0).accept_loss(None).await.expect("nothing is lost yet").is_empty());
            if does_rest_arrive {
                world.heal_trees();
                until(&world, "a shows both parts", || world.tree_named(0, "u").get("order").is_some()).await;
            }
            world.sites[2].crash().await;
            cluster(&world, 0).seal_peer("c").await.expect("sealed");
            sleep(2 * SECOND).await;
            assert_eq!(cluster(&world, 0).has_problem(BATCH_INCOMPLETE), !does_rest_arrive);
        });
    }
}

#[test]
fn a_survivor_that_has_not_learned_of_a_readmission_holds_the_parts_that_the_returning_site_brings() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            world.add_trees(&["u", "v"]);
            world.sites[1].allow_meta_faults();
            world.start_all().await;
            sleep(2 * SECOND).await;
            write_batch(&world, "first").await;
            (0..2).for_each(|at| cut(&world, at, 2));
            write_batch(&world, "order").await;

            // The survivors agree about `t` and `u`. The retirement cannot finish, because they do not hear about `v`.
            let cut_between_survivors =
                |tree| [(0, 1), (1, 0)].map(|(from, to)| world.cut_tree(from, to, tree));
            cut_between_survivors("v");
            sleep(40 * SECOND).await;
            _ = cluster(&world, 0).retire_peers(&["c"], &RetireOptions::default()).await;
            sleep(5 * SECOND).await;
            assert_eq!(stage(&world, 1, "c"), Some(RetirementStage::Announced), "{}", account(&world));

            // `b` cannot store the readmission, and `a` can forward it only one part of the batch.
            let meta = world.sites[1].meta_faults().expect("allowed");
            meta.fail_next_commits(u64::MAX);
            cut_between_survivors("u");
            cluster(&world, 0).resume_peer("c").await.expect("readmitted");
            world.network.heal(world.sites[0].id(), world.sites[2].id());
            let shown = |at| ["t", "u"].map(|tree| world.tree_named(at, tree).get("order").is_some());
            until(&world, "a has the batch", || shown(0) == [true, true]).await;
            put(&world, 0, "depends on the batch").await;
            until(&world, "b gets a part", || held_parts(&cluster(&world, 1)) > 0 || shown(1)[0]).await;
            sleep(20 * SECOND).await;
            assert_eq!(stage(&world, 1, "c"), Some(RetirementStage::Announced), "{}", account(&world));
            assert_eq!(shown(1), [false, false], "{}", account(&world));

            meta.heal();
            world.heal_trees();
            world.network.heal_all();
            until(&world, "b has the batch", || shown(1) == [true, true]).await;
        });
    }
}

#[test]
fn an_incomplete_batch_that_is_inherited_through_a_seed_is_reported_once() {
    for does_rest_arrive in [false, true] {
        virtual_time(async {
            let mut world = write_last_batch(1, &[(0, "u"), (1, "u"), (1, "t")], OnStall::ApplyAfter).await;
            world.isolate(1);
            until(&world, "a shows one part", || world.tree(0).get("order").is_some()).await;
            if does_rest_arrive {
                world.heal_trees();
                until(&world, "a shows both parts", || world.tree_named(0, "u").get("order").is_some()).await;
            }
            world.sites[2].crash().await;
            for at in 0..2 {
                cluster(&world, at).seal_peer("c").await.expect("sealed");
            }
            for is_first in [true, false] {
                cluster(&world, 1).reseed("a", None).await.expect("requested");
                world.network.heal_all();
                sleep(60 * SECOND).await;
                world.kill_and_start(1).await;
                sleep(5 * SECOND).await;
                assert!(world.tree(1).get("order").is_some());
                assert_eq!(cluster(&world, 1).has_problem(BATCH_INCOMPLETE), is_first && !does_rest_arrive);
                cluster(&world, 1).accept_loss(None).await.expect("accepted");
            }
        });
    }
}
