//! [`ShutdownHistory`]: counts the work that a shutdown abandons, and stores the counts for the next start to show.
//!
//! A process that exits cannot be scraped, so the counters continue across restarts. A shutdown that abandons nothing
//! normally stores nothing, which keeps a handover between nodes short.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::logging::{log_at, warn_if};
use tidewire_core::meta::{Codec, StoredValue, keys};

use super::context::SiteContext;
use crate::metrics::SiteSeries;
use crate::status::{AbandonedWork, ShutdownReport};

/// What is stored about earlier shutdowns, as TOML.
#[derive(Clone, Copy, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct StoredShutdowns {
    total: AbandonedWork,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last: Option<ShutdownReport>,
}

impl Codec for StoredShutdowns {
    fn encode(&self) -> Bytes {
        toml::to_string(self).unwrap_or_default().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        toml::from_str(std::str::from_utf8(bytes).ok()?).ok()
    }
}

/// The requests and connections that a client port has cut at shutdown.
#[derive(Default)]
pub struct AbandonedClients {
    requests: AtomicU64,
    connections: AtomicU64,
}

impl AbandonedClients {
    /// Counts a request that got no response.
    #[cfg(feature = "server")]
    pub fn count_request(&self) {
        self.requests.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a connection that was closed by force, and its unfinished request if it has one.
    #[cfg(feature = "server")]
    pub fn count_connection(&self, has_request: bool) {
        self.connections.fetch_add(1, Ordering::Relaxed);
        if has_request {
            self.count_request();
        }
    }

    /// Returns the counts so far.
    pub fn counts(&self) -> AbandonedWork {
        AbandonedWork {
            requests: self.requests.load(Ordering::Relaxed),
            connections: self.connections.load(Ordering::Relaxed),
            ..AbandonedWork::default()
        }
    }
}

/// Logs the counts unless all are zero.
pub fn log_abandoned(work: AbandonedWork) {
    if work != AbandonedWork::default() {
        // Unsent and undelivered records stay in the log. They are usual when a peer has stopped first.
        log_at!(
            warn_if(work.requests > 0 || work.uncommitted_records > 0),
            requests = work.requests,
            connections = work.connections,
            uncommitted_records = work.uncommitted_records,
            unsent_records = work.unsent_records,
            undelivered_changes = work.undelivered_changes,
            "the shutdown abandoned unfinished work; no acknowledged write is lost"
        );
    }
}

/// The earlier shutdowns of a site, and the counts for the next one.
pub(crate) struct ShutdownHistory {
    pub(super) context: Arc<SiteContext>,
    pub(super) clients: AbandonedClients,
    pub(super) stored: StoredValue<StoredShutdowns>,
    /// Whether this run's shutdown has been counted. A program may call `shutdown` more than once.
    is_counted: AtomicBool,
}

impl ShutdownHistory {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>) -> Self {
        Self {
            context: context.clone(),
            clients: AbandonedClients::default(),
            stored: StoredValue::default(),
            is_counted: AtomicBool::default(),
        }
    }

    /// Loads the counts of earlier shutdowns into the status and the metrics.
    pub(super) async fn recall_shutdowns(&self) -> Result<(), Error> {
        let stored = &self.stored;
        stored.load(self.context.meta.clone(), keys::SHUTDOWNS.key().to_owned()).await?;
        self.add_to_counters(stored.get().total);
        Ok(())
    }

    fn add_to_counters(&self, work: AbandonedWork) {
        let counters = SiteSeries::new(&self.context.metrics, []).abandoned;
        for (kind, count) in work.by_kind() {
            counters.with(kind).inc_by(count);
        }
    }

    /// Counts, logs and stores what is left after the trees, links, sinks and client connections have stopped.
    pub(super) async fn record_shutdown(&self, abandoned: AbandonedWork) {
        if self.is_counted.swap(true, Ordering::Relaxed) {
            return;
        }

        log_abandoned(abandoned);
        self.add_to_counters(abandoned);
        let (before, stopped_ms) = (*self.stored.lock(), self.context.clock.wall_millis());
        let last =
            (abandoned != AbandonedWork::default()).then_some(ShutdownReport { stopped_ms, abandoned });
        *self.stored.lock() = StoredShutdowns { total: before.total.plus(abandoned), last };
        let stored =
            tokio::time::timeout(self.context.limits.commit_deadline(), self.stored.flush(Vec::new()));
        let timed_out = |_| Err(Error::new(ErrorKind::Unavailable, "the metadata store does not respond"));
        if let Err(error) = stored.await.unwrap_or_else(timed_out) {
            tracing::warn!(%error, "cannot store what the shutdown abandoned; the next start will not show it");
        }
    }
}
