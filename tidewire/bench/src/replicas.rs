//! Measures what it costs to wait for a second replica, as `Tidewire-Replicas: 2` does, at two round-trip times.
//!
//! One writer makes one put at a time. Plain puts and puts that wait take turns, and each turn gives one median.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::local::{Latencies, LocalSite, Quartiles, connect_all, millis};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::replicate::{NAMES, VALUE_BYTES};

/// The round-trip times that are added to the links, in milliseconds, each with the number of puts in a turn.
const LINKS: [(u64, u32); 2] = [(0, 300), (80, 25)];
const ROUNDS: usize = 7;
const PATIENCE: Duration = Duration::from_secs(60);

/// The latencies at one round-trip time, in milliseconds. The quartiles are taken over the rounds.
#[derive(Debug, Serialize)]
pub(super) struct ReplicaRow {
    round_trip_ms: u64,
    rounds: usize,
    puts_per_turn: u32,
    plain_ms: Quartiles,
    two_replicas_ms: Quartiles,
    /// The difference between the two, computed per round.
    added_ms: Quartiles,
}

/// Measures two sites in this process, which are linked over loopback.
pub(super) async fn measure(dir: &Path, quick: bool) -> Result<Vec<ReplicaRow>, Error> {
    let [sender, receiver] = NAMES;
    let mut sites = [LocalSite::start(sender, dir).await?, LocalSite::start(receiver, dir).await?];
    connect_all(&sites).await?;
    let mut rows = Vec::new();
    for (round_trip_ms, puts) in LINKS {
        let one_way = Duration::from_millis(round_trip_ms / 2);
        sites[0].delay(receiver, one_way)?;
        sites[1].delay(sender, one_way)?;
        let Some(tree) = sites[0].tree() else { break };
        rows.push(compare(tree, round_trip_ms, puts, if quick { 1 } else { ROUNDS }).await?);
    }
    for site in &mut sites {
        site.shutdown().await?;
    }
    Ok(rows)
}

async fn compare(tree: &Tree, round_trip_ms: u64, puts: u32, rounds: usize) -> Result<ReplicaRow, Error> {
    // This turn waits for the link to open, and is not counted.
    turn(tree, true, 3).await?;
    let (mut plain, mut replicated) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        for waits in [round % 2 == 0, round % 2 == 1] {
            let medians = if waits { &mut replicated } else { &mut plain };
            medians.push(turn(tree, waits, puts).await?);
        }
    }
    Ok(ReplicaRow {
        round_trip_ms,
        rounds,
        puts_per_turn: puts,
        added_ms: Quartiles::of(replicated.iter().zip(&plain).map(|(replicated, plain)| replicated - plain)),
        plain_ms: Quartiles::of(plain),
        two_replicas_ms: Quartiles::of(replicated),
    })
}

/// Returns the median latency of `puts` puts in milliseconds.
async fn turn(tree: &Tree, waits: bool, puts: u32) -> Result<f64, Error> {
    let (value, mut latencies) = (Bytes::from(vec![b'v'; VALUE_BYTES]), Latencies::default());
    for number in 1..=puts {
        let began = Instant::now();
        let version = tree.put(format!("key-{number:09}"), value.clone()).await?;
        if waits {
            replicate(tree, version).await?;
        }
        latencies.record(began.elapsed());
        if number == puts {
            // Leave no backlog for the next turn.
            replicate(tree, version).await?;
        }
    }
    Ok(millis(latencies.quantile(0.5)))
}

async fn replicate(tree: &Tree, version: Version) -> Result<(), Error> {
    if tree.wait_for_replicas(version, 2, PATIENCE).await? < 2 {
        return Err(Error::new(ErrorKind::Unavailable, "a write did not reach the second site in time"));
    }
    Ok(())
}

/// Formats the results as a table of medians, with the quartiles in parentheses.
pub(super) fn table(rows: &[ReplicaRow]) -> Table {
    let mut table = Table::new(["ROUND TRIP", "PLAIN PUT", "WITH 2 REPLICAS", "ADDED"]);
    let ms = |Quartiles { first, median, third }| format!("{median:.2} ms ({first:.2} to {third:.2})");
    for row in rows {
        table.row([
            format!("{} ms", row.round_trip_ms),
            ms(row.plain_ms),
            ms(row.two_replicas_ms),
            ms(row.added_ms),
        ]);
    }
    table
}
