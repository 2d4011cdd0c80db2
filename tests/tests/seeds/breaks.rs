//! A seed survives every kind of break, and its stored part is removed once it cannot resume.

use std::path::Path;

use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::Disk;
use tidewire_core::limits::Limits;
use tidewire_core::tree::SeedWish;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{BREAKS, Break, RECEIVER, SECOND, SENDER, Totals, interrupt, noise, slow_down, staged, until};

const SMALL: usize = 256 * 1024;

/// Starts a seed of `size` bytes. Chunks and the window have the proportions that the defaults have to a gigabyte.
async fn begin_seed(sites: usize, size: usize) -> World {
    let limits = Limits {
        snapshot_chunk_bytes: (size / 4096).max(256),
        snapshot_bytes_per_second: 1 << 30,
        ..Limits::default()
    };
    let mut world = World::with_limits(1, sites, &limits);
    slow_down(&world, size / 128);
    world.isolate(RECEIVER);
    world.start_all().await;
    let value_bytes = (size / 1024).min(64 * 1024);
    for number in 0..size / value_bytes {
        world.tree(SENDER).put(format!("key {number:06}"), noise(&world, value_bytes)).await.unwrap();
    }
    world.cluster(RECEIVER).reseed("a", None).await.unwrap();
    world.network.heal_all();
    world
}

/// `TIDEWIRE_ACCEPTANCE=full` runs this with a gigabyte, and `TIDEWIRE_SEED_BYTES` with any size.
#[test]
fn a_seed_that_is_cut_ten_times_sends_at_most_a_fifth_more() {
    let is_full = std::env::var("TIDEWIRE_ACCEPTANCE").is_ok_and(|size| size == "full");
    let chosen =
        std::env::var("TIDEWIRE_SEED_BYTES").ok().map(|bytes| bytes.parse().expect("a number of bytes"));
    let size: usize = chosen.unwrap_or(if is_full { 1_000_000_000 } else { 2_000_000 });
    virtual_time(async {
        let (mut world, mut totals) = (begin_seed(2, size).await, Totals::default());
        for (tenth, kind) in (1..=10).zip(BREAKS.into_iter().cycle()) {
            let goal = size as u64 * tenth / 11;
            until(&world, &format!("{goal} bytes are stored"), || staged(&world) >= goal).await;
            interrupt(&mut world, kind, &mut totals).await;
        }
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        world.demand_convergence(120 * SECOND).await;
        totals.add_run(&world);
        println!("a seed of {size} bytes: {totals:?}");
        assert!(totals.resumed >= 10, "{totals:?}");
        assert!((size as u64 * 99 / 100..=size as u64 * 12 / 10).contains(&totals.sent_bytes), "{totals:?}");
        assert_eq!(world.sites[RECEIVER].counter("tidewire_seed_staged_bytes"), 0);
    });
}

#[test]
fn an_interrupted_seed_is_shown_and_is_discarded_with_its_sender() {
    virtual_time(async {
        let world = begin_seed(2, SMALL).await;
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        world.isolate(RECEIVER);
        sleep(35 * SECOND).await;
        let bytes = staged(&world);
        world
            .cluster(RECEIVER)
            .demand_problem(problem_kinds::RESEEDING, &[&format!("{bytes} bytes from a are stored")]);
        assert_eq!(world.sites[RECEIVER].counter("tidewire_seed_staged_bytes"), bytes);

        world.network.heal_all();
        let says_resumed = || {
            let links = world.cluster(SENDER).status().peers;
            links
                .iter()
                .flat_map(|link| &link.reason)
                .any(|reason| reason.contains(&format!("resumed at {bytes}")))
        };
        until(&world, "the sender says that it has resumed", says_resumed).await;
        world.isolate(RECEIVER);
        sleep(35 * SECOND).await;
        assert!(staged(&world) > 0);
        world.cluster(RECEIVER).remove_peer("a").await.unwrap();
        assert_eq!(staged(&world), 0);
        assert_eq!(world.sites[RECEIVER].counter("tidewire_seed_staged_bytes"), 0);
    });
}

#[test]
fn a_new_request_makes_the_seed_start_over() {
    virtual_time(async {
        let mut world = begin_seed(3, SMALL).await;
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        world.sites[SENDER].crash().await;
        sleep(SECOND).await;
        world.cluster(RECEIVER).reseed("c", None).await.unwrap();
        assert_eq!(staged(&world), 0);
        until(&world, "the other site has seeded it", || world.tree(RECEIVER).seed_wish().is_none()).await;
        world.heal().await;
        world.demand_convergence(120 * SECOND).await;
    });
}

#[test]
fn a_new_request_also_replaces_a_seed_that_is_being_received() {
    virtual_time(async {
        let (mut world, mut totals) = (begin_seed(2, SMALL).await, Totals::default());
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        world.cluster(RECEIVER).reseed("a", None).await.unwrap();
        until(&world, "the new seed is stored", || staged(&world) > 100_000).await;
        assert_eq!(world.sites[SENDER].counter("tidewire_seeds_resumed_total"), 0);

        // The seed that replaces it can resume.
        interrupt(&mut world, Break::Reset, &mut totals).await;
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        assert_eq!(world.sites[SENDER].counter("tidewire_seeds_resumed_total"), 1);
        world.demand_convergence(120 * SECOND).await;
    });
}

#[test]
fn a_crash_right_after_a_new_request_does_not_bring_the_old_seed_back() {
    virtual_time(async {
        let mut world = begin_seed(2, SMALL).await;
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        // Unlike `reseed`, this leaves the link open, so the crash is certain to come before the session ends.
        let wish = SeedWish { from: Some(world.sites[SENDER].id().clone()) };
        world.tree(RECEIVER).wish_for_seed(wish).await.unwrap();
        sleep(SECOND / 10).await;
        assert!(world.tree(RECEIVER).is_being_seeded());
        world.kill_and_start(RECEIVER).await;
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        assert_eq!(world.sites[SENDER].counter("tidewire_seeds_resumed_total"), 0);
        world.demand_convergence(120 * SECOND).await;
    });
}

#[test]
fn the_sender_keeps_the_file_of_a_seed_only_while_it_may_resume() {
    virtual_time(async {
        let world = begin_seed(2, SMALL).await;
        let files = || world.sites[SENDER].disk().list(Path::new("/data/a/trees/t/seed")).unwrap().len();
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        world.isolate(RECEIVER);
        sleep(35 * SECOND).await;
        assert_eq!(files(), 1);
        let (backup, _) = world.sites[SENDER].take_backup().await.unwrap();
        assert!(
            backup.exists(Path::new("/data/a/trees/t")).unwrap()
                && !backup.exists(Path::new("/data/a/trees/t/seed")).unwrap()
        );
        world.network.heal_all();
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        sleep(SECOND).await;
        assert_eq!(files(), 0);

        world.cluster(RECEIVER).reseed("a", None).await.unwrap();
        until(&world, "a part is stored", || staged(&world) > 50_000).await;
        world.isolate(RECEIVER);
        sleep(35 * SECOND).await;
        world.cluster(SENDER).remove_peer("b").await.unwrap();
        sleep(11 * SECOND).await;
        assert_eq!(files(), 0);
    });
}
