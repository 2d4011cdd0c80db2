//! [`MissedVisits`]: stores, retries and reports the reads that have not renewed their streams.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;

use crate::error::Error;
use crate::id::TreeName;
use crate::meta::{MetaChange, MetaStore};
use crate::tree::handle::Tree;
use crate::tree::streams::{Append, Appended, read, write};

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

    /// Returns whether the stream can expire, or has expired, earlier than this read allows.
    fn is_owed(&self, tree: &Tree) -> bool {
        let now_ms = tree.0.clock.shown_millis();
        match self.lacks_renewal(tree) {
            Some(is_unrenewed) => is_unrenewed && (self.was_gone || now_ms < self.end_ms()),
            // A stream that is gone before its time was deleted on purpose.
            None => now_ms.saturating_sub(self.touched_ms) >= self.ttl_ms && now_ms < self.end_ms(),
        }
    }
}

/// Missed visits of at most [`MAX_BYTES`].
#[derive(Default)]
struct VisitList {
    by_path: BTreeMap<String, Arc<MissedVisit>>,
    bytes: usize,
    /// Stands for all visits that did not fit. They are not retried, so it is reported until it ends.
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
                tracing::warn!(stream = %visit.path, "too many failed renewals of streams; further ones are not retried");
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

impl MissedVisits {
    /// Reads the stored visits, and stores later ones in `meta`.
    pub(in crate::tree) async fn load(&self, meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<(), Error> {
        let key = format!("missed_visits/{tree}");
        if let Some(bytes) = meta.get(&key).await? {
            self.watch();
            let stored = read::<StoredVisits>(&key, &bytes).unwrap_or_default();
            let mut list = self.list.lock();
            list.overflow = stored.overflow;
            for visit in stored.visits {
                list.insert(visit);
            }
        }
        self.place.get_or_init(|| (meta, key));
        Ok(())
    }

    /// Records and stores a failed visit. Warns unless earlier ones are still waiting.
    pub(super) async fn note(&self, visit: MissedVisit, error: &Error) {
        if self.list.lock().by_path.is_empty() {
            tracing::warn!(stream = %visit.path, %error, "could not renew a stream's time to live; will retry");
        }
        self.add(visit).await;
    }

    /// Records and stores a visit whose stream the home did not find at `now_ms`.
    pub(super) async fn note_gone(&self, mut visit: MissedVisit, now_ms: u64) {
        visit.was_gone |= now_ms < visit.end_ms();
        self.add(visit).await;
    }

    async fn add(&self, visit: MissedVisit) {
        self.watch();
        let has_changed = self.list.lock().insert(visit);
        if has_changed {
            self.has_changed.store(true, Ordering::SeqCst);
            self.store().await;
        }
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

    /// Removes and returns a stream's missed visit.
    pub(super) fn take(&self, path: &str) -> Option<MissedVisit> {
        let visit = self.list.lock().by_path.get(path).cloned()?;
        self.remove(&visit);
        Some(Arc::unwrap_or_clone(visit))
    }

    /// Removes a visit, unless a later one has replaced it.
    fn remove(&self, visit: &MissedVisit) {
        let mut list = self.list.lock();
        if list.by_path.get(&visit.path).is_some_and(|known| known.read_ms <= visit.read_ms) {
            list.by_path.remove(&visit.path);
            list.bytes -= visit.path.len() + VISIT_BYTES;
            self.has_changed.store(true, Ordering::SeqCst);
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
            // A visit that has ended stays, because an earlier deletion may still be on its way.
            if !visit.lacks_renewal(tree).unwrap_or_else(|| visit.is_owed(tree)) {
                self.remove(&visit);
            }
            tokio::task::yield_now().await;
        }
        let now_ms = tree.0.clock.shown_millis();
        if self.list.lock().overflow.take_if(|visit| visit.end_ms() <= now_ms).is_some() {
            self.has_changed.store(true, Ordering::SeqCst);
        }
        self.store().await;
        // The next round continues with the remaining visits.
        _ = tokio::time::timeout(RETRY_TIME, Box::pin(self.retry(tree))).await;
    }

    /// Stores the changes. If another call is storing, it takes them along. The next round retries after a failure.
    async fn store(&self) {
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
            if let Err(error) = meta.commit(vec![change]).await {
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
                let Ok(replica) = tree.replica(&now.home) else { continue };
                let answer = replica.append(&visit.path, &empty).await;
                if matches!(answer, Ok(Appended::Missing)) && visit.lacks_renewal(tree) == Some(true) {
                    self.note_gone(MissedVisit::clone(&visit), tree.0.clock.shown_millis()).await;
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
    use crate::meta::MemMeta;
    use crate::tree::streams::tests::opened;

    fn missed(number: usize, read_ms: u64) -> MissedVisit {
        MissedVisit {
            path: format!("{number:0500}"),
            read_ms,
            touched_ms: read_ms,
            ttl_ms: 600_000,
            was_gone: false,
        }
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
        visits.load(Arc::new(meta.clone()), &tree.identity().tree).await.expect("loaded");
        let fitting = MAX_BYTES / (500 + VISIT_BYTES);
        for number in 0..=fitting {
            assert_eq!(visits.find_endangered(&tree), None);
            visits.note(missed(number, tree.0.clock.shown_millis()), &Error::shutting_down()).await;
        }
        assert_eq!(visits.all().len(), fitting);
        // The streams do not exist, so only the overflow remains.
        visits.retry_and_store(&tree).await;
        assert_eq!(visits.list.lock().bytes, 0);

        let restarted = MissedVisits::default();
        restarted.load(Arc::new(meta), &tree.identity().tree).await.expect("loaded");
        assert!(restarted.find_endangered(&tree).is_some());
        tokio::time::sleep(Duration::from_secs(610)).await;
        restarted.retry_and_store(&tree).await;
        assert_eq!(restarted.find_endangered(&tree), None);
    }
}
