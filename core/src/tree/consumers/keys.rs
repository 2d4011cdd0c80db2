//! The internal keys of consumers, which share a reserved prefix with the keys of streams.

use bytes::Bytes;

use crate::contract::stream_keys::STREAMS;
use crate::tree::streams::{StreamEpoch, StreamPosition};

/// The longest name of a consumer.
pub(super) const MAX_NAME_BYTES: usize = 512;

/// Returns the key prefix of all consumers whose names start with `prefix`.
pub(super) fn of_prefix(prefix: &str) -> Vec<u8> {
    [&STREAMS, &b"c"[..], prefix.as_bytes()].concat()
}

/// Returns the key of a consumer's record.
pub(super) fn of_consumer(name: &str) -> Bytes {
    of_prefix(name).into()
}

/// Returns the key of a consumer's checkpoint in a stream. An empty path gives the prefix of all its checkpoints.
pub(super) fn of_checkpoint(name: &str, path: &str) -> Bytes {
    [&of_prefix(name)[..], &[0], path.as_bytes()].concat().into()
}

/// Returns the key that records a skipped item.
pub(super) fn of_skipped(name: &str, path: &str, position: StreamPosition) -> Bytes {
    let number = position.number.to_be_bytes();
    [&of_checkpoint(name, path)[..], &[0], &position.epoch.to_bytes(), &number].concat().into()
}

/// The part of a consumer's key that follows the name.
pub(super) enum Part<'a> {
    Consumer,
    Checkpoint(&'a str),
    Skipped(&'a str, StreamPosition),
}

/// Splits a key into the consumer name and the remaining part.
pub(super) fn parse(key: &[u8]) -> Option<(&str, Part<'_>)> {
    let rest = key.strip_prefix(&STREAMS)?.strip_prefix(b"c")?;
    let Some(end) = memchr::memchr(0, rest) else {
        return Some((std::str::from_utf8(rest).ok()?, Part::Consumer));
    };
    let (name, rest) = (std::str::from_utf8(&rest[..end]).ok()?, &rest[end + 1..]);
    let Some(end) = memchr::memchr(0, rest) else {
        return Some((name, Part::Checkpoint(std::str::from_utf8(rest).ok()?)));
    };
    let (path, rest) = (std::str::from_utf8(&rest[..end]).ok()?, &rest[end + 1..]);
    let (epoch, number) = rest.split_at_checked(12)?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some((name, Part::Skipped(path, StreamPosition { epoch: StreamEpoch::from_bytes(epoch)?, number })))
}
