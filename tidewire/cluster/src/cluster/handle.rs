//! [`Cluster`], the handle to a running site.

use std::sync::Arc;
use std::collections::BTreeSet;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::metrics::Metrics;
use tidewire_core::opaque::{Opaque, self};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{SagaLocks, SnapshotReport, Tree, WebhookService};
use tokio_util::sync::CancellationToken;

#[cfg(feature = "server")]
use super::backup::BackupJobs;
use super::certificates::CertificateWatch;
use super::context::SiteContext;
use super::directory::DirectoryAccess;
use super::health::HealthMemory;
use super::homes::TreeHomes;
use super::log_ends::LogEnds;
use super::meta_store::Meta;
use super::peers::first_catch_up::FirstCatchUp;
use super::peers::flow_control::show_freshness;
use super::peers::links::Links;
use super::recovery::rejoin::Rejoin;
use super::recovery_status::RecoveryStatus;
use super::retirement::Retirements;
use super::shutdowns::ShutdownHistory;
use super::sinks::Sinks;
use super::site::{ClusterBuilder, Tenure};
use super::sources::Sources;
use super::sources::metrics::show_sources;
use super::stopping::StopState;
use super::trees::log_providers::LogProviders;
use super::trees::verification::ScheduledComparisons;
use crate::config::{ClusterConfig, self};
use crate::memory;
use super::site_tree::{EntrySource, TreeTable};



pub(super) struct Inner {
    pub(super) context: Arc<SiteContext>,
    pub(super) directory_access: Arc<DirectoryAccess>,
    pub(super) health: HealthMemory,
    pub(super) meta: Meta,
    pub(super) saga_locks: SagaLocks,
    pub(super) trees: Arc<TreeTable>,
/// The trees that other settings of the configuration name.
pub(super) named_trees: Mutex<BTreeSet<String>>,
    pub(super) logs: LogProviders,
    pub(super) links: Links,
    pub(super) sinks: Sinks,
    pub(super) sources: Sources,
    pub(super) certificates: CertificateWatch,
    #[cfg(feature = "server")]
    pub(super) backups: BackupJobs,
    #[cfg(feature = "server")]
    pub(super) latencies: crate::frontend::latency::RequestLatencies,
    pub(super) recovery_status: Arc<RecoveryStatus>,
    pub(super) rejoin: Rejoin,
    pub(super) retirements: Retirements,
    pub(super) homes: TreeHomes,
    pub(super) first_catch_up: FirstCatchUp,
    pub(super) comparisons: Arc<ScheduledComparisons>,
    pub(super) stopping: StopState,
    pub(super) shutdowns: ShutdownHistory,
    pub(super) log_ends: LogEnds,
    pub(super) volumes: Mutex<Vec<super::trees::disk_space::Volume>>,
    
    pub(super) webhooks: Mutex<Option<Arc<WebhookService>>>,
    /// The ownership under which the cluster runs, if the site is kept in a store.
    pub(super) tenure: Option<Tenure>,
}

/// A handle to a running site, with its trees, peers and sinks.
///
/// Cloning is cheap, and all clones refer to the same site. Call [`shutdown`](Self::shutdown) when you are done.
/// Dropping the last clone without it loses no acknowledged write, but makes the next start slower. Either way, its
/// trees [close](Tree#closing) and the data directory can be opened again.
///
/// The site runs on the Tokio runtime that opened it, and closes if that runtime is dropped.
///
/// # Everyday methods
///
/// | To | Use |
/// |---|---|
/// | start and stop a site | [`builder`](Self::builder), [`shutdown`](Self::shutdown) |
/// | open or create a tree | [`tree`](Self::tree) |
/// | check its health | [`problems`](Self::problems), [`status`](Self::status) |
/// | add a peer or a sink while it runs | [`add_peer`](Self::add_peer), [`add_sink`](Self::add_sink) |
///
/// # Examples
///
/// Open two sites, and replicate a write from one to the other:
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use tidewire::{Cluster, ClusterConfig, Event, Peer, Start};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// let open = async |id: &str| {
///     let mut config = ClusterConfig::new(id, dir.path().join(id));
///     config.listen.replication = ([127, 0, 0, 1], 0).into(); // any free port
///     Cluster::open(config).await
/// };
/// let (eu, us) = (open("eu-west").await?, open("us-east").await?);
/// let (eu_orders, us_orders) = (eu.tree("orders").await?, us.tree("orders").await?);
///
/// for (site, other) in [(&eu, &us), (&us, &eu)] {
///     let address = other.replication_address().expect("the site listens");
///     site.add_peer(Peer::new(other.id().as_str(), format!("http://{address}"))).await?;
/// }
///
/// let version = eu_orders.put("order-17", "paid").await?;
///
/// // Wait for the write to arrive on the other site.
/// let mut changes = us_orders.changes(Start::Beginning);
/// while !matches!(changes.next().await?, Event::Change(_)) {}
/// assert_eq!(us_orders.fetch("order-17").await?.map(|found| found.version), Some(version));
///
/// eu.shutdown().await?;
/// us.shutdown().await?;
/// # Ok(())
/// # }
/// ```
///
/// # Cancel safety
///
/// Let methods that change peers, sinks or the configuration run to completion. If such a future is dropped, the change
/// may be partly applied, and whatever it stored takes effect at the next start. [`shutdown`](Self::shutdown) and
/// [`abort`](Self::abort) can be called again after being cancelled. All other methods are cancel safe.
#[derive(Clone)]
pub struct Cluster(pub(super) Arc<Opaque<Inner>>);

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("id", &self.0.context.id).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Opens a site with the default components: the file system, the system clock and gRPC.
    ///
    /// # Errors
    /// See [`ClusterBuilder::open`].
    pub async fn open(config: ClusterConfig) -> Result<Self, Error> {
        Self::builder(config).open().await
    }

    /// Returns a builder for opening a site with custom components.
    pub fn builder(config: ClusterConfig) -> ClusterBuilder {
        ClusterBuilder::new(config)
    }

    pub(super) async fn start(inner: Inner) -> Result<Self, Error> {
        let cluster = Self(opaque::share(inner));
        cluster.close_with_runtime();
        let opened = cluster.open_everything().await;
        if let Err(error) = opened {
            cluster.stop_now().await;
            return Err(error);
        }
        Ok(cluster)
    }

    #[inline(never)]
    fn open_everything(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.recall_shutdowns().await?;
            self.catalog().recall_trees().await?;
            self.0.health.notices.load(self.0.context.meta.as_ref()).await?;
            self.restoration().look_if_restored().await?;
            self.retirement().recall_retirements().await?;
            
            self.check_trees_of_last_batches()?;
            if self.0.context.is_isolated {
                return self.open_isolated().await;
            }
            let members = self.restoration().rejoin().await?;
            self.restoration().adopt_named_trees().await?;
            self.recall_new_trees(self.restoration().is_invited()).await?;
            self.recover_sinks(&members).await?;
            self.restoration().find_lost_trees().await?;
            self.0.links.end_early_offers().await;
            let config = self.0.context.config();
            self.catalog().open_trees(&config).await?;
            self.catalog().open_remembered_trees().await?;
            self.complete_last_batches().await?;
            self.guard_against_drills(&self.trees()).await?;
            let remembered = self.0.trees.names_from(EntrySource::Remembered);
for name in self.0.trees.stored_trees() {
                let is_remembered = remembered.contains(&name);
                if !is_remembered && !config.trees.iter().any(|tree| tree.name == name) {
                    tracing::warn!(
                        tree = name,
                        "a tree on disk is not configured; it is not served, and its files are kept"
                    );
                }
            }
            self.0.links.listen(&self.0.context.tasks, &config.peers).await?;
            self.damage().announce_damage();
            self.retirement().enforce_retirements().await;
            for tree in self.trees() {
                self.enroll(&tree).await?;
            }
            self.retention().watch_disk_space().await?;
            self.0.context.partners.introduce(None).await?;
            self.recall_first_catch_up().await?;
            #[cfg(feature = "server")]
            self.recall_last_backup().await?;
            self.0.links.recall(&config.peers).await?;
            for peer in &config.peers {
                self.0.links.list(&ClusterId::new(&peer.id)?, peer.clone()).await?;
            }
            self.0.links.complete_roll();
            self.0.links.connect().await?;
            self.watch_new_trees();
            for tree in self.trees() {
                self.0.homes.start(self, &tree).await;
            }
            self.remove_former_sinks(&members).await?;
            self.restoration().catch_up();
            self.watch_refused_logs();
            self.restoration().recover_older_logs();
            self.watch_unread_mail();
            self.watch_first_catch_up();
            self.watch_directory();
            self.watch_progress();
            self.watch_log_ends();
            self.retention().collect_while_memory_is_full();
            self.eviction().watch_eviction();
            self.start_sinks_and_sources().await?;
            self.retirement().watch_retirements();
            self.repairs().start_scheduled_comparisons();
            self.interests().apply_pending_interests().await;
            Ok(())
        })
    }

    pub(super) async fn enroll(&self, tree: &Tree) -> Result<(), Error> {
        let name = &tree.identity().tree;
let deleted = || Error::new(ErrorKind::NotFound, format!("tree {name} has just been deleted"));
let site_tree = self.0.trees.get(name.as_str()).ok_or_else(deleted)?;
        self.note_new_tree(tree);
        self.0.links.enroll_tree(&site_tree).await?;
        site_tree.apply_settings();
        if !self.0.context.is_isolated {
            self.eviction().start_evicting(tree);
        }
        self.retention().keep_readers(tree).await?;
        self.accept_destinations(tree);
        self.repairs().let_compare(tree);
        self.guard_creation(tree);
        self.update_new_trees();
        self.0.recovery_status.hold_writes(tree);
        self.start_webhooks(tree);
        Ok(())
    }

    /// Returns the site's id (`cluster.id`).
    pub fn id(&self) -> &ClusterId {
        &self.0.context.id
    }

    /// Returns the id of this run, which changes at every start.
    #[doc(hidden)]
    pub fn boot(&self) -> BootId {
        self.0.context.boot
    }

    /// Returns the address on which this site accepts links from peers, or `None` if it is not listening.
    /// A site whose peers all use custom transports does not listen for gRPC.
    pub fn replication_address(&self) -> Option<String> {
        self.0.links.address()
    }

    /// Updates the site's gauges and returns its metrics.
    pub fn metrics(&self) -> &Metrics {
        self.0.links.status();
        for tree in self.trees() {
            tree.size();
            tree.consumer_admin().show_consumers();
            self.show_dead_letters(&tree);
            self.show_stability(&tree);
            self.retention().show_log_limits(&tree);
            self.show_saturation(&tree);
            self.show_values(&tree);
            tree.show_buffers(&self.0.context.buffers);
            show_freshness(&self.0.context.metrics, &tree, &self.0.links, self.0.context.clock.wall_millis());
        }
        self.0.tenure.iter().for_each(|tenure| _ = tenure.node_metrics());
        memory::show(&self.0.context.limits.memory, &self.0.context.metrics);
        self.retention().show_disk_space();
        self.0.links.show_buffers(&self.0.context.buffers);
        self.show_certificates();
        self.repairs().show_comparisons();
        self.0.context.redis.lock().iter().for_each(|port| port.show(&self.0.context.metrics));
        self.0.links.show_mailboxes(&self.0.context.metrics);
        self.0.links.show_unknown(&self.0.context.metrics);
        self.0.sinks.show_buffers(&self.0.context.buffers);
        show_sources(&self.0.context.metrics, &self.sources());
        #[cfg(feature = "server")]
        self.show_backups();
        self.show_health();
        &self.0.context.metrics
    }

    /// Returns a token that is cancelled when the site starts to stop.
    pub fn stop_token(&self) -> CancellationToken {
        self.0.context.tasks.stop_token()
    }

    /// Returns the set of tasks that end when this site stops.
    #[doc(hidden)]
    pub fn tasks(&self) -> &Tasks {
        &self.0.context.tasks
    }

    /// Returns the tree called `name`, opening or creating it if necessary.
    ///
    /// The tree uses its settings from the configuration, or the defaults if it is not listed there. In that case, every
    /// later start opens and replicates it too, until it is [deleted](Self::delete_tree) or the configuration lists it.
    ///
    /// # Errors
    /// Returns `Invalid` if the name is invalid, `Refused` if a setting that is fixed at creation has changed, and
    /// `Corrupt` if the tree's files are damaged. Such a tree stays closed until the next start, or until it is deleted.
    pub async fn tree(&self, name: &str) -> Result<Tree, Error> {
        self.tree_boxed(name).await
    }

    #[inline(never)]
    fn tree_boxed<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Tree, Error>> {
        Box::pin(async move {
            if let Some(tree) = self.find_tree(name) {
                return Ok(tree);
            }
            let configured = self.0.context.config().trees.iter().find(|tree| tree.name == name).cloned();
            let (cluster, settings) =
                (self.clone(), configured.unwrap_or_else(|| config::TreeConfig::new(name)));
            // Run to completion even if the caller is gone, or the tree could stay open without being replicated.
            let work = async move {
                if cluster.0.recovery_status.catching_up().is_some() {
                    cluster.restoration().prepare_opening(&settings, &cluster.peers()).await?;
                }
                cluster.start_tree(settings).await
            };
            self.0.context.tasks.finish(format!("opening tree {name}"), work).await
        })
    }

    /// Opens a tree while the site runs, and starts to replicate it.
    pub(super) fn start_tree(&self, settings: config::TreeConfig) -> BoxFuture<'_, Result<Tree, Error>> {
        Box::pin(async move {
            let started = self.open_and_connect(&settings).await;
            self.0.recovery_status.note_opening(settings, started.is_err());
            started
        })
    }

    async fn open_and_connect(&self, settings: &config::TreeConfig) -> Result<Tree, Error> {
        let tree = self.catalog().open_tree(settings).await?;
        self.guard_against_drills(std::slice::from_ref(&tree)).await?;
        self.enroll(&tree).await?;
        self.0.homes.start(self, &tree).await;
        self.0.trees.publish();
        self.0.context.partners.introduce(Some(&tree.identity().tree)).await?;
        self.0.links.connect().await?;
        self.interests().watch_pending_interest(&tree.identity().tree);
        self.list_removed_sinks(&tree.identity().tree).await;
        Ok(tree)
    }

    /// Returns the tree called `name` if it is open.
    #[inline]
    pub fn find_tree(&self, name: &str) -> Option<Tree> {
        self.0.trees.find(name)
    }

    /// Writes a snapshot of an open tree, so that the next start replays only the log after it.
    ///
    /// # Errors
    /// Returns `NotFound` if the tree is not open. See also [`Tree::snapshot`].
    pub async fn snapshot(&self, tree: &str) -> Result<SnapshotReport, Error> {
        match self.find_tree(tree) {
            Some(tree) => tree.snapshot().await,
            None => {
                Err(Error::new(ErrorKind::NotFound, format!("no tree {tree:?} is open on {}", self.id())))
            }
        }
    }

    /// Returns the open trees, sorted by name.
    #[inline]
    pub fn trees(&self) -> Vec<Tree> {
        self.0.trees.all()
    }

    /// Shuts the site down cleanly.
    ///
    /// Lets the handlers of consumers finish their current items, stops accepting writes, makes pending writes durable,
    /// sends the rest of the log to peers and sinks, stores their positions, and releases leases. With `[site]`, it then
    /// stores a checkpoint and hands the site over, so that a standby takes over without waiting.
    /// [`last_shutdown`](Self::last_shutdown) then returns the work that was left.
    ///
    /// Afterwards, readers and waits fail with an error for which [`Error::is_shutting_down`] is true. The data directory
    /// and the address are free, even if handles still exist. Further calls wait for the first, and return its result.
    /// The shutdown continues if the future is dropped.
    ///
    /// The waits share `limits.drain_budget`. If a stuck handler uses it up, each later step still gets a few seconds.
    /// A [destination](Tree::deliver_to) may use the whole budget, unless it keeps failing or a call takes 30 s. So may a
    /// [feed](Tree::follow), unless it is not read for 2 s. Peers and other sinks get 5 s.
    ///
    /// # Errors
    /// Fails if the final positions cannot be stored, or if the node has lost the site. No acknowledged write is lost in
    /// either case.
    pub async fn shutdown(&self) -> Result<(), Error> {
        match &self.0.tenure {
            Some(tenure) => tenure.hand_over(None).await,
            None => self.stop_in_own_task().await,
        }
    }

    /// Stops the site immediately, as a crash would, and waits until nothing accesses the data directory.
    ///
    /// With `[site]`, a standby takes over when this node's lease has expired.
    pub async fn abort(&self) {
        match &self.0.tenure {
            Some(tenure) => tenure.abort().await,
            None => self.stop_now().await,
        }
    }
}
