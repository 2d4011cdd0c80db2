//! Deletes a tree at run time.
//!
//! The deletion is first recorded in the metadata, and from then on the tree counts as deleted. If the
//! process crashes, the next start removes the remaining files before it opens anything. The record is
//! removed last, in the same transaction as the rest of the tree's metadata. Only the fact of the deletion
//! remains, until the name is used again.

use std::sync::Arc;

use tidewire_core::cross_tree::Paused;
use tidewire_core::cursors::{Registry, SINK, SOURCE};
use tidewire_core::disk::remove_all;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::{Claim, Retention};
use tidewire_core::id::TreeName;
use tidewire_core::meta::{KeyFamily, MetaChange, keys};
use tidewire_core::tree::{LogView, Tree};

use super::lifecycle::TreeLifecycle;
use super::registry::{StoredTree, change_to, end_of_deletion};
use crate::cluster::peers::links::PEER;
use crate::cluster::site_tree::{EntrySource, SiteTree};
use crate::status::TreeSource;

impl TreeLifecycle {
    pub(in crate::cluster) async fn delete_tree(
        self: &Arc<Self>,
        name: &str,
        force: bool,
    ) -> Result<u64, Error> {
        let (lifecycle, tree) = (self.clone(), TreeName::new(name)?);
        // Run to completion even if the caller is gone.
        let work = async move { lifecycle.delete(&tree, force).await };
        self.context.tasks.finish(format!("deleting tree {name}"), work).await
    }

    async fn delete(&self, name: &TreeName, force: bool) -> Result<u64, Error> {
        let _one = self.context.lock_settings().await?;
        let text = name.as_str();
        if self.trees.source_of(text) == TreeSource::Listed {
            let said = format!(
                "tree {name} is listed in the configuration, which would create it again; \
                 remove it from the file, send SIGHUP, then delete it"
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        if self.named_trees().iter().any(|named| named == text) {
            let said = format!(
                "the configuration names tree {name} in streams.tree, a sink, a source or a peer; remove it there, \
                 send SIGHUP, then delete it"
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        if !self.trees.members().iter().any(|member| member.name == text)
            && !self.is_half_deleted(text).await?
        {
            return Err(self.trees.no_tree(text));
        }
        self.sources.check_tree_has_no_slot(text)?;
        let needs = self.needs_of(name).await?;
        if !force && !needs.is_empty() {
            let said = format!(
                "tree {name} is still needed: {}; wait for them or remove them, \
                 or delete it anyway with --force (force=true)",
                needs.join(", ")
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        // Nobody opens it meanwhile.
        let _closed = self.trees.opening.lock().await;
        let paused = self.record_deletion(text).await?;
        self.context.change_config(|config| {
            config.trees.retain(|tree| tree.name != text);
            config.sinks.retain(|sink| sink.tree != text);
            config.sources.retain(|source| source.tree != text);
        });
        let freed = match self.trees.take_open(text) {
            Some(site_tree) => {
                // A stopped writer takes no part of a batch, so other batches need not wait for the links and sinks.
                site_tree.tree.kill().await;
                drop(paused);
                self.end_tree(&site_tree).await?
            }
            None => {
                self.sinks.end_all(name).await;
                0
            }
        };
        self.forget_deleted(text).await?;
        self.context.metrics.remove_tree(text);
        self.context.tree_metrics.replay_monitor().forget(text);
        self.trees.publish();
        self.remove_remains(text).await?;
        tracing::info!(tree = text, bytes = freed, "tree deleted");
        Ok(freed)
    }

    /// Removes a deleted tree from the registry. If it was damaged, releases what has waited for it.
    async fn forget_deleted(&self, name: &str) -> Result<(), Error> {
        let was_damaged = self.trees.is_damaged(name);
        self.trees.forget(name);
        self.recovery_status.forget_tree(name);
        self.first_catch_up.forget_new_tree(name);
        if was_damaged {
            self.announce_damage();
            if self.recovery_status.catching_up().is_none() {
                self.clear_restore_mark().await?;
            }
        }
        Ok(())
    }

    /// Records that a tree is deleted. Keep the result until the tree's writer has stopped.
    async fn record_deletion(&self, name: &str) -> Result<Option<Paused>, Error> {
        // A tree that has had no batch is deleted even if batches cannot be paused, so it must not get its first one now.
        let tree = self.trees.find(name);
        if let Some(tree) = &tree {
            tree.upgrades().freeze_features(true).await;
        }
        let record = async {
            let paused = self.batches.pause_batches_to_delete(name).await?;
            let record = change_to(name, &StoredTree { deleting: true, kept: None })?;
            let now = self.context.clock.wall_millis();
            self.context
                .meta
                .commit(vec![record, MetaChange::put(keys::DELETED.of(name), now.to_string())])
                .await?;
            self.trees.update(name, |entry| entry.deleted_ms = Some(now));
            Ok::<_, Error>(paused)
        };
        let recorded = record.await;
        if let Some(tree) = tree.filter(|_| recorded.is_err()) {
            tree.upgrades().freeze_features(false).await;
        }
        recorded
    }

    /// Returns the trees that were created by command, and that the configuration needs.
    pub(crate) fn named_trees(&self) -> Vec<String> {
        let kept = self.trees.names_from(EntrySource::Kept);
        self.named_trees.lock().intersection(&kept).cloned().collect()
    }

    /// Returns the names of the deleted trees that have not been used again.
    #[cfg(feature = "server")]
    pub(crate) fn deleted_trees(&self) -> Vec<String> {
        Vec::from_iter(self.trees.names_where(|entry| entry.deleted_ms.is_some()))
    }

    /// Stores that the name of a deleted tree is in use again.
    pub(super) async fn forget_deletion(&self, tree: &str) -> Result<(), Error> {
        if self.trees.deleted_at(tree).is_some() {
            self.context.meta.commit(vec![MetaChange::delete(keys::DELETED.of(tree))]).await?;
            self.trees.update(tree, |entry| entry.deleted_ms = None);
        }
        Ok(())
    }

    async fn is_half_deleted(&self, tree: &str) -> Result<bool, Error> {
        Ok(self.context.meta.get(&keys::TREE.of(tree)).await?.is_some())
    }

    /// Stops everything that uses an open tree. Returns the size of its log in bytes.
    async fn end_tree(&self, site_tree: &SiteTree) -> Result<u64, Error> {
        let (name, bytes) = (site_tree.name(), site_tree.tree.bounds().physical_bytes);
        self.sources.forget_tree(name);
        self.sinks.end_all(name).await;
        self.links.close_tree(name).await;
        self.context.partners.remove(name);
        self.close_files(site_tree).await?;
        Ok(bytes)
    }

    /// Removes the files of a deleted tree, then its metadata together with the record of the deletion.
    pub(in crate::cluster) async fn remove_remains(&self, name: &str) -> Result<(), Error> {
        if let Some(node) = &self.context.node {
            node.ownership.journaled().remove_tree(&TreeName::new(name)?).await?;
        }
        let (disk, tasks, dir) =
            (self.context.disk.clone(), self.context.tasks.clone(), self.context.directory.tree(name));
        let shown = dir.display().to_string();
        self.context.tasks.blocking(move || remove_all(disk.as_ref(), &tasks, &dir)).await?.map_err(
            |error| {
                let said = format!(
                    "tree {name} is deleted, but {shown} cannot be removed; \
                 run `trees delete` again, or the next start will retry"
                );
                Error::new(ErrorKind::Unavailable, said).with_source(error)
            },
        )?;
        self.logs.remove_log(name).await?;
        let (meta, tree) = (self.context.meta.clone(), TreeName::new(name)?);
        self.context.coordinator.remove_set_aside(&tree).await?;
        tidewire_mailbox::forget(meta.as_ref(), &tree, None).await?;
        // A commit of log ends that began while the tree was open must not come after the removals.
        drop(self.log_ends.storing.lock().await);
        // Leases stay: their numbers are never given out again.
        let mut gone = KeyFamily::removals(meta.as_ref(), &tree, None).await?;
        gone.push(end_of_deletion(meta.as_ref(), name).await?);
        Ok(meta.commit(gone).await?)
    }

    /// Who still needs a tree, for people.
    async fn needs_of(&self, name: &TreeName) -> Result<Vec<String>, Error> {
        let mut needs: Vec<String> =
            self.sinks.of_tree(name).iter().map(|sink| format!("sink {sink}")).collect();
        needs.extend(self.sources.of_tree(name).iter().map(|source| format!("source {source}")));
        let Some(tree) = self.trees.find(name.as_str()) else {
            let registry = Registry::open(self.context.meta.clone(), name).await?;
            needs.extend(registry.consumers().into_iter().map(|known| known.name));
            return Ok(needs);
        };
        let registry = self.trees.cursors(name)?;
        registry.flush().await?;
        let bounds = tree.bounds();
        let all = Retention::of_consumers(registry.consumers(), tree.identity().incarnation, &bounds);
        for known in all.standings {
            let lacks = known.claim.lowest(&bounds).map_or(0, |from| tree.bytes_after(from));
            if known.consumer.starts_with(SINK) {
                needs.push(known.consumer);
            } else if [PEER, SOURCE].iter().any(|kind| known.consumer.starts_with(kind))
                && (lacks > 0 || known.claim == Claim::FellOff)
            {
                needs.push(format!("{} lacks {lacks} bytes of its log", known.consumer));
            }
        }
        needs.sort();
        needs.dedup();
        Ok(needs)
    }

    /// Closes a drained tree that was opened only to be read or completed, and was never connected.
    pub(in crate::cluster) async fn close_unconnected(&self, tree: &Tree) -> Result<(), Error> {
        let name = tree.identity().tree.as_str();
        if let Some(site_tree) = self.trees.take_open(name) {
            self.close_files(&site_tree).await?;
        }
        self.context.metrics.remove_tree(name);
        Ok(())
    }

    /// Ends a tree's tasks, after which nothing reaches its files. It must have no links or sinks.
    async fn close_files(&self, site_tree: &SiteTree) -> Result<(), Error> {
        site_tree.tree.end_for_good().await;
        let disk = site_tree.disk.clone();
        self.context.tasks.blocking(move || disk.close()).await
    }
}
