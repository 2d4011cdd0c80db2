//! Trims the log of a tree, never beyond the position that recovery needs.

use std::time::Duration;

use futures::future::BoxFuture;

use super::gc_metrics::GcMetrics;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Lsn};
use crate::tree::handle::Tree;
use crate::wal::Bounds;

impl Tree {
    /// Returns the metrics of garbage collection passes.
    pub(crate) fn gc_metrics(&self) -> &GcMetrics {
        &self.0.gc_metrics
    }

    /// Returns the bounds that the log would have after being trimmed at `before`.
    #[doc(hidden)]
    pub fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        self.0.storage.bounds_after_trim(before)
    }

    /// Returns the current bounds of the log.
    #[doc(hidden)]
    pub fn bounds(&self) -> Bounds {
        self.0.storage.bounds()
    }

    /// Returns the start of the first trimmable unit of the log that contains a record younger than `age`, according to
    /// the local clock.
    #[doc(hidden)]
    pub fn first_younger(&self, age: Duration) -> Lsn {
        let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        self.0.storage.first_at_or_above(Hlc::from_millis(self.0.clock.wall_millis().saturating_sub(age)))
    }

    /// Returns whether segments older than `age` would remain if the log were trimmed at `trim_at`. The segment that is
    /// being written does not count, because it cannot be trimmed.
    #[doc(hidden)]
    pub fn has_aged_segments_after(&self, trim_at: Lsn, age: Duration) -> bool {
        self.bounds_after_trim(self.first_younger(age)).first > self.bounds_after_trim(trim_at).first
    }

    /// Returns the age of the oldest record in the log, within the precision of the index. Zero if the log is empty.
    #[doc(hidden)]
    pub fn oldest_record_age(&self) -> Duration {
        let written = self.0.storage.hlc_near(self.bounds().first);
        Duration::from_millis(
            written.map_or(0, |hlc| self.0.clock.wall_millis().saturating_sub(hlc.millis())),
        )
    }

    /// Returns the time until the age limit `age` allows the record at `position` to be trimmed, to within a second.
    ///
    /// Returns `None` if time alone does not lead to that, because the record is in the segment that is being written,
    /// or a dead letter keeps it.
    #[doc(hidden)]
    pub fn time_until_aged(&self, position: Lsn, age: Duration) -> Option<Duration> {
        let trimmable = self.parked_from().unwrap_or_else(|| self.bounds().next);
        if self.bounds_after_trim(trimmable).first <= position {
            return None;
        }
        // The log can only say what is older than a given time. Search for the earliest time that includes the position.
        let now = self.0.clock.wall_millis();
        let (mut low, mut high) = (0, now.max(self.0.clock.last().millis()) + 1);
        while high - low > 500 {
            let middle = low + (high - low) / 2;
            if self.0.storage.first_at_or_above(Hlc::from_millis(middle)) > position {
                high = middle;
            } else {
                low = middle;
            }
        }
        Some(Duration::from_millis(high).saturating_add(age).saturating_sub(Duration::from_millis(now)))
    }

    /// Trims whole segments of the log below `before`, and returns the new bounds.
    ///
    /// This is meant for garbage collection. The caller must have checked that no consumer needs the records.
    ///
    /// # Errors
    /// Returns `Refused` if `before` is beyond the tree's checkpoint, because recovery needs those records. Returns
    /// `Unavailable`, and removes nothing, if the trim point cannot be stored.
    #[doc(hidden)]
    pub async fn trim(&self, before: Lsn) -> Result<Bounds, Error> {
        self.trim_boxed(before).await
    }

    #[inline(never)]
    fn trim_boxed(&self, before: Lsn) -> BoxFuture<'_, Result<Bounds, Error>> {
        Box::pin(async move {
            let checkpoint = self.checkpoint();
            if before > checkpoint.max(self.bounds().first) {
                let said =
                    format!("cannot trim past {checkpoint}, which recovery needs; take a snapshot first");
                return Err(Error::new(ErrorKind::Refused, said));
            }
            if self.bounds_after_trim(before).first > self.bounds().first {
                self.history().record_first_write().await?;
            }
            let gone = self.bounds().trimmed_records;
            self.0.storage.trim(before).await?;
            let bounds = self.bounds();
            self.0.gauges.trimmed.inc_by(bounds.trimmed_records - gone);
            self.history().retry_run_history().await?;
            Ok(bounds)
        })
    }
}
