//! [`KeyTable`]: a hash table from keys to slots. It stores only a tag per key, so the caller must compare the keys.

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

/// Tables that the keys are spread over: each grows on its own, so that no write waits until all of them have moved,
/// and several can be filled at once.
const SHARDS: usize = 16;
/// A shard with this many keys is split instead of doubling again. Trees reach that at one to two million keys.
const SPLIT_KEYS: usize = 100_000;
/// The number of tables in a split shard. At 100 million keys, doubling one of them takes about 8 ms.
const SPLIT_TABLES: usize = 16;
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

    /// Chooses a table of a split shard, by bits that did not choose the shard.
    fn table(self) -> usize {
        self.0 as usize / SHARD_OF.len() % SPLIT_TABLES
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

type Table = HashTable<KeySlot>;

#[derive(Debug)]
enum Shard {
    Whole(Table),
    Split(Box<[Table; SPLIT_TABLES]>),
}

impl Shard {
    fn with_capacity(keys: usize) -> Self {
        if keys < SPLIT_KEYS {
            return Self::Whole(Table::with_capacity(keys));
        }
        Self::Split(Box::new(std::array::from_fn(|_| Table::with_capacity(keys / SPLIT_TABLES))))
    }

    fn table(&self, tag: KeyTag) -> &Table {
        match self {
            Self::Whole(table) => table,
            Self::Split(tables) => &tables[tag.table()],
        }
    }

    fn table_mut(&mut self, tag: KeyTag) -> &mut Table {
        match self {
            Self::Whole(table) => table,
            Self::Split(tables) => &mut tables[tag.table()],
        }
    }

    fn tables_mut(&mut self) -> &mut [Table] {
        match self {
            Self::Whole(table) => std::slice::from_mut(table),
            Self::Split(tables) => &mut tables[..],
        }
    }

    fn insert(&mut self, place: KeySlot) {
        if let Self::Whole(table) = self
            && table.len() >= SPLIT_KEYS
            && table.len() == table.capacity()
        {
            let mut split = Self::with_capacity(table.len() * 2);
            table.iter().for_each(|place| split.insert(*place));
            *self = split;
        }
        self.table_mut(place.tag).insert_unique(place.tag.hash(), place, |place| place.tag.hash());
    }
}

/// The slots of all keys.
#[derive(Debug)]
pub(crate) struct KeyTable {
    shards: Vec<Shard>,
}

impl Default for KeyTable {
    fn default() -> Self {
        Self { shards: (0..SHARDS).map(|_| Shard::with_capacity(0)).collect() }
    }
}

impl KeyTable {
    /// Returns the slot with this tag for which `is_it` returns true.
    pub(super) fn find(&self, tag: KeyTag, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let table = self.shards[tag.shard()].table(tag);
        table.find(tag.hash(), |place| place.tag == tag && is_it(place.slot)).map(|place| place.slot)
    }

    /// Notes the slot of a key that is not there yet.
    pub(super) fn insert(&mut self, tag: KeyTag, slot: u32) {
        self.shards[tag.shard()].insert(KeySlot { tag, slot });
    }

    /// Forgets a slot.
    pub(super) fn remove(&mut self, tag: KeyTag, slot: u32) {
        let found = self.shards[tag.shard()]
            .table_mut(tag)
            .find_entry(tag.hash(), |place| place.slot == slot)
            .expect("a removed slot was inserted before");
        found.remove();
    }

    /// Shrinks one of the tables if it is mostly empty. Returns whether another table follows.
    pub(super) fn shrink(&mut self, number: usize) -> bool {
        let mut tables = self.tables_mut();
        if let Some(table) = tables.nth(number).filter(|table| table.len() < table.capacity() / 4) {
            table.shrink_to(table.len() * 2, |place| place.tag.hash());
        }
        tables.next().is_some()
    }

    fn tables_mut(&mut self) -> impl Iterator<Item = &mut Table> {
        self.shards.iter_mut().flat_map(Shard::tables_mut)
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
                shards[shard / parts].insert(KeySlot { tag: *tag, slot });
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
                let mut joined = KeyTablePart::join(filled);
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
                let len = |table: &mut KeyTable| table.tables_mut().map(|table| table.len()).sum::<usize>();
                assert_eq!((len(&mut joined), len(&mut single)), (tags.len(), tags.len()));
                assert!(
                    joined.tables_mut().all(|table| table.iter().all(|place| place.tag.shard() < SHARDS))
                );
            }
        }
    }

    #[test]
    fn a_key_takes_at_most_16_bytes_however_many_there_are() {
        let mut table = KeyTable::default();
        for (keys, tag) in (1_u32..).zip(tags(200_000)) {
            table.insert(tag, keys);
            let bytes: usize = table.tables_mut().map(|table| table.allocation_size()).sum();
            assert!(keys < 50_000 || bytes <= 16 * keys as usize, "{bytes} bytes for {keys} keys");
        }
    }

    #[test]
    fn a_large_shard_is_split_and_keeps_its_keys() {
        assert_eq!(size_of::<Shard>(), size_of::<Table>(), "small trees pay nothing for it");
        let tags: Vec<KeyTag> = tags(300_000).into_iter().map(|tag| KeyTag(tag.0 << 8)).collect();
        let mut table = KeyTablePart::join(vec![KeyTablePart::fill(&tags, 0, 1)]);
        assert!(table.tables_mut().all(|table| table.len() < 20_000));
        (0_u32..).zip(&tags).skip(100).for_each(|(slot, tag)| table.remove(*tag, slot));
        assert_eq!((0..1_000).take_while(|at| table.shrink(*at)).count(), SHARDS + SPLIT_TABLES - 2);
        assert!(table.tables_mut().all(|table| table.capacity() < 100));
        for (slot, tag) in (0_u32..).zip(&tags) {
            assert_eq!(table.find(*tag, |found| found == slot).is_some(), slot < 100);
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
