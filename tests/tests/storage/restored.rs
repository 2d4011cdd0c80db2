//! A site that was restored from a backup takes no writes until its peers have given back what the copy lacks.

use std::time::Duration;

use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::{Forward, TreeConfig};
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

fn refusal(world: &World) -> Option<String> {
    let problems = world.cluster(0).readiness(true).problems;
    problems.iter().find(|problem| problem.is(problem_kinds::RESTORING)).map(ToString::to_string)
}

/// A site whose last writes are at its peers alone, as `restore` leaves it.
async fn restored(seed: u64) -> World {
    let mut world = World::new(seed, 3);
    world.start_all().await;
    let tree = world.sites[0].tree().expect("it runs");
    for number in 0..20 {
        tree.put(format!("before {number}"), "1").await.expect("written");
    }
    let backup = world.sites[0].backup();
    for number in 0..20 {
        tree.put(format!("after {number}"), "1").await.expect("written");
    }
    tree.delete("before 3").await.expect("written");
    world.demand_convergence(60 * SECOND).await;
    drop(tree);
    world.sites[0].crash().await;
    backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
    world.sites[0].restore(backup);
    world
}

#[test]
fn a_restored_site_writes_nothing_before_its_peers_have_given_back_what_it_lacks() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = restored(seed).await;
            world.isolate(0);
            world.start(0).await;
            sleep(20 * SECOND).await;
            let tree = world.sites[0].tree().expect("it runs");
            let refused = tree.put("new", "1").await.expect_err("nobody was heard");
            assert!(
                refused.kind() == ErrorKind::Unavailable && refused.to_string().contains("restored"),
                "{refused}"
            );
            assert!(
                refusal(&world).is_some_and(|reason| reason.contains("has not heard from b")),
                "{:?}",
                refusal(&world)
            );

            world.network.heal_all();
            let mut tries = 0;
            while tree.put("new", "1").await.is_err() {
                tries += 1;
                assert!(tries < 600, "seed {seed}: {:?}: {}", refusal(&world), world.account());
                sleep(SECOND / 5).await;
            }
            assert!(
                (0..20).all(|number| tree.get(format!("after {number}")).is_some())
                    && tree.get("before 3").is_none()
            );
            assert!(refusal(&world).is_none());
            drop(tree);
            world.demand_convergence(60 * SECOND).await;
            // It has caught up for good.
            world.sites[0].stop().await;
            world.isolate(0);
            world.start(0).await;
            world.sites[0].tree().expect("it runs").put("later", "1").await.expect("written");
        });
    }
}

#[test]
fn a_restored_site_waits_for_no_peer_that_has_no_such_tree() {
    virtual_time(async {
        let mut world = World::new(9, 2);
        world.start_all().await;
        let own = TreeConfig::new("own");
        world.sites[0].cluster().expect("it runs").create_tree(own).await.expect("created");
        world.demand_convergence(60 * SECOND).await;
        let backup = world.sites[0].backup();
        world.sites[0].crash().await;
        backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
        world.sites[0].restore(backup);
        world.isolate(0);
        world.start(0).await;
        let tree = world.sites[0].cluster().expect("it runs").tree("own").await.expect("it is there");
        sleep(20 * SECOND).await;
        assert!(tree.put("new", "1").await.is_err(), "b was not heard");
        world.network.heal_all();
        sleep(60 * SECOND).await;
        tree.put("new", "1").await.expect("b has nothing of it");
        world.sites[0].tree().expect("it runs").put("new", "1").await.expect("b was heard");
    });
}

#[test]
fn a_restored_site_waits_for_no_peer_that_is_sealed_out() {
    virtual_time(async {
        let mut world = restored(7).await;
        world.sites[1].stop().await;
        world.start(0).await;
        sleep(60 * SECOND).await;
        let tree = world.sites[0].tree().expect("it runs");
        assert!(tree.put("new", "1").await.is_err(), "b was not heard");
        assert!(tree.get("after 7").is_some(), "c has given it back");
        world.sites[0].cluster().expect("it runs").seal_peer("b").await.expect("sealed");
        sleep(5 * SECOND).await;
        tree.put("new", "1").await.expect("nobody else is waited for");
    });
}

/// Crashes a site and puts a backup in its place, as `tidewire restore` does.
async fn crash_and_restore(world: &mut World, at: usize, backup: (MemDisk, MemMeta)) {
    world.sites[at].crash().await;
    backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
    world.sites[at].restore(backup);
}

async fn put(world: &World, at: usize, key: &str) {
    world.sites[at].tree().expect("it runs").put(key.to_owned(), "1").await.expect("written");
}

fn has(world: &World, at: usize, key: &str) -> bool {
    world.sites[at].tree().expect("it runs").get(key).is_some()
}

/// Checks that every site accepts writes within two minutes, and that all of them then have `keys`.
async fn demand_recovery(world: &mut World, keys: &[&str]) {
    for at in 0..world.sites.len() {
        let (tree, mut tries) = (world.sites[at].tree().expect("it runs"), 0);
        while let Err(error) = tree.put(format!("new {at}"), "1").await {
            tries += 1;
            assert!(tries < 600, "{error}: {}", world.account());
            sleep(SECOND / 5).await;
        }
    }
    world.demand_convergence(120 * SECOND).await;
    for key in keys {
        assert!((0..world.sites.len()).all(|at| has(world, at, key)), "{key} is lost: {}", world.account());
    }
}

#[test]
fn a_lagging_peer_of_a_restored_site_still_gets_the_writes_that_the_backup_lacks() {
    for (seed, reseeds) in seeds(1).flat_map(|seed| [(seed, false), (seed, true)]) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            let [a, b] = [0, 1].map(|at| world.sites[at].id().clone());
            world.start_all().await;
            put(&world, 0, "before").await;
            world.demand_convergence(60 * SECOND).await;
            let backup = world.sites[0].backup();
            world.isolate(1);
            put(&world, 0, "after").await;
            let after = world.sites[0].tree().expect("it runs").stability().last_local_version();
            sleep(2 * SECOND).await;
            assert!(has(&world, 2, "after") && !has(&world, 1, "after"));

            crash_and_restore(&mut world, 0, backup).await;
            world.isolate(2);
            world.network.heal(&a, &b);
            world.start(0).await;
            if reseeds {
                world.sites[1].cluster().expect("it runs").reseed("a", None).await.expect("requested");
            }
            sleep(30 * SECOND).await;
            let lagging = world.sites[1].tree().expect("it runs");
            assert!(lagging.seed_wish().is_none(), "a did not seed b: {}", world.account());
            let closed = lagging.progress().frontier.get(after.origin);
            assert!(closed < after.hlc, "b counts on having every write of a up to {closed}");
            drop(lagging);

            world.network.heal_all();
            demand_recovery(&mut world, &["before", "after"]).await;
        });
    }
}

#[test]
fn a_restored_site_waits_for_its_writes_that_a_peer_has_received_but_not_applied() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            let [a, c] = [0, 2].map(|at| world.sites[at].id().clone());
            world.start_all().await;
            put(&world, 0, "before").await;
            world.demand_convergence(60 * SECOND).await;
            let backup = world.sites[0].backup();
            world.sites[1].cluster().expect("it runs").pause_peer("c").await.expect("paused");
            sleep(2 * SECOND).await;
            put(&world, 2, "cause").await;
            sleep(2 * SECOND).await;
            world.network.cut(&a, &c);
            put(&world, 0, "effect").await;
            sleep(2 * SECOND).await;
            assert!(has(&world, 0, "cause") && !has(&world, 1, "effect") && !has(&world, 2, "effect"));

            crash_and_restore(&mut world, 0, backup).await;
            world.network.heal_all();
            world.start(0).await;
            sleep(20 * SECOND).await;
            let reason = refusal(&world).unwrap_or_default();
            assert!(reason.contains("has not applied them yet"), "{reason:?}: {}", world.account());

            world.sites[1].cluster().expect("it runs").resume_peer("c").await.expect("resumed");
            demand_recovery(&mut world, &["before", "cause", "effect"]).await;
        });
    }
}

#[test]
fn a_restored_relay_forwards_the_writes_that_its_own_lost_writes_wait_for() {
    for (seed, on_demand) in seeds(1).flat_map(|seed| [(seed, false), (seed, true)]) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            let [a, b, c] = [0, 1, 2].map(|at| world.sites[at].id().clone());
            world.sites[0].link(&b, true, false);
            world.start_all().await;
            put(&world, 0, "before").await;
            world.demand_convergence(60 * SECOND).await;
            let backup = world.sites[0].backup();
            world.network.cut(&b, &c);
            put(&world, 2, "cause").await;
            sleep(2 * SECOND).await;
            world.network.cut(&a, &c);
            put(&world, 0, "effect").await;
            sleep(2 * SECOND).await;
            assert!(has(&world, 0, "cause") && !has(&world, 1, "effect") && !has(&world, 2, "effect"));

            // Only b has the effect, and it can get the cause only from a, which now forwards.
            crash_and_restore(&mut world, 0, backup).await;
            world.sites[0].link(&b, true, if on_demand { Forward::OnDemand } else { Forward::Always });
            world.network.heal(&a, &c);
            world.start(0).await;
            let deadline = Instant::now() + 120 * SECOND;
            while refusal(&world).is_some() {
                assert!(Instant::now() < deadline, "{:?}: {}", refusal(&world), world.account());
                sleep(SECOND / 10).await;
            }
            assert!(has(&world, 0, "effect"), "a accepts writes too early: {}", world.account());

            world.network.heal_all();
            demand_recovery(&mut world, &["before", "cause", "effect"]).await;
        });
    }
}

#[test]
fn sites_that_are_all_restored_do_not_wait_for_each_other_forever() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            world.start_all().await;
            let mut backups = Vec::new();
            for round in 0..3 {
                for at in 0..3 {
                    put(&world, at, &format!("{round} from {at}")).await;
                }
                world.demand_convergence(60 * SECOND).await;
                backups.push(world.sites[round].backup());
            }
            for (at, backup) in backups.into_iter().enumerate() {
                crash_and_restore(&mut world, at, backup).await;
            }
            world.start_all().await;
            demand_recovery(&mut world, &["0 from 0", "1 from 0", "2 from 0", "2 from 1", "2 from 2"]).await;
        });
    }
}

#[test]
fn a_restored_site_that_is_the_only_one_with_data_fills_its_peers() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::tiny());
            world.start(0).await;
            put(&world, 0, "before").await;
            let backup = world.sites[0].backup();
            crash_and_restore(&mut world, 0, backup).await;
            world.start_all().await;
            demand_recovery(&mut world, &["before"]).await;
        });
    }
}
