//! Measures the cost of more sites and of causal order.
//!
//! All sites write the same keys concurrently, and a run ends when every site has every write. Runs alternate between
//! two sites, a mesh of three, and the same mesh without causal order.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::config::Consistency;
use tidewire_cluster::local::{LocalSite, Quartiles, connect_all};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Operation, Token, Tree};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::shipping::processor_time;

const PAIRS: usize = 7;
const NAMES: [&str; 3] = ["mesh-a", "mesh-b", "mesh-c"];
const VALUE_BYTES: usize = 256;
/// Entries that each cluster writes in a turn.
const ENTRIES: u64 = 100_000;
const BATCH: u64 = 1_000;
/// The number of keys. All sites write the same keys, so that writes conflict.
const KEYS: u64 = 20_000;
/// The first turn of each side opens links and files, and is not counted.
const WARM_UP: usize = 1;
const PATIENCE: Duration = Duration::from_secs(120);

/// One of the configurations being compared.
struct Side {
    name: &'static str,
    clusters: usize,
    consistency: Consistency,
}

const SIDES: [Side; 3] = [
    Side { name: "two clusters", clusters: 2, consistency: Consistency::Causal },
    Side { name: "mesh of three", clusters: 3, consistency: Consistency::Causal },
    Side { name: "mesh of three, eventual", clusters: 3, consistency: Consistency::Eventual },
];

/// The results of one configuration.
///
/// A link is one direction between two sites. All sites share this machine, so it limits the total throughput, and each
/// link gets less as links are added. The processor time per entry gives the capacity of a link with the same share of
/// a processor.
#[derive(Debug, Serialize)]
struct MeshRow {
    side: &'static str,
    links: usize,
    /// Entries that each cluster writes.
    entries: u64,
    value_bytes: usize,
    entries_per_second_of_all_links: Quartiles,
    entries_per_second_of_a_link: Quartiles,
    /// The processor time of all sites, including their local writes, divided by the entries that all links carried.
    processor_ns_per_entry_of_a_link: Quartiles,
}

/// The ratio between two configurations, computed per round.
#[derive(Debug, Serialize)]
struct MeshRatio {
    what: &'static str,
    at_least: Option<f64>,
    ratio: Quartiles,
}

/// The results of the whole measurement.
#[derive(Debug, Serialize)]
pub(super) struct MeshFigures {
    pairs: usize,
    rows: Vec<MeshRow>,
    ratios: Vec<MeshRatio>,
}

/// Runs every configuration once per round, reversing the order in every other round.
pub(super) async fn measure(dir: &Path) -> Result<MeshFigures, Error> {
    let (mut rates, mut costs): ([Vec<f64>; 3], [Vec<f64>; 3]) = Default::default();
    for round in 0..WARM_UP + PAIRS {
        let mut order = [0, 1, 2];
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            let (rate, cost) = turn(&SIDES[at], &dir.join(format!("turn-{round}-{at}"))).await?;
            if round >= WARM_UP {
                rates[at].push(rate);
                costs[at].push(cost);
            }
        }
    }
    let row = |((side, rates), costs): ((&Side, &Vec<f64>), &Vec<f64>)| MeshRow {
        side: side.name,
        links: side.links(),
        entries: ENTRIES,
        value_bytes: VALUE_BYTES,
        entries_per_second_of_all_links: Quartiles::of(rates.iter().map(|rate| rate * side.links() as f64)),
        entries_per_second_of_a_link: Quartiles::of(rates.iter().copied()),
        processor_ns_per_entry_of_a_link: Quartiles::of(costs.iter().copied()),
    };
    let ratio = |what, at_least, of: usize, by: usize, scale: f64| MeshRatio {
        what,
        at_least,
        ratio: Quartiles::of(rates[of].iter().zip(&rates[by]).map(|(of, by)| scale * of / by)),
    };
    // Three sites have six links and two sites have two, on the same machine.
    let links = SIDES[1].links() as f64 / SIDES[0].links() as f64;
    Ok(MeshFigures {
        pairs: PAIRS,
        rows: SIDES.iter().zip(&rates).zip(&costs).map(row).collect(),
        ratios: vec![
            ratio("mesh of three / two clusters, all links together", Some(0.8), 1, 0, links),
            ratio("mesh of three / two clusters, each link", None, 1, 0, 1.0),
            MeshRatio {
                what: "the same, for as much processor time a link",
                at_least: Some(0.8),
                ratio: Quartiles::of(costs[0].iter().zip(&costs[1]).map(|(two, mesh)| two / mesh)),
            },
            ratio("causal / eventual", Some(0.9), 1, 2, 1.0),
        ],
    })
}

impl Side {
    fn links(&self) -> usize {
        self.clusters * (self.clusters - 1)
    }
}

/// Returns the entries per second of one link, and the nanoseconds of processor time per entry on a link.
async fn turn(side: &Side, dir: &Path) -> Result<(f64, f64), Error> {
    let mut sites = Vec::new();
    for name in &NAMES[..side.clusters] {
        sites.push(LocalSite::start_with(name, dir, side.consistency).await?);
    }
    connect_all(&sites).await?;
    let trees: Vec<Tree> = sites.iter().filter_map(|site| site.tree().cloned()).collect();
    meet(&trees).await?;
    let (began, before) = (Instant::now(), processor_time());
    let tasks = Tasks::new(Threads::Spawn);
    let (done, mut written) = mpsc::channel(trees.len());
    for (salt, tree) in (0_u64..).zip(trees.iter().cloned()) {
        let done = done.clone();
        tasks.spawn("writer", async move {
            // The receiver is gone if the measurement was aborted.
            let _ = done.send(write(&tree, salt).await).await;
        });
    }
    drop(done);
    let mut tokens = Vec::new();
    while let Some(token) = written.recv().await {
        tokens.push(token?);
    }
    all_have(&trees, &tokens).await?;
    let (took, cost) = (began.elapsed(), processor_time() - before);
    tasks.join().await;
    drop(trees);
    for site in &mut sites {
        site.kill().await;
    }
    let carried = ENTRIES * side.links() as u64;
    Ok((ENTRIES as f64 / took.as_secs_f64(), cost.as_nanos() as f64 / carried as f64))
}

/// Waits until every link works: each cluster has seen a write of every other one.
async fn meet(trees: &[Tree]) -> Result<(), Error> {
    let mut tokens = Vec::new();
    for tree in trees {
        let version = tree.put("met", tree.identity().cluster.to_string()).await?;
        tokens.push(tree.token(version));
    }
    all_have(trees, &tokens).await
}

async fn all_have(trees: &[Tree], tokens: &[Token]) -> Result<(), Error> {
    for tree in trees {
        for token in tokens {
            tree.wait_for(token, PATIENCE).await?;
        }
    }
    Ok(())
}

/// Writes one site's entries, and returns the token of the last write.
async fn write(tree: &Tree, salt: u64) -> Result<Token, Error> {
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    let mut last = Err(Error::new(ErrorKind::Invalid, "there is nothing to write"));
    for first in (0..ENTRIES).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        // All sites write the same keys, but each starts at a different offset.
        let from = first + salt * KEYS / 3;
        let set = |at: u64| Operation::Set(format!("key-{:09}", at % KEYS).into(), value.clone());
        last = Ok(tree.token(tree.commit_strictly((from..from + BATCH).map(set).collect()).await?.version));
    }
    last
}

/// Formats the results as a table.
pub(super) fn table(figures: &MeshFigures) -> Table {
    let mut table =
        Table::new(["WRITES ON ALL, SAME KEYS", "LINKS", "ENTRIES/S, ALL", "A LINK", "QUARTILES", "CPU NS"]);
    for row in &figures.rows {
        let (all, link) = (row.entries_per_second_of_all_links, row.entries_per_second_of_a_link);
        table.row([
            row.side.to_owned(),
            row.links.to_string(),
            format!("{:.0}", all.median),
            format!("{:.0}", link.median),
            format!("{:.0} to {:.0}", link.first, link.third),
            format!("{:.0}", row.processor_ns_per_entry_of_a_link.median),
        ]);
    }
    for MeshRatio { what, at_least, ratio } in &figures.ratios {
        let wanted = at_least.map_or_else(String::new, |least| format!(">= {least}"));
        table.row([
            (*what).to_owned(),
            wanted,
            String::new(),
            format!("{:.3}", ratio.median),
            format!("{:.3} to {:.3}", ratio.first, ratio.third),
            String::new(),
        ]);
    }
    table
}
