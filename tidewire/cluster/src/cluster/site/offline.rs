//! The methods of [`ClusterBuilder`] that create a node, and those that work on a store without running the site.

use std::path::Path;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MetaStore, RedbMeta};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_site::node::{
    self, DiscardedSlots, Node, NodeConfig, RecoveryOptions, SiteStores, TransferSummary,
};
use tidewire_site::store::{NamedStore, Store, StoreMetrics};

use super::gauges::NodeGauges;
use super::node::{NodeInner, SiteNode, check_store};
use super::report::node_list;
use super::settings::configured_trees;
use crate::cluster::ClusterBuilder;
use crate::status::NodeList;

/// Adjusts the settings of a node that the configuration does not have.
pub(in crate::cluster) type NodeTuner = Arc<dyn Fn(&mut NodeConfig) + Send + Sync>;

/// The options of [`ClusterBuilder::init_site`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InitOptions {
    /// Only uploads the files of a server that is still running, so that the real initialization is quick.
    pub prepare: bool,
    /// Adopts a site whose objects were copied from another place. This counts as a restore.
    pub from_copy: bool,
    /// With `from_copy`, accepts writes without waiting for peers. No other site may have newer writes than the copy.
    pub alone: bool,
}

/// What was copied into or out of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteTransfer {
    /// The location of the store that holds the site's descriptor.
    pub location: String,
    /// The names of the trees.
    pub trees: Vec<String>,
    /// The size of the site's files, in bytes.
    pub total_bytes: u64,
    /// The number of bytes that had to be transferred.
    pub transferred_bytes: u64,
}

/// The result of [`ClusterBuilder::recover_site`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SiteRecovery {
    /// The files of the new site.
    #[serde(flatten)]
    pub transfer: SiteTransfer,
    /// The slots that were discarded, if the journal had a gap.
    pub discarded: Option<DiscardedSlots>,
    /// Whether the files come from an owner that crashed, so that they may lack its last writes and changes of settings.
    pub after_crash: bool,
}

impl SiteTransfer {
    fn new(store: &NamedStore, summary: TransferSummary) -> Self {
        Self {
            location: store.store.location(),
            trees: summary.trees,
            total_bytes: summary.total_bytes,
            transferred_bytes: summary.transferred_bytes,
        }
    }
}

/// The metadata of an ordinary data directory: the builder's store, or else `meta.redb`.
struct OrdinaryMeta {
    given: Option<Arc<dyn MetaStore>>,
    opened: Mutex<Option<Arc<RedbMeta>>>,
}

impl OrdinaryMeta {
    fn new(builder: &ClusterBuilder) -> Self {
        Self { given: builder.meta.clone(), opened: Mutex::default() }
    }

    fn open(&self, root: &Path) -> Result<Arc<dyn MetaStore>, Error> {
        if let Some(given) = &self.given {
            return Ok(given.clone());
        }
        let meta = Arc::new(RedbMeta::open(&root.join("meta.redb"))?);
        *self.opened.lock() = Some(meta.clone());
        Ok(meta)
    }

    async fn close(self) -> Result<(), Error> {
        let Some(meta) = self.opened.into_inner() else { return Ok(()) };
        Ok(meta.close().await?)
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

impl ClusterBuilder {
    /// Sets the store that `site.store` names, so that the configuration needs no `[stores.NAME]` for it.
    ///
    /// The [`site`](crate::site) module has an example.
    #[must_use]
    pub fn store(mut self, store: Arc<dyn Store>) -> Self {
        match self.config.site.as_ref().map(|site| site.store.clone()) {
            Some(name) => self.types.add_store(name, store),
            None => self.has_unused_store = true,
        }
        self
    }

    /// Adjusts the settings of the node that the configuration does not have. This is intended for simulation.
    #[doc(hidden)]
    #[must_use]
    pub fn tune_node(mut self, tune: impl Fn(&mut NodeConfig) + Send + Sync + 'static) -> Self {
        self.node_tuner = Some(Arc::new(tune));
        self
    }

    /// Locks the data directory, and returns the node that `[site]` describes. It starts to stand by when you call
    /// [`SiteNode::acquire`].
    ///
    /// # Errors
    /// Returns `Invalid` if the configuration is invalid or has no `[site]`, if the credentials of a store cannot be
    /// read, or if the builder has a custom metadata store or log provider. Returns `Conflict` if the data directory is
    /// in use, and `Refused` if it holds an ordinary site.
    pub async fn node(self) -> Result<SiteNode, Error> {
        self.into_node(false).await
    }

    #[inline(never)]
    pub(in crate::cluster) fn into_node(
        mut self,
        is_single_use: bool,
    ) -> BoxFuture<'static, Result<SiteNode, Error>> {
        Box::pin(async move {
            if self.meta.is_some() {
                return Err(invalid(
                    "with [site], the metadata is kept in the store; remove the custom metadata store",
                ));
            }
            let metrics = Metrics::default();
            let store_metrics = StoreMetrics::new(&metrics);
            let mut config = self.node_config(Some(&store_metrics)).await?;
            config.metrics = metrics.clone();
            self.limits = Some(config.limits.clone());
            let SiteStores { journal, files, others } = config.stores.clone();
            let node = SiteNode(Arc::new(NodeInner {
                name: config.name.clone(),
                template: Mutex::new(self),
                stores: Latest::new([journal.clone()].into_iter().chain(files).chain(others).collect()),
                first_store: journal,
                store_metrics,
                gauges: NodeGauges::new(config.cluster.as_str(), &metrics),
                metrics,
                random: config.random.fork(),
                tasks: config.tasks.clone(),
                is_single_use,
                state: Mutex::default(),
                problem_starts: Default::default(),
                acquiring: tokio::sync::Mutex::default(),
                node: Node::new(config),
            }));
            node.0.node.lock_directory().await?;
            Ok(node)
        })
    }

    /// Validates the configuration, and opens the stores.
    async fn node_config(&self, metrics: Option<&StoreMetrics>) -> Result<NodeConfig, Error> {
        let config =
            self.config.clone().validate_with(&self.types).map_err(|error| invalid(error.to_string()))?;
        let Some(site) = config.site.clone() else {
            return Err(invalid(
                "the configuration has no [site] section; `tidewire config example` shows one",
            ));
        };
        if self.log.is_some() {
            return Err(invalid(
                "with [site], the logs are kept in the store; remove the custom log provider",
            ));
        }
        let (tasks, types) = (self.new_tasks(), self.types.clone());
        let open_all = move || -> Result<Vec<NamedStore>, Error> {
            types.store_names(&config).iter().map(|name| types.open_store(&config, name)).collect()
        };
        let mut others = tasks.blocking(open_all).await??;
        if let Some(metrics) = metrics {
            others = others.iter().map(|store| metrics.wrap(store)).collect();
        }
        let mut take = |name: &str| Some(others.remove(others.iter().position(|store| store.name == name)?));
        let journal =
            take(&site.store).ok_or_else(|| invalid(format!("there is no store {}", site.store)))?;
        let files = take(site.files_store());
        let (id, data_dir) = (ClusterId::new(&self.config.cluster.id)?, &self.config.cluster.data_dir);
        let mut node = NodeConfig::new(id, &site.node, data_dir, SiteStores { journal, files, others });
        node.url = site.url.as_deref().unwrap_or_default().trim_end_matches('/').to_owned();
        (node.lease, node.linger) = (site.lease.get(), site.linger.map(|linger| linger.get()));
        node.settings_checksum = self.config.shared_checksum();
        (node.configured_trees, node.accept_clock) = (configured_trees(&self.config), self.accept_clock);
        node.limits = self.limits.as_ref().map_or_else(|| self.config.limits(), Limits::detached);
        // A checkpoint holds several pieces, and the store's client may copy them.
        node.tuning.piece_bytes =
            crate::memory::buffer_bytes(&node.limits.memory, node.tuning.piece_bytes, 128);
        node.disk = self.disk.clone().unwrap_or(node.disk);
        node.wall = self.wall.clone().unwrap_or(node.wall);
        node.random = self.random.clone().unwrap_or_else(Random::from_os);
        node.tasks = tasks;
        self.node_tuner.iter().for_each(|tune| tune(&mut node));
        Ok(node)
    }

    /// Creates the site in its store. Do this once, on one node, before any node opens the site.
    ///
    /// If `cluster.data_dir` is the directory of a stopped server or a restored backup, its data is uploaded, and it
    /// becomes a node's directory. Otherwise the site starts empty.
    ///
    /// # Errors
    /// - `Invalid` if the configuration is invalid or has no `[site]`.
    /// - `Conflict` if the store already has this site, or a server is using the data directory.
    /// - `Refused` if the store is unsafe to use, and `Unavailable` if it cannot be reached.
    pub async fn init_site(self, options: InitOptions) -> Result<SiteTransfer, Error> {
        self.init_site_boxed(options).await
    }

    #[inline(never)]
    fn init_site_boxed(self, options: InitOptions) -> BoxFuture<'static, Result<SiteTransfer, Error>> {
        Box::pin(async move {
            if options.prepare && options.from_copy || options.alone && !options.from_copy {
                return Err(invalid(
                    "prepare cannot be combined with from_copy, and alone requires from_copy",
                ));
            }
            let (config, meta) = (self.node_config(None).await?, OrdinaryMeta::new(&self));
            check_store(&config.stores.journal, &config.random).await?;
            let summary = if options.prepare {
                node::prepare(&config).await
            } else if options.from_copy {
                node::init_from_copy(&config, options.alone).await
            } else {
                node::init(&config, &|root: &Path| meta.open(root)).await
            };
            config.tasks.abort_and_join().await;
            // The metadata was only read, and its file is gone after a success.
            let _unchanged = meta.close().await;
            Ok(SiteTransfer::new(&config.stores.journal, summary?))
        })
    }

    /// Creates the site again after its store has lost data, from the directory of its last owner or from what the store
    /// still has. Stop all nodes first.
    ///
    /// This counts as a restore, so peers return newer writes. The other nodes need empty data directories afterwards.
    ///
    /// # Errors
    /// - Those of [`init_site`](Self::init_site).
    /// - `Refused` if `cluster.data_dir` does not suit the source, and `Corrupt` if the source is incomplete.
    pub async fn recover_site(self, options: RecoveryOptions) -> Result<SiteRecovery, Error> {
        self.recover_site_boxed(options).await
    }

    #[inline(never)]
    fn recover_site_boxed(self, options: RecoveryOptions) -> BoxFuture<'static, Result<SiteRecovery, Error>> {
        Box::pin(async move {
            let config = self.node_config(None).await?;
            check_store(&config.stores.journal, &config.random).await?;
            let recovery = node::recover(&config, options).await;
            config.tasks.abort_and_join().await;
            recovery.map(|recovery| SiteRecovery {
                transfer: SiteTransfer::new(&config.stores.journal, recovery.transfer),
                discarded: recovery.discarded,
                after_crash: recovery.is_after_crash,
            })
        })
    }

    /// Takes the site out of its store, and writes an ordinary data directory at `data_dir`. Stop all nodes first.
    ///
    /// No node can open the site in the store afterwards. Run the new directory with a configuration without `[site]`.
    ///
    /// # Errors
    /// - `Invalid` if the configuration is invalid or has no `[site]`.
    /// - `Conflict` if a node is serving the site, and `Refused` if `data_dir` holds other data.
    /// - `Unavailable` if the store cannot be reached, or the directory cannot be written.
    pub async fn export_site(self, data_dir: &Path) -> Result<SiteTransfer, Error> {
        self.export_site_boxed(data_dir).await
    }

    #[inline(never)]
    fn export_site_boxed(self, data_dir: &Path) -> BoxFuture<'_, Result<SiteTransfer, Error>> {
        Box::pin(async move {
            let (config, meta) = (self.node_config(None).await?, OrdinaryMeta::new(&self));
            // The site may have moved. If it cannot be read, the export reports why.
            let live = node::read_cluster(&config.stores, &config.cluster).await.ok();
            let moved_to =
                live.and_then(|live| config.stores.others.iter().find(|store| store.name == live.store));
            let summary = node::export(&config, data_dir, &|root: &Path| meta.open(root)).await;
            config.tasks.abort_and_join().await;
            let (closed, summary) = (meta.close().await, summary?);
            closed.map(|()| SiteTransfer::new(moved_to.unwrap_or(&config.stores.journal), summary))
        })
    }

    /// Reads the site's owner and standbys from the store. This works while no node is running.
    ///
    /// # Errors
    /// Returns `NotFound` if the store has no such site, and `Unavailable` if it cannot be reached.
    pub async fn list_nodes(self) -> Result<NodeList, Error> {
        let config = self.node_config(None).await?;
        let summary = node::read_cluster(&config.stores, &config.cluster).await?;
        let now = config.wall.now_millis();
        let reader = Node::new(config);
        let notes = reader.standbys().await?;
        let nodes = node_list(summary.owner, summary.epoch, &notes, summary.settings_checksum, now);
        Ok(NodeList { unfit: reader.unfit_standbys(), ..nodes })
    }

    /// Like [`Cluster::reclaim_store`](crate::Cluster::reclaim_store), but needs no running node.
    ///
    /// # Errors
    /// Fails if the site still uses the store, or if a store cannot be reached.
    pub async fn reclaim_store(self, name: &str) -> Result<u64, Error> {
        Node::new(self.node_config(None).await?).reclaim(name).await
    }
}
