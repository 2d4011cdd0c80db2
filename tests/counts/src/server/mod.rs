//! The workloads that need a whole site: sinks, sources and the ports for clients.

mod client;
mod fake_postgres;
mod formats;
mod http;
mod postgres;
mod redis;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire::connectors::format::FormatName;
use tidewire::{Cluster, ClusterConfig, Tree};
use tidewire_core::id::ClusterId;
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;

use crate::components::{MapMeta, PlainClock, TREE};
use crate::{Result, Workload};

pub(crate) const WORKLOADS: &[(&str, Workload)] = &[
    ("kafka-value", |folder| Box::pin(formats::encode(folder, FormatName::Value))),
    ("kafka-json", |folder| Box::pin(formats::encode(folder, FormatName::Json))),
    ("kafka-flat", |folder| Box::pin(formats::encode(folder, FormatName::Flat))),
    ("kafka-debezium", |folder| Box::pin(formats::encode(folder, FormatName::Debezium))),
    ("kafka-avro", |folder| Box::pin(formats::encode(folder, FormatName::Avro))),
    ("kafka-json-schema", |folder| Box::pin(formats::encode(folder, FormatName::JsonSchema))),
    ("postgres-row", |folder| Box::pin(postgres::inserts(folder))),
    ("redis-get", |folder| Box::pin(redis::get(folder))),
    ("redis-set", |folder| Box::pin(redis::set(folder))),
    ("redis-incr", |folder| Box::pin(redis::incr(folder))),
    ("redis-bullmq-add", |folder| Box::pin(redis::add_jobs(folder))),
    ("http-get", |folder| Box::pin(http::get(folder))),
    ("http-put", |folder| Box::pin(http::put(folder))),
];

/// Opens a site that has one tree and starts no thread.
async fn open_site(folder: &Path) -> Result<(Cluster, Tree)> {
    let random = Random::from_seed(1);
    let builder = Cluster::builder(ClusterConfig::new("eu", folder.join("eu")))
        .transport(Arc::new(MemNetwork::new(&random).endpoint(&ClusterId::new("eu")?)))
        .meta(Arc::new(MapMeta::default()))
        .wall(Arc::new(PlainClock))
        .random(random)
        .simulated(Duration::ZERO);
    let site = builder.open().await?;
    let tree = site.tree(TREE).await?;
    Ok((site, tree))
}

/// Waits for `condition`. The virtual clock advances only while all tasks are idle, so the checks cost next to nothing.
async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
