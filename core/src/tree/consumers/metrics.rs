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
    stuck: Family<Labels, Gauge>,
    webhook_requests: Family<Labels, Counter>,
    webhook_failures: Family<Labels, Counter>,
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
    stuck: Gauge,
    pub(super) webhook_requests: Counter,
    pub(super) webhook_failures: Counter,
}

impl ConsumerMetrics {
    pub(in crate::tree) fn new(metrics: &Metrics) -> Self {
        Self {
            // Counter by tree.
            acknowledged: metrics
                .counters("tidewire_consumer_acked_items", "Items acknowledged by consumers"),
            // Counter by tree.
            failed: metrics.counters("tidewire_consumer_failed_items", "Failed attempts to process an item"),
            // Counter by tree.
            takeovers: metrics.counters(
                "tidewire_consumer_takeovers",
                "Consumer leases taken over from a worker that disappeared",
            ),
            // Gauge by tree.
            pending: metrics.gauges(
                "tidewire_consumer_pending_streams",
                "Streams with unprocessed items, counted once per consumer",
            ),
            // Gauge by tree.
            lag: metrics.gauges(
                "tidewire_consumer_lag_seconds",
                "Age of the next item of the consumer that is furthest behind",
            ),
            // Gauge by tree.
            paused: metrics
                .gauges("tidewire_consumer_paused", "Consumers paused until an operator intervenes"),
            // Gauge by tree. The status lists these consumers in each tree's `consumers_without_worker`. See
            // docs/data/consumers.md#items-without-a-worker.
            without_worker: metrics.gauges(
                "tidewire_consumer_items_without_worker",
                "Pending items of consumers that have no worker",
            ),
            // Gauge by tree.
            stuck: metrics.gauges(
                "tidewire_consumer_stuck_streams",
                "Streams in which a consumer that retries forever has lost its position or failed five times",
            ),
            // Counter by tree.
            webhook_requests: metrics
                .counters("tidewire_webhook_requests", "Requests sent for webhook subscriptions"),
            // Counter by tree.
            webhook_failures: metrics.counters(
                "tidewire_webhook_failures",
                "Webhook wakes that failed, were not allowed, or whose lease expired",
            ),
        }
    }

    pub(in crate::tree) fn gauges(&self) -> [&Family<Labels, Gauge>; 5] {
        [&self.pending, &self.lag, &self.paused, &self.without_worker, &self.stuck]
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
            stuck: self.stuck.get_or_create(&labels).clone(),
            webhook_requests: self.webhook_requests.get_or_create(&labels).clone(),
            webhook_failures: self.webhook_failures.get_or_create(&labels).clone(),
        }
    }
}

impl ConsumerGauges {
    /// Sets the gauges from those of `consumers` whose home is this site.
    pub(super) fn update(&self, consumers: impl Iterator<Item = Consumer>) {
        let (mut pending, mut lag, mut paused, mut without_worker, mut stuck) = (0, 0, 0, 0, 0);
        for consumer in consumers {
            if let Ok((record, _)) = consumer.own_record() {
                consumer.look_through_now(&record);
                paused += i64::from(!record.paused.is_empty());
                pending += consumer.pending_streams(&record);
                stuck += consumer.stuck_streams(&record).iter().filter(|it| it.needs_attention()).count();
                lag = lag.max(consumer.lag_seconds(&record));
                without_worker +=
                    consumer.state(&record).map_or(0, |state| consumer.items_without_worker(&record, &state));
            }
        }
        self.pending.set(pending);
        self.stuck.set(i64::try_from(stuck).unwrap_or(i64::MAX));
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
