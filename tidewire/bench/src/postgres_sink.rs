//! Measures rows per second from a prepared log into PostgreSQL, compared with a bare loop of batched upserts.
//!
//! The two alternate, and fill the same table. The loop has its rows at hand and stores no position, whereas the sink
//! reads the log, parses the values and commits its position with the rows.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::config::ClusterConfig;
use tidewire_cluster::local::{LocalSite, Quartiles};
use tidewire_connectors::format::ColumnType;
use tidewire_connectors::postgres::{PostgresSink, PostgresSinkConfig};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::sink::{Pump, PumpSettings, RetrySignal};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{LogView, Operation, Tree};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

const ROUNDS: usize = 7;
/// The number of rows in each statement of the loop. The sink uses the same number.
const BATCH: usize = 2_000;
const PATIENCE: Duration = Duration::from_secs(120);

/// How a value is stored in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Layout {
    WholeValue,
    Columns,
}

/// The results of all rounds for one layout.
#[derive(Debug, Serialize)]
pub(super) struct PostgresComparison {
    layout: Layout,
    entries: u64,
    sink_rows_per_second: Quartiles,
    loop_rows_per_second: Quartiles,
    /// The sink's rate divided by the loop's rate, computed for each round.
    ratio: Quartiles,
}

/// One entry, both as a JSON value of about 250 bytes and as its fields.
struct Order {
    key: String,
    json: String,
    id: i64,
    note: String,
    total: f64,
}

impl Order {
    fn new(id: i64) -> Self {
        let (note, total) = (format!("{id:0>200}"), (id % 10_000) as f64 / 4.0);
        let json = format!(r#"{{"id":{id},"note":"{note}","total":{total}}}"#);
        Self { key: format!("order-{id:09}"), json, id, note, total }
    }
}

/// Returns the settings of a sink for a new table on the server of the store `name`.
pub(super) fn settings(config: &ClusterConfig, name: &str) -> Option<PostgresSinkConfig> {
    let text = |key: &str| config.stores.get(name)?.0.get(key)?.as_str();
    let table = format!("tidewire_bench_{:x}", Random::from_os().id());
    let mut sink = PostgresSinkConfig::new(text("url").filter(|_| text("type") == Some("postgres"))?, &table);
    sink.progress_table = Some(format!("{table}_progress"));
    (sink.password_file, sink.ca_file) =
        (text("password_file").map(Into::into), text("ca_file").map(Into::into));
    Some(sink)
}

pub(super) async fn measure(
    dir: &Path,
    config: &PostgresSinkConfig,
    entries: u64,
    quick: bool,
) -> Result<Vec<PostgresComparison>, Error> {
    let server = config.connect().await?;
    let orders: Vec<Order> = (0..entries.cast_signed()).map(Order::new).collect();
    let mut site = LocalSite::start("sender", dir).await?;
    let results = async {
        let tree = site.tree().ok_or_else(Error::shutting_down)?;
        for orders in orders.chunks(1_000) {
            let set = |order: &Order| Operation::Set(order.key.clone().into(), order.json.clone().into());
            tree.commit_strictly(orders.iter().map(set).collect()).await?;
        }
        let (mut results, rounds) = (Vec::new(), if quick { 1 } else { ROUNDS });
        for layout in [Layout::WholeValue, Layout::Columns] {
            results.push(compare(tree, config, &orders, layout, rounds).await?);
        }
        Ok(results)
    }
    .await;
    let dropped = server.batch_execute(&drop_tables_sql(config)).await;
    site.shutdown().await?;
    results.and_then(|results| dropped.map(|()| results).map_err(failed))
}

fn drop_tables_sql(config: &PostgresSinkConfig) -> String {
    format!("DROP TABLE IF EXISTS {0}, {0}_progress", config.table)
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::new(ErrorKind::Unavailable, "a statement of the benchmark failed").with_source(error)
}

async fn compare(
    tree: &Tree,
    config: &PostgresSinkConfig,
    orders: &[Order],
    layout: Layout,
    rounds: usize,
) -> Result<PostgresComparison, Error> {
    let (server, mut config) = (config.connect().await?, config.clone());
    let mut columns = "value text";
    if layout == Layout::Columns {
        columns = "id bigint, note text, total double precision";
        let types = [("id", ColumnType::Long), ("note", ColumnType::String), ("total", ColumnType::Double)];
        config.columns = types.into_iter().map(|(name, column)| (name.to_owned(), column)).collect();
    }
    let new_table = format!(
        "{}; CREATE TABLE {} (key text COLLATE \"C\" PRIMARY KEY, version bigint NOT NULL, {columns})",
        drop_tables_sql(&config),
        config.table
    );
    let (mut by_sink, mut by_loop) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        // Each side goes first in every other round, so that neither always finds a warm machine.
        for is_sink in [round % 2 == 0, round % 2 == 1] {
            server.batch_execute(&new_table).await.map_err(failed)?;
            let began = Instant::now();
            let rates = if is_sink {
                drain(tree, config.clone()).await?;
                &mut by_sink
            } else {
                upsert_all(&config, orders, layout).await?;
                &mut by_loop
            };
            rates.push(orders.len() as f64 / began.elapsed().as_secs_f64());
        }
    }
    Ok(PostgresComparison {
        layout,
        entries: orders.len() as u64,
        ratio: Quartiles::of(by_sink.iter().zip(&by_loop).map(|(sink, bare)| sink / bare)),
        sink_rows_per_second: Quartiles::of(by_sink),
        loop_rows_per_second: Quartiles::of(by_loop),
    })
}

/// The bare loop: one prepared statement, with a binary array for each column.
async fn upsert_all(config: &PostgresSinkConfig, orders: &[Order], layout: Layout) -> Result<(), Error> {
    let (arrays, updates) = match layout {
        Layout::WholeValue => ("unnest($3::text[])", "value = excluded.value"),
        Layout::Columns => (
            "unnest($3::bigint[]), unnest($4::text[]), unnest($5::float8[])",
            "id = excluded.id, note = excluded.note, total = excluded.total",
        ),
    };
    let sql = format!(
        "INSERT INTO {} SELECT unnest($1::text[]), unnest($2::bigint[]), {arrays}
         ON CONFLICT (key) DO UPDATE SET version = excluded.version, {updates}",
        config.table
    );
    let server = config.connect().await?;
    let upsert = server.prepare(&sql).await.map_err(failed)?;
    for orders in orders.chunks(BATCH) {
        let keys: Vec<&str> = orders.iter().map(|order| order.key.as_str()).collect();
        let ids: Vec<i64> = orders.iter().map(|order| order.id).collect();
        let written = if layout == Layout::WholeValue {
            let values: Vec<&str> = orders.iter().map(|order| order.json.as_str()).collect();
            server.execute(&upsert, &[&keys, &ids, &values]).await
        } else {
            let notes: Vec<&str> = orders.iter().map(|order| order.note.as_str()).collect();
            let totals: Vec<f64> = orders.iter().map(|order| order.total).collect();
            server.execute(&upsert, &[&keys, &ids, &ids, &notes, &totals]).await
        };
        written.map_err(failed)?;
    }
    Ok(())
}

/// Runs the sink until the last entry is committed.
async fn drain(tree: &Tree, config: PostgresSinkConfig) -> Result<(), Error> {
    let (end, reached) = (tree.end(), Arc::new(Notify::new()));
    let at_end = reached.clone();
    let pump = Pump {
        name: "bench".to_owned(),
        log: Arc::new(tree.clone()),
        settings: PumpSettings::default(),
        random: Random::from_seed(1),
        checkpoint: None,
        on_durable: Arc::new(move |cursor| {
            if cursor.lsn >= end.lsn {
                at_end.notify_one();
            }
        }),
        letters: None,
        news: RetrySignal::default(),
        fill: None,
    };
    let tasks = Tasks::new(Threads::Spawn);
    let handle = pump.spawn(&tasks, Box::new(PostgresSink::new(config)?));
    let is_done = timeout(PATIENCE, reached.notified()).await.is_ok();
    handle.stop().await;
    if is_done {
        return Ok(());
    }
    let reason = handle.status().error.unwrap_or_else(|| "timed out after two minutes".to_owned());
    Err(Error::new(ErrorKind::Unavailable, format!("the sink did not deliver everything: {reason}")))
}

pub(super) fn table(results: &[PostgresComparison]) -> Table {
    let mut table =
        Table::new(["LAYOUT", "ENTRIES", "SINK ROWS/S", "LOOP ROWS/S", "SINK / LOOP", "QUARTILES"]);
    for result in results {
        table.row([
            if result.layout == Layout::Columns { "columns" } else { "whole value" }.to_owned(),
            result.entries.to_string(),
            format!("{:.0}", result.sink_rows_per_second.median),
            format!("{:.0}", result.loop_rows_per_second.median),
            format!("{:.2}", result.ratio.median),
            format!("{:.2} to {:.2}", result.ratio.first, result.ratio.third),
        ]);
    }
    table
}
