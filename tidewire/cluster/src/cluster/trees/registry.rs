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
use tidewire_core::tasks::Tasks;

use crate::cluster::directory::DataDirectory;
use crate::cluster::handle::Cluster;
use crate::cluster::meta_store::Meta;
use crate::cluster::peers::links::Links;
use crate::config::TreeConfig;
use crate::status::causes::trees as causes;
use crate::status::{HealthProblem, ProblemSubject, TreeSource};
use crate::cluster::site_tree::EntrySource;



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
            self.cluster.0.trees.set_source(name, EntrySource::Remembered);
        }
        Ok(())
    }

    /// Completes interrupted deletions, and adds the trees created at run time to the configuration.
    pub(in crate::cluster) async fn recall_trees(self) -> Result<(), Error> {
        for (key, time) in self.meta.store().list(keys::DELETED.prefix()).await? {
            let time = String::from_utf8_lossy(&time).parse().unwrap_or(0);
            self.cluster.0.trees.update(&key[keys::DELETED.prefix().len()..], |entry| entry.deleted_ms = Some(time));
        }
        let listed = self.cluster.0.context.config();
        for (key, value) in self.meta.store().list(keys::TREE.prefix()).await? {
            let name = &key[keys::TREE.prefix().len()..];
            match decode(&value) {
                None => {
                    self.cluster.0.trees.update(name, |entry| entry.is_unreadable = true);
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
                    self.cluster.0.trees.set_source(name, EntrySource::Kept);
                    self.cluster.0.context.change_config(|config| config.trees.push(kept));
                }
                Some(StoredTree { kept: None, .. }) => {
                    self.cluster.0.trees.set_source(name, EntrySource::Remembered);
                }
            }
        }
        Ok(())
    }

    /// Returns a health problem for each tree whose stored settings are unreadable, and have not been replaced.
    pub(in crate::cluster) fn unreadable_trees(self) -> Vec<HealthProblem> {
        let describe =
            |tree: &String| causes::SETTINGS_UNREADABLE.problem(ProblemSubject::of_tree(tree), &[]);
        let trees = self.cluster.0.trees.names_where(|entry| entry.is_unreadable);
        trees.iter().filter(|tree| self.cluster.0.trees.source_of(tree) == TreeSource::None).map(describe).collect()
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
        self.cluster.0.trees.set_source(name, EntrySource::Configuration);
        Ok(())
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
