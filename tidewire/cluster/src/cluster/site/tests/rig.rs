//! [`Rig`]: the stores, the network and the clock that the nodes of a test share.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::MemDisk;
use tidewire_core::error::LinkError;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::testing::{self, TestClock};
use tidewire_core::transport::{DialTarget, Link, Listener, MemNetwork, MemTransport, Transport};
use tidewire_site::store::{FaultyStore, MemStore, StoreFaults};

use crate::config::{ClusterConfig, SiteSettings, TreeConfig};
use crate::site::{InitOptions, SiteNode};
use crate::{Cluster, ClusterBuilder};

/// Dials a peer by its id, because a configuration accepts only HTTP URLs.
struct DialById(MemTransport);

#[async_trait::async_trait]
impl Transport for DialById {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.0.dial(&DialTarget { peer: target.peer.clone(), url: format!("mem://{}", target.peer) }).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.0.listen().await
    }
}

pub(super) struct Rig {
    /// The store `first`, which `site.store` names.
    pub(super) first: MemStore,
    /// The faults of `first`.
    pub(super) faults: StoreFaults,
    /// The store `second`, for moves.
    pub(super) second: MemStore,
    faulty: Arc<FaultyStore>,
    network: MemNetwork,
    wall: Arc<TestClock>,
    random: Random,
}

/// Returns the configuration of a site on one machine, with the tree `orders`.
pub(super) fn ordinary(id: &str) -> ClusterConfig {
    let mut config = ClusterConfig::new(id, "/data");
    config.trees.push(TreeConfig::new("orders"));
    config
}

/// Returns the configuration of a node of the site `eu`.
pub(super) fn config(node: &str) -> ClusterConfig {
    ClusterConfig { site: Some(SiteSettings::new("first", node)), ..ordinary("eu") }
}

impl Rig {
    /// Creates empty stores.
    pub(super) fn empty() -> Self {
        let (first, random) = (MemStore::at("mem://first"), Random::from_seed(7));
        let faulty = Arc::new(FaultyStore::new(Arc::new(first.clone()), 7));
        let (second, network) = (MemStore::at("mem://second"), MemNetwork::new(&random));
        let wall = Arc::new(TestClock::running(1_800_000_000_000));
        Self { first, faults: faulty.faults(), second, faulty, network, wall, random }
    }

    /// Creates stores with the empty site `eu`.
    pub(super) async fn new() -> Self {
        let rig = Self::empty();
        rig.builder(config("a")).init_site(InitOptions::default()).await.expect("the site is created");
        rig
    }

    /// Returns a builder with both stores and an empty disk.
    pub(super) fn builder(&self, config: ClusterConfig) -> ClusterBuilder {
        let endpoint = self.network.endpoint(&ClusterId::new(&config.cluster.id).expect("a name"));
        Cluster::builder(config)
            .named_store("first", self.faulty.clone())
            .named_store("second", Arc::new(self.second.clone()))
            .disk(Arc::new(MemDisk::new()))
            .transport(Arc::new(DialById(endpoint)))
            .wall(self.wall.clone())
            .random(self.random.fork())
            .simulated(Duration::from_millis(1))
    }

    pub(super) async fn node(&self, config: ClusterConfig) -> SiteNode {
        self.builder(config).node().await.expect("the settings are valid")
    }

    /// Opens the site on a new node with an empty disk, or opens an ordinary site.
    pub(super) async fn open(&self, config: ClusterConfig) -> Cluster {
        let is_node = config.site.is_some();
        let builder = self.builder(config);
        let builder = if is_node { builder } else { builder.meta(Arc::new(MemMeta::new())) };
        within(60, builder.open()).await.expect("the site opens")
    }
}

pub(super) async fn within<T>(seconds: u64, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(seconds), Box::pin(future)).await.expect("it finishes in time")
}

#[track_caller]
pub(super) fn eventually(seconds: u64, holds: impl FnMut() -> bool) -> impl Future<Output = ()> {
    let (caller, patience) = (std::panic::Location::caller(), Duration::from_secs(seconds));
    testing::eventually(patience, Duration::from_millis(50), holds, move || caller.to_string())
}

pub(super) async fn put(cluster: &Cluster, key: &str) {
    cluster.tree("orders").await.expect("it opens").put(key.to_owned(), "v").await.expect("it is written");
}

pub(super) fn has(cluster: &Cluster, key: &str) -> bool {
    cluster.find_tree("orders").is_some_and(|tree| tree.get(key).is_some())
}

/// Returns all health reasons on one line.
pub(super) fn reasons(cluster: &Cluster) -> String {
    cluster.status().health.reasons.join(" | ")
}
