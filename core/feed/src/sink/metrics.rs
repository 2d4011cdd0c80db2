//! [`SinkMetrics`]: the metrics that all sinks of a site share.

use super::backlog::Backlog;
use super::owner::SinkSharing;
use super::owner::ownership::SinkRole;
use crate::id::{SinkName, TreeName};
use crate::metrics::Metrics;

crate::metrics! {
    /// The handles of a [`SinkSeries`].
    pub(super) struct SeriesHandles by [tree, sink] {
        /// Log records that a sink has delivered durably or skipped as conflict losers, each counted once. Those
        /// outside its `key_prefixes` or `streams` do not count.
        delivered: Counter = "tidewire_sink_delivered_records",
        /// Records that a peer has not acknowledged yet.
        lag_entries: Gauge = "tidewire_lag_entries",
        /// Bytes of log that a peer has not acknowledged yet.
        lag_bytes: Gauge = "tidewire_lag_bytes",
        /// Age of the oldest record that a peer has not acknowledged yet.
        lag_seconds: Gauge = "tidewire_lag_seconds",
        /// Records that can never be applied, parked as dead letters.
        dead_letters: Gauge = "tidewire_dead_letters",
        /// 1 if this site delivers the sink, and 0 on a standby. See docs/connect/sink-owners.md.
        owner: Gauge = "tidewire_sink_owner",
        /// Sites that can take over a sink.
        standbys: Gauge = "tidewire_sink_standbys",
        /// Time that a sink has waited for other sites. It is the time without progress while the sink waits for
        /// `min_replicas`, a standby for an owner that is not connected, or a takeover for writes or the destination.
        waiting_seconds: Gauge = "tidewire_sink_waiting_seconds",
    }
}

/// The metric families for sinks. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SinkMetrics(Metrics);

/// The series of one sink.
#[derive(Clone, Debug)]
pub struct SinkSeries {
    metrics: Metrics,
    tree: TreeName,
    sink: SinkName,
    pub(super) handles: SeriesHandles,
}

impl SinkMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// The series of a sink, at zero if they are new.
    pub fn sink(&self, tree: &TreeName, sink: &SinkName) -> SinkSeries {
        let handles = SeriesHandles::new(&self.0, [tree.as_str(), sink.as_str()]);
        SinkSeries { metrics: self.0.clone(), tree: tree.clone(), sink: sink.clone(), handles }
    }
}

impl SinkSeries {
    /// Updates the gauges.
    pub fn show(&self, backlog: Backlog, lag_seconds: f64, dead_letters: u64) {
        self.handles.lag_entries.set(backlog.entries);
        self.handles.lag_bytes.set(backlog.bytes);
        self.handles.lag_seconds.set(lag_seconds as i64);
        self.handles.dead_letters.set(dead_letters);
    }

    /// Updates the gauges that concern other sites.
    pub(super) fn show_sharing(&self, sharing: &SinkSharing) {
        let status = sharing.owned.as_ref().map(|owned| owned.status());
        let is_standby = status.as_ref().is_some_and(|status| status.role == SinkRole::Standby);
        let standbys = status.as_ref().map_or(0, |status| status.standbys.len());
        let for_copies = sharing.gate.as_ref().and_then(|gate| gate.waited());
        let waited = status.and_then(|status| status.waiting).map(|(_, waited)| waited).or(for_copies);
        self.handles.owner.set(!is_standby);
        self.handles.standbys.set(standbys);
        self.handles.waiting_seconds.set(waited.unwrap_or_default().as_secs());
    }

    /// Unregisters the series of a removed sink.
    pub fn remove(&self) {
        SeriesHandles::GROUP.remove(&self.metrics, [self.tree.as_str(), self.sink.as_str()]);
    }
}
