//! [`ClusterBuilder`], which opens a [`Cluster`] with custom components.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_applier::PartnerTrees;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::Disk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MetaStore;
use tidewire_core::metrics::BufferMetrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::Transport;
use tidewire_core::tree::ReplayMonitor;
use tidewire_core::wal::{LogSource, WalMetrics};
use tidewire_mailbox::Mailbox;
use tidewire_site::store::Store;
use tokio::time::Instant;

use super::Tenure;
use super::components::{
    boot_ids, ceiling, checked, commit_runner, new_metrics, open_clock, open_coordinator, open_directory,
    site_limits, transports, tree_metrics, with_log,
};
use super::offline::NodeTuner;
use super::parts::{Inner, SiteResources};
use crate::cluster::Cluster;
use crate::cluster::context::SiteContext;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery::members_file::MembersFile;
use crate::cluster::recovery::rejoin::Rejoin;
use crate::cluster::site_files::SiteFiles;
use crate::cluster::site_tree::TreeTable;
use crate::config::{ClusterConfig, Peer, Types};

/// A builder that opens a [`Cluster`] with custom components or limits. Create one with [`Cluster::builder`].
///
/// Components that you do not replace use the defaults: the file system, the system clock and gRPC.
///
/// # Examples
///
/// Open a site with a wall clock that the program controls:
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use std::sync::Arc;
///
/// use tidewire::plugin::WallClock;
/// use tidewire::{Cluster, ClusterConfig};
///
/// #[derive(Debug)]
/// struct FixedClock(u64);
///
/// impl WallClock for FixedClock {
///     fn now_millis(&self) -> u64 {
///         self.0
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// let mut config = ClusterConfig::new("eu-west", dir.path());
/// config.listen.replication = "127.0.0.1:0".parse()?;
/// let now = 1_800_000_000_000;
/// let cluster = Cluster::builder(config).wall(Arc::new(FixedClock(now))).open().await?;
///
/// let version = cluster.tree("orders").await?.put("order-17", "paid").await?;
/// assert_eq!(version.hlc.millis(), now);
/// cluster.shutdown().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ClusterBuilder {
    pub(super) config: ClusterConfig,
    pub(super) disk: Option<Arc<dyn Disk>>,
    pub(super) meta: Option<Arc<dyn MetaStore>>,
    pub(super) wall: Option<Arc<dyn WallClock>>,
    transport: Option<Arc<dyn Transport>>,
    pub(super) random: Option<Random>,
    pub(super) limits: Option<Limits>,
    commit_latency: Option<std::time::Duration>,
    pub(super) accept_clock: bool,
    rejoin: bool,
    members_file: Option<MembersFile>,
    pub(super) log: Option<Arc<dyn LogSource>>,
    pub(super) types: Types,
    /// Whether [`store`](Self::store) was called although the configuration has no `[site]`.
    pub(super) has_unused_store: bool,
    pub(super) node_tuner: Option<NodeTuner>,
    replay_monitor: Option<ReplayMonitor>,
    is_isolated: bool,
}

impl ClusterBuilder {
    pub(in crate::cluster) fn new(config: ClusterConfig) -> Self {
        let members_file = config.unlisted.config_file.as_deref().map(MembersFile::next_to);
        Self {
            config,
            disk: None,
            meta: None,
            wall: None,
            transport: None,
            random: None,
            limits: None,
            commit_latency: None,
            accept_clock: false,
            rejoin: false,
            members_file,
            log: None,
            types: Types::default(),
            has_unused_store: false,
            node_tuner: None,
            replay_monitor: None,
            is_isolated: false,
        }
    }

    /// Sets the address on which this site accepts links from its peers (`listen.replication`).
    ///
    /// With port 0, the site takes any free port, which [`Cluster::replication_address`] returns.
    #[must_use]
    pub fn listen(mut self, address: SocketAddr) -> Self {
        self.config.listen.replication = address;
        self
    }

    /// Adds a site with which this one replicates all trees that both have. That site must name this one as a peer too.
    ///
    /// For other settings than the defaults, add a [`Peer`] to [`ClusterConfig::peers`] instead.
    #[must_use]
    pub fn peer(mut self, id: impl Into<String>, url: impl Into<String>) -> Self {
        self.config.peers.push(Peer::new(id, url));
        self
    }

    /// Keeps all data in memory and opens no sockets, for testing a program that embeds Tidewire.
    ///
    /// Requires the `testing` feature.
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), tidewire::Error> {
    /// use tidewire::{Cluster, ClusterConfig};
    ///
    /// let cluster = Cluster::builder(ClusterConfig::new("test", "never-made")).in_memory().open().await?;
    /// let orders = cluster.tree("orders").await?;
    /// orders.put("order-17", "paid").await?;
    /// assert!(orders.fetch("order-17").await?.is_some() && !std::path::Path::new("never-made").exists());
    /// # cluster.shutdown().await
    /// # }
    /// ```
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn in_memory(mut self) -> Self {
        use crate::plugin::testing::{MemDisk, MemMeta, MemNetwork};
        // An invalid id is reported by `open`.
        if let (None, Ok(id)) = (&self.transport, ClusterId::new(&self.config.cluster.id)) {
            self = self.transport(Arc::new(MemNetwork::new(&Random::from_seed(0)).endpoint(&id)));
        }
        self.disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::default()))
    }

    /// Sets the file system that stores the site's files.
    #[must_use]
    pub fn disk(mut self, disk: Arc<dyn Disk>) -> Self {
        self.disk = Some(disk);
        self
    }

    /// Sets the metadata store, which holds positions, leases and the clock's ceiling.
    #[must_use]
    pub fn meta(mut self, meta: Arc<dyn MetaStore>) -> Self {
        self.meta = Some(meta);
        self
    }

    /// Sets the wall clock.
    #[must_use]
    pub fn wall(mut self, wall: Arc<dyn WallClock>) -> Self {
        self.wall = Some(wall);
        self
    }

    /// Sets the transport that connects to other sites, replacing gRPC. It gets the URLs of peers as they are.
    #[must_use]
    pub fn transport(mut self, transport: Arc<dyn Transport>) -> Self {
        self.transport = Some(transport);
        self.types.replaces_grpc = true;
        self
    }

    /// Sets the source of randomness.
    #[must_use]
    pub fn random(mut self, random: Random) -> Self {
        self.random = Some(random);
        self
    }

    /// Sets all limits, including those that have no setting. They replace the limits in the configuration.
    ///
    /// A [reload](Cluster::reload) replaces only the limits whose settings have changed.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = Some(limits);
        self
    }

    /// Runs everything as tasks on the current runtime, without threads, and makes each commit take up to
    /// `commit_latency`.
    ///
    /// This is intended for simulation, together with an in-memory disk and metadata store.
    #[must_use]
    pub fn simulated(mut self, commit_latency: std::time::Duration) -> Self {
        self.commit_latency = Some(commit_latency);
        self
    }

    /// Sets the provider that stores the logs of trees that name no `log_provider`. By default,
    /// logs are files in the data directory.
    ///
    /// A tree must always be opened with the provider that it was created with.
    #[must_use]
    pub fn log_provider(mut self, log: Arc<dyn LogSource>) -> Self {
        self.log = Some(log);
        self
    }

    /// Adds a log provider for the trees whose [`log_provider`](crate::config::TreeConfig::log_provider) is its
    /// [name](LogSource::name). Other trees keep the default provider.
    #[must_use]
    pub fn named_log_provider(mut self, log: Arc<dyn LogSource>) -> Self {
        self.types.add_named_log(log);
        self
    }

    /// Provides the store that settings such as `backup.store` call `name`, in place of a `[stores.NAME]` section.
    #[must_use]
    pub fn named_store(mut self, name: impl Into<String>, store: Arc<dyn Store>) -> Self {
        self.types.add_store(name, store);
        self
    }

    /// Provides the mailbox that a peer's [`mailbox`](crate::config::MailboxConfig) of the type `provided` calls
    /// `address`.
    #[must_use]
    pub fn named_mailbox(mut self, address: impl Into<String>, mailbox: Arc<dyn Mailbox>) -> Self {
        self.types.add_mailbox(address.into(), mailbox);
        self
    }

    /// Provides the secret of a mailbox peer, in place of its `secret_file`. It must have at least 16 bytes.
    #[must_use]
    pub fn mailbox_secret(mut self, peer: impl Into<String>, secret: impl Into<Vec<u8>>) -> Self {
        self.types.add_mailbox_secret(peer.into(), secret.into());
        self
    }

    /// Sets the plugin types that the configuration can name, in addition to the built-in ones.
    #[cfg(feature = "server")]
    #[must_use]
    #[doc(hidden)]
    pub fn types(mut self, types: Types) -> Self {
        self.types = types;
        self.types.replaces_grpc = self.transport.is_some();
        self
    }

    /// Confirms that the wall clock is correct, and accepts versions however far ahead of it they are.
    ///
    /// This covers the versions that this site issued earlier and, until the next start, those of its peers. Use it for
    /// a single start after a clock was wrong.
    #[must_use]
    pub fn accept_clock(mut self, accept: bool) -> Self {
        self.accept_clock = accept;
        self
    }

    /// Confirms that this site has lost its files, and gives up the writes that no peer has received.
    ///
    /// The site keeps its ID. [`open`](Self::open) waits until a peer in the configuration answers, and the site then
    /// refuses writes until it has fetched its data. Trees with files are left alone, unless the peers refuse their log
    /// and it has no writes of this site. This has no effect with `[site]`.
    #[must_use]
    pub fn rejoin(mut self, rejoin: bool) -> Self {
        self.rejoin = rejoin;
        self
    }

    /// Sets the file from which a new, rejoining or restored site takes the peers and trees that it lacks.
    #[cfg(feature = "server")]
    #[must_use]
    #[doc(hidden)]
    pub fn members_file(mut self, file: Option<MembersFile>) -> Self {
        self.members_file = file;
        self
    }

    /// Sets a monitor that shows the progress of the replays while [`open`](Self::open) runs, and can interrupt them.
    ///
    /// It is not used with `[site]`, where [`SiteNode::metrics`](crate::site::SiteNode::metrics) shows the progress.
    #[must_use]
    #[doc(hidden)]
    pub fn replay_monitor(mut self, monitor: ReplayMonitor) -> Self {
        self.replay_monitor = Some(monitor);
        self
    }

    /// Opens the site as `serve --isolated` does. It must have no `[site]`, and the caller must add no peers or
    /// connectors.
    #[must_use]
    #[doc(hidden)]
    pub fn isolated(mut self, is_isolated: bool) -> Self {
        self.is_isolated = is_isolated;
        self
    }

    /// Opens the site: replays its trees, then starts receiving from peers, and then starts sending.
    ///
    /// With `[site]`, this first stands by until the process [owns the site](crate::site), and can also fail like
    /// [`SiteNode::acquire`](crate::site::SiteNode::acquire). Dropping the future cancels the operation.
    ///
    /// # Errors
    /// - `Invalid` if the configuration is invalid.
    /// - `Conflict` if the data directory or an address is in use. The call first waits two seconds for the directory,
    ///   in case its site has just been dropped.
    /// - `Corrupt` if the metadata or every tree is damaged, or with `[site]` any tree. Otherwise the site opens without
    ///   its damaged trees, and reports them among its [problems](Cluster::problems).
    /// - `Refused` if a setting that is fixed at creation, such as `cluster.id`, has changed, or if a crash
    ///   interrupted a [batch across trees](Cluster::batch) and one of those trees is missing.
    pub async fn open(self) -> Result<Cluster, Error> {
        self.open_boxed().await
    }

    #[inline(never)]
    fn open_boxed(self) -> BoxFuture<'static, Result<Cluster, Error>> {
        Box::pin(async move {
            if self.config.site.is_some() {
                return Box::pin(async { self.into_node(true).await?.acquire().await }).await;
            }
            if self.has_unused_store {
                let message =
                    "the builder has a store, but the configuration has no site settings; set `config.site`";
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            self.open_with(None).await
        })
    }

    pub(super) fn new_tasks(&self) -> Tasks {
        Tasks::new(if self.commit_latency.is_some() { Threads::Inline } else { Threads::Spawn })
    }

    /// Opens the data directory as it is. On a node, the disk and the metadata store must be those of `tenure`.
    pub(super) async fn open_with(self, tenure: Option<Tenure>) -> Result<Cluster, Error> {
        let (links, resources) = self.open_components(tenure).await?;
        Cluster::start(Inner::new(links, resources).await?).await
    }

    /// Opens what the parts of a site build on: its files, its context, an empty table of trees, and links that do not run.
    pub(super) async fn open_components(
        self,
        tenure: Option<Tenure>,
    ) -> Result<(Arc<Links>, SiteResources), Error> {
        let (tasks, types, node) = (self.new_tasks(), with_log(self.types, self.log), tenure.as_ref());
        let config = checked(self.config, &types)?;
        let (id, limits) = (ClusterId::new(&config.cluster.id)?, site_limits(self.limits, &config, node));
        let (random, dials_urls) = (self.random.unwrap_or_else(Random::from_os), self.transport.is_none());
        let (directory, directory_access, disk, meta) =
            open_directory(&config, self.disk, self.meta, &limits, &tasks).await?;
        let wall = self.wall.unwrap_or_else(|| Arc::new(SystemClock));
        let clock = open_clock(wall.clone(), ceiling(&meta, node), &limits, self.accept_clock).await?;
        let (runner, metrics) = (commit_runner(self.commit_latency, &tasks, &random), new_metrics(node));
        let (transports, certificates) = transports(self.transport, &config, &types)?;
        let (boot, link_boot) = boot_ids(&random, node);
        let site_files = Arc::new(SiteFiles::open(&disk, &directory.root, &meta)?);
        let coordinator =
            open_coordinator(&directory, &site_files, &clock, &limits, &tasks, &metrics, node).await?;
        let context = Arc::new(SiteContext {
            partners: PartnerTrees::new(coordinator.clone(), tasks.clone()),
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: tree_metrics(&metrics, node, self.replay_monitor),
            buffers: BufferMetrics::new(&metrics),
            config: Mutex::new(Arc::new(config)),
            config_changed: Latest::new(()),
            reloading: tokio::sync::Mutex::default(),
            id,
            boot,
            random,
            limits,
            types,
            tasks,
            disk,
            directory,
            site_files,
            meta: meta.store(),
            wall,
            clock,
            runner,
            coordinator,
            metrics,
            redis: Mutex::default(),
            started: Instant::now(),
            is_isolated: self.is_isolated,
            node: node.map(|tenure| tenure.shared.clone()),
            is_draining: AtomicBool::new(false),
            close_cause: OnceLock::new(),
        });
        let trees = Arc::new(TreeTable::new(&context));
        let links = Arc::new(Links::new(&context, &trees, link_boot, transports, dials_urls));
        let rejoin = Rejoin::new(self.rejoin && tenure.is_none(), self.members_file);
        Ok((links, SiteResources { directory_access, meta, certificates, rejoin, tenure }))
    }
}
