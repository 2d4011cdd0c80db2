//! [`Node`], the handle that outlives each ownership.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Follower;
use tidewire_core::logging::{RetryLog, log_at};
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

use super::commands::{read_cluster, reclaim};
use super::config::NodeConfig;
use super::context::NodeContext;
use super::directory::NodeDirectory;
use super::notes::{delete_note, refresh_standbys, write_note};
use super::ownership::Ownership;
use super::standby::stand_by;
use super::takeover::take_over;
use super::tenure::Tenure;
use super::view::{ClusterSummary, NodeView, Role, StandbyNote};
use crate::protocol::ProtocolConfig;
use crate::store::NamedStore;

/// How long a node that is stopping waits for the store to delete its note.
const NOTE_DELETE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node that cannot continue waits for the store to accept the note that says why.
const LAST_NOTE_TIMEOUT: Duration = Duration::from_secs(3);

/// One process of a site, which stands by or owns the cluster. Cheap to clone.
///
/// The node holds the lock of its data directory from its first use until it is closed or dropped.
#[derive(Clone)]
pub struct Node(Arc<NodeState>);

struct NodeState {
    context: Arc<NodeContext>,
    directory: OnceCell<NodeDirectory>,
    /// The latest ownership, until it has been cleaned up.
    tenure: Mutex<Option<Arc<Tenure>>>,
    /// Held by [`Node::acquire`].
    acquiring: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Node").field(&self.0.context.config.name).finish()
    }
}

impl Node {
    /// Creates a node. It touches neither the disk nor the store yet.
    pub fn new(config: NodeConfig) -> Self {
        Self(Arc::new(NodeState {
            context: Arc::new(NodeContext::new(config)),
            directory: OnceCell::new(),
            tenure: Mutex::default(),
            acquiring: tokio::sync::Mutex::default(),
        }))
    }

    /// Locks the data directory and checks that a node may use it. [`acquire`](Self::acquire) does this too.
    ///
    /// # Errors
    /// Returns `Conflict` if another process uses the directory, and `Refused` if it holds other data.
    pub async fn lock_directory(&self) -> Result<(), Error> {
        self.directory().await.map(drop)
    }

    async fn directory(&self) -> Result<&NodeDirectory, Error> {
        let config = &self.0.context.config;
        let lock = || async {
            let directory = NodeDirectory::lock(config, &config.data_dir).await?;
            directory.check_not_ordinary().map(|()| directory)
        };
        self.0.directory.get_or_try_init(lock).await
    }

    /// Stands by until this node has taken the cluster over. Dropping the future cancels it.
    ///
    /// Temporary problems, such as an unreachable store or a full disk, are retried and shown in [`NodeView::problem`].
    /// The cluster of an earlier ownership must have stopped, because it loses its access to the disk.
    ///
    /// # Errors
    /// - `NotFound` if the store holds no such cluster.
    /// - `Refused` if the directory holds other data, or if the store was copied, restored or exported.
    /// - `Invalid` if the cluster has moved to a store that is not configured.
    /// - `Corrupt` if an object is missing or damaged. A former owner waits instead, and keeps its files.
    /// - `Conflict` if the directory is in use, or if this node already owns the cluster.
    pub async fn acquire(&self) -> Result<Ownership, Error> {
        let _alone = self.0.acquiring.lock().await;
        let (context, directory) = (&self.0.context, self.directory().await?);
        if self.tenure().is_some_and(|tenure| tenure.owner.resignation().is_none()) {
            return Err(Error::new(ErrorKind::Conflict, "this node already owns the site"));
        }
        self.end_tenure().await?;
        context.keeps_note.store(false, Ordering::Relaxed);
        let new_standby = || {
            let protocol = ProtocolConfig { stores: context.stores().all(), ..context.config.protocol() };
            (directory.standby(context.place(), protocol), context.store_locations())
        };
        let retries = RetryLog::default();
        let (mut standby, mut known_stores) = new_standby();
        loop {
            let error = match stand_by(context, directory, &mut standby).await {
                Ok(claimed) => match take_over(context, directory, claimed).await {
                    Ok(tenure) => {
                        *self.0.tenure.lock() = Some(tenure.clone());
                        return Ok(Ownership::new(tenure));
                    }
                    Err(error) if error.kind() == ErrorKind::Unavailable => {
                        log_at!(retries.failed(), %error, "the takeover failed; standing by again");
                        continue;
                    }
                    Err(error) => error,
                },
                // The cluster may have moved to a store that a reload has added since.
                Err(error)
                    if error.kind() == ErrorKind::Invalid && known_stores != context.store_locations() =>
                {
                    (standby, known_stores) = new_standby();
                    continue;
                }
                Err(error) => error,
            };
            context.update(|view| view.problem = Some(error.to_string()));
            // A restart must not lift a refusal, and an owner that serves the store regardless has to learn of it.
            let (memory, has_gone_back) =
                (standby.memory(), standby.memory().refused && error.kind() == ErrorKind::Refused);
            let _best_effort = directory.remember(memory).await;
            if has_gone_back || error.kind() == ErrorKind::Corrupt {
                context.keeps_note.store(true, Ordering::Relaxed);
                let _best_effort =
                    timeout(LAST_NOTE_TIMEOUT, write_note(context, standby.place(), has_gone_back)).await;
            }
            return Err(error);
        }
    }

    fn tenure(&self) -> Option<Arc<Tenure>> {
        self.0.tenure.lock().clone()
    }

    async fn end_tenure(&self) -> Result<(), Error> {
        if let Some(tenure) = self.tenure() {
            tenure.end().await?;
            *self.0.tenure.lock() = None;
        }
        Ok(())
    }

    /// Returns the state of the node and its cluster.
    ///
    /// A standby learns about the cluster only while [`acquire`](Self::acquire) is running.
    pub fn view(&self) -> NodeView {
        let mut view = self.0.context.view.get();
        if let Some(tenure) = self.tenure() {
            if tenure.owner.resignation().is_some() {
                tenure.show_resignation(&mut view);
            } else {
                tenure.show(&mut view);
                view.renewed = Instant::now().checked_sub(tenure.owner.stats().lease_age);
            }
        }
        view
    }

    /// Follows the view. On the owner, only [`view`](Self::view) has the current lease age and tree names.
    pub fn follow(&self) -> Follower<NodeView> {
        self.0.context.view.follow()
    }

    /// Replaces the checksum of the shared settings, after a reload.
    pub fn set_settings_checksum(&self, checksum: u64) {
        self.0.context.set_settings_checksum(checksum);
        if let Some(tenure) = self.tenure() {
            tenure.owner.set_settings(checksum);
        }
    }

    /// Replaces [`NodeConfig::configured_trees`] after a reload. On the owner, they also become the trees that all nodes
    /// should have.
    pub fn set_configured_trees(&self, trees: Vec<String>) {
        self.0.context.fitness.lock().trees = trees.iter().cloned().collect();
        if let Some(tenure) = self.tenure() {
            tenure.owner.change_fitness(|fields| fields.configured_trees = trees);
        }
    }

    /// Returns the nodes that are unfit to own the site, with their reasons. Only the owner knows about the others.
    pub fn unfit_nodes(&self) -> BTreeMap<String, String> {
        let (context, is_owner) = (&self.0.context, self.view().role == Role::Owner);
        let fitness = context.fitness.lock();
        let nodes =
            fitness.standbys.iter().filter(|_| is_owner).chain([(&context.config.name, &fitness.own)]);
        nodes.filter_map(|(name, standing)| Some((name.clone(), standing.unfit.clone()?))).collect()
    }

    /// Returns the nodes that could not check that the store has kept what they saw earlier, until they restart. Only
    /// the owner knows about the others.
    pub fn nodes_with_skipped_check(&self) -> BTreeSet<String> {
        let (context, is_owner) = (&self.0.context, self.view().role == Role::Owner);
        let own = context.skipped_check.load(Ordering::Relaxed).then_some(&context.config.name);
        let fitness = context.fitness.lock();
        let others = fitness.standbys.iter().filter(|(_, standing)| is_owner && standing.skipped_check);
        others.map(|(name, _)| name).chain(own).cloned().collect()
    }

    /// Returns the standbys that were unfit when [`standbys`](Self::standbys) last read their notes, with their reasons.
    pub fn unfit_standbys(&self) -> BTreeMap<String, String> {
        let fitness = self.0.context.fitness.lock();
        let standbys = fitness.standbys.iter();
        standbys.filter_map(|(name, standing)| Some((name.clone(), standing.unfit.clone()?))).collect()
    }

    /// Returns the time by which notes are dated, in milliseconds since 1970. It is that of the local clock, unless the
    /// node knows this to differ from the site's.
    pub fn site_millis(&self) -> u64 {
        self.0.context.site_millis()
    }

    /// Replaces [`SiteStores::others`](super::SiteStores::others) after a reload, so that the cluster can move there.
    pub fn set_other_stores(&self, stores: Vec<NamedStore>) {
        self.0.context.set_other_stores(stores);
    }

    /// Reads the recent notes of all nodes other than the owner, sorted by name.
    ///
    /// # Errors
    /// Fails if the store does, or if it holds no such cluster.
    pub async fn standbys(&self) -> Result<Vec<StandbyNote>, Error> {
        let context = &self.0.context;
        let (place, stored) = context.place().read_live(&context.stores().all()).await?;
        refresh_standbys(context, &place, &stored.descriptor).await
    }

    /// Reads the descriptor of a cluster of the same site, which may be this node's own.
    ///
    /// # Errors
    /// Fails like [`read_cluster`](super::read_cluster).
    pub async fn read_cluster(&self, cluster: &ClusterId) -> Result<ClusterSummary, Error> {
        read_cluster(&self.0.context.stores(), cluster).await
    }

    /// Deletes the cluster's objects from a store that it has moved away from, and returns their number. The descriptor
    /// stays, so that nodes with outdated settings are led to the new store.
    ///
    /// # Errors
    /// Returns `Refused` if the cluster still uses the store or has never used it. After a failure of the store, call
    /// it again.
    pub async fn reclaim(&self, store: &str) -> Result<u64, Error> {
        let context = &self.0.context;
        reclaim(&context.place(), &context.stores(), store).await
    }

    /// Returns the number of objects that this node has found to be lost from the store while it was the owner.
    pub fn lost_objects(&self) -> u64 {
        self.0.context.lost_objects.load(Ordering::Relaxed)
    }

    /// Unlocks the directory of a node whose tasks have ended.
    pub async fn unlock(&self) -> Result<(), Error> {
        let Some(directory) = self.0.directory.get() else { return Ok(()) };
        directory.unlock().await
    }

    /// Ends the current ownership as a crash would, and unlocks the node's directory. Also deletes its note, unless that
    /// says why the node has refused the store.
    ///
    /// The node cannot be used afterwards.
    pub async fn close(&self) {
        let ended = self.end_tenure().await;
        let Some(directory) = self.0.directory.get() else { return };
        if !self.0.context.keeps_note.load(Ordering::Relaxed) {
            let _best_effort = timeout(NOTE_DELETE_TIMEOUT, delete_note(&self.0.context)).await;
        }
        if let Err(error) = ended.and(directory.unlock().await) {
            tracing::debug!(%error, "cannot close the node's directory");
        }
    }
}
