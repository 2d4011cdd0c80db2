//! [`ConsumerMetrics`]: the metrics of consumers, labelled by tree and never by consumer name.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::handle::Consumer;
use super::pending::{Found, Next};
use super::records::ConsumerRecord;
use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The metric families that all trees of a site share.
#[derive(Clone, Debug)]
pub(in crate::tree) struct ConsumerMetrics {
    acknowledged: Family<Labels, Counter>,
    failed: Family<Labels, Counter>,
    takeovers: Family<Labels, Counter>,
    pending: Family<Labels, Gauge>,
    lag: Family<Labels, Gauge>,
    paused: Family<Labels, Gauge>,
    without_worker: Family<Labels, Gauge>,
}

/// The consumer metrics of one tree.
#[derive(Debug)]
pub(super) struct ConsumerGauges {
    /// Acknowledged items.
    pub(super) acknowledged: Counter,
    /// Attempts that failed.
    pub(super) failed: Counter,
    /// Leases that were taken over from a worker that disappeared.
    pub(super) takeovers: Counter,
    pub(super) pending: Gauge,
    pub(super) lag: Gauge,
    pub(super) paused: Gauge,
    pub(super) without_worker: Gauge,
}

impl ConsumerMetrics {
    pub(in crate::tree) fn new(metrics: &Metrics) -> Self {
        Self {
            acknowledged: metrics
                .counters("tidewire_consumer_acked_items", "Items acknowledged by consumers"),
            failed: metrics.counters("tidewire_consumer_failed_items", "Failed attempts to process an item"),
            takeovers: metrics.counters(
                "tidewire_consumer_takeovers",
                "Consumer leases taken over from a worker that disappeared",
            ),
            pending: metrics.gauges(
                "tidewire_consumer_pending_streams",
                "Streams with unprocessed items, counted once per consumer",
            ),
            lag: metrics.gauges(
                "tidewire_consumer_lag_seconds",
                "Age of the next item of the consumer that is furthest behind",
            ),
            paused: metrics
                .gauges("tidewire_consumer_paused", "Consumers paused until an operator intervenes"),
            without_worker: metrics.gauges(
                "tidewire_consumer_items_without_worker",
                "Pending items of consumers that have no worker",
            ),
        }
    }

    pub(in crate::tree) fn gauges(&self) -> [&Family<Labels, Gauge>; 4] {
        [&self.pending, &self.lag, &self.paused, &self.without_worker]
    }

    pub(super) fn of(&self, tree: &TreeName) -> ConsumerGauges {
        let labels = vec![("tree", tree.to_string())];
        ConsumerGauges {
            acknowledged: self.acknowledged.get_or_create(&labels).clone(),
            failed: self.failed.get_or_create(&labels).clone(),
            takeovers: self.takeovers.get_or_create(&labels).clone(),
            pending: self.pending.get_or_create(&labels).clone(),
            lag: self.lag.get_or_create(&labels).clone(),
            paused: self.paused.get_or_create(&labels).clone(),
            without_worker: self.without_worker.get_or_create(&labels).clone(),
        }
    }
}

impl ConsumerGauges {
    /// Sets the gauges from those of `consumers` whose home is this site.
    pub(super) fn update(&self, consumers: impl Iterator<Item = Consumer>) {
        let (mut pending, mut lag, mut paused, mut without_worker) = (0, 0, 0, 0);
        for consumer in consumers {
            if let Ok((record, _)) = consumer.own_record() {
                consumer.look_through_now(&record);
                paused += i64::from(!record.paused.is_empty());
                pending += consumer.pending_streams(&record);
                lag = lag.max(consumer.lag_seconds(&record));
                without_worker +=
                    consumer.state(&record).map_or(0, |state| consumer.items_without_worker(&record, &state));
            }
        }
        self.pending.set(pending);
        self.lag.set(lag);
        self.paused.set(paused);
        self.without_worker.set(i64::try_from(without_worker).unwrap_or(i64::MAX));
    }
}

impl Consumer {
    fn pending_streams(&self, record: &ConsumerRecord) -> i64 {
        let source = record.options().source;
        let pending = self.in_turn(&source).filter(|path| self.is_pending(record, path).unwrap_or_default());
        i64::try_from(pending.count()).unwrap_or(i64::MAX)
    }

    /// Returns the age of the next item, or 0 if there is none.
    fn lag_seconds(&self, record: &ConsumerRecord) -> i64 {
        let Ok(Next::Item(Found { item, .. })) = self.next(record, None) else { return 0 };
        let age = self.tree.0.clock.shown_millis().saturating_sub(item.version.hlc.millis());
        i64::try_from(age / 1_000).unwrap_or(i64::MAX)
    }
}
