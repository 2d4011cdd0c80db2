//! What a start costs, and what the peers see of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::PeerState;
use tidewire_cluster::{Cluster, ClusterConfig, Peer};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::MetaError;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_tests::{SimClock, virtual_time};
use tokio::time::{Instant, sleep};

/// Metadata that counts its transactions, of which each takes a sync of the disk.
#[derive(Clone, Default)]
struct CountingMeta {
    stored: MemMeta,
    transactions: Arc<AtomicUsize>,
    listing_time: Duration,
}

#[async_trait]
impl MetaStore for CountingMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.stored.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        sleep(self.listing_time).await;
        self.stored.list(prefix).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.transactions.fetch_add(1, Ordering::Relaxed);
        self.stored.commit(changes).await
    }
}

async fn start(
    name: &str,
    trees: usize,
    peers: Vec<Peer>,
    network: &MemNetwork,
    meta: CountingMeta,
) -> Cluster {
    let mut config = ClusterConfig::new(name, format!("/data/{name}"));
    config.trees = (0..trees).map(|at| TreeConfig::new(format!("t{at}"))).collect();
    config.peers = peers;
    let builder = Cluster::builder(config)
        .disk(Arc::new(MemDisk::new()))
        .meta(Arc::new(meta))
        .wall(Arc::new(SimClock::new(Instant::now(), 0)))
        .transport(Arc::new(network.endpoint(&ClusterId::new(name).expect("a name"))))
        .random(Random::from_seed(name.bytes().map(u64::from).sum()))
        .limits(Limits::tiny())
        .simulated(Duration::from_millis(3));
    builder.open().await.expect("opens")
}

#[test]
fn a_first_start_stores_the_links_of_a_tree_all_at_once() {
    const TREES: usize = 10;
    const PEERS: usize = 20;
    virtual_time(async {
        let (network, meta) = (MemNetwork::new(&Random::from_seed(1)), CountingMeta::default());
        let peers = (0..PEERS).map(|at| Peer::new(format!("p{at}"), "http://127.0.0.1:1")).collect();
        let cluster = start("a", TREES, peers, &network, meta.clone()).await;
        let transactions = meta.transactions.load(Ordering::Relaxed);
        assert!((TREES..2 * TREES).contains(&transactions), "{transactions} transactions");
        assert_eq!(cluster.status().peers.len(), 2 * TREES * PEERS);
        cluster.shutdown().await.expect("a clean stop");
    });
}

#[test]
fn a_site_that_starts_slowly_does_not_refuse_its_peers() {
    const TREES: usize = 30;
    virtual_time(async {
        let network = MemNetwork::new(&Random::from_seed(1));
        let peers = |name: &str| vec![Peer::new(name, format!("mem://{name}"))];
        let running = start("a", TREES, peers("b"), &network, CountingMeta::default()).await;
        let slow = CountingMeta { listing_time: Duration::from_secs(1), ..CountingMeta::default() };
        let watch = async {
            for _ in 0..6_000 {
                let links = running.status().peers;
                assert_eq!(links.iter().find(|link| link.state == PeerState::Refused), None);
                if links.iter().all(|link| link.state == PeerState::CaughtUp) {
                    return;
                }
                sleep(Duration::from_millis(100)).await;
            }
            panic!("the sites do not connect");
        };
        let (started, ()) = tokio::join!(biased; start("b", TREES, peers("a"), &network, slow), watch);
        for cluster in [running, started] {
            cluster.shutdown().await.expect("a clean stop");
        }
    });
}
