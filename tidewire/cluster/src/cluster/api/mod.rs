//! [`Cluster`], the handle to a running site, and its public methods. They pass the work on to the parts.

// Rustdoc lists methods in the order of their modules, so the everyday ones come first. Blank lines keep rustfmt from sorting.
mod peers;

mod sinks;

mod trees;

#[cfg(feature = "server")]
pub(crate) mod backups;
mod batch;
#[cfg(feature = "server")]
mod client_links;
#[cfg(feature = "server")]
mod dead_letters;
mod edges;
mod homes;
#[cfg(feature = "server")]
mod peer_commands;
#[cfg(feature = "server")]
mod reader_commands;
mod retirements;
mod sagas;
#[cfg(feature = "server")]
mod servers;
mod sources;
mod trace;

use std::sync::Arc;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::metrics::Metrics;
use tidewire_core::opaque::Opaque;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{SnapshotReport, Tree, WebhookAllowList, WebhookSender};
use tokio_util::sync::CancellationToken;

use super::findings::ProblemReader;
use super::peers::flow_control::show_freshness;
use super::site::parts::Inner;
use super::sources::metrics::show_sources;
use super::trees::gauges::{show_dead_letters, show_saturation};
use super::trees::stability::show_stability;
use crate::config::ClusterConfig;
use crate::status::ShutdownReport;
use crate::{ClusterBuilder, memory};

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
        let (mut trees, unmeasured) = (self.trees(), self.0.links.unmeasured_sites());
        trees.iter().for_each(|tree| show_dead_letters(&self.0.context.metrics, tree));
        trees.retain(|tree| !unmeasured.contains(tree.identity().tree.as_str()));
        self.0.context.metrics.summarize_sites(unmeasured);
        for tree in trees {
            tree.size();
            tree.consumer_admin().show_consumers();
            show_stability(&self.0.context.metrics, &tree);
            self.0.retention.show_log_limits(&tree);
            show_saturation(&self.0.context.metrics, &tree);
            self.show_values(&tree);
            tree.show_buffers(&self.0.context.buffers);
            show_freshness(&self.0.context.metrics, &tree, &self.0.links, self.0.context.clock.wall_millis());
        }
        self.0.tenure.iter().for_each(|tenure| _ = tenure.node_metrics());
        memory::show(&self.0.context.limits.memory, &self.0.context.metrics);
        self.0.retention.show_disk_space();
        self.0.links.show_buffers(&self.0.context.buffers);
        self.show_certificates();
        self.0.repairs.show_comparisons();
        self.0.context.redis.lock().iter().for_each(|port| port.show(&self.0.context.metrics));
        self.0.links.show_mailboxes(&self.0.context.metrics);
        self.0.links.show_unknown(&self.0.context.metrics);
        self.0.sinks.show_buffers(&self.0.context.buffers);
        show_sources(&self.0.context.metrics, &self.sources());
        #[cfg(feature = "server")]
        self.0.backups.show_backups();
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
            let (cluster, settings) = (self.clone(), self.0.context.tree_settings(name));
            // Run to completion even if the caller is gone, or the tree could stay open without being replicated.
            let work = async move {
                if cluster.0.recovery_status.catching_up().is_some() {
                    cluster.0.recovery.prepare_opening(&settings, &cluster.peers()).await?;
                }
                cluster.0.lifecycle.start_tree(settings).await
            };
            self.0.context.tasks.finish(format!("opening tree {name}"), work).await
        })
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

    #[cfg(feature = "server")]
    pub(crate) fn parts(&self) -> &Inner {
        &self.0
    }

    /// Lets a part read the site's problems when it needs them. The reader keeps the site open.
    fn problem_reader(&self) -> ProblemReader {
        let site = self.clone();
        Arc::new(move || site.problems())
    }

    /// Returns what the last [`shutdown`](Self::shutdown) of this site had to abandon, or `None` if it finished
    /// everything.
    ///
    /// The report is available once `shutdown` has returned, and again after the next start. A crash leaves the
    /// previous report in place.
    pub fn last_shutdown(&self) -> Option<ShutdownReport> {
        self.0.shutdowns.stored.lock().last
    }

    /// Starts to send the webhooks of all trees, including those that are opened later.
    #[doc(hidden)]
    pub fn send_webhooks(&self, allowed: WebhookAllowList, sender: Arc<dyn WebhookSender>) {
        self.0.lifecycle.send_webhooks(allowed, sender)
    }
}
