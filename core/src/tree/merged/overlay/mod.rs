//! [`Overlay`]: the entries as they will be once the writes of a round are applied.
//!
//! An entry that the round touches gets a draft. Keys and values are appended to two buffers, so a write allocates
//! nothing, and undoing it only restores a few numbers. The overlay refers to slots of the state, and is therefore valid
//! only while the state stays locked.

mod bypass;
mod elements;
mod order_delta;
mod writes;

use std::cell::{Cell, RefCell};

use hashbrown::HashTable;

use self::bypass::BypassedWrites;
pub(super) use self::elements::FoundElement;
use self::order_delta::OrderDelta;
pub(super) use self::writes::{Savepoint, WriteSize};
use crate::id::Version;
use crate::record::merged::Part;
use crate::tree::store::{KeyParts, KeyTag, MergedKey, PlainValue, State, StoredValue};

/// An overlay that has grown beyond this size releases its memory after the round.
const KEPT_BYTES: usize = 512 * 1024;
/// The most drafts for which a round allocates memory in advance.
const MAX_EXPECTED_DRAFTS: usize = 8_192;

/// A range of one of the overlay's buffers.
#[derive(Clone, Copy, Debug, Default)]
struct Span {
    start: usize,
    end: usize,
}

impl Span {
    fn append(buffer: &mut Vec<u8>, bytes: &[u8]) -> Self {
        buffer.extend_from_slice(bytes);
        Self { start: buffer.len() - bytes.len(), end: buffer.len() }
    }

    fn of(self, buffer: &[u8]) -> &[u8] {
        &buffer[self.start..self.end]
    }
}

/// The contents of an entry after a write.
#[derive(Clone, Copy, Debug)]
struct Written {
    version: Version,
    /// `None` for a deleted plain value.
    value: Option<Span>,
    deadline_ms: Option<u64>,
    /// The value of the write's record. For a hidden entry, it has only the contributions that the write changed.
    record: Option<Span>,
    /// The size of that record, or zero if the write needs none.
    record_bytes: usize,
}

/// An entry that the round may write.
#[derive(Debug)]
struct EntryDraft {
    /// The key of the entry, which ends with the name of an element.
    key: Span,
    name_bytes: usize,
    /// The number of the key's draft.
    owner: usize,
    /// `None` for the plain value.
    part: Option<Part>,
    slot: Option<u32>,
    /// `None` while the entry is as it is stored.
    written: Option<Written>,
    /// The value of `written` before the transaction that wrote last.
    before: Option<Written>,
    /// The sort key of a live element: as it is stored, and as it is now.
    stored_sort_key: Option<u64>,
    sort_key: Option<u64>,
    /// A long name by which the element is ordered among the added ones. It outlives the contributions.
    long_name: Option<Span>,
}

/// The location of a key's data in the state and in the overlay.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyPlace {
    draft: Option<usize>,
    /// The slot of the plain entry.
    pub(super) plain: Option<u32>,
    /// The number of the key in the state's index of merged values.
    merged: Option<u32>,
}

impl KeyPlace {
    #[inline]
    pub(super) fn merged_key(self, state: &State) -> Option<MergedKey<'_>> {
        state.merged_key(self.merged?)
    }
}

/// A key that has a draft, and can therefore be written.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenKey {
    draft: usize,
    pub(super) place: KeyPlace,
}

/// A key that the round may write.
#[derive(Debug)]
struct KeyDraft {
    key: Span,
    place: KeyPlace,
    /// The drafts of the plain entry and of the key's own entry.
    plain: Option<usize>,
    own: Option<usize>,
    deltas: Vec<OrderDelta>,
    /// The number of its entries that are written.
    changes: usize,
    version: Version,
}

/// The unapplied writes of a round. An empty overlay owns no memory.
#[derive(Debug, Default)]
pub(in crate::tree) struct Overlay {
    key_bytes: Vec<u8>,
    value_bytes: Vec<u8>,
    keys: Vec<KeyDraft>,
    entries: Vec<EntryDraft>,
    /// The numbers of drafts, by key and by hidden key.
    key_table: HashTable<(KeyTag, usize)>,
    element_table: HashTable<(KeyTag, usize)>,
    /// Each write of the current transaction, as its draft and the contents that it replaced.
    undo: Vec<(usize, Option<Written>)>,
    size: WriteSize,
    /// The number of keys in the previous round, if that released its memory. Large rounds tend to follow each other.
    expected_drafts: usize,
    /// Reused buffers for a hidden key, and for the entry and the record of an edit.
    hidden_key: RefCell<Vec<u8>>,
    edited: (Vec<u8>, Vec<u8>),
    /// Whether a read has depended on a write that is not applied.
    pub(super) was_read: Cell<bool>,
    /// Whether the current transaction only repeats an earlier write.
    pub(super) is_repetition: bool,
    /// Whether the transactions are parts of batches across trees, which cannot remove anything in steps.
    pub(super) is_across_trees: bool,
    pub(super) bypassed: BypassedWrites,
}

impl Overlay {
    /// Returns an estimate of the memory in use.
    pub(super) fn bytes(&self) -> usize {
        let drafts = size_of_val(&self.keys[..]) + size_of_val(&self.entries[..]);
        drafts + self.key_bytes.len() + self.value_bytes.len()
    }

    /// Empties the overlay for the next round.
    pub(in crate::tree) fn clear(&mut self) {
        let is_large = self.bytes() + self.value_bytes.capacity() + self.undo.capacity() > KEPT_BYTES;
        if is_large || self.expected_drafts > 0 {
            let expected_drafts = if is_large { self.keys.len().min(MAX_EXPECTED_DRAFTS) } else { 0 };
            *self = Self { expected_drafts, ..Self::default() };
            return;
        }
        self.key_bytes.clear();
        self.value_bytes.clear();
        self.keys.clear();
        self.entries.clear();
        self.key_table.clear();
        self.element_table.clear();
        self.bypassed.committed.clear();
        self.begin();
    }

    /// Finds the data of a key.
    pub(super) fn locate(&self, state: &State, key: &[u8]) -> KeyPlace {
        self.locate_tagged(state, KeyTag::of(key), key)
    }

    fn locate_tagged(&self, state: &State, tag: KeyTag, key: &[u8]) -> KeyPlace {
        let is_it =
            |found: &(KeyTag, usize)| found.0 == tag && self.keys[found.1].key.of(&self.key_bytes) == key;
        let Some((_, draft)) = self.key_table.find(tag.hash(), is_it) else {
            return KeyPlace { draft: None, plain: state.slot(tag, key), merged: state.merged_id(tag, key) };
        };
        let place = self.keys[*draft].place;
        if self.is_changed(place) {
            self.was_read.set(true);
        }
        place
    }

    /// Finds the data of a key, and gives the key a draft.
    pub(super) fn open(&mut self, state: &State, key: &[u8]) -> OpenKey {
        let tag = KeyTag::of(key);
        let mut place = self.locate_tagged(state, tag, key);
        if let Some(draft) = place.draft {
            return OpenKey { draft, place };
        }
        if self.keys.is_empty() {
            self.keys.reserve(self.expected_drafts);
            self.entries.reserve(self.expected_drafts);
            self.key_table.reserve(self.expected_drafts, |(tag, _)| tag.hash());
        }
        let (draft, key) = (self.keys.len(), Span::append(&mut self.key_bytes, key));
        place.draft = Some(draft);
        let version = Version::default();
        self.keys.push(KeyDraft {
            key,
            place,
            plain: None,
            own: None,
            deltas: Vec::new(),
            changes: 0,
            version,
        });
        self.key_table.insert_unique(tag.hash(), (tag, draft), |(tag, _)| tag.hash());
        OpenKey { draft, place }
    }

    /// Returns whether the round has written any entry of a key.
    pub(super) fn is_changed(&self, place: KeyPlace) -> bool {
        place.draft.is_some_and(|draft| self.keys[draft].changes > 0)
    }

    /// Returns whether a key has a plain entry in the state or in the overlay. The entry may be deleted or expired.
    pub(super) fn has_plain_entry(&self, open: OpenKey) -> bool {
        open.place.plain.is_some() || self.keys[open.draft].plain.is_some()
    }

    /// Returns the keys that the round has written.
    pub(super) fn changed_keys(&self) -> impl Iterator<Item = (&[u8], KeyPlace)> {
        let changed = self.keys.iter().filter(|draft| draft.changes > 0);
        changed.map(|draft| (draft.key.of(&self.key_bytes), draft.place)).inspect(|_| self.was_read.set(true))
    }

    /// Returns the keys in the range `from..to` that have a draft.
    pub(super) fn open_keys_within(&self, from: &[u8], to: &[u8]) -> Vec<Vec<u8>> {
        let keys = self.keys.iter().map(|draft| draft.key.of(&self.key_bytes));
        keys.filter(|key| (from..to).contains(key)).map(<[u8]>::to_vec).collect()
    }

    /// Returns everything that a key will have.
    pub(super) fn parts<'x>(&'x self, state: &'x State, place: KeyPlace) -> KeyParts<'x> {
        let (draft, merged) = (place.draft.map(|draft| &self.keys[draft]), place.merged_key(state));
        let plain = match draft.and_then(|draft| self.entries[draft.plain?].written) {
            Some(Written { version, value, deadline_ms, .. }) => value.map(|value| PlainValue {
                value: StoredValue::Resident(value.of(&self.value_bytes)),
                version,
                deadline_ms,
            }),
            None => place.plain.and_then(|slot| PlainValue::of(state.entry(slot))),
        };
        let own = match draft.and_then(|draft| draft.own) {
            Some(own) => self.contributions(state, own),
            None => stored_value(state, merged.and_then(|merged| merged.own)),
        };
        let mut counts = merged.as_ref().map_or([0; 5], MergedKey::counts);
        for (part, count) in Part::COLLECTIONS.into_iter().zip(&mut counts) {
            if let Some(delta) = self.delta(place, part) {
                *count = *count + delta.added.len() - delta.hidden.len();
            }
        }
        let version = merged.map(|merged| merged.version).max(draft.map(|draft| draft.version));
        KeyParts::new(plain, own, counts, version.unwrap_or_default())
    }

    /// Returns the contributions in the own entry of a key, if the key certainly has no plain value and no elements.
    pub(super) fn only_own_entry<'x>(&'x self, state: &'x State, open: OpenKey) -> Option<&'x [u8]> {
        let (draft, merged) = (&self.keys[open.draft], open.place.merged_key(state)?);
        if self.has_plain_entry(open)
            || !draft.deltas.is_empty()
            || merged.has_elements()
            || merged.unknown > 0
        {
            return None;
        }
        Some(draft.own.map_or_else(|| stored_value(state, merged.own), |own| self.contributions(state, own)))
    }

    /// Returns the version that the plain entry of a key will have, and the greatest one in its hidden entries.
    pub(super) fn last_versions(&self, state: &State, place: KeyPlace) -> [Option<Version>; 2] {
        let draft = place.draft.map(|draft| &self.keys[draft]);
        let written = draft.and_then(|draft| self.entries[draft.plain?].written).map(|plain| plain.version);
        let hidden = draft.filter(|draft| draft.changes > usize::from(written.is_some()));
        [
            written.or_else(|| place.plain.map(|slot| state.entry(slot).version)),
            hidden
                .map(|draft| draft.version)
                .or_else(|| place.merged_key(state).map(|merged| merged.version)),
        ]
    }

    /// Returns the current contributions of a hidden entry.
    pub(super) fn contributions<'x>(&'x self, state: &'x State, entry: usize) -> &'x [u8] {
        self.contents(state, entry, self.entries[entry].written)
    }

    fn contents<'x>(&'x self, state: &'x State, entry: usize, written: Option<Written>) -> &'x [u8] {
        match written {
            Some(written) => written.value.unwrap_or_default().of(&self.value_bytes),
            None => stored_value(state, self.entries[entry].slot),
        }
    }

    fn delta(&self, place: KeyPlace, part: Part) -> Option<&OrderDelta> {
        self.keys[place.draft?].deltas.iter().find(|delta| delta.part == part)
    }

    fn push_entry(&mut self, owner: usize, key: Span, part: Option<Part>, slot: Option<u32>) -> usize {
        self.entries.push(EntryDraft {
            key,
            name_bytes: 0,
            owner,
            part,
            slot,
            written: None,
            before: None,
            stored_sort_key: None,
            sort_key: None,
            long_name: None,
        });
        self.entries.len() - 1
    }
}

fn stored_value(state: &State, slot: Option<u32>) -> &[u8] {
    slot.and_then(|slot| state.entry(slot).resident()).unwrap_or_default()
}
