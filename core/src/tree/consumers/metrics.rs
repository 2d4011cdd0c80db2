//! [`ConsumerGauges`]: the metrics of consumers, labelled by tree and never by consumer name.

use super::handle::Consumer;
use super::pending::{Found, Next};
use super::records::ConsumerRecord;

crate::metrics! {
    /// The consumer metrics of one tree.
    pub(in crate::tree) struct ConsumerGauges by [tree] {
        /// Items acknowledged by consumers.
        acknowledged: Counter = "tidewire_consumer_acked_items",
        /// Failed attempts to process an item.
        failed: Counter = "tidewire_consumer_failed_items",
        /// Consumer leases taken over from a worker that disappeared.
        takeovers: Counter = "tidewire_consumer_takeovers",
        /// Streams with unprocessed items, counted once per consumer.
        pending: Gauge = "tidewire_consumer_pending_streams",
        /// Age of the next item of the consumer that is furthest behind.
        lag: Gauge = "tidewire_consumer_lag_seconds",
        /// Consumers paused until an operator intervenes.
        paused: Gauge = "tidewire_consumer_paused",
        /// Pending items of consumers that have no worker. The status lists these consumers in each tree's
        /// `consumers_without_worker`. See docs/data/consumers.md#items-without-a-worker.
        without_worker: Gauge = "tidewire_consumer_items_without_worker",
        /// Streams in which a consumer that retries forever has lost its position or failed five times.
        stuck: Gauge = "tidewire_consumer_stuck_streams",
        /// Requests sent for webhook subscriptions.
        webhook_requests: Counter = "tidewire_webhook_requests",
        /// Webhook wakes that failed, were not allowed, or whose lease expired.
        webhook_failures: Counter = "tidewire_webhook_failures",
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
        self.stuck.set(stuck);
        self.lag.set(lag);
        self.paused.set(paused);
        self.without_worker.set(without_worker);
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
