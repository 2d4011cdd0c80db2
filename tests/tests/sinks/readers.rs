//! Named readers of changes: the log is kept for them until they were silent for their time to live, and no longer.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::{Cursor, ErrorDetail, Event, NamedChanges, NamedStart, Start, Tree};
use tidewire_core::random::Random;
use tidewire_core::record::Kind;
use tidewire_tests::{World, enough_seeds, forgetful, seeds, values, virtual_time};
use tokio::time::{sleep, timeout};

const READER: &str = "billing";
const DAY_MS: i64 = 86_400_000;

async fn write(tree: &Tree, random: &Random, count: u64) {
    for _ in 0..count {
        let key = format!("k{:02}", random.below(40));
        match random.below(5) {
            0 => tree.delete(key).await.expect("deleted"),
            1 => tree.delete_range(key.clone(), format!("{key}~")).await.expect("deleted"),
            _ => tree.put(key, random.below(1_000).to_string().repeat(60)).await.expect("written"),
        };
    }
}

/// The copy of a program that applies each change in turn.
#[derive(Default)]
struct Copy {
    held: BTreeMap<Vec<u8>, Vec<u8>>,
    rows: usize,
}

impl Copy {
    /// Takes so many events, or all there are.
    async fn follow(&mut self, changes: &mut NamedChanges, most: usize) {
        for _ in 0..most {
            let Ok(event) = timeout(Duration::from_secs(2), changes.next()).await else { return };
            let Event::Change(change) = event.expect("it goes on") else { continue };
            self.rows += usize::from(change.dot.is_none());
            let key = change.key.to_vec();
            match change.kind {
                Kind::Set => _ = self.held.insert(key, change.value.to_vec()),
                Kind::Delete => _ = self.held.remove(&key),
                Kind::DeleteRange => {
                    let end = change.end_key.expect("a range has an end").to_vec();
                    self.held.retain(|other, _| *other < key || *other >= end);
                }
                Kind::Mark => {}
            }
        }
    }
}

#[test]
fn a_reader_keeps_the_log_until_its_ttl_ends() {
    const SEEDS: u64 = 4;
    let mut restarts = 0;
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.start_all().await;
            let random = world.random.fork();
            let ttl = Duration::from_secs(100 + random.below(100));
            let mut copy = Copy::default();
            let mut silent = Duration::ZERO;
            let tree = world.sites[0].tree().expect("it runs");
            let mut changes = tree.changes_as(READER, ttl).await.expect("a new reader");
            write(&tree, &random, 50).await;
            copy.follow(&mut changes, 30).await;
            changes.acknowledge().await.expect("stored");
            let acknowledged: Cursor = changes.position().to_string().parse().expect("a place in the log");
            drop((changes, tree));
            let mut lost = 0;
            while silent + Duration::from_secs(20 + lost) < ttl {
                let tree = world.sites[0].tree().expect("it runs");
                write(&tree, &random, 20).await;
                let first = tree.bounds().first;
                assert!(
                    first <= acknowledged.lsn,
                    "seed {seed}: {first} is the first after {silent:?} of {ttl:?}"
                );
                drop(tree);
                match random.below(4) {
                    0 => {
                        world.sites[0].clock.set_offset(DAY_MS * 100);
                        sleep(Duration::from_secs(1)).await;
                        world.sites[0].clock.set_offset(0);
                        silent += Duration::from_secs(1);
                    }
                    1 => {
                        world.sites[0].crash().await;
                        // Nothing counts while it is down.
                        sleep(2 * ttl).await;
                        world.start_all().await;
                        (restarts, lost) = (restarts + 1, lost + 1 + ttl.as_secs() / 100);
                    }
                    _ => {}
                }
                let pause = Duration::from_secs(random.below(15));
                sleep(pause).await;
                silent += pause;
            }
            // What a restart may have lost comes on top.
            sleep(Duration::from_secs(60 + 2 * lost)).await;
            let tree = world.sites[0].tree().expect("it runs");
            write(&tree, &random, 200).await;
            sleep(Duration::from_secs(10)).await;
            let first = tree.bounds().first;
            assert!(first > acknowledged.lsn, "seed {seed}: the log is kept for nobody from {first} on");
            let error = tree.changes_as(READER, ttl).await.expect_err("it was silent for too long");
            assert_eq!(error.detail(), Some(ErrorDetail::FellOff), "seed {seed}: {error}");
            let anew = NamedStart::Anew(Start::Beginning);
            let mut changes = tree.changes_as_from(READER, None, anew).await.expect("the way out");
            let mut copy = Copy::default();
            copy.follow(&mut changes, usize::MAX).await;
            assert_eq!(copy.held, values(&tree), "seed {seed}");
        });
    }
    assert!(!enough_seeds(SEEDS) || restarts > 2, "{restarts} restarts");
}

#[test]
fn a_named_reader_ends_with_what_the_tree_holds_and_needs_no_rows() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.start_all().await;
            let random = world.random.fork();
            let ttl = Duration::from_secs(10_000);
            // What the program has stored, and its copy since then.
            let (mut stored, mut copy) = (BTreeMap::new(), Copy::default());
            let tree = world.sites[0].tree().expect("it runs");
            let mut changes = Some(tree.changes_as(READER, ttl).await.expect("a new reader"));
            drop(tree);
            for _ in 0..40 {
                let tree = world.sites[0].tree().expect("it runs");
                write(&tree, &random, random.below(30)).await;
                let reading = match &mut changes {
                    Some(reading) => reading,
                    None => changes.insert(tree.changes_as(READER, ttl).await.expect("it goes on")),
                };
                copy.follow(reading, usize::try_from(random.below(40)).expect("small")).await;
                match random.below(6) {
                    0 => {
                        changes = None;
                        drop(tree);
                        world.sites[0].crash().await;
                        world.start_all().await;
                        copy.held.clone_from(&stored);
                    }
                    1 => {
                        changes = None;
                        copy.held.clone_from(&stored);
                        sleep(Duration::from_secs(random.below(10))).await;
                    }
                    2..=4 => {
                        stored.clone_from(&copy.held);
                        reading.acknowledge().await.expect("stored");
                    }
                    _ => {}
                }
            }
            let tree = world.sites[0].tree().expect("it runs");
            let mut reading = match changes {
                Some(reading) => reading,
                None => tree.changes_as(READER, ttl).await.expect("it goes on"),
            };
            copy.follow(&mut reading, usize::MAX).await;
            assert_eq!(copy.held, values(&tree), "seed {seed}");
            assert_eq!(copy.rows, 0, "seed {seed}: the log was kept from the beginning on");
        });
    }
}
