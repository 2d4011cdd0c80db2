//! What a start costs.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{Cluster, ClusterConfig, Peer};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::MetaError;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_tests::{SimClock, virtual_time};
use tokio::time::Instant;

/// Metadata that counts its transactions, of which each takes a sync of the disk.
#[derive(Clone, Default)]
struct CountingMeta(MemMeta, Arc<AtomicUsize>);

#[async_trait]
impl MetaStore for CountingMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.0.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.0.list(prefix).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.commit(changes).await
    }
}

#[test]
fn a_first_start_stores_the_links_of_a_tree_all_at_once() {
    const TREES: usize = 10;
    const PEERS: usize = 20;
    virtual_time(async {
        let (random, meta) = (Random::from_seed(1), CountingMeta::default());
        let mut config = ClusterConfig::new("a", "/data/a");
        config.trees = (0..TREES).map(|at| TreeConfig::new(format!("t{at}"))).collect();
        config.peers = (0..PEERS).map(|at| Peer::new(format!("p{at}"), "http://127.0.0.1:1")).collect();
        let id = ClusterId::new("a").expect("a name");
        let builder = Cluster::builder(config)
            .disk(Arc::new(MemDisk::new()))
            .meta(Arc::new(meta.clone()))
            .wall(Arc::new(SimClock::new(Instant::now(), 0)))
            .transport(Arc::new(MemNetwork::new(&random).endpoint(&id)))
            .random(random)
            .limits(Limits::tiny())
            .simulated(Duration::from_millis(3));
        let cluster = builder.open().await.expect("opens");
        let transactions = meta.1.load(Ordering::Relaxed);
        assert!((TREES..2 * TREES).contains(&transactions), "{transactions} transactions");
        assert_eq!(cluster.status().peers.len(), 2 * TREES * PEERS);
        cluster.shutdown().await.expect("a clean stop");
    });
}
