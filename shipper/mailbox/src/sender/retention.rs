//! [`LogRetention`]: holds the log from the shipper's position, or from the oldest bundle that may have to be resent.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::feed::Cursor;
use tidewire_core::id::Lsn;
use tidewire_core::tree::LogView;
use tidewire_shipper::Hold;

#[derive(Debug, Default)]
struct Positions {
    /// Everything before this is in a bundle. `None` until the shipper has found its place in the log.
    shipped: Option<Lsn>,
    /// Where the oldest bundle that may have to be resent begins.
    resendable: Option<Lsn>,
}

/// Combines the two positions, and passes the lower one on at once.
pub(super) struct LogRetention {
    log: Arc<dyn LogView>,
    hold: Hold,
    positions: Mutex<Positions>,
}

impl LogRetention {
    pub(super) fn new(log: Arc<dyn LogView>, hold: Hold) -> Self {
        Self { log, hold, positions: Mutex::default() }
    }

    /// Records where the shipper begins a session.
    pub(super) fn start_at(&self, cursor: Cursor) {
        self.change(|positions| positions.shipped = Some(cursor.lsn));
    }

    /// Records the shipper's progress. Progress of a session from before a rewind is ignored.
    pub(super) fn advance(&self, cursor: Cursor) {
        self.change(|positions| positions.shipped = positions.shipped.map(|shipped| shipped.max(cursor.lsn)));
    }

    /// Holds the whole log until the shipper has found its new position.
    pub(super) fn rewind(&self) {
        let mut positions = self.positions.lock();
        positions.shipped = None;
        (self.hold)(self.log.first());
    }

    pub(super) fn set_resendable(&self, from: Option<Lsn>) {
        self.change(|positions| positions.resendable = from);
    }

    /// Returns a position at or before the first record that is in no bundle yet.
    pub(super) fn shipped(&self) -> Lsn {
        self.positions.lock().shipped.unwrap_or_else(|| self.log.first().lsn)
    }

    /// Returns the size of the log that is retained for resending.
    pub(super) fn bytes(&self) -> u64 {
        let resendable = self.positions.lock().resendable;
        resendable.map_or(0, |from| self.log.bytes_after(from.max(self.log.first().lsn)))
    }

    fn change(&self, change: impl FnOnce(&mut Positions)) {
        let mut positions = self.positions.lock();
        change(&mut positions);
        let Some(shipped) = positions.shipped else { return };
        // The retention limits may have trimmed old bundles. A position before the log would hold nothing at all.
        let first = self.log.first();
        let lsn = positions.resendable.unwrap_or(shipped).max(first.lsn).min(shipped);
        (self.hold)(Cursor { lsn, ..first });
    }
}
