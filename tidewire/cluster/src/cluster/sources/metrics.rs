//! [`SourceMetrics`]: copies the status of each source into the site's metrics when they are scraped.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tidewire_core::metrics::{Labels, Metrics};

use crate::status::SourceStatus;

/// The labels of the sources that have series, so that those of a stopped source can be removed.
#[derive(Debug, Default)]
pub(in crate::cluster) struct SourceMetrics(Mutex<BTreeSet<Labels>>);

impl SourceMetrics {
    pub(in crate::cluster) fn show(&self, metrics: &Metrics, sources: &[SourceStatus]) {
        let mut shown = self.0.lock();
        let current: BTreeSet<Labels> = sources.iter().map(labels_of).collect();
        let gauge = |family: Family<Labels, Gauge>, value: fn(&SourceStatus) -> Option<u64>| {
            for stopped in shown.difference(&current) {
                family.remove(stopped);
            }
            for source in sources {
                let labels = labels_of(source);
                match value(source) {
                    Some(value) => {
                        _ = family.get_or_create(&labels).set(i64::try_from(value).unwrap_or(i64::MAX))
                    }
                    // An unknown lag must not look like no lag.
                    None => _ = family.remove(&labels),
                }
            }
        };
        // Gauge by tree, source. See docs/connect/sources.md#monitoring.
        gauge(
            metrics.gauges("tidewire_source_failing", "1 while a source makes health degraded"),
            |source| Some(source.problem.is_some().into()),
        );
        // Gauge by tree, source.
        gauge(metrics.gauges("tidewire_source_halted", "1 while a source is halted"), |source| {
            Some((source.state == "halted").into())
        });
        // Gauge by tree, source.
        gauge(
            metrics.gauges("tidewire_source_owner", "1 if this site runs the source, and 0 on a standby"),
            |source| Some((source.state != "standby").into()),
        );
        // Gauge by tree, source.
        gauge(metrics.gauges("tidewire_source_standbys", "Sites that can take over a source"), |source| {
            Some(source.standbys.len() as u64)
        });
        // Gauge by tree, source. A series is absent while the source cannot tell, for example while it is disconnected.
        gauge(
            metrics.gauges("tidewire_source_lag_entries", "Changes that a source has not read yet"),
            |source| source.lag_entries,
        );
        // Gauge by tree, source. A series is absent while the source cannot tell, for example while it is disconnected.
        gauge(
            metrics.gauges("tidewire_source_lag_bytes", "Bytes that a source has not read yet"),
            |source| source.lag_bytes,
        );
        // Gauge by tree, source. A series is absent while the source cannot tell, for example while it is disconnected.
        gauge(
            metrics.gauges("tidewire_source_lag_seconds", "Age of the last change that a source read"),
            |source| source.lag_seconds.map(|seconds| seconds as u64),
        );
        // Gauge by tree, source.
        gauge(
            metrics.gauges(
                "tidewire_source_unconfirmed_seconds",
                "Time that a position has waited for min_replicas",
            ),
            |source| Some(source.unconfirmed_seconds as u64),
        );

        let counter = |family: Family<Labels, Counter>, value: fn(&SourceStatus) -> u64| {
            for stopped in shown.difference(&current) {
                family.remove(stopped);
            }
            for source in sources {
                family.get_or_create(&labels_of(source)).inner().store(value(source), Ordering::Relaxed);
            }
        };
        // Counter by tree, source.
        counter(
            metrics.counters("tidewire_source_applied_changes", "Changes that a source has stored"),
            |source| source.applied,
        );
        // Counter by tree, source. It does so on purpose, for example with the messages of its own tree.
        counter(
            metrics.counters("tidewire_source_skipped_changes", "Changes that a source has left out"),
            |source| source.skipped,
        );
        *shown = current;
    }
}

fn labels_of(source: &SourceStatus) -> Labels {
    vec![("tree", source.tree.clone()), ("source", source.name.clone())]
}
