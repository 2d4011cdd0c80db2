//! [`NodeConfig`] and [`SiteStores`], the settings of a node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};

use crate::store::NamedStore;

/// The stores that a node can use. A cluster's objects are kept under `<cluster id>/` in each of them.
#[derive(Clone, Debug)]
pub struct SiteStores {
    /// The store of the descriptor and the journal (`site.store`).
    pub journal: NamedStore,
    /// The store of the pieces (`site.files`), if it is another one.
    pub files: Option<NamedStore>,
    /// The other configured stores. The node needs them to follow a move.
    pub others: Vec<NamedStore>,
}

impl SiteStores {
    /// Keeps everything in `store`.
    pub fn single(store: NamedStore) -> Self {
        Self { journal: store, files: None, others: Vec::new() }
    }
}

/// The settings and components of a [`Node`](super::Node).
#[derive(Clone)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The cluster that the node belongs to.
    pub cluster: ClusterId,
    /// The node's name (`site.node`), which is unique within the cluster.
    pub name: String,
    /// The address at which other nodes reach this one (`site.url`).
    pub url: String,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The stores.
    pub stores: SiteStores,
    /// How long standbys wait for this node before they take over.
    pub lease: Duration,
    /// How long a busy journal collects entries for a slot. `None` selects the default for the store.
    pub linger: Option<Duration>,
    /// A checksum of the settings that should be equal on all nodes.
    pub settings_checksum: u64,
    /// The limits of the logs.
    pub limits: Limits,
    /// The file system.
    pub disk: Arc<dyn Disk>,
    /// The wall clock.
    pub wall: Arc<dyn WallClock>,
    /// The source of randomness.
    pub random: Random,
    /// The node's tasks. They outlive each ownership, and aborting them simulates a crash.
    pub tasks: Tasks,
    /// The registry for the node's metrics.
    pub metrics: Metrics,
}

impl NodeConfig {
    /// Returns the default settings for a node on a real machine.
    pub fn new(cluster: ClusterId, name: &str, data_dir: impl Into<PathBuf>, stores: SiteStores) -> Self {
        Self {
            cluster,
            name: name.to_owned(),
            url: String::new(),
            data_dir: data_dir.into(),
            stores,
            lease: Duration::from_secs(5),
            linger: None,
            settings_checksum: 0,
            limits: Limits::default(),
            disk: Arc::new(RealDisk),
            wall: Arc::new(SystemClock),
            random: Random::from_os(),
            tasks: Tasks::new(Threads::Spawn),
            metrics: Metrics::default(),
        }
    }
}

impl std::fmt::Debug for NodeConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeConfig").field("name", &self.name).finish_non_exhaustive()
    }
}
