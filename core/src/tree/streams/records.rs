//! The values of a stream's keys. Each consists of a format version byte and a payload.

use prost::Message;

use super::handle::StreamOptions;
use super::key_streams::KeySource;
use super::position::{StreamEpoch, StreamPosition};
use crate::id::{Hlc, OriginTag, Version};
pub(super) use crate::tree::formats::values::{read, read_item, write, write_item};

/// The home, predecessor and options of an epoch.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EpochRecord {
    /// The site that assigns the epoch's item numbers.
    #[prost(string, tag = "1")]
    pub(super) home: String,
    /// The epoch that this one continues, or empty if there is none.
    #[prost(bytes = "vec", tag = "2")]
    continues: Vec<u8>,
    /// The last valid item number of the continued epoch.
    #[prost(uint64, tag = "3")]
    after: u64,
    #[prost(string, tag = "4")]
    content_type: String,
    #[prost(uint64, optional, tag = "5")]
    ttl_seconds: Option<u64>,
    #[prost(uint64, optional, tag = "6")]
    expires_at_ms: Option<u64>,
    /// Set if this is the first epoch of a fork.
    #[prost(message, optional, tag = "7")]
    pub(super) fork: Option<ForkRecord>,
    /// Set if a failover began this epoch.
    #[prost(message, optional, tag = "8")]
    pub(super) failover: Option<FailoverRecord>,
    /// The newest write of each origin among the earlier items, if a former home may still remove those items.
    #[prost(message, repeated, tag = "9")]
    pub(super) inherited: Vec<WriteRecord>,
    /// In the first epoch of a stream, the sites that its creator had sealed.
    #[prost(fixed32, repeated, tag = "10")]
    pub(super) sealed: Vec<u32>,
    /// The prefix of the keys of a key stream, or empty for any other stream.
    #[prost(string, tag = "11")]
    pub(super) key_prefix: String,
    /// The number in the first key of a key stream.
    #[prost(uint64, optional, tag = "12")]
    first_key: Option<u64>,
}

/// The stored form of a [`Failover`](super::failover::Failover).
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(super) struct FailoverRecord {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) rank: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) first_epoch: Vec<u8>,
    /// The number after which the first epoch starts. It is zero unless the stream is a fork.
    #[prost(uint64, tag = "3")]
    pub(super) first_after: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) last_item_epoch: Vec<u8>,
}

/// The version of a write.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(super) struct WriteRecord {
    #[prost(fixed64, tag = "1")]
    pub(super) origin: u64,
    #[prost(uint64, tag = "2")]
    pub(super) hlc: u64,
}

impl WriteRecord {
    pub(super) fn version(&self) -> Version {
        Version { hlc: Hlc::new(self.hlc), origin: OriginTag::new(self.origin) }
    }
}

/// The source of a fork.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(super) struct ForkRecord {
    /// The path of the source stream.
    #[prost(string, tag = "1")]
    pub(super) source: String,
    /// The item number after which the fork was requested, or zero for the beginning.
    #[prost(uint64, tag = "2")]
    pub(super) behind: u64,
    /// The number of items or bytes that were requested from the next append.
    #[prost(uint64, tag = "3")]
    pub(super) part: u64,
    /// The last number that it shares.
    #[prost(uint64, tag = "4")]
    pub(super) last: u64,
    /// The epochs that contain the shared items, in order.
    #[prost(message, repeated, tag = "5")]
    pub(super) shared: Vec<SharedRecord>,
    /// The newest write of each origin among the shared items. Empty if the epoch lists inherited writes instead, or if
    /// the fork's creator lacked some of the items.
    #[prost(message, repeated, tag = "6")]
    pub(super) writes: Vec<WriteRecord>,
}

/// The items that a fork shares with an epoch of another stream: the numbers greater than `after`, up to `last`.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(super) struct SharedRecord {
    #[prost(string, tag = "1")]
    pub(super) path: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) epoch: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) after: u64,
    #[prost(uint64, tag = "4")]
    pub(super) last: u64,
}

impl SharedRecord {
    pub(super) fn epoch(&self) -> Option<StreamEpoch> {
        StreamEpoch::from_bytes(&self.epoch)
    }
}

/// A record that retains the items of an epoch for a fork.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(super) struct HoldRecord {
    /// The path of the fork.
    #[prost(string, tag = "1")]
    pub(super) path: String,
    /// The last number that it needs.
    #[prost(uint64, tag = "2")]
    pub(super) last: u64,
}

impl EpochRecord {
    pub(super) fn new(home: &str, continues: Option<StreamPosition>, options: StreamOptions) -> Self {
        let StreamOptions { content_type, ttl_seconds, expires_at_ms, keys } = options;
        Self {
            home: home.to_owned(),
            continues: continues.map(|last| last.epoch.to_bytes().to_vec()).unwrap_or_default(),
            after: continues.map_or(0, |last| last.number),
            content_type,
            ttl_seconds,
            expires_at_ms,
            first_key: keys.as_ref().and_then(|keys| keys.first_key),
            key_prefix: keys.map(|keys| keys.prefix).unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Returns the position of the last item before this epoch.
    pub(super) fn continues(&self) -> Option<StreamPosition> {
        let epoch = StreamEpoch::from_bytes(&self.continues)?;
        Some(StreamPosition { epoch, number: self.after })
    }

    /// Returns the options of the stream.
    pub(super) fn options(&self) -> StreamOptions {
        let Self { content_type, ttl_seconds, expires_at_ms, key_prefix, first_key, .. } = self.clone();
        let keys = (!key_prefix.is_empty()).then_some(KeySource { prefix: key_prefix, first_key });
        StreamOptions { content_type, ttl_seconds, expires_at_ms, keys }
    }
}

/// The mutable state of an epoch.
#[derive(Clone, PartialEq, Message)]
pub(super) struct StreamState {
    /// The number of its last item.
    #[prost(uint64, tag = "1")]
    pub(super) last: u64,
    /// The number of the first item that is kept.
    #[prost(uint64, tag = "2")]
    pub(super) first: u64,
    /// The stream was deleted.
    #[prost(bool, tag = "3")]
    pub(super) deleted: bool,
    /// Another epoch continues it.
    #[prost(bool, tag = "4")]
    pub(super) ended: bool,
    /// Nothing more can be appended.
    #[prost(bool, tag = "5")]
    pub(super) closed: bool,
    /// The last sequence that a writer gave.
    #[prost(string, tag = "6")]
    pub(super) sequence: String,
    /// The time when the stream was last used, if it has a time to live.
    #[prost(uint64, tag = "7")]
    pub(super) touched_ms: u64,
    /// The items before this number are finished and about to be trimmed, so new consumers leave them out.
    #[prost(uint64, tag = "8")]
    pub(super) consumed_before: u64,
    /// The progress of a key stream, whose `first` and `last` stay zero.
    #[prost(message, optional, tag = "9")]
    pub(super) keys: Option<KeyProgress>,
    /// A trim of finished items that is waiting for other sites.
    #[prost(message, optional, tag = "10")]
    pub(super) waiting_trim: Option<WaitingTrim>,
    /// Set in a collected stream.
    #[prost(message, optional, tag = "11")]
    pub(super) copied: Option<CopiedItem>,
}

/// The last item that a source has copied into a stream.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct CopiedItem {
    /// The origin of the write that appended the original.
    #[prost(fixed64, tag = "1")]
    pub(super) origin: u64,
    /// The timestamp of that write.
    #[prost(fixed64, tag = "2")]
    pub(super) hlc: u64,
    #[prost(uint64, tag = "3")]
    pub(super) original_number: u64,
    /// The number of the copy.
    #[prost(uint64, tag = "4")]
    pub(super) number: u64,
    /// The start of the original's epoch.
    #[prost(fixed64, tag = "5")]
    pub(super) epoch_begun: u64,
    /// The site of that epoch.
    #[prost(fixed32, tag = "6")]
    pub(super) epoch_site: u32,
}

impl StreamState {
    /// Returns the state for another home, which does not continue the trim of this one.
    pub(super) fn without_trim(self) -> Self {
        Self { consumed_before: 0, waiting_trim: None, ..self }
    }
}

/// The current step of a trim of finished items, from which the home resumes after a restart.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WaitingTrim {
    /// The number of the first item to keep.
    #[prost(uint64, tag = "1")]
    pub(super) before: u64,
    /// When the step began, in milliseconds since 1970.
    #[prost(uint64, tag = "2")]
    pub(super) since_ms: u64,
    /// Whether the trim has been announced.
    #[prost(bool, tag = "3")]
    pub(super) is_announced: bool,
    /// The writes that every site must get: the announcement, or before that the progress of the consumers.
    #[prost(message, repeated, tag = "4")]
    pub(super) writes: Vec<WriteRecord>,
}

impl WaitingTrim {
    /// Every append rewrites the stream's state, so a step that waits for more origins than this is not stored.
    pub(super) const MAX_WRITES: usize = 16;
    /// The maximum encoded size.
    pub(super) const MAX_BYTES: usize = 32 + 24 * Self::MAX_WRITES;
}

/// What the home of a key stream has recorded about its keys.
#[derive(Clone, PartialEq, Message)]
pub(super) struct KeyProgress {
    /// The items before this number were trimmed.
    #[prost(uint64, tag = "1")]
    pub(super) first: u64,
    /// The key of every item up to this number has been written.
    #[prost(uint64, tag = "2")]
    pub(super) last: u64,
    /// The newest write of each origin among those keys.
    #[prost(message, repeated, tag = "3")]
    pub(super) writes: Vec<WriteRecord>,
}

/// The state of a producer after its last append.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ProducerState {
    /// Its epoch.
    #[prost(uint64, tag = "1")]
    pub(super) epoch: u64,
    /// The sequence number of the append.
    #[prost(uint64, tag = "2")]
    pub(super) sequence: u64,
    /// The number of the stream's last item after the append.
    #[prost(uint64, tag = "3")]
    pub(super) last: u64,
}
