//! Writing to an [`Overlay`], undoing writes, and turning the writes of a transaction into records.

use super::{OpenKey, Overlay, Span, Written};
use crate::contract::stream_keys::is_stream_key;
use crate::id::Version;
use crate::record::merged::{Contribution, FORMAT_VERSION, HiddenKey, Part, discards, is_merged_key, join};
use crate::record::{Kind, RecordView};
use crate::tree::merged::edit::Edit;
use crate::tree::store::State;

/// The size of a transaction's records.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::tree::merged) struct WriteSize {
    pub(in crate::tree::merged) bytes: usize,
    pub(in crate::tree::merged) records: usize,
}

/// A point within a transaction to which it can be rolled back.
#[derive(Clone, Copy, Debug)]
pub(in crate::tree::merged) struct Savepoint {
    writes: usize,
    value_bytes: usize,
    size: WriteSize,
}

impl Overlay {
    /// Starts a transaction. Earlier writes can no longer be undone.
    pub(in crate::tree::merged) fn begin(&mut self) -> Savepoint {
        self.undo.clear();
        self.is_repetition = false;
        self.bypassed.current = None;
        self.size = WriteSize::default();
        self.savepoint()
    }

    pub(in crate::tree::merged) fn savepoint(&self) -> Savepoint {
        Savepoint { writes: self.undo.len(), value_bytes: self.value_bytes.len(), size: self.size }
    }

    pub(in crate::tree::merged) fn roll_back(&mut self, state: &State, to: Savepoint) {
        while self.undo.len() > to.writes
            && let Some((entry, replaced)) = self.undo.pop()
        {
            self.assign(state, entry, replaced);
        }
        self.value_bytes.truncate(to.value_bytes);
        self.size = to.size;
    }

    /// Returns the size of the current transaction.
    pub(in crate::tree::merged) fn size(&self) -> WriteSize {
        self.size
    }

    /// Returns the records of the current transaction: one for each entry, however often it was written.
    pub(in crate::tree::merged) fn records(&self) -> impl Iterator<Item = RecordView<'_>> {
        self.undo.iter().filter_map(|(entry, replaced)| {
            let draft = &self.entries[*entry];
            let written = draft.written?;
            let is_first_write = replaced.is_none_or(|replaced| replaced.version != written.version);
            let value = written.record.map(|record| record.of(&self.value_bytes));
            let record = RecordView::unplaced(draft.key.of(&self.key_bytes), value, written.deadline_ms);
            (is_first_write && written.record_bytes > 0).then_some(record)
        })
    }

    /// Sets or deletes the plain value of a key. Returns the size of the record.
    pub(in crate::tree::merged) fn write_plain(
        &mut self,
        state: &State,
        open: OpenKey,
        version: Version,
        (value, deadline_ms): (Option<&[u8]>, Option<u64>),
    ) -> usize {
        let key = self.keys[open.draft].key.of(&self.key_bytes);
        let record_bytes = RecordView::unplaced(key, value, deadline_ms).record_bytes();
        let value = value.map(|value| Span::append(&mut self.value_bytes, value));
        let entry = self.plain_entry(open);
        self.write(state, entry, Written { version, value, deadline_ms, record: value, record_bytes });
        record_bytes
    }

    /// Shows the plain value of a key as deleted, by a record that the caller writes.
    pub(in crate::tree::merged) fn hide_plain(&mut self, state: &State, open: OpenKey, version: Version) {
        let entry = self.plain_entry(open);
        self.write(
            state,
            entry,
            Written { version, value: None, deadline_ms: None, record: None, record_bytes: 0 },
        );
    }

    /// Shows the effect of a record on the plain value of its key.
    pub(in crate::tree::merged) fn apply_discards(
        &mut self,
        state: &State,
        open: OpenKey,
        version: Version,
        record: &[u8],
    ) {
        if let Some(discarded) = discards(record).map(|discard| discard.version()).max()
            && self.parts(state, open.place).plain.is_some_and(|plain| plain.version <= discarded)
        {
            self.hide_plain(state, open, version);
        }
    }

    fn plain_entry(&mut self, open: OpenKey) -> usize {
        self.keys[open.draft].plain.unwrap_or_else(|| {
            let entry = self.push_entry(open.draft, self.keys[open.draft].key, None, open.place.plain);
            self.keys[open.draft].plain = Some(entry);
            entry
        })
    }

    /// Changes the contributions of a hidden entry. Returns the length of its key and the size of its record.
    pub(in crate::tree::merged) fn edit(
        &mut self,
        state: &State,
        entry: usize,
        edit: Edit<'_>,
    ) -> (usize, usize) {
        let (mut value, mut record) = std::mem::take(&mut self.edited);
        let (draft, version) = (&self.entries[entry], edit.version);
        let current = self.contributions(state, entry);
        let is_rewrite = draft.written.is_some_and(|written| written.version == version);
        let before = if is_rewrite { self.contents(state, entry, draft.before) } else { current };
        edit.apply(current, before, &mut value, &mut record);
        let key = draft.key.of(&self.key_bytes);
        // A list without contributions has only its version byte.
        let record_bytes =
            if record.len() > 1 { RecordView::unplaced(key, Some(&record), None).record_bytes() } else { 0 };
        let key_bytes = key.len();
        if record_bytes > 0 || is_rewrite {
            let value_span = Some(Span::append(&mut self.value_bytes, &value));
            let record =
                if record == value { value_span } else { Some(Span::append(&mut self.value_bytes, &record)) };
            self.write(
                state,
                entry,
                Written { version, value: value_span, deadline_ms: None, record, record_bytes },
            );
        }
        self.edited = (value, record);
        (key_bytes, record_bytes)
    }

    /// Replaces the only contribution of a hidden entry, in the transaction's first write of that entry. Returns the
    /// size of the record.
    pub(in crate::tree::merged) fn replace_only_contribution(
        &mut self,
        state: &State,
        entry: usize,
        new: &Contribution<'_>,
    ) -> usize {
        let start = self.value_bytes.len();
        self.value_bytes.push(FORMAT_VERSION);
        new.encode(&mut self.value_bytes);
        let value = Some(Span { start, end: self.value_bytes.len() });
        let key = self.entries[entry].key.of(&self.key_bytes);
        let record_bytes = RecordView::unplaced(key, Some(&self.value_bytes[start..]), None).record_bytes();
        self.write(
            state,
            entry,
            Written { version: new.version(), value, deadline_ms: None, record: value, record_bytes },
        );
        record_bytes
    }

    /// Joins a record into a hidden entry. It must be the transaction's only write of that entry.
    pub(in crate::tree::merged) fn write_record(
        &mut self,
        state: &State,
        entry: usize,
        version: Version,
        record: &[u8],
    ) {
        let (key, mut joined) = (self.entries[entry].key.of(&self.key_bytes), Vec::new());
        let record_bytes = RecordView::unplaced(key, Some(record), None).record_bytes();
        join(self.contributions(state, entry), record, &mut joined);
        let [value, record] =
            [&joined[..], record].map(|bytes| Some(Span::append(&mut self.value_bytes, bytes)));
        self.write(state, entry, Written { version, value, deadline_ms: None, record, record_bytes });
    }

    /// Deletes the plain values in a range. The caller writes one record for the whole range.
    pub(in crate::tree::merged) fn delete_plain_range(
        &mut self,
        state: &State,
        from: &[u8],
        to: &[u8],
        version: Version,
    ) {
        state.walk(
            |key| key < from,
            |entry| {
                let is_inside = entry.key() < to;
                if is_inside && entry.is_live() {
                    self.open(state, entry.key());
                }
                is_inside
            },
        );
        for draft in 0..self.keys.len() {
            let (key, place) = (self.keys[draft].key.of(&self.key_bytes), self.keys[draft].place);
            if from <= key && key < to {
                self.hide_plain(state, OpenKey { draft, place }, version);
            }
        }
    }

    /// Shows the effect of a local record that was not written through this overlay.
    pub(in crate::tree::merged) fn absorb(
        &mut self,
        state: &State,
        record: &RecordView<'_>,
        version: Version,
    ) {
        if is_stream_key(record.key) && !is_merged_key(record.key) {
            return;
        }
        if let Some(hidden) = HiddenKey::parse(record.key) {
            let open = self.open(state, &hidden.key);
            let (entry, mut joined) = (self.hidden_entry(state, open, hidden.part, hidden.name), Vec::new());
            join(self.contributions(state, entry), record.value, &mut joined);
            let value = Some(Span::append(&mut self.value_bytes, &joined));
            self.write(
                state,
                entry,
                Written { version, value, deadline_ms: None, record: None, record_bytes: 0 },
            );
            self.apply_discards(state, open, version, record.value);
        } else if let Some(to) = record.end_key {
            self.delete_plain_range(state, record.key, to, version);
        } else {
            let (open, value) =
                (self.open(state, record.key), (record.kind == Kind::Set).then_some(record.value));
            self.write_plain(state, open, version, (value, record.deadline_ms));
        }
        self.begin();
    }

    fn write(&mut self, state: &State, entry: usize, written: Written) {
        let draft = &mut self.entries[entry];
        let replaced = draft.written;
        // A second write of the same transaction replaces the record of the first.
        let folded = replaced.filter(|replaced| replaced.version == written.version);
        if folded.is_none() {
            draft.before = replaced;
        }
        let folded_bytes = folded.map_or(0, |folded| folded.record_bytes);
        self.size.bytes = (self.size.bytes + written.record_bytes).saturating_sub(folded_bytes);
        self.size.records = (self.size.records + usize::from(written.record_bytes > 0))
            .saturating_sub(usize::from(folded_bytes > 0));
        self.keys[draft.owner].version = written.version;
        self.undo.push((entry, replaced));
        self.assign(state, entry, Some(written));
    }

    fn assign(&mut self, state: &State, entry: usize, written: Option<Written>) {
        let draft = &mut self.entries[entry];
        let was_written = std::mem::replace(&mut draft.written, written).is_some();
        let changes = &mut self.keys[draft.owner].changes;
        *changes = *changes + usize::from(written.is_some()) - usize::from(was_written);
        if let Some(part) = draft.part.filter(|part| *part != Part::Own) {
            self.reorder(state, entry, part);
        }
    }
}
