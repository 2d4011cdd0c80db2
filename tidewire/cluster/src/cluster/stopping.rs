//! The ways in which a site stops: a shutdown, an abort, the drop of its last handle, and the end of its runtime.
//!
//! Each of them closes the trees, then the metadata, and unlocks the data directory last. The end of the runtime only
//! closes the trees, and leaves the rest to a later shutdown or drop.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all, join3};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{CloseCause, Tree, watch_runtime};
use tokio::time::{Instant, timeout};

use super::meta_store::Meta;
use super::site::parts::Inner;
use crate::cluster::Cluster;
use crate::status::{AbandonedWork, Direction};

/// The time that a step of a shutdown gets if earlier steps have used up the drain budget.
const STEP_MINIMUM: Duration = Duration::from_secs(5);
/// The further time for sinks, links and client connections to close. It exceeds their own limits, so it ends only
/// work that is stuck.
const CLOSING_TIME: Duration = Duration::from_secs(6);

/// How far a site has stopped.
#[derive(Default)]
pub(super) struct StopState {
    /// The result of the shutdown's drain, which all callers share.
    drained: tokio::sync::OnceCell<Result<(), Error>>,
}

impl Inner {
    fn close_trees(&self, cause: CloseCause) {
        let cause = *self.context.close_cause.get_or_init(|| cause);
        self.trees.all().iter().for_each(|tree| tree.close(cause));
    }

    /// Closes the trees without waiting, and without a runtime.
    fn abandon(&self, cause: CloseCause) {
        self.close_trees(cause);
        self.context.tasks.stop();
        if let Some(tenure) = &self.tenure {
            tenure.ownership.resign(Error::new(ErrorKind::Unavailable, "the cluster was dropped"));
        }
    }

    async fn release_directory(&self) {
        if let Meta::Own(store) = &self.meta
            && let Err(error) = store.close().await
        {
            tracing::warn!(%error, "the metadata store did not close cleanly; nothing acknowledged is lost");
        }
        // If a write hangs in the disk, the directory stays locked until it returns.
        let access = self.directory_access.clone();
        let _stuck = timeout(CLOSING_TIME, self.context.tasks.blocking(move || access.release())).await;
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        if self.context.close_cause.get().is_none() {
            if !self.context.tasks.stop_token().is_cancelled() {
                tracing::warn!(cluster = %self.context.id,
                    "dropped without shutdown; no acknowledged write is lost, but the next start replays more of the log");
            }
            self.context.tasks.abort();
            self.abandon(CloseCause::Dropped);
        }
        if let Meta::Own(store) = &self.meta {
            // Handles of trees would keep the file open. The directory stays locked until it is closed.
            store.close_in_background(self.directory_access.clone());
        }
    }
}

impl Cluster {
    /// Closes the site when the current runtime ends, which takes its links with it.
    pub(super) fn close_with_runtime(&self) {
        let site = Arc::downgrade(&self.0);
        watch_runtime(&self.0.context.tasks, move || {
            if let Some(site) = site.upgrade() {
                site.abandon(CloseCause::RuntimeGone);
            }
        });
    }

    /// Finishes the shutdown even if the caller is gone. It waits for the site's tasks, so it cannot be one of them.
    #[inline(never)]
    pub(super) fn stop_in_own_task(&self) -> BoxFuture<'static, Result<(), Error>> {
        let (site, tasks) = (self.clone(), Tasks::new(Threads::Inline));
        // Dropping the last handle of a set aborts its tasks.
        let kept = tasks.clone();
        let stops = async move {
            let _kept = kept;
            site.stop_cleanly().await
        };
        Box::pin(async move { tasks.finish("shutdown", stops).await })
    }

    #[inline(never)]
    pub(super) fn stop_cleanly(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let drained = self.0.stopping.drained.get_or_init(|| self.drain()).await.clone();
            // The client ports have ended their requests by now, each in the way of its protocol.
            self.0.close_trees(CloseCause::ShutDown);
            self.0.release_directory().await;
            drained
        })
    }

    /// Finishes the work in progress, ends the tasks, and stores the final positions.
    async fn drain(&self) -> Result<(), Error> {
        if self.0.context.close_cause.get().is_some() {
            return Ok(());
        }
        let (budget, began, lone_parts) =
            (self.0.context.limits.drain_budget(), Instant::now(), self.0.batches.lone_parts());
        let left = || budget.saturating_sub(began.elapsed()).max(STEP_MINIMUM.min(budget));
        // Handlers come first, because acknowledging an item is a write.
        join_all(self.trees().iter().map(|tree| tree.consumer_admin().stop_handlers(budget))).await;
        self.0.context.begin_draining();
        self.0.sources.stop().await;
        self.0.context.coordinator.stop(left()).await;
        let trees = self.trees();
        join_all(trees.iter().map(|tree| tree.drain(left()))).await;
        let standbys = self.standby_sinks();
        let links = async {
            join_all(trees.iter().map(|tree| self.0.sinks.announce_stop(tree, left()))).await;
            self.0.links.stop(left()).await;
        };
        let feeds = join_all(trees.iter().map(|tree| tree.drain_feeds(left())));
        let deliveries = join3(self.0.sinks.stop(left()), links, feeds);
        let is_stuck = timeout(left().saturating_add(CLOSING_TIME), deliveries).await.is_err();
        // On a node, uploading and downloading a snapshot would take longer than the replay that it saves.
        if self.0.tenure.is_none() {
            for tree in &trees {
                tree.snapshot_before_stop().await;
            }
        }
        if timeout(left().max(CLOSING_TIME), self.0.context.tasks.join()).await.is_err() || is_stuck {
            tracing::warn!(
                "timed out waiting for background work at shutdown; no acknowledged write is lost"
            );
            self.0.context.tasks.abort();
        }
        self.0.shutdowns.record_shutdown(self.abandoned_work(&standbys)).await;
        self.0.log_ends.store_final_log_ends().await;
        self.0.batches.forget_lone_parts(lone_parts).await;
        self.0.context.clock.close().await
    }

    #[inline(never)]
    pub(super) fn stop_now(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            join_all(self.trees().iter().map(Tree::kill)).await;
            self.0.context.tasks.abort_and_join().await;
            self.0.close_trees(CloseCause::Aborted);
            self.0.release_directory().await;
        })
    }

    /// Returns the tree and name of each sink that another site delivers. Call it before the sinks stop.
    fn standby_sinks(&self) -> BTreeSet<(String, String)> {
        let standbys = self.0.sinks.status().into_iter().filter(|sink| sink.state == "standby");
        standbys.map(|sink| (sink.tree, sink.name)).collect()
    }

    /// Counts the work that the shutdown leaves. `standbys` are the sinks that had nothing to deliver here.
    fn abandoned_work(&self, standbys: &BTreeSet<(String, String)>) -> AbandonedWork {
        let links = self.0.links.status().into_iter().filter(|link| link.direction == Direction::Send);
        let links = links.filter(|link| !self.0.links.mailboxes.is_drained(&link.id, &link.tree));
        let mut sinks = self.0.sinks.status();
        sinks.retain(|sink| sink.state != crate::status::REMOVED);
        sinks.retain(|sink| !standbys.contains(&(sink.tree.clone(), sink.name.clone())));
        AbandonedWork {
            uncommitted_records: self.trees().iter().map(Tree::abandoned_records).sum(),
            unsent_records: links.map(|link| link.lag.entries).sum(),
            undelivered_changes: sinks.iter().map(|sink| sink.lag.entries).sum(),
            ..self.0.shutdowns.clients.counts()
        }
    }
}
