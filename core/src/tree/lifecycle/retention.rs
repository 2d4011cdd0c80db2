//! Trims the log of a tree, never above the position that opening the tree needs.

use std::time::Duration;

use super::gc_metrics::GcMetrics;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Lsn};
use crate::tree::handle::Tree;
use crate::wal::Bounds;

impl Tree {
    /// Where the collector counts its passes.
    pub(crate) fn gc_metrics(&self) -> &GcMetrics {
        &self.0.gauges.gc
    }

    /// The bounds that its log would have after a trim.
    #[doc(hidden)]
    pub fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        self.0.storage.bounds_after_trim(before)
    }

    /// The bounds of its log.
    #[doc(hidden)]
    pub fn bounds(&self) -> Bounds {
        self.0.storage.bounds()
    }

    /// The first position of the log from which on, in the portions in which it is trimmed, something is younger than
    /// `age` by the clock here.
    #[doc(hidden)]
    pub fn first_younger(&self, age: Duration) -> Lsn {
        let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        self.0.storage.first_at_or_above(Hlc::from_millis(self.0.clock.wall_millis().saturating_sub(age)))
    }

    /// Trims whole segments of the log below a position, and returns its new bounds. For garbage collection, which has
    /// checked the consumers.
    ///
    /// # Errors
    /// `Refused` above the tree's own checkpoint: opening it would need what is gone. `Unavailable` when the trim point
    /// cannot be stored; nothing is removed then.
    #[doc(hidden)]
    pub async fn trim(&self, before: Lsn) -> Result<Bounds, Error> {
        let checkpoint = self.checkpoint();
        if before > checkpoint.max(self.bounds().first) {
            let said =
                format!("the log is needed from {checkpoint} on to open the tree; take a snapshot first");
            return Err(Error::new(ErrorKind::Refused, said));
        }
        let gone = self.bounds().trimmed_records;
        self.0.storage.trim(before).await?;
        let bounds = self.bounds();
        self.0.gauges.trimmed.inc_by(bounds.trimmed_records - gone);
        Ok(bounds)
    }
}
