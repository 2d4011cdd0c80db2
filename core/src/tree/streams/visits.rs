//! Tells a stream's home of the reads on this site, which renew its time to live. Failed attempts are repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;

use super::append::Append;
use super::handle::Stream;
use super::records::{read, write};
use crate::error::Error;
use crate::id::TreeName;
use crate::meta::{MetaChange, MetaStore};
use crate::tree::handle::Tree;

/// The longest pause between two forwarded visits to a stream whose renewal has not been replicated back.
const VISIT_PAUSE_MILLIS: u64 = 1_000;
/// How long one round of retries may delay the other upkeep of streams.
const RETRY_TIME: Duration = Duration::from_secs(30);

/// A read that the home has not learned of.
#[derive(Clone, PartialEq, Eq, Message)]
struct MissedVisit {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(uint64, tag = "2")]
    read_ms: u64,
    /// The last renewal that this site had seen by then.
    #[prost(uint64, tag = "3")]
    touched_ms: u64,
    #[prost(uint64, tag = "4")]
    ttl_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct StoredVisits {
    #[prost(message, repeated, tag = "1")]
    visits: Vec<MissedVisit>,
}

impl MissedVisit {
    /// Returns whether the stream can expire, or has expired, earlier than this read allows.
    fn is_owed(&self, tree: &Tree) -> bool {
        let (stream, now_ms) = (tree.stream(&*self.path), tree.0.clock.shown_millis());
        let state = stream.chain().ok().and_then(|chain| stream.stored_state(chain.stretches.last()?).ok());
        let is_unrenewed = match state {
            Some(state) => state.touched_ms.saturating_add(self.ttl_ms / 10) <= self.read_ms,
            // A stream that is gone before its time was deleted on purpose.
            None => now_ms.saturating_sub(self.touched_ms) >= self.ttl_ms,
        };
        is_unrenewed && now_ms.saturating_sub(self.read_ms) < self.ttl_ms
    }
}

/// The last missed visit of each stream. It is kept for at most the stream's time to live.
#[derive(Default)]
pub(in crate::tree) struct MissedVisits {
    by_path: Mutex<BTreeMap<String, Arc<MissedVisit>>>,
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: OnceLock<(Arc<dyn MetaStore>, String)>,
    /// Whether the metadata store lacks a change.
    has_changed: AtomicBool,
    /// Held until a commit returns.
    storing: tokio::sync::Mutex<()>,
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
            for visit in read::<StoredVisits>(&key, &bytes).unwrap_or_default().visits {
                self.insert(visit);
            }
            self.has_changed.store(false, Ordering::SeqCst);
        }
        self.place.get_or_init(|| (meta, key));
        Ok(())
    }

    fn insert(&self, visit: MissedVisit) {
        self.by_path.lock().insert(visit.path.clone(), Arc::new(visit));
        self.has_changed.store(true, Ordering::SeqCst);
    }

    /// Removes a visit, unless a later one has replaced it.
    fn remove(&self, visit: &MissedVisit) {
        let mut by_path = self.by_path.lock();
        if by_path.get(&visit.path).is_some_and(|known| known.read_ms <= visit.read_ms) {
            by_path.remove(&visit.path);
            self.has_changed.store(true, Ordering::SeqCst);
        }
    }

    fn all(&self) -> Vec<Arc<MissedVisit>> {
        self.by_path.lock().values().cloned().collect()
    }

    /// Returns an unrenewed stream that has used half of its time to live.
    pub(super) fn find_endangered(&self, tree: &Tree) -> Option<Arc<str>> {
        let found = self.all().into_iter().find(|visit| {
            let idle_ms = tree.0.clock.shown_millis().saturating_sub(visit.touched_ms);
            idle_ms >= visit.ttl_ms / 2 && visit.is_owed(tree)
        });
        found.map(|visit| visit.path.as_str().into())
    }

    /// Removes the visits that no longer matter, stores the others, and sends them again.
    pub(super) async fn retry_and_store(&self, tree: &Tree) {
        for visit in self.all() {
            if !visit.is_owed(tree) {
                self.remove(&visit);
            }
            tokio::task::yield_now().await;
        }
        self.store().await;
        // The next round continues with the remaining visits.
        _ = tokio::time::timeout(RETRY_TIME, Box::pin(self.retry(tree))).await;
    }

    /// Stores the changes. If another call is storing, it takes them along. The next round retries after a failure.
    async fn store(&self) {
        let Some((meta, key)) = self.place.get() else { return };
        while self.has_changed.load(Ordering::SeqCst) {
            let Ok(_one) = self.storing.try_lock() else { return };
            self.has_changed.store(false, Ordering::SeqCst);
            let visits: Vec<MissedVisit> = self.all().into_iter().map(Arc::unwrap_or_clone).collect();
            let change = if visits.is_empty() {
                MetaChange::delete(key.clone())
            } else {
                MetaChange::put(key.clone(), write(&StoredVisits { visits }))
            };
            if let Err(error) = meta.commit(vec![change]).await {
                tracing::debug!(%error, "cannot store the reads that have not renewed their streams");
                self.has_changed.store(true, Ordering::SeqCst);
                return;
            }
        }
    }

    async fn retry(&self, tree: &Tree) {
        let (mut failed_homes, empty) = (BTreeSet::<String>::new(), Append::default());
        for visit in self.all() {
            tokio::task::yield_now().await;
            let stream = tree.stream(&*visit.path);
            let Ok(chain) = stream.chain() else { continue };
            let Some(now) = chain.stretches.last() else { continue };
            if failed_homes.contains(&now.home) {
                continue;
            }
            // A visit stays in the list until its renewal is visible here.
            let result = if stream.check_home(now).is_ok() {
                stream.visit().await
            } else {
                let Ok(replica) = tree.replica(&now.home) else { continue };
                replica.append(&visit.path, &empty).await.map(drop)
            };
            if result.is_err() {
                failed_homes.insert(now.home.clone());
            }
        }
    }
}

impl Stream {
    /// Asks the home to renew the time to live, with an empty append. The reader does not wait for the answer.
    pub(super) fn forward_visit(&self, home: &str, now_ms: u64, touched_ms: u64, ttl_seconds: u64) {
        let pause = ttl_seconds.saturating_mul(100).min(VISIT_PAUSE_MILLIS);
        let last = &self.slot.forwarded_visit_ms;
        if now_ms.abs_diff(last.load(Ordering::Relaxed)) < pause {
            return;
        }
        last.store(now_ms, Ordering::Relaxed);
        let ttl_ms = ttl_seconds.saturating_mul(1_000);
        let touched_ms = touched_ms.max(self.last_consumed_ms().unwrap_or(0));
        let visit = MissedVisit { path: self.path.to_string(), read_ms: now_ms, touched_ms, ttl_ms };
        // An expired stream stays readable here until its home deletes it, but such a read renews nothing.
        let is_in_time = now_ms.saturating_sub(touched_ms) < ttl_seconds.saturating_mul(1_100);
        let (streams, replica) = (self.tree.0.streams.clone(), self.tree.replica(home));
        let name = format!("visit of a stream of {}", self.tree.identity().tree);
        self.tree.0.tasks.spawn_until_stopped(name, async move {
            let empty = Append::default();
            let result = match replica {
                Ok(replica) => replica.append(&visit.path, &empty).await,
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                tracing::debug!(%error, "cannot forward an access to a stream to its home");
                if is_in_time {
                    streams.missed_visits.insert(visit);
                    streams.missed_visits.store().await;
                }
            }
        });
    }
}
