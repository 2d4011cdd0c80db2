//! Removes a partly received seed once it is clear that it will not resume.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::RESUME_WINDOW;
use crate::tree::replication::seed::Seeds;
use crate::tree::{PartialSeed, Tree};

/// How often an interrupted seed is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Seeds<'_> {
    /// Returns the part of a seed that has been received and would be kept if the transfer resumed.
    pub fn partial_seed(self) -> Option<PartialSeed> {
        let (seed, _) = self.book.partial.get()?;
        self.tree.seed_wish().map(|_| seed)
    }

    /// Removes an interrupted seed, so that the next one starts over. A seed that is being received is removed when
    /// its link ends.
    pub async fn discard_partial_seed(self, reason: &str) {
        let Some(seed) = self.book.partial.abandon() else { return };
        self.remove_idle_seed().await;
        let (tree, peer, bytes) = (&self.identity.tree, seed.sender, seed.point.bytes);
        tracing::info!(%tree, %peer, bytes, reason, "discarded an interrupted snapshot");
    }

    /// Removes the files of a seed unless it is being received.
    async fn remove_idle_seed(self) {
        let Ok(one) = self.book.staging.clone().try_lock_owned() else { return };
        let seeds = self.book.clone();
        let removal = self.tasks.blocking(move || {
            let _one = one;
            seeds.partial.remove(seeds.disk())
        });
        // After a failure, the next seed or the next start removes the files.
        let _removed = removal.await;
    }

    /// Deals with the seeds that an earlier run left: watches those that can resume, and removes the others.
    pub(in crate::tree) fn tend_staged_seed(self) {
        self.tend_spools();
        if self.book.partial.get().is_some() {
            return self.watch_partial_seed();
        }
        if !self.book.has_leftovers {
            return;
        }
        let tree = self.tree.clone();
        self.tasks.spawn(format!("cleanup of a seed of {}", self.identity.tree), async move {
            if tree.0.seeds.partial.get().is_none() {
                tree.seeds().remove_idle_seed().await;
            }
        });
    }

    /// Starts the task that discards the partial seed when it becomes useless, unless it is running.
    pub(in crate::tree) fn watch_partial_seed(self) {
        if self.book.partial.is_watched.swap(true, Ordering::SeqCst) {
            return;
        }
        let (weak, stop) = (Arc::downgrade(&self.tree.0), self.tasks.stop_token());
        let watch = async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let Some(tree) = weak.upgrade().map(Tree) else { return };
                if let Some(reason) = tree.seeds().why_seed_is_useless() {
                    tree.seeds().discard_partial_seed(reason).await;
                }
                // Clear the flag first: a seed that is stored after the check below then starts another task.
                let partial = &tree.0.seeds.partial;
                partial.is_watched.store(false, Ordering::SeqCst);
                if partial.get().is_none() || partial.is_watched.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
        };
        self.tasks.spawn(format!("partial seed of {}", self.identity.tree), async move {
            stop.run_until_cancelled_owned(watch).await;
        });
    }

    fn why_seed_is_useless(self) -> Option<&'static str> {
        let (seed, idle) = self.book.partial.get()?;
        if self.tree.seed_wish().is_none() {
            Some("the tree no longer needs a snapshot")
        } else if self.tree.sealed_origins().contains(&seed.sender.tag()) {
            Some("its sender is sealed")
        } else {
            (idle >= RESUME_WINDOW).then_some("it has not resumed for a day")
        }
    }
}
