//! [`Entries`]: the entries of a state, indexed by slot.
//!
//! Memory limits the size of a tree, so the overhead per key is small: a 24-byte slot, and the slot number in front of
//! the key and value. All data is stored in chunks and pages that never move. Growing by copying into a larger buffer
//! would block all readers and writers, and would need memory for both buffers.

use parking_lot::Mutex;

use super::cells::Cells;
use super::entry::{Data, Entry, GONE, LIVE, NewEntry, PACKED, REFERENCE, deadline_bytes, is_reference};
use super::exact_scan::ExactScans;
use super::packed_rows::{PackedRow, PackedRows};
use super::slots::{Shape, Slot, Slots};
use super::state::dead_ranges::DeadKeys;
use super::values::ValueIndex;
use crate::id::{OriginTag, Version};

impl Slot {
    fn flags(self) -> u8 {
        self.shape.flags
    }

    fn key_bytes(self) -> usize {
        self.shape.key_bytes.into()
    }

    fn value_bytes(self) -> usize {
        self.shape.value_bytes as usize
    }

    /// The combined size of key, value and deadline.
    fn bytes(self) -> usize {
        self.key_bytes() + self.value_bytes() + deadline_bytes(self.flags())
    }

    fn is_packed(self) -> bool {
        self.flags() & PACKED != 0
    }

    /// Whether it has bytes of its own.
    fn has_cell(self) -> bool {
        !self.is_packed() && self.key_bytes() > 0
    }
}

/// The rows of a snapshot chunk that have not been moved into cells yet. They occupy consecutive slots.
#[derive(Debug)]
struct Run {
    first: usize,
    rows: PackedRows,
    /// Where the key and the value of each row begin.
    places: Vec<(u32, u32)>,
}

/// The winning write of each key, by slot.
#[derive(Debug, Default)]
pub(super) struct Entries {
    slots: Slots,
    cells: Cells,
    /// The known origins. There are few, so a slot stores only an index into this list.
    origins: Vec<OriginTag>,
    packed: Vec<Run>,
    /// The number of leading runs that have been moved into cells.
    unpacked: usize,
    /// The scans that need the entries from before a change.
    pub(super) scans: ExactScans,
    /// Scans add to it, and every write corrects it.
    pub(super) dead: Mutex<DeadKeys>,
    /// `None` if all values stay in memory.
    pub(super) values: Option<Box<ValueIndex>>,
}

impl Entries {
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    #[cfg(test)]
    pub(super) fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        (0..self.len()).map(|slot| self.get(slot))
    }

    pub(super) fn last(&self) -> Option<Entry<'_>> {
        self.len().checked_sub(1).map(|last| self.get(last))
    }

    pub(super) fn get(&self, slot: usize) -> Entry<'_> {
        let found = self.slots.get(slot);
        Entry {
            version: self.version_of(found),
            lsn: found.lsn,
            data: self.data(slot, found),
            key_bytes: found.key_bytes(),
            value_bytes: found.value_bytes(),
            flags: found.flags() & !PACKED,
        }
    }

    pub(super) fn version(&self, slot: usize) -> Version {
        self.version_of(self.slots.get(slot))
    }

    pub(super) fn key_bytes(&self, slot: usize) -> usize {
        self.slots.get(slot).key_bytes()
    }

    /// Returns the length of a value that is in a cell and has no deadline, without reading the cell.
    pub(super) fn simple_value_bytes(&self, slot: usize) -> Option<usize> {
        Some(self.slots.get(slot)).filter(|found| found.flags() == LIVE).map(Slot::value_bytes)
    }

    pub(super) fn key(&self, slot: usize) -> &[u8] {
        let found = self.slots.get(slot);
        match self.data(slot, found) {
            Data::Own(bytes) | Data::Referenced { bytes, .. } => &bytes[..found.key_bytes()],
            Data::Packed { rows, key_at, .. } => &rows.keys()[key_at..][..found.key_bytes()],
        }
    }

    fn version_of(&self, slot: Slot) -> Version {
        Version { hlc: slot.hlc, origin: self.origins[usize::from(slot.shape.origin)] }
    }

    #[inline]
    fn data(&self, slot: usize, found: Slot) -> Data<'_> {
        if found.is_packed() {
            let Run { first, rows, places } = &self.packed[found.place as usize];
            let (key_at, value_at) = places[slot - first];
            return Data::Packed { rows, key_at: key_at as usize, value_at: value_at as usize };
        }
        let bytes = if found.has_cell() { self.cells.get(found.place, found.bytes()) } else { &[] };
        match &self.values {
            Some(values) if is_reference(found.flags()) => Data::Referenced { bytes, files: &values.files },
            _ => Data::Own(bytes),
        }
    }

    fn origin(&mut self, origin: OriginTag) -> u16 {
        let known = self.origins.iter().position(|known| *known == origin).unwrap_or_else(|| {
            self.origins.push(origin);
            self.origins.len() - 1
        });
        u16::try_from(known).expect("a tree has few origins")
    }

    /// Replaces the entry in a slot.
    pub(super) fn set(&mut self, slot: usize, new: &NewEntry<'_>) {
        self.write(slot, new, new.flags());
    }

    /// Tells the scans that a slot is about to get the entry of `key`. Reaped and new slots have no entry.
    #[cold]
    fn tell_scans(&self, slot: usize, key: &[u8]) {
        let old = self.slots.get(slot);
        let has_entry = old.key_bytes() > 0 && !self.get(slot).is_gone();
        if !key.is_empty() {
            self.scans.before_change(key, has_entry.then(|| self.get(slot)));
        }
    }

    fn write(&mut self, slot: usize, new: &NewEntry<'_>, flags: u8) {
        if !self.scans.is_empty() {
            self.tell_scans(slot, new.key);
        }
        let dead = self.dead.get_mut();
        if !dead.is_empty() {
            dead.before_write(new.key, flags & LIVE != 0);
        }
        if self.values.is_some() {
            self.store_tracked(slot, new, flags);
        } else {
            self.store(slot, new, flags);
        }
    }

    /// Replaces a value or its reference with `contents`, which stand for the same value.
    pub(super) fn exchange(&mut self, slot: usize, contents: &[u8], is_reference: bool) {
        let old = self.get(slot);
        let key = old.key().to_vec();
        let new = NewEntry::new(&key, Some(contents), old.deadline_ms(), old.version, old.lsn);
        self.store_tracked(slot, &new, new.flags() | if is_reference { REFERENCE } else { 0 });
    }

    fn store_tracked(&mut self, slot: usize, new: &NewEntry<'_>, flags: u8) {
        // A new slot has no origin yet, so it cannot be read as an entry.
        let old = self
            .values
            .as_ref()
            .filter(|_| self.key_bytes(slot) > 0)
            .map(|values| values.classify(self.get(slot)));
        if let Some((values, old)) = self.values.as_mut().zip(old) {
            values.remove(old);
        }
        self.store(slot, new, flags);
        self.track(slot);
    }

    fn track(&mut self, slot: usize) {
        let new = self.values.as_ref().map(|values| values.classify(self.get(slot)));
        if let Some((values, new)) = self.values.as_mut().zip(new) {
            values.add(u32::try_from(slot).expect("slots are counted in 32 bits"), new);
        }
    }

    fn store(&mut self, slot: usize, new: &NewEntry<'_>, flags: u8) {
        let (old, origin) = (self.slots.get(slot), self.origin(new.version.origin));
        let deadline = new.deadline_ms.map(u64::to_le_bytes);
        let parts =
            [new.key, new.value.unwrap_or_default(), deadline.as_ref().map_or(&[], |bytes| &bytes[..])];
        let value_bytes = u32::try_from(parts[1].len()).expect("values are at most 16 MiB");
        let key_bytes = u16::try_from(new.key.len()).expect("keys are at most 4 KiB");
        let shape = Shape { value_bytes, key_bytes, flags, origin };
        let mut fresh = Slot { hlc: new.version.hlc, lsn: new.lsn, place: old.place, shape };
        if old.has_cell() && fresh.has_cell() && Cells::are_alike(old.bytes(), fresh.bytes()) {
            self.cells.set(old.place, parts);
        } else {
            self.free(old);
            if fresh.has_cell() {
                let owner = u32::try_from(slot).expect("slots are counted in 32 bits");
                fresh.place = self.cells.put(owner, parts);
            }
        }
        self.slots.set(slot, fresh);
    }

    /// Frees the cell of a slot. The caller must then overwrite or remove the slot.
    fn free(&mut self, old: Slot) {
        if old.has_cell()
            && let Some(moved) = self.cells.remove(old.place, old.bytes())
        {
            self.slots.set_place(moved as usize, old.place);
        }
    }

    /// Marks an entry as reaped, which hides it. The key is kept, because the key index still refers to it.
    pub(super) fn leave(&mut self, slot: usize) {
        let Entry { version, lsn, .. } = self.get(slot);
        let key = self.key(slot).to_vec();
        self.write(slot, &NewEntry::new(&key, None, None, version, lsn), GONE);
    }

    /// Clears a slot completely, once the key index has stopped referring to it.
    pub(super) fn vacate(&mut self, slot: usize) {
        let Entry { version, lsn, .. } = self.get(slot);
        self.write(slot, &NewEntry::new(&[], None, None, version, lsn), GONE);
    }

    pub(super) fn push(&mut self, new: &NewEntry<'_>) {
        let slot = self.len();
        self.slots.push(Slot::default());
        self.set(slot, new);
    }

    /// Removes the last entry.
    pub(super) fn pop(&mut self) {
        if let Some(last) = self.slots.pop() {
            self.free(last);
        }
    }

    /// Adds the rows of a snapshot chunk. They stay in the chunk until [`unpack_some`](Self::unpack_some) moves them.
    pub(super) fn append(&mut self, rows: PackedRows, places: &[PackedRow]) {
        debug_assert!(self.dead.get_mut().is_empty(), "rows are appended before the first scan");
        let (first, run) = (self.len(), u32::try_from(self.packed.len()).expect("a chunk has many rows"));
        for row in places {
            let (flags, origin) = (row.flags | PACKED, self.origin(row.version.origin));
            let shape = Shape { value_bytes: row.value_bytes, key_bytes: row.key_bytes, flags, origin };
            self.slots.push(Slot { hlc: row.version.hlc, lsn: row.lsn, place: run, shape });
        }
        let places = places.iter().map(|row| (row.key_at, row.value_at)).collect();
        self.packed.push(Run { first, rows, places });
        // Spilling a value must free its memory, which a chunk would keep.
        if self.values.is_some() {
            self.unpack_some(first, usize::MAX);
            (first..self.len()).for_each(|slot| self.track(slot));
        }
    }

    /// Moves about `most` bytes of snapshot rows into cells, starting at slot `from`. Returns the slot at which to
    /// resume.
    pub(super) fn unpack_some(&mut self, from: usize, most: usize) -> Option<usize> {
        if self.packed.is_empty() {
            return None;
        }
        let (mut at, end, mut bytes) = (from, self.len(), 0);
        while at < end && bytes < most {
            let found = self.slots.get(at);
            if found.is_packed() {
                self.unpack(at, found);
            }
            bytes += found.bytes();
            at += 1;
        }
        while let Some(run) =
            self.packed.get_mut(self.unpacked).filter(|run| run.first + run.places.len() <= at)
        {
            (run.rows, run.places) = (PackedRows::default(), Vec::new());
            self.unpacked += 1;
        }
        if at < end {
            return Some(at);
        }
        (self.packed, self.unpacked) = (Vec::new(), 0);
        None
    }

    fn unpack(&mut self, at: usize, found: Slot) {
        let Run { first, rows, places } = &self.packed[found.place as usize];
        let ((key_at, value_at), flags) = (places[at - first], found.flags() & !PACKED);
        let (key_at, deadline_bytes) = (key_at as usize, deadline_bytes(flags));
        let key = &rows.keys()[key_at..][..found.key_bytes()];
        // Reading the first value decompresses the whole run.
        let value = if found.value_bytes() == 0 {
            &[]
        } else {
            &rows.values()[value_at as usize..][..found.value_bytes()]
        };
        let deadline = &rows.keys()[key_at - deadline_bytes..key_at];
        let owner = u32::try_from(at).expect("slots are counted in 32 bits");
        let place = self.cells.put(owner, [key, value, deadline]);
        self.slots.set(at, Slot { place, shape: Shape { flags, ..found.shape }, ..found });
    }

    /// Returns the number of entries that are still in snapshot chunks.
    #[cfg(test)]
    pub(super) fn packed(&self) -> usize {
        (0..self.len()).filter(|slot| self.slots.get(*slot).is_packed()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Hlc, Lsn};
    use crate::random::Random;

    type Written = (Vec<u8>, Option<Vec<u8>>, Option<u64>, Version, Lsn);

    fn new((key, value, deadline_ms, version, lsn): &Written) -> NewEntry<'_> {
        NewEntry::new(key, value.as_deref(), *deadline_ms, *version, *lsn)
    }

    fn check(entries: &Entries, model: &[Option<Written>], context: &str) {
        assert_eq!(entries.len(), model.len(), "{context}");
        for (entry, written) in entries.iter().zip(model) {
            let Some(written) = written else {
                assert!(entry.is_vacant() && !entry.is_live(), "{context}");
                continue;
            };
            let new = new(written);
            assert_eq!(entry.key(), new.key, "{context}");
            assert_eq!((entry.resident(), entry.deadline_ms()), (new.value, new.deadline_ms), "{context}");
            assert_eq!((entry.version, entry.lsn), (new.version, new.lsn), "{context}");
            assert_eq!(
                entry.bytes(),
                new.key.len() + new.value.map_or(0, <[u8]>::len) + new.deadline_ms.map_or(0, |_| 8)
            );
        }
    }

    #[test]
    fn entries_are_what_was_written_last_whatever_is_pushed_set_and_taken_out() {
        for seed in 0..20 {
            let (random, mut entries, mut model) = (Random::from_seed(seed), Entries::default(), Vec::new());
            for step in 0..3_000_u64 {
                let key = vec![(step % 250) as u8; 1 + random.below(40) as usize];
                let value = random
                    .chance(0.8)
                    .then(|| vec![b'v'; random.below(if random.chance(0.1) { 8_000 } else { 90 }) as usize]);
                let deadline_ms = value.as_ref().filter(|_| random.chance(0.3)).map(|_| step);
                let version = Version { hlc: Hlc::new(step), origin: OriginTag::new(random.below(70)) };
                let written = (key, value, deadline_ms, version, Lsn::new(step * 3));
                let slot = random.below(model.len() as u64 + 1) as usize;
                match random.below(10) {
                    0 if slot < model.len() => {
                        entries.leave(slot);
                        entries.vacate(slot);
                        model[slot] = None;
                    }
                    1 => {
                        entries.pop();
                        model.pop();
                    }
                    2..6 if slot < model.len() => {
                        entries.set(slot, &new(&written));
                        model[slot] = Some(written);
                    }
                    _ => {
                        entries.push(&new(&written));
                        model.push(Some(written));
                    }
                }
                if step % 101 == 0 {
                    check(&entries, &model, &format!("seed {seed}, step {step}"));
                }
            }
            while model.pop().is_some() {
                entries.pop();
            }
            assert_eq!(entries.len(), 0);
        }
    }

    #[test]
    fn a_reference_fits_the_four_flag_bits_of_a_slot_and_is_not_taken_for_a_reaped_entry() {
        let mut entries = Entries::default();
        entries.push(&NewEntry::new(b"key", Some(&[7; 5_000]), Some(3), Version::default(), Lsn::new(4)));
        let reference = crate::tree::store::ValueReference { file: 1, offset: 22, length: 5_000, digest: 9 };
        entries.exchange(0, &reference.encode(), true);
        let (entry, shape) = (entries.get(0), entries.slots.get(0).shape);
        assert!(shape.flags < 1 << 4 && shape.value_bytes == 28, "{shape:?}");
        assert!(entry.is_live() && !entry.is_gone());
        assert_eq!((entry.deadline_ms(), entry.bytes(), entry.resident_bytes()), (Some(3), 5_011, 39));
    }

    #[test]
    fn what_is_left_keeps_its_key_alone() {
        let (mut entries, version) =
            (Entries::default(), Version { hlc: Hlc::new(1), origin: OriginTag::new(2) });
        entries.push(&NewEntry::new(b"key", Some(b"value"), Some(3), version, Lsn::new(4)));
        entries.leave(0);
        let left = entries.get(0);
        assert!(left.is_gone() && !left.is_vacant() && !left.is_live());
        assert_eq!(
            (left.key(), left.resident(), left.deadline_ms(), left.bytes()),
            (&b"key"[..], None, None, 3)
        );
        entries.vacate(0);
        assert!(entries.get(0).is_vacant());
    }
}
