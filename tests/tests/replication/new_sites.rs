//! A site with a new data directory fills itself, and is not ready before it has.

use tidewire_cluster::Batch;
use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemFilter, ProblemQueries, Topology, World, seeds, virtual_time};
use tokio::time::sleep;

use super::survivors::{SECOND, has, reseeds, short_retention, within, write};

const LOST: usize = 2;
const NEW: usize = 3;

fn is_ready(world: &World, at: usize) -> bool {
    world.sites[at].cluster().expect("it runs").readiness(true).ready
}

fn demand_catching_up(world: &World, at: usize, cause: &str) {
    let problems = world.cluster(at).readiness(true).problems;
    let mut delays = problems.iter().filter(|problem| problem.is(problem_kinds::CATCHING_UP));
    assert!(
        delays.any(|delay| delay.description.contains(cause)),
        "seed {}: {cause:?} is not in {problems:?}",
        world.seed
    );
}

#[test]
fn a_new_site_is_ready_only_with_every_write_including_those_of_a_lost_site() {
    for seed in seeds(16) {
        let [is_trimmed, forwards, is_listed, is_sealed] = [1, 2, 4, 8].map(|bit| seed & bit != 0);
        virtual_time(async {
            let limits = if is_trimmed { short_retention() } else { Limits::tiny() };
            let mut world = if forwards {
                World::with_default_peers(seed, 4, &limits)
            } else {
                World::with_limits(seed, 4, &limits)
            };
            let lost = world.sites[LOST].id().clone();
            for at in 0..NEW {
                world.start(at).await;
            }
            // Without writes of their own, the survivors can serve the new site from their logs, and nothing waits.
            write(&world, LOST, "of the lost site", 60).await;
            if world.random.chance(0.5) {
                write(&world, 0, "of a survivor", 5).await;
            }
            sleep(2 * SECOND).await;
            world.sites[LOST].crash().await;
            sleep(8 * SECOND).await;

            if !is_listed && !is_sealed {
                world.sites[NEW].forget(&lost);
            }
            world.isolate(NEW);
            world.start(NEW).await;
            if is_sealed {
                world.sites[NEW].cluster().expect("it runs").seal_peer("c").await.expect("sealed");
            }
            sleep(SECOND).await;
            demand_catching_up(&world, NEW, "has not received tree t from a");
            if world.random.chance(0.5) {
                world.sites[NEW].crash().await;
                world.start(NEW).await;
                demand_catching_up(&world, NEW, "has not received tree t from a");
            }
            world.network.heal_all();
            for site in &world.sites[..LOST] {
                site.cluster().expect("it runs").restart_peer("d").await.expect("restarted");
            }
            let patience = if is_listed && !is_sealed { 40 } else { 10 };
            within(&world, patience, "the new site is ready", || is_ready(&world, NEW)).await;
            assert_eq!(world.tree(NEW).digest().digest, world.tree(0).digest().digest, "seed {seed}");
            assert!(reseeds(&world, NEW) <= 2, "seed {seed}: at most one seed from each peer");
            write(&world, 0, "later", 1).await;
            within(&world, 5, "it keeps replicating", || has(&world, NEW, "later 0")).await;
        });
    }
}

#[test]
fn sites_that_start_empty_together_are_ready_at_once_in_every_topology() {
    for (seed, topology) in (0..).zip(Topology::ALL) {
        virtual_time(async {
            let mut world = World::of_topology(seed, topology);
            world.start_all().await;
            let all_are_ready = || (0..world.sites.len()).all(|at| is_ready(&world, at));
            within(&world, 3, &format!("{topology:?} is ready"), all_are_ready).await;
            assert_eq!(world.cluster(0).problems(), [], "{topology:?}");
        });
    }
}

#[test]
fn an_unreachable_peer_keeps_a_new_site_unready_for_30_s_and_then_only_degrades_it() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        world.start(0).await;
        sleep(29 * SECOND).await;
        demand_catching_up(&world, 0, "b is not connected");
        within(&world, 3, "a stops waiting", || is_ready(&world, 0)).await;
        world.sites[0].crash().await;
        world.start(0).await;
        assert!(is_ready(&world, 0), "a site that has been ready stays ready");
        world.cluster(0).demand_problem(
            ProblemFilter::of(problem_kinds::NEVER_CAUGHT_UP, ProblemSubject::site().peer("b")),
            &[],
        );

        world.start(1).await;
        sleep(3 * SECOND).await;
        world.sites[1].crash().await;
        world.sites[0].crash().await;
        world.start(0).await;
        let status = world.sites[0].cluster().expect("it runs").status();
        assert!(is_ready(&world, 0) && status.health.state == HealthState::Ok, "{:?}", status.health);
    });
}

#[test]
fn a_peer_that_refuses_a_new_site_keeps_it_unready() {
    virtual_time(async {
        let mut world = World::with_default_peers(2, 2, &Limits::tiny());
        let new = world.sites[1].id().clone();
        world.sites[0].alone();
        world.start_all().await;
        assert!(is_ready(&world, 0), "a site without peers has nothing to wait for");
        write(&world, 0, "key", 1).await;
        sleep(90 * SECOND).await;
        demand_catching_up(&world, 1, "b is not a peer of a");

        world.sites[0].connect(&new);
        world.sites[0].join().await;
        assert!(is_ready(&world, 0), "a site that has been ready stays ready");
        within(&world, 5, "b is ready", || is_ready(&world, 1)).await;
        assert!(has(&world, 1, "key 0"));
    });
}

#[test]
fn a_new_site_does_not_wait_for_writes_that_a_peer_has_lost_in_a_restore() {
    virtual_time(async {
        let mut world = World::with_default_peers(3, 2, &Limits::tiny());
        let new = world.sites[1].id().clone();
        world.add_trees(&["u"]);
        world.sites[0].alone();
        world.start(0).await;
        write(&world, 0, "kept", 1).await;
        let backup = world.sites[0].take_backup().await.expect("backed up");
        let mut part = Batch::new();
        part.put("lost", "1");
        let parts = [("t", part.clone()), ("u", part)];
        world.cluster(0).batch(parts).await.expect("written");

        // The new site hears of the batch, but gets only one of its parts.
        world.cut_tree(0, 1, "u");
        world.sites[0].connect(&new);
        world.sites[0].join().await;
        world.start(1).await;
        sleep(5 * SECOND).await;
        demand_catching_up(&world, 1, "1 record behind a in tree t");

        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.heal_trees();
        world.start(0).await;
        within(&world, 20, "both sites are ready", || is_ready(&world, 0) && is_ready(&world, 1)).await;
        assert!(has(&world, 1, "kept 0") && !has(&world, 1, "lost"), "{}", world.account());
        assert_eq!(world.cluster(1).problems(), []);
    });
}
