//! Tells a stream's home of the reads on this site, which renew its time to live. Failed attempts are repeated.

mod early_expiry;
mod missed;
mod progress;

use std::sync::atomic::Ordering;

use futures::FutureExt;

use self::early_expiry::DeletionWatch;
pub(super) use self::missed::{MissedVisit, MissedVisits, start_storing_visits};
pub(super) use self::progress::{RemoteProgress, start_renewals};
use super::append::{Append, Appended};
use super::chain::Stretch;
use super::handle::Stream;

/// The longest pause between two forwarded visits to a stream whose renewal has not been replicated back.
const VISIT_PAUSE_MILLIS: u64 = 1_000;

impl Stream {
    /// Returns whether the stream exists and has a time to live.
    pub(in crate::tree) fn has_ttl(&self) -> bool {
        self.chain()
            .is_ok_and(|chain| chain.stretches.last().is_some_and(|now| now.options.ttl_seconds.is_some()))
    }

    /// Renews the time to live for a consumer. A failure does not stop the consumer: it is retried and reported.
    pub(in crate::tree) async fn visit_for_consumer(&self) {
        let Ok(chain) = self.chain() else { return };
        let Some(now) = chain.stretches.last().filter(|now| now.options.ttl_seconds.is_some()) else {
            return;
        };
        let Err(error) = self.visit().boxed().await else { return };
        let missed = &self.tree.0.streams.missed_visits;
        missed.watch();
        let Ok(touched_ms) = self.stored_state(now).map(|state| state.touched_ms) else { return };
        // The stream may have been deleted during the attempt.
        if touched_ms > 0 && self.has_ttl() {
            let (visit, deletion) = self.begin_visit(now, self.tree.0.clock.shown_millis(), touched_ms);
            missed.note(visit, &error, &deletion);
            missed.store(&self.tree).boxed().await;
        }
    }

    /// Describes a read. First ends any visit to an earlier stream at this path, which this one would replace.
    fn begin_visit(&self, now: &Stretch, read_ms: u64, touched_ms: u64) -> (MissedVisit, DeletionWatch) {
        self.tree.0.streams.missed_visits.end_if_gone(&self.tree, &self.path);
        let visit = MissedVisit {
            path: self.path.to_string(),
            read_ms,
            touched_ms,
            ttl_ms: now.options.ttl_seconds.unwrap_or(0).saturating_mul(1_000),
            was_gone: false,
            epoch: now.epoch.to_bytes().to_vec(),
            expires_at_ms: now.options.expires_at_ms,
        };
        (visit, DeletionWatch::new(self, now.epoch))
    }

    /// Asks the home to renew the time to live, with an empty append. The reader does not wait for the answer.
    pub(super) fn forward_visit(&self, now: &Stretch, now_ms: u64, touched_ms: u64, ttl_seconds: u64) {
        let pause = ttl_seconds.saturating_mul(100).min(VISIT_PAUSE_MILLIS);
        let last = &self.slot.forwarded_visit_ms;
        if now_ms.abs_diff(last.load(Ordering::Relaxed)) < pause {
            return;
        }
        last.store(now_ms, Ordering::Relaxed);
        self.tree.0.streams.missed_visits.watch();
        let (visit, deletion) = self.begin_visit(now, now_ms, touched_ms);
        // An expired stream stays readable here until its home deletes it, but such a read renews nothing.
        // Checkpoints count only for this. They must not delay the report, because the home may not have them.
        let used_ms = touched_ms.max(self.last_consumed_ms().unwrap_or(0));
        let is_timely = self.remember_if_timely(&visit);
        let may_renew = is_timely || now_ms.saturating_sub(used_ms) < ttl_seconds.saturating_mul(1_100);
        let (streams, replica) = (self.tree.0.streams.clone(), self.tree.comparisons().replica(&now.home));
        let (slot, clock) = (self.slot.clone(), self.tree.0.clock.clone());
        let name = format!("visit of a stream of {}", self.tree.identity().tree);
        self.tree.0.tasks.spawn_until_stopped(name, async move {
            let empty = Append::default();
            let result = match replica {
                Ok(replica) => replica.append(&visit.path, &empty).await,
                Err(error) => Err(error),
            };
            let awaits_deletion = is_timely && slot.timely_visit.lock().is_some();
            match result {
                Err(error) if may_renew => streams.missed_visits.note(visit, &error, &deletion),
                Ok(Appended::Missing) if awaits_deletion => {
                    streams.missed_visits.note_gone(visit, clock.shown_millis(), &deletion);
                }
                // The home has renewed it by its own clock, which may be behind this one.
                Ok(Appended::Done(_)) => _ = slot.timely_visit.lock().take_if(|last| *last == visit),
                _ => {}
            }
        });
    }

    /// Remembers a visit and returns true if it is within the time to live of the last renewal or timely visit.
    fn remember_if_timely(&self, visit: &MissedVisit) -> bool {
        let missed = &self.tree.0.streams.missed_visits;
        let used_ms = visit.touched_ms.max(missed.last_read_ms(&visit.path));
        let mut last = self.slot.timely_visit.lock();
        let is_timely = visit.read_ms.saturating_sub(used_ms) < visit.ttl_ms
            || last.as_ref().is_some_and(|last| visit.read_ms < last.end_ms());
        if is_timely {
            *last = Some(visit.clone());
        }
        is_timely
    }
}
