//! Tells a stream's home of the reads on this site, which renew its time to live. Failed attempts are repeated.

mod early_expiry;
mod missed;
mod progress;

use std::sync::atomic::Ordering;

use futures::FutureExt;

pub(super) use self::missed::{MissedVisit, MissedVisits};
pub(super) use self::progress::{RemoteProgress, start_renewals};
use super::append::{Append, Appended};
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
        let Some(now) = chain.stretches.last() else { return };
        let Some(ttl_seconds) = now.options.ttl_seconds else { return };
        let Err(error) = self.visit().boxed().await else { return };
        let Ok(touched_ms) = self.stored_state(now).map(|state| state.touched_ms) else { return };
        let (read_ms, ttl_ms) = (self.tree.0.clock.shown_millis(), ttl_seconds.saturating_mul(1_000));
        let visit = MissedVisit { path: self.path.to_string(), read_ms, touched_ms, ttl_ms, was_gone: false };
        self.tree.0.streams.missed_visits.note(visit, &error).boxed().await;
    }

    /// Asks the home to renew the time to live, with an empty append. The reader does not wait for the answer.
    pub(super) fn forward_visit(&self, home: &str, now_ms: u64, touched_ms: u64, ttl_seconds: u64) {
        let pause = ttl_seconds.saturating_mul(100).min(VISIT_PAUSE_MILLIS);
        let last = &self.slot.forwarded_visit_ms;
        if now_ms.abs_diff(last.load(Ordering::Relaxed)) < pause {
            return;
        }
        last.store(now_ms, Ordering::Relaxed);
        let ttl_ms = ttl_seconds.saturating_mul(1_000);
        let visit =
            MissedVisit { path: self.path.to_string(), read_ms: now_ms, touched_ms, ttl_ms, was_gone: false };
        // An expired stream stays readable here until its home deletes it, but such a read renews nothing.
        // Checkpoints count only for this. They must not delay the report, because the home may not have them.
        let used_ms = touched_ms.max(self.last_consumed_ms().unwrap_or(0));
        let is_timely = self.remember_if_timely(&visit);
        let may_renew = is_timely || now_ms.saturating_sub(used_ms) < ttl_seconds.saturating_mul(1_100);
        let (streams, replica) = (self.tree.0.streams.clone(), self.tree.replica(home));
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
                Err(error) if may_renew => streams.missed_visits.note(visit, &error).await,
                Ok(Appended::Missing) if awaits_deletion => {
                    streams.missed_visits.note_gone(visit, clock.shown_millis()).await;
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
            missed.watch();
            *last = Some(visit.clone());
        }
        is_timely
    }
}
