//! The [`Cluster`] methods that create and change trees at run time.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::Interest;
use tidewire_core::tree::Tree;

use super::registry::{StoredTree, TreeCatalog, store};
use crate::cluster::handle::Cluster;
use crate::config::{ClusterConfig, Problem, TreeConfig};
use crate::status::{TreeMember, TreeSource};
use crate::cluster::site_tree::EntrySource;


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
        self.catalog().create_tree_boxed(settings, false).await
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
        self.catalog().create_tree_boxed(settings, true).await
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
        self.catalog().set_tree_boxed(settings, force).await
    }


    /// Returns every tree that is open or has files on this site, with the source of its settings.
    pub fn tree_members(&self) -> Vec<TreeMember> {
        self.0.trees.members()
    }
}

impl<'a> TreeCatalog<'a> {
    #[inline(never)]
    fn create_tree_boxed(self, settings: TreeConfig, rejoins: bool) -> BoxFuture<'a, Result<Tree, Error>> {
        let (cluster, task) = (self.cluster.clone(), format!("creating tree {}", settings.name));
        // Run to completion even if the caller is gone.
        let work = async move { cluster.catalog().create(settings, rejoins).await };
        Box::pin(self.tasks.finish(task, work))
    }

    async fn create(self, settings: TreeConfig, rejoins: bool) -> Result<Tree, Error> {
        let _one = self.cluster.0.context.lock_settings().await?;
        let name = settings.name.clone();
        if self.cluster.0.trees.source_of(&name) != TreeSource::None {
            if rejoins && self.cluster.0.context.config().trees.contains(&settings) {
                return self.cluster.tree(&name).await;
            }
            let said = format!("tree {name} already exists; change it with `tidewire trees set`");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        self.check_tree(&settings)?;
        let tree = if self.cluster.restoration().prepare_creation(&settings, rejoins).await? {
            self.cluster.0.trees.set_source(&name, EntrySource::Kept);
            self.cluster.start_tree(settings).await?
        } else {
            let before = self.cluster.0.context.config();
            self.configure(&settings);
            self.open_and_keep(settings).await.inspect_err(|_| {
                self.cluster.0.context.change_config(|config| config.trees.clone_from(&before.trees));
            })?
        };
        self.cluster.0.trees.open().iter().for_each(|site_tree| site_tree.apply_settings());
        self.cluster.0.trees.await_published(&name).await;
        tracing::info!(tree = name, "tree created");
        Ok(tree)
    }

    /// Adds a tree to the running configuration.
    pub(in crate::cluster) fn configure(self, settings: &TreeConfig) {
        self.cluster.0.context.change_config(|config| {
            config.trees.retain(|tree| tree.name != settings.name);
            config.trees.push(settings.clone());
        });
    }

    /// Opens a tree, and stores its settings if they fit the files that it may have adopted.
    async fn open_and_keep(self, settings: TreeConfig) -> Result<Tree, Error> {
        let name = settings.name.clone();
        let tree = match self.cluster.find_tree(&name) {
            Some(tree) => tree,
            None => self.cluster.start_tree(settings.clone()).await?,
        };
        check_pinned(&tree, &settings)?;
        self.cluster.0.logs.check_log_provider(&settings)?;
        if let Ok(wanted) = settings.interest() {
            check_kept(&tree, &wanted)?;
        }
        store(&self.meta.store(), &name, &StoredTree { deleting: false, kept: Some(settings) }).await?;
        self.cluster.0.trees.set_source(&name, EntrySource::Kept);
        Ok(tree)
    }

    /// Stores the settings of a tree before the start opens the trees.
    pub(in crate::cluster) async fn keep_closed(self, settings: &TreeConfig) -> Result<(), Error> {
        let note = StoredTree { deleting: false, kept: Some(settings.clone()) };
        store(&self.meta.store(), &settings.name, &note).await?;
        self.configure(settings);
        self.cluster.0.trees.set_source(&settings.name, EntrySource::Kept);
        Ok(())
    }


    #[inline(never)]
    fn set_tree_boxed(self, settings: TreeConfig, force: bool) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let _one = self.cluster.0.context.lock_settings().await?;
            let before = self.tree_settings(&settings.name)?;
            self.cluster.0.trees.check_intact(&settings.name)?;
            if matches!(self.cluster.0.trees.source_of(&settings.name), TreeSource::Listed) {
                // The file still defines the tree, so the command only confirms its pending interest.
                if !force || settings != before {
                    let message = format!(
                        "tree {0} is listed in the configuration; change it there, or apply its pending interest \
                         with `tidewire trees set {0} interest={1} --force`, which loses the keys that no peer has",
                        before.name,
                        before.interest.join(",")
                    );
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
                return self.cluster.hold(&before).await.map(|_| Vec::new());
            }
            self.check_tree(&settings)?;
            if let Some(tree) = self.cluster.find_tree(&settings.name) {
                check_pinned(&tree, &settings)?;
                self.cluster.0.logs.check_log_provider(&settings)?;
                self.cluster.eviction().check_eviction_settings(&tree, &settings)?;
                if let (false, Ok(wanted)) = (force, settings.interest()) {
                    check_kept(&tree, &wanted)?;
                }
            }
            let note = StoredTree { deleting: false, kept: Some(settings.clone()) };
            store(&self.meta.store(), &settings.name, &note).await?;
            self.cluster.0.context.change_config(|config| {
                let of_name = config.trees.iter_mut().find(|tree| tree.name == settings.name);
                of_name.into_iter().for_each(|tree| tree.clone_from(&settings));
            });
            self.cluster.0.trees.open().iter().for_each(|site_tree| site_tree.apply_settings());
            if before.canary != settings.canary {
                self.links.probe(&settings).await?;
            }
            self.cluster.hold(&settings).await?;
            Ok(before.waits_for_restart(&settings))
        })
    }

    /// Returns the settings of a tree, provided that an admin command may change them or confirm its pending interest.
    pub(crate) fn tree_settings(self, name: &str) -> Result<TreeConfig, Error> {
        let config = self.cluster.0.context.config();
        let known = config.trees.iter().find(|tree| tree.name == name);
        match (self.cluster.0.trees.source_of(name), known) {
            (TreeSource::Kept, Some(known)) => Ok(known.clone()),
            (TreeSource::Listed, Some(known)) if self.cluster.0.trees.get(name).is_some_and(|it| it.pending_settings().is_some()) => {
                Ok(known.clone())
            }
            (TreeSource::Listed, _) => Err(Error::new(
                ErrorKind::Conflict,
                format!(
                    "tree {name} is listed in the configuration; change it there and send SIGHUP, which applies \
                     home, local_conditions, interest, canary, verify_every and the settings for eviction, retention, collection and \
                     snapshots immediately"
                ),
            )),
            _ if self.cluster.find_tree(name).is_some() => Err(Error::new(
                ErrorKind::Conflict,
                format!(
                    "tree {name} is open but has no stored settings; run `tidewire trees create {name}` first"
                ),
            )),
            _ => Err(self.cluster.0.trees.no_tree(name)),
        }
    }

    /// Validates a tree against the rules of the configuration.
    pub(in crate::cluster) fn check_tree(self, tree: &TreeConfig) -> Result<(), Error> {
        let mut config = ClusterConfig::clone(&self.cluster.0.context.config());
        config.trees.retain(|known| known.name != tree.name);
        config.trees.insert(0, tree.clone());
        let Err(error) = config.validate_with(&self.cluster.0.context.types) else { return Ok(()) };
        // The next start would fail if a sink of the configuration did not fit the tree any more.
        let is_named = self.named_trees().contains(&tree.name);
        let own = |problem: &Problem| {
            let key = problem.key.strip_prefix("trees[0].").or(is_named.then_some(problem.key.as_str()))?;
            Some(format!("{key}: {}", problem.message))
        };
        let said: Vec<String> = error.problems().iter().filter_map(own).collect();
        if said.is_empty() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Invalid, format!("tree {}: {}", tree.name, said.join("; "))))
    }
}

/// Rejects a change to a setting that is fixed at creation.
fn check_pinned(tree: &Tree, wanted: &TreeConfig) -> Result<(), Error> {
    let (name, pinned) = (&wanted.name, tree.identity().partitions);
    if wanted.partitions == pinned {
        return Ok(());
    }
    let said = format!(
        "partitions of tree {name} is fixed at {pinned} and cannot change to {}; delete the tree and create it again",
        wanted.partitions
    );
    Err(Error::new(ErrorKind::Refused, said))
}

/// Refuses to remove keys that may be nowhere else.
fn check_kept(tree: &Tree, wanted: &Interest) -> Result<(), Error> {
    let name = &tree.identity().tree;
    if wanted.includes(&tree.interest()) || tree.size().entries == 0 {
        return Ok(());
    }
    let said = format!(
        "interest of tree {name}: every key and stream outside {wanted} would be removed from this site \
         immediately, and lost if no peer has it; to confirm, run: \
         tidewire trees set {name} interest=... --force (force=true)"
    );
    Err(Error::new(ErrorKind::Conflict, said))
}

impl TreeConfig {
    /// The names of the settings that differ and that an open tree cannot take over.
    fn waits_for_restart(&self, wanted: &Self) -> Vec<String> {
        let differs = [
            ("consistency", self.consistency != wanted.consistency),
            ("on_stall", self.on_stall != wanted.on_stall),
            ("apply_after", self.apply_after != wanted.apply_after),
            ("dead_letter_bytes", self.dead_letter_bytes != wanted.dead_letter_bytes),
            ("values", self.values != wanted.values),
            ("value_buffer_bytes", self.value_buffer_bytes != wanted.value_buffer_bytes),
        ];
        differs.into_iter().filter(|(_, differs)| *differs).map(|(key, _)| key.to_owned()).collect()
    }
}
