//! [`SeedPins`]: keeps the sender of an interrupted seed from removing tombstones, so that the seed can resume.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::RESUME_WINDOW;
use crate::id::Lsn;

/// The pin of one outgoing seed. It has no effect once its last reference is dropped.
#[derive(Debug)]
pub(in crate::tree) struct TombstonePin {
    position: Lsn,
    active_at: Mutex<Instant>,
}

impl TombstonePin {
    /// Records that the seed has made progress.
    pub(in crate::tree) fn renew(&self) {
        *self.active_at.lock() = Instant::now();
    }
}

/// The pins of a tree's outgoing seeds.
#[derive(Debug, Default)]
pub(in crate::tree) struct SeedPins(Mutex<Vec<Weak<TombstonePin>>>);

impl SeedPins {
    /// Adds a pin for a seed at `position`.
    pub(in crate::tree) fn add(&self, position: Lsn) -> Arc<TombstonePin> {
        let pin = Arc::new(TombstonePin { position, active_at: Mutex::new(Instant::now()) });
        let mut pins = self.0.lock();
        pins.retain(|pin| pin.strong_count() > 0);
        pins.push(Arc::downgrade(&pin));
        pin
    }

    /// Returns whether some seed can still resume, given that the log starts at `first`.
    pub(in crate::tree) fn any_resumable(&self, first: Lsn) -> bool {
        let pins = self.0.lock();
        let mut live = pins.iter().filter_map(Weak::upgrade);
        live.any(|pin| pin.position >= first && pin.active_at.lock().elapsed() < RESUME_WINDOW)
    }
}
