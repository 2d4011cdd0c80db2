//! The values of a consumer's keys.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message;

use super::handle::ConsumerOptions;
use super::source::Source;
use super::workers::OPERATOR;
use crate::error::Error;
use crate::tree::streams::{self, StreamEpoch, StreamPosition};

/// Decodes the value of a key of the consumer `name`.
pub(super) fn read<M: Message + Default>(name: &str, value: &[u8]) -> Result<M, Error> {
    streams::read(name, value).map_err(|error| {
        error.reworded(format!(
            "the consumer {name:?} cannot be read, probably because a newer version wrote it; upgrade this site"
        ))
    })
}

/// The current worker and the options of a consumer. Written when a lease begins or ends.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ConsumerRecord {
    /// The site that grants the consumer's leases.
    #[prost(string, tag = "1")]
    pub(super) home: String,
    #[prost(string, repeated, tag = "2")]
    streams: Vec<String>,
    #[prost(string, tag = "3")]
    pattern: String,
    /// A token that covers the items to skip because they existed before the consumer was created.
    #[prost(string, tag = "4")]
    pub(super) passed: String,
    #[prost(uint64, tag = "5")]
    lease_millis: u64,
    #[prost(string, tag = "6")]
    wake_stream: String,
    #[prost(string, tag = "7")]
    description: String,
    #[prost(uint64, tag = "8")]
    pub(super) created_ms: u64,
    /// The epoch of the last lease, or of the next one if that was announced.
    #[prost(uint64, tag = "9")]
    pub(super) epoch: u64,
    /// The worker that holds the lease, or empty if there is none.
    #[prost(string, tag = "10")]
    pub(super) holder: String,
    /// The next lease was announced in the wake stream.
    #[prost(bool, tag = "11")]
    pub(super) is_woken: bool,
    /// The reason for the pause, or empty if the consumer is not paused.
    #[prost(string, tag = "12")]
    pub(super) paused: String,
    /// The stream in which an item failed or the position was lost, until the consumer gets past it. It is served first.
    #[prost(string, tag = "13")]
    pub(super) stopped_at: String,
    /// The starting points are stored as checkpoints, so a stream without a checkpoint is owed from its first item.
    #[prost(bool, tag = "14")]
    pub(super) is_anchored: bool,
    /// The number of times that the home has changed.
    #[prost(uint64, tag = "15")]
    pub(super) moves: u64,
    /// A failover has begun a later epoch, so no lease may be granted in this one.
    #[prost(bool, tag = "16")]
    pub(super) is_superseded: bool,
    /// Each stream has its own lease, which is stored in its checkpoint. `holder` is then always empty.
    #[prost(bool, tag = "17")]
    pub(super) is_shared: bool,
    /// The last worker that released its lease or let it expire, or empty if there is none.
    #[prost(string, tag = "18")]
    pub(super) last_worker: String,
    /// The time when that worker left, in milliseconds since 1970.
    #[prost(uint64, tag = "19")]
    pub(super) left_ms: u64,
    /// The lease of `holder` has expired.
    #[prost(bool, tag = "20")]
    pub(super) is_abandoned: bool,
    /// The consumer never pauses by itself.
    #[prost(bool, tag = "21")]
    pub(super) retries_forever: bool,
    /// The URL of the webhook, or empty if workers claim the items.
    #[prost(string, tag = "22")]
    pub(super) webhook_url: String,
    /// The webhook was created under the URL of the default tree.
    #[prost(bool, tag = "23")]
    pub(super) has_default_root: bool,
    /// The number of wakes that have failed since an item was last acknowledged.
    #[prost(uint32, tag = "24")]
    pub(super) webhook_failures: u32,
    /// The earliest time of the next wake, in milliseconds since 1970.
    #[prost(uint64, tag = "25")]
    pub(super) webhook_retry_ms: u64,
    /// The reason for the latest failure.
    #[prost(string, tag = "26")]
    pub(super) webhook_error: String,
    /// Counts the skips that took no lease. A write that was prepared before one of them finds the record changed.
    #[prost(uint64, tag = "27")]
    pub(super) skips: u64,
    /// A version that knows all options has created the consumer or taken it over, so those that another site saves
    /// do not apply.
    #[prost(bool, tag = "28")]
    pub(super) has_all_options: bool,
    /// `**` in the pattern also matches no segment.
    #[prost(bool, tag = "29")]
    pub(super) has_optional_segments: bool,
}

/// The fields of a [`ConsumerRecord`] that decide where and how a call runs. They are cheap to decode.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Placement {
    #[prost(string, tag = "1")]
    pub(super) home: String,
    #[prost(uint64, tag = "15")]
    pub(super) moves: u64,
    #[prost(bool, tag = "17")]
    pub(super) is_shared: bool,
}

impl ConsumerRecord {
    pub(super) fn new(home: &str, options: ConsumerOptions, passed: String, created_ms: u64) -> Self {
        let ConsumerOptions { source, lease_millis, wake_stream, description } = options;
        Self {
            home: home.to_owned(),
            is_shared: source.is_shared,
            retries_forever: source.retries_forever,
            webhook_url: source.webhook_url,
            has_default_root: source.has_default_root,
            streams: source.streams,
            pattern: source.pattern,
            has_optional_segments: source.has_optional_segments,
            passed,
            lease_millis,
            wake_stream,
            description,
            created_ms,
            ..Self::default()
        }
    }

    /// Returns the options of the consumer.
    pub(super) fn options(&self) -> ConsumerOptions {
        let Self { streams, pattern, passed, wake_stream, description, webhook_url, .. } = self.clone();
        let source = Source {
            streams,
            pattern,
            has_optional_segments: self.has_optional_segments,
            is_from_now: !passed.is_empty(),
            is_shared: self.is_shared,
            retries_forever: self.retries_forever,
            webhook_url,
            has_default_root: self.has_default_root,
            home: None,
        };
        ConsumerOptions { source, lease_millis: self.lease_millis, wake_stream, description }
    }

    /// Returns a record with only the creation time and the options that older versions drop.
    pub(super) fn newer_options(&self) -> Self {
        Self {
            created_ms: self.created_ms,
            has_optional_segments: self.has_optional_segments,
            retries_forever: self.retries_forever,
            webhook_url: self.webhook_url.clone(),
            has_default_root: self.has_default_root,
            ..Self::default()
        }
    }

    /// Returns whether an older version may have dropped the rule for `**` from this record.
    pub(super) fn may_lack_pattern_rule(&self) -> bool {
        !self.has_optional_segments && self.pattern.contains("**")
    }

    pub(super) fn is_webhook(&self) -> bool {
        !self.webhook_url.is_empty()
    }

    pub(super) fn clear_webhook_failures(&mut self) {
        (self.webhook_failures, self.webhook_retry_ms, self.webhook_error) = (0, 0, String::new());
    }

    /// Returns how long an inactive worker keeps its lease.
    pub(super) fn lease_duration(&self) -> Duration {
        Duration::from_millis(self.lease_millis)
    }

    /// Ends the lease, and records its holder as the last worker.
    pub(super) fn release(&mut self, now_ms: u64) {
        let (holder, was_abandoned) =
            (std::mem::take(&mut self.holder), std::mem::take(&mut self.is_abandoned));
        if !holder.is_empty() && holder != OPERATOR && !was_abandoned {
            (self.last_worker, self.left_ms) = (holder, now_ms);
        }
    }

    /// Notes that the consumer has got past its next item in a stream, so it is no longer stopped there.
    pub(super) fn passed_item_of(&mut self, path: &str) {
        self.clear_webhook_failures();
        if self.stopped_at == path {
            self.stopped_at.clear();
        }
    }

    /// Adds and removes streams that are listed by path.
    pub(super) fn change_streams(&mut self, add: &[String], remove: &[String]) {
        let mut known: BTreeSet<String> = self.streams.iter().cloned().collect();
        self.streams.extend(add.iter().filter(|path| known.insert((*path).clone())).cloned());
        self.streams.retain(|path| !remove.contains(path));
    }

    /// Grants the lease to `holder`. Epochs only increase, even across the removal of a consumer with the same name.
    pub(super) fn lease(&mut self, holder: &str, least_epoch: u64) {
        if !holder.is_empty() && !std::mem::take(&mut self.is_woken) {
            self.epoch = (self.epoch + 1).max(least_epoch);
        }
        holder.clone_into(&mut self.holder);
        self.is_abandoned = false;
    }
}

/// The progress of a consumer in one stream.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Checkpoint {
    #[prost(bytes = "vec", tag = "1")]
    epoch: Vec<u8>,
    /// The number of the last item that was acknowledged.
    #[prost(uint64, tag = "2")]
    number: u64,
    /// The number of times that the next item was delivered.
    #[prost(uint32, tag = "3")]
    pub(super) attempts: u32,
    /// The number of times that the next item failed.
    #[prost(uint32, tag = "4")]
    pub(super) failures: u32,
    /// The earliest time of the next attempt, in milliseconds since 1970.
    #[prost(uint64, tag = "5")]
    pub(super) retry_ms: u64,
    /// The reason for the latest failure.
    #[prost(string, tag = "6")]
    pub(super) error: String,
    /// In a shared consumer, the worker that holds the lease on the stream, or empty if there is none.
    #[prost(string, tag = "7")]
    pub(super) holder: String,
    /// The epoch of that lease.
    #[prost(uint64, tag = "8")]
    pub(super) lease: u64,
    /// The consumer starts at this position, and has not processed the items before it.
    #[prost(bool, tag = "9")]
    is_start: bool,
}

impl Checkpoint {
    /// Returns a checkpoint after the processed item at `position`.
    pub(super) fn behind(position: StreamPosition) -> Self {
        Self { epoch: position.epoch.to_bytes().to_vec(), number: position.number, ..Self::default() }
    }

    /// Sets the starting point of a checkpoint that has no position, and keeps its attempts and failures.
    pub(super) fn set_start(&mut self, position: StreamPosition) {
        self.is_start = position.number > 0;
        (self.epoch, self.number) = (position.epoch.to_bytes().to_vec(), position.number);
    }

    /// Returns whether the consumer has got past its starting point.
    pub(super) fn has_progress(&self) -> bool {
        self.number > 0 && !self.is_start
    }

    /// Returns whether the next item was delivered, and its worker has not reported the outcome.
    pub(super) fn has_open_attempt(&self) -> bool {
        self.attempts > self.failures
    }

    /// Stores the lease on the stream. An empty `holder` removes it.
    pub(super) fn set_lease(&mut self, holder: &str, epoch: u64) {
        (self.holder, self.lease) = (holder.to_owned(), epoch);
    }

    /// The position before the next item, or `None` if the consumer has not started with the stream.
    pub(super) fn position(&self) -> Option<StreamPosition> {
        let epoch = StreamEpoch::from_bytes(&self.epoch)?;
        Some(StreamPosition { epoch, number: self.number })
    }
}

/// The record of a skipped item.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Skipped {
    #[prost(string, tag = "1")]
    pub(super) reason: String,
    #[prost(uint64, tag = "2")]
    pub(super) at_ms: u64,
}
