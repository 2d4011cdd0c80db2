//! Compares the writes of a site in a store with those of a site on the local disk. The two take turns.

use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::local::{Latencies, millis};
use tidewire_core::error::Error;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::{RequestTotals, Samples, TREE, VALUE};

/// Long enough for about ten commits on a bucket.
const TURN: Duration = Duration::from_secs(1);
/// The number of keys that each writer overwrites.
const KEYS: usize = 100;

/// The result of one turn.
struct Turn {
    per_second: f64,
    latencies: Latencies,
}

pub(super) async fn measure(
    local: &Cluster,
    shared: &Cluster,
    rounds: usize,
    samples: &mut Samples,
) -> Result<(), Error> {
    let (on_disk, in_store) = (local.tree(TREE).await?, shared.tree(TREE).await?);
    let tasks = Tasks::new(Threads::Spawn);
    let requests = || RequestTotals::parse(&shared.metrics().render());
    // A store may compress, so the two kinds of values are its best and its worst case.
    let constant = Bytes::from(VALUE.repeat(64 * KEYS));
    let random = Random::from_seed(1);
    let random: Bytes = (0..constant.len() / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect();
    let cases = [
        (1, &constant, "1 writer"),
        (64, &constant, "64 writers"),
        (64, &random, "64 writers of random bytes"),
    ];
    for (writers, values, case) in cases {
        // The first round warms up.
        for round in 0..=rounds {
            let disk_first =
                if round % 2 == 0 { Some(take_turn(&tasks, &on_disk, writers, values).await?) } else { None };
            let (before, began) = (requests(), Instant::now());
            let store = take_turn(&tasks, &in_store, writers, values).await?;
            let (after, seconds) = (requests(), began.elapsed().as_secs_f64());
            let disk = match disk_first {
                Some(turn) => turn,
                None => take_turn(&tasks, &on_disk, writers, values).await?,
            };
            if round == 0 {
                continue;
            }
            let ratio = store.per_second / disk.per_second;
            for (place, mut turn) in [("local disk", disk), ("store", store)] {
                samples.add(format!("{case}, {place}"), "puts/s", turn.per_second);
                samples.add(format!("{case}, {place}, p50"), "ms", millis(turn.latencies.quantile(0.5)));
                samples.add(format!("{case}, {place}, p99"), "ms", millis(turn.latencies.quantile(0.99)));
            }
            samples.add(format!("{case}, store / local disk"), "ratio", ratio);
            samples.add_requests(case, before, after, seconds);
        }
    }
    tasks.join().await;
    Ok(())
}

async fn take_turn(tasks: &Tasks, tree: &Tree, writers: usize, values: &Bytes) -> Result<Turn, Error> {
    let began = Instant::now();
    let running = values.chunks(KEYS * VALUE.len()).take(writers).enumerate().map(|(writer, own)| {
        tasks.finish(
            "a writer of the benchmark",
            write(tree.clone(), writer, Bytes::copy_from_slice(own), began),
        )
    });
    let mut latencies = Latencies::default();
    try_join_all(running).await?.into_iter().for_each(|own| latencies.extend(own));
    Ok(Turn { per_second: latencies.len() as f64 / began.elapsed().as_secs_f64(), latencies })
}

/// Writes for one turn. `values` has one value for each of the writer's keys.
async fn write(tree: Tree, writer: usize, values: Bytes, began: Instant) -> Result<Latencies, Error> {
    let mut latencies = Latencies::default();
    while began.elapsed() < TURN {
        let called = Instant::now();
        let key = latencies.len() % KEYS;
        tree.put(format!("{writer}/{key}"), values.slice(key * VALUE.len()..(key + 1) * VALUE.len())).await?;
        latencies.record(called.elapsed());
    }
    Ok(latencies)
}
