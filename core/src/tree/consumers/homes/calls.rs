//! [`Call`] and [`Reply`]: the messages with which a site asks a consumer's home to act for a worker or an operator.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, OriginTag, Version};
use crate::tree::consumers::claims::{Claimed, Delivery, Lease};
use crate::tree::consumers::effects::Outcome;
use crate::tree::merged::MergeOperation;
use crate::tree::streams::{StreamItem, StreamPosition};
use crate::tree::write::batch::Batch;
use crate::tree::write::conditions::Condition;
use crate::tree::write::delete_where::ValueFilter;
use crate::tree::write::operation::{Operation, PutOptions};

/// What a call asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(in crate::tree::consumers) enum Action {
    Unknown = 0,
    Claim = 1,
    Ack = 2,
    Release = 3,
    Retry = 4,
    DeadLetter = 5,
    AcknowledgeUpTo = 6,
    Pause = 7,
    Resume = 8,
    Skip = 9,
    Restart = 10,
    ChangeStreams = 11,
    Remove = 12,
    RetryForever = 13,
    SkipInStream = 14,
    Reclaim = 15,
}

/// A request to the home of a consumer.
#[derive(Clone, PartialEq, Message)]
pub(in crate::tree::consumers) struct Call {
    #[prost(string, tag = "1")]
    pub(super) consumer: String,
    #[prost(enumeration = "Action", tag = "2")]
    pub(super) action: i32,
    /// The name of the worker for a claim, and otherwise the reason.
    #[prost(string, tag = "3")]
    pub(super) text: String,
    #[prost(uint64, tag = "4")]
    pub(super) lease: u64,
    #[prost(bool, tag = "5")]
    pub(super) keeps_lease: bool,
    /// The items that the call is about, or the streams to add.
    #[prost(message, repeated, tag = "6")]
    pub(super) items: Vec<Item>,
    #[prost(uint64, optional, tag = "7")]
    pub(super) retry_after_ms: Option<u64>,
    #[prost(message, repeated, tag = "8")]
    effects: Vec<Effect>,
    #[prost(string, repeated, tag = "9")]
    pub(super) removed_streams: Vec<String>,
}

/// An item of a stream. Only a delivery has a value, a version and an attempt.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Item {
    #[prost(string, tag = "1")]
    pub(super) stream: String,
    /// The position as text, or empty if there is none.
    #[prost(string, tag = "2")]
    position: String,
    #[prost(bytes = "bytes", tag = "3")]
    value: Bytes,
    #[prost(uint64, tag = "4")]
    hlc: u64,
    #[prost(fixed64, tag = "5")]
    origin: u64,
    #[prost(uint32, tag = "6")]
    attempt: u32,
}

/// One operation, append or condition of a batch.
#[derive(Clone, PartialEq, Message)]
struct Effect {
    #[prost(enumeration = "EffectKind", tag = "1")]
    kind: i32,
    /// The key, or the path of the stream.
    #[prost(bytes = "bytes", tag = "2")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    value: Bytes,
    #[prost(uint64, optional, tag = "4")]
    ttl_ms: Option<u64>,
    #[prost(uint64, optional, tag = "5")]
    deadline_ms: Option<u64>,
    #[prost(uint64, tag = "6")]
    hlc: u64,
    #[prost(fixed64, tag = "7")]
    origin: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
enum EffectKind {
    Unknown = 0,
    Set = 1,
    Delete = 2,
    Append = 3,
    RequireAbsent = 4,
    RequirePresent = 5,
    RequireVersion = 6,
    RequireValue = 7,
    /// The value is an encoded merge operation.
    Merge = 8,
    /// The value is a position as text.
    RequireUnchanged = 9,
    /// The value is an encoded filter.
    RequireMatch = 10,
}

/// The home's response to a [`Call`].
#[derive(Clone, PartialEq, Message)]
pub(in crate::tree::consumers) struct Reply {
    /// The name of the error's detail or kind, or empty if the call succeeded.
    #[prost(string, tag = "1")]
    error: String,
    /// The error message.
    #[prost(string, tag = "2")]
    message: String,
    /// The item that was delivered or skipped.
    #[prost(message, optional, tag = "3")]
    pub(super) item: Option<Item>,
    /// The lease that was granted, or that another worker holds.
    #[prost(uint64, tag = "4")]
    pub(super) lease: u64,
    #[prost(string, optional, tag = "5")]
    held_by: Option<String>,
    #[prost(uint64, optional, tag = "6")]
    retry_at_ms: Option<u64>,
    #[prost(string, optional, tag = "7")]
    paused: Option<String>,
    /// Whether items are pending after a lease was released.
    #[prost(bool, tag = "8")]
    pub(super) has_more: bool,
    /// A token that covers the home's writes up to the end of the call.
    #[prost(string, tag = "9")]
    pub(super) token: String,
}

/// Returns the error for a message that cannot be used.
pub(super) fn malformed() -> Error {
    let message = "a forwarded consumer request is malformed, or needs a newer version; upgrade both sites";
    Error::new(ErrorKind::Unavailable, message)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn version(hlc: u64, origin: u64) -> Version {
    Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }
}

impl Call {
    /// Creates a call. `text` is the name of the worker for a claim, and otherwise the reason.
    pub(in crate::tree::consumers) fn new(action: Action, text: &str) -> Self {
        Self { action: action.into(), text: text.to_owned(), ..Self::default() }
    }

    /// Adds an item, or only its stream.
    pub(in crate::tree::consumers) fn about(mut self, path: &str, position: Option<StreamPosition>) -> Self {
        self.items.push(Item::at(path, position));
        self
    }

    /// Makes this a call of the worker with the lease `epoch`.
    pub(in crate::tree::consumers) fn under_lease(self, epoch: u64, keeps_lease: bool) -> Self {
        Self { lease: epoch, keeps_lease, ..self }
    }

    /// Creates a call that adds and removes streams.
    pub(in crate::tree::consumers) fn to_change_streams(add: &[String], remove: &[String]) -> Self {
        let call = Self { removed_streams: remove.to_vec(), ..Self::new(Action::ChangeStreams, "") };
        add.iter().fold(call, |call, path| call.about(path, None))
    }

    /// Creates a call that reports the outcome of an item.
    pub(in crate::tree::consumers) fn to_settle(outcome: &Outcome, effects: Batch) -> Self {
        match outcome {
            Outcome::Ack => Self { effects: encode_batch(effects), ..Self::new(Action::Ack, "") },
            Outcome::Release => Self::new(Action::Release, ""),
            Outcome::Retry { error, after } => {
                Self { retry_after_ms: after.map(millis), ..Self::new(Action::Retry, error) }
            }
            Outcome::DeadLetter(reason) => Self::new(Action::DeadLetter, reason),
        }
    }

    /// Returns the only item of the call.
    pub(super) fn item(&self) -> Result<&Item, Error> {
        if let [item] = &self.items[..] { Ok(item) } else { Err(malformed()) }
    }

    /// Returns the writes to commit with an acknowledgement.
    pub(super) fn batch(&self) -> Result<Batch, Error> {
        let mut batch = Batch::new();
        for Effect { kind, key, value, ttl_ms, deadline_ms, hlc, origin } in self.effects.iter().cloned() {
            match EffectKind::try_from(kind).unwrap_or_default() {
                EffectKind::Set => {
                    let options = PutOptions { ttl: ttl_ms.map(Duration::from_millis) };
                    batch.operation_until(Operation::SetWith(key, value, options), deadline_ms)
                }
                EffectKind::Delete => batch.operation_until(Operation::Delete(key), deadline_ms),
                EffectKind::Append => {
                    batch.append(std::str::from_utf8(&key).map_err(|_| malformed())?, value)
                }
                EffectKind::RequireAbsent => batch.require(key, Condition::Absent),
                EffectKind::RequirePresent => batch.require(key, Condition::Present),
                EffectKind::RequireVersion => batch.require(key, Condition::Version(version(hlc, origin))),
                EffectKind::RequireValue => batch.require(key, Condition::Value(value)),
                EffectKind::Merge => batch.merge(key, MergeOperation::decode(value).ok_or_else(malformed)?),
                EffectKind::RequireUnchanged => {
                    let position = std::str::from_utf8(&value).map_err(|_| malformed())?.parse()?;
                    batch.require(key, Condition::Unchanged(position))
                }
                EffectKind::RequireMatch => {
                    batch.require(key, Condition::Matches(ValueFilter::decode(value).ok_or_else(malformed)?))
                }
                EffectKind::Unknown => return Err(malformed()),
            };
        }
        Ok(batch)
    }
}

fn encode_batch(batch: Batch) -> Vec<Effect> {
    let effect = |kind: EffectKind, key, value| Effect { kind: kind.into(), key, value, ..Effect::default() };
    let operations = batch.operations.into_iter().map(|(operation, deadline_ms)| {
        let encoded = match operation {
            Operation::Set(key, value) => effect(EffectKind::Set, key, value),
            Operation::SetWith(key, value, options) => {
                Effect { ttl_ms: options.ttl.map(millis), ..effect(EffectKind::Set, key, value) }
            }
            Operation::Delete(key) => effect(EffectKind::Delete, key, Bytes::new()),
        };
        Effect { deadline_ms, ..encoded }
    });
    let appends = batch.appends.into_iter().map(|(path, item)| effect(EffectKind::Append, path.into(), item));
    let conditions = batch.conditions.into_iter().map(|(key, condition)| match condition {
        Condition::Absent => effect(EffectKind::RequireAbsent, key, Bytes::new()),
        Condition::Present => effect(EffectKind::RequirePresent, key, Bytes::new()),
        Condition::Version(Version { hlc, origin }) => Effect {
            hlc: hlc.get(),
            origin: origin.get(),
            ..effect(EffectKind::RequireVersion, key, Bytes::new())
        },
        Condition::Value(value) => effect(EffectKind::RequireValue, key, value),
        Condition::Matches(filter) => effect(EffectKind::RequireMatch, key, filter.encode()),
        Condition::Unchanged(position) => {
            effect(EffectKind::RequireUnchanged, key, position.to_string().into())
        }
    });
    let mut writes: Vec<Effect> = operations.collect();
    for (merges_before, merge) in batch.merges.into_iter().enumerate() {
        writes.insert(
            merge.after + merges_before,
            effect(EffectKind::Merge, merge.key, merge.operation.encode()),
        );
    }
    writes.into_iter().chain(appends).chain(conditions).collect()
}

impl Item {
    pub(super) fn at(path: &str, position: Option<StreamPosition>) -> Self {
        let position = position.map(|position| position.to_string()).unwrap_or_default();
        Self { stream: path.to_owned(), position, ..Self::default() }
    }

    pub(super) fn delivered(Delivery { stream, item, attempt }: Delivery) -> Self {
        let (hlc, origin) = (item.version.hlc.get(), item.version.origin.get());
        Self { stream, position: item.position.to_string(), value: item.value, hlc, origin, attempt }
    }

    pub(super) fn has_position(&self) -> bool {
        !self.position.is_empty()
    }

    pub(super) fn position(&self) -> Result<StreamPosition, Error> {
        self.position.parse()
    }

    fn into_delivery(self) -> Result<Delivery, Error> {
        let (position, version) = (self.position()?, version(self.hlc, self.origin));
        let item = StreamItem { position, value: self.value, version };
        Ok(Delivery { stream: self.stream, item, attempt: self.attempt })
    }
}

impl Reply {
    pub(super) fn failed(error: &Error) -> Self {
        Self { error: error.name().to_owned(), message: error.to_string(), ..Self::default() }
    }

    pub(super) fn with_item(item: Option<Item>) -> Self {
        Self { item, ..Self::default() }
    }

    pub(super) fn released(has_more: bool) -> Self {
        Self { has_more, ..Self::default() }
    }

    pub(super) fn of_claim(claimed: Claimed) -> Self {
        let nothing = Self::default();
        match claimed {
            Claimed::Leased(Lease { epoch, next }) => {
                Self { lease: epoch, item: Some(Item::delivered(next)), ..nothing }
            }
            Claimed::Held { holder, epoch } => Self { lease: epoch, held_by: Some(holder), ..nothing },
            Claimed::Later(until_ms) => Self { retry_at_ms: Some(until_ms), ..nothing },
            Claimed::Paused(reason) => Self { paused: Some(reason), ..nothing },
            Claimed::Nothing => nothing,
        }
    }

    /// Returns the error that the call ended with, if any, with its kind and detail.
    pub(super) fn into_result(self) -> Result<Self, Error> {
        if self.error.is_empty() {
            return Ok(self);
        }
        let message = self.message;
        Err(match self.error.as_str() {
            "fenced" => Error::fenced(message),
            "condition_failed" => Error::condition_failed(message),
            "not_home" => Error::not_home(message),
            "fell_off" => Error::fell_off(message),
            "outcome_unknown" => Error::outcome_unknown(message),
            name => {
                let kind = ErrorKind::ALL.into_iter().find(|kind| kind.name() == name);
                Error::new(kind.unwrap_or(ErrorKind::Unavailable), message)
            }
        })
    }

    pub(in crate::tree::consumers) fn into_claimed(self) -> Result<Claimed, Error> {
        let epoch = self.lease;
        Ok(match (self.item, self.held_by, self.retry_at_ms, self.paused) {
            (Some(item), ..) => Claimed::Leased(Lease { epoch, next: item.into_delivery()? }),
            (_, Some(holder), ..) => Claimed::Held { holder, epoch },
            (_, _, Some(until_ms), _) => Claimed::Later(until_ms),
            (.., Some(reason)) => Claimed::Paused(reason),
            _ => Claimed::Nothing,
        })
    }

    pub(super) fn into_delivery(self) -> Result<Option<Delivery>, Error> {
        self.item.map(Item::into_delivery).transpose()
    }

    /// Returns the position of the item that was skipped.
    pub(in crate::tree::consumers) fn skipped(&self) -> Result<StreamPosition, Error> {
        self.item.as_ref().ok_or_else(malformed)?.position()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_a_batch_reaches_the_home() {
        let mut batch = Batch::new();
        batch.put_for("session", "open", Duration::from_secs(9)).delete("old").append("mail/eu", "item");
        batch.increment("old", -3).merge("tags", MergeOperation::Add(vec!["red".into()]));
        batch.require("e", Condition::Unchanged("c2-1-2-3".parse().expect("a position")));
        batch
            .operation_until(Operation::SetWith("dated".into(), "1".into(), PutOptions::default()), Some(77));
        batch.require("f", Condition::Matches(ValueFilter::json_field("", "1").expect("a filter")));
        batch.require("g", Condition::Matches(ValueFilter::equals("1")));
        batch.require("a", Condition::Absent).require("b", Condition::Present);
        batch.require("c", Condition::Version(version(5, 6))).require("d", Condition::Value("v".into()));
        let sent = Call::to_settle(&Outcome::Ack, batch.clone()).encode_to_vec();
        assert_eq!(Call::decode(&sent[..]).expect("decodes").batch().expect("a batch"), batch);
    }

    #[test]
    fn an_error_keeps_its_kind_and_detail() {
        let detailed = [
            Error::fenced("x"),
            Error::condition_failed("x"),
            Error::fell_off("x"),
            Error::outcome_unknown("x"),
        ];
        for error in ErrorKind::ALL.map(|kind| Error::new(kind, "x")).into_iter().chain(detailed) {
            let received = Reply::failed(&error).into_result().expect_err("it failed");
            assert_eq!((received.kind(), received.detail()), (error.kind(), error.detail()));
        }
    }
}
