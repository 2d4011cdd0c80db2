//! [`FilteredFeed`], which reads the log records that match a filter, and reads of a single partition by offset.

use crate::contract::Change;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::feed::{Cursor, FeedError, FeedOptions, FilteredBatch};
use crate::id::{Dot, Lsn, Offset, OriginTag, PartitionId, Version};
use crate::latest::Follower;
use crate::record::Kind;
use crate::record::merged::is_merged_key;
use crate::tree::handle::Tree;
use crate::wal::{LogIdentity, LogSelector, PartitionExtent, Selected, Selection};

/// A reader of the records in a tree's log that match a filter. It returns records once they are applied, which is
/// later than when they are durable.
pub struct FilteredFeed {
    tree: Tree,
    moved: Follower<(Lsn, u64)>,
    cursor: Cursor,
    /// The seed epoch when the reader was created.
    epoch: u64,
    disk: LogSelector,
}

impl std::fmt::Debug for FilteredFeed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FilteredFeed").field("cursor", &self.cursor).finish_non_exhaustive()
    }
}

/// A page of records from one partition, returned by [`Tree::read_partition`].
#[derive(Clone, Debug)]
pub struct PartitionPage {
    /// The records, in offset order.
    pub records: Selection,
    /// The offset to request next. It accounts for gaps in the offsets.
    pub next: Offset,
}

impl Tree {
    /// Returns a reader that starts at `from` and returns the records selected by `options`.
    pub fn feed_with(&self, from: Cursor, options: FeedOptions) -> FilteredFeed {
        FilteredFeed {
            tree: self.clone(),
            moved: self.0.applied.moved.follow(),
            cursor: from,
            epoch: self.0.seeds.epoch(),
            disk: LogSelector::new(self.0.applied.log.storage().clone(), options.filter),
        }
    }

    /// Decodes a filtered batch into changes. Omits writes that had already lost to a higher version when they arrived.
    ///
    /// # Errors
    /// Fails if a change to a deadline needs a value that cannot be read.
    pub fn try_decode_filtered(&self, batch: &FilteredBatch) -> Result<Vec<Change>, Error> {
        let (selection, known_log) = (batch.selection(), self.0.known.get());
        let (now, state) = (self.0.clock.shown_millis(), self.0.applied.read());
        let won = |record: &Selected<'_>| {
            record.record.kind != Kind::Mark
                && (!is_stream_key(record.record.key) || is_merged_key(record.record.key))
                && !state.superseded_records().contains(record.lsn)
        };
        let change = |record: Selected<'_>| change_of(&known_log, selection, &record, batch.end());
        let changes = state.present(selection.iter().filter(won).map(change).collect(), now);
        drop(state);
        changes.read()
    }

    /// Returns the extent of an origin's partition in the retained log: its first offset, its next offset, and its size
    /// in records and bytes. The numbers come from the log's index.
    pub fn partition(&self, origin: OriginTag, partition: PartitionId) -> PartitionExtent {
        let extent = self.0.storage.partition((origin, partition));
        let state = self.0.applied.read();
        let marks = state.progress().watermarks.origin(origin);
        // Coverage can reach further than the last record, where there are gaps.
        let covered = marks.map_or(Offset::ZERO, |marks| marks.get(partition).next);
        PartitionExtent { next: extent.next.max(covered), ..extent }
    }

    /// Reads about `limit` bytes of records from one partition of an origin, starting at offset `from`.
    ///
    /// # Errors
    /// - `Conflict` if the log has been trimmed past `from`.
    /// - `Invalid` if the tree has no such partition.
    pub async fn read_partition(
        &self,
        (origin, partition): (OriginTag, PartitionId),
        from: Offset,
        limit: usize,
    ) -> Result<PartitionPage, Error> {
        let partitions = self.0.identity.partitions;
        if partition.get() >= partitions {
            let said = format!(
                "partition {partition} does not exist: the tree has {partitions} partitions, numbered from 0"
            );
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let (end, covered) = {
            let state = self.0.applied.read();
            let marks = state.progress().watermarks.origin(origin);
            (state.next_lsn(), marks.map_or(Offset::ZERO, |marks| marks.get(partition).next))
        };
        let first = self.0.storage.trimmed_end(origin, partition);
        if from < first {
            let said = format!(
                "offset {from} has been trimmed and the partition starts at offset {first}: \
                 take a snapshot and resume from there"
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        let key = (origin, partition);
        let records = self.0.storage.read_partition(key, from, end, limit.max(1)).await?;
        let last = records.iter().last().map(|last| last.offset.next());
        // A short page contains all records up to `covered`, so the remaining offsets are gaps.
        let next = if records.bytes() >= limit { last.unwrap_or(from) } else { covered.max(from) };
        Ok(PartitionPage { records, next })
    }
}

impl FilteredFeed {
    /// Returns the matching records from the next section of the log, waiting until there is a new section.
    ///
    /// Cancel-safe: the cursor advances only when a batch is returned.
    ///
    /// # Errors
    /// After any error, the reader cannot continue. Create a new one.
    pub async fn next(&mut self) -> Result<FilteredBatch, FeedError> {
        tokio::task::consume_budget().await;
        loop {
            let end = self.moved.get_and_mark_seen().0;
            self.tree.check_open()?;
            self.tree.check_seeds(self.epoch)?;
            self.tree.check_cursor(self.cursor)?;
            if self.cursor.lsn < end {
                let selection = self.select(end).await?;
                self.tree.check_seeds(self.epoch)?;
                let start = self.cursor;
                let next = selection.next();
                if next <= start.lsn || next > end {
                    let said = format!(
                        "a read of the log from {} ended at {next}, but the tree has applied it up to {end}",
                        start.lsn
                    );
                    return Err(FeedError::Failed(Error::new(ErrorKind::Corrupt, said)));
                }
                self.cursor = Cursor { lsn: next, ..start };
                return Ok(FilteredBatch::new(selection, start, self.cursor));
            }
            self.disk.rest();
            self.moved.changed().await;
        }
    }

    /// Selects records from memory if they are cached, otherwise through the log's provider.
    async fn select(&mut self, end: Lsn) -> Result<Selection, FeedError> {
        let (inner, from) = (&self.tree.0, self.cursor.lsn);
        if let Some(groups) = inner.applied.log.recent(from, inner.limits.read_bytes) {
            self.disk.rest();
            let selected = Selection::of_groups(&groups, (from, end), self.disk.filter());
            return selected.map_err(|error| self.tree.feed_error(error));
        }
        self.disk.next(from, end).await.map_err(|error| self.tree.feed_error(error))
    }

    /// Returns the cursor from which the next batch is read.
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }
}

fn change_of(known_log: &LogIdentity, selection: &Selection, selected: &Selected<'_>, end: Cursor) -> Change {
    let (record, origin) = (&selected.record, selected.origin);
    let incarnation = known_log.incarnation_of(origin).unwrap_or(known_log.incarnation);
    Change {
        kind: record.kind,
        key: selection.slice(record.key),
        end_key: record.end_key.map(|end| selection.slice(end)),
        value: selection.slice(record.value),
        deadline_ms: record.deadline_ms,
        version: Version { hlc: record.hlc, origin },
        dot: Some(Dot { origin, incarnation, partition: record.partition, offset: selected.offset }),
        lsn: selected.lsn,
        cursor: Cursor { lsn: selected.lsn.next(), ..end },
        part: None,
        cross_tree: record.cross_tree(),
        merged: None,
    }
}
