//! [`TreeRegistry`]: the trees created at run time, and the metadata stored for them.
//!
//! A tree is either *listed* in the configuration (by the file or by the embedding program) or *kept*:
//! created by an admin command and stored in the metadata with its settings. If it is both, the configuration
//! takes precedence. The running configuration contains both kinds.
//!
//! Any other tree that a program opens is *remembered*. Its record has no settings, and only makes the next start open it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::disk::FencedDisk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::LogBounds;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{SnapshotTriggers, Tree};

use crate::cluster::directory::DataDirectory;
use crate::cluster::handle::{Cluster, Inner};
use crate::cluster::meta_store::Meta;
use crate::cluster::peers::links::Links;
use crate::config::TreeConfig;
use crate::status::causes::trees as causes;
use crate::status::{HealthProblem, ProblemSubject, TreeSource};

/// The record of a remembered tree. As TOML it is empty, so older releases ignore it.
const REMEMBERED: &str = "\n";

/// The stored facts about one tree, as TOML.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(in crate::cluster) struct StoredTree {
    /// Whether the tree is being deleted. Its remains must be removed before the name is used again.
    pub(in crate::cluster) deleting: bool,
    /// Created at run time. Together with `deleting`, the tree is only emptied, because its site rejoins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::cluster) kept: Option<TreeConfig>,
}

/// The sources of the trees.
#[derive(Default)]
pub(in crate::cluster) struct TreeRegistry {
    /// Created at run time.
    pub(in crate::cluster) kept: BTreeSet<String>,
    /// Opened by the program with the default settings.
    pub(in crate::cluster) remembered: BTreeSet<String>,
    /// Trees that were removed from the configuration since the start.
    pub(in crate::cluster) unlisted: BTreeSet<String>,
    /// The trees that other settings of the configuration name.
    pub(in crate::cluster) named: BTreeSet<String>,
    /// The deletion time of each tree whose name is unused, in milliseconds since 1970.
    pub(super) deleted: SmallMap<String, u64>,
    /// The trees whose stored settings could not be decoded at the start.
    unreadable: BTreeSet<String>,
    /// The trees whose files are damaged, each with the error for its requests.
    pub(super) damaged: BTreeMap<String, Error>,
    /// Those of them that may contain sagas.
    pub(super) damaged_with_sagas: BTreeSet<String>,
    /// The files of each open tree as it sees them.
    pub(in crate::cluster) disks: SmallMap<String, Arc<FencedDisk>>,
}

impl TreeRegistry {
    /// Removes a tree from the registry.
    pub(in crate::cluster) fn forget(&mut self, tree: &str) {
        self.kept.remove(tree);
        self.remembered.remove(tree);
        self.unlisted.remove(tree);
        self.unreadable.remove(tree);
        self.damaged.remove(tree);
        self.damaged_with_sagas.remove(tree);
    }
}

/// Stores the facts about a tree durably.
///
/// # Errors
/// Fails if the metadata cannot be written. The previous facts then remain.
pub(in crate::cluster) async fn store(
    meta: &Arc<dyn MetaStore>,
    tree: &str,
    note: &StoredTree,
) -> Result<(), Error> {
    Ok(meta.commit(vec![change_to(tree, note)?]).await?)
}

/// Returns the change that stores the facts about a tree.
pub(in crate::cluster) fn change_to(tree: &str, note: &StoredTree) -> Result<MetaChange, Error> {
    if *note == StoredTree::default() {
        return Ok(MetaChange::delete(keys::TREE.of(tree)));
    }
    let text = toml::to_string(note).map_err(|error| {
        Error::new(ErrorKind::Invalid, format!("cannot store the settings of tree {tree}")).with_source(error)
    })?;
    Ok(MetaChange::put(keys::TREE.of(tree), text.into_bytes()))
}

fn decode(note: &[u8]) -> Option<StoredTree> {
    toml::from_str(std::str::from_utf8(note).ok()?).ok()
}

/// Returns the change that ends the deletion of a tree.
pub(super) async fn end_of_deletion(meta: &dyn MetaStore, tree: &str) -> Result<MetaChange, Error> {
    let note =
        meta.get(&keys::TREE.of(tree)).await?.and_then(|note| decode(&note)).filter(|note| note.deleting);
    change_to(tree, &StoredTree { deleting: false, kept: note.and_then(|note| note.kept) })
}

/// The part of a site that creates, opens, remembers and deletes its trees.
#[derive(Clone, Copy)]
pub(crate) struct TreeCatalog<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) tasks: &'a Tasks,
    pub(super) directory: &'a DataDirectory,
    pub(super) meta: &'a Meta,
    pub(super) links: &'a Links,
}

impl Cluster {
    pub(crate) fn catalog(&self) -> TreeCatalog<'_> {
        TreeCatalog {
            cluster: self,
            tasks: &self.0.context.tasks,
            directory: &self.0.context.directory,
            meta: &self.0.meta,
            links: &self.0.links,
        }
    }
}

impl TreeCatalog<'_> {
    /// Removes the remains of a deleted tree with this name, so that a new tree does not inherit them.
    pub(in crate::cluster) async fn finish_removal(self, name: &str) -> Result<(), Error> {
        let Some(note) = self.meta.store().get(&keys::TREE.of(name)).await? else { return Ok(()) };
        if decode(&note).is_some_and(|note| note.deleting) {
            self.remove_remains(name).await?;
        }
        Ok(())
    }

    /// Makes later starts open a tree, unless it has settings.
    pub(in crate::cluster) async fn remember_tree(self, name: &str) -> Result<(), Error> {
        let (meta, key) = (self.meta.store(), keys::TREE.of(name));
        if self.cluster.0.context.config().trees.iter().all(|tree| tree.name != name)
            && meta.get(&key).await?.is_none()
        {
            meta.commit(vec![MetaChange::put(key, REMEMBERED)]).await?;
            self.cluster.0.tree_roll.lock().remembered.insert(name.to_owned());
        }
        Ok(())
    }

    /// Completes interrupted deletions, and adds the trees created at run time to the configuration.
    pub(in crate::cluster) async fn recall_trees(self) -> Result<(), Error> {
        for (key, time) in self.meta.store().list(keys::DELETED.prefix()).await? {
            let time = String::from_utf8_lossy(&time).parse().unwrap_or(0);
            self.cluster
                .0
                .tree_roll
                .lock()
                .deleted
                .insert(key[keys::DELETED.prefix().len()..].to_owned(), time);
        }
        let listed = self.cluster.0.context.config();
        for (key, value) in self.meta.store().list(keys::TREE.prefix()).await? {
            let name = &key[keys::TREE.prefix().len()..];
            match decode(&value) {
                None => {
                    self.cluster.0.tree_roll.lock().unreadable.insert(name.to_owned());
                    tracing::error!(
                        tree = name,
                        "cannot read the stored settings of a tree, which a newer version may have written; \
                         the tree is not served, and its files are kept"
                    );
                }
                Some(StoredTree { deleting: true, kept: None }) => {
                    // Opening a tree with this name retries the removal first.
                    match self.remove_remains(name).await {
                        Ok(()) => tracing::info!(tree = name, "finished deleting a tree"),
                        Err(error) => {
                            tracing::error!(tree = name, %error, "cannot finish deleting a tree");
                        }
                    }
                }
                Some(_) if listed.trees.iter().any(|tree| tree.name == name) => {
                    self.forget_kept_tree(name).await?;
                }
                Some(StoredTree { kept: Some(kept), .. }) => {
                    self.cluster.0.tree_roll.lock().kept.insert(name.to_owned());
                    self.cluster.0.context.change_config(|config| config.trees.push(kept));
                }
                Some(StoredTree { kept: None, .. }) => {
                    self.cluster.0.tree_roll.lock().remembered.insert(name.to_owned());
                }
            }
        }
        Ok(())
    }

    /// Returns a health problem for each tree whose stored settings are unreadable, and have not been replaced.
    pub(in crate::cluster) fn unreadable_trees(self) -> Vec<HealthProblem> {
        let describe =
            |tree: &String| causes::SETTINGS_UNREADABLE.problem(ProblemSubject::of_tree(tree), &[]);
        let trees = self.cluster.0.tree_roll.lock().unreadable.clone();
        trees.iter().filter(|tree| self.cluster.0.source_of(tree) == TreeSource::None).map(describe).collect()
    }

    /// Deletes a tree's stored settings, because the configuration lists it.
    pub(in crate::cluster) async fn forget_kept_tree(self, name: &str) -> Result<(), Error> {
        if self.cluster.0.context.is_isolated {
            return Ok(());
        }
        tracing::info!(
            tree = name,
            "the configuration lists this tree, which replaces the settings given at run time"
        );
        store(&self.meta.store(), name, &StoredTree::default()).await?;
        let mut roll = self.cluster.0.tree_roll.lock();
        roll.kept.remove(name);
        roll.remembered.remove(name);
        Ok(())
    }
}

impl Inner {
    /// Names of the trees that have something stored here, or a log elsewhere.
    pub(in crate::cluster) fn stored_trees(&self) -> Vec<String> {
        let mut names = self.context.directory.trees_on_disk(&self.context.disk);
        names.extend(self.logs.trees());
        names.sort();
        names.dedup();
        names
    }

    /// Where a tree comes from.
    pub(in crate::cluster) fn source_of(&self, tree: &str) -> TreeSource {
        let roll = self.tree_roll.lock();
        if roll.kept.contains(tree) {
            TreeSource::Kept
        } else if !roll.unlisted.contains(tree)
            && self.context.config().trees.iter().any(|known| known.name == tree)
        {
            TreeSource::Listed
        } else {
            TreeSource::None
        }
    }

    /// The bounds of a tree's log.
    pub(in crate::cluster) fn log_bounds_of(&self, tree: &str) -> LogBounds {
        if self.context.is_isolated {
            // Nothing is collected, because no peer or sink can advance.
            return LogBounds {
                wal_retention: Duration::ZERO,
                wal_max_bytes: 0,
                gc_interval: Some(Duration::ZERO),
            };
        }
        let (config, all) = (self.context.config(), LogBounds::new(&self.context.limits));
        let own = config.trees.iter().find(|settings| settings.name == tree);
        LogBounds {
            wal_retention: own
                .and_then(|own| own.wal_retention)
                .map_or(all.wal_retention, |retention| retention.get()),
            wal_max_bytes: own.and_then(|own| own.wal_max_bytes).map_or(all.wal_max_bytes, |most| most.get()),
            gc_interval: own.and_then(|own| own.gc_interval).map(|interval| interval.get()),
        }
    }

    /// Gives a tree its own settings for automatic snapshots and local conditions.
    pub(in crate::cluster) fn apply_tree_settings(&self, tree: &Tree) {
        let config = self.context.config();
        let own = config.trees.iter().find(|settings| settings.name == tree.identity().tree.as_str());
        tree.set_local_conditions(own.is_some_and(|own| own.local_conditions == Some(true)));
        tree.set_snapshot_triggers(SnapshotTriggers {
            interval: own.and_then(|own| own.snapshot_interval).map(|interval| interval.get()),
            records: own.and_then(|own| own.snapshot_records).map(u64::from),
        });
    }

    /// Applies the configured bounds to every log, and the other reloadable settings to its tree.
    pub(in crate::cluster) fn bound_logs(&self) {
        for enrolled in self.links.enrolled() {
            self.apply_tree_settings(&enrolled.tree);
            let wanted = self.log_bounds_of(enrolled.tree.identity().tree.as_str());
            if enrolled.bounds.get() != wanted {
                enrolled.bounds.set(wanted);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::disk::MemDisk;
    use tidewire_core::id::ClusterId;
    use tidewire_core::meta::MemMeta;
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;

    use super::*;
    use crate::config::ClusterConfig;

    #[tokio::test(start_paused = true)]
    async fn a_half_deleted_tree_is_removed_before_its_name_is_used_again() {
        let (disk, meta) = (MemDisk::new(), MemMeta::new());
        let (id, random) = (ClusterId::new("a").expect("a name"), Random::from_seed(1));
        let open = || {
            let builder = Cluster::builder(ClusterConfig::new("a", "/data")).disk(Arc::new(disk.clone()));
            let transport = MemNetwork::new(&random).endpoint(&id);
            let builder = builder.meta(Arc::new(meta.clone())).transport(Arc::new(transport));
            builder.simulated(Duration::from_millis(3)).open()
        };
        let cluster = open().await.expect("opens");
        cluster.tree("t").await.expect("created").put("old", "1").await.expect("written");
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        meta.commit(vec![MetaChange::delete(keys::TREE.of("t"))])
            .await
            .expect("the next start leaves the tree closed");
        let cluster = open().await.expect("opens");
        let half = StoredTree { deleting: true, kept: None };
        store(&cluster.0.context.meta, "t", &half).await.expect("stored");
        let tree = cluster.tree("t").await.expect("created");
        assert!(tree.get("old").is_none(), "it was deleted");
        tree.put("new", "1").await.expect("written");
        drop(tree);
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        let cluster = open().await.expect("opens");
        assert!(cluster.tree("t").await.expect("opens").get("new").is_some());
        cluster.shutdown().await.expect("a clean stop");
    }
}
