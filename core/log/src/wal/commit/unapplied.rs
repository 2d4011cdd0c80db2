//! [`Unapplied`], the values that selected keys will have once the pending group is applied.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use foldhash::fast::RandomState;

use super::pending::Pending;
use super::round::Found;
use crate::record::{Kind, Mutation, RecordView};

/// A value that is not applied yet, and when it expires; None: the key is deleted.
type Value = Option<(Bytes, Option<u64>)>;

/// The unapplied writes to the keys that a round reads.
#[derive(Debug, Default)]
pub(super) struct Unapplied {
    watched: HashSet<Bytes, RandomState>,
    keys: HashMap<Bytes, Value, RandomState>,
    /// The deleted ranges. Later writes into a range are in `keys`.
    ranges: Vec<(Bytes, Bytes)>,
}

impl Unapplied {
    /// Collects the effect of the pending local records on the watched keys. Remote blocks follow all local records.
    pub(super) fn of(pending: &Pending, watched: HashSet<Bytes, RandomState>) -> Self {
        let mut unapplied = Self { watched, ..Self::default() };
        for record in pending.local() {
            if record.kind == Kind::DeleteRange || unapplied.watched.contains(record.key) {
                unapplied.add(&record.to_mutation());
            }
        }
        unapplied
    }

    /// Returns whether a write of the round has declared that it reads `key`.
    pub(super) fn watches(&self, key: &[u8]) -> bool {
        self.watched.contains(key)
    }

    /// Like [`add`](Self::add), for the set or delete of one key. Copies the record only if its key is watched.
    pub(super) fn add_record(&mut self, record: &RecordView<'_>) {
        if self.watches(record.key) {
            self.add(&record.to_mutation());
        }
    }

    /// One more write.
    pub(super) fn add(&mut self, mutation: &Mutation) {
        let Mutation { kind, key, end_key, value, deadline_ms } = mutation;
        if let (Kind::DeleteRange, Some(end)) = (kind, end_key) {
            self.keys.retain(|held, _| *held < *key || *held >= *end);
            self.ranges.push((key.clone(), end.clone()));
        } else if self.watched.contains(key) {
            let value = (*kind == Kind::Set).then(|| (value.clone(), *deadline_ms));
            self.keys.insert(key.clone(), value);
        }
    }

    /// Returns the future state of a key, or `None` if no unapplied write affects it.
    pub(super) fn look(&self, key: &[u8], now: u64) -> Option<Option<Found>> {
        let Some(value) = self.keys.get(key) else {
            let is_within = |(from, end): &(Bytes, Bytes)| *from <= key && key < &end[..];
            return self.ranges.iter().any(is_within).then_some(None);
        };
        let live = value.as_ref().filter(|(_, deadline)| deadline.is_none_or(|deadline| deadline > now));
        Some(live.map(|(value, _)| Found { value: value.clone(), version: None }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_write_of_a_key_counts_ranges_included() {
        let watched = ["a", "b", "c", "x"].map(Bytes::from).into_iter().collect();
        let mut unapplied = Unapplied { watched, ..Unapplied::default() };
        let found = |unapplied: &Unapplied, key: &str| {
            unapplied.look(key.as_bytes(), 10).map(|found| found.map(|found| found.value))
        };
        assert_eq!(found(&unapplied, "b"), None, "nothing was written");
        unapplied.add(&Mutation::set("b", "1"));
        assert_eq!(found(&unapplied, "b"), Some(Some("1".into())));
        unapplied.add(&Mutation::delete_range("a", "c"));
        assert_eq!((found(&unapplied, "b"), found(&unapplied, "c")), (Some(None), None));
        unapplied.add(&Mutation::set("b", "2"));
        assert_eq!((found(&unapplied, "b"), found(&unapplied, "a")), (Some(Some("2".into())), Some(None)));
        unapplied.add(&Mutation { deadline_ms: Some(10), ..Mutation::set("b", "3") });
        assert_eq!(found(&unapplied, "b"), Some(None), "it has expired");
        unapplied.add(&Mutation::delete("x"));
        assert_eq!(found(&unapplied, "x"), Some(None));
        unapplied.add(&Mutation::set("nobody's", "4"));
        assert_eq!(unapplied.keys.len(), 2, "nobody looks at it");
    }
}
