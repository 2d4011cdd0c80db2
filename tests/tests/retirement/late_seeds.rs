//! A reseed brings the writes of a sealed site although they are older than removed tombstones, and restores no deleted
//! key.

use std::time::Duration;

use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::problem_kinds;
use tidewire_core::limits::Limits;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{
    SECOND, accepting_loss, account, cluster, count, cut, is_healthy, put, retire_completely, until,
};

/// Starts a mesh that does not forward, and that removes tombstones as soon as it can.
pub(super) async fn reaping_mesh(seed: u64, sites: usize) -> World {
    let limits =
        Limits { gc_floor: SECOND, gc_ceiling: SECOND, reap_after: Duration::ZERO, ..Limits::tiny() };
    let mut world = World::with_limits(seed, sites, &limits);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// Writes `lost/kept` and `lost/deleted` on `c`. Then another site, which does not get them, deletes the second key.
pub(super) async fn write_and_delete(world: &World, deleter: usize) {
    put(world, 2, "lost/kept").await;
    put(world, 2, "lost/deleted").await;
    sleep(5 * SECOND).await;
    world.tree(deleter).delete("lost/deleted").await.expect("deleted");
}

pub(super) async fn until_reaped(world: &World, at: usize) {
    until(world, "the tombstone is removed", || world.tree(at).size().graves.total() == 0).await;
}

/// Seals `c` on `b` while `a`, which has more of its writes, cannot be reached.
async fn seal_early(world: &World) {
    cut(world, 0, 1);
    sleep(40 * SECOND).await;
    cluster(world, 1).seal_peer("c").await.expect("sealed");
    world.network.heal(world.sites[0].id(), world.sites[1].id());
}

pub(super) fn demand_only_the_kept_key(world: &World, at: usize) {
    let has_kept = world.tree(at).get("lost/kept").is_some();
    assert!(has_kept && count(world, at, "lost/") == 1, "on site {at}; {}", account(world));
}

#[test]
fn a_site_that_sealed_too_early_reports_the_missing_writes_until_it_is_reseeded() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 3).await;
            cut(&world, 1, 2);
            write_and_delete(&world, 1).await;
            world.sites[2].crash().await;
            seal_early(&world).await;
            let report = || cluster(&world, 1).problem_text(problem_kinds::WRITES_MISSING);
            until(&world, "b reports the gap", || report().contains("a has 2 writes of the sealed site c"))
                .await;

            cluster(&world, 1).reseed("a", None).await.expect("requested");
            until(&world, "b takes the seed", || world.tree(1).seed_wish().is_none()).await;
            sleep(60 * SECOND).await;
            demand_only_the_kept_key(&world, 1);
            assert_eq!(report(), "", "seed {seed}");
        });
    }
}

#[test]
fn after_accepting_loss_a_site_that_sealed_too_early_names_a_reseed_that_works() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 3).await;
            cut(&world, 1, 2);
            write_and_delete(&world, 1).await;
            world.sites[2].crash().await;
            seal_early(&world).await;
            until_reaped(&world, 1).await;
            retire_completely(&world, 0, &["c"], &accepting_loss()).await;
            let advice =
                "b lacks 2 writes of c that a has; it has sealed c earlier, so run `tidewire peers reseed a";
            until(&world, "b reports the gap", || {
                cluster(&world, 1).problem_text(problem_kinds::RETIRED_WRITES_NEED_SEED).contains(advice)
            })
            .await;

            cluster(&world, 1).reseed("a", None).await.expect("requested");
            until(&world, "both are healthy", || (0..2).all(|at| is_healthy(&world, at))).await;
            (0..2).for_each(|at| demand_only_the_kept_key(&world, at));
        });
    }
}

#[test]
fn a_seed_from_a_peer_that_lacks_a_reaped_delete_is_refused_until_that_peer_has_caught_up() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 4).await;
            for (one, other) in [(1, 2), (3, 2), (3, 0)] {
                cut(&world, one, other);
            }
            write_and_delete(&world, 3).await;
            world.sites[2].crash().await;
            seal_early(&world).await;
            until_reaped(&world, 1).await;
            cluster(&world, 1).reseed("a", None).await.expect("requested");
            until(&world, "b refuses the seed", || {
                cluster(&world, 0).problem_text(ProblemFilter::link("b")).contains("(reaped)")
            })
            .await;
            assert_eq!(count(&world, 1, "lost/"), 0);

            world.network.heal_all();
            until(&world, "b takes the seed", || world.tree(1).seed_wish().is_none()).await;
            sleep(SECOND).await;
            demand_only_the_kept_key(&world, 1);
        });
    }
}

#[test]
fn a_seed_is_accepted_if_its_sender_lacks_only_writes_that_are_older_than_its_stale_rows() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 4).await;
            for (one, other) in [(1, 2), (3, 2), (3, 0)] {
                cut(&world, one, other);
            }
            put(&world, 3, "only on b").await;
            sleep(SECOND).await;
            world.sites[3].crash().await;
            write_and_delete(&world, 0).await;
            world.sites[2].crash().await;
            seal_early(&world).await;
            cluster(&world, 1).seal_peer("d").await.expect("sealed");
            until_reaped(&world, 1).await;
            assert_eq!((count(&world, 0, "only on b"), count(&world, 1, "lost/")), (0, 0));

            cluster(&world, 1).reseed("a", None).await.expect("requested");
            until(&world, "b takes the seed", || world.tree(1).seed_wish().is_none()).await;
            sleep(SECOND).await;
            demand_only_the_kept_key(&world, 1);
            assert_eq!(count(&world, 1, "only on b"), 1);
        });
    }
}

#[test]
fn a_reseed_from_a_readmitted_site_recovers_its_stale_dead_letters() {
    for seed in seeds(1) {
        virtual_time(async {
            let world = reaping_mesh(seed, 3).await;
            (0..2).for_each(|at| cut(&world, at, 2));
            write_and_delete(&world, 0).await;
            retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
            until_reaped(&world, 0).await;
            world.network.heal_all();
            cluster(&world, 0).resume_peer("c").await.expect("readmitted");
            let a = world.tree(0);
            until(&world, "the writes arrive", || a.dead_letters().len() == 2).await;
            assert!(a.progress().reaped >= a.dead_letters()[0].hlc);
            cluster(&world, 0).demand_problem(problem_kinds::DEAD_LETTERS, &["peers reseed"]);

            cluster(&world, 0).reseed("c", None).await.expect("requested");
            until(&world, "a has the value", || a.get("lost/kept").is_some()).await;
            for letter in a.dead_letters() {
                if a.replay_letter(letter.dot()).await.is_err() {
                    a.drop_letter(letter.dot()).await.expect("dropped");
                }
            }
            until(&world, "a is healthy", || is_healthy(&world, 0)).await;
            [0, 2].into_iter().for_each(|at| demand_only_the_kept_key(&world, at));
        });
    }
}

#[test]
fn a_site_that_was_off_during_a_replacement_gets_the_last_writes_of_the_lost_site_in_a_seed() {
    for seed in seeds(1) {
        virtual_time(async {
            let limits =
                Limits { gc_floor: SECOND, gc_ceiling: SECOND, reap_after: Duration::ZERO, ..Limits::tiny() };
            let mut world = World::with_default_peers(seed, 4, &limits);
            let replacement = world.sites[3].id().clone();
            world.sites.iter_mut().for_each(|site| site.forget(&replacement));
            for at in 0..3 {
                world.start(at).await;
            }
            put(&world, 0, "deleted").await;
            world.tree(0).delete("deleted").await.expect("deleted");
            until_reaped(&world, 0).await;
            world.tree(0).snapshot().await.expect("stored");
            world.sites[0].stop().await;

            // `b` gets the last write of `c` in a seed, so it cannot forward it from its log.
            cut(&world, 1, 2);
            put(&world, 2, "lost/kept").await;
            cluster(&world, 1).reseed("c", None).await.expect("requested");
            sleep(40 * SECOND).await;
            world.network.heal_all();
            until(&world, "b is seeded", || world.tree(1).seed_wish().is_none()).await;
            world.sites[2].crash().await;

            (0..2).for_each(|at| world.sites[at].connect(&replacement));
            world.sites[1].stop().await;
            for at in [1, 3] {
                world.start(at).await;
            }
            until(&world, "d is seeded", || count(&world, 3, "lost/") == 1).await;
            put(&world, 3, "new").await;
            until(&world, "b has the write of d", || count(&world, 1, "new") == 1).await;
            // `a` has removed a tombstone, and can apply no write of `d` before it has those of `c`.
            world.start(0).await;
            until(&world, "a catches up", || count(&world, 0, "lost/") + count(&world, 0, "new") == 2).await;
        });
    }
}
