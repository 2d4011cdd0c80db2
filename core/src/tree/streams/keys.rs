//! The keys of streams, which sort as their items do.

use bytes::Bytes;

use super::position::StreamEpoch;
use crate::contract::stream_keys::{STREAMS, is_stream_key};

/// The longest path: every key of a stream fits the limit on keys.
pub(in crate::tree) const MAX_PATH_BYTES: usize = 3_072;
/// The longest name of a producer.
pub(super) const MAX_PRODUCER_BYTES: usize = 512;

/// The path of the stream whose state a key holds, if it does.
#[inline]
pub(in crate::tree) fn path_of_state(key: &[u8]) -> Option<&str> {
    let may_be = |key: &&[u8]| key.last() == Some(&(Part::State as u8)) && is_stream_key(key);
    let (path, _, rest) = Some(key).filter(may_be).and_then(parse)?;
    (rest == [Part::State as u8]).then_some(path)
}

/// What a key of an epoch holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// Who began the epoch, and what it continues. Written once.
    Record = b'a' as isize,
    /// How far it is. Written with every item.
    State = b'b' as isize,
    /// A fork that shares items of the epoch; the epoch that it begins with follows.
    Fork = b'f' as isize,
    /// What a producer sent last; its name follows.
    Producer = b'p' as isize,
    /// An item; its number follows. Written once.
    Item = b'i' as isize,
}

/// What the keys of all streams begin with whose paths begin so.
pub(super) fn of_prefix(prefix: &str) -> Vec<u8> {
    [&STREAMS, &b"s"[..], prefix.as_bytes()].concat()
}

/// What the keys of a stream begin with.
pub(super) fn of_path(path: &str) -> Vec<u8> {
    with_room(path, 0)
}

/// The same, with room for so many bytes more: a key is made in one allocation.
fn with_room(path: &str, bytes: usize) -> Vec<u8> {
    let mut key = Vec::with_capacity(STREAMS.len() + 1 + path.len() + 1 + bytes);
    key.extend(STREAMS);
    key.push(b's');
    key.extend(path.as_bytes());
    key.push(0);
    key
}

/// What the keys of a part of an epoch begin with, and the rest of a key.
fn of_rest(path: &str, epoch: StreamEpoch, part: Part, rest: &[u8]) -> Vec<u8> {
    let epoch = epoch.to_bytes();
    let mut key = with_room(path, epoch.len() + 1 + rest.len());
    key.extend(epoch);
    key.push(part as u8);
    key.extend(rest);
    key
}

/// What the keys of a part of an epoch begin with; without a number, the key.
pub(super) fn of_part(path: &str, epoch: StreamEpoch, part: Part) -> Vec<u8> {
    of_rest(path, epoch, part, &[])
}

/// The key of an item.
pub(super) fn of_item(path: &str, epoch: StreamEpoch, number: u64) -> Bytes {
    of_rest(path, epoch, Part::Item, &number.to_be_bytes()).into()
}

/// The key of what a producer sent last.
pub(super) fn of_producer(path: &str, epoch: StreamEpoch, producer: &str) -> Bytes {
    of_rest(path, epoch, Part::Producer, producer.as_bytes()).into()
}

/// The key that holds the items of an epoch for a fork.
pub(super) fn of_fork(path: &str, epoch: StreamEpoch, fork: StreamEpoch) -> Bytes {
    of_rest(path, epoch, Part::Fork, &fork.to_bytes()).into()
}

/// The path that a key belongs to, the epoch, and the rest of the key.
pub(super) fn parse(key: &[u8]) -> Option<(&str, StreamEpoch, &[u8])> {
    let rest = key.strip_prefix(&STREAMS)?.strip_prefix(b"s")?;
    let (path, rest) = rest.split_at(memchr::memchr(0, rest)?);
    let (epoch, rest) = rest[1..].split_at_checked(12)?;
    Some((std::str::from_utf8(path).ok()?, StreamEpoch::from_bytes(epoch)?, rest))
}
