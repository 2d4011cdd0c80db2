//! Keys that a sink gets once more, and dead letters that are replayed, never put an older value over a newer one, whatever
//! fails meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::plugin::OnPoison;
use tidewire_cluster::{KeyRange, SinkOptions, Tree};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::random::Random;
use tidewire_core::record::Kind;
use tidewire_core::sink::{MemDestination, SinkCall, SinkFault, SinkFaults};
use tidewire_tests::{Site, World, enough_seeds, forgetful, seeds, values, virtual_time};
use tokio::time::{Instant, sleep};

const TREE: &str = "t";
const SINK: &str = "out";

async fn feed(site: &Site, destination: &MemDestination, faults: &SinkFaults) {
    let mut options = SinkOptions::default();
    options.settings.pump.on_poison = OnPoison::DeadLetter;
    let cluster = site.cluster().expect("it runs");
    cluster.add_sink_with(TREE, SINK, faults.wrap(destination.sink()), options).await.expect("a new sink");
}

async fn write(tree: &Tree, random: &Random, count: u64) {
    for _ in 0..count {
        let key = format!("k{}", random.below(12));
        match random.below(4) {
            0 => tree.delete(key).await.expect("deleted"),
            _ => tree.put(key, random.below(1_000_000).to_string()).await.expect("written"),
        };
        sleep(Duration::from_millis(random.below(4))).await;
    }
}

/// Replays what can be. Answers how many dead letters went.
async fn replay(site: &Site) -> usize {
    let (cluster, mut replayed) = (site.cluster().expect("it runs"), 0);
    for letter in cluster.dead_letters(TREE, SINK).await.expect("listed") {
        replayed += usize::from(cluster.replay_dead_letter(TREE, SINK, &letter).await.is_ok());
    }
    replayed
}

/// Where the log does not come again, versions of a key only rise; the last change of each key is what the tree holds.
fn demand(seed: u64, tree: &Tree, destination: &MemDestination) -> usize {
    let (mut last, mut reached, mut rows) = (BTreeMap::new(), None, 0);
    for change in destination.changes() {
        rows += usize::from(change.dot.is_none());
        let value = (change.kind == Kind::Set).then(|| change.value.to_vec());
        let before = last.insert(change.key.to_vec(), (change.version, value));
        if reached > Some(change.lsn) {
            continue;
        }
        reached = Some(change.lsn);
        if let Some((before, _)) = before {
            assert!(before <= change.version, "seed {seed}: {change:?} comes after {before:?}");
        }
    }
    let ended: BTreeMap<Vec<u8>, Vec<u8>> =
        last.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect();
    assert_eq!(ended, values(tree), "seed {seed}");
    rows
}

#[test]
fn a_key_that_is_sent_once_more_never_goes_back() {
    const SEEDS: u64 = 5;
    let (mut rows, mut replayed) = (0, 0);
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.start_all().await;
            let (random, destination, faults) =
                (world.random.fork(), MemDestination::new(), SinkFaults::new());
            feed(&world.sites[0], &destination, &faults).await;
            for _ in 0..30 {
                let tree = world.sites[0].tree().expect("it runs");
                write(&tree, &random, random.below(15)).await;
                match random.below(7) {
                    0 => faults.order(SinkCall::Write, 1, SinkFault::Fail(SinkErrorKind::Transient)),
                    1 => faults.reject(|change| change.key.ends_with(b"3") || change.key.starts_with(b"k1")),
                    2 => faults.heal(),
                    3 => {
                        drop(tree);
                        world.sites[0].crash().await;
                        world.start_all().await;
                        feed(&world.sites[0], &destination, &faults).await;
                    }
                    4 => replayed += replay(&world.sites[0]).await,
                    _ => {
                        let cluster = world.sites[0].cluster().expect("it runs");
                        let keys = KeyRange::with_prefix(if random.chance(0.3) { "k" } else { "k1" });
                        // It may not deliver now, or the destination refuse one of them.
                        let sent = cluster.resend_sink(TREE, SINK, keys);
                        drop(tokio::join!(sent, write(&tree, &random, 10)));
                    }
                }
            }
            faults.heal();
            let (cluster, end) =
                (world.sites[0].cluster().expect("it runs"), Instant::now() + Duration::from_secs(300));
            while cluster.status().sinks[0].state != "caught_up" {
                assert!(Instant::now() < end, "seed {seed}: {:?}", cluster.status().sinks);
                sleep(Duration::from_millis(200)).await;
            }
            replayed += replay(&world.sites[0]).await;
            let left = cluster.dead_letters(TREE, SINK).await.expect("listed");
            assert!(left.is_empty(), "seed {seed}: {left:?}");
            rows += demand(seed, &world.sites[0].tree().expect("it runs"), &destination);
        });
    }
    assert!(!enough_seeds(SEEDS) || rows > 40 && replayed > 5, "{rows} rows, {replayed} replayed");
}
