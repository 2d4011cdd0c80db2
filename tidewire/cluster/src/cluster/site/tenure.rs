//! [`Tenure`]: ties a cluster to one ownership of its site, and stops the cluster when that ownership ends.
//!
//! One task of the node performs every kind of stop. A handover can therefore be requested by one of the cluster's own
//! tasks, it continues if its caller is gone, and a resignation can interrupt it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::clock::HybridClock;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::latest::Latest;
use tidewire_core::opaque::Opaque;
use tidewire_site::node::Ownership;

use super::jobs::StoreJobs;
use super::node::SiteNode;
use super::parts::Inner;
use crate::cluster::Cluster;
use crate::cluster::node_ownership::NodeOwnership;

/// How long a handover waits for lost objects to be replaced. The cluster keeps serving meanwhile.
const LAST_REPAIR_TIMEOUT: Duration = Duration::from_secs(20);

/// The part of a cluster that exists only on a node.
pub(in crate::cluster) struct Tenure {
    pub(super) node: SiteNode,
    pub(in crate::cluster) ownership: Ownership,
    pub(super) lifecycle: Arc<Lifecycle>,
    pub(super) jobs: StoreJobs,
    pub(super) shared: Arc<NodeOwnership>,
}

/// The request to stop a cluster, and the outcome.
pub(super) struct Lifecycle {
    handover: Latest<Option<Handover>>,
    before_handover: Mutex<Vec<BoxFuture<'static, ()>>>,
    ending: Latest<Option<Ending>>,
}

#[derive(Clone)]
struct Handover {
    /// The node for which the site is reserved.
    to: Option<String>,
}

/// How a cluster has stopped.
#[derive(Clone)]
pub(super) struct Ending {
    reason: Error,
    /// Whether it stopped cleanly and released the site.
    is_clean: bool,
}

async fn first_value<T: Clone>(latest: &Latest<Option<T>>) -> T {
    let mut follower = latest.follow();
    loop {
        if let Some(value) = follower.get_and_mark_seen() {
            return value;
        }
        follower.changed().await;
    }
}

impl Lifecycle {
    pub(super) fn ending(&self) -> Option<Ending> {
        self.ending.get()
    }

    pub(super) async fn ended(&self) -> Ending {
        first_value(&self.ending).await
    }
}

/// Publishes the ending when it is dropped, so that waiters also wake up if the node's tasks are aborted.
struct EndingGuard(Arc<Lifecycle>, Ending);

impl Drop for EndingGuard {
    fn drop(&mut self) {
        self.0.before_handover.lock().clear();
        self.0.ending.set(Some(self.1.clone()));
    }
}

impl Tenure {
    /// Prepares for opening a cluster whose shared settings have the checksum `settings`.
    pub(super) async fn begin(node: SiteNode, ownership: Ownership, settings: u64) -> Result<Self, Error> {
        let shared = Arc::new(NodeOwnership::begin(ownership.clone(), settings).await?);
        let lifecycle = Arc::new(Lifecycle {
            handover: Latest::new(None),
            before_handover: Mutex::default(),
            ending: Latest::new(None),
        });
        Ok(Self { node, ownership, lifecycle, jobs: StoreJobs::default(), shared })
    }

    /// Returns the node's metrics, which the cluster shows with its own.
    pub(in crate::cluster) fn node_metrics(&self) -> &tidewire_core::metrics::Metrics {
        self.node.metrics()
    }

    /// Starts a handover, unless one has already started.
    pub(super) fn request_handover(&self, to: Option<String>) {
        self.lifecycle.handover.modify(|handover| _ = handover.get_or_insert(Handover { to }));
    }

    /// Stops the cluster cleanly and releases the site.
    pub(in crate::cluster) async fn hand_over(&self, to: Option<String>) -> Result<(), Error> {
        self.request_handover(to);
        let ending = self.ended().await;
        if self.node.0.is_single_use {
            self.node.0.node.unlock().await?;
        }
        if ending.is_clean { Ok(()) } else { Err(ending.reason) }
    }

    /// Stops the cluster as a crash would.
    pub(in crate::cluster) async fn abort(&self) {
        self.ownership.resign(Error::new(ErrorKind::Unavailable, "the cluster was aborted"));
        self.ended().await;
    }

    /// Gives the site up because files of the data directory are gone. The store still has everything.
    ///
    /// Without its lock file, the process cannot use the directory again.
    pub(in crate::cluster) fn lose_files(&self, is_lock_lost: bool) {
        let message = "files of data_dir were removed, replaced or unmounted while the node was running";
        if is_lock_lost {
            let advice = "restart the node, which downloads them from the store again";
            self.node.0.state.lock().fatal =
                Some(Error::new(ErrorKind::Corrupt, format!("{message}; {advice}")));
        }
        self.ownership.resign(Error::new(ErrorKind::Corrupt, message));
    }

    async fn ended(&self) -> Ending {
        let ending = self.lifecycle.ended().await;
        if self.node.0.is_single_use {
            // Dropping the cluster must unlock the directory, as it does without a store.
            self.node.0.tasks.abort_and_join().await;
        }
        ending
    }
}

/// Waits until the cluster must stop, and stops it.
async fn supervise(
    inner: &Weak<Opaque<Inner>>,
    ownership: Ownership,
    clock: &HybridClock,
    lifecycle: &Lifecycle,
) -> Ending {
    let stop_cleanly = async {
        let has_peers = || inner.upgrade().is_some_and(|inner| !Cluster(inner).peers().is_empty());
        let handover = tokio::select! { biased;
            handover = first_value(&lifecycle.handover) => handover,
            successor = ownership.fit_successor(clock, has_peers) => Handover { to: Some(successor) },
        };
        if !matches!(tokio::time::timeout(LAST_REPAIR_TIMEOUT, ownership.repair_store()).await, Ok(Ok(()))) {
            tracing::error!(
                "the store still lacks objects; keep this node's data_dir, which is the last copy"
            );
        }
        let hooks = std::mem::take(&mut *lifecycle.before_handover.lock());
        futures::future::join_all(hooks).await;
        let cluster = inner.upgrade().map(Cluster).ok_or_else(Error::shutting_down)?;
        cluster.stop_cleanly().await.map(|()| handover)
    };
    let stopped = tokio::select! { biased;
        reason = ownership.resigned() => Err(reason),
        stopped = stop_cleanly => stopped,
    };
    let released = match stopped {
        Ok(Handover { to }) => ownership.release(to.as_deref()).await,
        Err(error) => Err(error),
    };
    let Err(reason) = released else {
        ownership.journaled().close().await;
        let reason = Error::new(ErrorKind::Unavailable, "this node has handed the site over");
        return Ending { reason, is_clean: true };
    };
    tracing::warn!(%reason, "this node no longer owns the site");
    ownership.resign(reason.clone());
    if let Some(cluster) = inner.upgrade().map(Cluster) {
        cluster.stop_now().await;
    }
    ownership.journaled().close().await;
    Ending { reason, is_clean: false }
}

impl Cluster {
    /// Starts the task that stops this cluster when its ownership ends. Call it once the cluster is open.
    pub(super) fn start_tenure(&self) {
        let Some(tenure) = &self.0.tenure else { return };
        self.0.trees.publish();
        let (inner, ownership, clock) =
            (Arc::downgrade(&self.0), tenure.ownership.clone(), self.0.context.clock.clone());
        let reason = Error::new(ErrorKind::Unavailable, "the node was stopped");
        let guard = EndingGuard(tenure.lifecycle.clone(), Ending { reason, is_clean: false });
        tenure.node.0.tasks.spawn("tenure", async move {
            let mut guard = guard;
            let ending = supervise(&inner, ownership, &clock, &guard.0).await;
            guard.1 = ending;
        });
    }

    /// Returns the node on which this cluster runs, or `None` if the configuration has no `[site]`.
    pub fn node(&self) -> Option<SiteNode> {
        self.0.tenure.as_ref().map(|tenure| tenure.node.clone())
    }

    /// Waits until this node has lost or given up the site and the cluster has stopped, and returns the reason.
    ///
    /// The cluster and its trees are of no use afterwards. Drop them, and call [`SiteNode::acquire`] or
    /// [`ClusterBuilder::open`](crate::ClusterBuilder::open) to stand by again. Without `[site]`, this never completes.
    pub async fn resigned(&self) -> Error {
        match &self.0.tenure {
            Some(tenure) => tenure.ended().await.reason,
            None => std::future::pending().await,
        }
    }

    /// Checks that no other node can have taken the site over. Without `[site]`, this succeeds immediately.
    ///
    /// [`Tree::fetch`](crate::Tree::fetch) and the other reads of keys make this check themselves.
    ///
    /// # Errors
    /// Returns `Unavailable` if the node has resigned, or cannot renew its lease within `site.lease`.
    pub async fn check_lease(&self) -> Result<(), Error> {
        self.0.context.check_lease().await
    }

    /// Registers a future that runs to completion when a handover is requested, before the cluster starts to stop.
    #[doc(hidden)]
    pub fn before_handover(&self, hook: BoxFuture<'static, ()>) {
        if let Some(tenure) = &self.0.tenure {
            tenure.lifecycle.before_handover.lock().push(hook);
        }
    }
}
