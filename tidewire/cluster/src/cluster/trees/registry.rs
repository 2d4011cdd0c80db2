//! Stores and recalls the trees that were created at run time.
//!
//! A tree is either *listed* in the configuration (by the file or by the embedding program) or *kept*:
//! created by an admin command and stored in the metadata with its settings. If it is both, the configuration
//! takes precedence. The running configuration contains both kinds.
//!
//! Any other tree that a program opens is *remembered*. Its record has no settings, and only makes the next start open it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, MetaStore, keys};

use super::lifecycle::TreeLifecycle;
use crate::cluster::site_tree::EntrySource;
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

impl TreeLifecycle {
    /// Removes the remains of a deleted tree with this name, so that a new tree does not inherit them.
    pub(in crate::cluster) async fn finish_removal(&self, name: &str) -> Result<(), Error> {
        let Some(note) = self.context.meta.get(&keys::TREE.of(name)).await? else { return Ok(()) };
        if decode(&note).is_some_and(|note| note.deleting) {
            self.remove_remains(name).await?;
        }
        Ok(())
    }

    /// Makes later starts open a tree, unless it has settings.
    pub(in crate::cluster) async fn remember_tree(&self, name: &str) -> Result<(), Error> {
        let (meta, key) = (self.context.meta.clone(), keys::TREE.of(name));
        if self.context.config().trees.iter().all(|tree| tree.name != name) && meta.get(&key).await?.is_none()
        {
            meta.commit(vec![MetaChange::put(key, REMEMBERED)]).await?;
            self.trees.set_source(name, EntrySource::Remembered);
        }
        Ok(())
    }

    /// Completes interrupted deletions, and adds the trees created at run time to the configuration.
    pub(in crate::cluster) async fn recall_trees(&self) -> Result<(), Error> {
        for (key, time) in self.context.meta.list(keys::DELETED.prefix()).await? {
            let time = String::from_utf8_lossy(&time).parse().unwrap_or(0);
            self.trees.update(&key[keys::DELETED.prefix().len()..], |entry| entry.deleted_ms = Some(time));
        }
        let listed = self.context.config();
        for (key, value) in self.context.meta.list(keys::TREE.prefix()).await? {
            let name = &key[keys::TREE.prefix().len()..];
            match decode(&value) {
                None => {
                    self.trees.update(name, |entry| entry.is_unreadable = true);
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
                    self.trees.set_source(name, EntrySource::Kept);
                    self.context.change_config(|config| config.trees.push(kept));
                }
                Some(StoredTree { kept: None, .. }) => {
                    self.trees.set_source(name, EntrySource::Remembered);
                }
            }
        }
        Ok(())
    }

    /// Returns a health problem for each tree whose stored settings are unreadable, and have not been replaced.
    pub(in crate::cluster) fn unreadable_trees(&self) -> Vec<HealthProblem> {
        let describe =
            |tree: &String| causes::SETTINGS_UNREADABLE.problem(ProblemSubject::of_tree(tree), &[]);
        let trees = self.trees.names_where(|entry| entry.is_unreadable);
        trees.iter().filter(|tree| self.trees.source_of(tree) == TreeSource::None).map(describe).collect()
    }

    /// Deletes a tree's stored settings, because the configuration lists it.
    pub(in crate::cluster) async fn forget_kept_tree(&self, name: &str) -> Result<(), Error> {
        if self.context.is_isolated {
            return Ok(());
        }
        tracing::info!(
            tree = name,
            "the configuration lists this tree, which replaces the settings given at run time"
        );
        store(&self.context.meta, name, &StoredTree::default()).await?;
        self.trees.set_source(name, EntrySource::Configuration);
        Ok(())
    }

    /// Stores that the site has caught up, unless a tree is damaged. That tree catches up at the start after its repair.
    pub(in crate::cluster) async fn clear_restore_mark(&self) -> Result<(), Error> {
        if self.trees.damaged_trees().is_empty() {
            self.context.meta.commit(vec![MetaChange::delete(keys::RESTORED.key())]).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidewire_core::disk::MemDisk;
    use tidewire_core::id::ClusterId;
    use tidewire_core::meta::MemMeta;
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;

    use super::*;
    use crate::cluster::Cluster;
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
