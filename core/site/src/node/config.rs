//! [`NodeConfig`] and [`SiteStores`], the settings of a node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};

use crate::checkpoint::Tuning;
use crate::journaled::LocalDir;
use crate::protocol::{NodeInfo, Place, ProtocolConfig};
use crate::store::NamedStore;

/// The stores that a node can use. A cluster's objects are kept under `<cluster id>/` in each of them.
#[derive(Clone, Debug)]
pub struct SiteStores {
    /// The store of the descriptor and the journal (`site.store`).
    pub journal: NamedStore,
    /// The store in which a new cluster keeps its pieces (`site.files`), if it is another one.
    pub files: Option<NamedStore>,
    /// The other configured stores. The node needs them to follow a move.
    pub others: Vec<NamedStore>,
}

impl SiteStores {
    /// Keeps everything in `store`.
    pub fn single(store: NamedStore) -> Self {
        Self { journal: store, files: None, others: Vec::new() }
    }

    pub(super) fn all(&self) -> Vec<NamedStore> {
        [&self.journal].into_iter().chain(&self.files).chain(&self.others).cloned().collect()
    }

    /// Returns the place of `cluster` in the store called `name`.
    pub(super) fn place(&self, name: &str, cluster: &ClusterId) -> Result<Place, Error> {
        let store = self.all().into_iter().find(|store| store.name == name).ok_or_else(|| {
            let message =
                format!("this node has no store {name}; add [stores.{name}] on all nodes and restart them");
            Error::new(ErrorKind::NotFound, message)
        })?;
        Ok(Place::new(store, cluster.clone()))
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
    /// The names of the trees in the node's configuration file. A node that lacks a tree of the others is unfit.
    pub configured_trees: Vec<String>,
    /// Whether an operator has confirmed the clock, so that the node may take over although it is ahead.
    pub accept_clock: bool,
    /// The limits of the logs.
    pub limits: Limits,
    /// The sizes and intervals of checkpoints and takeovers.
    pub tuning: Tuning,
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
            configured_trees: Vec::new(),
            accept_clock: false,
            limits: Limits::default(),
            tuning: Tuning::default(),
            disk: Arc::new(RealDisk),
            wall: Arc::new(SystemClock),
            random: Random::from_os(),
            tasks: Tasks::new(Threads::Spawn),
            metrics: Metrics::default(),
        }
    }

    /// Returns the configured place of the descriptor. The cluster may have moved on from there.
    pub(super) fn journal_place(&self) -> Place {
        Place::new(self.stores.journal.clone(), self.cluster.clone())
    }

    /// Returns the configured place of the pieces.
    pub(super) fn files_place(&self) -> Place {
        Place::new(self.stores.files.as_ref().unwrap_or(&self.stores.journal).clone(), self.cluster.clone())
    }

    pub(super) fn local_dir(&self, root: &Path) -> LocalDir {
        let (disk, limits, tasks) = (self.disk.clone(), self.limits.clone(), self.tasks.clone());
        LocalDir { disk, root: root.to_owned(), limits, tasks }
    }

    pub(super) fn protocol(&self) -> ProtocolConfig {
        let lease_ms = u64::try_from(self.lease.as_millis()).unwrap_or(u64::MAX);
        ProtocolConfig {
            node: NodeInfo { node: self.name.clone(), url: self.url.clone(), lease_ms },
            linger: self.linger,
            limits: self.limits.clone(),
            stores: self.stores.all(),
            wall: self.wall.clone(),
            random: self.random.fork(),
            tasks: self.tasks.clone(),
        }
    }
}

impl std::fmt::Debug for NodeConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeConfig").field("name", &self.name).finish_non_exhaustive()
    }
}
