//! Removed contributions are reaped, but only when that cannot bring them back.

use tidewire_cluster::config::Consistency;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::{Edit, contents, text};
use super::{
    SECOND, demand_everywhere, removed_contributions, reseed, started, three_sites, wait_until, write,
};

/// Makes `b` write `k`, and `c` remove that while it cannot reach `b`. Returns when `a` has had time to reap.
async fn remove_without_telling_b(seed: u64, addition: Edit, removal: Edit) -> World {
    let mut world = three_sites(seed).await;
    write(&world, 1, "k", addition).await;
    world.recover().await;
    world.network.cut(world.sites[1].id(), world.sites[2].id());
    // A relay tells `b` before the next pulse, for which reaping would wait.
    world.tree(0).reports().freshness().request();
    write(&world, 2, "k", removal).await;
    sleep(4 * SECOND).await;
    assert_eq!([0, 1].map(|at| text(&world.tree(at), "k").is_some()), [false, true], "seed {seed}");
    world
}

#[test]
fn a_removed_contribution_stays_until_its_site_knows() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = remove_without_telling_b(seed, Edit::Increment(5), Edit::Delete).await;
            if seed % 2 == 1 {
                world.tree(0).snapshot().await.expect("written");
                world.kill_and_start(0).await;
            }
            if seed % 4 >= 2 {
                // A later write of b proves nothing, because it does not depend on the removal.
                world.tree(1).put("other", "v").await.expect("written");
            }
            sleep(4 * SECOND).await;
            // The record carries b's total of 7. Without the removed 5, site a would show all of it.
            write(&world, 1, "k", Edit::Increment(2)).await;
            sleep(2 * SECOND).await;
            assert_eq!(text(&world.tree(0), "k").as_deref(), Some("2"), "seed {seed}");
            demand_everywhere(&mut world, "k", Some("2")).await;

            write(&world, 2, "k", Edit::Delete).await;
            demand_everywhere(&mut world, "k", None).await;
            world.tree(1).put("other", "b has seen the removal").await.expect("written");
            wait_until(&world, "all sites have reaped", || {
                (0..3).all(|at| removed_contributions(&world, at) == 0)
            })
            .await;
            write(&world, 1, "k", Edit::Increment(1)).await;
            demand_everywhere(&mut world, "k", Some("1")).await;
        });
    }
}

#[test]
fn a_removed_total_of_a_sealed_site_is_reaped() {
    virtual_time(async {
        let world = remove_without_telling_b(0, Edit::Increment(5), Edit::Delete).await;
        assert_eq!(removed_contributions(&world, 0), 1);
        world.isolate(1);
        for at in [0, 2] {
            world.network.break_links(world.sites[at].id(), world.sites[1].id());
            sleep(SECOND).await;
            world.sites[at].cluster().expect("it runs").seal_peer("b").await.expect("sealed");
        }
        let is_reaped = || [0, 2].map(|at| removed_contributions(&world, at)) == [0, 0];
        wait_until(&world, "the survivors have reaped", is_reaped).await;
    });
}

#[test]
fn a_seed_does_not_undo_a_removal_that_one_side_has_reaped() {
    for (taker, giver) in [(0, 1), (1, 0)] {
        virtual_time(async {
            let removal = Edit::Remove("x".to_owned());
            let mut world = remove_without_telling_b(0, Edit::Add("x".to_owned()), removal).await;
            assert_eq!(removed_contributions(&world, 0), 0, "a has reaped the member");
            reseed(&world, taker, giver).await;
            assert_eq!(contents(&world.tree(taker), "k"), [], "site {taker} after a seed from site {giver}");
            demand_everywhere(&mut world, "k", None).await;
        });
    }
}

#[test]
fn a_removal_is_kept_until_the_addition_that_it_removes_has_arrived() {
    virtual_time(async {
        let mut world = World::with_limits(0, 3, &forgetful());
        world.sites[0].configure(|tree| tree.consistency = Consistency::Eventual);
        let mut world = started(world).await;
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        write(&world, 1, "k", Edit::Add("x".to_owned())).await;
        sleep(SECOND).await;
        write(&world, 2, "k", Edit::Delete).await;
        sleep(5 * SECOND).await;
        assert_eq!(removed_contributions(&world, 0), 2, "a keeps the removed member and creation for b");
        demand_everywhere(&mut world, "k", None).await;
    });
}
