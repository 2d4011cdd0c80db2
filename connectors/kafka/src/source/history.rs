//! [`TopicHistory`]: decides which old messages a source must leave out when it starts over. No I/O.
//!
//! A topic that a sink of the same tree writes to is a history of both sides. Take `order = placed` from another
//! producer, followed by `order = shipped` from the sink. A source that reads from the beginning skips the second
//! message as its own, so it must skip the first one too. Otherwise the order would be `placed` again.

use std::collections::BTreeSet;
use std::hash::BuildHasher as _;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use tidewire_core::id::Hlc;

use super::position::MessagePlace;

/// The partition and offset of a message.
type Place = (usize, i64);

/// The last message that the tree's own sink has sent for a key.
#[derive(Clone, Copy)]
struct OwnWrite {
    place: Place,
    hlc: Hlc,
    /// Whether the key is gone afterwards, at once or at its deadline.
    removes: bool,
}

#[derive(Default)]
struct KeyHistory {
    own: Option<OwnWrite>,
    last_foreign: Option<Place>,
    /// Whether the tree's value may be a late write of a former owner, which the reset has to repair.
    is_suspect: bool,
}

/// The last messages of each key, up to the end that the topic had when the source started over.
#[derive(Default)]
pub(super) struct TopicHistory {
    /// Keys are kept as 128-bit hashes, so that the memory does not depend on their length.
    keys: HashMap<[u64; 2], KeyHistory>,
    hashers: [RandomState; 2],
    /// The range deletes of the format `json`, which sends no tombstones for them.
    deleted_ranges: BTreeSet<(Vec<u8>, Vec<u8>, Hlc)>,
}

/// A message from another producer.
pub(super) struct ForeignMessage<'a> {
    pub(super) key: &'a [u8],
    pub(super) place: MessagePlace,
    /// When it was written, in milliseconds since 1970.
    pub(super) written_ms: u64,
    /// Whether the source had passed it before its reset. `None` if there is no earlier position in this topic.
    pub(super) was_read: Option<bool>,
}

impl TopicHistory {
    fn hash(&self, key: &[u8]) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one(key))
    }

    pub(super) fn add_foreign(&mut self, key: &[u8], place: &MessagePlace, is_suspect: bool) {
        let history = self.keys.entry(self.hash(key)).or_default();
        history.last_foreign = Some((place.partition, place.offset));
        history.is_suspect |= is_suspect;
    }

    pub(super) fn add_own(&mut self, key: &[u8], place: &MessagePlace, hlc: Hlc, removes: bool) {
        let own = &mut self.keys.entry(self.hash(key)).or_default().own;
        // Adding partitions moves keys, and partitions are read in no particular order.
        if own.is_none_or(|known| known.place.0 == place.partition || known.hlc <= hlc) {
            *own = Some(OwnWrite { place: (place.partition, place.offset), hlc, removes });
        }
    }

    pub(super) fn add_deleted_range(&mut self, from: Vec<u8>, to: Vec<u8>, hlc: Hlc) {
        self.deleted_ranges.insert((from, to, hlc));
    }

    /// Returns whether the tree has moved on since `message`. `in_tree` returns the time of the key's last write there.
    pub(super) fn supersedes(&self, message: &ForeignMessage<'_>, in_tree: impl Fn() -> Option<Hlc>) -> bool {
        let ForeignMessage { key, place, written_ms, was_read } = *message;
        let Some(KeyHistory { own: Some(own), last_foreign, is_suspect }) = self.keys.get(&self.hash(key))
        else {
            return false;
        };
        let is_own_earlier = own.place.0 == place.partition && own.place.1 < place.offset;
        // A sink that is behind sends old writes after new messages. For a message that the source may never have read,
        // the times must therefore agree with the offsets.
        if !was_read.unwrap_or(!is_own_earlier && own.hlc.millis() >= written_ms) {
            return false;
        }
        // Only one message of a key is ever applied from here on. The tree's version of the key therefore never comes
        // from an earlier one, even if the source was restarted in between.
        if *last_foreign != Some((place.partition, place.offset)) {
            return true;
        }
        if *is_suspect {
            return false;
        }
        if is_own_earlier {
            // The tree has a write that the sink has not sent yet.
            return in_tree() > Some(own.hlc);
        }
        // A tree that lacks the sink's write was created again, and the message is all that it can get.
        let covers = |(from, to, hlc): &(Vec<u8>, Vec<u8>, Hlc)| {
            *hlc >= own.hlc && (&from[..]..&to[..]).contains(&key)
        };
        was_read.is_some()
            || own.removes
            || in_tree() >= Some(own.hlc)
            || self.deleted_ranges.iter().any(covers)
    }
}
