//! Early reaping in a tree that only one site writes, because it has a home or has never had a peer. No late write can
//! arrive, so its tombstones need not wait for their minimum age when memory is short. A busy queue would otherwise fill
//! memory with the items that it has removed.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::report::ReapHold;
use crate::tree::Tree;

/// The shortened age. A `WATCH` fails if a newer tombstone is reaped.
const EARLY_AGE: Duration = Duration::from_millis(500);
/// While writes arrive, the tombstones are counted this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A pass scans all entries, so it waits for this many new tombstones, and for this fraction of the entries.
const MIN_TOMBSTONES: u64 = 4_096;
const ENTRIES_DIVISOR: u64 = 16;

impl Tree {
    pub(super) fn minimum_tombstone_age(&self) -> Duration {
        let usual = self.0.limits.reap_after;
        if self.reaps_early() { usual.min(EARLY_AGE) } else { usual }
    }

    /// Returns the time after which expired values wait for their events. A slow scan holds them for the usual age at
    /// most, and never holds tombstones.
    pub(super) fn announced_until(&self) -> Option<u64> {
        let usual = u64::try_from(self.0.limits.reap_after.as_millis()).unwrap_or(u64::MAX);
        let announced = *self.0.reaper.announced.lock().upgrade()?;
        Some(announced.max(self.0.clock.wall_millis().saturating_sub(usual)))
    }

    /// Keeps values that expire after `announced_ms` from being reaped early, until the result is dropped or replaced.
    #[doc(hidden)]
    pub fn hold_expired_after(&self, announced_ms: u64) -> Arc<u64> {
        let hold = Arc::new(announced_ms);
        *self.0.reaper.announced.lock() = Arc::downgrade(&hold);
        hold
    }

    /// Memory is short above half of the limit.
    pub(super) fn is_memory_short(&self) -> bool {
        let memory = &self.0.limits.memory;
        memory.room_after(0) < memory.most() / 2
    }

    /// Key streams rely on the usual age to notice deleted keys.
    fn reaps_early(&self) -> bool {
        self.reaps_without_peers()
            || self.is_memory_short()
                && self.members().is_some_and(|members| members.len() == 1)
                && self.sealed_origins().is_empty()
                && self.0.streams.receivers().is_empty()
                && !self.0.applied.read().has_streams()
    }

    /// Waits until a pass is worth running ahead of its schedule.
    pub(crate) async fn needs_early_reaping(&self) {
        let (mut writes, mut reloads) = (self.0.applied.moved.follow(), self.0.limits.follow());
        while self.0.limits.memory.most() == 0 {
            reloads.changed().await;
            reloads.mark_seen();
        }
        // Those that the last pass had to keep do not count, unless it only met a snapshot.
        let last = self.last_reaping().filter(|report| report.held_by != ReapHold::Reading);
        let (gone, mut kept) = last.map_or((0, 0), |report| (report.gone.total(), report.left.total()));
        let began = Instant::now();
        let mut was_nearly_full = self.0.limits.memory.is_nearly_full();
        loop {
            // A full site gets no writes, for example when a restart has replayed the deletes of its log.
            tokio::select! { biased;
                () = writes.changed() => {}
                () = sleep(EARLY_AGE), if was_nearly_full => {}
            }
            sleep(CHECK_INTERVAL).await;
            writes.mark_seen();
            // While memory stays nearly full, the site asks for further passes.
            let is_nearly_full = self.0.limits.memory.is_nearly_full();
            if (is_nearly_full || self.reaps_without_peers())
                && self.0.applied.read().graves(self.0.clock.wall_millis()).total() > 0
            {
                // A pass frees memory only up to the frontier of the other sites.
                self.0.reports.freshness().request();
            }
            if !std::mem::replace(&mut was_nearly_full, is_nearly_full) && is_nearly_full {
                return;
            }
            if is_nearly_full && gone > 0 && began.elapsed() >= EARLY_AGE {
                // The rest may only have been too young.
                kept = 0;
            }
            if self.reaps_early() && !self.0.applied.read().is_read() && !self.seeds().has_resumable_seed() {
                let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
                if state.graves(now).total()
                    >= kept + MIN_TOMBSTONES.max(state.len() as u64 / ENTRIES_DIVISOR)
                {
                    return;
                }
            }
        }
    }
}
