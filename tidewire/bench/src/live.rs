//! Writes in an open loop and measures how long the writes take to become visible on another site.

use std::time::Duration;
use tidewire_core::tree::Batch;

use tidewire_cluster::local::{Latencies, PROBE_PREFIX, Probes};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep, sleep_until};

use super::replicate::{BACKLOG, sets};

/// The number of writing tasks.
const LANES: u32 = 32;
/// Entries of one write.
const BATCH: u64 = 100;
const PROBE_EVERY: Duration = Duration::from_millis(5);
/// A rate counts as sustained if every probe becomes visible within this time.
const LAG: Duration = Duration::from_secs(1);
/// The duration of a trial while searching for the highest rate.
const TRY: Duration = Duration::from_secs(3);
/// How long the highest rate must be sustained.
const HOLD: Duration = Duration::from_secs(30);
const STEP: f64 = 1.2;
const STEPS: usize = 12;

/// The results of a run at one rate.
#[derive(Debug)]
pub(super) struct Live {
    pub(super) entries: u64,
    pub(super) entries_per_second: f64,
    /// The time from the acknowledgement of a write until it is visible on the other site.
    pub(super) visible: Latencies,
    pub(super) held: bool,
}

/// Finds the highest rate that can be sustained for 30 s, in steps of 20%, and returns its results.
pub(super) async fn peak(from: &Tree, to: &Tree, start: f64) -> Result<Live, Error> {
    let mut rate = start;
    let mut upwards = None;
    for _ in 0..STEPS {
        let held = run(from, to, rate, TRY).await?.held;
        // Search upward until a rate fails, or downward until one succeeds.
        if *upwards.get_or_insert(held) != held {
            rate = if held { rate } else { rate / STEP };
            break;
        }
        rate = if held { rate * STEP } else { rate / STEP };
    }
    for _ in 0..STEPS {
        let live = run(from, to, rate, HOLD).await?;
        if live.held {
            return Ok(live);
        }
        rate /= STEP;
    }
    Err(Error::new(
        ErrorKind::Unavailable,
        format!("replication lags by over a second even at {rate:.0} entries/s"),
    ))
}

/// Writes at a fixed rate, regardless of how long the responses take.
pub(super) async fn run(from: &Tree, to: &Tree, rate: f64, lasting: Duration) -> Result<Live, Error> {
    let (tasks, writers) = (Tasks::new(Threads::Spawn), Tasks::new(Threads::Spawn));
    let probes = Probes::default();
    probes.watch(&tasks, to);
    let batches = ((rate * lasting.as_secs_f64() / BATCH as f64) as u32).max(1);
    let began = Instant::now();
    for lane in 0..LANES {
        let tree = from.clone();
        writers.spawn("live writes", async move {
            for at in (lane..batches).step_by(LANES as usize) {
                sleep_until(began + lasting.mul_f64(f64::from(at) / f64::from(batches))).await;
                if let Err(error) =
                    tree.commit_strictly(Batch::from_iter(sets(u64::from(at) * BATCH % BACKLOG, BATCH))).await
                {
                    tracing::warn!(%error, "a write failed; stopping this writer");
                    return;
                }
            }
        });
    }
    let wanted = lasting.div_duration_f64(PROBE_EVERY) as u32;
    for at in 0..wanted {
        sleep_until(began + PROBE_EVERY * at).await;
        let (probes, tree) = (probes.clone(), from.clone());
        writers.spawn("probe", async move {
            if let Err(error) = probes.write(&tree, &format!("{PROBE_PREFIX}{at}"), "p".into()).await {
                tracing::warn!(%error, "cannot write a probe");
            }
        });
    }
    writers.join().await;
    let took = began.elapsed();
    let end = Instant::now() + LAG;
    while probes.commit_to_visible().len() < wanted as usize && Instant::now() < end {
        sleep(Duration::from_millis(10)).await;
    }
    tasks.join().await;
    let mut visible = probes.commit_to_visible();
    let seen = visible.len() == wanted as usize && visible.quantile(1.0) <= LAG;
    let entries = u64::from(batches) * BATCH;
    Ok(Live {
        entries,
        entries_per_second: entries as f64 / took.as_secs_f64(),
        visible,
        held: seen && took <= lasting + LAG,
    })
}
