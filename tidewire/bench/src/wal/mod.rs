//! Measures the rate and latency of durable puts, compared with the bare loop.
//!
//! The two alternate, so that other load on the machine affects both equally. The difference is the tree's own work:
//! positions, checksums, the index and the state.

mod bare;

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::local::{Latencies, LocalSite, Quartiles, millis};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::Tree;
use tokio::sync::mpsc;
use tokio::time::Instant;

pub(super) use self::bare::{Bare, written_over};

const VALUE_BYTES: usize = 256;
const PAIRS: usize = 7;
/// Writes in this time are not counted.
const WARM_UP: Duration = Duration::from_millis(200);
const DURATION: Duration = Duration::from_millis(1_200);

/// One side's figures with one number of writers.
#[derive(Clone, Copy, Debug, Serialize)]
struct SideFigures {
    puts: usize,
    puts_per_second: Quartiles,
    p50_ms: f64,
    p99_ms: f64,
}

/// The results of both sides for one number of writers. The ratio is the tree's rate divided by the loop's, computed
/// per pair.
#[derive(Debug, Serialize)]
pub(super) struct WalRow {
    writers: usize,
    value_bytes: usize,
    pairs: usize,
    tree: SideFigures,
    bare_loop: SideFigures,
    ratio: Quartiles,
}

/// What one turn of one side measured.
#[derive(Default)]
struct Turn {
    latencies: Latencies,
    rate: f64,
}

/// The tree or the bare loop.
#[derive(Clone)]
enum Target {
    Tree(Tree),
    Bare(Bare),
}

impl Target {
    /// Each writer has a thousand keys, so that the state does not grow for ever.
    async fn put(&self, writer: usize, step: u64, value: &Bytes) -> Result<(), Error> {
        let written = match self {
            Self::Tree(tree) => {
                return tree.put(format!("w{writer}-{}", step % 1_000), value.clone()).await.map(drop);
            }
            Self::Bare(bare) => bare.append(value, 1).await,
        };
        written.map_err(|error| Error::new(ErrorKind::Unavailable, "the bare loop failed").with_source(error))
    }
}

/// Closed loop: each writer puts, waits for the answer, and puts again.
pub(super) async fn measure(
    dir: &Path,
    writers: &[u16],
    quick: bool,
    warm_up: Duration,
) -> Result<Vec<WalRow>, Error> {
    let tasks = Tasks::new(Threads::Spawn);
    let file = written_over(&dir.join("bare-loop")).map_err(|error| {
        Error::new(ErrorKind::Unavailable, "cannot create the file for the bare loop").with_source(error)
    })?;
    let bare = Bare::start(&tasks, file);
    let mut site = LocalSite::start("bench", dir).await?;
    let mut rows = Vec::new();
    if let Some(tree) = site.tree().cloned() {
        let (tree, bare) = (Target::Tree(tree), Target::Bare(bare));
        for writers in writers.iter().copied().map(usize::from) {
            let began = Instant::now();
            while began.elapsed() < warm_up {
                run(&tree, writers).await?;
            }
            rows.push(alternate(&tree, &bare, writers, if quick { 1 } else { PAIRS }).await?);
        }
    }
    site.shutdown().await?;
    tasks.join().await;
    Ok(rows)
}

/// Runs pairs in alternating order, after one uncounted warm-up round.
async fn alternate(tree: &Target, bare: &Target, writers: usize, pairs: usize) -> Result<WalRow, Error> {
    let (mut trees, mut loops) = (Vec::new(), Vec::new());
    for pair in 0..=pairs {
        let mut sides = [(tree, &mut trees), (bare, &mut loops)];
        if pair % 2 == 0 {
            sides.reverse();
        }
        for (side, turns) in sides {
            let turn = run(side, writers).await?;
            if pair > 0 {
                turns.push(turn);
            }
        }
    }
    let ratios = trees.iter().zip(&loops).map(|(tree, bare)| tree.rate / bare.rate);
    Ok(WalRow {
        writers,
        value_bytes: VALUE_BYTES,
        pairs,
        ratio: Quartiles::of(ratios),
        tree: SideFigures::of(trees),
        bare_loop: SideFigures::of(loops),
    })
}

impl SideFigures {
    fn of(turns: Vec<Turn>) -> Self {
        let puts_per_second = Quartiles::of(turns.iter().map(|turn| turn.rate));
        let mut all = Latencies::default();
        turns.into_iter().for_each(|turn| all.extend(turn.latencies));
        Self {
            puts: all.len(),
            puts_per_second,
            p50_ms: millis(all.quantile(0.5)),
            p99_ms: millis(all.quantile(0.99)),
        }
    }
}

async fn run(target: &Target, writers: usize) -> Result<Turn, Error> {
    let tasks = Tasks::new(Threads::Spawn);
    let (done, mut finished) = mpsc::channel(writers);
    let from = Instant::now() + WARM_UP;
    let end = from + DURATION;
    for writer in 0..writers {
        let (target, done) = (target.clone(), done.clone());
        tasks.spawn("writer", async move {
            let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
            let (mut latencies, mut start) = (Latencies::default(), Instant::now());
            let mut written = Ok(());
            for step in 0_u64.. {
                written = target.put(writer, step, &value).await;
                let now = Instant::now();
                if written.is_err() || now >= end {
                    break;
                }
                if now >= from {
                    latencies.record(now - start);
                }
                start = now;
            }
            // The receiver is gone if the measurement was aborted.
            let _ = done.send(written.map(|()| latencies)).await;
        });
    }
    drop(done);
    let mut turn = Turn::default();
    while let Some(latencies) = finished.recv().await {
        turn.latencies.extend(latencies?);
    }
    turn.rate = turn.latencies.len() as f64 / DURATION.as_secs_f64();
    Ok(turn)
}

/// Formats the results as a table.
pub(super) fn table(rows: &[WalRow]) -> Table {
    let mut table =
        Table::new(["WRITERS", "TREE", "P50", "P99", "BARE LOOP", "P50", "P99", "RATIO", "QUARTILES"]);
    for row in rows {
        let rate = |figures: &SideFigures| format!("{:.0} puts/s", figures.puts_per_second.median);
        let ms = |value: f64| format!("{value:.3} ms");
        table.row([
            row.writers.to_string(),
            rate(&row.tree),
            ms(row.tree.p50_ms),
            ms(row.tree.p99_ms),
            rate(&row.bare_loop),
            ms(row.bare_loop.p50_ms),
            ms(row.bare_loop.p99_ms),
            format!("{:.3}", row.ratio.median),
            format!("{:.3} to {:.3}", row.ratio.first, row.ratio.third),
        ]);
    }
    table
}
