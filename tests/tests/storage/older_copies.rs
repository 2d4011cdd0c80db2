//! A site that accepted writes on an older copy of its data is detected, and repairs itself with a seed.

use std::path::Path;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::{DiskOperation, read_whole, write_atomically};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_core::tree::Batch;
use tidewire_tests::{ProblemQueries, World, forgetful, seeds, values, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(120);

/// Writes batches, concurrent puts that share a block, deletes and stream items.
async fn write_on_the_copy(tree: &Tree, random: &Random) {
    let key = |number: u64| format!("copy-{number:02}");
    for round in 0..1 + random.below(4) {
        let (first, value) = (random.below(20), round.to_string());
        let mut batch = Batch::new();
        for number in first..first + 8 {
            batch.put(key(number), value.clone());
        }
        tree.commit(batch).await.expect("written");
        match random.below(4) {
            0 => _ = tree.delete_range(key(first + 2), key(first + 5)).await.expect("deleted"),
            1 => _ = tree.stream("mail").append(value).await.expect("appended"),
            2 => _ = tree.delete(key(first)).await.expect("deleted"),
            _ => {
                let puts = (0..6).map(|number| tree.put(key(number), value.clone()));
                futures::future::try_join_all(puts).await.expect("written");
            }
        }
    }
}

#[test]
fn a_reseed_joins_the_lost_writes_and_those_of_the_copy() {
    for seed in seeds(12) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            world.demand_convergence(PATIENCE).await;
            world.sites[0].tree().expect("it runs").stream("mail").append("first").await.expect("appended");
            world.demand_convergence(PATIENCE).await;
            let older = world.sites[0].backup();
            let original = world.sites[0].tree().expect("it runs");
            for number in 0..1 + world.random.below(6) {
                original.put(format!("lost-{number}"), "v").await.expect("written");
            }
            let mut expected = values(&original);
            world.demand_convergence(PATIENCE).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.isolate(0);
            world.start(0).await;
            let copy = world.sites[0].tree().expect("it runs");
            write_on_the_copy(&copy, &world.random).await;
            expected.extend(values(&copy));
            world.network.heal_all();
            world.sites[0].cluster().expect("it runs").reseed("b", None).await.expect("requested");
            world.demand_convergence(PATIENCE).await;
            assert_eq!(values(&copy), expected, "seed {seed}");
        });
    }
}

/// Returns running sites that keep their logs for 2 s, and that all have the key `shared` from `a`.
async fn short_logs(seed: u64, sites: usize) -> World {
    let mut world = World::with_limits(seed, sites, &Limits { wal_retention: 2 * SECOND, ..forgetful() });
    world.start_all().await;
    world.tree(0).put("shared", "v").await.expect("written");
    world.demand_convergence(PATIENCE).await;
    world
}

/// Writes `count` keys at `a`.
async fn write_keys(world: &World, prefix: &str, count: u64) {
    for number in 0..count {
        world.tree(0).put(format!("{prefix}-{number}"), "v").await.expect("written");
    }
}

/// Writes at `a` until its log no longer has any of its current records.
async fn trim_log(world: &World) {
    let end = world.tree(0).bounds().next;
    for _ in 0..5 {
        world.outlast_the_logs(0).await;
        if world.tree(0).bounds().first >= end {
            return;
        }
    }
    assert!(world.tree(0).bounds().first >= end, "seed {}: the log was not trimmed", world.seed);
}

/// Lets `a` reach `b`, and checks that `a` reports the older copy.
async fn demand_detection(world: &World) {
    world.network.heal_all();
    let is_reported = || world.cluster(0).has_problem(problem_kinds::LOG_WENT_BACK);
    world.eventually(40 * SECOND, SECOND / 100, "a reports the older copy", is_reported).await;
}

/// Lets `a` reach `b`, and checks that both end up with the keys of both without a command.
async fn demand_repair(world: &mut World) {
    let mut expected = values(&world.tree(1));
    expected.extend(values(&world.tree(0)));
    demand_detection(world).await;
    world.demand_convergence(PATIENCE).await;
    let found = values(&world.tree(1));
    let lost = expected.iter().filter(|(key, value)| found.get(*key) != Some(*value));
    let lost: Vec<_> = lost.map(|(key, _)| String::from_utf8_lossy(key)).collect();
    assert!(lost.is_empty(), "seed {}: lost {lost:?}", world.seed);
}

#[test]
fn f55_a_copy_that_trims_its_log_before_it_connects_is_detected() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = short_logs(seed, 2).await;
            let older = world.sites[0].backup();
            sleep(5 * SECOND).await;
            write_keys(&world, "lost", 1 + world.random.below(6)).await;
            world.demand_convergence(PATIENCE).await;
            sleep(2 * SECOND).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            // With a slow clock, the first writes on the copy are older than the lost ones.
            world.sites[0].clock.set_offset(if seed % 2 == 0 { 0 } else { -6_000 });
            world.isolate(0);
            world.start(0).await;
            write_keys(&world, "copy", 40).await;
            if seed % 4 >= 2 {
                world.kill_and_start(0).await;
            }
            trim_log(&world).await;
            demand_repair(&mut world).await;
        });
    }
}

#[test]
fn f55_a_trimmed_copy_is_repaired_after_it_has_reached_a_peer_without_the_lost_writes() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = short_logs(seed, 3).await;
            let [a, c] = [0, 2].map(|at| world.sites[at].id().clone());
            let older = world.sites[0].backup();
            world.isolate(2);
            write_keys(&world, "lost", 3).await;
            world.tree(0).delete("shared").await.expect("deleted");
            sleep(5 * SECOND).await;
            assert!(world.tree(1).get("lost-2").is_some());
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.isolate(1);
            world.network.heal(&a, &c);
            world.start(0).await;
            write_keys(&world, "copy", 40).await;
            trim_log(&world).await;
            assert!(world.tree(2).get("copy-39").is_some(), "seed {seed}: {}", world.account());
            world.kill_and_start(0).await;
            demand_detection(&world).await;
            world.demand_convergence(PATIENCE).await;
            let lagging = world.tree(2);
            let counts =
                [&b"lost"[..], b"copy", b"shared"].map(|prefix| lagging.scan(prefix, None, 100).len());
            assert_eq!(counts, [3, 40, 0], "seed {seed}");
        });
    }
}

#[test]
fn f03_writes_of_a_copy_below_a_closed_timestamp_are_detected_and_repeated() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = short_logs(seed, 2).await;
            let older = world.sites[0].backup();
            // The copy lacks no write, but the original closes this period at `b`.
            sleep(20 * SECOND).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.sites[0].clock.set_offset(-19_000);
            world.isolate(0);
            world.start(0).await;
            write_keys(&world, "copy", 1 + world.random.below(6)).await;
            if seed % 2 == 1 {
                trim_log(&world).await;
            }
            demand_repair(&mut world).await;
        });
    }
}

#[test]
fn one_reseed_repairs_a_copy_although_another_peer_is_complete_up_to_a_later_time() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = short_logs(seed, 3).await;
            let older = world.sites[0].backup();
            write_keys(&world, "lost", 1).await;
            world.demand_convergence(PATIENCE).await;
            world.isolate(1);
            sleep(20 * SECOND).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.sites[0].clock.set_offset(-10_000);
            world.isolate(0);
            world.start(0).await;
            // These writes are backdated for `c`, but not for `b`.
            write_keys(&world, "copy", 8).await;
            demand_repair(&mut world).await;
        });
    }
}

#[test]
fn a_site_that_restarts_and_trims_its_log_while_it_is_cut_off_is_not_taken_for_a_copy() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            for round in 0..2 {
                world.kill_and_start(0).await;
                write_keys(&world, &format!("sent-{round}"), world.random.below(20)).await;
                sleep(Duration::from_millis(world.random.below(2_000))).await;
                world.isolate(0);
                write_keys(&world, &format!("unsent-{round}"), world.random.below(20)).await;
                world.kill_and_start(0).await;
                trim_log(&world).await;
                world.recover().await;
            }
        });
    }
}

#[test]
fn a_run_history_that_could_not_be_stored_is_stored_after_the_next_trim() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        write_keys(&world, "first", 1).await;
        world.kill_and_start(0).await;
        write_keys(&world, "second", 1).await;
        let path = Path::new("/data/a/trees/t/snapshots/18446744073709551615.snap.tmp");
        let stored = || read_whole(world.sites[0].disk(), path).expect("readable");
        let (tree, before) = (world.tree(0), stored());
        world.sites[0].faults.fail_all(DiskOperation::Rename);
        tree.history().record_start().await.expect("the tree continues");
        assert_eq!(stored(), before);
        world.sites[0].faults.heal();
        tree.trim(tree.bounds().first).await.expect("trimmed");
        assert_ne!(stored(), before);
    });
}

#[test]
fn a_peer_that_a_damaged_run_history_cannot_vouch_for_is_reported() {
    for (is_damaged, is_behind) in [(true, true), (true, false), (false, true)] {
        virtual_time(async {
            let mut world = short_logs(1, 2).await;
            world.isolate(0);
            if is_behind {
                write_keys(&world, "unsent", 3).await;
                trim_log(&world).await;
            }
            world.kill_and_start(0).await;
            if is_damaged {
                let path = Path::new("/data/a/trees/t/snapshots/18446744073709551615.snap.tmp");
                write_atomically(world.sites[0].disk(), path, b"damaged").expect("written");
            }
            // The second start finds an intact file again.
            world.kill_and_start(0).await;
            world.kill_and_start(0).await;
            world.network.heal_all();
            sleep(40 * SECOND).await;
            assert_eq!(world.cluster(0).has_problem(problem_kinds::KEYS_DIFFER), is_damaged && is_behind);
        });
    }
}
