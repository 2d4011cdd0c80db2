//! Lets a site without writes store its clock's ceiling less often.
//!
//! Heartbeats keep the clock of an idle site running, and each new ceiling costs a transaction. An idle site therefore
//! stores a ceiling that lies further ahead. If it crashes, the next start waits out the difference, so the clock never
//! resumes further ahead of the wall clock than that of a busy site.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{CEILING_LEAD_MS, CeilingStore, WallClock};
use crate::error::MetaError;
use crate::id::Hlc;

/// The time without a write after which a site is idle.
const IDLE_AFTER: Duration = Duration::from_secs(30);
/// How much further ahead the ceiling of an idle site lies. This is also the longest wait at a start.
pub(super) const IDLE_EXTENSION_MS: u64 = 10_000;

/// Notices when a site has neither made nor received a write for a while.
#[derive(Debug)]
pub(super) struct WriteActivity {
    /// Whether there was a write since the last renewal of the ceiling.
    has_written: AtomicBool,
    active_at: Mutex<Instant>,
}

impl WriteActivity {
    pub(super) fn new() -> Self {
        Self { has_written: AtomicBool::new(false), active_at: Mutex::new(Instant::now()) }
    }

    pub(super) fn note_write(&self) {
        // Every write passes here, and reading first keeps the cache line shared.
        if !self.has_written.load(Ordering::Relaxed) {
            self.has_written.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether the site is idle. Call this at each renewal.
    pub(super) fn check_idle(&self) -> bool {
        let mut active_at = self.active_at.lock();
        if self.has_written.swap(false, Ordering::Relaxed) {
            *active_at = Instant::now();
        }
        active_at.elapsed() >= IDLE_AFTER
    }
}

/// Returns the stored ceiling. If an idle site has stored it, first waits until it is as near as any other.
pub(super) async fn load_ceiling(store: &dyn CeilingStore, wall: &dyn WallClock) -> Result<Hlc, MetaError> {
    let ceiling = store.load().await?;
    let wait_ms = ceiling.millis().saturating_sub(wall.now_millis() + CEILING_LEAD_MS).min(IDLE_EXTENSION_MS);
    if wait_ms > 0 && store.load_idle().await? == ceiling {
        tracing::info!(wait_ms, "waiting for the clock to approach the ceiling of the last run");
        sleep(Duration::from_millis(wait_ms)).await;
    }
    Ok(ceiling)
}
