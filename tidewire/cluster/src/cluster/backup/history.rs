//! [`BackupHistory`]: when the site was last backed up, and which attempts have failed. Health, the status and the metrics
//! show it.

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tidewire_core::error::Error;
use tidewire_core::meta::{MetaChange, keys};

use super::Backups;
use super::failures::BackupFailures;
use crate::cluster::findings::{Accepting, FindingSource};
use crate::metrics::BackupSeries;
use crate::status::{BackupStatus, HealthProblem};

#[derive(Default)]
pub(super) struct BackupHistory {
    outcomes: Mutex<BackupOutcomes>,
    /// Held from a change until it is stored, because backups of different names may end at the same time.
    storing: tokio::sync::Mutex<()>,
}

/// The values of the three metadata keys. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Default)]
struct BackupOutcomes {
    last_ms: Option<u64>,
    awaited_since_ms: Option<u64>,
    failures: BackupFailures,
}

impl BackupOutcomes {
    fn changes(&self) -> Vec<MetaChange> {
        let decimal = |time: Option<u64>| time.map(|ms| Bytes::from(ms.to_string()));
        let failures = Some(Bytes::from(self.failures.encode_to_vec())).filter(|bytes| !bytes.is_empty());
        [
            (keys::LAST_BACKUP.key(), decimal(self.last_ms)),
            (keys::BACKUP_AWAITED.key(), decimal(self.awaited_since_ms)),
            (keys::BACKUP_FAILING.key(), failures),
        ]
        .map(|(key, value)| {
            value.map_or_else(|| MetaChange::delete(key), |value| MetaChange::put(key, value))
        })
        .into()
    }
}

impl FindingSource for Backups {
    fn list(&self) -> Vec<HealthProblem> {
        self.jobs.history.outcomes.lock().failures.problems()
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let history = &self.jobs.history;
            let _storing = history.storing.lock().await;
            let mut outcomes = history.outcomes.lock().clone();
            if !outcomes.failures.accept(&problem.id) {
                return Ok(false);
            }
            self.context.meta.commit(outcomes.changes()).await?;
            *history.outcomes.lock() = outcomes;
            Ok(true)
        })
    }
}

impl Backups {
    /// Reads the time of the last backup and the failed attempts from the metadata.
    pub(in crate::cluster) async fn recall_last_backup(&self) -> Result<(), Error> {
        let meta = self.context.meta.clone();
        let time = |text: Bytes| std::str::from_utf8(&text).ok()?.parse::<u64>().ok();
        let outcomes = BackupOutcomes {
            last_ms: meta.get(keys::LAST_BACKUP.key()).await?.and_then(time),
            awaited_since_ms: meta.get(keys::BACKUP_AWAITED.key()).await?.and_then(time),
            failures: meta
                .get(keys::BACKUP_FAILING.key())
                .await?
                .as_deref()
                .map(BackupFailures::from_stored)
                .unwrap_or_default(),
        };
        *self.jobs.history.outcomes.lock() = outcomes;
        Ok(())
    }

    /// Runs the backup `name`, and records its outcome.
    pub(super) async fn record_backup<T>(
        &self,
        name: &str,
        backup: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let (history, began_ms) = (&self.jobs.history, self.context.clock.wall_millis());
        let result = backup.await;
        // On a site that has never had a place for backups, only the request was wrong.
        if result.is_err() && self.backup_status().is_none() {
            return result;
        }
        let _storing = history.storing.lock().await;
        let mut outcomes = history.outcomes.lock().clone();
        if let Err(error) = &result {
            let now_ms = self.context.clock.wall_millis();
            outcomes.failures.note_failure(name, &error.to_string(), now_ms);
            if outcomes.last_ms.is_none() {
                let uptime_ms = u64::try_from(self.context.started.elapsed().as_millis()).unwrap_or(u64::MAX);
                outcomes.awaited_since_ms.get_or_insert(now_ms.saturating_sub(uptime_ms));
            }
        } else {
            outcomes.failures.note_success(name);
            (outcomes.last_ms, outcomes.awaited_since_ms) = (Some(began_ms), None);
        }
        let changes = outcomes.changes();
        *history.outcomes.lock() = outcomes;
        // This affects only what the site reports after a restart, so it does not fail the backup.
        if let Err(error) = self.context.meta.commit(changes).await {
            tracing::warn!(%error, "cannot store the outcome of the backup");
        }
        result
    }

    /// Returns `None` if the site has no place for backups, and has never made one.
    pub(in crate::cluster) fn backup_status(&self) -> Option<BackupStatus> {
        let (config, now_ms) = (self.context.config(), self.context.clock.wall_millis());
        let outcomes = self.jobs.history.outcomes.lock();
        let age_seconds = outcomes.last_ms.map(|began_ms| now_ms.saturating_sub(began_ms) / 1_000);
        (config.backup.dir.is_some() || config.backup.store.is_some() || age_seconds.is_some())
            .then_some(BackupStatus { age_seconds, failures: outcomes.failures.in_a_row })
    }

    /// Updates the gauges about backups, if the site has a place for them.
    pub(in crate::cluster) fn show_backups(&self) {
        let (config, history, metrics) = (self.context.config(), &self.jobs.history, &self.context.metrics);
        if config.backup.dir.is_none() && config.backup.store.is_none() {
            BackupSeries::GROUP.remove(metrics, []);
            return;
        }
        let outcomes = history.outcomes.lock();
        let seconds = match outcomes.last_ms.or(outcomes.awaited_since_ms) {
            None => self.context.started.elapsed().as_secs(),
            Some(began_ms) => self.context.clock.wall_millis().saturating_sub(began_ms) / 1_000,
        };
        let series = BackupSeries::new(metrics, []);
        series.age.set(seconds);
        series.failing.set(outcomes.failures.in_a_row > 0);
    }
}
