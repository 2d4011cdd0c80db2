//! Measures entries per second from a prepared log into Kafka, compared with a bare producer loop.
//!
//! The two alternate, and use the same client, settings and topic layout. The difference is the sink's own work:
//! reading and verifying the log, decoding, skipping superseded writes, hashing keys and counting delivered messages.

mod bare;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::internal::TRANSACTION_WINDOW_BYTES;
use tidewire_cluster::local::LocalSite;
use tidewire_cluster::local::quantile::{QuantileMethod, quantile};
use tidewire_connectors::kafka::{KafkaConfig, KafkaDelivery, KafkaSink};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Lsn;
use tidewire_core::random::Random;
use tidewire_core::sink::{Pump, PumpSettings, RetrySignal};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{LogView, Operation, Tree};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use self::bare::Headers;
use super::brokers::Brokers;

const VALUE_BYTES: usize = 256;
const BATCH: u64 = 1_000;
const PAIRS: usize = 7;
const PARTITIONS: i32 = 6;
const PATIENCE: Duration = Duration::from_secs(120);

/// The parameters of the benchmark.
pub(super) struct Plan {
    pub(super) brokers: Option<String>,
    pub(super) entries: u64,
    /// Whether the sink delivers in transactions. The loops never do.
    pub(super) exactly_once: bool,
}

/// The entries per second of each run, and their median.
#[derive(Debug, Serialize)]
pub(super) struct RateRow {
    who: &'static str,
    entries: u64,
    value_bytes: usize,
    median_per_second: f64,
    runs_per_second: Vec<f64>,
}

/// The sink's rate divided by the loop's rate, computed per pair.
#[derive(Debug, Serialize)]
pub(super) struct RateRatio {
    against: &'static str,
    lower_quartile: f64,
    median: f64,
    upper_quartile: f64,
}

/// The whole measurement.
#[derive(Debug, Serialize)]
pub(super) struct SinkFigures {
    brokers: &'static str,
    rows: Vec<RateRow>,
    ratios: Vec<RateRatio>,
}

/// The key of an entry; the same for the loop and for the tree.
fn key(at: u64) -> String {
    format!("key-{at:09}")
}

/// Prepares the backlog, and drains it in turn with the loops.
pub(super) async fn measure(dir: &Path, plan: &Plan) -> Result<SinkFigures, Error> {
    let brokers = Brokers::open(plan.brokers.as_deref())?;
    let mut site = LocalSite::start("sender", dir).await?;
    let runs = match site.tree() {
        Some(tree) => {
            prepare(tree, plan.entries).await?;
            alternate(tree, &brokers, plan).await?
        }
        None => Vec::new(),
    };
    site.shutdown().await?;
    let rates = |which: usize| -> Vec<f64> {
        runs.iter().map(|run| plan.entries as f64 / run[which].as_secs_f64()).collect()
    };
    let row = |who, which| {
        let runs = rates(which);
        let median = quantile(&mut runs.clone(), 0.5, QuantileMethod::Linear).unwrap_or(f64::NAN);
        RateRow {
            who,
            entries: plan.entries,
            value_bytes: VALUE_BYTES,
            median_per_second: median,
            runs_per_second: runs,
        }
    };
    let ratio = |against, which| {
        let mut pairs: Vec<f64> =
            rates(0).iter().zip(rates(which)).map(|(sink, loops)| sink / loops).collect();
        let mut at = |share| quantile(&mut pairs, share, QuantileMethod::Linear).unwrap_or(f64::NAN);
        RateRatio { against, lower_quartile: at(0.25), median: at(0.5), upper_quartile: at(0.75) }
    };
    Ok(SinkFigures {
        brokers: brokers.kind(),
        rows: vec![row("sink", 0), row("loop, same messages", 1), row("loop, no headers", 2)],
        ratios: vec![ratio("loop, same messages", 1), ratio("loop, no headers", 2)],
    })
}

async fn prepare(tree: &Tree, entries: u64) -> Result<(), Error> {
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    for first in (0..entries).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        let sets =
            (first..entries.min(first + BATCH)).map(|at| Operation::Set(key(at).into(), value.clone()));
        tree.commit_strictly(sets.collect()).await?;
    }
    Ok(())
}

/// Alternates between the sink, the loop with headers and the loop without. The first round is an uncounted warm-up.
async fn alternate(tree: &Tree, brokers: &Brokers, plan: &Plan) -> Result<Vec<[Duration; 3]>, Error> {
    let Plan { entries, exactly_once, .. } = *plan;
    let mut runs = Vec::new();
    for round in 0..=PAIRS {
        let mut took = [Duration::ZERO; 3];
        for (which, took) in took.iter_mut().enumerate() {
            let topic = brokers
                .create(&format!("tidewire-bench-{}-{round}-{which}", std::process::id()), PARTITIONS)?;
            let config = KafkaConfig::new(brokers.addresses(), &topic);
            *took = match which {
                0 if exactly_once => {
                    let progress = format!("{topic}-progress");
                    let (delivery, progress_topic) = (KafkaDelivery::ExactlyOnce, Some(progress.clone()));
                    let took = drain(tree, KafkaConfig { delivery, progress_topic, ..config }).await?;
                    brokers.remove(&progress);
                    took
                }
                0 => drain(tree, config).await?,
                1 => bare::produce(config, &topic, entries, Headers::Same).await?,
                _ => bare::produce(config, &topic, entries, Headers::None).await?,
            };
            brokers.remove(&topic);
        }
        if round > 0 {
            runs.push(took);
        }
    }
    Ok(runs)
}

/// Returns the time from starting the sink until the last entry is durable. The first transaction is excluded, because
/// the sink first fences earlier producers, which takes a fixed time regardless of the amount of data.
async fn drain(tree: &Tree, config: KafkaConfig) -> Result<Duration, Error> {
    let in_transactions = config.delivery == KafkaDelivery::ExactlyOnce;
    let sink = KafkaSink::new(config)?;
    let first = Arc::new(Mutex::new(None));
    let began_at = first.clone();
    let tasks = Tasks::new(Threads::Spawn);
    let (end, reached) = (tree.end(), Arc::new(Notify::new()));
    let tell = reached.clone();
    let window_bytes = match in_transactions {
        true => TRANSACTION_WINDOW_BYTES,
        false => PumpSettings::default().window_bytes,
    };
    let pump = Pump {
        name: "bench".to_owned(),
        log: Arc::new(tree.clone()),
        settings: PumpSettings { window_bytes, ..PumpSettings::default() },
        random: Random::from_seed(1),
        checkpoint: None,
        on_durable: Arc::new(move |cursor| {
            if in_transactions && cursor.lsn > Lsn::ZERO {
                began_at.lock().get_or_insert_with(|| (cursor.lsn, Instant::now()));
            }
            if cursor.lsn >= end.lsn {
                tell.notify_one();
            }
        }),
        letters: None,
        news: RetrySignal::default(),
        fill: None,
    };
    let began = Instant::now();
    let handle = pump.spawn(&tasks, Box::new(sink));
    let done = timeout(PATIENCE, reached.notified()).await.is_ok();
    let took = match *first.lock() {
        Some((from, began)) if from < end.lsn => {
            began.elapsed().mul_f64(end.lsn.get() as f64 / end.lsn.since(from) as f64)
        }
        _ => began.elapsed(),
    };
    handle.stop().await;
    if done {
        return Ok(took);
    }
    let said = handle.status().error.unwrap_or_else(|| "timed out after two minutes".to_owned());
    Err(Error::new(ErrorKind::Unavailable, format!("the sink did not deliver everything: {said}")))
}

/// Formats the results as a table.
pub(super) fn table(figures: &SinkFigures) -> Table {
    let mut table = Table::new(["WHO", "ENTRIES", "ENTRIES/S", "SINK BY IT", "QUARTILES"]);
    for row in &figures.rows {
        let ratio = figures.ratios.iter().find(|ratio| ratio.against == row.who);
        table.row([
            row.who.to_owned(),
            row.entries.to_string(),
            format!("{:.0}", row.median_per_second),
            ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{:.2}", ratio.median)),
            ratio.map_or_else(
                || "-".to_owned(),
                |ratio| format!("{:.2} to {:.2}", ratio.lower_quartile, ratio.upper_quartile),
            ),
        ]);
    }
    table
}
