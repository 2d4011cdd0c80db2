//! [`BackupHistory`]: when the site was last backed up, and whether the last attempt failed. It is shown in the metrics.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::meta::MetaChange;

use crate::cluster::handle::Cluster;

/// The metadata key of the time at which the last complete backup began.
const LAST_BACKUP: &str = "backup/last";

#[derive(Default)]
pub(super) struct BackupHistory {
    /// In milliseconds since the Unix epoch, or zero if no backup is known.
    last_began_ms: AtomicU64,
    is_failing: AtomicBool,
}

impl Cluster {
    /// Reads the time of the last backup from the metadata.
    pub(in crate::cluster) async fn recall_last_backup(&self) -> Result<(), Error> {
        let stored = self.0.meta.store().get(LAST_BACKUP).await?;
        let began_ms = stored.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok());
        self.0.backups.history.last_began_ms.fetch_max(began_ms.unwrap_or(0), Ordering::Relaxed);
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
        if result.is_ok() {
            history.last_began_ms.store(began_ms, Ordering::Relaxed);
            let change = MetaChange::put(LAST_BACKUP, Bytes::from(began_ms.to_string()));
            // The backup is complete either way. After a restart, it would only appear to be older.
            if let Err(error) = self.0.meta.store().commit(vec![change]).await {
                tracing::warn!(%error, "cannot store the time of the backup");
            }
        }
        result
    }

    /// Updates the gauges about backups, if the site has a place for them.
    pub(in crate::cluster) fn show_backups(&self) {
        let (config, history, metrics) = (self.0.config(), &self.0.backups.history, &self.0.metrics);
        let age = metrics.gauges("tidewire_backup_age_seconds", "Time since the last complete backup began");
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
