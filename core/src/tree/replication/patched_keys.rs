//! [`PatchedKeys`]: the keys that repairs and replayed dead letters have changed since the last seed. Does no I/O.
//!
//! Such changes are not in the log, so sinks get them as snapshot rows, like those of a seed. This list lets a sink that
//! has the earlier rows skip them. It is kept only in memory, and without it a sink gets all rows.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::contract::MergedChange;
use crate::id::SeedNumber;
use crate::record::merged::HiddenKey;

/// The size in bytes at which the list is dropped.
const MAX_BYTES: usize = 4 * 1024 * 1024;
/// The size of an entry without its key.
const ENTRY_BYTES: usize = 64;

/// The keys that have changed in an unbroken run of seed numbers.
#[derive(Debug, Default)]
pub(super) struct PatchedKeys {
    /// The number before the first change, and that of the last one.
    since: SeedNumber,
    until: SeedNumber,
    /// Each joined key, with the number of its last change.
    keys: BTreeMap<Bytes, SeedNumber>,
    bytes: usize,
}

impl PatchedKeys {
    /// Records that the state goes from the number `before` to `after`, and that only these stored keys change.
    pub(super) fn add<'a>(
        &mut self,
        before: SeedNumber,
        after: SeedNumber,
        keys: impl Iterator<Item = &'a [u8]>,
    ) {
        if self.until != before {
            *self = Self { since: before, ..Self::default() };
        }
        self.until = after;
        for key in keys {
            let joined = HiddenKey::parse(key).map(|hidden| MergedChange::of_hidden(&hidden).joined_key());
            let key = joined.unwrap_or_else(|| Bytes::copy_from_slice(key));
            let bytes = key.len() + ENTRY_BYTES;
            if self.keys.insert(key, after).is_none() {
                self.bytes += bytes;
            }
            if self.bytes > MAX_BYTES {
                *self = Self::default();
                return;
            }
        }
    }

    /// Returns the keys that have changed after the number `known` and up to `latest`, if the list has them all.
    pub(super) fn between(&self, known: SeedNumber, latest: SeedNumber) -> Option<BTreeSet<Bytes>> {
        let changed = self.keys.iter().filter(|(_, number)| **number > known).map(|(key, _)| key.clone());
        (self.since <= known && latest <= self.until).then(|| changed.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_answers_only_for_numbers_that_it_covers_without_a_gap() {
        let mut list = PatchedKeys::default();
        let add = |list: &mut PatchedKeys, before, after, key: &[u8]| {
            list.add(SeedNumber::new(before), SeedNumber::new(after), [key].into_iter());
        };
        let count = |list: &PatchedKeys, known, latest| {
            list.between(SeedNumber::new(known), SeedNumber::new(latest)).map(|keys| keys.len())
        };
        add(&mut list, 2, 4, b"first");
        add(&mut list, 4, 5, b"second");
        assert_eq!([1, 2, 4].map(|known| count(&list, known, 5)), [None, Some(2), Some(1)]);
        assert_eq!(count(&list, 4, 6), None, "a seed has followed");
        add(&mut list, 6, 7, b"third");
        assert_eq!([5, 6].map(|known| count(&list, known, 7)), [None, Some(1)]);
        add(&mut list, 7, 8, &vec![b'k'; MAX_BYTES]);
        assert_eq!(count(&list, 7, 8), None, "the list was too large");
    }
}
