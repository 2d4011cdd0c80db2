//! [`Changes`]: the feed decoded, one change at a time, for programs that want keys and values.
//!
//! What a reader lacks and the log does not hold comes first, as rows of the state: keys that were set last before the log
//! begins, or that came with a seed. A row that the log overwrites meanwhile is left out, because the log brings what did
//! that. A log that is trimmed past the reader while it gets the rows, or later, brings more rows, not an error.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;

use super::position::{ReadPosition, RowsLeft, WhichRows};
use crate::causal::VersionVector;
use crate::contract::stream_keys::is_stream_key;
use crate::contract::{Change, ChangeView, Start, decode_block, decode_rows};
use crate::error::{Error, ErrorKind};
use crate::feed::{Batch, Cursor, FeedError, FeedReader, KeyRange, StateRow, StateRows};
use crate::id::{Lsn, OriginTag, SeedNumber, Version};
use crate::record::Kind;
use crate::tree::handle::Tree;
use crate::tree::store::ReapGuard;

/// How long a reading that has caught up waits before it says how far everything is complete.
const MARK_PAUSE: Duration = Duration::from_millis(500);

/// Bytes of the log that are decoded at once. A reading keeps several times as much for as long as its caller does not go on.
const STEP_BYTES: usize = 64 * 1024;

/// Entries of the state that are looked at under one lock.
const ROWS_AT_ONCE: usize = if cfg!(test) { 5 } else { 1_024 };
/// Bytes of them that are handed out at once.
const ROWS_BYTES: u64 = 256 * 1024;

/// An item of the stream of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A key changed.
    Change(Change),
    /// Everything of each origin up to its HLC has been handed out.
    Resolved {
        /// Up to where, by origin.
        frontier: VersionVector,
        /// Where reading goes on.
        cursor: Cursor,
    },
}

/// A reading of a tree's changes, in the order of this cluster's log, behind rows of the state if the log does not hold
/// everything.
///
/// A row is a change without a dot. Rows come in the order of their keys, deletes included. The cursor of a row begins the
/// rows anew; [`position`](Changes::position) goes on behind it. While rows are left, the tree keeps what is deleted: drop a
/// reading that you do not go on with.
pub struct Changes {
    tree: Tree,
    reader: Box<dyn FeedReader>,
    /// Records below it were handed out before.
    from: Lsn,
    waiting: VecDeque<Change>,
    /// Rows that are not in `waiting` yet.
    rows: Option<RowsLeft>,
    /// Nothing that the reader may lack is reaped while rows are left.
    reading: Option<ReapGuard>,
    /// Behind what was handed out.
    reached: ReadPosition,
    marked: bool,
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("reached", &self.reached).finish_non_exhaustive()
    }
}

impl Tree {
    /// Reads changes from a start. Each reading is its own.
    pub fn changes(&self, start: Start) -> Changes {
        self.changes_from(match start {
            Start::Beginning => self.cursor_at(Lsn::ZERO).into(),
            Start::Now => self.position_at(self.0.applied.shown().next_lsn),
            // The cursor of a row, or of the first record: everything is to come.
            Start::At(cursor) if cursor.lsn == Lsn::ZERO => cursor.into(),
            // A cursor says nothing of seeds. What came with the last one counts as known.
            Start::At(cursor) => ReadPosition { seed: self.0.seeds.joined(), ..cursor.into() },
        })
    }

    /// Reads changes from where another reading was, also within the rows of the state.
    pub fn changes_from(&self, position: ReadPosition) -> Changes {
        let reached = self.completed(position);
        Changes {
            tree: self.clone(),
            reader: self.feed_in_steps(reached.cursor, STEP_BYTES),
            from: reached.cursor.lsn,
            waiting: VecDeque::new(),
            rows: reached.rows.clone(),
            reading: None,
            reached,
            marked: false,
        }
    }

    /// The position of a reader who has everything below a record of the log.
    pub(crate) fn position_at(&self, lsn: Lsn) -> ReadPosition {
        ReadPosition { cursor: self.cursor_at(lsn), seed: self.0.seeds.joined(), rows: None }
    }

    /// Adds to a position the rows of the state that are needed because the log does not hold all that comes behind it. One
    /// that is not of this log stays as it is; reading there fails.
    fn completed(&self, position: ReadPosition) -> ReadPosition {
        let first = self.0.storage.bounds().first;
        // A seed is joined within the lock of the state.
        let state = self.0.applied.read();
        let (seed, end) = (self.0.seeds.joined(), state.next_lsn());
        let ReadPosition { cursor, seed: known, rows } = position;
        if cursor.incarnation != self.0.identity.incarnation || cursor.lsn > end {
            return cursor.into();
        }
        if known == seed && (rows.is_some() || cursor.lsn >= first) {
            return ReadPosition { cursor, seed, rows };
        }
        let which = if (cursor.lsn, known) == (Lsn::ZERO, SeedNumber::ZERO) && rows.is_none() {
            WhichRows::All
        } else if known == seed && state.remembers(cursor.lsn) {
            WhichRows::Since(cursor.lsn)
        } else {
            WhichRows::AllAndNoOther
        };
        // What of the log is older than a seed may be dead by it, and what says so may be forgotten.
        let seeded = seed > SeedNumber::ZERO && !matches!(which, WhichRows::Since(_));
        let cursor = self.cursor_at(if seeded { end } else { first });
        ReadPosition { cursor, seed, rows: Some(RowsLeft { which, after: None }) }
    }

    /// The next rows that a reader lacks, and after which key to go on. `place` is where it goes on in the log.
    fn rows_left(&self, left: &RowsLeft, place: Cursor) -> (Vec<Change>, Option<Bytes>) {
        let (since, after) =
            (if let WhichRows::Since(lsn) = left.which { lsn } else { Lsn::ZERO }, &left.after);
        // What came with a seed is said to lie at the first position.
        let within = since..place.lsn.max(Lsn::ZERO.next());
        let state = self.0.applied.read();
        let found = state.rows(within, &behind(after.as_deref()), (ROWS_AT_ONCE, ROWS_BYTES));
        let mut changes = Vec::with_capacity(found.rows.len());
        decode_rows(&Batch::of_rows(found.rows, place), &mut changes);
        if left.which == WhichRows::AllAndNoOther {
            // Whatever was there and is forgotten is no newer than this.
            let version = Version { hlc: state.progress().reaped, origin: self.0.identity.origin() };
            let gap = |(from, to)| Change {
                kind: Kind::DeleteRange,
                key: from,
                end_key: Some(to),
                value: Bytes::new(),
                deadline_ms: None,
                version,
                dot: None,
                lsn: place.lsn,
                cursor: place,
                part: None,
            };
            changes.extend(state.gaps(after.as_deref(), found.after.as_deref()).into_iter().map(gap));
            changes.sort_by(|a, b| a.key.cmp(&b.key));
        }
        // A cursor has no room for the key of a row.
        changes.iter_mut().for_each(|change| change.cursor = self.cursor_at(Lsn::ZERO));
        (changes, found.after)
    }
}

impl Changes {
    /// The next event; waits while there is none. Cancel-safe.
    ///
    /// # Errors
    /// `Conflict` when the start is of another log, or behind the end of this one; then a new reading has to start.
    /// `NotFound` once the tree was deleted.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            if let Some(change) = self.waiting.pop_front() {
                self.reached.pass(&change);
                return Ok(Event::Change(change));
            }
            if let Some(left) = self.rows.take() {
                self.take_rows(left);
                if self.waiting.is_empty() {
                    tokio::task::yield_now().await;
                }
                continue;
            }
            if self.reading.is_some() && self.tree.bounds().first <= self.reader.cursor().lsn {
                self.reading = None;
            }
            tokio::select! {
                biased;
                batch = self.reader.next() => {
                    match batch {
                        Ok(batch) => self.waiting.extend(self.tree.decode(&batch, self.from)),
                        Err(FeedError::FellOff { .. } | FeedError::Seeded) => self.begin_again(),
                        Err(error) => return Err(refused(error)),
                    }
                    self.marked = false;
                }
                gone = self.tree.gone() => return Err(gone),
                () = tokio::time::sleep(MARK_PAUSE), if !self.marked => {
                    self.marked = true;
                    if let Some(mark) = self.mark() {
                        self.reached.reach(self.reader.cursor());
                        return Ok(mark);
                    }
                }
            }
        }
    }

    /// Where reading goes on behind the events that were handed out.
    pub fn position(&self) -> &ReadPosition {
        &self.reached
    }

    /// Goes on where the log cannot: with rows of the state.
    fn begin_again(&mut self) {
        self.reached.reach(self.reader.cursor());
        let reading = self.reading.take();
        *self = Self { reading, ..self.tree.changes_from(self.reached.clone()) };
    }

    fn take_rows(&mut self, left: RowsLeft) {
        let tree = self.tree.clone();
        tree.0.applied.settle();
        self.reading.get_or_insert_with(|| tree.0.applied.read().begin_reading());
        let (changes, after) = tree.rows_left(&left, self.reached.cursor);
        if tree.0.seeds.joined() != self.reached.seed {
            // What came just now belongs behind more of the log.
            *self = tree.changes_from(self.reached.clone());
            return;
        }
        self.waiting.extend(changes);
        self.rows = after.map(|after| RowsLeft { after: Some(after), ..left });
    }

    /// The same as a stream; it ends after an error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Event, Error>> + Send {
        futures::stream::unfold(Some(self), |reading| async {
            let mut reading = reading?;
            let event = reading.next().await;
            let rest = event.is_ok().then_some(reading);
            Some((event, rest))
        })
    }

    /// How far everything is complete, if everything applied has been handed out.
    fn mark(&self) -> Option<Event> {
        let shown = self.tree.0.applied.shown();
        let (cursor, frontier) = (self.reader.cursor(), || shown.claimed.frontier.clone());
        (cursor.lsn >= shown.next_lsn).then(|| Event::Resolved { frontier: frontier(), cursor })
    }
}

impl ChangeView for Tree {
    fn decode(&self, batch: &Batch, from: Lsn) -> Vec<Change> {
        let mut changes = Vec::with_capacity(usize::try_from(batch.records()).unwrap_or(0));
        decode_rows(batch, &mut changes);
        let known_log = self.0.known.get();
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let origin = framed.block.origin();
            let incarnation = known_log.incarnation_of(origin).unwrap_or(known_log.incarnation);
            let state = self.0.applied.read();
            let effective = |lsn| !state.superseded_records().contains(lsn);
            decode_block(framed, incarnation, batch, from, effective, &mut changes);
        }
        changes
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let Some(end) = change.end_key.as_deref() else { return Vec::new() };
        self.0.applied.settle();
        self.0.applied.read().removed(&change.key..end, change.lsn, after, limit)
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        let state = self.0.applied.read();
        let reaped = state.progress().reaped;
        change.version.hlc <= reaped
            && state.find(&change.key).is_none_or(|entry| !entry.is_live() && entry.version.hlc <= reaped)
    }

    fn seeded(&self) -> SeedNumber {
        self.0.seeds.joined()
    }

    fn rows(&self, below: Lsn, after: Option<&[u8]>) -> StateRows {
        self.0.applied.settle();
        self.0.applied.read().rows(Lsn::ZERO..below, &behind(after), (ROWS_AT_ONCE, ROWS_BYTES))
    }

    fn rows_of(&self, keys: &KeyRange, below: Lsn) -> StateRows {
        self.0.applied.settle();
        let state = self.0.applied.read();
        let mut found = state.rows(Lsn::ZERO..below, keys, (ROWS_AT_ONCE, ROWS_BYTES));
        found.rows.retain(|row| !is_stream_key(&row.key));
        let forgotten = |key: &&Bytes| state.interest().contains(key) && state.find(key).is_none();
        if let Some(key) = keys.only().filter(forgotten) {
            // Whatever was there is no newer than this.
            let version = Version { hlc: state.progress().reaped, origin: self.0.identity.origin() };
            found.rows.push(StateRow { key: key.clone(), value: None, deadline_ms: None, version });
        }
        found
    }

    fn knows(&self, key: &[u8]) -> bool {
        self.0.applied.settle();
        self.0.applied.read().find(key).is_some()
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        Self::origin_name(self, origin)
    }
}

fn behind(key: Option<&[u8]>) -> KeyRange {
    key.map_or_else(KeyRange::default, |key| KeyRange::default().after(key))
}

fn refused(error: FeedError) -> Error {
    match error {
        FeedError::Failed(error) => error,
        other => Error::new(ErrorKind::Conflict, other.to_string()),
    }
}
