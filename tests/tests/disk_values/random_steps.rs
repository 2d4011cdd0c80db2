//! Writers, stream readers and a sink run among faults, operator commands and changes of the setting.
//!
//! The first site always keeps its values in memory, and is the reference for the other two.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidewire_cluster::config::ValueStorage;
use tidewire_core::disk::DiskOperation;
use tidewire_core::limits::Limits;
use tidewire_tests::{
    Appends, CONTESTED, CoveringSeeds, Mix, SharedSink, Workload, World, enough_seeds, stream_items,
    virtual_time,
};
use tokio::time::{sleep, timeout};

use super::{SECOND, TREE, invariants, random_storage};

const SEEDS: u64 = 6;
const STEPS: usize = 24;
const KEYS: u64 = 40;
/// What has to occur in some seed for the test to mean anything.
const EVENTS: [&str; 6] = ["spill", "cleaning", "crash", "return to memory", "seed", "deadline"];

struct Run {
    world: World,
    sink: SharedSink,
    events: BTreeSet<&'static str>,
}

impl Run {
    async fn start(seed: u64) -> Self {
        let limits =
            Limits { snapshot_chunk_bytes: 4 * 1024, snapshot_log_bytes: 24 * 1024, ..Limits::tiny() };
        let mut world = World::with_limits(seed, 3, &limits);
        let storages = [ValueStorage::Memory, ValueStorage::Disk, random_storage(&world.random)];
        world.sites.iter_mut().zip(storages).for_each(|(site, storage)| site.store_values(storage));
        world.start_all().await;
        Self { world, sink: SharedSink::new("out", "b", 1), events: BTreeSet::new() }
    }

    fn note(&mut self, event: &'static str, has_occurred: bool) {
        self.events.extend(has_occurred.then_some(event));
    }

    async fn restart(&mut self, at: usize, storage: ValueStorage) {
        let site = &mut self.world.sites[at];
        if site.is_up() {
            site.crash().await;
        }
        site.faults.heal();
        site.store_values(storage);
        self.world.start(at).await;
    }

    async fn step(&mut self) {
        let random = self.world.random.fork();
        let (at, storage) = (1 + usize::from(random.chance(0.5)), random_storage(&random));
        let Some(cluster) = self.world.sites[at].cluster().cloned() else {
            return self.restart(at, storage).await;
        };
        let (tree, peer) = (self.world.tree(at), self.world.sites[3 - at].id().clone());
        let usage = tree.value_usage();
        let has_files = usage.values > 0;
        assert_eq!(usage.damaged_values, 0, "a reference has outlived its file: {usage:?}");
        self.note("spill", usage.spilled_bytes > 0);
        self.note("cleaning", usage.cleaned_bytes > 0);
        // Some commands are abandoned halfway.
        let patience = Duration::from_millis(if random.chance(0.3) { random.below(20) } else { 200 });
        match random.below(12) {
            0 | 1 => {
                self.restart(at, storage).await;
                self.note("crash", has_files);
                self.note("return to memory", has_files && storage == ValueStorage::Memory);
            }
            2 => {
                let seeding = timeout(patience, cluster.reseed(peer.as_str(), None)).await;
                self.note("seed", has_files && matches!(seeding, Ok(Ok(_))));
            }
            3 => _ = timeout(patience, tree.snapshot()).await,
            4 => _ = timeout(patience, cluster.gc(TREE, false)).await,
            5 => _ = timeout(patience, tree.check_values()).await,
            6 => {
                let operations = [DiskOperation::Rename, DiskOperation::SyncDir, DiskOperation::Remove];
                let operation = operations[usize::try_from(random.below(3)).expect("small")];
                self.world.sites[at].faults.fail_nth(operation, 1 + random.below(3));
            }
            7 => {
                let (key, ttl) =
                    (format!("lease/{}", random.below(3)), Duration::from_hours(1 + random.below(9)));
                let changed = timeout(patience, tree.expire(key, ttl)).await;
                self.note("deadline", has_files && matches!(changed, Ok(Ok(_))));
            }
            8 => self.world.network.heal_all(),
            _ => self.world.fault().await,
        }
    }

    /// Takes the random steps, ends the faults, and checks that no acknowledged write is missing.
    async fn write_among_faults(&mut self) {
        let (world, client) = (&self.world, self.world.sites[1].client());
        for number in 0..3 {
            client.tree.put(format!("lease/{number}"), client.padded("held")).await.expect("written");
        }
        self.sink.add_to_all(world).await;
        let workload = Workload::start_mixed(&world.sites, 1, KEYS, Mix::Everything, &world.random);
        let mut appends = Appends::start(&world.sites, 1, &world.random);
        // Items are never overwritten, so cleaning becomes due only in runs that have few of them.
        let appending_steps = if world.seed.is_multiple_of(3) { STEPS / 2 } else { 1 };
        for step in 0..STEPS {
            if step == appending_steps {
                appends.stop().await;
            }
            sleep(Duration::from_millis(self.world.random.below(200))).await;
            self.step().await;
            self.sink.add_to_all(&self.world).await;
        }
        let unanswered = workload.unanswered();
        let ((acknowledged, _), appended) = (workload.stop().await, appends.stop().await);
        let read = appends.read().await;
        self.world.heal().await;
        self.restart(1, ValueStorage::Disk).await;
        self.sink.add_to_all(&self.world).await;
        // The values with a short time to live expire meanwhile.
        sleep(10 * SECOND).await;
        self.world.demand_convergence(120 * SECOND).await;
        self.world.demand_winners(&acknowledged, &unanswered);
        for (path, items) in read.iter().chain([&appended]).flatten().filter(|(path, _)| *path != CONTESTED) {
            let stored = stream_items(&self.world.tree(1), path).0;
            assert!(
                items.iter().all(|(at, item)| stored.get(at) == Some(item)),
                "an item of {path} has changed"
            );
        }
    }

    async fn check(&mut self) {
        let world = &mut self.world;
        invariants::all_files_are_intact(world).await;
        for at in [1, 2] {
            invariants::contents_are_equal(&world.tree(0), &world.tree(at)).await;
        }
        assert!(world.tree(1).value_usage().values > 0, "no value has moved to disk");
        invariants::a_sink_gets_the_same_changes(world, &self.sink).await;
        let found = world.tree(1).verify("c").await.expect("compared");
        assert!(found.differences.is_empty(), "{found:?}");
        invariants::a_backup_is_complete(world).await;
        invariants::a_snapshot_repeats_no_value(world).await;
        invariants::writes_apply_without_reading(world).await;
        invariants::damage_is_reported_and_repaired(world).await;
        invariants::memory_makes_no_value_files(world).await;
    }
}

#[test]
fn the_invariants_of_value_files_hold_with_mixed_settings_and_faults() {
    let (mut seeds, mut counts, mut failed) = (CoveringSeeds::new(SEEDS), BTreeMap::new(), Vec::new());
    while let Some(seed) = seeds.next_seed(counts.len() < EVENTS.len() && failed.is_empty()) {
        let simulate = Box::pin(async {
            let mut run = Run::start(seed).await;
            run.write_among_faults().await;
            run.check().await;
            run.events
        });
        match catch_unwind(AssertUnwindSafe(|| virtual_time(simulate))) {
            Ok(events) => events.into_iter().for_each(|event| *counts.entry(event).or_insert(0) += 1),
            Err(_) => failed.push(seed),
        }
    }
    println!("the number of seeds with each event: {counts:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    assert!(counts.len() == EVENTS.len() || !enough_seeds(SEEDS), "not all of {EVENTS:?} occurred");
}
