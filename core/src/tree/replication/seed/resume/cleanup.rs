//! Removes a partly received seed once it is clear that it will not resume.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::RESUME_WINDOW;
use crate::tree::{PartialSeed, Tree};

/// How often an interrupted seed is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Tree {
    /// Returns the part of a seed that has been received and would be kept if the transfer resumed.
    #[doc(hidden)]
    pub fn partial_seed(&self) -> Option<PartialSeed> {
        let (seed, _) = self.0.seeds.partial.get()?;
        self.seed_wish().map(|_| seed)
    }

    /// Removes an interrupted seed, so that the next one starts over. A seed that is being received is removed when
    /// its link ends.
    #[doc(hidden)]
    pub async fn discard_partial_seed(&self, reason: &str) {
        let Some(seed) = self.0.seeds.partial.abandon() else { return };
        self.remove_idle_seed().await;
        let (tree, peer, bytes) = (&self.0.identity.tree, seed.sender, seed.point.bytes);
        tracing::info!(%tree, %peer, bytes, reason, "discarded an interrupted snapshot");
    }

    /// Removes the files of a seed unless it is being received.
    async fn remove_idle_seed(&self) {
        let Ok(one) = self.0.seeds.staging.clone().try_lock_owned() else { return };
        let seeds = self.0.seeds.clone();
        let removal = self.0.tasks.blocking(move || {
            let _one = one;
            seeds.partial.remove(seeds.disk())
        });
        // After a failure, the next seed or the next start removes the files.
        let _removed = removal.await;
    }

    /// Deals with the seeds that an earlier run left: watches those that can resume, and removes the others.
    pub(in crate::tree) fn tend_staged_seed(&self) {
        self.tend_spools();
        if self.0.seeds.partial.get().is_some() {
            return self.watch_partial_seed();
        }
        if !self.0.seeds.has_leftovers {
            return;
        }
        let tree = self.clone();
        self.0.tasks.spawn(format!("cleanup of a seed of {}", self.0.identity.tree), async move {
            if tree.0.seeds.partial.get().is_none() {
                tree.remove_idle_seed().await;
            }
        });
    }

    /// Starts the task that discards the partial seed when it becomes useless, unless it is running.
    pub(in crate::tree) fn watch_partial_seed(&self) {
        if self.0.seeds.partial.is_watched.swap(true, Ordering::SeqCst) {
            return;
        }
        let (weak, stop) = (Arc::downgrade(&self.0), self.0.tasks.stop_token());
        let watch = async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let Some(tree) = weak.upgrade().map(Tree) else { return };
                if let Some(reason) = tree.why_seed_is_useless() {
                    tree.discard_partial_seed(reason).await;
                }
                // Clear the flag first: a seed that is stored after the check below then starts another task.
                let partial = &tree.0.seeds.partial;
                partial.is_watched.store(false, Ordering::SeqCst);
                if partial.get().is_none() || partial.is_watched.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
        };
        self.0.tasks.spawn(format!("partial seed of {}", self.0.identity.tree), async move {
            stop.run_until_cancelled_owned(watch).await;
        });
    }

    fn why_seed_is_useless(&self) -> Option<&'static str> {
        let (seed, idle) = self.0.seeds.partial.get()?;
        if self.seed_wish().is_none() {
            Some("the tree no longer needs a snapshot")
        } else if self.sealed_origins().contains(&seed.sender.tag()) {
            Some("its sender is sealed")
        } else {
            (idle >= RESUME_WINDOW).then_some("it has not resumed for a day")
        }
    }
}
