//! Forwards appends to the stream's home over the replication link, and waits until the items are replicated back.
//! The visits of readers take the same way.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;

use super::append::{Append, Appended};
use super::handle::Stream;
use crate::error::{Error, ErrorDetail};
use crate::tree::handle::Tree;

/// How long a forwarded append waits for its items to arrive. They are already durable at the home.
const PATIENCE: Duration = Duration::from_secs(5);
/// The longest pause between two forwarded visits to a stream whose renewal has not been replicated back.
const VISIT_PAUSE_MILLIS: u64 = 1_000;
/// The number of streams whose failed appends are remembered.
const MAX_UNFORWARDED: usize = 16;

/// The latest streams for which an append could not be forwarded, newest first.
#[derive(Debug, Default)]
pub(super) struct UnforwardedAppends(Mutex<VecDeque<String>>);

impl UnforwardedAppends {
    fn note(&self, path: &str) {
        let mut paths = self.0.lock();
        if !paths.iter().any(|known| known == path) {
            paths.push_front(path.to_owned());
            paths.truncate(MAX_UNFORWARDED);
        }
    }

    pub(super) fn paths(&self) -> VecDeque<String> {
        self.0.lock().clone()
    }
}

/// A read that the home has not learned of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MissedVisit {
    read_ms: u64,
    /// The last renewal that this site had seen by then.
    touched_ms: u64,
    ttl_ms: u64,
}

impl MissedVisit {
    /// Returns whether the stream can expire, or has expired, earlier than this read allows.
    fn is_owed(self, stream: &Stream, now_ms: u64) -> bool {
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
#[derive(Debug, Default)]
pub(super) struct MissedVisits(Mutex<BTreeMap<Arc<str>, MissedVisit>>);

impl MissedVisits {
    /// Removes the visits that no longer matter. Returns a remaining stream that has used half of its time to live.
    pub(super) fn review(&self, tree: &Tree) -> Option<Arc<str>> {
        let visits = self.0.lock().clone();
        let mut endangered = None;
        for (path, visit) in visits {
            let now_ms = tree.0.clock.shown_millis();
            if !visit.is_owed(&tree.stream(&*path), now_ms) {
                let mut current = self.0.lock();
                if current.get(&path) == Some(&visit) {
                    current.remove(&path);
                }
            } else if now_ms.saturating_sub(visit.touched_ms) >= visit.ttl_ms / 2 {
                endangered = Some(path);
            }
        }
        endangered
    }
}

impl Stream {
    /// Forwards an append to the stream's home. `append` must be validated, with its items encoded as stored values.
    pub(super) async fn send_home(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        self.forward_append(home, append)
            .await
            .inspect_err(|_| self.tree.0.streams.unforwarded.note(self.path()))
    }

    /// Asks the home to renew the time to live, with an empty append. The reader does not wait for the answer.
    pub(super) fn forward_visit(&self, home: &str, now_ms: u64, touched_ms: u64, ttl_seconds: u64) {
        let pause = ttl_seconds.saturating_mul(100).min(VISIT_PAUSE_MILLIS);
        let last = &self.slot.forwarded_visit_ms;
        if now_ms.abs_diff(last.load(Ordering::Relaxed)) < pause {
            return;
        }
        last.store(now_ms, Ordering::Relaxed);
        let visit = MissedVisit { read_ms: now_ms, touched_ms, ttl_ms: ttl_seconds.saturating_mul(1_000) };
        let streams = self.tree.0.streams.clone();
        let Ok(replica) = self.tree.replica(home) else {
            streams.missed_visits.0.lock().insert(self.path.clone(), visit);
            return;
        };
        let (path, name) = (self.path.clone(), format!("visit of a stream of {}", self.tree.identity().tree));
        self.tree.0.tasks.spawn_until_stopped(name, async move {
            let empty = Append::default();
            if let Err(error) = replica.append(&path, &empty).await {
                tracing::debug!(%error, "cannot forward an access to a stream to its home");
                streams.missed_visits.0.lock().insert(path.clone(), visit);
            } else {
                streams.missed_visits.0.lock().remove(&path);
            }
        });
    }

    async fn forward_append(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        let Ok(replica) = self.tree.replica(home) else { return Err(self.not_home(home)) };
        let items = append.items.iter().map(|item| item.slice(1..)).collect();
        let appended = replica.append(self.path(), &Append { items, ..append.clone() }).await;
        let appended = appended.map_err(|error| match error.detail() {
            Some(ErrorDetail::OutcomeUnknown) => error,
            _ => error.reworded(format!("{}: {error}", self.not_home(home))),
        })?;
        if let Appended::Done(last) = &appended {
            let mut moved = self.slot.moved.follow();
            let arrives = async {
                loop {
                    moved.get();
                    if self.info()?.is_none_or(|info| info.last.number >= last.number) {
                        return Ok::<(), Error>(());
                    }
                    moved.changed().await;
                }
            };
            if let Ok(failed) = tokio::time::timeout(self.tree.timeout_for(home, PATIENCE), arrives).await {
                failed?;
            }
        }
        Ok(appended)
    }
}
