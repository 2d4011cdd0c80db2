//! [`SinkMetrics`]: the metrics that all sinks of a site share.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::backlog::Backlog;
use super::owner::SinkSharing;
use super::owner::ownership::SinkRole;
use crate::id::{SinkName, TreeName};
use crate::metrics::{Labels, Metrics};

/// The metric families for sinks. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SinkMetrics {
    delivered: Family<Labels, Counter>,
    gauges: [Family<Labels, Gauge>; 7],
}

/// The series of one sink.
#[derive(Clone, Debug)]
pub struct SinkSeries {
    families: SinkMetrics,
    labels: Labels,
    pub(super) delivered: Counter,
    lag_entries: Gauge,
    lag_bytes: Gauge,
    lag_seconds: Gauge,
    dead_letters: Gauge,
    owner: Gauge,
    standbys: Gauge,
    waiting_seconds: Gauge,
}

impl SinkMetrics {
    /// Registers the metric families, or reuses them if they are already registered.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            // Counter by tree, sink. Those outside its `key_prefixes` or `streams` do not count.
            delivered: metrics.counters(
                "tidewire_sink_delivered_records",
               "Log records that a sink has delivered durably or skipped as conflict losers, each counted once",
            ),
            gauges: [
                metrics.gauges("tidewire_lag_entries", "Local records that a peer has not acknowledged yet"),
                metrics.gauges("tidewire_lag_bytes", "Bytes of log that a peer has not acknowledged yet"),
                metrics.gauges("tidewire_lag_seconds", "Age of the oldest record that a peer has not acknowledged yet"),
                metrics.gauges("tidewire_dead_letters", "Records that a destination refuses, parked as dead letters"),
                // Gauge by tree, sink. See docs/connect/sink-owners.md.
                metrics.gauges("tidewire_sink_owner", "1 if this site delivers the sink, and 0 on a standby"),
                // Gauge by tree, sink.
                metrics.gauges("tidewire_sink_standbys", "Sites that can take over a sink"),
                // Gauge by tree, sink. It is the time without progress while the sink waits for `min_replicas`, a
                // standby for its owner, or a takeover for writes or the destination.
                metrics.gauges("tidewire_sink_waiting_seconds", "Time that a sink has waited for other sites"),
            ],
        }
    }

    /// The series of a sink, at zero if they are new.
    #[doc(hidden)]
    pub fn sink(&self, tree: &TreeName, sink: &SinkName) -> SinkSeries {
        let labels: Labels = vec![("tree", tree.to_string()), ("sink", sink.to_string())];
        let [lag_entries, lag_bytes, lag_seconds, dead_letters, owner, standbys, waiting_seconds] =
            self.gauges.each_ref().map(|family| family.get_or_create(&labels).clone());
        SinkSeries {
            delivered: self.delivered.get_or_create(&labels).clone(),
            families: self.clone(),
            labels,
            lag_entries,
            lag_bytes,
            lag_seconds,
            dead_letters,
            owner,
            standbys,
            waiting_seconds,
        }
    }
}

impl SinkSeries {
    /// Updates the gauges.
    pub fn show(&self, backlog: Backlog, lag_seconds: f64, dead_letters: u64) {
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.lag_entries.set(gauge(backlog.entries));
        self.lag_bytes.set(gauge(backlog.bytes));
        self.lag_seconds.set(lag_seconds as i64);
        self.dead_letters.set(gauge(dead_letters));
    }

    /// Updates the gauges that concern other sites.
    pub(super) fn show_sharing(&self, sharing: &SinkSharing) {
        let status = sharing.owned.as_ref().map(|owned| owned.status());
        let is_standby = status.as_ref().is_some_and(|status| status.role == SinkRole::Standby);
        let standbys = status.as_ref().map_or(0, |status| status.standbys.len());
        let for_copies = sharing.gate.as_ref().and_then(|gate| gate.waited());
        let waited = status.and_then(|status| status.waiting).map(|(_, waited)| waited).or(for_copies);
        self.owner.set(i64::from(!is_standby));
        self.standbys.set(i64::try_from(standbys).unwrap_or(i64::MAX));
        self.waiting_seconds.set(i64::try_from(waited.unwrap_or_default().as_secs()).unwrap_or(i64::MAX));
    }

    /// Unregisters the series of a removed sink.
    pub fn remove(&self) {
        self.families.delivered.remove(&self.labels);
        for family in &self.families.gauges {
            family.remove(&self.labels);
        }
    }
}
