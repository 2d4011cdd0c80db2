//! Starts the parts of a site in order.

use std::sync::Arc;

use futures::future::BoxFuture;
use tidewire_core::error::Error;
use tidewire_core::opaque;

use super::parts::Inner;
use crate::cluster::Cluster;
use crate::cluster::clock_upkeep::start_clock_upkeep;
use crate::cluster::site_tree::EntrySource;

impl Cluster {
    pub(super) async fn start(inner: Inner) -> Result<Self, Error> {
        let cluster = Self(opaque::share(inner));
        cluster.close_with_runtime();
        let opened = cluster.open_everything().await;
        if let Err(error) = opened {
            cluster.stop_now().await;
            return Err(error);
        }
        Ok(cluster)
    }

    #[inline(never)]
    fn open_everything(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.0.shutdowns.recall_shutdowns().await?;
            self.recall_edge_settings().await?;
            self.0.lifecycle.recall_trees().await?;
            self.0.health.notices.load(self.0.context.meta.as_ref()).await?;
            self.0.recovery.look_if_restored().await?;
            self.0.retirements.recall_retirements().await?;
            self.0.lifecycle.check_trees_of_last_batches()?;
            if self.0.context.is_isolated {
                return self.open_isolated().await;
            }
            let members = self.0.recovery.rejoin().await?;
            self.0.recovery.adopt_named_trees().await?;
            self.0.first_catch_up.recall_new_trees(self.0.recovery.is_invited()).await?;
            self.0.sinks.recover_sinks(&members).await?;
            self.0.recovery.find_lost_trees().await?;
            self.0.links.end_early_offers().await;
            let config = self.0.context.config();
            self.0.lifecycle.open_trees(&config).await?;
            self.0.lifecycle.open_remembered_trees().await?;
            self.0.lifecycle.complete_last_batches().await?;
            self.0.lifecycle.guard_against_drills(&self.trees()).await?;
            let remembered = self.0.trees.names_from(EntrySource::Remembered);
            for name in self.0.trees.stored_trees() {
                let is_remembered = remembered.contains(&name);
                if !is_remembered && !config.trees.iter().any(|tree| tree.name == name) {
                    tracing::warn!(
                        tree = name,
                        "a tree on disk is not configured; it is not served, and its files are kept"
                    );
                }
            }
            self.0.links.listen(&self.0.context.tasks, &config.peers).await?;
            self.0.lifecycle.announce_damage();
            self.0.retirements.enforce_retirements().await;
            for site_tree in self.0.trees.open() {
                self.0.lifecycle.connect_tree(&site_tree).await?;
            }
            self.0.retention.watch_disk_space().await?;
            self.0.context.partners.introduce(None).await?;
            self.0.first_catch_up.recall_first_catch_up().await?;
            #[cfg(feature = "server")]
            self.0.backups.recall_last_backup().await?;
            self.0.links.recall(&config.peers).await?;
            self.0.links.connect().await?;
            self.0.links.server().inspect(|server| server.open());
            self.0.first_catch_up.watch_new_trees();
            for tree in self.trees() {
                self.0.homes.start(&tree).await;
            }
            self.0.sinks.remove_former_sinks(&members).await?;
            self.start_background_loops();
            self.start_sinks_and_sources().await?;
            let site = Arc::downgrade(&self.0);
            let problems =
                move || site.upgrade().map(|site| Self(site).problems_by_tree()).unwrap_or_default();
            self.0.retirements.watch_retirements(Arc::new(problems));
            self.0.repairs.start_scheduled_comparisons();
            self.0.interests.apply_pending_interests().await;
            Ok(())
        })
    }

    /// Starts the loops that need the links, and neither sinks nor sources.
    fn start_background_loops(&self) {
        self.0.recovery.catch_up();
        self.0.recovery.watch_refused_logs();
        self.0.recovery.recover_older_logs();
        self.0.links.watch_unread_mail();
        self.0.first_catch_up.watch_first_catch_up();
        self.watch_directory();
        self.0.rolled_back.watch_rolled_back_items();
        self.0.links.start_upkeep();
        self.watch_progress();
        self.follow_hubs();
        start_clock_upkeep(&self.0.context, &self.0.trees);
        self.0.log_ends.watch_log_ends();
        self.0.retention.collect_while_memory_is_full();
        self.0.eviction.watch_eviction();
    }
}
