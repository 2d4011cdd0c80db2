//! [`Journal`], through which an owner makes entries durable in the store.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};

use super::config::{JOURNAL_MEMORY_BYTES, MAX_ENTRY_BYTES};
use super::queue::{ConfirmedSlot, EntryId, JournalSize, Room};
use super::term::{Resignation, Term, unavailable};
use crate::store::Latency;

/// The memory that an entry takes in addition to its bytes. Counting it also bounds the number of empty entries.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// An owner's journal. Cheap to clone.
///
/// Entries are stored and confirmed in the order of their submission. If an entry survives a takeover, so do all
/// earlier ones that were not withdrawn. The owner resigns if a slot is still unconfirmed at the deadline.
#[derive(Clone, Debug)]
pub struct Journal(Arc<Term>);

impl Journal {
    pub(super) fn new(term: Arc<Term>) -> Self {
        Self(term)
    }

    /// Returns the class of the store that has the journal now.
    pub(crate) fn latency(&self) -> Latency {
        self.0.current().place.latency()
    }

    /// Reserves room for an entry of `bytes` bytes. Returns `None` if the journal is full or the node has resigned.
    pub fn try_reserve(&self, bytes: usize) -> Option<Room> {
        let permit = self.0.room.clone().try_acquire_many_owned(permits(bytes)).ok()?;
        Some(Room { _permit: permit })
    }

    /// Waits for room for an entry of `bytes` bytes. Callers are served in order. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the node resigns.
    pub async fn reserve(&self, bytes: usize) -> Result<Room, Error> {
        let permit = self.0.room.clone().acquire_many_owned(permits(bytes)).await;
        Ok(Room { _permit: permit.map_err(|_| self.0.not_owner())? })
    }

    /// Queues an entry that consists of the concatenated `parts`.
    ///
    /// # Errors
    /// Fails if the node has resigned or the entry exceeds 1 GiB. The entry is then never sent.
    pub fn submit(&self, room: Room, parts: Vec<Bytes>) -> Result<EntryId, Error> {
        let bytes = parts.iter().map(Bytes::len).sum();
        if bytes > MAX_ENTRY_BYTES {
            let message = format!("a journal entry has {bytes} bytes, but the limit is {MAX_ENTRY_BYTES}");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        let id = self.0.queue.lock().submit(room, parts, bytes);
        self.0.wake_committer.notify_one();
        id.ok_or_else(|| self.0.not_owner())
    }

    /// Waits for the next confirmed slot. Each slot is returned once, so only one task should call this. Cancel-safe.
    ///
    /// # Errors
    /// Fails once the node has resigned. Use [`was_sent`](Self::was_sent) for the entries that are left.
    pub async fn confirmed(&self) -> Result<ConfirmedSlot, Error> {
        self.0.wait_for(&self.0.slots_changed, || self.0.queue.lock().take_confirmed()).await
    }

    /// Gives up on entries. Returns `true` if none of them was sent, in which case none ever will be.
    ///
    /// Otherwise the node resigns, because the next owner may replay an entry that this one has given up.
    pub fn withdraw(&self, entries: &[EntryId]) -> bool {
        let is_withdrawn = self.0.queue.lock().withdraw(entries);
        if !is_withdrawn {
            let cause = self.0.journal_health.error().map_or_else(String::new, |error| format!(": {error}"));
            self.resign(unavailable(format!(
                "a write was sent to the store but did not complete in time{cause}"
            )));
        }
        is_withdrawn
    }

    /// Returns `true` if the entry may be in the store. The result is final once the node has resigned.
    pub fn was_sent(&self, entry: EntryId) -> bool {
        self.0.queue.lock().was_sent(entry)
    }

    /// Returns the size of the slots that a takeover would replay, including those of former owners.
    pub fn size(&self) -> JournalSize {
        self.0.queue.lock().size()
    }

    /// Waits until the [size](Self::size) reaches either part of `limit`. Never returns after a resignation.
    /// Cancel-safe.
    pub async fn grown_to(&self, limit: JournalSize) {
        let has_grown = || {
            let size = self.size();
            (size.slots >= limit.slots || size.bytes >= limit.bytes).then_some(())
        };
        if self.0.wait_for(&self.0.slots_changed, has_grown).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Ends the ownership. See [`Owner::resign`](super::Owner::resign).
    pub fn resign(&self, cause: Error) {
        self.0.end(Resignation::failed(cause));
    }

    /// Waits until the ownership ends. Cancel-safe.
    pub async fn resigned(&self) -> Resignation {
        self.0.resigned().await
    }

    /// Returns how the ownership ended, or `None` if it has not.
    pub fn resignation(&self) -> Option<Resignation> {
        self.0.resignation()
    }
}

/// Returns the room that an entry takes. An entry that is larger than the journal's memory takes all of it.
fn permits(bytes: usize) -> u32 {
    let bytes = bytes.saturating_add(ENTRY_OVERHEAD_BYTES).min(JOURNAL_MEMORY_BYTES);
    u32::try_from(bytes).expect("the journal's memory fits 32 bits")
}
