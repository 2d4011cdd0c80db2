//! Removes tombstones, expired entries and deleted ranges from a [`State`], a few entries under one lock.
//!
//! The slot of a removed entry stays in the order of keys, invisible, until the next sweep; then it is used again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::State;
use crate::id::{Hlc, Lsn};
use crate::tree::lifecycle::reaping::Graves;
use crate::tree::store::entry::NewEntry;
use crate::tree::store::key_table::KeyTag;
use crate::tree::store::reap_guard::ReapGuard;

/// A sweep is worth its while when one entry of so many is gone.
const SWEPT_SHARE: usize = 16;

/// Slots of reaped entries that are not free yet, and the readers that reaping must not overtake.
#[derive(Debug, Default)]
pub(super) struct ReapedSlots {
    /// Slots that the order of keys still knows.
    gone: Vec<u32>,
    /// Slots that nothing knows any more.
    vacant: BTreeSet<u32>,
    /// How many of those that are gone, the first ones, a sweep passes over now.
    swept: usize,
    /// Which part of the table gives memory back next, at the end of a sweep.
    shrinking: usize,
    readings: Arc<()>,
    /// Behind every record of the log whose entry may have been taken out.
    forgotten: Lsn,
}

impl ReapedSlots {
    pub(super) fn len(&self) -> usize {
        self.gone.len() + self.vacant.len()
    }
}

impl State {
    /// Protects a reader that walks through the entries while groups are applied in between: nothing newer is reaped
    /// until it is dropped. Take it under the same lock as the positions that the walk begins with.
    pub(in crate::tree) fn begin_reading(&self) -> ReapGuard {
        ReapGuard::new(&self.leavings.readings)
    }

    /// Notes that any record below the end of the log may have lost its entry: what was reaped before the tree was opened is
    /// not known.
    pub(in crate::tree) fn begin_anew(&mut self) {
        self.leavings.forgotten = self.next_lsn;
    }

    /// Whether every key that a record of the log set or deleted from a position on still has its entry.
    pub(in crate::tree) fn remembers(&self, since: Lsn) -> bool {
        since >= self.leavings.forgotten
    }

    /// Whether a reader walks through the entries.
    pub(in crate::tree) fn is_read(&self) -> bool {
        Arc::strong_count(&self.leavings.readings) > 1
    }

    /// From now on tombstones up to an HLC may be removed, unless a reader walks through the entries.
    pub(in crate::tree) fn raise_reaped(&mut self, to: Hlc) {
        if !self.is_read() {
            self.progress.reaped = self.progress.reaped.max(to);
        }
    }

    /// Tombstones, expired entries and deleted ranges that are still there when the clock says `now`.
    pub(in crate::tree) fn graves(&self, now: u64) -> Graves {
        Graves {
            tombstones: self.len() as u64 - self.totals.live(),
            expired: self.totals.expired(now),
            ranges: self.ranges.len() as u64,
        }
    }

    /// Whether an entry expires after one moment, and at another or before it.
    pub(in crate::tree) fn expires_between(&self, after: u64, until: u64) -> bool {
        self.totals.expires_between(after, until)
    }

    /// Takes out what may go of `most` slots, from one on; `expired_by` is when a deadline has passed. Answers the slot
    /// after, None at the end, and what went.
    pub(in crate::tree) fn reap_slots(
        &mut self,
        from: usize,
        most: usize,
        expired_by: u64,
    ) -> (Option<usize>, Graves) {
        let (mut graves, until) = (Graves::default(), self.progress.reaped);
        let end = self.entries.len().min(from + most);
        for slot in from..end {
            let entry = self.entries.get(slot);
            if entry.is_gone() || entry.version.hlc > until {
                continue;
            }
            match (entry.is_live(), entry.deadline_ms()) {
                (false, _) => graves.tombstones += 1,
                (true, Some(deadline)) if deadline <= expired_by => graves.expired += 1,
                _ => continue,
            }
            self.take_out(slot);
        }
        ((end < self.entries.len()).then_some(end), graves)
    }

    /// Removes the keys that are not held from `most` slots, from one on, even while a reader walks through the
    /// entries: they do not exist for it either. Returns the next slot, None at the end, and how many keys were
    /// removed.
    pub(in crate::tree) fn drop_unheld(&mut self, from: usize, most: usize) -> (Option<usize>, u64) {
        let end = self.entries.len().min(from + most);
        let mut dropped = 0;
        for slot in from..end {
            let entry = self.entries.get(slot);
            if !entry.is_gone() && !self.interest.contains(entry.key()) {
                self.take_out(slot);
                dropped += 1;
            }
        }
        ((end < self.entries.len()).then_some(end), dropped)
    }

    fn take_out(&mut self, slot: usize) {
        let entry = self.entries.get(slot);
        let known = u32::try_from(slot).expect("slots are counted in 32 bits");
        self.totals.remove(entry);
        if let Some(digesting) = self.digesting.get_mut() {
            digesting.leaves(known, entry);
        }
        self.table.remove(KeyTag::of(entry.key()), known);
        self.leavings.forgotten = self.leavings.forgotten.max(entry.lsn.next());
        self.entries.leave(slot);
        self.leavings.gone.push(known);
    }

    /// Forgets the deleted ranges that may go, of `most` after a key. Answers after which key to go on, None at the end,
    /// and what went.
    pub(in crate::tree) fn reap_ranges(
        &mut self,
        after: Option<&[u8]>,
        most: usize,
    ) -> (Option<Box<[u8]>>, Graves) {
        let (next, ranges) = self.ranges.forget(after, most, self.progress.reaped);
        (next, Graves { ranges: ranges as u64, ..Graves::default() })
    }

    /// Begins to give up the places of what was reaped in the order of keys, if it is worth while. Returns whether it
    /// is. One sweep at a time; the caller that began it ends it.
    pub(in crate::tree) fn begin_sweep(&mut self) -> bool {
        let worth = self.leavings.swept == 0
            && !self.leavings.gone.is_empty()
            && self.leavings.gone.len() * SWEPT_SHARE >= self.entries.len() - self.leavings.vacant.len();
        if worth {
            self.leavings.swept = self.leavings.gone.len();
            self.index.get_mut().begin_sweep(|slot| self.entries.get(slot as usize).is_gone());
        }
        worth
    }

    /// Goes on with it. Says whether there may be more to do.
    pub(in crate::tree) fn sweep_some(&self) -> bool {
        self.index.lock().sweep_some(|slot| self.entries.get(slot as usize).is_gone())
    }

    /// Ends a sweep, about `most` slots at a time: the slots of what was reaped are used again, and memory is given back.
    /// Says whether there is more to do.
    pub(in crate::tree) fn end_sweep(&mut self, most: usize) -> bool {
        let Self { entries, table, leavings, .. } = self;
        let ReapedSlots { gone, vacant, swept, shrinking, .. } = leavings;
        if *swept > 0 {
            let from = swept.saturating_sub(most);
            for at in (from..*swept).rev() {
                // What is gone since the sweep began moves up, and is no more among those that it has passed.
                let slot = gone.swap_remove(at);
                entries.vacate(slot as usize);
                vacant.insert(slot);
            }
            *swept = from;
            return true;
        }
        for _ in 0..most {
            if !entries.last().is_some_and(|last| last.is_vacant()) {
                let more = table.shrink(*shrinking);
                *shrinking = if more { *shrinking + 1 } else { 0 };
                if !more && gone.len() < gone.capacity() / 4 {
                    gone.shrink_to(gone.len() * 2);
                }
                return more;
            }
            entries.pop();
            vacant.pop_last();
        }
        true
    }

    /// How many slots there are, free ones included.
    #[cfg(test)]
    pub(in crate::tree) fn slots(&self) -> usize {
        self.entries.len()
    }

    /// The most keys that were put in order under one lock of the state.
    #[cfg(test)]
    pub(in crate::tree) fn most_sorted(&self) -> usize {
        self.index.lock().most_sorted
    }

    /// Puts an entry into a slot that is free. Answers which.
    pub(super) fn put_somewhere(&mut self, fresh: &NewEntry<'_>) -> u32 {
        if let Some(slot) = self.leavings.vacant.pop_first() {
            self.entries.set(slot as usize, fresh);
            return slot;
        }
        let slot = u32::try_from(self.entries.len()).expect("fewer than 2^32 keys fit the memory of a tree");
        self.entries.push(fresh);
        slot
    }
}
