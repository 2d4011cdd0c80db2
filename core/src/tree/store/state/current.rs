//! Presents merged values to readers of the log as ordinary keys and values.
//!
//! A record of a merged value holds only one site's contribution, so its change gets the value that the state has when
//! the change is decoded. Each element appears under its *joined key*: the key, a separator and the element's name. The
//! key itself stands for a counter, a plain value or the deadline of a collection.
//!
//! Every change to an entry has a record or a snapshot row, and the last one is decoded after it was applied. So a
//! reader that applies changes in order ends up with the current values.

use bytes::Bytes;

use super::State;
use crate::contract::stream_keys::is_stream_key;
use crate::contract::{Change, ELEMENT_SEPARATOR, MergedChange, ValueType, item_name};
use crate::feed::Cursor;
use crate::record::Kind;
use crate::record::merged::{
    ContributionKind, HiddenKey, NEVER, Number, Part, Sum, contributions, element_value, is_implied,
    is_merged_key, long_name, score,
};
use crate::tree::formats::field_list::FieldList;
use crate::tree::store::HeldValue;
use crate::tree::store::entry::Entry;
use crate::tree::store::key_table::KeyTag;

/// What a joined key holds now.
pub(crate) struct CurrentValue {
    /// `None` if it holds nothing.
    pub(crate) value: Option<HeldValue>,
    pub(crate) deadline_ms: Option<u64>,
    pub(crate) merged: MergedChange,
}

impl CurrentValue {
    fn apply_to(self, change: &mut Change) {
        change.kind = if self.value.is_some() { Kind::Set } else { Kind::Delete };
        change.key = self.merged.joined_key();
        change.value = match self.value {
            Some(HeldValue::Resident(value)) => value,
            Some(HeldValue::OnDisk(_)) | None => Bytes::new(),
        };
        (change.deadline_ms, change.merged) = (self.deadline_ms, Some(Box::new(self.merged)));
    }
}

impl Entry<'_> {
    /// Returns the value of an element as readers see it, or `None` if the element is removed.
    pub(crate) fn element_text(&self, part: Part) -> Option<Bytes> {
        let encoded = self.resident().filter(|encoded| contributions(encoded).live().next().is_some())?;
        let text: Bytes = match part {
            Part::SortedSet => score(encoded).to_string().into(),
            _ => element_value(encoded).into_owned().into(),
        };
        Some(match long_name(self.key(), encoded) {
            Some(name) => FieldList::encode_long_element(name, &text).into(),
            None => text,
        })
    }
}

/// Returns whether an entry says no more than that a collection was created. It then has no snapshot row.
pub(super) fn has_only_creations(encoded: &[u8]) -> bool {
    contributions(encoded).all(|each| each.kind == ContributionKind::CREATION)
}

fn finite(deadline_ms: u64) -> Option<u64> {
    (deadline_ms != NEVER).then_some(deadline_ms)
}

impl State {
    /// Returns whether a key has hidden entries, or had some while it had its present value.
    pub(crate) fn is_merged(&self, key: &[u8]) -> bool {
        self.has_merged_values() && self.merged_id(KeyTag::of(key), key).is_some()
    }

    /// The first step of [`present`](Self::present). It leaves the values empty that are on disk.
    pub(super) fn present_resident(&self, changes: &mut Vec<Change>, now: u64) {
        for change in changes.iter_mut() {
            if is_merged_key(&change.key) {
                self.present_contribution(change, now);
            } else if self.has_merged_values() && change.end_key.is_none() {
                match change.dot {
                    Some(_) => self.present_plain_write(change, now),
                    None => self.present_row(change, now),
                }
            }
        }
        // The records that are left have changed nothing that readers see.
        changes.retain(|change| !is_merged_key(&change.key));
        if self.has_merged_values() && changes.iter().any(|change| change.end_key.is_some()) {
            for change in std::mem::take(changes) {
                self.push_with_survivors(change, now, changes);
            }
        }
    }

    fn present_contribution(&self, change: &mut Change, now: u64) {
        let Some(written) = MergedChange::of_record(&change.key, &change.value) else { return };
        if is_implied(&change.value) && !self.is_affected_by_implied(&written.key, &change.value) {
            return;
        }
        let mut current = match &written.element {
            Some(element) if written.is_redis_stream => {
                self.current_element(&written.key, element, Part::Stream)
            }
            Some(element) => self.current_element(&written.key, element, written.value_type.part()),
            None => self.current_key(&written.key, written.value_type, now),
        };
        current.merged.increment = written.increment;
        current.apply_to(change);
    }

    /// Returns whether a record with only implied deadlines may have changed what its key shows. That takes a
    /// concurrent write: for example, a creation overrides the deadline that another site has set.
    fn is_affected_by_implied(&self, key: &[u8], record: &[u8]) -> bool {
        let parts = self.parts(key);
        let mut current = contributions(record).filter(|written| {
            contributions(parts.own)
                .any(|now| now.id() == written.id() && now.latest_version() == written.latest_version())
        });
        current.any(|written| match written.kind {
            _ if parts.has_totals => true,
            ContributionKind::FALLBACK => !parts.has_unnamed_deadline,
            _ => parts.has_unnamed_deadline || parts.fallback.is_some(),
        })
    }

    /// A put or a delete keeps its own value, unless concurrent contributions have survived it.
    fn present_plain_write(&self, change: &mut Change, now: u64) {
        if !self.is_merged(&change.key) {
            return;
        }
        let parts = self.parts(&change.key);
        // An extension can arrive before the value that it extends.
        let is_extended =
            parts.is_extended && parts.plain.is_some_and(|plain| plain.version == change.version);
        if parts.has_totals || is_extended || change.kind == Kind::Delete && parts.has_elements() {
            self.current_key(&change.key, ValueType::Plain, now).apply_to(change);
        }
    }

    /// Adds the type and the element to a snapshot row, which has only its joined key.
    fn present_row(&self, row: &mut Change, now: u64) {
        if let Some(current) = self.current(&row.key, now) {
            current.apply_to(row);
        }
    }

    /// Returns what a joined key holds, or `None` if it has nothing to do with a merged value.
    ///
    /// If keys contain the separator, a joined key can be read in several ways. The first one with a value counts.
    pub(crate) fn current(&self, joined: &[u8], now: u64) -> Option<CurrentValue> {
        let mut removed = None;
        if self.shown_own_entry(joined).is_some() {
            let current = self.current_key(joined, ValueType::Plain, now);
            if current.value.is_some() {
                return Some(current);
            }
            removed = Some(current);
        } else if self.find(joined).is_some_and(|entry| entry.is_live()) {
            return None;
        } else if self.is_merged(joined) {
            removed = Some(self.current_key(joined, ValueType::Plain, now));
        }
        for (key, element) in self.splits(joined) {
            let stored = self.element_entries(key, element).next().map(|(part, _)| part);
            let part = stored.or_else(|| self.parts(key).collections().next().map(|(part, _)| part));
            let Some(part) = part else { continue };
            let current = self.current_element(key, element, part);
            if current.value.is_some() {
                return Some(current);
            }
            removed = removed.or(Some(current));
        }
        removed
    }

    /// Returns the joined key of a write to the entry `stored`, if another value has that joined key too. A destination
    /// with one row for each key then loses that value, whether the write is a put or a delete.
    pub(crate) fn shared_key_of(&self, stored: &[u8], now: u64) -> Option<Bytes> {
        let (joined, key_length) = match HiddenKey::parse(stored) {
            Some(hidden) => (MergedChange::of_hidden(&hidden).joined_key(), hidden.key.len()),
            None if stored.contains(&ELEMENT_SEPARATOR) && !is_stream_key(stored) => {
                (Bytes::copy_from_slice(stored), stored.len())
            }
            None => return None,
        };
        (self.count_values(&joined, Some(key_length), now) > 0).then_some(joined)
    }

    /// Returns whether a joined key stands for more than one value.
    pub(crate) fn holds_several_values(&self, joined: &[u8], now: u64) -> bool {
        joined.contains(&ELEMENT_SEPARATOR) && self.count_values(joined, None, now) > 1
    }

    /// Counts the ways to read a joined key that have a value, except the one whose key has the length `except`.
    fn count_values(&self, joined: &[u8], except: Option<usize>, now: u64) -> usize {
        let has_own = except != Some(joined.len())
            && if self.is_merged(joined) {
                self.current_key(joined, ValueType::Plain, now).value.is_some()
            } else {
                self.find(joined).is_some_and(|entry| entry.is_live())
            };
        let elements = self.splits(joined).filter(|(key, element)| {
            except != Some(key.len()) && self.current_element(key, element, Part::Own).value.is_some()
        });
        usize::from(has_own) + elements.count()
    }

    /// Returns what a key itself holds. An expired counter or collection is returned until its records are removed.
    fn current_key(&self, key: &[u8], written: ValueType, now: u64) -> CurrentValue {
        let parts = self.parts(key);
        let (value_type, value, until) = if parts.has_totals {
            let start = parts.plain_at(now).and_then(|plain| Number::parse(plain.start_text()));
            let sum = Sum::of(start, contributions(parts.own)).number();
            (ValueType::Counter, Some(Bytes::from(sum.to_string()).into()), parts.until())
        } else if let Some(plain) = parts.plain_at(now) {
            (ValueType::Plain, Some(plain.value.hold()), parts.plain_until)
        } else if let Some((part, _)) = parts.collections().next() {
            // Without a deadline, no record would delete the key when the last element is removed.
            let info = parts.info(0).filter(|_| parts.has_unnamed_deadline || parts.fallback.is_some());
            let summary = info.map(|info| parts.text(&info, 0).hold());
            (ValueType::of(part), summary, parts.merged_until)
        } else {
            (written, None, NEVER)
        };
        let mut merged = MergedChange::new(value_type, Bytes::copy_from_slice(key), None);
        merged.is_redis_stream =
            value_type == ValueType::Map && parts.info(0).is_some_and(|info| info.is_redis_stream);
        CurrentValue { deadline_ms: value.as_ref().and(finite(until)), value, merged }
    }

    /// Returns what an element holds. The key may have changed its type since the element was `written`.
    fn current_element(&self, key: &[u8], element: &[u8], written: Part) -> CurrentValue {
        let live = self
            .element_entries(key, element)
            .find_map(|(part, entry)| Some((part, entry.element_text(part)?)));
        let part = live.as_ref().map_or(written, |(part, _)| *part);
        let mut merged = MergedChange::of_part(part, key, Some(Bytes::copy_from_slice(element)));
        merged.collection_deadline_ms = live.as_ref().and_then(|_| finite(self.parts(key).merged_until));
        CurrentValue { value: live.map(|(_, value)| value.into()), deadline_ms: None, merged }
    }

    /// Returns the own entry of a key, unless it means nothing to readers.
    fn shown_own_entry(&self, key: &[u8]) -> Option<Entry<'_>> {
        self.hidden_entry(key, Part::Own, &[]).filter(|own| !own.resident().is_some_and(has_only_creations))
    }

    /// Returns all entries that have this joined key, including removed ones.
    pub(crate) fn entries_of(&self, joined: &[u8]) -> Vec<Entry<'_>> {
        let own = self.shown_own_entry(joined);
        let mut entries: Vec<_> = self.find(joined).into_iter().chain(own).collect();
        for (key, element) in self.splits(joined) {
            entries.extend(self.element_entries(key, element).map(|(_, entry)| entry));
        }
        entries
    }

    /// Returns the ways to split a joined key into the key of a merged value and an element.
    fn splits<'k>(&self, joined: &'k [u8]) -> impl Iterator<Item = (&'k [u8], &'k [u8])> {
        let separators = (1..joined.len()).filter(move |at| joined[*at] == ELEMENT_SEPARATOR);
        separators
            .map(move |at| (&joined[..at], &joined[at + 1..]))
            .filter(move |(key, _)| self.is_merged(key))
    }

    /// Returns the entries of an element in all types of collections, the visible type first.
    fn element_entries<'s>(&'s self, key: &[u8], element: &[u8]) -> impl Iterator<Item = (Part, Entry<'s>)> {
        Part::COLLECTIONS.into_iter().filter_map(move |part| {
            let entry = match part {
                Part::List => self.hidden_entry(key, part, &item_name(element)?),
                _ => self.hidden_entry(key, part, element),
            };
            Some((part, entry?))
        })
    }

    pub(super) fn hidden_entry(&self, key: &[u8], part: Part, name: &[u8]) -> Option<Entry<'_>> {
        if !self.is_merged(key) {
            return None;
        }
        let mut hidden = Vec::new();
        HiddenKey::encode(&mut hidden, key, part, name);
        self.find(&hidden)
    }

    /// Appends a change. After a range delete, also appends snapshot rows for the merged values that survived it.
    ///
    /// A range delete removes only the contributions that its site had seen, and each of those has a record. A reader
    /// removes all keys in the range, so it needs the others again.
    fn push_with_survivors(&self, change: Change, now: u64, changes: &mut Vec<Change>) {
        let Some(end) = &change.end_key else { return changes.push(change) };
        let mut rows = Vec::new();
        for joined in self.merged_keys_written_before((&change.key, end), change.lsn) {
            let Some(current) = self.current(&joined, now) else { continue };
            let version =
                self.entries_of(&joined).iter().map(|entry| entry.version).max().unwrap_or_default();
            // Readers keep a key whose last change is newer than the range delete, so such a key needs a delete.
            if current.value.is_some() || current.merged.element.is_none() && version > change.version {
                let mut row = Change {
                    end_key: None,
                    version,
                    dot: None,
                    part: None,
                    cross_tree: None,
                    ..change.clone()
                };
                current.apply_to(&mut row);
                rows.push(row);
            }
        }
        let (first, cursor) = (changes.len(), change.cursor);
        changes.push(change);
        changes.append(&mut rows);
        // A reader that stops before the last row must get the whole record again.
        let last = changes.len() - 1;
        for earlier in &mut changes[first..last] {
            earlier.cursor = Cursor { lsn: earlier.lsn, ..cursor };
        }
    }
}
