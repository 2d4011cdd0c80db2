//! Measures a site in a store: its writes against those on the local disk, its requests, and changes of owner.
//!
//! The site has a random ID, so it can share the store with real sites. Its objects are deleted at the end.

mod processes;
mod writes;

use std::path::Path;

use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::cluster::{Cluster, ClusterBuilder};
use tidewire_cluster::config::{ClusterConfig, SiteSettings, TreeConfig};
use tidewire_cluster::internal::Types;
use tidewire_cluster::local::Quartiles;
use tidewire_cluster::site::InitOptions;
use tidewire_core::error::Error;
use tidewire_core::random::Random;
use tidewire_core::tree::Operation;
use tidewire_site::store::{RequestKind, Store};
use tokio::runtime::Runtime;

const TREE: &str = "bench";
const VALUE: &[u8] = &[b'v'; 256];
/// The number of keys that are written at once to fill the tree.
const BATCH_KEYS: usize = 10_000;

/// The size of a run.
#[derive(Clone, Copy)]
struct Plan {
    /// The number of keys during changes of owner.
    keys: usize,
    /// The number of times that each figure is measured.
    rounds: usize,
}

/// One figure, with its quartiles over the rounds.
#[derive(Debug, Serialize)]
pub(super) struct SiteRow {
    name: String,
    unit: &'static str,
    #[serde(flatten)]
    value: Quartiles,
}

/// The samples of all figures, in the order of their first appearance.
#[derive(Default)]
struct Samples(Vec<(String, &'static str, Vec<f64>)>);

impl Samples {
    fn add(&mut self, name: String, unit: &'static str, value: f64) {
        match self.0.iter_mut().find(|(known, known_unit, _)| *known == name && *known_unit == unit) {
            Some((.., values)) => values.push(value),
            None => self.0.push((name, unit, vec![value])),
        }
    }

    /// Adds the rates of the requests between two readings of the counters, taken `seconds` apart.
    fn add_requests(&mut self, case: &str, before: RequestTotals, after: RequestTotals, seconds: f64) {
        let name = format!("{case}, requests");
        self.add(name.clone(), "writes/s", (after.writes - before.writes) / seconds);
        self.add(name.clone(), "reads/s", (after.reads - before.reads) / seconds);
        self.add(name, "deletes/s", (after.deletes - before.deletes) / seconds);
    }
}

/// The requests that were sent to stores. Listings count as writes, because buckets charge the same for them.
#[derive(Clone, Copy, Default)]
struct RequestTotals {
    writes: f64,
    reads: f64,
    deletes: f64,
}

impl RequestTotals {
    /// Adds up the counters in the text of `/metrics`.
    fn parse(metrics: &str) -> Self {
        let total = |kind: RequestKind| -> f64 {
            let label = format!("kind=\"{}\"", kind.as_str());
            let lines = metrics.lines().filter(|line| line.starts_with("tidewire_store_requests_total"));
            let values =
                lines.filter(|line| line.contains(&label)).filter_map(|line| line.rsplit(' ').next());
            values.filter_map(|value| value.parse::<f64>().ok()).sum()
        };
        Self {
            writes: total(RequestKind::Put) + total(RequestKind::Swap) + total(RequestKind::List),
            reads: total(RequestKind::Get),
            deletes: total(RequestKind::Delete),
        }
    }
}

/// Measures the store `name` of `given`. If that configuration has a `[site]`, its lease and linger are used.
pub(super) fn measure(
    runtime: &Runtime,
    dir: &Path,
    (given, types): (&ClusterConfig, &Types),
    name: &str,
    quick: bool,
) -> Result<Vec<SiteRow>, Error> {
    let plan = if quick { Plan { keys: BATCH_KEYS, rounds: 1 } } else { Plan { keys: 1_000_000, rounds: 5 } };
    let store = runtime.block_on(async { types.open_store(given, name) })?.store;
    let mut local =
        ClusterConfig::new(format!("bench-{:016x}", Random::from_os().next_u64()), dir.join("local"));
    local.listen.replication.set_port(0);
    local.trees.push(TreeConfig::new(TREE));
    let mut shared = local.clone();
    shared.cluster.data_dir = dir.join("a");
    shared.stores.extend(given.stores.get(name).map(|settings| (name.to_owned(), settings.clone())));
    let defaults = SiteSettings::new(name, "a");
    let tuned = given.site.as_ref().unwrap_or(&defaults);
    shared.site = Some(SiteSettings { lease: tuned.lease, linger: tuned.linger, ..defaults.clone() });

    let mut samples = Samples::default();
    let measured = runtime
        .block_on(write_and_fill(&local, &shared, types, plan, &mut samples))
        .and_then(|()| processes::measure(dir, &shared, plan, &mut samples));
    let deleted = runtime.block_on(delete_site(store.as_ref(), &shared.cluster.id));
    measured.and(deleted)?;
    let rows = samples.0.into_iter().map(|(name, unit, values)| SiteRow {
        name,
        unit,
        value: Quartiles::of(values),
    });
    Ok(rows.collect())
}

fn builder(config: &ClusterConfig, types: &Types) -> ClusterBuilder {
    Cluster::builder(config.clone()).types(types.clone())
}

/// Creates the site, measures its writes, and leaves it in the store with the planned number of keys.
async fn write_and_fill(
    local: &ClusterConfig,
    shared: &ClusterConfig,
    types: &Types,
    plan: Plan,
    samples: &mut Samples,
) -> Result<(), Error> {
    builder(shared, types).init_site(InitOptions::default()).await?;
    let (local, shared) = (builder(local, types).open().await?, builder(shared, types).open().await?);
    let measured = async {
        writes::measure(&local, &shared, plan.rounds, samples).await?;
        let tree = shared.tree(TREE).await?;
        for first in (0..plan.keys).step_by(BATCH_KEYS) {
            let set = |number| Operation::Set(format!("key-{number:012}").into(), VALUE.into());
            tree.commit_strictly((first..first + BATCH_KEYS).map(set).collect()).await?;
        }
        Ok(())
    };
    let measured: Result<(), Error> = measured.await;
    measured.and(local.shutdown().await).and(shared.shutdown().await)
}

async fn delete_site(store: &dyn Store, id: &str) -> Result<(), Error> {
    let deleted = async {
        for names in store.list(&format!("{id}/"), "").await?.chunks(16) {
            futures::future::try_join_all(names.iter().map(|name| store.delete(name))).await?;
        }
        Ok(())
    };
    deleted.await.map_err(|error: Error| {
        error.reworded(format!("cannot clean up: {error}; delete {}/{id}/ by hand", store.location()))
    })
}

/// Formats the results as a table of medians and quartiles.
pub(super) fn table(rows: &[SiteRow]) -> Table {
    let mut table = Table::new(["MEASUREMENT", "UNIT", "MEDIAN", "QUARTILES"]);
    for SiteRow { name, unit, value: Quartiles { first, median, third } } in rows {
        let digits = if *median < 100.0 { 2 } else { 0 };
        let quartiles = format!("{first:.digits$} to {third:.digits$}");
        table.row([name.clone(), (*unit).to_owned(), format!("{median:.digits$}"), quartiles]);
    }
    table
}
