//! [`MissedVisits`]: stores, retries and reports the reads that have not renewed their streams.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use tokio::sync::Notify;

use super::early_expiry::DeletionWatch;
use crate::error::Error;
use crate::logging::redacted;
use crate::meta::{MetaChange, MetaStore, keys};
use crate::tree::handle::Tree;
use crate::tree::streams::expiring::start_upkeep;
use crate::tree::streams::{Append, Appended, StreamEpoch, read, write};
use crate::tree::write::loss_causes;

/// How long one round of retries may delay the other upkeep of streams.
const RETRY_TIME: Duration = Duration::from_secs(30);
/// The most bytes of missed visits in a tree. They are stored as one value, so this also limits each write.
const MAX_BYTES: usize = 256 * 1_024;
/// What a visit counts in addition to its path.
const VISIT_BYTES: usize = 64;
/// The longest report of a visit that did not fit. Nothing shows when all such streams have been renewed.
const OVERFLOW_REPORT_MILLIS: u64 = 24 * 60 * 60 * 1_000;

/// A read that the home has not learned of.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::tree::streams) struct MissedVisit {
    #[prost(string, tag = "1")]
    pub(super) path: String,
    #[prost(uint64, tag = "2")]
    pub(super) read_ms: u64,
    /// The last renewal that this site had seen by then.
    #[prost(uint64, tag = "3")]
    pub(super) touched_ms: u64,
    #[prost(uint64, tag = "4")]
    pub(super) ttl_ms: u64,
    /// Whether the home has answered that the stream is missing, while this read should have kept it.
    #[prost(bool, tag = "5")]
    pub(super) was_gone: bool,
    /// The epoch that was read. It tells the stream from a later one at the same path.
    #[prost(bytes = "vec", tag = "6")]
    pub(super) epoch: Vec<u8>,
    /// The stream's fixed expiry time, which no read extends.
    #[prost(uint64, optional, tag = "7")]
    pub(super) expires_at_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct StoredVisits {
    #[prost(message, repeated, tag = "1")]
    visits: Vec<MissedVisit>,
    #[prost(message, optional, tag = "2")]
    overflow: Option<MissedVisit>,
}

impl MissedVisit {
    /// Returns the time until which this read should keep the stream.
    pub(super) fn end_ms(&self) -> u64 {
        self.read_ms.saturating_add(self.ttl_ms)
    }

    /// Returns whether both visits end in the same tenth of the time to live, so that storing one is enough.
    fn ends_near(&self, other: &Self) -> bool {
        let tenth = (self.ttl_ms / 10).max(1);
        self.end_ms() / tenth == other.end_ms() / tenth
    }

    /// Returns whether a renewal at `touched_ms` is too old to cover this read.
    pub(super) fn is_after_renewal(&self, touched_ms: u64) -> bool {
        touched_ms.saturating_add(self.ttl_ms / 10) <= self.read_ms
    }

    /// Returns whether the stream still lacks the renewal, or `None` if it is gone.
    fn lacks_renewal(&self, tree: &Tree) -> Option<bool> {
        let stream = tree.stream(&*self.path);
        let chain = stream.chain().ok()?;
        let state = stream.stored_state(chain.stretches.last()?).ok()?;
        Some(stream.has_ttl() && self.is_after_renewal(state.touched_ms))
    }

    /// Returns whether the stream that was read has been deleted, even if another one has its path now.
    fn is_gone(&self, tree: &Tree) -> bool {
        let Ok(chain) = tree.stream(&*self.path).chain() else { return false };
        let is_deleted = |epoch: StreamEpoch| !chain.known.contains(&epoch) || chain.gone.contains(&epoch);
        chain.stretches.is_empty() || StreamEpoch::from_bytes(&self.epoch).is_some_and(is_deleted)
    }

    /// Returns whether the stream can expire, or may have expired, earlier than this read allows.
    fn is_owed(&self, tree: &Tree) -> bool {
        let now_ms = tree.0.clock.shown_millis();
        if self.is_gone(tree) {
            return self.may_have_kept(now_ms);
        }
        self.lacks_renewal(tree) == Some(true) && (self.was_gone || now_ms < self.end_ms())
    }
}

/// Missed visits of at most [`MAX_BYTES`].
#[derive(Default)]
struct VisitList {
    by_path: BTreeMap<String, Arc<MissedVisit>>,
    bytes: usize,
    /// Stands for all visits that did not fit. They are not retried, so it becomes a possible loss when it ends.
    overflow: Option<MissedVisit>,
}

impl VisitList {
    /// Adds a visit. Returns whether the list has to be stored again.
    fn insert(&mut self, mut visit: MissedVisit) -> bool {
        if let Some(known) = self.by_path.get_mut(&visit.path) {
            let is_same_renewal = known.touched_ms == visit.touched_ms;
            if is_same_renewal {
                // Answers can arrive out of order.
                visit.read_ms = visit.read_ms.max(known.read_ms);
                visit.was_gone |= known.was_gone;
            }
            let is_repeat = is_same_renewal && known.was_gone == visit.was_gone && known.ends_near(&visit);
            *known = Arc::new(visit);
            return !is_repeat;
        }
        let bytes = self.bytes + visit.path.len() + VISIT_BYTES;
        if bytes > MAX_BYTES {
            return self.note_overflow(visit);
        }
        self.bytes = bytes;
        self.by_path.insert(visit.path.clone(), Arc::new(visit));
        true
    }

    fn note_overflow(&mut self, mut visit: MissedVisit) -> bool {
        visit.ttl_ms = visit.ttl_ms.min(OVERFLOW_REPORT_MILLIS);
        let has_changed = match &self.overflow {
            Some(known) if known.end_ms() >= visit.end_ms() => return false,
            Some(known) => !known.ends_near(&visit),
            None => {
                tracing::warn!("too many failed renewals of streams; further ones are not retried");
                true
            }
        };
        self.overflow = Some(visit);
        has_changed
    }
}

/// The last missed visit of each stream. It is kept until the stream's renewal or deletion arrives.
#[derive(Default)]
pub(in crate::tree) struct MissedVisits {
    list: Mutex<VisitList>,
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: OnceLock<(Arc<dyn MetaStore>, String)>,
    /// Whether the metadata store lacks a change.
    has_changed: AtomicBool,
    /// Wakes the task that stores the changes.
    changed: Arc<Notify>,
    /// Whether any visit was forwarded or missed. Until then, deletions are not examined.
    is_watching: AtomicBool,
    /// Held until a commit returns. True if the last commit failed.
    storing: tokio::sync::Mutex<bool>,
}

impl std::fmt::Debug for MissedVisits {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MissedVisits").finish_non_exhaustive()
    }
}

/// Starts the task that stores each change at once. A removed visit that a restart brought back would look like a loss.
pub(in crate::tree::streams) fn start_storing_visits(tree: &Tree) {
    let (weak, changed) = (Arc::downgrade(&tree.0), tree.0.streams.missed_visits.changed.clone());
    tree.0.tasks.spawn_until_stopped(format!("missed visits of {}", tree.0.identity.tree), async move {
        loop {
            changed.notified().await;
            let Some(tree) = weak.upgrade().map(Tree) else { return };
            tree.0.streams.missed_visits.store(&tree).await;
        }
    });
}

impl MissedVisits {
    /// Reads the stored visits, and stores later ones in `meta`. The tree's notes of losses must be loaded first.
    pub(in crate::tree) async fn load(&self, meta: Arc<dyn MetaStore>, tree: &Tree) -> Result<(), Error> {
        let key = keys::MISSED_VISITS.of(&tree.identity().tree);
        let found = meta.get(&key).await?;
        let (_, key) = self.place.get_or_init(|| (meta, key));
        let Some(bytes) = found else { return Ok(()) };
        self.watch();
        // An empty list is never stored.
        if let Some(stored) = read::<StoredVisits>(key, &bytes).ok().filter(|stored| stored.encoded_len() > 0)
        {
            let mut list = self.list.lock();
            list.overflow = stored.overflow;
            for visit in stored.visits {
                list.insert(visit);
            }
        } else {
            let describe = || format!("those listed in the damaged metadata entry {key}");
            tree.loss_notes().note(loss_causes::EXPIRED_STREAM.id, describe);
            self.mark_changed();
        }
        // The tree's last stream may be gone, in which case nothing else starts the rounds.
        if tree.0.streams.is_first_use() {
            start_upkeep(tree);
        }
        Ok(())
    }

    /// Records a failed visit like [`add`](Self::add). Logs it unless earlier ones are still waiting.
    pub(super) fn note(&self, visit: MissedVisit, error: &Error, deletion: &DeletionWatch) {
        if self.list.lock().by_path.is_empty() {
            tracing::info!(error = redacted(error), "could not renew a stream's time to live; will retry");
        }
        self.add(visit, deletion);
    }

    /// Records a visit whose stream the home did not find at `now_ms`.
    pub(super) fn note_gone(&self, mut visit: MissedVisit, now_ms: u64, deletion: &DeletionWatch) {
        visit.was_gone |= now_ms < visit.end_ms();
        self.add(visit, deletion);
    }

    /// Records a visit, unless the record of the stream's deletion was examined while the visit was on its way.
    fn add(&self, visit: MissedVisit, deletion: &DeletionWatch) {
        self.watch();
        // Under this lock, a deletion either has been marked or will find the visit.
        let mut list = self.list.lock();
        if !deletion.was_examined() && list.insert(visit) {
            self.mark_changed();
        }
    }

    fn mark_changed(&self) {
        self.has_changed.store(true, Ordering::SeqCst);
        self.changed.notify_one();
    }

    pub(super) fn watch(&self) {
        self.is_watching.store(true, Ordering::Release);
    }

    pub(super) fn is_watching(&self) -> bool {
        self.is_watching.load(Ordering::Acquire)
    }

    /// Returns the time of a stream's missed visit, or 0.
    pub(super) fn last_read_ms(&self, path: &str) -> u64 {
        self.list.lock().by_path.get(path).map_or(0, |visit| visit.read_ms)
    }

    pub(super) fn get(&self, path: &str) -> Option<Arc<MissedVisit>> {
        self.list.lock().by_path.get(path).cloned()
    }

    /// Ends the visit to a stream that is gone although no record of its deletion was examined, as after a seed, a repair
    /// or a crash. The time and cause of the deletion are unknown, so an expiry is reported if it is possible.
    pub(super) fn end_if_gone(&self, tree: &Tree, path: &str) {
        let Some(visit) = self.get(path).filter(|visit| visit.is_gone(tree)) else { return };
        // The home's clock may be ahead. The hybrid clock has passed the deletion in any case.
        let now_ms = tree.0.clock.shown_millis().max(tree.0.clock.last().millis());
        // Look again, because a record of the deletion may have ended the visit just now.
        if self.get(path).is_some() && visit.may_have_kept(now_ms) {
            let describe = || format!("{path:?} (unless it was deleted on purpose)");
            tree.loss_notes().note(loss_causes::EXPIRED_STREAM.id, describe);
        }
        self.remove(&visit);
    }

    /// Turns the warning about the visits that did not fit into a possible loss, once it has ended.
    fn end_overflow(&self, tree: &Tree) {
        let now_ms = tree.0.clock.shown_millis();
        let mut list = self.list.lock();
        if let Some(visit) = list.overflow.take_if(|visit| visit.end_ms() <= now_ms) {
            let describe = || format!("{:?} (too many renewals failed to check each stream)", visit.path);
            tree.loss_notes().note(loss_causes::EXPIRED_STREAM.id, describe);
            self.mark_changed();
        }
    }

    /// Removes a visit, unless a later one has replaced it. Any loss must be noted first.
    pub(super) fn remove(&self, visit: &MissedVisit) {
        let mut list = self.list.lock();
        if list.by_path.get(&visit.path).is_some_and(|known| known.read_ms <= visit.read_ms) {
            list.by_path.remove(&visit.path);
            list.bytes -= visit.path.len() + VISIT_BYTES;
            self.mark_changed();
        }
    }

    fn all(&self) -> Vec<Arc<MissedVisit>> {
        self.list.lock().by_path.values().cloned().collect()
    }

    /// Returns an unrenewed stream that has used half of its time to live, or whose visit did not fit.
    pub(in crate::tree::streams) fn find_endangered(&self, tree: &Tree) -> Option<Arc<str>> {
        let found = self.all().into_iter().find(|visit| {
            let idle_ms = tree.0.clock.shown_millis().saturating_sub(visit.touched_ms);
            idle_ms >= visit.ttl_ms / 2 && visit.is_owed(tree)
        });
        let found = found.map(Arc::unwrap_or_clone).or_else(|| self.list.lock().overflow.clone());
        found.map(|visit| visit.path.as_str().into())
    }

    /// Removes the visits that no longer matter, stores the others, and sends them again.
    pub(in crate::tree::streams) async fn retry_and_store(&self, tree: &Tree) {
        for visit in self.all() {
            let is_renewed = visit.lacks_renewal(tree) == Some(false);
            self.end_if_gone(tree, &visit.path);
            // A visit that has ended stays, because an earlier deletion may still be on its way.
            if is_renewed {
                self.remove(&visit);
            }
            tokio::task::yield_now().await;
        }
        self.end_overflow(tree);
        self.store(tree).await;
        // The next round continues with the remaining visits.
        _ = tokio::time::timeout(RETRY_TIME, Box::pin(self.retry(tree))).await;
    }

    /// Stores the changes. If another call is storing, it takes them along. The next round retries after a failure.
    pub(super) async fn store(&self, tree: &Tree) {
        let Some((meta, key)) = self.place.get() else { return };
        while self.has_changed.load(Ordering::SeqCst) {
            let Ok(mut is_failing) = self.storing.try_lock() else { return };
            self.has_changed.store(false, Ordering::SeqCst);
            let visits: Vec<MissedVisit> = self.all().into_iter().map(Arc::unwrap_or_clone).collect();
            let overflow = self.list.lock().overflow.clone();
            let change = if visits.is_empty() && overflow.is_none() {
                MetaChange::delete(key.clone())
            } else {
                MetaChange::put(key.clone(), write(&StoredVisits { visits, overflow }))
            };
            // A loss must be durable before the visit that shows it is forgotten.
            let result = match tree.loss_notes().store().await {
                Ok(()) => meta.commit(vec![change]).await.map_err(Error::from),
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                if !std::mem::replace(&mut *is_failing, true) {
                    tracing::warn!(%key, %error, "could not store the failed renewals of streams; will retry");
                }
                self.has_changed.store(true, Ordering::SeqCst);
                return;
            }
            *is_failing = false;
        }
    }

    async fn retry(&self, tree: &Tree) {
        let (mut failed_homes, empty) = (BTreeSet::<String>::new(), Append::default());
        for visit in self.all() {
            tokio::task::yield_now().await;
            let stream = tree.stream(&*visit.path);
            let Ok(chain) = stream.chain() else { continue };
            let Some(now) = chain.stretches.last() else { continue };
            if failed_homes.contains(&now.home) || visit.end_ms() <= tree.0.clock.shown_millis() {
                continue;
            }
            // A visit stays in the list until its renewal is visible here.
            let result = if stream.check_home(now).is_ok() {
                stream.visit().await
            } else {
                let Ok(replica) = tree.comparisons().replica(&now.home) else { continue };
                let deletion = DeletionWatch::new(&stream, now.epoch);
                let answer = replica.append(&visit.path, &empty).await;
                if matches!(answer, Ok(Appended::Missing)) && visit.lacks_renewal(tree) == Some(true) {
                    self.note_gone(MissedVisit::clone(&visit), tree.0.clock.shown_millis(), &deletion);
                }
                answer.map(drop)
            };
            if result.is_err() {
                failed_homes.insert(now.home.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{FaultyMeta, MemMeta};
    use crate::tree::streams::StreamOptions;
    use crate::tree::streams::tests::opened;

    const KEY: &str = "missed_visits/t";

    fn missed(number: usize, read_ms: u64) -> MissedVisit {
        let path = format!("{number:0500}");
        MissedVisit { path, read_ms, touched_ms: read_ms, ttl_ms: 600_000, ..MissedVisit::default() }
    }

    /// Creates `s` with a time to live of 600 s, and returns a read that knows of no renewal for `idle_ms`.
    async fn visited(tree: &Tree, idle_ms: u64) -> (MissedVisit, DeletionWatch) {
        let (stream, now_ms) = (tree.stream("s"), tree.0.clock.shown_millis());
        let options = StreamOptions { ttl_seconds: Some(600), ..StreamOptions::default() };
        stream.create(options, Append::default()).await.expect("created");
        let chain = stream.chain().expect("readable");
        stream.begin_visit(&chain.stretches[0], now_ms, now_ms - idle_ms)
    }

    /// Returns a store as a crash leaves it: it has a visit whose stream is gone.
    async fn crashed(tree: &Tree, idle_ms: u64) -> Arc<MemMeta> {
        let stored = StoredVisits { visits: vec![visited(tree, idle_ms).await.0], overflow: None };
        tree.stream("s").delete().await.expect("deleted");
        let meta = Arc::new(MemMeta::new());
        meta.commit(vec![MetaChange::put(KEY.to_owned(), write(&stored))]).await.expect("stored");
        meta
    }

    fn is_reported(tree: &Tree) -> bool {
        tree.loss_notes().all().contains_key(&loss_causes::EXPIRED_STREAM.id)
    }

    #[tokio::test(start_paused = true)]
    async fn an_expiry_by_a_faster_clock_is_reported() {
        let (_site, _disk, tree) = opened(1).await;
        let meta = crashed(&tree, 590_000).await;
        tree.0.clock.observe(crate::id::Hlc::from_millis(tree.0.clock.shown_millis() + 20_000));
        let visits = MissedVisits::default();
        visits.load(meta, &tree).await.expect("loaded");
        visits.end_if_gone(&tree, "s");
        assert!(is_reported(&tree));
    }

    /// Returns whether `meta` has missed visits, after the background tasks have run.
    async fn has_visits(meta: &MemMeta) -> bool {
        tokio::time::sleep(Duration::from_millis(100)).await;
        meta.get(KEY).await.expect("readable").is_some()
    }

    #[test]
    fn a_repeated_visit_is_stored_once_per_tenth_of_the_time_to_live() {
        let mut list = VisitList::default();
        let stored =
            [0, 1_000, 59_000, 60_000].map(|read_ms| list.insert(MissedVisit { read_ms, ..missed(0, 0) }));
        assert_eq!(stored, [true, false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn visits_that_do_not_fit_are_reported_across_a_restart() {
        let (_site, _disk, tree) = opened(1).await;
        let (meta, visits) = (MemMeta::new(), MissedVisits::default());
        visits.load(Arc::new(meta.clone()), &tree).await.expect("loaded");
        let (fitting, deletion) = (MAX_BYTES / (500 + VISIT_BYTES), visited(&tree, 0).await.1);
        for number in 0..=fitting {
            assert_eq!(visits.find_endangered(&tree), None);
            visits.add(missed(number, tree.0.clock.shown_millis()), &deletion);
        }
        assert_eq!(visits.all().len(), fitting);
        // The streams do not exist, so only the overflow remains.
        visits.retry_and_store(&tree).await;
        assert_eq!(visits.list.lock().bytes, 0);

        let restarted = MissedVisits::default();
        restarted.load(Arc::new(meta), &tree).await.expect("loaded");
        assert!(restarted.find_endangered(&tree).is_some() && !is_reported(&tree));
        tokio::time::sleep(Duration::from_secs(610)).await;
        restarted.retry_and_store(&tree).await;
        assert_eq!(restarted.find_endangered(&tree), None);
        assert!(is_reported(&tree));
    }

    #[tokio::test(start_paused = true)]
    async fn an_unexamined_deletion_is_reported_if_the_stream_can_have_expired() {
        for (idle_ms, is_lost) in [(700_000, true), (400_000, false)] {
            for successor in ["none", "created", "deleted"] {
                let (_site, _disk, tree) = opened(1).await;
                let meta = crashed(&tree, idle_ms).await;
                if successor != "none" {
                    tree.stream("s").append("new").await.expect("recreated");
                }
                tree.partners().load_partners(meta.clone()).await.expect("loaded");
                if successor == "deleted" {
                    tree.stream("s").delete().await.expect("deleted");
                }
                tree.0.streams.missed_visits.retry_and_store(&tree).await;
                assert_eq!(is_reported(&tree), is_lost, "{successor}");
                assert!(!has_visits(&meta).await);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_visit_stays_stored_until_its_loss_is_stored() {
        let (_site, _disk, tree) = opened(1).await;
        let (meta, visits) = (crashed(&tree, 700_000).await, MissedVisits::default());
        let notes = FaultyMeta::new(Arc::new(MemMeta::new()));
        tree.partners().load_partners(Arc::new(notes.clone())).await.expect("loaded");
        visits.load(meta.clone(), &tree).await.expect("loaded");
        notes.fail_all();
        visits.retry_and_store(&tree).await;
        assert!(has_visits(&meta).await);
        notes.heal();
        visits.retry_and_store(&tree).await;
        assert!(!has_visits(&meta).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_explicit_delete_ends_stored_and_late_visits_at_once() {
        let (_site, _disk, tree) = opened(1).await;
        let (meta, visits) = (Arc::new(MemMeta::new()), &tree.0.streams.missed_visits);
        tree.partners().load_partners(meta.clone()).await.expect("loaded");
        let (mut visit, deletion) = visited(&tree, 0).await;
        visit.read_ms += 100_000;
        visits.add(visit.clone(), &deletion);
        assert!(has_visits(&meta).await);
        tree.stream("s").delete().await.expect("deleted");
        assert!(!has_visits(&meta).await);
        visits.add(visit, &deletion);
        assert!(visits.all().is_empty() && !is_reported(&tree));
    }

    #[tokio::test(start_paused = true)]
    async fn a_damaged_list_of_visits_is_reported_and_removed() {
        for damaged in ["", "\x01", "\x01\x0a\x7f"] {
            let (_site, _disk, tree) = opened(1).await;
            let meta = Arc::new(MemMeta::new());
            meta.commit(vec![MetaChange::put(KEY.to_owned(), damaged.to_owned())]).await.expect("stored");
            tree.partners().load_partners(meta.clone()).await.expect("loaded");
            assert!(is_reported(&tree));
            assert!(!has_visits(&meta).await);
        }
    }
}
