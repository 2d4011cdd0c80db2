//! [`Conflicts`]: a reader of the writes that lost to a concurrent write.
//!
//! Nothing is stored for it, and writes do no extra work. The reader replays the retained log from its start, wherever
//! its caller wants to begin, because a write that arrives now can replace one that is much older.

mod finder;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use self::finder::{ConflictFinder, FoundConflict, LoggedWrite, WantedKeys};
use super::marks::ReaderMarks;
use crate::causal::VersionVector;
use crate::contract::{Change, Outlook, ResolvedMark, Start, decode_block};
use crate::error::{Error, ErrorKind, StorageErrorKind};
use crate::feed::{Batch, Cursor, FeedError, FeedReader};
use crate::id::{Lsn, Version};
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::handle::Tree;

/// The number of log bytes decoded at once.
const STEP_BYTES: usize = 1024 * 1024;
/// The number of log bytes read to fetch a losing write. Its neighbors often lost too.
const FETCH_BYTES: usize = 16 * 1024;
/// The memory for losing writes that were fetched before their turn.
const FETCHED_BYTES: usize = 8 * 1024 * 1024;
/// The memory above which a reader forgets the oldest keys. It holds about 200,000 short keys.
const MEMORY_BYTES: usize = 32 * 1024 * 1024;
/// The memory that a reader may keep even if the process has none left.
const LEAST_MEMORY_BYTES: usize = 256 * 1024;
/// A reader keeps at most one in this many of the bytes that are left below the memory limit. Several readers, each
/// with three times its share while it rereads the log, then still leave room for writes.
const ROOM_DIVISOR: u64 = 16;
/// The minimum time between two [`ConflictEvent::Resolved`] events.
const MARK_EVERY: Duration = Duration::from_millis(500);

/// A write that lost to a concurrent write of the same key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conflict {
    /// The key that both writes affected. A range delete can lose once for each key in its range.
    pub key: Bytes,
    /// The write that lost, with its value and version.
    pub lost: Change,
    /// The version that won.
    pub winner: Version,
    /// The cursor from which to resume. Resuming among the conflicts of one range delete repeats them.
    pub cursor: Cursor,
}

/// An event returned by [`Conflicts`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConflictEvent {
    /// A write lost.
    Conflict(Box<Conflict>),
    /// The reader has reached the end of the log.
    Resolved {
        /// The timestamp up to which each origin's writes have been examined.
        frontier: VersionVector,
        /// The cursor from which to resume.
        cursor: Cursor,
    },
}

/// A reader of the writes that lost a conflict on this site, in the order in which the conflicts occurred.
///
/// Two writes of a key conflict if neither site had received the other write. The reader returns the loser whether it
/// arrived too late to take effect or was replaced by the winner, for as long as the log contains it.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::{ConflictEvent, Start};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// // Print the conflicts in the log, and stop at its end.
/// let mut conflicts = tree.conflicts(Start::Beginning);
/// while let ConflictEvent::Conflict(conflict) = conflicts.next().await? {
///     println!("{:?} lost the value {:?}", conflict.key, conflict.lost.value);
/// }
/// # Ok(())
/// # }
/// ```
pub struct Conflicts {
    tree: Tree,
    reader: Box<dyn FeedReader>,
    /// Conflicts that occurred before this position are not returned.
    from: Cursor,
    finder: ConflictFinder,
    memory_bytes: usize,
    /// The size of `finder` when it was last reported to the memory limit.
    reported_bytes: usize,
    /// The writes of the last batch.
    writes: Vec<LoggedWrite>,
    /// Set while `writes` wait for forgotten keys: those keys, and the position at which the search continues.
    recalling: Option<(WantedKeys, Lsn)>,
    /// The conflicts among `writes` that have not been returned yet.
    found: VecDeque<FoundConflict>,
    older_losers: OlderLosers,
    /// The position and time of the last `Resolved` event.
    marked: Option<(Lsn, Instant)>,
    marks: ReaderMarks,
}

/// The losers of the found conflicts that precede the current batch. They lose in any order, so each read of the log
/// keeps all that it comes across. Otherwise a large group would be decoded again for each of its writes.
#[derive(Default)]
struct OlderLosers {
    wanted: BTreeSet<Lsn>,
    fetched: BTreeMap<Lsn, Change>,
    bytes: usize,
}

impl OlderLosers {
    fn keep(&mut self, writes: Vec<LoggedWrite>) {
        if self.bytes > FETCHED_BYTES {
            (self.fetched, self.bytes) = (BTreeMap::new(), 0);
        }
        for LoggedWrite { change, .. } in writes {
            if self.wanted.contains(&change.lsn) && !self.fetched.contains_key(&change.lsn) {
                // Copy the bytes, which would otherwise keep their whole block in memory.
                let (key, value) =
                    (Bytes::copy_from_slice(&change.key), Bytes::copy_from_slice(&change.value));
                let end_key = change.end_key.as_deref().map(Bytes::copy_from_slice);
                self.bytes += size_of::<Change>() + key.len() + value.len();
                self.fetched.insert(change.lsn, Change { key, value, end_key, ..change });
            }
        }
    }
}

impl std::fmt::Debug for Conflicts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Conflicts").field("cursor", &self.reader.cursor()).finish_non_exhaustive()
    }
}

impl Tree {
    /// Returns a reader of the conflicts that occurred on this site from `start` on. It does not retain the log.
    pub fn conflicts(&self, start: Start) -> Conflicts {
        let first = self.cursor_at(self.0.storage.bounds().first);
        Conflicts {
            tree: self.clone(),
            reader: self.feed_in_steps(first, STEP_BYTES),
            from: match start {
                Start::Beginning => first,
                Start::Now => self.cursor_at(self.0.applied.shown().next_lsn),
                Start::At(cursor) => cursor,
            },
            finder: ConflictFinder::new(self.0.identity.origin()),
            memory_bytes: MEMORY_BYTES,
            reported_bytes: 0,
            writes: Vec::new(),
            recalling: None,
            found: VecDeque::new(),
            older_losers: OlderLosers::default(),
            marked: None,
            marks: ReaderMarks::default(),
        }
    }

    /// Like [`conflicts`](Self::conflicts), but starts at the position of a change reader or a page.
    pub fn conflicts_from(&self, position: &ReadPosition) -> Conflicts {
        self.conflicts(Start::At(position.cursor))
    }

    /// Decodes all writes of a batch, including those that had no effect.
    fn logged_writes(&self, batch: &Batch) -> Vec<LoggedWrite> {
        let without_effect =
            self.0.applied.read().superseded_records().within(batch.start().lsn..batch.end().lsn);
        let (known_log, mut changes, mut writes) = (self.0.known.get(), Vec::new(), Vec::new());
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let incarnation =
                known_log.incarnation_of(framed.block.origin()).unwrap_or(known_log.incarnation);
            decode_block(framed, incarnation, batch, Lsn::ZERO, |_| true, &mut changes);
            let deps = Arc::new(framed.block.deps());
            writes.extend(changes.drain(..).map(|change| LoggedWrite {
                took_effect: !without_effect.contains(change.lsn),
                deps: deps.clone(),
                change,
            }));
        }
        writes
    }

    /// Reads about `bytes` of whole groups, starting with the one that contains `from`.
    /// Returns `None` if that position has been trimmed.
    pub(super) async fn read_batch(&self, from: Lsn, bytes: usize) -> Result<Option<Batch>, Error> {
        if from < self.0.storage.bounds().first {
            return Ok(None);
        }
        let groups = match self.0.applied.log.read(from, bytes).await {
            Ok(groups) => groups,
            Err(error) if error.kind() == StorageErrorKind::Trimmed => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let range =
            groups.first().zip(groups.last()).map(|(first, last)| (first.first_lsn(), last.next_lsn()));
        Ok(range.map(|(start, end)| Batch::new(groups, self.cursor_at(start), self.cursor_at(end))))
    }
}

impl Conflicts {
    /// Returns the next event, waiting until there is one. Cancel-safe.
    ///
    /// # Errors
    /// - `Conflict` if the start position belongs to another log or is past the end of this one.
    /// - `NotFound` if the tree was deleted, and `Unavailable` if its site has stopped.
    /// - `TooLarge` if a range delete conflicted with more keys than a reader can hold.
    /// - `Unavailable` if such keys do not fit below the memory limit of the process.
    /// - A storage error if the log cannot be read.
    pub async fn next(&mut self) -> Result<ConflictEvent, Error> {
        if let Err(error @ FeedError::Foreign { .. }) = self.tree.check_cursor(self.from) {
            return Err(Error::new(ErrorKind::Conflict, error.to_string()));
        }
        loop {
            tokio::task::consume_budget().await;
            self.tree.check_open()?;
            if self.recalling.is_some() {
                self.recall_some().await?;
            } else if !self.found.is_empty() {
                if let Some(conflict) = self.take_found().await? {
                    self.marks.examine_conflict(&conflict.key, conflict.lost.version, conflict.winner);
                    return Ok(ConflictEvent::Conflict(Box::new(conflict)));
                }
            } else if let Some(mark) = self.read_on().await? {
                return Ok(mark);
            }
        }
    }

    /// Like [`Changes::with_periodic_marks`](crate::tree::Changes::with_periodic_marks).
    #[must_use]
    pub fn with_periodic_marks(mut self) -> Self {
        self.marks.make_periodic(self.reader.cursor().lsn);
        self
    }

    /// Makes periodic marks report only the late writes to keys with this prefix.
    #[doc(hidden)]
    #[must_use]
    pub fn with_checked_prefix(mut self, prefix: Bytes) -> Self {
        self.marks.checked_prefix = prefix;
        self
    }

    /// Returns the last [`ConflictEvent::Resolved`] with the names of all sites.
    #[doc(hidden)]
    pub fn last_mark(&self) -> ResolvedMark {
        self.marks.named(&self.tree)
    }

    fn mark(&mut self, outlook: Outlook, cursor: Cursor) -> ConflictEvent {
        self.marked = Some((cursor.lsn, Instant::now()));
        ConflictEvent::Resolved { frontier: self.marks.mark(&self.tree, outlook, cursor.lsn), cursor }
    }

    /// Examines the next batch of the log, or returns a `Resolved` event if one is due.
    async fn read_on(&mut self) -> Result<Option<ConflictEvent>, Error> {
        let (cursor, shown) = (self.reader.cursor(), self.tree.0.applied.shown());
        (self.writes, self.older_losers) = (Vec::new(), OlderLosers::default());
        let share = usize::try_from(self.room() / ROOM_DIVISOR).unwrap_or(usize::MAX);
        self.finder.shrink(self.memory_bytes.min(share.max(LEAST_MEMORY_BYTES)), cursor.lsn);
        if let Some(outlook) = self.marks.periodic(&self.tree, cursor.lsn).await {
            return Ok(Some(self.mark(outlook, cursor)));
        }
        let needs_mark = cursor.lsn >= shown.next_lsn && self.marked.is_none_or(|(lsn, _)| lsn < cursor.lsn);
        let mark_at = self.marked.map_or_else(Instant::now, |(_, at)| at + MARK_EVERY);
        let batch = tokio::select! {
            biased;
            gone = self.tree.gone() => return Err(gone),
            () = sleep_until(mark_at), if needs_mark => {
                let outlook = Outlook::of(&self.tree).await;
                return Ok((outlook.end() <= cursor.lsn).then(|| self.mark(outlook, cursor)));
            }
            () = self.marks.due(cursor.lsn) => return Ok(None),
            batch = self.reader.next() => batch,
        };
        match batch {
            Ok(batch) => self.examine(&batch),
            // Trimmed writes cannot be shown, and the rows of a seed are not in the log. The rest is still valid.
            Err(FeedError::FellOff { .. } | FeedError::Seeded) => {
                let next = cursor.lsn.max(self.tree.0.storage.bounds().first);
                self.reader = self.tree.feed_in_steps(self.tree.cursor_at(next), STEP_BYTES);
            }
            Err(FeedError::Failed(error)) => return Err(error),
            Err(error) => return Err(Error::new(ErrorKind::Conflict, error.to_string())),
        }
        tokio::task::yield_now().await;
        Ok(None)
    }

    /// Reports the reader's growth to the memory limit, and returns the number of bytes that are left below it.
    fn room(&mut self) -> u64 {
        let before = std::mem::replace(&mut self.reported_bytes, self.finder.bytes());
        self.tree.0.limits.memory.room_after(self.reported_bytes.saturating_sub(before) as u64)
    }

    fn examine(&mut self, batch: &Batch) {
        self.writes = self.tree.logged_writes(batch);
        self.recalling = self.finder.wanted(&self.writes, self.from.lsn).map(|wanted| (wanted, Lsn::ZERO));
        if self.recalling.is_none() {
            self.replay_writes();
        }
    }

    fn replay_writes(&mut self) {
        for write in &self.writes {
            // The state still shows the winner that this write met if the key has not been written since.
            let unlogged = || {
                let latest = self.tree.0.applied.read().latest_write(&write.change.key);
                latest.filter(|(_, lsn)| *lsn <= write.change.lsn).map(|(version, _)| version)
            };
            let found = self.finder.replay(write, unlogged);
            if write.change.lsn >= self.from.lsn {
                self.older_losers.wanted.extend(found.iter().map(|found| found.loser));
                self.found.extend(found);
            }
        }
    }

    /// Searches the next part of the older log for forgotten keys. After the last part, replays the waiting writes.
    async fn recall_some(&mut self) -> Result<(), Error> {
        let Some((wanted, next)) = &mut self.recalling else { return Ok(()) };
        let from = (*next).max(self.tree.0.storage.bounds().first);
        if from >= self.finder.forgotten_until() {
            self.recalling = None;
            self.replay_writes();
            return Ok(());
        }
        let batch = self.tree.read_batch(from, STEP_BYTES).await?;
        for write in batch.iter().flat_map(|batch| self.tree.logged_writes(batch)) {
            self.finder.recall(&write, wanted);
        }
        if self.finder.bytes() > 3 * MEMORY_BYTES {
            let message =
                "a range delete covers too many keys to list its conflicts; start from now to skip it";
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        *next = batch.map_or(from.next(), |batch| batch.end().lsn);
        // Recalled keys cannot be forgotten yet. Only a range delete needs this many.
        if self.room() == 0 && self.finder.bytes() > self.memory_bytes / 2 {
            return Err(Error::memory_full(
                "memory is full, so the conflicts of a large range delete cannot be listed; raise \
                 limits.max_memory_bytes, or start from now to skip it",
            ));
        }
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Removes the first found conflict and fetches its loser. Returns `None` if the loser has been trimmed.
    async fn take_found(&mut self) -> Result<Option<Conflict>, Error> {
        let Some(loser) = self.found.front().map(|found| found.loser) else { return Ok(None) };
        if self.decoded(loser).is_none() {
            let batch = self.tree.read_batch(loser, FETCH_BYTES).await?;
            self.older_losers.keep(batch.map(|batch| self.tree.logged_writes(&batch)).unwrap_or_default());
        }
        let Some(FoundConflict { key, winner, revealed_at, .. }) = self.found.pop_front() else {
            return Ok(None);
        };
        let has_more = self.found.front().is_some_and(|next| next.revealed_at == revealed_at);
        let cursor = self.tree.cursor_at(if has_more { revealed_at } else { revealed_at.next() });
        let lost = self.decoded(loser).map(|lost| Change { cursor, part: None, ..lost.clone() });
        Ok(lost.map(|lost| Conflict { key, lost, winner, cursor }))
    }

    fn decoded(&self, lsn: Lsn) -> Option<&Change> {
        match self.writes.binary_search_by_key(&lsn, |write| write.change.lsn) {
            Ok(at) => Some(&self.writes[at].change),
            Err(_) => self.older_losers.fetched.get(&lsn),
        }
    }
}
