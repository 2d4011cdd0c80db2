//! Creates trees at run time, and changes the settings of a tree.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::Interest;
use tidewire_core::tree::Tree;

use super::lifecycle::TreeLifecycle;
use super::registry::{StoredTree, store};
use crate::cluster::homes::TreeHomes;
use crate::cluster::site_tree::EntrySource;
use crate::config::{ClusterConfig, Problem, TreeConfig};
use crate::status::TreeSource;

/// When a reload applies a setting of a tree. The interest comes after both phases, because it may have to wait for peers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster) enum ChangePhase {
    /// Before new sinks and sources start, which the old settings for eviction may forbid.
    Early,
    Late,
}

impl ChangePhase {
    fn of(setting: &str) -> Option<Self> {
        match setting {
            "interest" => None,
            _ if setting.starts_with("evict_") => Some(Self::Early),
            _ => Some(Self::Late),
        }
    }
}

impl TreeLifecycle {
    /// Creates a tree, and stores its settings. A tree that `is_rejoining` has them stored already, with its former log.
    /// The caller must hold the lock of the settings.
    pub(in crate::cluster) async fn create(
        &self,
        settings: TreeConfig,
        is_rejoining: bool,
    ) -> Result<Tree, Error> {
        let name = settings.name.clone();
        let tree = if is_rejoining {
            self.trees.set_source(&name, EntrySource::Kept);
            self.start_tree(settings).await?
        } else {
            let before = self.context.config();
            self.configure(&settings);
            self.open_and_keep(settings).await.inspect_err(|_| {
                self.context.change_config(|config| config.trees.clone_from(&before.trees));
            })?
        };
        self.trees.get(&name).inspect(|site_tree| site_tree.apply_settings());
        self.trees.await_published(&name).await;
        tracing::info!(tree = name, "tree created");
        Ok(tree)
    }

    /// Adds a tree to the running configuration.
    pub(in crate::cluster) fn configure(&self, settings: &TreeConfig) {
        self.context.change_config(|config| {
            config.trees.retain(|tree| tree.name != settings.name);
            config.trees.push(settings.clone());
        });
    }

    /// Opens a tree, and stores its settings if they fit the files that it may have adopted.
    async fn open_and_keep(&self, settings: TreeConfig) -> Result<Tree, Error> {
        let name = settings.name.clone();
        let tree = match self.trees.find(&name) {
            Some(tree) => tree,
            None => self.start_tree(settings.clone()).await?,
        };
        check_pinned(&tree, &settings)?;
        self.logs.check_log_provider(&settings)?;
        if let Ok(wanted) = settings.interest() {
            check_kept(&tree, &wanted)?;
        }
        store(&self.context.meta, &name, &StoredTree { deleting: false, kept: Some(settings) }).await?;
        self.trees.set_source(&name, EntrySource::Kept);
        Ok(tree)
    }

    /// Stores the settings of a tree before the start opens the trees.
    pub(in crate::cluster) async fn keep_closed(&self, settings: &TreeConfig) -> Result<(), Error> {
        let note = StoredTree { deleting: false, kept: Some(settings.clone()) };
        store(&self.context.meta, &settings.name, &note).await?;
        self.configure(settings);
        self.trees.set_source(&settings.name, EntrySource::Kept);
        Ok(())
    }

    #[inline(never)]
    pub(in crate::cluster) fn set_tree<'a>(
        &'a self,
        settings: TreeConfig,
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let _one = self.context.lock_settings().await?;
            let before = self.tree_settings(&settings.name)?;
            self.trees.check_intact(&settings.name)?;
            if matches!(self.trees.source_of(&settings.name), TreeSource::Listed) {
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
                return self.interests.hold(&before).await.map(|_| Vec::new());
            }
            self.check_tree(&settings)?;
            if let Some(tree) = self.trees.find(&settings.name) {
                check_pinned(&tree, &settings)?;
                if let Some(home) = settings.home.as_ref().filter(|_| settings.home != before.home) {
                    self.links.check_home_for_edge_sites(&tree.identity().tree, home)?;
                }
                self.logs.check_log_provider(&settings)?;
                self.eviction.check_eviction_settings(&tree, &settings)?;
                if let Ok(wanted) = settings.interest() {
                    if !force {
                        check_kept(&tree, &wanted)?;
                    }
                    TreeHomes::check_interest(&tree, &wanted)?;
                }
            }
            let note = StoredTree { deleting: false, kept: Some(settings.clone()) };
            store(&self.context.meta, &settings.name, &note).await?;
            let early = self.change(&settings, ChangePhase::Early).await;
            let late = self.change(&settings, ChangePhase::Late).await;
            // The next command starts from the stored settings, including those that wait for a restart.
            self.context.change_tree_settings(&settings.name, |running| running.clone_from(&settings));
            early.and(late)?;
            self.interests.hold(&settings).await?;
            Ok(before.waits_for_restart(&settings))
        })
    }

    /// Returns the settings of a tree, provided that an admin command may change them or confirm its pending interest.
    pub(crate) fn tree_settings(&self, name: &str) -> Result<TreeConfig, Error> {
        let config = self.context.config();
        let known = config.trees.iter().find(|tree| tree.name == name);
        match (self.trees.source_of(name), known) {
            (TreeSource::Kept, Some(known)) => Ok(known.clone()),
            (TreeSource::Listed, Some(known))
                if self.trees.get(name).is_some_and(|it| it.pending_settings().is_some()) =>
            {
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
            _ if self.trees.find(name).is_some() => Err(Error::new(
                ErrorKind::Conflict,
                format!(
                    "tree {name} is open but has no stored settings; run `tidewire trees create {name}` first"
                ),
            )),
            _ => Err(self.trees.no_tree(name)),
        }
    }

    /// Validates a tree against the rules of the configuration.
    pub(in crate::cluster) fn check_tree(&self, tree: &TreeConfig) -> Result<(), Error> {
        let mut config = ClusterConfig::clone(&self.context.config());
        config.trees.retain(|known| known.name != tree.name);
        config.trees.insert(0, tree.clone());
        let Err(error) = config.validate_with(&self.context.types) else { return Ok(()) };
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

    /// Applies the settings of `phase` that are declared as `reloadable`, and returns the names of those that have changed.
    /// The caller must hold the lock of the settings.
    pub(in crate::cluster) async fn change(
        &self,
        wanted: &TreeConfig,
        phase: ChangePhase,
    ) -> Result<Vec<&'static str>, Error> {
        let before = self.context.tree_settings(&wanted.name);
        let mut changed = Vec::new();
        if before == *wanted {
            return Ok(changed);
        }
        self.context.change_tree_settings(&wanted.name, |running| {
            changed = running.reload(wanted, |setting| ChangePhase::of(setting) == Some(phase));
        });
        let Some(site_tree) = self.trees.get(&wanted.name) else { return Ok(changed) };
        site_tree.apply_settings();
        self.eviction.update_terms(&site_tree.tree);
        // Shippers read this setting when they start.
        if site_tree.settings().canary != before.canary {
            self.links.restart_shippers(site_tree.name()).await?;
        }
        Ok(changed)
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
