//! A site is lost after one part of its batch across trees has reached a survivor, and the other has not.

use tidewire::Batch;
use tidewire::config::OnStall;
use tidewire::retirement::RetireOptions;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, account, cluster, is_healthy, mesh, retire_completely, until};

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
    let mut part = Batch::new();
    part.put("order", "v");
    cluster(&world, 2).batch([("t", part.clone()), ("u", part)]).await.expect("written");
    sleep(SECOND).await;
    world
}

/// Kills and retires `c`, and checks whether the survivors show the batch in `t` and `u`.
async fn retire_and_expect(mut world: World, expected: [bool; 2]) {
    world.sites[2].crash().await;
    retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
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
