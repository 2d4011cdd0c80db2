//! [`KeyTable`]: a hash table from keys to slots. It stores only a tag per key, so the caller must compare the keys.

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

/// Tables that the keys are spread over: each grows on its own, so that no write waits until all of them have moved,
/// and several can be filled at once.
const SHARDS: usize = 16;
/// The share of each shard, in parts of 256. The shares increase, and the last is twice the first. A table doubles when
/// it is full, and unequal shares make the shards double at different times, so they are never all half empty. A key
/// takes 14 to 16 bytes here, compared with 10 to 21 for equal shares.
const SHARES: [u8; SHARDS] = [11, 12, 12, 13, 13, 14, 15, 15, 16, 17, 17, 18, 19, 20, 21, 23];
/// The shard of a tag by its lowest eight bits.
static SHARD_OF: [u8; 256] = {
    let (mut shards, mut shard, mut left, mut at) = ([0; 256], 0, SHARES[0], 0);
    while at < shards.len() {
        if left == 0 {
            shard += 1;
            left = SHARES[shard];
        }
        shards[at] = shard as u8;
        left -= 1;
        at += 1;
    }
    shards
};

/// Half of a key's hash. The table stores it with each slot, so it can grow and skip other keys without reading
/// entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyTag(u32);

impl KeyTag {
    /// The tag of a key.
    pub(crate) fn of(key: &[u8]) -> Self {
        // The lower half is as good as the upper one.
        Self((xxh3_64(key) & u64::from(u32::MAX)) as u32)
    }

    fn shard(self) -> usize {
        usize::from(SHARD_OF[self.0 as usize % SHARD_OF.len()])
    }

    /// Expands the tag to 64 bits. Tables choose buckets by the low bits and distinguish keys by the high bits. The
    /// high half is mixed in because the low bits of the product depend on bits that the tags of a shard share.
    pub(crate) fn hash(self) -> u64 {
        let spread = u64::from(self.0).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        spread ^ (spread >> 32)
    }
}

#[derive(Clone, Copy, Debug)]
struct KeySlot {
    tag: KeyTag,
    slot: u32,
}

type Shard = HashTable<KeySlot>;

/// The slots of all keys.
#[derive(Debug)]
pub(crate) struct KeyTable {
    shards: Vec<Shard>,
}

impl Default for KeyTable {
    fn default() -> Self {
        Self { shards: (0..SHARDS).map(|_| Shard::new()).collect() }
    }
}

impl KeyTable {
    /// Returns the slot with this tag for which `is_it` returns true.
    pub(super) fn find(&self, tag: KeyTag, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let shard = &self.shards[tag.shard()];
        shard.find(tag.hash(), |place| place.tag == tag && is_it(place.slot)).map(|place| place.slot)
    }

    /// Notes the slot of a key that is not there yet.
    pub(super) fn insert(&mut self, tag: KeyTag, slot: u32) {
        self.shards[tag.shard()].insert_unique(tag.hash(), KeySlot { tag, slot }, |place| place.tag.hash());
    }

    /// Forgets a slot.
    pub(super) fn remove(&mut self, tag: KeyTag, slot: u32) {
        let found = self.shards[tag.shard()]
            .find_entry(tag.hash(), |place| place.slot == slot)
            .expect("a removed slot was inserted before");
        found.remove();
    }

    /// Shrinks a shard if it is mostly empty. Returns whether another shard follows.
    pub(super) fn shrink(&mut self, shard: usize) -> bool {
        if let Some(shard) = self.shards.get_mut(shard).filter(|shard| shard.len() < shard.capacity() / 4) {
            shard.shrink_to(shard.len() * 2, |place| place.tag.hash());
        }
        shard + 1 < self.shards.len()
    }
}

/// A part of a table that is filled at once, apart from the others.
#[derive(Debug)]
pub(crate) struct KeyTablePart(Vec<Shard>);

impl KeyTablePart {
    /// Builds part number `part` of `parts`, which owns every `parts`-th shard. The index of a tag in `tags` is its
    /// slot, and the keys must be distinct.
    pub(crate) fn fill(tags: &[KeyTag], part: usize, parts: usize) -> Self {
        let mut shards: Vec<Shard> = (part..SHARDS)
            .step_by(parts)
            // A little more than their share, so that hardly one has to grow.
            .map(|shard| Shard::with_capacity(tags.len() * (usize::from(SHARES[shard]) + 1) / 256))
            .collect();
        for (slot, tag) in (0_u32..).zip(tags) {
            let shard = tag.shard();
            if shard % parts == part {
                shards[shard / parts]
                    .insert_unique(tag.hash(), KeySlot { tag: *tag, slot }, |place| place.tag.hash());
            }
        }
        Self(shards)
    }

    /// The table of all parts, in their order.
    pub(crate) fn join(parts: Vec<Self>) -> KeyTable {
        let count = parts.len();
        let mut parts: Vec<_> = parts.into_iter().map(|part| part.0.into_iter()).collect();
        let shards = (0..SHARDS).filter_map(|shard| parts[shard % count].next()).collect();
        KeyTable { shards }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(count: u32) -> Vec<KeyTag> {
        (0..count).map(|at| KeyTag::of(&at.to_le_bytes())).collect()
    }

    #[test]
    fn a_table_filled_in_parts_holds_what_one_filled_key_by_key_does() {
        for parts in [1, 2, 3, 16] {
            for count in [0, 1, 1_000, 20_000] {
                let tags = tags(count);
                let filled = (0..parts).map(|part| KeyTablePart::fill(&tags, part, parts)).collect();
                let joined = KeyTablePart::join(filled);
                let mut single = KeyTable::default();
                (0_u32..).zip(&tags).for_each(|(slot, tag)| single.insert(*tag, slot));
                for (slot, tag) in (0_u32..).zip(&tags) {
                    assert_eq!(
                        joined.find(*tag, |found| found == slot),
                        Some(slot),
                        "{parts} parts of {count}"
                    );
                    assert_eq!(single.find(*tag, |found| found == slot), Some(slot));
                }
                let len = |table: &KeyTable| table.shards.iter().map(HashTable::len).sum::<usize>();
                assert_eq!((len(&joined), len(&single)), (tags.len(), tags.len()));
                assert!(
                    joined.shards.iter().all(|shard| shard.iter().all(|place| place.tag.shard() < SHARDS))
                );
            }
        }
    }

    #[test]
    fn a_key_takes_at_most_16_bytes_however_many_there_are() {
        let mut table = KeyTable::default();
        for (keys, tag) in (1_u32..).zip(tags(200_000)) {
            table.insert(tag, keys);
            let bytes: usize = table.shards.iter().map(HashTable::allocation_size).sum();
            assert!(keys < 50_000 || bytes <= 16 * keys as usize, "{bytes} bytes for {keys} keys");
        }
    }

    #[test]
    fn keys_with_one_tag_are_told_apart_by_whoever_asks() {
        let mut table = KeyTable::default();
        let tag = KeyTag(7);
        table.insert(tag, 1);
        table.insert(tag, 2);
        assert_eq!(table.find(tag, |slot| slot == 2), Some(2));
        assert_eq!(table.find(tag, |slot| slot == 3), None);
        assert_eq!(table.find(KeyTag(7 + 256), |_| true), None, "another tag in the same shard");
        table.remove(tag, 1);
        assert_eq!((table.find(tag, |slot| slot == 1), table.find(tag, |slot| slot == 2)), (None, Some(2)));
        (0..SHARDS).for_each(|shard| _ = table.shrink(shard));
        assert_eq!(table.find(tag, |_| true), Some(2));
    }
}
