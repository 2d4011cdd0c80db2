//! The [`Cluster`] methods that create, change, delete and repair trees.

use futures::future::BoxFuture;
use tidewire_core::cursors::ReaderInfo;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::GcReport;
use tidewire_core::tree::{RepairOptions, RepairReport, Tree};

use crate::cluster::Cluster;
use crate::cluster::site::parts::Inner;
use crate::config::TreeConfig;
use crate::status::{TreeMember, TreeSource};

impl Cluster {
    /// Creates a tree and stores its settings in the data directory, so that it remains after a restart until it is
    /// [deleted](Self::delete_tree).
    ///
    /// Replication with the peers that have this tree starts immediately. If the data directory already contains files
    /// of a tree with this name, they are adopted. A site that was once restored may have lost the tree, so it acts as in
    /// [`rejoin_tree`](Self::rejoin_tree), unless the tree was deleted here.
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::{Consistency, TreeConfig};
    /// use tidewire::{Cluster, ClusterConfig};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// # let mut config = ClusterConfig::new("eu-west", dir.path());
    /// # config.listen.replication = "127.0.0.1:0".parse()?;
    /// let cluster = Cluster::open(config).await?;
    ///
    /// let mut settings = TreeConfig::new("sessions");
    /// settings.consistency = Consistency::Eventual;
    /// cluster.create_tree(settings).await?;
    /// assert!(cluster.find_tree("sessions").is_some());
    /// # cluster.shutdown().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// - `Invalid` if the settings are invalid.
    /// - `Conflict` if the configuration lists the tree, or it was already created.
    /// - `Refused` if existing files differ in a setting that is fixed at creation.
    /// - `Unavailable` if the settings cannot be stored.
    /// - `Busy` if another settings change takes too long.
    pub async fn create_tree(&self, settings: TreeConfig) -> Result<Tree, Error> {
        self.create_tree_boxed(settings, false).await
    }

    /// Creates a tree that other sites already have, and that this site may have lost or deleted.
    ///
    /// If the peers know an earlier log of the tree on this site, the tree continues that log. The whole site then refuses
    /// writes, and is not ready, until they have sent its writes back. That continues after this call, and after a restart.
    /// Otherwise this is the same as [`create_tree`](Self::create_tree). Repeating it with the same settings changes nothing.
    ///
    /// # Errors
    /// Fails like `create_tree`. Also returns `Conflict` if the peers know different logs, and `Unavailable` if no peer
    /// answers, or if there was a log and a peer is unreachable, is paused or refuses the tree.
    pub async fn rejoin_tree(&self, settings: TreeConfig) -> Result<Tree, Error> {
        self.create_tree_boxed(settings, true).await
    }

    /// Permanently changes the settings of a tree that was [created](Self::create_tree) at run time.
    ///
    /// `home`, `local_conditions`, `interest`, `canary`, `verify_every` and the settings for eviction, retention, collection and
    /// snapshots take effect immediately. Returns the names of the changed settings that take effect at the next start.
    ///
    /// # Errors
    /// - `NotFound` if there is no such tree.
    /// - `Conflict` if the configuration lists the tree. Change it there and [reload](Self::reload). If its `interest`
    ///   then waits for other sites, passing the configured settings with `force` applies it.
    /// - `Conflict` if the new `interest` would remove keys from this site and `force` is not set.
    /// - `Refused` if a setting that is fixed at creation would change.
    /// - `Invalid` if the settings are invalid.
    /// - `Busy` if another settings change takes too long.
    ///
    /// Applying `interest` can also fail as in [`reload`](Self::reload). All other changes are applied in that case.
    pub async fn set_tree(&self, settings: TreeConfig, force: bool) -> Result<Vec<String>, Error> {
        self.0.lifecycle.set_tree(settings, force).await
    }

    /// Returns every tree that is open or has files on this site, with the source of its settings.
    pub fn tree_members(&self) -> Vec<TreeMember> {
        self.0.trees.members()
    }

    /// Returns all named readers, each with the name of its tree.
    pub fn readers(&self) -> Vec<(String, ReaderInfo)> {
        let of = |tree: &Tree| {
            let name = tree.identity().tree.to_string();
            tree.named_readers().into_iter().map(move |reader| (name.clone(), reader)).collect::<Vec<_>>()
        };
        self.trees().iter().flat_map(of).collect()
    }

    #[inline(never)]
    fn create_tree_boxed(&self, settings: TreeConfig, rejoins: bool) -> BoxFuture<'_, Result<Tree, Error>> {
        let (cluster, task) = (self.clone(), format!("creating tree {}", settings.name));
        // Run to completion even if the caller is gone.
        let work = async move {
            let (Inner { context, trees, lifecycle, recovery, .. }, name) = (&**cluster.0, &settings.name);
            let _one = context.lock_settings().await?;
            if trees.source_of(name) != TreeSource::None {
                if rejoins && context.config().trees.contains(&settings) {
                    return cluster.tree(name).await;
                }
                let message = format!("tree {name} already exists; change it with `tidewire trees set`");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            lifecycle.check_tree(&settings)?;
            let is_rejoining = recovery.prepare_creation(&settings, rejoins).await?;
            lifecycle.create(settings, is_rejoining).await
        };
        Box::pin(self.0.context.tasks.finish(task, work))
    }

    /// Deletes a tree with its files, sinks and metadata, and returns the number of bytes that its log occupied.
    ///
    /// This also works for a tree that has files but is not open. Peers keep their copies. A tree that is later created
    /// with the same name has a new log incarnation, so peers can tell the two apart.
    ///
    /// # Errors
    /// - `NotFound` if there is no such tree.
    /// - `Conflict` if the configuration lists the tree, or needs it for another setting.
    /// - `Conflict` if a source of the tree has a replication slot.
    /// - `Conflict` if the tree has a sink or a source, or a peer lacks part of its log, unless `force` is set.
    /// - `Unavailable` if the deletion cannot be recorded or a batch across trees is stuck, or `Busy` if another
    ///   settings change takes too long. The tree still exists in these cases.
    ///
    /// If files cannot be removed, the next start or another call finishes the deletion.
    pub async fn delete_tree(&self, name: &str, force: bool) -> Result<u64, Error> {
        self.0.lifecycle.delete_tree(name, force).await
    }

    /// Runs one garbage collection pass on a tree, trimming the log records that neither a consumer nor recovery needs.
    ///
    /// The report shows what was removed and what holds the rest. With `dry_run`, nothing is changed and the report
    /// shows the expected result. This also works while automatic passes are turned off.
    ///
    /// # Errors
    /// Returns `NotFound` if the tree is not open. Returns `Unavailable` or `Corrupt` if the positions of consumers
    /// cannot be stored or read, or the log cannot be trimmed. Nothing is removed in that case.
    pub async fn gc(&self, tree: &str, dry_run: bool) -> Result<GcReport, Error> {
        self.0.retention.gc(tree, dry_run).await
    }

    /// Removes a named reader and stops retaining the log for it. Returns the number of log bytes that were retained
    /// only for this reader.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such reader.
    pub async fn remove_reader(&self, tree: &str, name: &str) -> Result<u64, Error> {
        self.0.retention.remove_reader(tree, name).await
    }

    /// Requests a seed from `peer` for one tree, or for every tree that the peer sends here. Returns the trees' names.
    ///
    /// The peer sends a snapshot, which is merged with the local data by version, and then continues with its log. The
    /// request is kept across restarts until it is fulfilled.
    ///
    /// After a log was restored from an older copy, this recovers the writes that the peer has. Writes made on the copy
    /// since the restore are written again.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer or tree, `Corrupt` if one of the trees is damaged, and
    /// `Unavailable` if the request cannot be stored.
    pub async fn reseed(&self, peer: &str, tree: Option<&str>) -> Result<Vec<String>, Error> {
        self.0.repairs.reseed(peer, tree).await
    }

    /// Compares a tree with a peer's copy, and repairs the keys that are wrong on this site.
    ///
    /// Both sites keep accepting writes. A repaired key gets the origin and version of the original write, so any newer
    /// write wins. The peer is never changed, and the report lists the keys that need a repair there. Sinks and change
    /// readers receive the repaired keys as snapshot rows.
    ///
    /// All keys are repaired together or not at all, even if the site crashes or the future is dropped.
    ///
    /// # Errors
    /// - Any error of [`Tree::verify`].
    /// - `Refused` if this site does not accept the peer's writes to the tree, or the writes that it forwards.
    /// - `Conflict` if more than 1,000 keys would change and [`force`](RepairOptions::force) is not set.
    /// - `Unavailable` if memory is full, the tree accepts no writes, or the snapshot cannot be written.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::{Cluster, Error, RepairOptions, RepairOutcome};
    ///
    /// # async fn example(cluster: &Cluster) -> Result<(), Error> {
    /// let report = cluster.repair("orders", "us-east", &RepairOptions::default()).await?;
    /// println!("{} repaired, {} still differ", report.count(RepairOutcome::Repaired), report.remaining());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn repair(
        &self,
        tree: &str,
        peer: &str,
        options: &RepairOptions,
    ) -> Result<RepairReport, Error> {
        self.0.repairs.repair(tree, peer, options).await
    }
}
