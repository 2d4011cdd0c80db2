//! [`SiteNode`], which stands by and opens a [`Cluster`] each time that it takes the site over.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_core::metrics::Metrics;
use tidewire_core::opaque::Opaque;
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_site::node::{ClusterSummary, Node, NodeView, Ownership};
use tidewire_site::protocol::ResignationKind;
use tidewire_site::store::{CheckDepth, NamedStore, StoreMetrics, check};
use tokio::time::Instant;

use super::gauges::NodeGauges;
use super::parts::Inner;
use super::tenure::{Lifecycle, Tenure};
use crate::cluster::{Cluster, ClusterBuilder};
use crate::status::NodeRole;
use crate::status::problem_starts::ProblemStarts;

/// The shortest pause after a failed attempt to take over.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// How long a starting node looks for its site before it checks the store, which reports failures in more detail.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// One node of a site that is kept in a store. It outlives each [`Cluster`] that it opens.
///
/// Use it to stand by again after losing the site. Create one with [`ClusterBuilder::node`]. Cloning is cheap, and all
/// clones refer to the same node. The [module documentation](crate::site) has an example.
#[derive(Clone)]
pub struct SiteNode(pub(super) Arc<NodeInner>);

pub(super) struct NodeInner {
    pub(super) node: Node,
    pub(super) name: String,
    /// The settings and components with which the next cluster opens.
    pub(super) template: Mutex<ClusterBuilder>,
    /// All configured stores, with metrics.
    pub(super) stores: Latest<Vec<NamedStore>>,
    /// The store that `site.store` names.
    pub(super) first_store: NamedStore,
    pub(super) store_metrics: StoreMetrics,
    pub(super) metrics: Metrics,
    pub(super) gauges: NodeGauges,
    pub(super) random: Random,
    pub(super) tasks: Tasks,
    /// Whether the node belongs to a single cluster and ends with it, as in [`ClusterBuilder::open`].
    pub(super) is_single_use: bool,
    pub(super) state: Mutex<NodeState>,
    pub(super) problem_starts: ProblemStarts,
    /// Held during [`SiteNode::acquire`].
    pub(super) acquiring: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(super) struct NodeState {
    is_store_checked: bool,
    /// The most recently opened cluster.
    cluster: Option<(Weak<Opaque<Inner>>, Arc<Lifecycle>)>,
    /// When and why the last attempt to take over failed.
    pub(super) failure: Option<(Instant, Error)>,
    /// Why this process cannot take over again.
    pub(super) fatal: Option<Error>,
    /// The other clusters that were not in the store when they were last looked for.
    pub(super) missing_clusters: BTreeSet<ClusterId>,
}

impl Drop for NodeInner {
    fn drop(&mut self) {
        self.tasks.abort();
    }
}

impl std::fmt::Debug for SiteNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SiteNode").field("name", &self.0.name).finish_non_exhaustive()
    }
}

/// Gives up an ownership if the future that opens its cluster is dropped.
struct ResignOnDrop(Option<Ownership>);

impl Drop for ResignOnDrop {
    fn drop(&mut self) {
        if let Some(ownership) = self.0.take() {
            ownership.resign(Error::new(ErrorKind::Unavailable, "the takeover was cancelled"));
        }
    }
}

impl SiteNode {
    /// Stands by until this node owns the site, and then opens it.
    ///
    /// Call it again after the cluster has [resigned](Cluster::resigned). Dropping the future cancels it. If the node
    /// has already claimed the site by then, the other nodes wait for its lease to expire.
    ///
    /// # Errors
    /// - `Unavailable` if the cause may pass. Call this method again; it pauses by itself. If the cluster failed to
    ///   open, the node has released the site and leaves it to the other nodes for 30 seconds.
    /// - `NotFound` if the store has no such site. Create it with [`ClusterBuilder::init_site`].
    /// - `Refused` if the store is unsafe to use, or if the site in it was copied, rolled back or exported.
    /// - Any error of [`ClusterBuilder::open`].
    pub async fn acquire(&self) -> Result<Cluster, Error> {
        self.acquire_boxed().await
    }

    #[inline(never)]
    fn acquire_boxed(&self) -> BoxFuture<'_, Result<Cluster, Error>> {
        Box::pin(async move {
            let _one = self.0.acquiring.lock().await;
            let previous = self.0.state.lock().cluster.clone();
            if let Some((_, lifecycle)) = previous {
                lifecycle.ended().await;
            }
            let failed_at = self.0.state.lock().failure.as_ref().map(|(at, _)| *at);
            if let Some(failed_at) = failed_at {
                tokio::time::sleep_until(failed_at + RETRY_AFTER).await;
            }
            let acquired = Box::pin(self.take_over()).await;
            self.0.state.lock().failure =
                acquired.as_ref().err().map(|error| (Instant::now(), error.clone()));
            acquired
        })
    }

    async fn take_over(&self) -> Result<Cluster, Error> {
        let fatal = self.0.state.lock().fatal.clone();
        fatal.map_or(Ok(()), Err)?;
        if self.0.tasks.stop_token().is_cancelled() {
            return Err(Error::new(ErrorKind::Conflict, format!("node {} is closed", self.0.name)));
        }
        self.check_store_once().await?;
        loop {
            let ownership = tokio::select! { biased;
                acquired = self.0.node.acquire() => acquired?,
                // A standby can follow a move only to the stores that it knew when it started to stand by.
                () = self.stores_added_on_standby() => continue,
            };
            let mut guard = ResignOnDrop(Some(ownership.clone()));
            let error = match self.open(&ownership).await {
                Ok(cluster) => {
                    guard.0 = None;
                    return Ok(cluster);
                }
                Err(error) => error,
            };
            // If another node has taken over in the meantime, nothing is wrong with this one.
            let resignation = ownership.owner().resignation();
            let is_deposed = resignation.is_some_and(|ended| matches!(ended.kind, ResignationKind::Deposed));
            let may_recover = is_deposed || ownership.open_failed(&error).await;
            if !may_recover {
                return Err(error);
            }
        }
    }

    async fn stores_added_on_standby(&self) {
        self.0.stores.follow().changed().await;
        if self.role() != NodeRole::Standby {
            std::future::pending::<()>().await;
        }
    }

    async fn open(&self, ownership: &Ownership) -> Result<Cluster, Error> {
        let builder = self.0.template.lock().clone();
        let tenure = Tenure::begin(self.clone(), ownership.clone(), builder.config.shared_checksum()).await?;
        let lifecycle = tenure.lifecycle.clone();
        let builder = builder.disk(ownership.disk()).meta(ownership.meta()).random(self.0.random.fork());
        let cluster = builder.open_with(Some(tenure)).await?;
        // The operator's confirmation of the clock applies to one start only.
        self.0.template.lock().accept_clock = false;
        self.0.state.lock().cluster = Some((Arc::downgrade(&cluster.0), lifecycle));
        cluster.start_tenure();
        // Other clusters find a tree only through the descriptor, so this node is not ready before that names them.
        let names: Vec<String> =
            cluster.trees().iter().map(|tree| tree.identity().tree.to_string()).collect();
        futures::future::join_all(names.iter().map(|name| cluster.0.trees.await_published(name))).await;
        ownership.opened();
        Ok(cluster)
    }

    /// Checks that the store honors conditional writes, unless it has already passed.
    async fn check_store_once(&self) -> Result<(), Error> {
        let is_checked = self.0.state.lock().is_store_checked;
        if !is_checked {
            // The check writes to the store, and must not do so at a mistyped location.
            let id = ClusterId::new(&self.0.template.lock().config.cluster.id)?;
            if let Ok(Err(error)) = tokio::time::timeout(LOOKUP_TIMEOUT, self.0.node.read_cluster(&id)).await
                && error.kind() == ErrorKind::NotFound
            {
                return Err(error);
            }
            check_store(&self.0.first_store, &self.0.random).await?;
            let mut state = self.0.state.lock();
            (state.is_store_checked, state.failure) = (true, None);
        }
        Ok(())
    }

    /// Returns the cluster that this node runs, unless it has stopped.
    pub(super) fn cluster(&self) -> Option<Cluster> {
        let (inner, lifecycle) = self.0.state.lock().cluster.clone()?;
        if lifecycle.ending().is_some() { None } else { inner.upgrade().map(Cluster) }
    }

    /// Returns a future that completes when the role or the owner may have changed after this call.
    pub fn changed(&self) -> impl Future<Output = ()> + Send + use<> {
        let follower = self.0.node.follow();
        async move { follower.changed().await }
    }

    /// Returns what the node knows about itself and its cluster.
    #[doc(hidden)]
    pub fn view(&self) -> NodeView {
        self.0.node.view()
    }

    /// Reads the descriptor of another cluster in the same store.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or has no such cluster.
    #[doc(hidden)]
    pub async fn read_cluster(&self, id: &ClusterId) -> Result<ClusterSummary, Error> {
        let read = self.0.node.read_cluster(id).await;
        let missing = &mut self.0.state.lock().missing_clusters;
        match &read {
            Ok(_) => _ = missing.remove(id),
            Err(error) if error.kind() == ErrorKind::NotFound && missing.insert(id.clone()) => {
                tracing::warn!(cluster = %id, "a cluster in site.clusters does not exist; check its name");
            }
            Err(_) => {}
        }
        read
    }

    /// Leaves the site: hands it over if this node owns it, and unlocks the data directory.
    ///
    /// Drop any pending [`acquire`](Self::acquire) first.
    pub async fn close(&self) {
        if let Some(cluster) = self.cluster() {
            // The cluster logs a failed handover, and the other nodes then take over as after a crash.
            let _logged = cluster.shutdown().await;
        }
        self.0.node.close().await;
        self.0.tasks.abort_and_join().await;
    }

    /// Stops the node and its cluster immediately, as a crash would. The node cannot be used afterwards.
    pub async fn abort(&self) {
        if let Some(cluster) = self.cluster() {
            cluster.abort().await;
        }
        self.0.tasks.abort_and_join().await;
    }
}

/// Runs the short form of `tidewire stores check`.
pub(super) async fn check_store(named: &NamedStore, random: &Random) -> Result<(), Error> {
    let report = check(named.store.as_ref(), CheckDepth::Short, random).await.map_err(Error::from);
    let result = report.and_then(|report| report.to_result());
    result.map_err(|error| Error::new(error.kind(), format!("cannot use store {}: {error}", named.name)))
}
