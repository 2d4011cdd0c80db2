//! A site at its memory limit says why it waits, and recovers when data is deleted on a peer.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{MemoryBound, Tree};
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
/// Large enough that a site measures its usage several times on the way there.
const LIMIT: u64 = 2 << 20;
const VALUE_BYTES: usize = 60_000;

thread_local! {
    /// The tree whose live data counts as the memory usage of the second site.
    static MEASURED: RefCell<Option<Tree>> = const { RefCell::new(None) };
}

fn usage() -> Option<u64> {
    MEASURED.with_borrow(|tree| tree.as_ref().map(ApplyTarget::live_bytes))
}

async fn start_limited(world: &mut World) -> Tree {
    world.sites[1].limit(|limits| limits.memory = Arc::new(MemoryBound::new(LIMIT, usage)));
    world.start(1).await;
    MEASURED.set(world.sites[1].tree());
    world.sites[1].tree().expect("it runs")
}

async fn write_values(tree: &Tree, keys: std::ops::Range<u32>) {
    for key in keys {
        tree.put(format!("k{key:03}"), vec![7; VALUE_BYTES]).await.expect("written");
    }
}

#[test]
fn a_quiet_site_removes_its_tombstones_promptly_once_memory_is_full() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        let memory = Arc::new(MemoryBound::default());
        world.sites[0].limit(|limits| limits.memory = memory.clone());
        world.start(0).await;
        let tree = world.tree(0);
        tree.put("key", "value").await.expect("written");
        tree.delete("key").await.expect("deleted");
        sleep(60 * SECOND).await;
        assert_eq!(tree.size().graves.tombstones, 1);

        memory.resize(&MemoryBound::new(1, || Some(2)));
        sleep(25 * SECOND).await;
        assert_eq!(tree.size().graves.tombstones, 0);
    });
}

#[test]
fn a_full_site_receives_deletes_that_are_queued_behind_values() {
    for what in ["keys", "range", "stream"] {
        for seed in seeds(1) {
            virtual_time(async {
                let mut world = World::new(seed, 2);
                world.start(0).await;
                let full = start_limited(&mut world).await;
                world.demand_convergence(60 * SECOND).await;
                let peer = world.sites[0].tree().expect("it runs");
                if what == "stream" {
                    for _ in 0..100 {
                        peer.stream("mail").append(vec![7; VALUE_BYTES]).await.expect("appended");
                    }
                } else {
                    write_values(&peer, 0..100).await;
                }
                sleep(60 * SECOND).await;
                assert!(
                    world.cluster(1).has_problem(problem_kinds::MEMORY_FULL),
                    "seed {seed}, {what}: {:?}",
                    world.cluster(1).problems()
                );
                assert!(!world.cluster(1).readiness(true).ready);
                assert!(world.cluster(1).readiness(false).ready, "clients must be able to delete");
                assert_eq!(world.sites[1].counter("tidewire_reseeds_total"), 0, "no seed can help yet");
                match what {
                    "stream" => peer.stream("mail").delete().await.expect("deleted"),
                    "range" => _ = peer.delete_range("k", "l").await.expect("deleted"),
                    _ => {
                        for key in 0..95 {
                            peer.delete(format!("k{key:03}")).await.expect("deleted");
                        }
                    }
                }
                world.demand_convergence(20 * SECOND).await;
                full.put("own", "v").await.expect("there is room again");
                MEASURED.take();
            });
        }
    }
}

#[test]
fn a_moment_of_full_memory_causes_no_seed() {
    virtual_time(async {
        let mut world = World::new(5, 2);
        world.start(0).await;
        let full = start_limited(&mut world).await;
        world.demand_convergence(60 * SECOND).await;
        // The peer's tree ends up the smaller one, with its delete queued behind values that do not fit.
        let peer = world.sites[0].tree().expect("it runs");
        write_values(&peer, 0..100).await;
        sleep(2 * SECOND).await;
        peer.delete_range("k", "l").await.expect("deleted");
        sleep(3 * SECOND).await;
        assert!(full.get("k000").is_some(), "the delete is waiting");
        full.delete_range("k", "l").await.expect("deleted");
        world.demand_convergence(60 * SECOND).await;
        assert_eq!(world.sites[1].counter("tidewire_reseeds_total"), 0);
        MEASURED.take();
    });
}

#[test]
fn a_delete_does_not_wait_because_a_value_arrives_together_with_it() {
    virtual_time(async {
        let mut world = World::new(5, 2);
        world.start(0).await;
        let full = start_limited(&mut world).await;
        let peer = world.sites[0].tree().expect("it runs");
        write_values(&peer, 0..10).await;
        world.demand_convergence(60 * SECOND).await;
        world.isolate(1);
        while full.put(format!("own{}", full.size().entries), vec![7; VALUE_BYTES]).await.is_ok() {}
        peer.delete("k000").await.expect("deleted");
        // The peer's tree stays the larger one, so it offers no seed.
        write_values(&peer, 10..100).await;
        world.network.heal_all();
        sleep(60 * SECOND).await;
        assert_eq!((full.get("k000"), world.sites[1].counter("tidewire_reseeds_total")), (None, 0));
        MEASURED.take();
    });
}

#[test]
fn a_seed_that_does_not_fit_waits_and_shows_in_health() {
    virtual_time(async {
        let mut world = World::new(6, 2);
        world.start(0).await;
        let peer = world.sites[0].tree().expect("it runs");
        write_values(&peer, 0..50).await;
        world.isolate(1);
        let new = start_limited(&mut world).await;
        world.sites[1].cluster().expect("it runs").reseed("a", None).await.expect("requested");
        world.network.heal_all();
        sleep(90 * SECOND).await;
        let waiting = ProblemFilter::any_of(&[
            problem_kinds::RESEEDING,
            problem_kinds::LINK_REFUSED,
            problem_kinds::LINK_STALLED,
        ]);
        world.cluster(1).demand_problem(waiting, &["memory is full: it needs 3 MiB more"]);
        assert_eq!(new.size().entries, 0);
        peer.delete_range("k010", "l").await.expect("deleted");
        world.demand_convergence(120 * SECOND).await;
        // The refusal is reported until the next session has delivered something.
        sleep(5 * SECOND).await;
        assert_eq!(world.cluster(1).problems(), []);
        MEASURED.take();
    });
}

#[test]
fn a_full_site_applies_the_removal_of_elements() {
    virtual_time(async {
        let mut world = World::new(7, 2);
        world.start(0).await;
        let full = start_limited(&mut world).await;
        let peer = world.sites[0].tree().expect("it runs");
        peer.set_fields("map", [("a", vec![7; VALUE_BYTES]), ("b", vec![7; 10])]).await.expect("written");
        world.demand_convergence(60 * SECOND).await;
        world.isolate(1);
        while full.put(format!("own{}", full.size().entries), vec![7; VALUE_BYTES]).await.is_ok() {}
        peer.remove("map", ["b"]).await.expect("removed");
        // The field has to wait although its entry exists, because its value may be of any size.
        peer.set_fields("map", [("a", vec![8; VALUE_BYTES])]).await.expect("written");
        write_values(&peer, 0..100).await;
        world.network.heal_all();
        sleep(60 * SECOND).await;
        let fields = full.elements("map", None, 10).await.expect("readable");
        assert_eq!(fields.iter().map(|field| field.value[0]).collect::<Vec<_>>(), [7]);
        assert_eq!(world.sites[1].counter("tidewire_reseeds_total"), 0);
        MEASURED.take();
    });
}
