//! Measures batches across two trees against plain puts, and their effect on puts to a third tree.
//!
//! Two unconnected sites on the same disk take turns. One commits batches across trees. The other never does, so its puts
//! are the baseline.

use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::Cluster;
use tidewire_cluster::local::{LocalSite, Quartiles, millis};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Batch, Tree};
use tokio::time::Instant;

const VALUE: &[u8] = &[b'v'; 256];
/// The number of keys that each caller overwrites.
const KEYS: usize = 1_000;
const TURN: Duration = Duration::from_millis(300);
const ROUNDS: usize = 12;

/// What the callers do during one turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Case {
    /// Puts on the site that has never committed a batch across trees.
    Put,
    /// Batches that set one key in each of two trees.
    Batch,
    /// Puts to a third tree of the site that has committed batches, while it commits none.
    ThirdTree,
    /// Puts to a third tree, while one more caller keeps putting to the other two at once.
    ThirdTreeDuringPuts,
    /// Puts to a third tree, while one more caller keeps committing batches across the other two.
    ThirdTreeDuringBatches,
}

const CASES: [Case; 5] =
    [Case::Put, Case::Batch, Case::ThirdTree, Case::ThirdTreeDuringPuts, Case::ThirdTreeDuringBatches];

impl Case {
    /// Returns the case with which this one is compared. Busy trees share the disk even without batches, so the last
    /// case is compared with a site whose other trees are busy too.
    fn baseline(self) -> Self {
        if self == Self::ThirdTreeDuringBatches { Self::ThirdTreeDuringPuts } else { Self::Put }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Batch => "batch across two trees",
            Self::ThirdTree => "put to a third tree, after batches",
            Self::ThirdTreeDuringPuts => "put to a third tree, during puts",
            Self::ThirdTreeDuringBatches => "put to a third tree, during batches",
        }
    }
}

/// One call that a caller repeats.
#[derive(Clone)]
enum Call {
    Put(Tree),
    TwoPuts(Tree, Tree),
    Batch(Cluster),
}

impl Call {
    async fn make(&self, key: String) -> Result<(), Error> {
        match self {
            Self::Put(tree) => tree.put(key, VALUE).await.map(drop),
            Self::TwoPuts(first, second) => {
                futures::future::try_join(first.put(key.clone(), VALUE), second.put(key, VALUE))
                    .await
                    .map(drop)
            }
            Self::Batch(cluster) => {
                let mut part = Batch::new();
                part.put(key, VALUE);
                cluster.batch([("orders", part.clone()), ("stock", part)]).await.map(drop)
            }
        }
    }

    /// Repeats the call for one turn, and returns the latency of each call in milliseconds.
    async fn repeat(self, caller: usize, began: Instant) -> Result<Vec<f64>, Error> {
        let mut latencies = Vec::new();
        while latencies.is_empty() || began.elapsed() < TURN {
            let called = Instant::now();
            self.make(format!("{caller}/{}", latencies.len() % KEYS)).await?;
            latencies.push(millis(called.elapsed()));
        }
        Ok(latencies)
    }
}

/// A site with the three trees of the benchmark.
struct Shop {
    site: LocalSite,
    cluster: Cluster,
    orders: Tree,
    stock: Tree,
    third: Tree,
}

impl Shop {
    async fn open(name: &'static str, dir: &Path) -> Result<Self, Error> {
        let site = LocalSite::start(name, dir).await?;
        let stopped = || Error::new(ErrorKind::Unavailable, "the site is not running");
        let cluster = site.cluster().cloned().ok_or_else(stopped)?;
        let (orders, stock) = (cluster.tree("orders").await?, cluster.tree("stock").await?);
        Ok(Self { third: cluster.tree("third").await?, site, cluster, orders, stock })
    }
}

/// The result of one turn.
#[derive(Clone, Copy)]
struct Turn {
    case: Case,
    median_ms: f64,
    per_second: f64,
}

/// The results for one case and one number of callers. The quartiles are taken over the rounds.
#[derive(Debug, Serialize)]
pub(super) struct BatchRow {
    callers: usize,
    case: Case,
    baseline: Case,
    latency_ms: Quartiles,
    per_second: Quartiles,
    /// The latency and the rate divided by those of the baseline, computed per round.
    latency_ratio: Quartiles,
    rate_ratio: Quartiles,
}

pub(super) async fn measure(dir: &Path, quick: bool) -> Result<Vec<BatchRow>, Error> {
    let (mut plain, mut batching) = (Shop::open("plain", dir).await?, Shop::open("batching", dir).await?);
    let (tasks, mut rows) = (Tasks::new(Threads::Spawn), Vec::new());
    let rounds = if quick { 1 } else { ROUNDS };
    for callers in [1, 64] {
        let mut turns = Vec::new();
        for round in 0..=rounds {
            for at in 0..CASES.len() {
                let case = CASES[(at + round) % CASES.len()];
                let turn = take_turn(&tasks, case, callers, (&plain, &batching)).await?;
                // The first round warms up.
                turns.extend((round > 0).then_some(turn));
            }
        }
        rows.extend(CASES.map(|case| summarize(&turns, case, callers)));
    }
    tasks.join().await;
    plain.site.shutdown().await?;
    batching.site.shutdown().await?;
    Ok(rows)
}

async fn take_turn(
    tasks: &Tasks,
    case: Case,
    callers: usize,
    (plain, batching): (&Shop, &Shop),
) -> Result<Turn, Error> {
    let batch = Call::Batch(batching.cluster.clone());
    let (measured, background) = match case {
        Case::Put => (Call::Put(plain.third.clone()), None),
        Case::Batch => (batch, None),
        Case::ThirdTree => (Call::Put(batching.third.clone()), None),
        Case::ThirdTreeDuringPuts => {
            (Call::Put(plain.third.clone()), Some(Call::TwoPuts(plain.orders.clone(), plain.stock.clone())))
        }
        Case::ThirdTreeDuringBatches => (Call::Put(batching.third.clone()), Some(batch)),
    };
    let began = Instant::now();
    let run =
        |call: Call, caller: usize| tasks.finish("a caller of the benchmark", call.repeat(caller, began));
    let measuring = async {
        let latencies =
            try_join_all((0..callers).map(|caller| run(measured.clone(), caller))).await?.concat();
        let per_second = latencies.len() as f64 / began.elapsed().as_secs_f64();
        Ok::<_, Error>(Turn { case, per_second, median_ms: Quartiles::of(latencies).median })
    };
    let disturbing = try_join_all(background.map(|call| run(call, callers)));
    Ok(futures::future::try_join(measuring, disturbing).await?.0)
}

fn summarize(turns: &[Turn], case: Case, callers: usize) -> BatchRow {
    let of = |case: Case| turns.iter().filter(move |turn| turn.case == case);
    let pairs = || of(case).zip(of(case.baseline()));
    BatchRow {
        callers,
        case,
        baseline: case.baseline(),
        latency_ms: Quartiles::of(of(case).map(|turn| turn.median_ms)),
        per_second: Quartiles::of(of(case).map(|turn| turn.per_second)),
        latency_ratio: Quartiles::of(pairs().map(|(turn, baseline)| turn.median_ms / baseline.median_ms)),
        rate_ratio: Quartiles::of(pairs().map(|(turn, baseline)| turn.per_second / baseline.per_second)),
    }
}

/// Formats the results as a table of medians, with the quartiles in parentheses.
pub(super) fn table(rows: &[BatchRow]) -> String {
    let mut table = Table::new(["CALLERS", "CALL", "LATENCY, MS", "RATIO", "PER SECOND", "RATIO"]);
    let text = |Quartiles { first, median, third }, digits: usize| {
        format!("{median:.digits$} ({first:.digits$} to {third:.digits$})")
    };
    for row in rows {
        let ratio = |ratio| if row.case == row.baseline { String::new() } else { text(ratio, 2) };
        table.row([
            row.callers.to_string(),
            row.case.label().to_owned(),
            text(row.latency_ms, 3),
            ratio(row.latency_ratio),
            text(row.per_second, 0),
            ratio(row.rate_ratio),
        ]);
    }
    format!(
        "{table}\nRatios compare with \"put\", except that \"during batches\" is compared with \"during puts\".\n"
    )
}
