//! Measures entries per second from one site to another: first for a backlog, then for live writes at the highest
//! sustainable rate and at half of it.

use std::path::Path;
use std::time::Duration;
use tidewire_core::tree::Batch;

use bytes::Bytes;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::local::{LocalSite, Quartiles, connect_all, millis};
use tidewire_connectors::tls::TlsFiles;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{Operation, Tree};
use tokio::time::{Instant, sleep};

use super::live::{self, Live};
use super::two_syncs::TwoSyncs;

pub(super) const VALUE_BYTES: usize = 256;
pub(super) const BACKLOG: u64 = 500_000;
pub(super) const BATCH: u64 = 1_000;
/// The number and duration of the runs at half the peak rate. Medians are reported, so a single stall has no effect.
const RUNS: usize = 7;
const LIVE: Duration = Duration::from_secs(5);
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
/// The number of rounds in the TLS comparison.
const TLS_ROUNDS: usize = 15;

/// The figures of one phase.
#[derive(Debug, Serialize)]
pub(super) struct PhaseRow {
    phase: &'static str,
    entries: u64,
    value_bytes: usize,
    entries_per_second: f64,
    /// Commit to visible, the median of all runs; none for the backlog.
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
}

/// Two clusters of this process over loopback, durable on both sides.
pub(super) async fn measure(dir: &Path) -> Result<Vec<PhaseRow>, Error> {
    let mut sites = vec![LocalSite::start("sender", dir).await?, LocalSite::start("receiver", dir).await?];
    let rows = match (sites[0].tree(), sites[1].tree()) {
        (Some(from), Some(to)) => {
            let backlog = backlog(from, to, &sites).await?;
            let peak = live::peak(from, to, backlog.entries_per_second).await?;
            let half = at_half(from, to, peak.entries_per_second / 2.0, dir).await?;
            [backlog, PhaseRow::of("live peak", vec![peak])].into_iter().chain(half).collect()
        }
        _ => Vec::new(),
    };
    for site in &mut sites {
        site.shutdown().await?;
    }
    Ok(rows)
}

/// The names of the two clusters.
pub(super) const NAMES: [&str; 2] = ["sender", "receiver"];

/// Measures only the backlog, between two new sites.
pub(super) async fn quickly(dir: &Path) -> Result<Vec<PhaseRow>, Error> {
    let [sender, receiver] = NAMES;
    alone("backlog", vec![LocalSite::start(sender, dir).await?, LocalSite::start(receiver, dir).await?]).await
}

/// Measures the backlog with and without TLS in alternating runs. `tls` has the certificates of both sites.
pub(super) async fn beside_tls(dir: &Path, tls: &[TlsFiles; 2]) -> Result<Vec<PhaseRow>, Error> {
    let mut rows = Vec::new();
    for round in 0..TLS_ROUNDS {
        for secured in [round % 2 == 0, round % 2 == 1] {
            let dir = dir.join(format!("{round}-{secured}"));
            let mut sites = Vec::new();
            for (name, files) in NAMES.into_iter().zip(tls) {
                sites.push(if secured {
                    LocalSite::start_secured(name, &dir, files.clone()).await?
                } else {
                    LocalSite::start(name, &dir).await?
                });
            }
            rows.extend(alone(if secured { "backlog, TLS" } else { "backlog" }, sites).await?);
        }
    }
    Ok(rows)
}

async fn alone(phase: &'static str, mut sites: Vec<LocalSite>) -> Result<Vec<PhaseRow>, Error> {
    let mut rows = Vec::new();
    if let (Some(from), Some(to)) = (sites[0].tree(), sites[1].tree()) {
        rows.push(PhaseRow { phase, ..backlog(from, to, &sites).await? });
    }
    for site in &mut sites {
        site.shutdown().await?;
    }
    Ok(rows)
}

impl PhaseRow {
    fn of(phase: &'static str, mut runs: Vec<Live>) -> Self {
        let mut median =
            |figure: &dyn Fn(&mut Live) -> f64| Quartiles::of(runs.iter_mut().map(figure)).median;
        Self {
            phase,
            entries_per_second: median(&|run| run.entries_per_second),
            p50_ms: Some(median(&|run| millis(run.visible.quantile(0.5)))),
            p99_ms: Some(median(&|run| millis(run.visible.quantile(0.99)))),
            entries: runs.iter().map(|run| run.entries).sum(),
            value_bytes: VALUE_BYTES,
        }
    }
}

/// Alternates live writes at `rate` with runs that only sync the same number of bytes to disk.
async fn at_half(from: &Tree, to: &Tree, rate: f64, dir: &Path) -> Result<[PhaseRow; 3], Error> {
    let alone = TwoSyncs::start(dir).map_err(|error| {
        Error::new(ErrorKind::Unavailable, "cannot create the files to sync").with_source(error)
    })?;
    let (mut half, mut both, mut second) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let [two, one] = alone.run(rate, LIVE).await;
        both.push(two);
        second.push(one);
        half.push(live::run(from, to, rate, LIVE).await?);
    }
    alone.end().await;
    Ok([
        PhaseRow::of("live at half", half),
        PhaseRow::of("disk alone, both syncs", both),
        PhaseRow::of("disk alone, second sync", second),
    ])
}

/// Returns `count` puts to consecutive keys, in the key range that the backlog fills.
pub(super) fn sets(first: u64, count: u64) -> Vec<Operation> {
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    (first..first + count).map(|at| Operation::Set(format!("key-{at:09}").into(), value.clone())).collect()
}

async fn backlog(from: &Tree, to: &Tree, sites: &[LocalSite]) -> Result<PhaseRow, Error> {
    for first in (0..BACKLOG).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        from.commit_strictly(Batch::from_iter(sets(first, BATCH))).await?;
    }
    let began = Instant::now();
    connect_all(sites).await?;
    arrive(to, BACKLOG, began + PATIENCE).await?;
    let took = began.elapsed();
    Ok(PhaseRow {
        phase: "backlog",
        entries: BACKLOG,
        value_bytes: VALUE_BYTES,
        entries_per_second: BACKLOG as f64 / took.as_secs_f64(),
        p50_ms: None,
        p99_ms: None,
    })
}

/// Waits until a tree has at least `entries` live keys.
pub(super) async fn arrive(tree: &Tree, entries: u64, end: Instant) -> Result<(), Error> {
    while tree.size().entries < entries {
        if Instant::now() > end {
            let has = tree.size().entries;
            return Err(Error::new(
                ErrorKind::Unavailable,
                format!("only {has} of {entries} entries arrived in time"),
            ));
        }
        sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

/// Returns the rate with TLS divided by the rate without it, computed per round.
pub(super) fn cost_of_tls(rows: &[PhaseRow]) -> Quartiles {
    let ratio = |pair: &[PhaseRow]| {
        let [one, other] = [&pair[0], &pair[1]].map(|row| row.entries_per_second);
        if pair[0].phase == "backlog" { other / one } else { one / other }
    };
    Quartiles::of(rows.as_chunks::<2>().0.iter().map(|pair| ratio(pair)))
}

/// Formats the results as a table.
pub(super) fn table(rows: &[PhaseRow]) -> Table {
    let mut table = Table::new(["PHASE", "ENTRIES", "ENTRIES/S", "P50", "P99"]);
    let ms = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |value| format!("{value:.2} ms"));
    for row in rows {
        table.row([
            row.phase.to_owned(),
            row.entries.to_string(),
            format!("{:.0}", row.entries_per_second),
            ms(row.p50_ms),
            ms(row.p99_ms),
        ]);
    }
    table
}
