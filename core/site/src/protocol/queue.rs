//! [`SlotQueue`], which decides when entries are sent and when slots are confirmed. Does no I/O.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::config::{Pace, SLOT_BYTES, SLOTS_IN_FLIGHT};
use super::owner::OwnerStats;

/// The number of withdrawn entries that are remembered. An older one counts as sent, which is the safe assumption.
const REMEMBERED_WITHDRAWALS: usize = 4096;
/// The number of slots whose sizes are tracked separately. Beyond it, the journal's size is briefly overestimated.
const TRACKED_SIZES: usize = 16 * 1024;
/// The size from which the commit time of a slot shows the speed of uploads, and not only the latency of the store.
const MEASURED_SLOT_BYTES: u64 = 256 * 1024;
/// The bytes that may be in flight on a store that is slow, or whose speed is unknown. It allows slots that are measured.
const MIN_WINDOW_BYTES: usize = 512 * 1024;

/// Identifies an entry within one ownership. Ids are consecutive, in the order of submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId(pub u64);

/// Memory that is reserved for one entry. Dropping it frees the memory.
#[derive(Debug)]
pub struct Room {
    pub(super) _permit: OwnedSemaphorePermit,
}

/// The size of a range of slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalSize {
    /// The number of slots.
    pub slots: u64,
    /// Their approximate size in bytes.
    pub bytes: u64,
}

/// A slot that every later owner will replay. Dropping it frees the room of its entries.
#[derive(Debug)]
pub struct ConfirmedSlot {
    /// The slot's number. Numbers are consecutive from zero, and continue after a move.
    pub number: u64,
    /// The entries in the slot, in the order of submission.
    pub entries: Vec<EntryId>,
    /// The time from sending the slot until it was confirmed.
    pub commit_time: Duration,
    _rooms: Vec<Room>,
}

/// A slot that has to be written to the store.
pub(super) struct OutgoingSlot {
    pub(super) number: u64,
    pub(super) entries: Vec<Vec<Bytes>>,
}

struct WaitingEntry {
    id: EntryId,
    parts: Vec<Bytes>,
    bytes: usize,
    room: Room,
}

struct SentSlot {
    slot: ConfirmedSlot,
    bytes: u64,
    sent_at: Instant,
    is_stored: bool,
}

/// The entries of a journal on their way from submission to confirmation.
#[derive(Default)]
pub(super) struct SlotQueue {
    waiting: VecDeque<WaitingEntry>,
    waiting_bytes: usize,
    next_id: u64,
    /// Entries below this id have been sent or withdrawn.
    sent_end: u64,
    withdrawn: BTreeSet<EntryId>,
    in_flight: VecDeque<SentSlot>,
    next_slot: u64,
    last_sent: Option<Instant>,
    /// Confirmed slots that the consumer has not taken yet.
    confirmed: VecDeque<ConfirmedSlot>,
    holds: usize,
    is_closed: bool,

    /// The sealed journals, until a checkpoint replaces them.
    inherited: JournalSize,
    /// The first slot after the checkpoint, and the total size of the slots before it.
    checkpoint: (u64, u64),
    /// The number of each slot after the checkpoint, and the total size of the slots up to and including it.
    totals: VecDeque<(u64, u64)>,
    bytes_confirmed: u64,
    commit_time: Duration,
    last_commit: Duration,
    /// The bytes per second at which the last large slot was committed, and when that was.
    upload_rate: Option<(f64, Instant)>,
}

impl SlotQueue {
    /// Adds an entry of `bytes` bytes, or returns `None` if the queue is closed.
    pub(super) fn submit(&mut self, room: Room, parts: Vec<Bytes>, bytes: usize) -> Option<EntryId> {
        if self.is_closed {
            return None;
        }
        let id = EntryId(self.next_id);
        self.next_id += 1;
        self.waiting_bytes += bytes;
        self.waiting.push_back(WaitingEntry { id, parts, bytes, room });
        Some(id)
    }

    pub(super) fn was_sent(&self, id: EntryId) -> bool {
        id.0 < self.sent_end && !self.withdrawn.contains(&id)
    }

    /// Removes all of the entries if none of them was sent. Otherwise closes the queue and returns `false`.
    pub(super) fn withdraw(&mut self, ids: &[EntryId]) -> bool {
        if ids.iter().any(|id| self.was_sent(*id)) {
            self.close();
            return false;
        }
        for id in ids {
            if let Ok(index) = self.waiting.binary_search_by_key(id, |entry| entry.id)
                && let Some(entry) = self.waiting.remove(index)
            {
                self.waiting_bytes -= entry.bytes;
                self.withdrawn.insert(entry.id);
            }
        }
        while self.withdrawn.len() > REMEMBERED_WITHDRAWALS {
            self.withdrawn.pop_first();
        }
        true
    }

    /// Returns the time at which the next slot may be sent, or `None` if something else has to happen first.
    pub(super) fn next_send(&self, now: Instant, pace: Pace) -> Option<Instant> {
        if self.waiting.is_empty() || self.holds > 0 || self.in_flight.len() >= SLOTS_IN_FLIGHT {
            return None;
        }
        let window = self.window(now, pace.deadline);
        let full = window.min(SLOT_BYTES);
        let sent: u64 = self.in_flight.iter().map(|sent| sent.bytes).sum();
        if sent + self.waiting_bytes.min(full) as u64 > window as u64 {
            return None;
        }
        if self.waiting_bytes >= full {
            return Some(now);
        }
        if pace.is_serial && self.stored_end() < self.next_slot {
            return None;
        }
        Some(self.last_sent.map_or(now, |sent| now.max(sent + pace.linger)))
    }

    /// Returns the bytes per second of the last large slot, unless that was longer than `deadline` ago.
    fn recent_rate(&self, now: Instant, deadline: Duration) -> Option<f64> {
        self.upload_rate.filter(|(_, at)| now - *at < deadline).map(|(rate, _)| rate)
    }

    /// Returns how many bytes may be in flight: what the store has lately taken in a third of the deadline. Slots share
    /// one link, and one that misses the deadline ends the ownership, whereas an entry that has not been sent can wait.
    fn window(&self, now: Instant, deadline: Duration) -> usize {
        let bytes = self.recent_rate(now, deadline).map_or(0.0, |rate| rate * deadline.as_secs_f64() / 3.0);
        (bytes as usize).max(MIN_WINDOW_BYTES)
    }

    /// Returns how long the upload of `bytes` should take, or zero if the speed of the store is not known.
    pub(super) fn upload_time(&self, bytes: usize, now: Instant, deadline: Duration) -> Duration {
        self.recent_rate(now, deadline)
            .map_or(Duration::ZERO, |rate| Duration::from_secs_f64(bytes as f64 / rate))
    }

    /// Forms the next slot if it is due. Its entries count as sent from here on.
    pub(super) fn take_slot(&mut self, now: Instant, pace: Pace) -> Option<OutgoingSlot> {
        if self.next_send(now, pace)? > now {
            return None;
        }
        let (number, full) = (self.next_slot, self.window(now, pace.deadline).min(SLOT_BYTES));
        let (mut entries, mut ids, mut rooms, mut bytes) = (Vec::new(), Vec::new(), Vec::new(), 0);
        while self.waiting.front().is_some_and(|entry| ids.is_empty() || bytes + entry.bytes <= full)
            && let Some(entry) = self.waiting.pop_front()
        {
            bytes += entry.bytes;
            self.sent_end = entry.id.0 + 1;
            entries.push(entry.parts);
            ids.push(entry.id);
            rooms.push(entry.room);
        }
        self.waiting_bytes -= bytes;
        self.next_slot += 1;
        self.last_sent = Some(now);
        let slot = ConfirmedSlot { number, entries: ids, commit_time: Duration::ZERO, _rooms: rooms };
        self.in_flight.push_back(SentSlot { slot, bytes: bytes as u64, sent_at: now, is_stored: false });
        Some(OutgoingSlot { number, entries })
    }

    /// Records that the store has acknowledged a slot.
    pub(super) fn mark_stored(&mut self, number: u64) {
        if let Some(sent) = self.in_flight.iter_mut().find(|sent| sent.slot.number == number) {
            sent.is_stored = true;
        }
    }

    /// Returns the first slot that is not stored. A takeover stops there, so later slots do not count yet.
    pub(super) fn stored_end(&self) -> u64 {
        let first_gap = self.in_flight.iter().find(|sent| !sent.is_stored);
        first_gap.map_or(self.next_slot, |sent| sent.slot.number)
    }

    /// Returns the first slot that is not confirmed.
    pub(super) fn confirmed_end(&self) -> u64 {
        self.next_slot - self.in_flight.len() as u64
    }

    /// Returns the time at which the oldest unconfirmed slot was sent.
    pub(super) fn oldest_sent(&self) -> Option<Instant> {
        self.in_flight.front().map(|sent| sent.sent_at)
    }

    /// Confirms the slots below `end`.
    pub(super) fn confirm(&mut self, end: u64, now: Instant) {
        while self.confirmed_end() < end
            && let Some(sent) = self.in_flight.pop_front()
        {
            self.last_commit = now - sent.sent_at;
            self.commit_time += self.last_commit;
            if sent.bytes >= MEASURED_SLOT_BYTES {
                self.upload_rate = Some((sent.bytes as f64 / self.last_commit.as_secs_f64(), now));
            }
            self.bytes_confirmed += sent.bytes;
            if self.totals.len() == TRACKED_SIZES {
                self.totals.pop_back();
            }
            self.totals.push_back((sent.slot.number, self.bytes_confirmed));
            self.confirmed.push_back(ConfirmedSlot { commit_time: self.last_commit, ..sent.slot });
        }
    }

    pub(super) fn take_confirmed(&mut self) -> Option<ConfirmedSlot> {
        self.confirmed.pop_front()
    }

    /// Stops forming slots until [`resume`](Self::resume), and returns the number of the next one.
    pub(super) fn hold(&mut self) -> u64 {
        self.holds += 1;
        self.next_slot
    }

    pub(super) fn resume(&mut self) {
        self.holds -= 1;
    }

    /// Drops the entries that were not sent, and accepts no more.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.waiting.clear();
        self.waiting_bytes = 0;
    }

    pub(super) fn inherit(&mut self, sealed: JournalSize) {
        self.inherited = sealed;
    }

    /// Records that a checkpoint has replaced the sealed journals and the slots below `first_slot`.
    pub(super) fn checkpointed(&mut self, first_slot: u64) {
        self.inherited = JournalSize::default();
        self.checkpoint.0 = first_slot;
        while let Some(&(number, total)) = self.totals.front()
            && number < first_slot
        {
            self.checkpoint.1 = total;
            self.totals.pop_front();
        }
    }

    /// Returns the size of the confirmed slots that follow the checkpoint.
    pub(super) fn size(&self) -> JournalSize {
        let (first_slot, bytes_before) = self.checkpoint;
        JournalSize {
            slots: self.inherited.slots + self.confirmed_end().saturating_sub(first_slot),
            bytes: self.inherited.bytes + self.bytes_confirmed - bytes_before,
        }
    }

    /// Returns the journal's part of the owner's figures.
    pub(super) fn stats(&self) -> OwnerStats {
        OwnerStats {
            journal: self.size(),
            pending_bytes: self.waiting_bytes as u64
                + self.in_flight.iter().map(|sent| sent.bytes).sum::<u64>(),
            slots_in_flight: self.in_flight.len() as u64,
            slots_confirmed: self.confirmed_end(),
            bytes_confirmed: self.bytes_confirmed,
            commit_time: self.commit_time,
            last_commit: self.last_commit,
            ..OwnerStats::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Semaphore;

    use super::*;

    /// Sends a backlog of 10 MB over a link with `rate` bytes per second, and returns the size of the largest slot.
    fn largest_slot(rate: u64) -> u64 {
        let pace = Pace { linger: Duration::ZERO, is_serial: false, deadline: Duration::from_secs(15) };
        let (mut queue, mut now, mut largest) = (SlotQueue::default(), Instant::now(), 0);
        let rooms = Arc::new(Semaphore::new(100));
        for _ in 0..100 {
            queue.submit(Room { _permit: rooms.clone().try_acquire_owned().unwrap() }, Vec::new(), 100_000);
        }
        while queue.take_slot(now, pace).is_some() {
            while queue.take_slot(now, pace).is_some() {}
            let sizes: Vec<u64> = queue.in_flight.iter().map(|sent| sent.bytes).collect();
            let took = Duration::from_millis(sizes.iter().sum::<u64>() * 1_000 / rate);
            assert!(took < pace.deadline, "{sizes:?} take {took:?} at {rate} B/s");
            largest = sizes.into_iter().fold(largest, u64::max);
            now += took;
            queue.confirm(queue.next_slot, now);
        }
        assert_eq!(queue.bytes_confirmed, 10_000_000);
        largest
    }

    #[test]
    fn slots_are_only_as_large_as_the_store_can_take_before_the_deadline() {
        assert_eq!([50_000, 250_000, 50_000_000].map(largest_slot), [500_000, 1_200_000, 4_100_000]);
    }

    #[test]
    fn a_fast_store_with_high_latency_gets_full_slots_side_by_side_after_two_round_trips() {
        let pace = Pace { linger: Duration::ZERO, is_serial: false, deadline: Duration::from_secs(15) };
        let (mut queue, mut now) = (SlotQueue::default(), Instant::now());
        let rooms = Arc::new(Semaphore::new(400));
        for _ in 0..400 {
            queue.submit(Room { _permit: rooms.clone().try_acquire_owned().unwrap() }, Vec::new(), 100_000);
        }
        for expected in [500_000, 4_100_000, 16_400_000, 16_400_000] {
            while queue.take_slot(now, pace).is_some() {}
            assert_eq!(queue.in_flight.iter().map(|sent| sent.bytes).sum::<u64>(), expected);
            now += Duration::from_millis(500);
            queue.confirm(queue.next_slot, now);
        }
    }
}
