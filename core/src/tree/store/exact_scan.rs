//! [`ExactScan`]: reads the entries that a [`State`] had at one moment, a few per lock, while writes continue.
//!
//! The first change to a key ahead of the scan saves the old entry, or the fact that there was none. Suppose that the
//! scan has reached `m` when a batch changes `a` and `z`. It has already read the old `a`, and later reads the saved `z`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::State;
use super::entry::{Data, Entry};
use super::values::{FileTable, StoredValue};
use crate::id::{Lsn, Version};
use crate::record::Interest;

/// The memory that a saved key occupies in addition to its bytes. Each entry also counts as this much work.
const OVERHEAD_BYTES: usize = 96;

/// A copy of an entry.
#[derive(Debug)]
struct SavedEntry {
    version: Version,
    lsn: Lsn,
    value_bytes: usize,
    flags: u8,
    /// The key, the value and the deadline, as in a cell.
    data: Vec<u8>,
    /// The file that holds the value, if any. The state may drop it before the scan arrives.
    files: Option<Box<FileTable>>,
}

impl SavedEntry {
    fn of(entry: Entry<'_>) -> Self {
        let (value, deadline) = (entry.contents(), entry.deadline_ms().map(u64::to_le_bytes));
        let data = [entry.key(), value, deadline.as_slice().as_flattened()].concat();
        let mut files: Option<Box<FileTable>> = None;
        if let Some(StoredValue::OnDisk(value)) = entry.value() {
            files.get_or_insert_default().insert(value.file.clone());
        }
        Self {
            version: entry.version,
            lsn: entry.lsn,
            value_bytes: value.len(),
            flags: entry.flags,
            data,
            files,
        }
    }

    fn entry(&self, key_bytes: usize) -> Entry<'_> {
        let Self { version, lsn, value_bytes, flags, .. } = *self;
        let bytes = &self.data[..];
        let data = self.files.as_deref().map_or(Data::Own(bytes), |files| Data::Referenced { bytes, files });
        Entry { version, lsn, data, key_bytes, value_bytes, flags }
    }
}

fn saved_size(key: &[u8], entry: Option<&SavedEntry>) -> usize {
    OVERHEAD_BYTES
        + key.len()
        + entry.map_or(0, |entry| entry.data.len() + entry.files.as_ref().map_or(0, |_| 2 * OVERHEAD_BYTES))
}

/// The outcome of one step of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree) enum ScanStatus {
    Unfinished,
    Finished,
    /// The saved entries exceeded their limit and were discarded, so the scan cannot continue.
    Overrun,
}

#[derive(Debug)]
struct ScanProgress {
    interest: Interest,
    status: ScanStatus,
    /// The last key that the scan has passed.
    after: Option<Vec<u8>>,
    /// The keys after it that have changed, each with its entry at the start of the scan.
    saved: BTreeMap<Box<[u8]>, Option<SavedEntry>>,
    saved_bytes: usize,
    max_saved_bytes: usize,
}

impl ScanProgress {
    fn save(&mut self, key: &[u8], old: Option<Entry<'_>>) {
        let is_ahead =
            self.status == ScanStatus::Unfinished && self.after.as_deref().is_none_or(|after| key > after);
        if !is_ahead || !self.interest.contains(key) || self.saved.contains_key(key) {
            return;
        }
        let old = old.map(SavedEntry::of);
        self.saved_bytes += saved_size(key, old.as_ref());
        self.saved.insert(key.into(), old);
        if self.saved_bytes > self.max_saved_bytes {
            (self.status, self.saved, self.saved_bytes) = (ScanStatus::Overrun, BTreeMap::new(), 0);
        }
    }

    /// Passes the lower of `current` and the first saved key. Returns the work done, and whether `current` was passed.
    fn pass(&mut self, current: Option<Entry<'_>>, visit: &mut dyn FnMut(Entry<'_>)) -> (usize, bool) {
        let current_key = current.map(|entry| entry.key());
        let first =
            self.saved.first_entry().filter(|first| current_key.is_none_or(|key| first.key()[..] <= *key));
        let after = self.after.get_or_insert_default();
        after.clear();
        if let Some(first) = first {
            let (key, old) = first.remove_entry();
            let size = saved_size(&key, old.as_ref());
            self.saved_bytes -= size;
            after.extend_from_slice(&key);
            if let Some(old) = old {
                visit(old.entry(key.len()));
            }
            return (size, current_key == Some(&key[..]));
        }
        let Some(entry) = current else { return (0, true) };
        after.extend_from_slice(entry.key());
        if self.interest.contains(entry.key()) {
            visit(entry);
        }
        (OVERHEAD_BYTES + entry.bytes(), true)
    }
}

/// A scan in key order. Dropping it frees its saved entries.
#[derive(Clone, Debug)]
pub(in crate::tree) struct ExactScan(Arc<Mutex<ScanProgress>>);

impl ExactScan {
    /// Returns the memory that the saved entries occupy.
    pub(in crate::tree) fn saved_bytes(&self) -> usize {
        self.0.lock().saved_bytes
    }

    /// Changes the size of the saved entries at which the scan is given up.
    pub(in crate::tree) fn set_max_saved_bytes(&self, bytes: usize) {
        self.0.lock().max_saved_bytes = bytes;
    }
}

/// The scans of a state.
#[derive(Debug, Default)]
pub(super) struct ExactScans(Mutex<Vec<Weak<Mutex<ScanProgress>>>>);

impl ExactScans {
    pub(super) fn is_empty(&mut self) -> bool {
        self.0.get_mut().is_empty()
    }

    /// Call this before a key changes. `old` is its entry, if it has one.
    pub(super) fn before_change(&self, key: &[u8], old: Option<Entry<'_>>) {
        self.0.lock().retain(|scan| scan.upgrade().map(|scan| scan.lock().save(key, old)).is_some());
    }

    pub(super) fn begin(&self, interest: &Interest, max_saved_bytes: usize) -> ExactScan {
        let progress = Arc::new(Mutex::new(ScanProgress {
            interest: interest.clone(),
            status: ScanStatus::Unfinished,
            after: None,
            saved: BTreeMap::new(),
            saved_bytes: 0,
            max_saved_bytes,
        }));
        let mut scans = self.0.lock();
        scans.retain(|scan| scan.strong_count() > 0);
        scans.push(Arc::downgrade(&progress));
        ExactScan(progress)
    }
}

impl State {
    /// Visits the next entries of a scan, and stops after about `most` bytes.
    pub(in crate::tree) fn continue_exact_scan(
        &self,
        scan: &ExactScan,
        most: usize,
        visit: &mut dyn FnMut(Entry<'_>),
    ) -> ScanStatus {
        let mut progress = scan.0.lock();
        if progress.status != ScanStatus::Unfinished {
            return progress.status;
        }
        let (start, most, mut work) = (progress.after.clone(), most.max(1), 0);
        self.walk(
            |key| start.as_deref().is_some_and(|start| key <= start),
            |entry| {
                // Saved keys that have lost their entry come first.
                while work < most {
                    let (done, is_passed) = progress.pass(Some(entry), visit);
                    work += done;
                    if is_passed {
                        return true;
                    }
                }
                false
            },
        );
        while work < most && !progress.saved.is_empty() {
            work += progress.pass(None, visit).0;
        }
        if work < most {
            progress.status = ScanStatus::Finished;
        }
        progress.status
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Hlc, OriginTag};
    use crate::random::Random;
    use crate::tree::store::{EntryImage, NewEntry};

    /// Sets, deletes or removes a random key.
    fn change(state: &mut State, random: &Random) {
        let (key, number) = (format!("key {:02}", random.below(40)), random.next_u64());
        let (version, value) =
            (Version { hlc: Hlc::new(number), origin: OriginTag::new(1) }, number.to_le_bytes());
        if random.chance(0.3) {
            state.remove_entry(key.as_bytes());
            return;
        }
        let (value, deadline) =
            (random.chance(0.7).then_some(&value[..]), random.chance(0.3).then_some(number));
        state.overwrite(&NewEntry::new(key.as_bytes(), value, deadline, version, Lsn::new(number % 1_000)));
    }

    #[test]
    fn a_scan_returns_the_entries_of_its_start_whatever_changes_between_its_steps() {
        for seed in 0..200 {
            let (random, mut state) = (Random::from_seed(seed), State::new(OriginTag::new(1), 1));
            (0..random.below(60)).for_each(|_| change(&mut state, &random));
            let interest =
                if seed % 4 == 0 { Interest::new(["key 1", "key 3"]).unwrap() } else { Interest::all() };
            let (mut expected, mut found) = (state.export(None, usize::MAX), Vec::new());
            expected.retain(|image| interest.contains(&image.key));
            let scan = state.begin_exact_scan(&interest, usize::MAX);
            let mut visit = |entry: Entry<'_>| found.push(EntryImage::of(entry));
            while state.continue_exact_scan(&scan, 300, &mut visit) == ScanStatus::Unfinished {
                (0..random.below(12)).for_each(|_| change(&mut state, &random));
            }
            assert_eq!((found, scan.saved_bytes()), (expected, 0), "seed {seed}");
        }
    }
}
