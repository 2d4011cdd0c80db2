//! Copies the status of each source into the site's metrics when they are scraped.

use tidewire_core::metrics::Metrics;

use crate::status::SourceStatus;

tidewire_core::metrics! {
    /// The series of one source. Its lag is optional, because an unknown lag must not look like no lag.
    struct SourceSeries by [tree, source] {
        /// 1 while a source makes health degraded. See docs/connect/sources.md#managing-sources.
        failing: Gauge = "tidewire_source_failing",
        /// 1 while a source is halted.
        halted: Gauge = "tidewire_source_halted",
        /// 1 if this site runs the source, and 0 on a standby.
        owner: Gauge = "tidewire_source_owner",
        /// Sites that can take over a source.
        standbys: Gauge = "tidewire_source_standbys",
        /// Changes that a source has not read yet. A series is absent while the source cannot tell, for example while
        /// it is disconnected.
        lag_entries: OptionalGauge = "tidewire_source_lag_entries",
        /// Bytes that a source has not read yet. A series is absent while the source cannot tell, for example while it
        /// is disconnected.
        lag_bytes: OptionalGauge = "tidewire_source_lag_bytes",
        /// Age of the last change that a source read. A series is absent while the source cannot tell, for example
        /// while it is disconnected.
        lag_seconds: OptionalGauge = "tidewire_source_lag_seconds",
        /// Time that a position has waited for min_replicas.
        unconfirmed_seconds: Gauge = "tidewire_source_unconfirmed_seconds",
        /// Changes that a source has stored.
        applied: Counter = "tidewire_source_applied_changes",
        /// Changes that a source has left out. It does so on purpose, for example with the messages of its own tree.
        skipped: Counter = "tidewire_source_skipped_changes",
    }
}

/// Updates the series of `sources`, and removes those of sources that have stopped.
pub(in crate::cluster) fn show_sources(metrics: &Metrics, sources: &[SourceStatus]) {
    let shown: Vec<_> = sources.iter().map(|source| [source.tree.as_str(), &source.name]).collect();
    SourceSeries::GROUP.retain(metrics, &shown);
    for (source, labels) in sources.iter().zip(shown) {
        let series = SourceSeries::new(metrics, labels);
        series.failing.set(source.problem.is_some());
        series.halted.set(source.state == "halted");
        series.owner.set(source.state != "standby");
        series.standbys.set(source.standbys.len());
        series.lag_entries.set(source.lag_entries);
        series.lag_bytes.set(source.lag_bytes);
        series.lag_seconds.set(source.lag_seconds.map(|seconds| seconds as u64));
        series.unconfirmed_seconds.set(source.unconfirmed_seconds as u64);
        series.applied.set(source.applied);
        series.skipped.set(source.skipped);
    }
}
