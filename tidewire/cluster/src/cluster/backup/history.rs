//! [`BackupHistory`]: when the site was last backed up, and whether the last attempt failed. It is shown in the metrics.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::meta::MetaChange;

use crate::cluster::handle::Cluster;

/// The metadata key of the time at which the last complete backup began.
const LAST_BACKUP: &str = "backup/last";
/// The metadata key that is present while the last attempt has failed.
pub(super) const FAILING_KEY: &str = "backup/failing";
/// The metadata key of the time from which the age counts if attempts have failed before any backup was complete.
const AWAITED_SINCE: &str = "backup/awaited";

#[derive(Default)]
pub(super) struct BackupHistory {
    /// The time from which the age counts, in milliseconds since the Unix epoch. Zero before the first attempt.
    last_began_ms: AtomicU64,
    is_failing: AtomicBool,
}

impl Cluster {
    /// Reads the time of the last backup and the outcome of the last attempt from the metadata.
    pub(in crate::cluster) async fn recall_last_backup(&self) -> Result<(), Error> {
        let (meta, history) = (self.0.meta.store(), &self.0.backups.history);
        let stored = meta.get(LAST_BACKUP).await?.or(meta.get(AWAITED_SINCE).await?);
        let began_ms = stored.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok());
        history.last_began_ms.fetch_max(began_ms.unwrap_or(0), Ordering::Relaxed);
        history.is_failing.store(meta.get(FAILING_KEY).await?.is_some(), Ordering::Relaxed);
        Ok(())
    }

    /// Runs a backup, and records its outcome.
    pub(super) async fn record_backup<T>(
        &self,
        backup: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let (history, began_ms) = (&self.0.backups.history, self.0.clock.wall_millis());
        let result = backup.await;
        history.is_failing.store(result.is_err(), Ordering::Relaxed);
        let count_from = |key: &'static str, time_ms: u64| {
            history.last_began_ms.store(time_ms, Ordering::Relaxed);
            MetaChange::put(key, Bytes::from(time_ms.to_string()))
        };
        let changes = if result.is_ok() {
            vec![
                count_from(LAST_BACKUP, began_ms),
                MetaChange::delete(FAILING_KEY),
                MetaChange::delete(AWAITED_SINCE),
            ]
        } else if history.last_began_ms.load(Ordering::Relaxed) == 0 {
            let uptime_ms = u64::try_from(self.0.started.elapsed().as_millis()).unwrap_or(u64::MAX);
            let started_ms = self.0.clock.wall_millis().saturating_sub(uptime_ms);
            vec![count_from(AWAITED_SINCE, started_ms), MetaChange::put(FAILING_KEY, Bytes::new())]
        } else {
            vec![MetaChange::put(FAILING_KEY, Bytes::new())]
        };
        // This affects only the metrics after a restart, so it does not fail the backup.
        if let Err(error) = self.0.meta.store().commit(changes).await {
            tracing::warn!(%error, "cannot store the outcome of the backup");
        }
        result
    }

    /// Updates the gauges about backups, if the site has a place for them.
    pub(in crate::cluster) fn show_backups(&self) {
        let (config, history, metrics) = (self.0.config(), &self.0.backups.history, &self.0.metrics);
        // Gauge. Backups of any name count. It continues across restarts and takeovers. Before the first backup, it
        // counts from the start of the site, or from the start before the first failed attempt.
        let age = metrics.gauges("tidewire_backup_age_seconds", "Time since the last complete backup began");
        // Gauge. It keeps its value across restarts and takeovers.
        let failing = metrics.gauges("tidewire_backup_failing", "1 if the last attempt at a backup failed");
        if config.backup.dir.is_none() && config.backup.store.is_none() {
            age.clear();
            failing.clear();
            return;
        }
        let seconds = match history.last_began_ms.load(Ordering::Relaxed) {
            0 => self.0.started.elapsed().as_secs(),
            began_ms => self.0.clock.wall_millis().saturating_sub(began_ms) / 1_000,
        };
        age.get_or_create(&Vec::new()).set(i64::try_from(seconds).unwrap_or(i64::MAX));
        failing.get_or_create(&Vec::new()).set(i64::from(history.is_failing.load(Ordering::Relaxed)));
    }
}
