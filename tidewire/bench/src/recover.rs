//! Measures how long a tree takes to open by replaying its log and from a snapshot, and how a snapshot affects
//! concurrent writes. Runs alternate, so that other load on the machine affects both sides equally.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::config::{ClusterConfig, TreeConfig};
use tidewire_cluster::local::Quartiles;
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::Limits;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Operation, Tree};
use tokio::time::Instant;

const TREE: &str = "bench";
const VALUE_BYTES: usize = 256;
const ENTRIES: u64 = 1_000_000;
const BATCH: u64 = 1_000;
/// The number of writes per key in the case where the log is larger than the state, which snapshots are meant for.
const REWRITES: u64 = 3;
const PAIRS: usize = 7;
const WRITERS: u64 = 64;
/// How long writes run before each side of a pair is measured.
const REST: Duration = Duration::from_secs(2);

/// The results of one comparison. The ratio is the second figure divided by the first, computed per pair.
#[derive(Debug, Serialize)]
pub(super) struct RecoverRow {
    what: &'static str,
    entries: u64,
    value_bytes: usize,
    pairs: usize,
    unit: &'static str,
    first: &'static str,
    first_figure: Quartiles,
    second: &'static str,
    second_figure: Quartiles,
    ratio: Quartiles,
}

/// One site in its own directory, with automatic snapshots disabled.
struct Bench {
    dir: PathBuf,
}

/// Measures opening with each key written once, which is the best case for a replay. Then measures opening with each
/// key rewritten, and writing during a snapshot.
pub(super) async fn measure(dir: &Path, quick: bool) -> Result<Vec<RecoverRow>, Error> {
    let bench = Bench { dir: dir.join("recover") };
    bench.fill(1).await?;
    let once = bench.opening("open a tree, each key written once", if quick { 1 } else { PAIRS }).await?;
    if quick {
        return Ok(vec![once]);
    }
    bench.fill(REWRITES - 1).await?;
    let rewritten = bench.opening("open a tree, each key written three times", PAIRS).await?;
    let (cluster, _) = bench.open().await?;
    let writing = writing(&cluster.tree(TREE).await?).await?;
    close(cluster).await;
    Ok(vec![once, rewritten, writing])
}

impl Bench {
    /// Writes each key `rounds` times and takes a snapshot.
    async fn fill(&self, rounds: u64) -> Result<(), Error> {
        let (cluster, _) = self.open().await?;
        let tree = cluster.tree(TREE).await?;
        for _ in 0..rounds {
            fill(&tree).await?;
        }
        tree.snapshot().await?;
        drop(tree);
        close(cluster).await;
        Ok(())
    }

    async fn open(&self) -> Result<(Cluster, f64), Error> {
        let mut config = ClusterConfig::new("bench", self.dir.clone());
        config.trees = vec![TreeConfig::new(TREE)];
        config.listen.replication = "127.0.0.1:0".parse().map_err(|_| Error::shutting_down())?;
        let limits = Limits {
            snapshot_log_bytes: u64::MAX,
            replay_save_interval: std::time::Duration::MAX,
            ..Limits::default()
        };
        let began = Instant::now();
        let cluster = Cluster::builder(config).limits(limits).open().await?;
        Ok((cluster, began.elapsed().as_secs_f64()))
    }

    async fn opening(&self, what: &'static str, pairs: usize) -> Result<RecoverRow, Error> {
        let (mut replays, mut snapshots) = (Vec::new(), Vec::new());
        for _ in 0..pairs {
            self.rename(".snap", ".aside")?;
            replays.push(self.open_once().await?);
            self.rename(".aside", ".snap")?;
            snapshots.push(self.open_once().await?);
        }
        Ok(RecoverRow::of(what, "s", ("replay", replays), ("snapshot", snapshots)))
    }

    async fn open_once(&self) -> Result<f64, Error> {
        let (cluster, took) = self.open().await?;
        let found = cluster.tree(TREE).await?.size().entries;
        close(cluster).await;
        if found == ENTRIES {
            Ok(took)
        } else {
            Err(Error::new(ErrorKind::Corrupt, format!("found {found} entries, but {ENTRIES} were written")))
        }
    }

    /// Hides the snapshots from the next opening, or shows them again.
    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let dir = self.dir.join("trees").join(TREE).join("snapshots");
        let failed =
            |error| Error::new(ErrorKind::Unavailable, "cannot rename the snapshots").with_source(error);
        for name in RealDisk.list(&dir).map_err(failed)? {
            if let Some(stem) = name.strip_suffix(from) {
                RealDisk.rename(&dir.join(&name), &dir.join(format!("{stem}{to}"))).map_err(failed)?;
            }
        }
        Ok(())
    }
}

/// Stops as a crash would, so that nothing is written for the next opening, and unlocks the directory.
async fn close(cluster: Cluster) {
    cluster.abort().await;
}

async fn fill(tree: &Tree) -> Result<(), Error> {
    for first in (0..ENTRIES).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        tree.commit_strictly((first..first + BATCH).map(|at| Operation::Set(key(at), value(at))).collect())
            .await?;
    }
    Ok(())
}

fn key(at: u64) -> Bytes {
    // Scramble the order, because real keys are rarely written in sorted order.
    format!("key-{:016x}", at.wrapping_mul(0x9e37_79b9_7f4a_7c15)).into()
}

/// Returns a value of which half is compressible.
fn value(at: u64) -> Bytes {
    let mut value = vec![b'v'; VALUE_BYTES];
    let (words, _) = value[..VALUE_BYTES / 2].as_chunks_mut::<8>();
    for (word, place) in (1_u64..).zip(words) {
        let mixed = (at + word).wrapping_mul(0xd6e8_feb8_6659_fd93);
        place.copy_from_slice(&(mixed ^ (mixed >> 32)).wrapping_mul(0xd6e8_feb8_6659_fd93).to_le_bytes());
    }
    value.into()
}

/// Measures puts per second with and without a concurrent snapshot, over the duration of that snapshot.
async fn writing(tree: &Tree) -> Result<RecoverRow, Error> {
    let (mut quiet, mut during) = (Vec::new(), Vec::new());
    let mut span = Duration::from_secs(3);
    let load = Load::start(tree);
    for pair in 0..PAIRS {
        // Alternate the order, and let the disk finish the previous run's work before measuring.
        for snapshot in [pair % 2 == 0, pair % 2 == 1] {
            tokio::time::sleep(REST).await;
            if snapshot {
                let (rate, report) = load.rate(Box::pin(tree.snapshot())).await;
                span = report?.took;
                during.push(rate);
            } else {
                quiet.push(load.rate(Box::pin(tokio::time::sleep(span))).await.0);
            }
        }
    }
    load.stop().await;
    Ok(RecoverRow::of("write beside a snapshot", "puts/s", ("without", quiet), ("during", during)))
}

/// Writers that continuously overwrite existing keys.
struct Load {
    tasks: Tasks,
    stop: Arc<AtomicBool>,
    puts: Arc<AtomicU64>,
}

impl Load {
    fn start(tree: &Tree) -> Self {
        let load = Self { tasks: Tasks::new(Threads::Spawn), stop: Arc::default(), puts: Arc::default() };
        for writer in 0..WRITERS {
            let (tree, stop, puts) = (tree.clone(), load.stop.clone(), load.puts.clone());
            load.tasks.spawn("writer", async move {
                for step in 0_u64.. {
                    let at = (step * WRITERS + writer) % ENTRIES;
                    if stop.load(Ordering::Relaxed) || tree.put(key(at), value(at + step)).await.is_err() {
                        return;
                    }
                    puts.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        load
    }

    /// Measures puts per second until `lasts` completes.
    async fn rate<T>(&self, lasts: std::pin::Pin<Box<impl Future<Output = T>>>) -> (f64, T) {
        let (began, before) = (Instant::now(), self.puts.load(Ordering::Relaxed));
        let result = lasts.await;
        let puts = self.puts.load(Ordering::Relaxed) - before;
        (puts as f64 / began.elapsed().as_secs_f64(), result)
    }

    async fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
        self.tasks.join().await;
    }
}

impl RecoverRow {
    fn of(
        what: &'static str,
        unit: &'static str,
        first: (&'static str, Vec<f64>),
        second: (&'static str, Vec<f64>),
    ) -> Self {
        let ratios = first.1.iter().zip(&second.1).map(|(first, second)| second / first);
        Self {
            what,
            entries: ENTRIES,
            value_bytes: VALUE_BYTES,
            pairs: first.1.len(),
            unit,
            ratio: Quartiles::of(ratios),
            first: first.0,
            first_figure: Quartiles::of(first.1),
            second: second.0,
            second_figure: Quartiles::of(second.1),
        }
    }
}

/// Formats the results as a table.
pub(super) fn table(rows: &[RecoverRow]) -> Table {
    let mut table = Table::new(["WHAT", "FIRST", "SECOND", "RATIO", "QUARTILES"]);
    for row in rows {
        let figure = |name: &str, figure: &Quartiles| match row.unit {
            "s" => format!("{name} {:.3} s", figure.median),
            unit => format!("{name} {:.0} {unit}", figure.median),
        };
        table.row([
            row.what.to_owned(),
            figure(row.first, &row.first_figure),
            figure(row.second, &row.second_figure),
            format!("{:.3}", row.ratio.median),
            format!("{:.3} to {:.3}", row.ratio.first, row.ratio.third),
        ]);
    }
    table
}
