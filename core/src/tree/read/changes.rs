//! [`Changes`]: a reader that decodes the feed into individual changes of keys and values.
//!
//! If a reader needs data that is not in the log, it first receives snapshot rows. These are the keys that were last
//! set before the start of the log, or that came with a seed. A row that is overwritten in the meantime is skipped,
//! because the log delivers the newer write. If the log is trimmed past the reader, during or after the rows, the
//! reader receives more rows instead of an error.
//!
//! A replayed dead letter is not in the log either. A reader first finishes the log up to the replay, because those
//! records may be older, and then receives the replayed values as rows.

use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use tokio::time::{Instant, sleep_until};

use super::dependencies::DependencyLookup;
use super::marks::ReaderMarks;
use crate::causal::VersionVector;
use crate::contract::{
    Change, ChangeView, Outlook, ResolvedMark, SourceView, Start, decode_block_with_merged, decode_rows,
};
use crate::error::{Error, ErrorKind};
use crate::feed::{Batch, Cursor, FeedError, FeedReader, KeyRange, StateRow, StateRows};
use crate::id::{Hlc, Lsn, OriginTag, SeedNumber, TreeTag, Version};
use crate::record::merged::{HiddenKey, Part, is_merged_key};
use crate::record::{Group, Kind};
use crate::tree::formats::read_position::{ReadPosition, RowsLeft, WhichRows};
use crate::tree::handle::Tree;
use crate::tree::store::{HeldChanges, ReapGuard};

/// How long a reader that has caught up waits before it emits [`Event::Resolved`].
const MARK_PAUSE: Duration = Duration::from_millis(500);

/// The number of log bytes decoded at once. A reader holds several times this much until its caller takes the changes.
const STEP_BYTES: usize = 64 * 1024;

/// The maximum number of entries examined under one lock.
const ROWS_AT_ONCE: usize = if cfg!(test) { 5 } else { 1_024 };
/// The maximum size of the snapshot rows returned at once.
const ROWS_BYTES: u64 = 256 * 1024;

/// An event returned by [`Changes`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A key changed.
    Change(Change),
    /// All changes of each origin up to its timestamp in `frontier` have been delivered.
    Resolved {
        /// The timestamp up to which each origin is complete. A sealed site is left out once all its changes have been
        /// delivered.
        frontier: VersionVector,
        /// The cursor from which to resume.
        cursor: Cursor,
    },
}

/// A reader that follows the changes to a tree, in the order of this site's log. To keep a copy of the tree, a
/// [`Feed`](crate::tree::Feed) is simpler.
///
/// If the log does not contain everything that the reader needs, the reader first receives *snapshot rows*. A row is a
/// change without a dot. Rows arrive in key order and include deletes. Resuming from a row's cursor restarts the rows,
/// so use [`position`](Changes::position) to resume after a row.
///
/// While rows remain, the tree does not remove tombstones. Drop a reader that you have stopped using.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::{Event, Start};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// tree.put("order-17", "paid").await?;
/// tree.put("order-18", "open").await?;
///
/// let mut changes = tree.changes(Start::Beginning);
/// let Event::Change(first) = changes.next().await? else { panic!("expected a change") };
/// assert_eq!(first.key, "order-17");
///
/// // Save the position as text, and resume from it later.
/// let saved = changes.position().to_string();
/// let mut resumed = tree.changes_from(saved.parse()?);
/// let Event::Change(second) = resumed.next().await? else { panic!("expected a change") };
/// assert_eq!(second.key, "order-18");
/// # Ok(())
/// # }
/// ```
pub struct Changes {
    tree: Tree,
    reader: Box<dyn FeedReader>,
    /// Records below this position have already been delivered.
    from: Lsn,
    waiting: HeldChanges,
    dependencies: DependencyLookup,
    /// Rows that are not in `waiting` yet.
    rows: Option<RowsLeft>,
    /// Set if dead letters were replayed that the reader has not received: the position that includes them.
    replayed: Option<ReadPosition>,
    /// Keeps tombstones that the reader may need from being reaped while rows remain.
    reading: Option<ReapGuard>,
    /// The position after the last delivered event.
    reached: ReadPosition,
    marked: bool,
    /// When the reader began to wait for the log. It is kept across cancelled calls.
    idle_since: Option<Instant>,
    marks: ReaderMarks,
    ranges: RangeNeeds,
}

/// Tracks the deletes that a reader can only receive as ranges, because the tree no longer knows their keys.
#[derive(Clone, Copy)]
struct RangeNeeds {
    /// Whether the reader cannot apply a range, and must fail instead of missing such a delete.
    is_unable: bool,
    /// Whether such deletes may precede the reader's position.
    has_missed: bool,
    /// A reader that began empty never receives the values that were deleted up to this timestamp.
    harmless_until: Hlc,
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("reached", &self.reached).finish_non_exhaustive()
    }
}

impl Tree {
    /// Returns an independent reader of this tree's changes, beginning at `start`. See [`Changes`] for an example.
    pub fn changes(&self, start: Start) -> Changes {
        self.changes_from(match start {
            Start::Beginning => self.cursor_at(Lsn::ZERO).into(),
            Start::Now => self.position_at(self.0.applied.shown().next_lsn),
            // A cursor carries no seed number, so the reader gets the rows of any seed again.
            Start::At(cursor) => cursor.into(),
        })
    }

    /// Returns a reader that resumes at the position of an earlier reader, which may be within the snapshot rows.
    pub fn changes_from(&self, position: ReadPosition) -> Changes {
        loop {
            let epoch = self.0.seeds.epoch();
            let (reached, latest) = self.completed(position.clone());
            let reader = self.small_feed(reached.cursor);
            // Neither the position nor the reader would notice a seed or a replay between the two calls.
            if self.0.seeds.epoch() != epoch {
                continue;
            }
            let is_empty = (position.cursor.lsn, position.seed) == (Lsn::ZERO, SeedNumber::ZERO);
            let ranges = RangeNeeds {
                is_unable: false,
                // The deletes that a seed, a repair or a restore has caused have no position in the log.
                has_missed: needs_gaps(&reached)
                    && (position.seed != reached.seed || self.has_forgotten_since(position.cursor.lsn)),
                harmless_until: if is_empty { self.0.applied.read().progress().reaped } else { Hlc::ZERO },
            };
            return Changes {
                ranges,
                tree: self.clone(),
                reader,
                from: reached.cursor.lsn,
                waiting: HeldChanges::default(),
                dependencies: DependencyLookup::default(),
                rows: reached.rows.clone(),
                replayed: latest.filter(|latest| latest.seed > reached.seed),
                reading: None,
                reached,
                marked: false,
                idle_since: None,
                marks: ReaderMarks::default(),
            };
        }
    }

    /// Returns whether the tree may have forgotten a key that was deleted, or has expired, at or after `lsn`.
    #[doc(hidden)]
    pub fn has_forgotten_since(&self, lsn: Lsn) -> bool {
        !self.0.applied.read().remembers(lsn)
    }

    /// Returns whether the tree may have forgotten keys that a range delete removed.
    pub(in crate::tree) fn has_forgotten_range(&self, range: &Change) -> bool {
        let state = self.0.applied.read();
        range.version.hlc <= state.progress().reaped && !state.remembers(range.lsn)
    }

    /// Returns a reader of the log whose batches are small enough to be decoded at once.
    pub(in crate::tree) fn small_feed(&self, from: Cursor) -> Box<dyn FeedReader> {
        self.feed_in_steps(from, STEP_BYTES)
    }

    /// Decodes a batch, and reads no file.
    pub(in crate::tree) fn held_changes(&self, batch: &Batch, from: Lsn) -> HeldChanges {
        let mut changes = Vec::with_capacity(usize::try_from(batch.records()).unwrap_or(0));
        decode_rows(batch, &mut changes);
        let known_log = self.0.known.get();
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let origin = framed.block.origin();
            let incarnation = known_log.incarnation_of(origin).unwrap_or(known_log.incarnation);
            let state = self.0.applied.read();
            let effective = |lsn| !state.superseded_records().contains(lsn);
            decode_block_with_merged(framed, incarnation, batch, from, effective, &mut changes);
        }
        self.present_merged(changes)
    }

    /// Gives the changes to merged values their joined keys and current values.
    fn present_merged(&self, changes: Vec<Change>) -> HeldChanges {
        let has_merged_values = self.0.applied.read().has_merged_values();
        // The log can have records of merged values that were all reaped before the tree was opened.
        if !has_merged_values && !changes.iter().any(|change| is_merged_key(&change.key)) {
            return changes.into();
        }
        if changes.iter().any(|change| change.end_key.is_some()) {
            self.0.applied.settle();
        }
        let now = self.0.clock.shown_millis();
        let (mut presented, mut rest) = (HeldChanges::default(), changes.into_iter());
        while rest.len() > 0 {
            let some: Vec<Change> = rest.by_ref().take(ROWS_AT_ONCE).collect();
            presented.append(self.0.applied.read().present(some, now));
        }
        presented
    }

    /// Returns the position of a reader that has received everything below `lsn`.
    pub(crate) fn position_at(&self, lsn: Lsn) -> ReadPosition {
        ReadPosition { cursor: self.cursor_at(lsn), seed: self.0.seeds.joined(), rows: None }
    }

    /// Adds snapshot rows to a position if the log does not contain everything after it, and also returns the latest
    /// position. A position from another log is returned alone and without rows, and reading from it fails.
    fn completed(&self, position: ReadPosition) -> (ReadPosition, Option<ReadPosition>) {
        let first = self.0.storage.bounds().first;
        // Seeds are merged under the state lock, so the seed number matches the state.
        let state = self.0.applied.read();
        let (imported, latest) = (self.0.seeds.imported(), self.position_at(state.next_lsn()));
        let ReadPosition { cursor, seed: known, rows } = position;
        if cursor.incarnation != self.0.identity.incarnation || cursor.lsn > latest.cursor.lsn {
            return (cursor.into(), None);
        }
        // The numbers after `imported` belong to replayed values, which a reader receives without skipping the log.
        let is_current = (imported..=latest.seed).contains(&known);
        if is_current && (rows.is_some() || cursor.lsn >= first) {
            return (ReadPosition { cursor, seed: known, rows }, Some(latest));
        }
        let which = if (cursor.lsn, known) == (Lsn::ZERO, SeedNumber::ZERO) && rows.is_none() {
            WhichRows::All
        } else if is_current && state.remembers(cursor.lsn) {
            WhichRows::Since(cursor.lsn)
        } else {
            WhichRows::AllAndNoOther
        };
        // A seed may have superseded older log records, and the tombstones that show this may be gone. Skip them.
        let (cursor, seed) = if imported > SeedNumber::ZERO && !matches!(which, WhichRows::Since(_)) {
            (latest.cursor, latest.seed)
        } else {
            (self.cursor_at(first), if is_current { known } else { imported })
        };
        (ReadPosition { cursor, seed, rows: Some(RowsLeft { which, after: None }) }, Some(latest))
    }

    /// Returns the next snapshot rows in `keys` for a reader that has reached `reached`, and the key after which to continue.
    pub(super) fn rows_left(
        &self,
        left: &RowsLeft,
        reached: &ReadPosition,
        keys: KeyRange,
    ) -> (HeldChanges, Option<Bytes>) {
        let (place, after) = (reached.cursor, &left.after);
        // Entries that are not in the log count as being at its first position.
        let logged = Lsn::ZERO.next();
        let mut within = match left.which {
            WhichRows::Unlogged => Lsn::ZERO..logged,
            WhichRows::Since(lsn) => lsn..place.lsn.max(logged),
            WhichRows::All | WhichRows::AllAndNoOther => Lsn::ZERO..place.lsn.max(logged),
        };
        let (now, state) = (self.0.clock.shown_millis(), self.0.applied.read());
        if reached.seed < self.0.seeds.joined() {
            // A replayed value may be newer than records that are still to come, so it follows them.
            within.start = within.start.max(logged);
        }
        let found =
            state.joined_rows(within, &behind(keys, after.as_deref()), (ROWS_AT_ONCE, ROWS_BYTES), now);
        let (last, mut deletes) = (found.after.clone(), Vec::new());
        if left.which == WhichRows::AllAndNoOther {
            // No reaped entry is newer than this version.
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
                cross_tree: None,
                merged: None,
            };
            let gaps = state.joined_gaps(after.as_deref(), found.after.as_deref(), ROWS_AT_ONCE);
            deletes.extend(gaps.into_iter().map(gap));
        }
        let changes = state.present_rows(found, place, now, |changes| {
            if !deletes.is_empty() {
                changes.append(&mut deletes);
                changes.sort_by(|a, b| a.key.cmp(&b.key));
            }
            // A cursor has no room for the key of a row.
            changes.iter_mut().for_each(|change| change.cursor = self.cursor_at(Lsn::ZERO));
        });
        (changes, last)
    }
}

/// Returns whether a reader at this position must drop the keys between its snapshot rows.
fn needs_gaps(position: &ReadPosition) -> bool {
    position.rows.as_ref().is_some_and(|rows| rows.which == WhichRows::AllAndNoOther)
}

impl Changes {
    /// Adapts the reader to a client that replaces each range delete by the keys that [`ChangeView::removed`] lists.
    /// [`next`](Self::next) then fails with `FellOff` where that client could miss a delete.
    #[doc(hidden)]
    #[must_use]
    pub fn without_ranges(mut self) -> Self {
        self.ranges.is_unable = true;
        self
    }

    /// Returns the next event, waiting until there is one. Cancel-safe.
    ///
    /// # Errors
    /// - `Conflict` if the start position belongs to another log or is past the end of this one. Start a new reader.
    /// - `NotFound` if the tree was deleted, and `Unavailable` if the site has stopped.
    /// - `Corrupt` or `Unavailable` if the next value is on disk and cannot be read. The next call tries again.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            tokio::task::consume_budget().await;
            self.tree.check_open()?;
            if self.ranges.is_unable && self.misses_deletes() {
                let message = "the tree has forgotten deleted keys that this reader has not received, and its format \
                               cannot express a range of keys; resume in the json format, or discard your copy and \
                               read from the beginning";
                return Err(Error::fell_off(message));
            }
            if self.waiting.is_next_on_disk() {
                Box::pin(self.fetch_values()).await?;
            }
            if let Some(change) = self.waiting.pop().transpose()? {
                self.reached.pass(&change);
                self.dependencies.pass(&change);
                self.marks.examine_change(&self.tree, &change);
                return Ok(Event::Change(change));
            }
            self.dependencies = DependencyLookup::default();
            if let Some(left) = self.rows.take() {
                self.take_rows(left);
                if self.waiting.is_empty() {
                    tokio::task::yield_now().await;
                }
                continue;
            }
            let cursor = self.reader.cursor();
            if let Some(replayed) = self.replayed.take_if(|replayed| replayed.cursor.lsn <= cursor.lsn) {
                self.rows = Some(RowsLeft { which: WhichRows::Unlogged, after: None });
                self.reached = ReadPosition { cursor, rows: self.rows.clone(), ..replayed };
                continue;
            }
            if self.reading.is_some() && self.tree.bounds().first <= self.reader.cursor().lsn {
                self.reading = None;
            }
            let due = self.marks.periodic(&self.tree, cursor.lsn).await;
            if let Some(mark) = due.and_then(|outlook| self.mark(outlook)) {
                return Ok(mark);
            }
            let mark_at = *self.idle_since.get_or_insert_with(Instant::now) + MARK_PAUSE;
            let periodic_mark = self.marks.due(cursor.lsn);
            tokio::select! {
                biased;
                batch = self.reader.next() => {
                    match batch {
                        Ok(batch) => {
                            self.waiting.append(self.tree.held_changes(&batch, self.from));
                            self.dependencies = DependencyLookup::of(batch);
                        }
                        Err(FeedError::FellOff { .. } | FeedError::Seeded) => self.begin_again(),
                        Err(error) => return Err(refused(error)),
                    }
                    (self.marked, self.idle_since) = (false, None);
                }
                gone = self.tree.gone() => return Err(gone),
                () = sleep_until(mark_at), if !self.marked => {
                    let outlook = Outlook::of(&self.tree).await;
                    self.marked = true;
                    if let Some(mark) = self.mark(outlook) {
                        return Ok(mark);
                    }
                }
                () = self.marks.outdated(&self.tree), if self.marked => self.marked = false,
                () = periodic_mark => {}
            }
        }
    }

    /// Makes the reader emit [`Event::Resolved`] about once a second while the tree is busy, and every 5 s while it is
    /// idle. Otherwise it emits one when the writes pause, and another when the other sites have passed the last of
    /// them. That is too seldom for closing time windows.
    ///
    /// A site that is added or readmitted can bring writes that are older than a mark, so compare each version with it.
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

    /// Returns the last [`Event::Resolved`] with the names of all sites.
    #[doc(hidden)]
    pub fn last_mark(&self) -> ResolvedMark {
        self.marks.named(&self.tree)
    }

    /// Returns the position after the last delivered event. Pass it to [`Tree::changes_from`] to resume.
    pub fn position(&self) -> &ReadPosition {
        &self.reached
    }

    /// Returns the writes that the last change depends on, as [`Change::dependencies`] describes them. Ask before you
    /// call [`next`](Self::next) again. Returns `None` after a snapshot row or an [`Event::Resolved`].
    pub fn dependencies(&self) -> Option<VersionVector> {
        self.dependencies.of_last_change()
    }

    /// Falls back to snapshot rows when the reader cannot continue from the log.
    fn begin_again(&mut self) {
        self.reached.reach(self.reader.cursor());
        self.reopen();
    }

    /// Reads the values of the next changes. After a failure, the reader looks them up again, because a write or a repair
    /// may have replaced the unreadable one.
    async fn fetch_values(&mut self) -> Result<(), Error> {
        self.waiting.fetch_some().await.inspect_err(|_| self.reopen())
    }

    fn reopen(&mut self) {
        let (reading, marks) = (self.reading.take(), std::mem::take(&mut self.marks));
        *self = Self { reading, marks, ..self.reopened() };
    }

    /// Returns a new reader at the same position. It is in time for the tombstones of a seed that has just arrived.
    fn reopened(&self) -> Self {
        let reopened = self.tree.changes_from(self.reached.clone());
        let has_missed = self.ranges.has_missed
            || needs_gaps(&reopened.reached) && self.tree.has_forgotten_since(self.reached.cursor.lsn);
        Self { ranges: RangeNeeds { has_missed, ..self.ranges }, ..reopened }
    }

    /// Returns whether the reader needs deletes of forgotten keys, either before its position or in the next change.
    fn misses_deletes(&self) -> bool {
        let is_forgotten = |range: &Change| {
            self.ranges.harmless_until < range.version.hlc && self.tree.has_forgotten_range(range)
        };
        let range = self.waiting.next_range().filter(|next| next.dot.is_some());
        self.ranges.has_missed || range.is_some_and(is_forgotten)
    }

    fn take_rows(&mut self, left: RowsLeft) {
        let tree = self.tree.clone();
        tree.0.applied.settle();
        self.reading.get_or_insert_with(|| tree.0.applied.read().begin_reading());
        let (changes, after) = tree.rows_left(&left, &self.reached, KeyRange::default());
        if tree.0.seeds.imported() > self.reached.seed {
            // A seed was just merged, and its rows belong after a later log position. Recompute the position.
            let marks = std::mem::take(&mut self.marks);
            *self = Self { marks, ..self.reopened() };
            return;
        }
        self.waiting.append(changes);
        self.rows = after.map(|after| RowsLeft { after: Some(after), ..left });
    }

    /// Converts the reader into a stream of events. The stream ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Event, Error>> + Send {
        futures::stream::unfold(Some(self), |reading| async {
            let mut reading = reading?;
            let event = reading.next().await;
            let rest = event.is_ok().then_some(reading);
            Some((event, rest))
        })
    }

    /// Returns an [`Event::Resolved`] if everything that `outlook` covers has been delivered.
    fn mark(&mut self, outlook: Outlook) -> Option<Event> {
        let cursor = self.reader.cursor();
        if cursor.lsn < outlook.end() || self.reached.seed != self.tree.0.seeds.joined() {
            return None;
        }
        self.reached.reach(cursor);
        Some(Event::Resolved { frontier: self.marks.mark(&self.tree, outlook, cursor.lsn), cursor })
    }
}

impl ChangeView for Tree {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        self.held_changes(batch, from).read()
    }

    fn bytes_to_fetch(&self, group: &Group) -> u64 {
        if !self.has_values_on_disk() || !self.has_merge_feature() {
            return 0;
        }
        let (state, mut bytes) = (self.0.applied.read(), 0);
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            let own = HiddenKey::parse(record.key).filter(|hidden| hidden.part == Part::Own);
            let value = own.and_then(|own| state.find(&own.key)?.value());
            bytes += value.filter(|value| value.resident().is_none()).map_or(0, |value| value.len() as u64);
        }
        bytes
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let Some(end) = change.end_key.as_deref() else { return Vec::new() };
        self.0.applied.settle();
        self.0.applied.read().removed(&change.key..end, change.lsn, after, limit)
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        let state = self.0.applied.read();
        let reaped = state.progress().reaped;
        change.merged.is_none()
            && change.version.hlc <= reaped
            && state.find(&change.key).is_none_or(|entry| !entry.is_live() && entry.version.hlc <= reaped)
    }

    fn seeded(&self) -> SeedNumber {
        self.0.seeds.joined()
    }

    fn try_rows(&self, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, Error> {
        self.try_rows_of(&behind(KeyRange::default(), after), below)
    }

    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        self.0.applied.settle();
        let (now, state) = (self.0.clock.shown_millis(), self.0.applied.read());
        let found = state.joined_rows(Lsn::ZERO..below, keys, (ROWS_AT_ONCE, ROWS_BYTES), now);
        let forgotten = |key: &&Bytes| {
            state.interest().contains(key)
                && state.entries_of(key).is_empty()
                && !state.parts(key).has_elements()
        };
        let (forgotten, reaped) = (keys.only().filter(forgotten), state.progress().reaped);
        drop(state);
        let mut found = found.read()?;
        if let Some(key) = forgotten {
            // No reaped entry is newer than this version.
            let version = Version { hlc: reaped, origin: self.0.identity.origin() };
            found.rows.insert(0, StateRow { key: key.clone(), value: None, deadline_ms: None, version });
        }
        Ok(found)
    }

    fn knows(&self, key: &[u8]) -> bool {
        self.0.applied.settle();
        !self.0.applied.read().entries_of(key).is_empty()
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        Some(self)
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        Self::origin_name(self, origin)
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        Self::tree_name(self, tree)
    }
}

fn behind(keys: KeyRange, key: Option<&[u8]>) -> KeyRange {
    if let Some(key) = key { keys.after(key) } else { keys }
}

fn refused(error: FeedError) -> Error {
    match error {
        FeedError::Failed(error) => error,
        other => Error::new(ErrorKind::Conflict, other.to_string()),
    }
}
