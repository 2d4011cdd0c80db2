//! The background task of a tree's consumers. It announces leases, pauses consumers that have lost their position, and
//! removes the progress in deleted streams.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::handle::Consumer;
use crate::error::Error;
use crate::id::SeedNumber;
use crate::latest::Follower;
use crate::tree::handle::{Tree, TreeInner};

/// The polling interval for consumers whose next announcement depends on time, such as the end of a lease.
const POLL: Duration = Duration::from_secs(1);
/// The interval between two visits of all consumers, which find items from a seed and retry after errors.
const FULL_PASS: Duration = Duration::from_secs(30);

impl Tree {
    /// Starts the background task if the tree already had consumers when it was opened.
    pub(in crate::tree) fn announce_again(&self) {
        if self.0.applied.read().has_streams() && self.next_consumer("", None).is_some() {
            self.spawn_upkeep(None);
        }
    }

    /// Starts the background task, unless it is already running or the caller is outside the runtime.
    pub(super) fn start_upkeep(&self) {
        if tokio::runtime::Handle::try_current().is_ok() {
            self.spawn_upkeep(Some(self.0.seeds.joined()));
        }
    }

    fn spawn_upkeep(&self, swept: Option<SeedNumber>) {
        if self.0.consumers.has_upkeep_task.swap(true, Ordering::AcqRel) {
            return;
        }
        let (tree, stop) = (Arc::downgrade(&self.0), self.0.tasks.stop_token());
        let stirred = self.0.consumers.stirred.follow();
        self.0.tasks.spawn(format!("upkeep of consumers of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = run(tree, stirred, swept) => {}
            }
        });
    }
}

/// `swept` is the latest seed after which all checkpoints were checked. A restart or a seed can hide the deletion of a
/// stream, so each is followed by such a check.
async fn run(tree: Weak<TreeInner>, mut stirred: Follower<u64>, mut swept: Option<SeedNumber>) {
    let mut polled = BTreeSet::<Arc<str>>::new();
    let mut next_poll = Instant::now();
    let mut next_pass = next_poll + if swept.is_some() { FULL_PASS } else { Duration::ZERO };
    loop {
        stirred.get();
        let Some(here) = tree.upgrade().map(Tree) else { return };
        let (mut names, now) = (std::mem::take(&mut *here.0.consumers.due.lock()), Instant::now());
        if now >= next_poll {
            names.extend(polled.iter().cloned());
            next_poll = now + POLL;
        }
        let mut sweeps = false;
        if now >= next_pass {
            names.extend(here.consumer_names().map(Arc::from));
            // A seed can also remove consumers. Visiting them releases their slots.
            names.extend(here.0.consumers.existing.lock().keys().cloned());
            let seed = here.0.seeds.joined();
            (sweeps, next_pass) = (swept.replace(seed) != Some(seed), now + FULL_PASS);
        }
        for name in names {
            let was_polled = polled.remove(&name);
            match here.consumer(&*name).keep_up(sweeps, was_polled).await {
                Ok(true) => _ = polled.insert(name),
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(consumer = %name, %error, "could not update a consumer; will retry");
                }
            }
            tokio::task::yield_now().await;
        }
        drop(here);
        tokio::select! {
            biased;
            () = stirred.changed() => {}
            () = sleep_until(if polled.is_empty() { next_pass } else { next_pass.min(next_poll) }) => {}
        }
    }
}

impl Consumer {
    /// Does the background work of one consumer. Returns whether it has to be polled.
    async fn keep_up(&self, sweeps: bool, was_polled: bool) -> Result<bool, Error> {
        let Some((record, _)) = self.record()? else { return Ok(false) };
        if sweeps && self.is_home(&record) {
            for path in self.checkpointed() {
                self.slot.departed.lock().insert(path.into());
                tokio::task::yield_now().await;
            }
        }
        self.forget_departed().await?;
        self.wake(was_polled).await
    }
}
