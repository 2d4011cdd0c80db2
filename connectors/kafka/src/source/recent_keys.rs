//! [`RecentKeys`]: keeps an older message from overwriting a newer one that another partition has for its key. No I/O.
//!
//! Partitions are read at different speeds, so a backlog mixes their order. A key is remembered until all partitions have
//! been read up to ends that were looked up after its message. Any further message was appended later, and wins whatever
//! its timestamp is. That limits the harm of a producer whose clock is wrong.

use std::hash::BuildHasher as _;
use std::time::Duration;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use tokio::time::Instant;

use super::position::MessagePlace;

/// The number of keys in each of the two generations, which then takes 25 MiB.
const GENERATION_KEYS: usize = 900_000;
/// How old the known ends of the partitions may be.
const ENDS_AGE: Duration = Duration::from_secs(30);

/// The partition and the timestamp of the last applied message, by the hash of its key.
type Generation = HashMap<u64, (usize, i64)>;

#[derive(Debug, Default)]
pub(super) struct RecentKeys {
    hasher: RandomState,
    current: Generation,
    previous: Generation,
    /// A time after the last message in `previous`, and the offsets at which that generation is no longer needed.
    closed_at: Option<Instant>,
    needed_until: Option<Vec<i64>>,
}

impl RecentKeys {
    /// Notes a message. Returns false instead if another partition has had a newer one for its key.
    pub(super) fn admit(&mut self, key: &[u8], place: &MessagePlace) -> bool {
        let Some(timestamp) = place.timestamp else { return true };
        let hash = self.hasher.hash_one(key);
        let last = self.current.get(&hash).or_else(|| self.previous.get(&hash));
        if last.is_some_and(|(partition, newest)| *partition != place.partition && *newest > timestamp) {
            return false;
        }
        if self.current.len() >= GENERATION_KEYS {
            self.rotate();
        }
        self.current.insert(hash, (place.partition, timestamp));
        true
    }

    /// Forgets the keys that no unread message can precede. `next` has the first unread offset of each partition.
    pub(super) fn forget_settled(&mut self, next: &[i64], ends: &[i64], now: Instant) {
        if now - *self.closed_at.get_or_insert(now) < ENDS_AGE {
            return;
        }
        let needed_until = self.needed_until.get_or_insert_with(|| ends.to_vec());
        if next.len() >= needed_until.len() && next.iter().zip(&*needed_until).all(|(next, end)| next >= end)
        {
            self.rotate();
        }
    }

    fn rotate(&mut self) {
        self.previous = std::mem::take(&mut self.current);
        (self.closed_at, self.needed_until) = (None, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
