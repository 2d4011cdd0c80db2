//! The background task of a tree's consumers. It announces leases, pauses consumers that have lost their position,
//! records the departure of workers, and removes the progress in deleted streams.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::catalog::ConsumerCatalog;
use super::handle::Consumer;
use super::records::ConsumerRecord;
use crate::error::Error;
use crate::id::SeedNumber;
use crate::latest::Follower;
use crate::logging::{log_at, redacted};
use crate::opaque::Opaque;
use crate::tree::handle::{Tree, TreeInner};

/// The polling interval for consumers whose next announcement depends on time, such as the end of a lease.
const POLL: Duration = Duration::from_secs(1);
/// The interval between two visits of all active consumers, which find items from a seed and retry after errors.
const FULL_PASS: Duration = Duration::from_secs(30);
/// The interval between two visits of the idle consumers, in case a change has not woken one of them.
const IDLE_PASS: Duration = Duration::from_secs(600);
/// The number of consumers after which a long pass gives way to those that have just received work.
const VISITS_IN_A_ROW: usize = 32;

/// Starts the background task if the tree has consumers that were not used on this site since it was opened.
pub(in crate::tree) fn resume_upkeep(tree: &Tree) {
    let catalog = ConsumerCatalog::of(tree);
    let may_be_needed = !tree.0.consumers.has_upkeep_task.load(Ordering::Acquire) && catalog.may_have_any();
    if may_be_needed && catalog.next_name("", None).is_some() && tokio::runtime::Handle::try_current().is_ok()
    {
        spawn_upkeep(tree, None);
    }
}

/// Starts the background task, unless it is already running or the caller is outside the runtime.
pub(super) fn start_upkeep(tree: &Tree) {
    if tokio::runtime::Handle::try_current().is_ok() {
        spawn_upkeep(tree, Some(tree.0.seeds.joined()));
    }
}

fn spawn_upkeep(tree: &Tree, swept: Option<SeedNumber>) {
    if tree.0.consumers.has_upkeep_task.swap(true, Ordering::AcqRel) {
        return;
    }
    let (weak, stop) = (Arc::downgrade(&tree.0), tree.0.tasks.stop_token());
    let stirred = tree.0.consumers.stirred.follow();
    tree.0.tasks.spawn(format!("upkeep of consumers of {}", tree.0.identity.tree), async move {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = run(weak, stirred, swept) => {}
        }
    });
}

/// `swept` is the latest seed after which all checkpoints were checked. A restart or a seed can hide the deletion of a
/// stream, so each is followed by such a check.
async fn run(tree: Weak<Opaque<TreeInner>>, mut stirred: Follower<u64>, mut swept: Option<SeedNumber>) {
    let mut polled = BTreeSet::<Arc<str>>::new();
    let mut next_poll = Instant::now();
    let mut next_pass = next_poll + if swept.is_some() { FULL_PASS } else { Duration::ZERO };
    let mut next_idle_pass = next_poll + IDLE_PASS;
    loop {
        stirred.mark_seen();
        let Some(here) = tree.upgrade().map(Tree) else { return };
        let (mut names, now) = (std::mem::take(&mut *here.0.consumers.due.lock()), Instant::now());
        if now >= next_poll {
            names.extend(polled.iter().cloned());
            next_poll = now + POLL;
        }
        let (mut sweeps, is_full_pass) = (false, now >= next_pass);
        if is_full_pass {
            let seed = here.0.seeds.joined();
            (sweeps, next_pass) = (swept.replace(seed) != Some(seed), now + FULL_PASS);
            if sweeps {
                here.0.consumers.active.invalidate();
            }
            names.extend(here.0.consumers.active.begin_pass(|| all_names(&here)));
            if now >= next_idle_pass {
                names.extend(all_names(&here));
                next_idle_pass = now + IDLE_PASS;
            }
        }
        for (index, name) in names.into_iter().enumerate() {
            visit(&here, name, (sweeps, is_full_pass), &mut polled).await;
            if (index + 1).is_multiple_of(VISITS_IN_A_ROW) {
                let due = std::mem::take(&mut *here.0.consumers.due.lock());
                for name in due {
                    visit(&here, name, (false, false), &mut polled).await;
                }
            }
        }
        if is_full_pass {
            here.0.consumers.active.end_pass();
        }
        drop(here);
        tokio::select! {
            biased;
            () = stirred.changed() => {}
            () = sleep_until(if polled.is_empty() { next_pass } else { next_pass.min(next_poll) }) => {}
        }
    }
}

/// Does the background work of one consumer, and notes when it needs its next visit.
async fn visit(
    tree: &Tree,
    name: Arc<str>,
    (sweeps, is_full_pass): (bool, bool),
    polled: &mut BTreeSet<Arc<str>>,
) {
    polled.remove(&name);
    let consumer = tree.consumer(&*name);
    let outcome = consumer.keep_up(sweeps, is_full_pass).await;
    let is_idle =
        || consumer.record().is_ok_and(|found| found.is_none_or(|(record, _)| consumer.is_idle(&record)));
    if is_full_pass && !is_idle() {
        tree.0.consumers.active.insert(&name);
    }
    if consumer.note_outcome(outcome) {
        polled.insert(name);
    }
    tokio::task::yield_now().await;
}

fn all_names(tree: &Tree) -> Vec<Arc<str>> {
    let mut names = Vec::from_iter(ConsumerCatalog::of(tree).names().map(Arc::from));
    // A seed can also remove consumers. Visiting them releases their slots.
    names.extend(tree.0.consumers.existing.lock().keys().cloned());
    names
}

impl Consumer {
    /// Returns whether there is nothing to do or to report until the consumer or one of its streams changes.
    pub(super) fn is_idle(&self, record: &ConsumerRecord) -> bool {
        let has_leases = !self.slot.leases.lock().is_empty() || !record.holder.is_empty();
        if has_leases
            || !record.paused.is_empty()
            || record.webhook_failures > 0
            || !self.slot.departed.lock().is_empty()
        {
            return false;
        }
        self.look_through_now(record);
        let source = record.options().source;
        self.in_turn(&source).all(|path| {
            self.unlist(record, &path);
            matches!(self.is_pending(record, &path), Ok(false))
        })
    }

    /// Does the background work of one consumer. Returns whether it has to be polled.
    async fn keep_up(&self, sweeps: bool, is_full_pass: bool) -> Result<bool, Error> {
        // A record that cannot be read is reported with the paused consumers.
        let Ok(Some((record, stored))) = self.record() else { return Ok(false) };
        self.restore_options(&record, &stored).await?;
        if sweeps && self.is_home(&record) {
            for path in self.checkpointed() {
                self.slot.departed.lock().insert(path.into());
                tokio::task::yield_now().await;
            }
        }
        self.forget_departed().await?;
        if is_full_pass {
            self.look_through(&record).await?;
        }
        if is_full_pass && self.is_home(&record) {
            self.store_departures().await?;
        }
        self.wake().await
    }

    /// Records whether the background work failed, for the site's health. Returns whether to poll the consumer.
    fn note_outcome(&self, outcome: Result<bool, Error>) -> bool {
        let mut failing = self.tree.0.consumers.failing.lock();
        let error = match outcome {
            Ok(is_polled) => {
                self.slot.upkeep_retries.succeeded();
                failing.remove(&self.name);
                return is_polled;
            }
            Err(error) => error,
        };
        let since = failing.get(&self.name).map(|(since, _)| *since);
        log_at!(
            self.slot.upkeep_retries.failed(), consumer = %self.name, error = redacted(&error),
            "could not update a consumer; will retry"
        );
        failing.insert(self.name.clone(), (since.unwrap_or_else(Instant::now), error.to_string()));
        true
    }
}
