//! The values of a consumer's keys.

use prost::Message;

use super::handle::ConsumerOptions;
use super::source::Source;
use crate::tree::streams::{StreamEpoch, StreamPosition};

/// Who holds a consumer, and what it reads. Written when a lease begins or ends.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ConsumerRecord {
    /// The cluster that gives its leases.
    #[prost(string, tag = "1")]
    pub(super) home: String,
    #[prost(string, repeated, tag = "2")]
    streams: Vec<String>,
    #[prost(string, tag = "3")]
    pattern: String,
    /// A token: items that it covers were passed before the consumer was created.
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
    /// Who holds it; empty: nobody.
    #[prost(string, tag = "10")]
    pub(super) holder: String,
    /// The next lease was announced in the wake stream.
    #[prost(bool, tag = "11")]
    pub(super) is_woken: bool,
    /// Why it goes no further; empty: it does.
    #[prost(string, tag = "12")]
    pub(super) paused: String,
    /// The stream whose item failed last: it comes first.
    #[prost(string, tag = "13")]
    pub(super) stopped_at: String,
}

impl ConsumerRecord {
    pub(super) fn new(home: &str, options: ConsumerOptions, passed: String, created_ms: u64) -> Self {
        let ConsumerOptions { source, lease_millis, wake_stream, description } = options;
        Self {
            home: home.to_owned(),
            streams: source.streams,
            pattern: source.pattern,
            passed,
            lease_millis,
            wake_stream,
            description,
            created_ms,
            ..Self::default()
        }
    }

    /// How it was created.
    pub(super) fn options(&self) -> ConsumerOptions {
        let Self { streams, pattern, passed, wake_stream, description, .. } = self.clone();
        let source = Source { streams, pattern, is_from_now: !passed.is_empty() };
        ConsumerOptions { source, lease_millis: self.lease_millis, wake_stream, description }
    }

    /// Names other streams, and some no longer.
    pub(super) fn change_streams(&mut self, add: &[String], remove: &[String]) {
        let new = add.iter().filter(|path| !self.streams.contains(path)).cloned().collect::<Vec<_>>();
        self.streams.extend(new);
        self.streams.retain(|path| !remove.contains(path));
    }

    /// Gives the lease to a holder, or to nobody. Epochs only rise, also when a consumer of this name was removed.
    pub(super) fn lease(&mut self, holder: &str, least_epoch: u64) {
        if !holder.is_empty() && !std::mem::take(&mut self.is_woken) {
            self.epoch = (self.epoch + 1).max(least_epoch);
        }
        holder.clone_into(&mut self.holder);
    }
}

/// How far a consumer is in one stream.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Checkpoint {
    #[prost(bytes = "vec", tag = "1")]
    epoch: Vec<u8>,
    /// The number of the last item that was acknowledged.
    #[prost(uint64, tag = "2")]
    number: u64,
    /// How often the next item was handed out.
    #[prost(uint32, tag = "3")]
    pub(super) attempts: u32,
    /// How often it failed.
    #[prost(uint32, tag = "4")]
    pub(super) failures: u32,
    /// Not before this moment again, in milliseconds since 1970.
    #[prost(uint64, tag = "5")]
    pub(super) retry_ms: u64,
    /// Why it failed last.
    #[prost(string, tag = "6")]
    pub(super) error: String,
}

impl Checkpoint {
    /// One behind an item that was dealt with.
    pub(super) fn behind(position: StreamPosition) -> Self {
        Self { epoch: position.epoch.to_bytes().to_vec(), number: position.number, ..Self::default() }
    }

    /// The last item that was acknowledged.
    pub(super) fn position(&self) -> Option<StreamPosition> {
        let epoch = StreamEpoch::from_bytes(&self.epoch)?;
        Some(StreamPosition { epoch, number: self.number })
    }
}

/// An item that was passed over.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Skipped {
    #[prost(string, tag = "1")]
    pub(super) reason: String,
    #[prost(uint64, tag = "2")]
    pub(super) at_ms: u64,
}
