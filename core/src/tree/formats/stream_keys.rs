//! The internal keys of streams. Item keys sort in item order.

use bytes::Bytes;

use super::stream_position::{StreamEpoch, StreamPosition};
use crate::contract::stream_keys::{STREAMS, is_stream_key};

/// The maximum length of a path, chosen so that every key of a stream is within the key size limit.
pub(in crate::tree) const MAX_PATH_BYTES: usize = 3_072;
/// The longest name of a producer.
pub(in crate::tree) const MAX_PRODUCER_BYTES: usize = 512;

/// Returns the stream's path if `key` is the state key of a stream.
#[inline]
pub(in crate::tree) fn path_of_state(key: &[u8]) -> Option<&str> {
    let may_be = |key: &&[u8]| key.last() == Some(&(Part::State as u8)) && is_stream_key(key);
    let (path, _, rest) = Some(key).filter(may_be).and_then(parse)?;
    (rest == [Part::State as u8]).then_some(path)
}

/// The kind of data that a key of an epoch holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree) enum Part {
    /// The epoch's home and predecessor. Written once.
    Record = b'a' as isize,
    /// The epoch's state. Written with every append.
    State = b'b' as isize,
    /// A fork that shares items of the epoch. Followed by the fork's first epoch.
    Fork = b'f' as isize,
    /// The state of a producer. Followed by the producer's name.
    Producer = b'p' as isize,
    /// An item; its number follows. Written once.
    Item = b'i' as isize,
}

/// Returns the key prefix of all streams whose paths start with `prefix`.
pub(in crate::tree) fn of_prefix(prefix: &str) -> Vec<u8> {
    [&STREAMS, &b"s"[..], prefix.as_bytes()].concat()
}

/// Returns the key prefix of one stream.
pub(in crate::tree) fn of_path(path: &str) -> Vec<u8> {
    with_room(path, 0)
}

/// Returns the key prefix of one stream with spare capacity for `bytes`, so that a key needs only one allocation.
fn with_room(path: &str, bytes: usize) -> Vec<u8> {
    let mut key = Vec::with_capacity(STREAMS.len() + 1 + path.len() + 1 + bytes);
    key.extend(STREAMS);
    key.push(b's');
    key.extend(path.as_bytes());
    key.push(0);
    key
}

/// Returns the key prefix of a part of an epoch, followed by `rest`.
fn of_rest(path: &str, epoch: StreamEpoch, part: Part, rest: &[u8]) -> Vec<u8> {
    let epoch = epoch.to_bytes();
    let mut key = with_room(path, epoch.len() + 1 + rest.len());
    key.extend(epoch);
    key.push(part as u8);
    key.extend(rest);
    key
}

/// Returns the key prefix of a part of an epoch. For a part without a suffix, this is the whole key.
pub(in crate::tree) fn of_part(path: &str, epoch: StreamEpoch, part: Part) -> Vec<u8> {
    of_rest(path, epoch, part, &[])
}

/// The key of an item.
pub(in crate::tree) fn of_item(path: &str, epoch: StreamEpoch, number: u64) -> Bytes {
    of_rest(path, epoch, Part::Item, &number.to_be_bytes()).into()
}

/// The key of a producer's state.
pub(in crate::tree) fn of_producer(path: &str, epoch: StreamEpoch, producer: &str) -> Bytes {
    of_rest(path, epoch, Part::Producer, producer.as_bytes()).into()
}

/// The key that holds the items of an epoch for a fork.
pub(in crate::tree) fn of_fork(path: &str, epoch: StreamEpoch, fork: StreamEpoch) -> Bytes {
    of_rest(path, epoch, Part::Fork, &fork.to_bytes()).into()
}

/// The path that a key belongs to, the epoch, and the rest of the key.
pub(in crate::tree) fn parse(key: &[u8]) -> Option<(&str, StreamEpoch, &[u8])> {
    let rest = key.strip_prefix(&STREAMS)?.strip_prefix(b"s")?;
    let (path, rest) = rest.split_at(memchr::memchr(0, rest)?);
    let (epoch, rest) = rest[1..].split_at_checked(12)?;
    Some((std::str::from_utf8(path).ok()?, StreamEpoch::from_bytes(epoch)?, rest))
}

/// Returns the path and the position if `key` is the key of an item.
pub(in crate::tree) fn parse_item(key: &[u8]) -> Option<(&str, StreamPosition)> {
    let (start, number) =
        key.split_last_chunk().filter(|(start, _)| start.last() == Some(&(Part::Item as u8)))?;
    let (path, epoch, rest) = parse(start)?;
    (rest.len() == 1).then_some((path, StreamPosition { epoch, number: u64::from_be_bytes(*number) }))
}

/// Parses `PATH/POSITION`, the key under which sinks receive an item.
pub(in crate::tree) fn parse_item_name(name: &[u8]) -> Option<(&str, StreamPosition)> {
    let (path, position) = std::str::from_utf8(name).ok()?.rsplit_once('/')?;
    Some((path, position.parse().ok()?))
}

/// Says in words what a key of a stream holds. Returns `None` for any other key.
pub(in crate::tree) fn describe_stream_key(key: &[u8]) -> Option<String> {
    let (path, _, rest) = parse(key)?;
    let what = match rest.split_first()? {
        (part, []) if *part == Part::Record as u8 => "settings".to_owned(),
        (part, []) if *part == Part::State as u8 => "state".to_owned(),
        (part, _) if *part == Part::Fork as u8 => "fork".to_owned(),
        (part, name) if *part == Part::Producer as u8 => {
            format!("producer {:?}", String::from_utf8_lossy(name))
        }
        (part, number) if *part == Part::Item as u8 => {
            format!("item {}", u64::from_be_bytes(number.try_into().ok()?))
        }
        _ => "internal key".to_owned(),
    };
    Some(format!("{what} of stream {path:?}"))
}
