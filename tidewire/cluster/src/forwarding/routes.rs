//! [`Routes`]: the owner and the trees of each cluster of the site, according to the descriptors.
//!
//! The node follows its own cluster's descriptor anyway. Those of other clusters are read at the start, and then only
//! when a request needs them and at most once a second, so an idle site makes no further requests to the store.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_site::node::OwnerAddress;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::dialer::NodeDialer;
use super::owner::RemoteOwner;
use crate::config::SiteSettings;
use crate::site::SiteNode;

/// The minimum time between two reads of a descriptor.
const READ_INTERVAL: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// A descriptor of this age is still used, but is read again in the background.
const REFRESH_AGE: Duration = Duration::from_secs(5);
/// A descriptor of this age is read again before it is used.
const MAX_AGE: Duration = Duration::from_secs(30);

/// The time between two searches for a cluster that has not been found yet.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// What is known about a cluster.
#[derive(Clone, Default)]
struct Snapshot {
    /// `None` if there is no owner, or if it is this node.
    owner: Option<Arc<RemoteOwner>>,
    trees: Arc<[String]>,
    /// When the latest completed read began.
    read_at: Option<Instant>,
    /// Why that read failed. The other fields are then older.
    failure: Option<Arc<str>>,
}

/// The way to one cluster.
pub struct ClusterRoute {
    id: ClusterId,
    /// The name of this node, if it belongs to the cluster.
    own_name: Option<String>,
    dialer: Arc<NodeDialer>,
    snapshot: Latest<Snapshot>,
    refresh: Arc<Notify>,
}

impl ClusterRoute {
    fn new(id: ClusterId, own_name: Option<String>, dialer: &Arc<NodeDialer>) -> Arc<Self> {
        let snapshot = Latest::new(Snapshot::default());
        Arc::new(Self { id, own_name, dialer: dialer.clone(), snapshot, refresh: Arc::default() })
    }

    pub fn id(&self) -> &ClusterId {
        &self.id
    }

    /// Returns the owner if it is another node. Otherwise the error says that the cluster has none.
    pub fn owner(&self) -> Result<Arc<RemoteOwner>, Error> {
        let Snapshot { owner, failure, .. } = self.snapshot.get();
        owner.ok_or_else(|| {
            self.refresh.notify_one();
            let cause = failure.map_or_else(String::new, |failure| format!(" ({failure})"));
            Error::new(ErrorKind::Unavailable, format!("no node serves {} at the moment{cause}", self.id))
        })
    }

    pub fn has_tree(&self, tree: &str) -> bool {
        self.snapshot.get().trees.iter().any(|name| name == tree)
    }

    /// Records the contents of a descriptor. Clients of a previous owner are released.
    fn update(&self, snapshot: &mut Snapshot, owner: Option<OwnerAddress>, trees: Vec<String>) {
        let owner = owner.filter(|owner| Some(&owner.name) != self.own_name.as_ref());
        snapshot.trees = trees.into();
        // The epoch does not count, because it also changes when an owner moves to another store while it serves.
        if snapshot.owner.as_ref().map(|known| &known.node) == owner.as_ref() {
            return;
        }
        let remote = |node| {
            Arc::new(RemoteOwner::new(self.id.clone(), node, self.dialer.clone(), self.refresh.clone()))
        };
        if let Some(previous) = std::mem::replace(&mut snapshot.owner, owner.map(remote)) {
            previous.replaced.cancel();
        }
    }

    /// Reads the descriptor whenever that is requested.
    async fn read_on_demand(&self, node: &SiteNode) {
        loop {
            self.refresh.notified().await;
            let started = Instant::now();
            let read = timeout(READ_TIMEOUT, node.read_cluster(&self.id)).await;
            self.snapshot.modify(|snapshot| {
                (snapshot.read_at, snapshot.failure) = (Some(started), None);
                match read {
                    Ok(Ok(summary)) => self.update(snapshot, summary.owner, summary.trees),
                    // A cluster that has not been created yet has no trees.
                    Ok(Err(error)) if error.kind() == ErrorKind::NotFound => {
                        self.update(snapshot, None, Vec::new())
                    }
                    Ok(Err(error)) => snapshot.failure = Some(error.to_string().into()),
                    Err(_) => snapshot.failure = Some("the store does not answer".into()),
                }
            });
            sleep_until(started + READ_INTERVAL).await;
        }
    }

    /// Reads the descriptor until it has been found once, so that health reports a cluster that does not exist.
    async fn look_for(&self, node: &SiteNode) {
        while node.read_cluster(&self.id).await.is_err() {
            sleep(SEARCH_INTERVAL).await;
        }
    }

    /// Waits for the end of a read that begins after this call.
    async fn read_again(&self) {
        let (now, mut follower) = (Instant::now(), self.snapshot.follow());
        self.refresh.notify_one();
        while follower.get_and_mark_seen().read_at.is_none_or(|read_at| read_at < now) {
            follower.changed().await;
        }
    }

    /// Makes sure that the descriptor is recent enough to route a request.
    async fn keep_recent(&self) {
        let age = self.snapshot.get().read_at.map_or(MAX_AGE, |read_at| read_at.elapsed());
        if age >= MAX_AGE {
            self.read_again().await;
        } else if age >= REFRESH_AGE {
            self.refresh.notify_one();
        }
    }
}

/// The routes to this node's own cluster and to those in `site.clusters`.
pub struct Routes {
    own: Arc<ClusterRoute>,
    others: Vec<Arc<ClusterRoute>>,
}

impl Routes {
    /// Starts following the descriptors, until the dialer's tasks are aborted. Once `released` completes, the node no
    /// longer follows its own descriptor, which is then read like the others.
    ///
    /// # Errors
    /// Fails if `site.clusters` has an invalid ID.
    pub fn start(
        node: &SiteNode,
        (id, site): (ClusterId, &SiteSettings),
        dialer: NodeDialer,
        released: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Self, Error> {
        let dialer = Arc::new(dialer);
        let mut others = Vec::new();
        for id in &site.clusters {
            let route = ClusterRoute::new(ClusterId::new(id)?, None, &dialer);
            others.push(route.clone());
            let node = node.clone();
            dialer.tasks.spawn("other cluster", async move {
                futures::future::join(route.read_on_demand(&node), route.look_for(&node)).await;
            });
        }
        let own = ClusterRoute::new(id, Some(site.node.clone()), &dialer);
        let (route, node) = (own.clone(), node.clone());
        dialer.tasks.spawn("owner", async move {
            tokio::select! {
                biased;
                () = released => route.read_on_demand(&node).await,
                () = follow_node(&route, &node) => {}
            }
        });
        Ok(Self { own, others })
    }

    pub fn own(&self) -> &ClusterRoute {
        &self.own
    }

    pub fn has_other_clusters(&self) -> bool {
        !self.others.is_empty()
    }

    /// Returns the other cluster that has a tree. This may miss a tree that was created a few seconds ago.
    ///
    /// # Errors
    /// Returns `Conflict` if several clusters have the tree.
    pub async fn known_home(&self, tree: &str) -> Result<Option<&ClusterRoute>, Error> {
        join_all(self.others.iter().map(|route| route.keep_recent())).await;
        self.only_home(tree)
    }

    /// Like [`known_home`](Self::known_home), but reads the descriptors again before it returns `None`.
    pub async fn find_home(&self, tree: &str) -> Result<Option<&ClusterRoute>, Error> {
        if self.others.iter().any(|route| route.has_tree(tree))
            && let Some(home) = self.known_home(tree).await?
        {
            return Ok(Some(home));
        }
        self.current_home(tree).await
    }

    /// Reads the descriptors again, and returns the other cluster that has a tree.
    ///
    /// # Errors
    /// Returns `Conflict` if several clusters have the tree, and `Unavailable` if none is known to have it but a
    /// descriptor cannot be read.
    pub async fn current_home(&self, tree: &str) -> Result<Option<&ClusterRoute>, Error> {
        join_all(self.others.iter().map(|route| route.read_again())).await;
        let home = self.only_home(tree)?;
        let unread = self.others.iter().find_map(|route| Some((&route.id, route.snapshot.get().failure?)));
        match unread {
            Some((id, failure)) if home.is_none() => Err(Error::new(
                ErrorKind::Unavailable,
                format!("cannot tell whether the cluster {id} has the tree {tree:?}: {failure}"),
            )),
            _ => Ok(home),
        }
    }

    fn only_home(&self, tree: &str) -> Result<Option<&ClusterRoute>, Error> {
        let mut homes = self.others.iter().filter(|route| route.has_tree(tree));
        match (homes.next(), homes.next()) {
            (Some(first), Some(second)) => Err(Error::new(
                ErrorKind::Conflict,
                format!(
                    "the clusters {} and {} both have a tree {tree:?}; delete it from one of them, or send the \
                     request to a node of the cluster that you mean",
                    first.id, second.id
                ),
            )),
            (home, _) => Ok(home.map(Arc::as_ref)),
        }
    }
}

/// Keeps the route to the node's own cluster equal to what the node sees.
async fn follow_node(route: &ClusterRoute, node: &SiteNode) {
    loop {
        let changed = node.changed();
        let view = node.view();
        route.snapshot.modify(|snapshot| {
            snapshot.failure = view.problem.map(Arc::from);
            route.update(snapshot, view.owner, view.trees);
        });
        changed.await;
    }
}
