//! Applying a feed or a destination in order reproduces the tree, through crashes, seeds and garbage collection.
//!
//! Keys come in groups of three, which batches and range deletes write together. The third key is also written alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use parking_lot::Mutex;
use tidewire_cluster::config::ValueStorage;
use tidewire_cluster::{Batch, BoxError, Destination, Error, Event, ReadPosition, Start, Step, Tree, Update};
use tidewire_core::random::Random;
use tidewire_core::tree::{ChangeView, LogView};
use tidewire_tests::{CoveringSeeds, World, enough_seeds, forgetful, values, virtual_time};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const GROUPS: u64 = 12;

/// A copy of a tree that outlives its site.
#[derive(Default)]
struct Table {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    position: Option<ReadPosition>,
    is_complete: bool,
    starts: u64,
    checked_steps: u64,
    partial_batches: Vec<String>,
}

impl Table {
    fn apply(&mut self, update: Update) {
        match update {
            Update::Put { key, value, .. } => self.rows.insert(key.to_vec(), value.to_vec()),
            Update::Delete { key, .. } => self.rows.remove(&key[..]),
        };
    }

    fn save(&mut self, step: Step) {
        if step.starts_over {
            (self.rows, self.is_complete) = (BTreeMap::new(), false);
            self.starts += 1;
        }
        step.updates.into_iter().for_each(|update| self.apply(update));
        self.position = Some(step.position);
        self.is_complete |= step.caught_up;
        self.checked_steps += u64::from(self.is_complete);
        for group in (0..GROUPS).filter(|_| self.is_complete) {
            let [a, b, c] = keys(group).map(|key| self.rows.get(key.as_bytes()));
            if a != b || a != c && !c.is_some_and(|value| value.starts_with(b"alone")) {
                self.partial_batches.push(format!("group {group} at {:?}", self.position));
            }
        }
    }

    async fn catch_up(&mut self, tree: &Tree) {
        let mut feed = tree.follow("table", self.position.clone()).await.expect("a feed");
        loop {
            let step = feed.try_next().await.expect("a step").expect("the site runs");
            let caught_up = step.caught_up;
            self.save(step);
            if caught_up {
                return;
            }
        }
    }
}

/// A slow destination that sometimes fails in the middle of a call.
struct FlakyDestination(Arc<Mutex<Table>>, Random, Tree);

impl Destination for FlakyDestination {
    async fn apply(&mut self, updates: Vec<Update>) -> Result<(), BoxError> {
        pause(&self.1, 100).await;
        // The rows of a seed may have part of a batch.
        if self.2.seeded().get() == 0 {
            let puts = |member| {
                updates
                    .iter()
                    .filter(|update| matches!(update, Update::Put { key, .. } if key.ends_with(member)))
                    .count()
            };
            if puts(b"/a") != puts(b"/b") {
                self.0.lock().partial_batches.push(format!("{updates:?}"));
            }
        }
        let fails_at = self.1.below(30 * updates.len() as u64);
        for (update, index) in updates.into_iter().zip(0..) {
            if index == fails_at {
                return Err("the destination is down".into());
            }
            self.0.lock().apply(update);
        }
        Ok(())
    }
}

fn keys(group: u64) -> [String; 3] {
    ["a", "b", "c"].map(|member| format!("{group:02}/{member}"))
}

async fn pause(random: &Random, most_ms: u64) {
    sleep(Duration::from_millis(random.below(most_ms))).await;
}

async fn write(tree: Tree, random: Random, has_counters: bool) {
    loop {
        pause(&random, 800).await;
        let (group, value) = (random.below(GROUPS), format!("{:100}", random.next_u64()));
        let ([a, b, c], mut batch) = (keys(group), Batch::new());
        match random.below(10) {
            0 | 1 => _ = tree.delete_range(a, format!("{:02}", group + 1 + random.below(4))).await,
            2 => _ = batch.delete(a).delete(b).delete(c),
            3 | 4 => _ = batch.put(c, format!("alone {value}")),
            5 if has_counters => _ = batch.increment(format!("{group:02}/count"), 1),
            _ => _ = batch.put(a, value.clone()).put(b, value.clone()).put(c, value),
        }
        // A site refuses writes at times, for example during a seed.
        _ = tree.commit(batch).await;
    }
}

/// Follows a tree as a program that cancels its waits, falls behind, and stops before or after saving a step.
async fn follow(tree: Tree, table: Arc<Mutex<Table>>, random: Random) -> Result<(), Error> {
    loop {
        let saved = table.lock().position.as_ref().map(ToString::to_string);
        let mut feed = tree.follow("table", saved.map(|text| text.parse()).transpose()?).await?;
        loop {
            pause(&random, if random.chance(0.05) { 8_000 } else { 100 }).await;
            let Ok(step) = timeout(Duration::from_millis(random.below(200)), feed.try_next()).await else {
                continue;
            };
            let step = step?.expect("the site runs");
            // Acknowledging a step that is not saved is a mistake, but must not cost any data.
            if random.chance(0.8) {
                feed.acknowledge(&step.position).await?;
            }
            if random.chance(0.05) {
                break;
            }
            table.lock().save(step);
        }
        pause(&random, 5_000).await;
    }
}

/// The program that embeds one site.
#[derive(Default)]
struct Program {
    followed: Arc<Mutex<Table>>,
    delivered: Arc<Mutex<Table>>,
    writers: JoinSet<()>,
    follower: JoinSet<Result<(), Error>>,
}

impl Program {
    async fn start(&mut self, world: &mut World, at: usize) {
        world.start(at).await;
        let (tree, random) = (world.sites[at].tree().expect("it runs"), &world.random);
        for _ in 0..2 {
            self.writers.spawn(write(tree.clone(), random.fork(), world.seed.is_multiple_of(3)));
        }
        self.follower.spawn(follow(tree.clone(), self.followed.clone(), random.fork()));
        // The other site's `wal_retention` would make a sink miss deletes, which health reports.
        if at == 1 {
            tree.deliver_to("table", FlakyDestination(self.delivered.clone(), random.fork(), tree.clone()))
                .await
                .expect("added");
        }
    }

    async fn stop(&mut self) {
        let ended = self.follower.try_join_next();
        assert!(ended.is_none(), "the feed has failed: {ended:?}");
        self.writers.shutdown().await;
        self.follower.shutdown().await;
    }
}

/// Two sites. The first trims its log after a few seconds, so it seeds the second after a cut.
fn world(seed: u64) -> World {
    let mut world = World::with_limits(seed, 2, &forgetful());
    world.sites[0].limit(|limits| limits.wal_retention = Duration::from_secs(5));
    world
}

#[test]
fn feeds_and_destinations_reproduce_the_tree_and_no_step_shows_part_of_a_batch() {
    const SEEDS: u64 = 10;
    let (mut seeded, mut restarts, mut steps) = (0, 0, 0);
    let mut seeds = CoveringSeeds::new(SEEDS);
    while let Some(seed) = seeds.next_seed(seeded < 2 || restarts <= seeded) {
        virtual_time(async {
            let (mut world, mut programs) = (world(seed), [Program::default(), Program::default()]);
            if seed.is_multiple_of(4) {
                world.sites[1].store_values(ValueStorage::Disk);
            }
            programs[0].start(&mut world, 0).await;
            programs[1].start(&mut world, 1).await;
            for _ in 0..6 {
                pause(&world.random, 14_000).await;
                match world.random.below(6) {
                    0 | 1 => world.isolate(1),
                    2 => world.network.heal_all(),
                    kind => {
                        let at = usize::from(kind > 3);
                        programs[at].stop().await;
                        world.sites[at].crash().await;
                        pause(&world.random, 10_000).await;
                        programs[at].start(&mut world, at).await;
                    }
                }
            }
            world.network.heal_all();
            pause(&world.random, 10_000).await;
            programs.iter_mut().for_each(|program| program.writers.abort_all());
            world.demand_convergence(Duration::from_secs(120)).await;
            for (program, site) in programs.iter_mut().zip(&world.sites) {
                program.stop().await;
                let (tree, mut table) =
                    (site.tree().expect("it runs"), std::mem::take(&mut *program.followed.lock()));
                table.catch_up(&tree).await;
                assert!(table.rows == values(&tree), "seed {seed}: the feed of {} differs", site.id());
                assert!(table.partial_batches.is_empty(), "seed {seed}: {:?}", table.partial_batches);
                seeded += u64::from(tree.seeded().get() > 0);
                restarts += table.starts - 1;
                steps += table.checked_steps;
            }
            let (cluster, tree) =
                (world.sites[1].cluster().expect("it runs"), world.sites[1].tree().expect("it runs"));
            let delivered = timeout(Duration::from_secs(600), async {
                while cluster.status().sinks[0].state != "caught_up" {
                    sleep(Duration::from_secs(1)).await;
                }
            });
            delivered.await.expect("the destination catches up");
            let table = programs[1].delivered.lock();
            assert!(table.partial_batches.is_empty(), "seed {seed}: {:?}", table.partial_batches);
            assert!(table.rows == values(&tree), "seed {seed}: the destination differs");
        });
    }
    println!("{seeded} sites seeded, {restarts} feeds started over, {steps} steps checked");
    assert!(!enough_seeds(SEEDS) || seeded >= 2 && restarts > seeded && steps > 20 * restarts);
}

#[test]
fn a_feed_starts_over_after_a_restore_although_the_log_has_passed_its_position() {
    virtual_time(async {
        let (mut world, mut table) = (World::new(1, 1), Table::default());
        world.start_all().await;
        let tree = world.sites[0].tree().expect("it runs");
        tree.put("kept", "1").await.expect("written");
        table.catch_up(&tree).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        tree.put("lost", "1").await.expect("written");
        table.catch_up(&tree).await;

        world.sites[0].crash().await;
        world.sites[0].restore_alone(backup).await;
        world.start_all().await;
        sleep(Duration::from_secs(5)).await;
        let tree = world.sites[0].tree().expect("it runs");
        for key in ["new", "newer"] {
            tree.put(key, "1").await.expect("written");
        }
        table.catch_up(&tree).await;
        assert_eq!((table.rows, table.starts), (values(&tree), 2));
    });
}

#[test]
fn a_reader_that_resumes_at_a_cursor_gets_the_keys_of_a_seed() {
    virtual_time(async {
        let mut world = world(1);
        world.start_all().await;
        let [giver, receiver] = [0, 1].map(|at| world.sites[at].tree().expect("it runs"));
        // A named reader keeps the cursor within the log.
        let _reader = receiver.follow("table", None).await.expect("a feed");
        receiver.put("own", "1").await.expect("written");
        let saved = receiver.end();
        world.isolate(1);
        for key in 0..200 {
            giver.put(format!("key {key}"), "x".repeat(200)).await.expect("written");
        }
        sleep(Duration::from_secs(45)).await;
        world.network.heal_all();
        world.demand_convergence(Duration::from_secs(120)).await;
        assert!(receiver.seeded().get() > 0);

        let (mut changes, mut seen) = (receiver.changes(Start::At(saved)), 0);
        while let Event::Change(change) = changes.next().await.expect("an event") {
            seen += usize::from(change.value.len() == 200);
        }
        assert_eq!(seen, 200);
    });
}
