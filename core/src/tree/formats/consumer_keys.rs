//! The internal keys of consumers, which share a reserved prefix with the keys of streams.
//!
//! A consumer has one set of keys for each epoch of its home. Epoch zero lasts until the first failover, and is written
//! as `None` in this module. Later epochs have their own key ranges, which version 0.2 never reads.

use bytes::Bytes;

use super::stream_position::{StreamEpoch, StreamPosition};
use crate::contract::stream_keys::STREAMS;
use crate::record::Mutation;

/// The longest name of a consumer.
pub(in crate::tree) const MAX_NAME_BYTES: usize = 512;

/// The byte that follows the reserved prefix in the keys of epoch zero.
pub(in crate::tree) const FIRST_EPOCH: u8 = b'c';
/// The same for the keys of later epochs.
pub(in crate::tree) const LATER_EPOCHS: u8 = b'C';
/// The same for the records of failovers.
pub(in crate::tree) const FAILOVERS: u8 = b'H';
/// The same for the copies of the options that version 0.3 drops from a record. They belong to no epoch.
pub(in crate::tree) const SAVED_OPTIONS: u8 = b'R';

/// Returns the key prefix, within one of these ranges, of all consumers whose names start with `prefix`.
pub(in crate::tree) fn of_prefix(range: u8, prefix: &str) -> Vec<u8> {
    [&STREAMS, &[range][..], prefix.as_bytes()].concat()
}

/// Returns the prefix of a consumer's keys within a range, except the key that ends with the name.
pub(in crate::tree) fn of_name(range: u8, name: &str) -> Vec<u8> {
    [&STREAMS, &[range][..], name.as_bytes(), &[0]].concat()
}

/// Returns the key of an epoch within a range.
pub(in crate::tree) fn of_epoch(range: u8, name: &str, epoch: StreamEpoch) -> Bytes {
    [&of_name(range, name)[..], &epoch.to_bytes()].concat().into()
}

/// Returns the write that deletes all keys that consist of `key`, a zero byte and any further bytes.
pub(in crate::tree) fn delete_below(key: &[u8]) -> Mutation {
    Mutation::delete_range([key, &[0]].concat(), [key, &[1]].concat())
}

/// The keys of one consumer in one epoch.
#[derive(Clone, Debug)]
pub(in crate::tree) struct ConsumerKeys {
    pub(in crate::tree) epoch: Option<StreamEpoch>,
    /// The key of the consumer's record, which is also the prefix of all other keys.
    pub(in crate::tree) record: Bytes,
}

impl ConsumerKeys {
    pub(in crate::tree) fn new(name: &str, epoch: Option<StreamEpoch>) -> Self {
        let record = match epoch {
            None => of_prefix(FIRST_EPOCH, name).into(),
            Some(epoch) => of_epoch(LATER_EPOCHS, name, epoch),
        };
        Self { epoch, record }
    }

    /// Returns the key of the checkpoint in a stream. An empty path gives the prefix of all checkpoints.
    pub(in crate::tree) fn checkpoint(&self, path: &str) -> Bytes {
        [&self.record[..], &[0], path.as_bytes()].concat().into()
    }

    /// Returns the key that records a skipped item.
    pub(in crate::tree) fn skipped(&self, path: &str, position: StreamPosition) -> Bytes {
        let number = position.number.to_be_bytes();
        [&self.checkpoint(path)[..], &[0], &position.epoch.to_bytes(), &number].concat().into()
    }
}

/// What a key of a consumer holds.
pub(in crate::tree) enum Part<'a> {
    Consumer,
    Checkpoint(&'a str),
    Skipped(&'a str, StreamPosition),
    /// The failover that began the key's epoch. Without an epoch, the marker that the consumer has failed over.
    Failover,
}

/// Splits a key into the name of its consumer, its epoch and the remaining part.
pub(in crate::tree) fn parse(key: &[u8]) -> Option<(&str, Option<StreamEpoch>, Part<'_>)> {
    let (&range, rest) = key.strip_prefix(&STREAMS)?.split_first()?;
    if ![FIRST_EPOCH, LATER_EPOCHS, FAILOVERS].contains(&range) {
        return None;
    }
    let (name, rest) = rest.split_at(memchr::memchr(0, rest).unwrap_or(rest.len()));
    let name = std::str::from_utf8(name).ok()?;
    if range == FIRST_EPOCH {
        return Some((name, None, parse_part(rest)?));
    }
    if range == FAILOVERS && rest.is_empty() {
        return Some((name, None, Part::Failover));
    }
    let (epoch, rest) = rest.get(1..)?.split_at_checked(12)?;
    let part = if range == FAILOVERS { Part::Failover } else { parse_part(rest)? };
    Some((name, Some(StreamEpoch::from_bytes(epoch)?), part))
}

/// Parses the bytes that follow the key of a consumer's record.
fn parse_part(suffix: &[u8]) -> Option<Part<'_>> {
    if suffix.is_empty() {
        return Some(Part::Consumer);
    }
    let rest = suffix.strip_prefix(&[0])?;
    let Some(end) = memchr::memchr(0, rest) else {
        return Some(Part::Checkpoint(std::str::from_utf8(rest).ok()?));
    };
    let (path, rest) = (std::str::from_utf8(&rest[..end]).ok()?, &rest[end + 1..]);
    let (epoch, number) = rest.split_at_checked(12)?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some(Part::Skipped(path, StreamPosition { epoch: StreamEpoch::from_bytes(epoch)?, number }))
}

/// Says in words what a key of a consumer holds. Returns `None` for any other key.
pub(in crate::tree) fn describe_consumer_key(key: &[u8]) -> Option<String> {
    if let Some([SAVED_OPTIONS, name @ ..]) = key.strip_prefix(&STREAMS) {
        return Some(format!("options of consumer {:?}", String::from_utf8_lossy(name)));
    }
    let (name, _, part) = parse(key)?;
    Some(match part {
        Part::Consumer => format!("consumer {name:?}"),
        Part::Checkpoint(path) => format!("position of consumer {name:?} in stream {path:?}"),
        Part::Skipped(path, item) => {
            format!("item {} of stream {path:?}, skipped by consumer {name:?}", item.number)
        }
        Part::Failover => format!("failover of consumer {name:?}"),
    })
}

/// Returns the path of the stream if `key` is the key of a consumer's checkpoint.
pub(in crate::tree) fn path_of_checkpoint(key: &[u8]) -> Option<&str> {
    match parse(key)? {
        (.., Part::Checkpoint(path)) => Some(path),
        _ => None,
    }
}
