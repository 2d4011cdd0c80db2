//! [`EntryQueue`]: the entries between their submission and the local files, in journal order.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{GroupSequence, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::wal::Completion;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::entry::Entry;
use crate::protocol::{EntryId, Journal};

/// The most bytes that may wait. Each log limits its own groups, so only many busy trees on a slow store get here.
const MAX_QUEUED_BYTES: u64 = 512 * 1024 * 1024;
/// The memory that an entry takes in addition to its encoding.
const OVERHEAD_BYTES: u64 = 256;
/// The longest time that intents wait for their parts, which normally follow within microseconds.
const BATCH_WAIT: Duration = Duration::from_millis(10);

/// The caller that waits for an entry. Dropping this reports an unknown outcome.
pub(super) enum Waiter {
    Log(Completion),
    Task(oneshot::Sender<()>),
    Nobody,
}

/// An entry and its encoding.
pub(super) struct Encoded {
    entry: Entry,
    parts: Vec<Bytes>,
    pub(super) bytes: usize,
}

impl Encoded {
    pub(super) fn new(entry: Entry) -> Self {
        let parts = entry.encode();
        Self { bytes: parts.iter().map(Bytes::len).sum(), entry, parts }
    }
}

/// An entry that is not in the local files yet.
pub(super) struct Pending {
    /// Increases with each entry.
    number: u64,
    pub(super) entry: Entry,
    pub(super) waiter: Waiter,
    memory: u64,
}

/// The handle that may append to a log.
#[derive(Clone, Copy)]
pub(super) struct LogWriter {
    pub(super) id: u64,
    pub(super) next: GroupSequence,
}

/// Keeps the order of all entries, and passes them to the journal when it has room.
pub(super) struct EntryQueue {
    journal: Journal,
    /// The entries that the journal has.
    submitted: VecDeque<(EntryId, Pending)>,
    /// The later entries, with their encodings.
    waiting: VecDeque<(Vec<Bytes>, Pending)>,
    /// The number of the first entry of the slot that is being applied.
    applying: Option<u64>,
    /// When the last slot was applied.
    pub(super) applied_at: Option<Instant>,
    next_number: u64,
    bytes: u64,
    /// The trees whose parts of a batch have not arrived, and until when the intents wait for them.
    batch: Option<(Vec<TreeName>, Instant)>,
    pub(super) writers: SmallMap<TreeName, LogWriter>,
    /// The number of each tree's latest removal.
    pub(super) removals: SmallMap<TreeName, u64>,
    /// Why groups are rejected, if they are.
    pub(super) refusal: Option<String>,
}

impl EntryQueue {
    pub(super) fn new(journal: Journal) -> Self {
        Self {
            journal,
            submitted: VecDeque::new(),
            waiting: VecDeque::new(),
            applying: None,
            applied_at: None,
            next_number: 0,
            bytes: 0,
            batch: None,
            writers: SmallMap::new(),
            removals: SmallMap::new(),
            refusal: None,
        }
    }

    /// Returns a number above those of all earlier entries and calls.
    pub(super) fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    /// Returns about how many bytes the entries will take on the local disk.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Checks that an entry can be [pushed](Self::push).
    pub(super) fn check_open(&self) -> Result<(), Error> {
        if let Some(resignation) = self.journal.resignation() {
            return Err(not_owner(resignation.cause));
        }
        if self.bytes > MAX_QUEUED_BYTES {
            return Err(Error::new(
                ErrorKind::Unavailable,
                "too many writes are waiting for the store; retry later",
            ));
        }
        Ok(())
    }

    /// Adds an entry. Call [`check_open`](Self::check_open) first, under the same lock.
    pub(super) fn push(&mut self, Encoded { entry, parts, bytes }: Encoded, waiter: Waiter) {
        let (number, memory) = (self.take_number(), bytes as u64 + OVERHEAD_BYTES);
        match &entry {
            Entry::Group { tree, .. } => self.stop_waiting_for(tree),
            Entry::RemoveTree(tree) => {
                self.writers.remove(tree);
                self.removals.insert(tree.clone(), number);
            }
            _ => {}
        }
        self.bytes += memory;
        self.waiting.push_back((parts, Pending { number, entry, waiter, memory }));
        self.flush();
    }

    /// Holds back the next entries until each of `trees` has added a group, so that a batch fits into one slot.
    pub(super) fn begin_batch(&mut self, trees: Vec<TreeName>) {
        self.batch = Some((trees, Instant::now() + BATCH_WAIT));
    }

    pub(super) fn batch_deadline(&self) -> Option<Instant> {
        self.batch.as_ref().map(|(_, deadline)| *deadline)
    }

    fn stop_waiting_for(&mut self, tree: &TreeName) {
        if let Some((trees, _)) = &mut self.batch {
            trees.retain(|awaited| awaited != tree);
        }
    }

    /// Passes as many entries to the journal as it has room for.
    pub(super) fn flush(&mut self) {
        self.batch.take_if(|(trees, deadline)| trees.is_empty() || Instant::now() >= *deadline);
        while self.batch.is_none()
            && let Some((parts, _)) = self.waiting.front()
            && let Some(room) = self.journal.try_reserve(parts.iter().map(Bytes::len).sum())
            && let Some((parts, pending)) = self.waiting.pop_front()
        {
            match self.journal.submit(room, parts) {
                Ok(id) => self.submitted.push_back((id, pending)),
                Err(error) => {
                    // Later entries may depend on this one, so none of them must be stored.
                    self.journal.resign(error);
                    self.waiting.push_front((Vec::new(), pending));
                    return;
                }
            }
        }
    }

    /// Removes the entries of a confirmed slot. Call [`finish_slot`](Self::finish_slot) when they are applied.
    pub(super) fn take_slot(&mut self, ids: &[EntryId]) -> Result<Vec<Pending>, Error> {
        if !self.submitted.iter().map(|(id, _)| id).take(ids.len()).eq(ids) {
            return Err(Error::new(
                ErrorKind::Unavailable,
                "the journal confirmed entries that are not the next ones",
            ));
        }
        let taken: Vec<Pending> = self.submitted.drain(..ids.len()).map(|(_, pending)| pending).collect();
        self.bytes -= taken.iter().map(|pending| pending.memory).sum::<u64>();
        self.applying = taken.first().map(|pending| pending.number);
        Ok(taken)
    }

    pub(super) fn finish_slot(&mut self) {
        (self.applying, self.applied_at) = (None, Some(Instant::now()));
        self.flush();
    }

    /// Returns whether all entries below `number` are in the local files or were withdrawn.
    pub(super) fn is_settled_below(&self, number: u64) -> bool {
        let submitted = self.submitted.front().map(|(_, pending)| pending.number);
        let waiting = self.waiting.front().map(|(_, pending)| pending.number);
        self.applying.or(submitted).or(waiting).is_none_or(|oldest| oldest >= number)
    }

    /// Removes the queued groups of a tree. If one of them was sent, returns `None`, and the node has resigned.
    pub(super) fn withdraw_groups(&mut self, tree: &TreeName) -> Option<Vec<Pending>> {
        let is_own =
            |pending: &Pending| matches!(&pending.entry, Entry::Group { tree: of, .. } if of == tree);
        let ids: Vec<EntryId> =
            self.submitted.iter().filter(|(_, pending)| is_own(pending)).map(|(id, _)| *id).collect();
        if !self.journal.withdraw(&ids) {
            return None;
        }
        let mut withdrawn = extract(&mut self.submitted, is_own);
        withdrawn.append(&mut extract(&mut self.waiting, is_own));
        self.bytes -= withdrawn.iter().map(|pending| pending.memory).sum::<u64>();
        self.flush();
        Some(withdrawn)
    }

    /// Removes all entries after the node has resigned. The flag of each says whether the store may have it.
    pub(super) fn drain(&mut self) -> Vec<(Pending, bool)> {
        let journal = &self.journal;
        let submitted = self.submitted.drain(..).map(|(id, pending)| (pending, journal.was_sent(id)));
        let all = submitted.chain(self.waiting.drain(..).map(|(_, pending)| (pending, false))).collect();
        self.bytes = 0;
        all
    }
}

fn extract<T>(list: &mut VecDeque<(T, Pending)>, is_wanted: impl Fn(&Pending) -> bool) -> Vec<Pending> {
    let (wanted, rest): (VecDeque<_>, VecDeque<_>) =
        list.drain(..).partition(|(_, pending)| is_wanted(pending));
    *list = rest;
    wanted.into_iter().map(|(_, pending)| pending).collect()
}

/// Returns the error for a request after the ownership has ended with `cause`.
pub(super) fn not_owner(cause: Error) -> Error {
    Error::new(ErrorKind::Unavailable, "this node no longer owns the site").with_source(cause)
}
