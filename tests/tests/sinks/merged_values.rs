//! A sink that knows nothing of merged values ends with the tree's counters and elements, while all sites write to them
//! and the sink moves between the sites, its site is seeded, or values expire.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::{Change, ClusterId, Kind, SinkOptions, Tree, ValueType};
use tidewire_core::id::SeedNumber;
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_core::sink::{MemDestination, TransactionalDestination};
use tidewire_core::tree::{ChangeView, Event, ReadPosition, Start};
use tidewire_tests::{World, enough_seeds, forgetful, seeds, virtual_time};
use tokio::time::{Instant, sleep, timeout};

const TREE: &str = "t";
const SINK: &str = "out";
/// A counter that is outside all deleted ranges.
const TOTAL: &str = "total";

type Contents = BTreeMap<Bytes, Bytes>;

/// Writes at random, and returns the amount that it added to [`TOTAL`]. The first letter of a key gives its type.
async fn write(tree: &Tree, random: &Random) -> i64 {
    let (number, name) = (random.below(2), format!("e{}", random.below(4)));
    let [counter, map, set] = ["c", "m", "s"].map(|letter| format!("{letter}{number}"));
    let written = match random.below(12) {
        0 => tree.put(counter, random.below(50).to_string()).await.map(drop),
        1 => tree.delete(if random.chance(0.5) { counter } else { map }).await.map(drop),
        2 => tree.delete_range(if random.chance(0.5) { "c" } else { "m" }, set).await.map(drop),
        3 | 4 => tree.increment(counter, 1).await.map(drop),
        5 | 6 => tree.set_fields(map, [(name, random.below(50).to_string())]).await.map(drop),
        7 | 8 => tree.add(set, [name]).await.map(drop),
        9 => tree.remove(set, [name]).await.map(drop),
        _ => {
            tree.increment(TOTAL, 7).await.expect("written");
            return 7;
        }
    };
    written.expect("written");
    0
}

async fn contents_of(tree: &Tree) -> Contents {
    let mut contents = Contents::new();
    for row in tree.scan(b"", None, usize::MAX) {
        let value_type = tree.fetch_typed(&row.key).await.expect("readable").expect("it exists").1;
        if matches!(value_type, ValueType::Plain | ValueType::Counter) {
            contents.insert(row.key, row.value);
            continue;
        }
        for element in tree.elements(&row.key, None, 100).await.expect("readable") {
            contents.insert([&row.key[..], b"\x1f", &element.name[..]].concat().into(), element.value);
        }
    }
    contents
}

/// Applies changes as the manual says: in order, and a range delete only to keys with a lower version.
fn applied(changes: Vec<Change>) -> Contents {
    let mut latest: BTreeMap<Bytes, Change> = BTreeMap::new();
    for change in changes {
        match (change.kind, change.end_key.clone()) {
            (Kind::Set, _) => _ = latest.insert(change.key.clone(), change),
            (_, Some(end)) => {
                latest.retain(|key, set| *key < change.key || *key >= end || set.version > change.version)
            }
            (_, None) => _ = latest.remove(&change.key),
        }
    }
    latest.into_values().map(|set| (set.key, set.value)).collect()
}

fn history(changes: &[Change], key: &Bytes) -> Vec<String> {
    let of_key = changes.iter().filter(|change| change.key == *key || change.end_key.is_some());
    let line = |Change { kind, key, value, version, dot, .. }: &Change| {
        format!("{kind:?} {key:?} {value:?} {version:?} row={}", dot.is_none())
    };
    of_key.rev().take(8).map(line).collect()
}

/// Lets an isolated site and the others write concurrently, and then moves the sink to the isolated site.
async fn round(world: &mut World, random: &Random) -> i64 {
    let any_site = || usize::try_from(random.below(3)).expect("small");
    let (successor, mut added) = (any_site(), 0);
    world.isolate(successor);
    for _ in 0..30 {
        added += write(&world.tree(any_site()), random).await;
        sleep(Duration::from_millis(random.below(60))).await;
    }
    let cluster = world.sites[successor].cluster().expect("it runs");
    // The takeover completes later if the site lacks writes.
    if let Ok(taken) = timeout(Duration::from_millis(300), cluster.take_over_sink(TREE, SINK)).await {
        taken.expect("the site has the sink");
    }
    world.heal().await;
    world.demand_convergence(Duration::from_secs(120)).await;
    added
}

#[test]
fn a_sink_gets_each_increment_once_and_ends_with_the_merged_values() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &Limits::default());
            world.start_all().await;
            let random = world.random.fork();
            let destination = if seed % 2 == 0 {
                TransactionalDestination::new()
            } else {
                TransactionalDestination::without_ranges()
            };
            let mut options = SinkOptions::default();
            options.settings.owner = Some(ClusterId::clone(world.sites[0].id()));
            for site in &world.sites {
                let cluster = site.cluster().expect("it runs");
                cluster
                    .add_sink_with(TREE, SINK, destination.sink(), options.clone())
                    .await
                    .expect("a new sink");
            }
            sleep(Duration::from_secs(3)).await;
            world.tree(0).increment(TOTAL, 1).await.expect("written");
            sleep(Duration::from_secs(2)).await;
            let mut added = 1;
            for _ in 0..3 {
                added += round(&mut world, &random).await;
                let (contents, end) =
                    (contents_of(&world.tree(0)).await, Instant::now() + Duration::from_secs(60));
                sleep(Duration::from_secs(5)).await;
                loop {
                    let (changes, delivered) = (destination.changes(), applied(destination.changes()));
                    let mut keys = contents.keys().chain(delivered.keys());
                    let Some(key) = keys.find(|key| contents.get(*key) != delivered.get(*key)) else { break };
                    let expected = contents.get(key);
                    assert!(
                        Instant::now() < end,
                        "seed {seed}: {key:?} is {expected:?}: {:#?}",
                        history(&changes, key)
                    );
                    sleep(Duration::from_secs(1)).await;
                }
            }
            let (changes, mut dots) = (destination.changes(), BTreeSet::new());
            let is_first =
                |change: &Change| change.dot.is_none_or(|dot| dots.insert((dot, change.key.clone())));
            assert!(changes.iter().all(is_first), "seed {seed}: a change arrived twice");
            let of_total = changes.iter().filter(|change| change.key == TOTAL);
            let amounts =
                of_total.filter_map(|change| change.merged.as_ref()?.increment.as_ref()?.parse::<i64>().ok());
            assert_eq!(amounts.sum::<i64>(), added, "seed {seed}");
        });
    }
}

/// Reads from `position` to the end of the log, and returns the position there.
async fn read_all(tree: &Tree, position: ReadPosition, into: &mut Vec<Change>) -> ReadPosition {
    let mut reader = tree.changes_from(position);
    while let Event::Change(change) = reader.next().await.expect("readable") {
        into.push(change);
    }
    reader.position().clone()
}

async fn write_many(tree: &Tree, random: &Random) {
    for _ in 0..60 {
        write(tree, random).await;
    }
}

#[test]
fn sinks_and_readers_follow_merged_values_through_a_seed_expiry_and_reaping() {
    const SEEDS: u64 = 2;
    let mut seeded = 0;
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 2, &forgetful());
            world.sites[0].limit(|limits| limits.wal_retention = Duration::from_secs(20));
            world.start_all().await;
            let (random, giver, tree) = (world.random.fork(), world.tree(0), world.tree(1));
            let (early, late) = (MemDestination::new(), MemDestination::new());
            let mut options = SinkOptions::default();
            options.settings.start = Start::Beginning;
            let cluster = world.sites[1].cluster().expect("it runs");
            cluster.add_sink_with(TREE, "early", early.sink(), options.clone()).await.expect("a new sink");
            sleep(Duration::from_secs(3)).await;
            write_many(&giver, &random).await;
            giver.add("brief/set", ["x", "y"]).await.expect("written");
            giver.put("brief/counter", "10").await.expect("written");
            giver.increment("brief/counter", 1).await.expect("written");
            world.demand_convergence(Duration::from_secs(60)).await;
            let mut read = Vec::new();
            let position =
                read_all(&tree, tree.changes(Start::Beginning).position().clone(), &mut read).await;

            world.isolate(1);
            write_many(&giver, &random).await;
            write_many(&tree, &random).await;
            for number in 0..100 {
                giver.set_fields("filler", [(number.to_string(), "v".repeat(200))]).await.expect("written");
            }
            sleep(Duration::from_secs(45)).await;
            world.network.heal_all();
            world.demand_convergence(Duration::from_secs(120)).await;
            assert!(early.changes().iter().all(|change| change.key.is_ascii()), "seed {seed}: a hidden key");
            for key in ["brief/set", "brief/counter"] {
                assert!(giver.expire(key, Duration::from_secs(2)).await.expect("written").value);
            }
            sleep(Duration::from_secs(150)).await;

            let cluster = world.sites[1].cluster().expect("it runs");
            cluster.add_sink_with(TREE, "late", late.sink(), options).await.expect("a new sink");
            sleep(Duration::from_secs(5)).await;
            read_all(&tree, position, &mut read).await;
            let contents = contents_of(&tree).await;
            assert!(!contents.keys().any(|key| key.starts_with(b"brief/")), "seed {seed}: not expired");
            let is_row = |change: &Change| change.dot.is_none() && change.key.starts_with(b"filler\x1f");
            let has_rows = early.changes().iter().any(|change| is_row(change) && change.merged.is_some());
            // With some seeds, the site catches up from the log.
            assert_eq!(has_rows, tree.seeded() > SeedNumber::ZERO, "seed {seed}: the rows of the seed");
            seeded += usize::from(has_rows);
            for (name, changes) in [("early", early.changes()), ("late", late.changes()), ("reader", read)] {
                let delivered = applied(changes.clone());
                let mut keys = contents.keys().chain(delivered.keys());
                if let Some(key) = keys.find(|key| contents.get(*key) != delivered.get(*key)) {
                    panic!(
                        "seed {seed}, {name}: {key:?} is {:?}: {:#?}",
                        contents.get(key),
                        history(&changes, key)
                    );
                }
            }
        });
    }
    assert!(!enough_seeds(SEEDS) || seeded > 0, "no site was seeded");
}
