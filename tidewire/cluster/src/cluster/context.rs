//! [`SiteContext`]: the identity, settings and injected components that all parts of a site share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_applier::PartnerTrees;
use tidewire_core::clock::{HybridClock, WallClock};
use tidewire_core::cross_tree::Coordinator;
use tidewire_core::disk::Disk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::latest::Latest;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MetaStore;
use tidewire_core::metrics::{BufferMetrics, Metrics};
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{CloseCause, EvictionTerms, TreeMetrics};
use tidewire_core::wal::{CommitRunner, WalMetrics};
use tokio::sync::MutexGuard;
use tokio::time::{Instant, timeout};

use super::directory::DataDirectory;
use super::node_ownership::NodeOwnership;
use super::redis_port::RedisPort;
use super::site_files::SiteFiles;
use crate::config::{ClusterConfig, TreeConfig, Types};

/// How long a settings change waits for another one to finish.
const SETTINGS_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// What every part of a site may use. It refers to no part and to no tree.
///
/// Aborted tasks may still hold it after the site has closed, so it owns neither the directory's lock nor the metadata file.
pub(super) struct SiteContext {
    pub(super) id: ClusterId,
    pub(super) boot: BootId,
    pub(super) random: Random,
    pub(super) limits: Limits,
    pub(super) types: Types,
    pub(super) tasks: Tasks,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) directory: DataDirectory,
    pub(super) site_files: Arc<SiteFiles>,
    pub(super) meta: Arc<dyn MetaStore>,
    pub(super) wall: Arc<dyn WallClock>,
    pub(super) clock: Arc<HybridClock>,
    pub(super) runner: CommitRunner,
    pub(super) coordinator: Coordinator,
    pub(super) partners: PartnerTrees,
    pub(super) metrics: Metrics,
    pub(super) buffers: BufferMetrics,
    pub(super) wal_metrics: WalMetrics,
    pub(super) tree_metrics: TreeMetrics,
    pub(super) redis: Mutex<Option<RedisPort>>,
    pub(super) started: Instant,
    /// Whether the site only serves its clients, as `isolation` describes.
    pub(super) is_isolated: bool,
    /// The ownership under which the site runs, if it is kept in a store.
    pub(super) node: Option<Arc<NodeOwnership>>,
    pub(super) config: Mutex<Arc<ClusterConfig>>,
    pub(super) config_changed: Latest<()>,
    /// One change of the settings at a time: see [`SiteContext::lock_settings`].
    pub(super) reloading: tokio::sync::Mutex<()>,
    pub(super) is_draining: AtomicBool,
    /// Why the trees were closed, once they are.
    pub(super) close_cause: OnceLock<CloseCause>,
}

impl SiteContext {
    /// Locks the settings for one change. Gives up with `Busy` after a second, because replacing a sink can take several.
    pub(super) async fn lock_settings(&self) -> Result<MutexGuard<'_, ()>, Error> {
        timeout(SETTINGS_LOCK_TIMEOUT, self.reloading.lock()).await.map_err(|_| {
            Error::new(ErrorKind::Busy, "another settings change is in progress; try again in a moment")
                .caused_by_timeout()
        })
    }

    /// The configuration that runs.
    pub(super) fn config(&self) -> Arc<ClusterConfig> {
        self.config.lock().clone()
    }

    pub(super) fn set_config(&self, config: ClusterConfig) {
        *self.config.lock() = Arc::new(config);
        self.config_changed.set(());
    }

    /// Changes the configuration that runs.
    pub(super) fn change_config(&self, change: impl FnOnce(&mut ClusterConfig)) {
        change(Arc::make_mut(&mut *self.config.lock()));
        self.config_changed.set(());
    }

    /// Returns the settings of a tree, or the defaults if the running configuration does not have it.
    pub(super) fn tree_settings(&self, name: &str) -> TreeConfig {
        self.config()
            .trees
            .iter()
            .find(|tree| tree.name == name)
            .cloned()
            .unwrap_or_else(|| TreeConfig::new(name))
    }

    /// Notes that a shutdown has begun, after which no link, sink or source starts.
    pub(super) fn begin_draining(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// Returns whether the site has begun to stop in any way.
    pub(super) fn is_stopping(&self) -> bool {
        self.tasks.stop_token().is_cancelled() || self.is_draining()
    }

    /// Waits until this node is known to own the site, and fails if it has lost it.
    pub(super) async fn check_lease(&self) -> Result<(), Error> {
        let Some(node) = &self.node else { return Ok(()) };
        node.ownership.owner().lease().wait().await
    }

    /// Refuses a new source or sink, which `added` describes, if this site's settings for eviction forbid it.
    pub(super) fn check_eviction_allows(&self, tree: &str, added: &EvictionTerms) -> Result<(), Error> {
        eviction_refusal(tree, self.config().eviction_terms(tree).conflict_with(added))
    }

    pub(super) fn id(&self) -> &ClusterId {
        &self.id
    }

    /// Changes the settings of a tree, if the running configuration has it.
    pub(super) fn change_tree_settings(&self, name: &str, change: impl FnOnce(&mut TreeConfig)) {
        self.change_config(|config| _ = config.trees.iter_mut().find(|tree| tree.name == name).map(change));
    }
}

pub(super) fn eviction_refusal(tree: &str, conflict: Option<&str>) -> Result<(), Error> {
    conflict.map_or(Ok(()), |why| {
        Err(Error::new(ErrorKind::Invalid, format!("tree {tree} cannot evict if {why}")))
    })
}
