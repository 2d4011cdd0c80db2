//! Opens trees, at the start and at run time.

use std::sync::Arc;

use futures::StreamExt;
use futures::future::{BoxFuture, try_join3};
use tidewire_core::dead_letters::TreeLetters;
use tidewire_core::disk::FencedDisk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::tree::{CloseCause, Consistency, LogView, MergeMode, Tree, TreeConfig};
use tidewire_core::wal::file::FileSource;

use super::interest::narrows;
use super::lifecycle::TreeLifecycle;
use crate::cluster::log_ends::damaged_log_end;
use crate::cluster::site_tree::log_end::LogEndState;
use crate::cluster::site_tree::refusal::RefusedLog;
use crate::cluster::site_tree::{EntrySource, SiteTree, apply_settings};
use crate::config::{self, ClusterConfig};

/// How many trees are opened at once when a cluster starts.
const OPEN_AT_ONCE: usize = 16;

/// Where the interest of a tree that is being opened comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InterestSource {
    Settings,
    Files,
}

impl TreeLifecycle {
    /// Opens the configured trees. A damaged tree is left out, unless there is no other.
    pub(in crate::cluster) async fn open_trees(&self, config: &ClusterConfig) -> Result<(), Error> {
        let opened = self.open_all(&config.trees).await;
        let is_any_open = opened.iter().any(Result::is_ok);
        let is_needed = |tree: &config::TreeConfig| !is_any_open || !self.trees.is_damaged(&tree.name);
        let mut needed = config.trees.iter().zip(opened).filter(|(tree, _)| is_needed(tree));
        needed.try_for_each(|(_, opened)| opened.map(drop))
    }

    /// Opens the trees that the program has opened in earlier runs. One that fails does not keep the site from starting,
    /// because the program may no longer need it. Asking for it returns its error.
    pub(in crate::cluster) async fn open_remembered_trees(&self) -> Result<(), Error> {
        let remembered = self.trees.names_from(EntrySource::Remembered);
        if remembered.is_empty() {
            return Ok(());
        }
        let stored = self.trees.stored_trees().into_iter().filter(|name| remembered.contains(name));
        let trees: Vec<_> = stored.map(config::TreeConfig::new).collect();
        for (tree, opened) in trees.iter().zip(self.open_all(&trees).await) {
            match opened {
                // A node recovers from a failed start by downloading its files again.
                Err(error) if error.is_shutting_down() || self.context.node.is_some() => {
                    return Err(error);
                }
                Err(error) if !self.trees.is_damaged(&tree.name) => {
                    tracing::warn!(tree = tree.name, %error, "cannot reopen a tree; it is not served, and its files are kept");
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Opens several trees at a time, because most of the time is spent waiting for the disk.
    async fn open_all(&self, trees: &[config::TreeConfig]) -> Vec<Result<Arc<SiteTree>, Error>> {
        let _one = self.trees.opening.lock().await;
        // Collect first: holding the iterator across an await would make the caller's future non-`Send`.
        let opening: Vec<_> =
            trees.iter().map(|tree| self.open_alone(tree, InterestSource::Settings)).collect();
        futures::stream::iter(opening).buffered(OPEN_AT_ONCE).collect().await
    }

    pub(in crate::cluster) async fn open(
        &self,
        settings: &config::TreeConfig,
    ) -> Result<Arc<SiteTree>, Error> {
        let guard = self.trees.opening.lock().await;
        let tree = self.open_alone(settings, InterestSource::Settings).await;
        drop(guard);
        tree
    }

    /// Opens a tree whose settings are unknown. It keeps its log provider, and its interest, because a change of that is
    /// stored.
    pub(in crate::cluster) async fn open_unconfigured_tree(
        &self,
        name: &str,
    ) -> Result<Arc<SiteTree>, Error> {
        let _one = self.trees.opening.lock().await;
        let provider = self.trees.provider_of(name).unwrap_or_else(|| FileSource::NAME.to_owned());
        let settings = config::TreeConfig { log_provider: Some(provider), ..config::TreeConfig::new(name) };
        self.open_alone(&settings, InterestSource::Files).await
    }

    /// Opens a tree. The caller must hold the `opening` lock.
    #[inline(never)]
    fn open_alone<'a>(
        &'a self,
        settings: &'a config::TreeConfig,
        source: InterestSource,
    ) -> BoxFuture<'a, Result<Arc<SiteTree>, Error>> {
        Box::pin(async move {
            if let Some(site_tree) = self.trees.get(&settings.name) {
                return Ok(site_tree);
            }
            self.check_may_open(&settings.name)?;
            let name = TreeName::new(&settings.name)?;
            self.finish_removal(name.as_str()).await?;
            let most = settings.dead_letter_bytes.get();
            let letters = TreeLetters::open(self.context.meta.clone(), &name, most).await?;
            let disk = Arc::new(FencedDisk::new(self.context.disk.clone()));
            let (dir, tasks) = (self.context.directory.tree(&settings.name), self.context.tasks.part());
            let limits = self.retention.limits_on_volume(&dir).await?;
            let files = FileSource::new(disk.clone(), &dir, limits.clone(), tasks.clone());
            let log = match &self.context.node {
                Some(node) => node.ownership.journaled().log_source(),
                None => self.logs.log_source(settings, files).await?,
            };
            let mut tree_config = TreeConfig {
                cluster: self.context.id.clone(),
                name,
                dir,
                partitions: settings.partitions,
                merge: match settings.merge {
                    config::Merge::Lww => MergeMode::LastWriterWins,
                },
                consistency: match settings.consistency {
                    config::Consistency::Causal => Consistency::Causal,
                    config::Consistency::Eventual => Consistency::Eventual,
                },
                interest: settings.interest().map_err(|error| {
                    Error::new(ErrorKind::Invalid, format!("interest of {}: {error}", settings.name))
                })?,
                limits: settings.limits(&limits),
                disk: disk.clone(),
                log,
                clock: self.context.clock.clone(),
                letters: Some(Arc::new(letters)),
                tasks,
                runner: self.context.runner.clone(),
                random: self.random_for_log(&settings.name),
                wal_metrics: self.context.wal_metrics.clone(),
                tree_metrics: self.context.tree_metrics.clone(),
            };
            let narrowing = self.choose_interest(&mut tree_config, source).await;
            let narrowing = self.note_damage(&tree_config.name, narrowing).await?;
            let refusal = RefusedLog::load(self.context.meta.as_ref(), &tree_config.name).await?;
            let (tree, log_end) = self.recover_tree(tree_config, refusal.as_ref()).await?;
            self.logs.record_log_created(&settings.name).await?;
            if source == InterestSource::Settings {
                self.forget_deletion(&settings.name).await?;
                self.remember_tree(&settings.name).await?;
            }
            tree.history().record_start().await?;
            self.load_features(&tree).await?;
            self.discard_damaged_records(&tree).await?;
            self.log_ends.read_last_batches(&tree, &log_end).await?;
            let home = self.homes.load(&tree).await?;
            let site_tree = Arc::new(SiteTree::new(&self.context, home, disk, refusal, log_end));
            if let Some(wanted) = narrowing {
                self.interests.narrow_opened(&site_tree, settings, wanted).await;
            }
            self.enter(&site_tree).await;
            Ok(site_tree)
        })
    }

    fn check_may_open(&self, tree: &str) -> Result<(), Error> {
        if let Some(cause @ CloseCause::RuntimeGone) = self.context.close_cause.get() {
            return Err(cause.error(tree));
        }
        if self.context.is_stopping() {
            return Err(Error::shutting_down());
        }
        self.context.site_files.loss().map_or_else(|| self.trees.check_intact(tree), Err)
    }

    /// Replays a tree's log, completes its last batches, and checks that the log has not lost its end.
    async fn recover_tree(
        &self,
        config: TreeConfig,
        refusal: Option<&RefusedLog>,
    ) -> Result<(Tree, LogEndState), Error> {
        let (name, mut opened) = (config.name.clone(), None);
        let has_segments = self.log_ends.check_log_has_segments(&name).await;
        self.note_damage(&name, has_segments).await?;
        // The upkeep of consumers may write at once, which a restored or retired site must not do.
        let prepare = |tree: &Tree| {
            opened = Some(LogView::standing(tree));
            self.recovery_status.hold_writes(tree);
            RefusedLog::set_gate(refusal, tree);
            apply_settings(tree, &self.context.tree_settings(name.as_str()));
        };
        let tree = self.context.coordinator.open_tree_with(config, prepare).await;
        let tree = self.note_damage(&name, tree).await?;
        let log_end = match &opened {
            Some(opened) => self.log_ends.check_log_end(&tree, opened).await?,
            None => LogEndState::default(),
        };
        Ok((tree, log_end))
    }

    /// Sets the interest with which a tree is opened. If the wanted one has to be checked against the open tree first,
    /// returns it.
    async fn choose_interest(
        &self,
        config: &mut TreeConfig,
        source: InterestSource,
    ) -> Result<Option<Interest>, Error> {
        if source == InterestSource::Files
            || self.context.is_isolated
            || self.postpones_narrowing(config).await?
        {
            config.interest = config.stored_interest().await?;
            return Ok(None);
        }
        if !narrows(config).await? {
            return Ok(None);
        }
        let stored = config.stored_interest().await?;
        // Added prefixes do not wait, unless there are too many together with the previous ones.
        let both = Interest::new([stored.prefixes(), config.interest.prefixes()].concat());
        let opened = both.ok().filter(|_| !stored.is_all()).unwrap_or(stored);
        Ok(Some(std::mem::replace(&mut config.interest, opened)))
    }

    /// Whether a tree keeps its interest, because the new one would remove keys and may come from an outdated file.
    async fn postpones_narrowing(&self, wanted: &TreeConfig) -> Result<bool, Error> {
        let Some(node) = self.context.node.as_ref().filter(|node| node.has_unconfirmed_settings()) else {
            return Ok(false);
        };
        let narrows = narrows(wanted).await?;
        if narrows {
            node.postpone(format!("removing the keys outside the interest of tree {}", wanted.name));
        }
        Ok(narrows)
    }

    /// Reports and removes the site's unreadable entries about a tree that is being opened. The tree checks its own.
    async fn discard_damaged_records(&self, tree: &Tree) -> Result<(), Error> {
        let (meta, name) = (self.context.meta.clone(), &tree.identity().tree);
        let (mailboxes, end, refusal) = try_join3(
            tidewire_mailbox::damaged_keys(meta.as_ref(), name),
            damaged_log_end(meta.as_ref(), name),
            RefusedLog::damaged_key(meta.as_ref(), name),
        )
        .await?;
        for key in mailboxes.into_iter().chain(end).chain(refusal) {
            tree.loss_notes().discard_damaged(&key).await;
        }
        Ok(())
    }

    /// Returns the generator from which a tree takes the incarnation of a new log.
    fn random_for_log(&self, tree: &str) -> Random {
        let random = self.context.random.fork();
        match self.recovery_status.lost.lock().incarnations.get(tree) {
            Some(incarnation) => random.with_id(incarnation.get()),
            None => random,
        }
    }

    /// Enters an opened tree into the table.
    async fn enter(&self, site_tree: &Arc<SiteTree>) {
        let tree = &site_tree.tree;
        self.trees.set_open(site_tree.clone());
        // The reason and the limits may have changed while the tree was not listed.
        self.recovery_status.hold_writes(tree);
        self.homes.enforce_on(site_tree);
        tree.resize_cache();
        if let Some(cause) = self.context.close_cause.get() {
            tree.close(*cause);
        }
        self.log_ends.check_last_batches().await;
    }
}
