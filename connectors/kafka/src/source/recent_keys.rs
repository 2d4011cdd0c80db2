//! [`RecentKeys`]: keeps an older message from overwriting a newer one that another partition has for its key. No I/O.
//!
//! Partitions are read at different speeds, so a backlog mixes their order. Timestamps decide only then. A message beyond
//! the ends that were looked up after the other one was read has been appended later, and wins whatever its timestamp is.
//! That limits the harm of a producer whose clock is wrong.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::time::Duration;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tokio::time::Instant;

use super::position::MessagePlace;

/// The number of keys in each of the two generations, which then takes 25 MiB. While a partition is behind the
/// previous generation, the current one may grow in proportion to the tree.
const GENERATION_KEYS: usize = if cfg!(test) { 1_000 } else { 900_000 };
/// How old the known ends of the partitions may be.
const ENDS_AGE: Duration = Duration::from_secs(30);

/// The number of lookups whose ends are kept. There is about one each second.
const KEPT_LOOKUPS: usize = 60;

#[derive(Debug)]
struct AppliedMessage {
    timestamp: i64,
    partition: u32,
    /// The first lookup that is certain to have begun after it was read.
    later_lookup: u32,
}

/// The last applied messages, by the hashes of their keys.
#[derive(Debug, Default)]
struct Generation {
    messages: HashMap<u64, AppliedMessage>,
    /// Offsets that none of them is below.
    starts: Vec<i64>,
    /// Their highest timestamp.
    newest: i64,
}

/// The part of a position that says whether an older message may have won because its key was forgotten too early.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct OrderRisk {
    /// Whether a key has occurred in two partitions, or partitions were added.
    #[prost(bool, tag = "1")]
    pub(super) has_moved_keys: bool,
    /// The highest timestamp that was forgotten for lack of room in the current backlog, or 0.
    #[prost(int64, tag = "2")]
    forgotten_until: i64,
    /// Whether an older message than that was applied, with a key that was not remembered.
    #[prost(bool, tag = "3")]
    pub(super) has_unchecked: bool,
    /// When that last happened, or 0.
    #[prost(uint64, tag = "4")]
    pub(super) unchecked_ms: u64,
}

impl OrderRisk {
    pub(super) fn merge(&mut self, other: Self) {
        self.has_moved_keys |= other.has_moved_keys;
        self.forgotten_until = self.forgotten_until.max(other.forgotten_until);
        self.has_unchecked |= other.has_unchecked;
        self.unchecked_ms = self.unchecked_ms.max(other.unchecked_ms);
    }
}

#[derive(Debug, Default)]
pub(super) struct RecentKeys {
    pub(super) risk: OrderRisk,
    hasher: RandomState,
    current: Generation,
    previous: Generation,
    /// The last lookups, each with its number and the ends of the partitions.
    lookups: VecDeque<(u32, Vec<i64>)>,
    /// A time after the last message in `previous`, and the offsets at which that generation is no longer needed.
    closed_at: Option<Instant>,
    needed_until: Option<Vec<i64>>,
    /// The offsets below which all messages have been noted.
    pub(super) passed: Vec<i64>,
    /// The timestamp of the last message of each partition.
    reached: Vec<i64>,
    pub(super) tree_keys: usize,
}

impl RecentKeys {
    pub(super) fn starting_at(starts: Vec<i64>, tree_keys: usize) -> Self {
        let generation = || Generation { starts: starts.clone(), ..Generation::default() };
        Self { current: generation(), previous: generation(), passed: starts, tree_keys, ..Self::default() }
    }

    /// Returns the offsets from which a successor has to read to remember the same keys.
    pub(super) fn starts(&self) -> &[i64] {
        &self.previous.starts
    }

    /// Notes a message. Returns false instead if another partition has had a newer one for its key.
    pub(super) fn admit(&mut self, key: &[u8], place: &MessagePlace) -> bool {
        let Some(timestamp) = place.timestamp else { return true };
        self.reached.resize(self.reached.len().max(place.partition + 1), 0);
        self.reached[place.partition] = timestamp;
        let hash = self.hasher.hash_one(key);
        let last = self.current.messages.get(&hash).or_else(|| self.previous.messages.get(&hash));
        let partition = u32::try_from(place.partition).unwrap_or(u32::MAX);
        match last {
            Some(last) => self.risk.has_moved_keys |= last.partition != partition,
            None if (0..self.risk.forgotten_until).contains(&timestamp) => {
                self.risk.has_unchecked = true;
                self.risk.unchecked_ms =
                    SystemClock.now_millis().max(self.risk.unchecked_ms.saturating_add(1));
            }
            None => {}
        }
        if let Some(last) = last.filter(|last| last.partition != partition && last.timestamp > timestamp) {
            let later = self.lookups.iter().find(|(number, _)| *number >= last.later_lookup);
            if later.and_then(|(_, ends)| ends.get(place.partition)).is_none_or(|end| place.offset < *end) {
                return false;
            }
        }
        if self.current.messages.len() >= GENERATION_KEYS + 2 * self.tree_keys {
            self.risk.forgotten_until = self.risk.forgotten_until.max(self.previous.newest);
            self.rotate();
        }
        let later_lookup = self.next_lookup() + 1;
        self.current.newest = self.current.newest.max(timestamp);
        self.current.messages.insert(hash, AppliedMessage { timestamp, partition, later_lookup });
        true
    }

    /// Notes the ends that a lookup has found, including uncommitted messages.
    pub(super) fn note_ends(&mut self, ends: Vec<i64>) {
        let number = self.next_lookup();
        self.lookups.push_back((number, ends));
        if self.lookups.len() > KEPT_LOOKUPS {
            self.lookups.pop_front();
        }
    }

    fn next_lookup(&self) -> u32 {
        self.lookups.back().map_or(0, |(number, _)| number + 1)
    }

    /// Forgets the keys that no unread message can precede. `next` has the first unread offset of each partition.
    pub(super) fn forget_settled(&mut self, next: &[i64], ends: &[i64], now: Instant) {
        let is_past_previous = |(partition, end): (usize, &i64)| {
            next.get(partition) >= Some(end) || self.reached.get(partition) >= Some(&self.previous.newest)
        };
        if self.current.messages.len() >= GENERATION_KEYS && ends.iter().enumerate().all(is_past_previous) {
            self.rotate();
        }
        if now - *self.closed_at.get_or_insert(now) < ENDS_AGE {
            return;
        }
        let needed_until = self.needed_until.get_or_insert_with(|| ends.to_vec());
        if next.len() >= needed_until.len() && next.iter().zip(&*needed_until).all(|(next, end)| next >= end)
        {
            // The backlog has ended. Keys that move from now on cannot have been affected.
            self.risk.forgotten_until = 0;
            self.risk.has_unchecked &= self.risk.has_moved_keys;
            self.rotate();
        }
    }

    fn rotate(&mut self) {
        self.previous = std::mem::take(&mut self.current);
        self.current.starts.clone_from(&self.passed);
        (self.closed_at, self.needed_until) = (None, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_keys_is_remembered_while_another_partition_is_behind_them() {
        let place =
            |partition, time| MessagePlace { partition, offset: 0, timestamp: Some(time), content_check: 1 };
        for (lagging_time, is_remembered) in [(1, true), (30, false)] {
            let (mut keys, now) = (RecentKeys::default(), Instant::now());
            assert!(keys.admit(b"other", &place(0, lagging_time)) && keys.admit(b"k", &place(1, 20)));
            for number in 0..10 * GENERATION_KEYS {
                keys.tree_keys = number;
                keys.admit(&number.to_le_bytes(), &place(1, 20));
                keys.forget_settled(&[0, 0], &[9, 0], now);
            }
            assert_eq!(keys.admit(b"k", &place(0, 10)), !is_remembered);
        }
    }

    #[test]
    fn a_message_that_was_appended_later_wins_despite_an_earlier_timestamp() {
        let place = |partition, offset, time| MessagePlace {
            partition,
            offset,
            timestamp: Some(time),
            content_check: 1,
        };
        let mut keys = RecentKeys::default();
        assert!(keys.admit(b"k", &place(1, 0, 20)));
        keys.note_ends(vec![2, 1]);
        assert!(!keys.admit(b"k", &place(0, 2, 10)), "that lookup may have begun earlier");
        keys.note_ends(vec![4, 1]);
        keys.note_ends(vec![5, 1]);
        assert_eq!([3, 4].map(|offset| keys.admit(b"k", &place(0, offset, 10))), [false, true]);
    }

    #[test]
    fn timestamps_decide_only_between_partitions_and_only_until_the_backlog_is_read() {
        let place =
            |partition, time| MessagePlace { partition, offset: 0, timestamp: Some(time), content_check: 1 };
        let (mut keys, began) = (RecentKeys::default(), Instant::now());
        let admitted =
            [(1, 9), (1, 7), (0, 6), (0, 7), (1, 8)].map(|(at, time)| keys.admit(b"k", &place(at, time)));
        assert_eq!(admitted, [true, true, false, true, true]);
        (0..10).for_each(|step| keys.forget_settled(&[3, 5], &[4, 5], began + step * ENDS_AGE));
        assert!(!keys.admit(b"k", &place(0, 1)));
        (10..13).for_each(|step| keys.forget_settled(&[4, 5], &[4, 5], began + step * ENDS_AGE));
        assert!(keys.admit(b"k", &place(0, 1)));
    }
}
