//! The tree as a [`FeedSource`]: its applied log, by cursor.

use std::sync::Arc;

use async_trait::async_trait;

use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::feed::{Batch, Cursor, FeedError, FeedReader, FeedSource, Resolved};
use crate::id::Lsn;
use crate::latest::Follower;
use crate::record::Group;
use crate::tree::handle::Tree;
use crate::wal::GroupReader;

impl FeedSource for Tree {
    fn feed(&self, from: Cursor) -> Box<dyn FeedReader> {
        self.feed_in_steps(from, self.0.limits.read_bytes)
    }
}

/// A reader of a tree's log. It returns records once they are applied, which is later than when they are durable.
struct TreeReader {
    tree: Tree,
    moved: Follower<(Lsn, u64)>,
    cursor: Cursor,
    /// The size of a batch in bytes. A single larger group can exceed it.
    step: usize,
    disk: Box<dyn GroupReader>,
    /// The seed epoch when the reader was created.
    epoch: u64,
}

impl Tree {
    /// Returns a log reader whose batches have about `bytes` bytes.
    pub(super) fn feed_in_steps(&self, from: Cursor, bytes: usize) -> Box<dyn FeedReader> {
        let step = bytes.min(self.0.limits.read_bytes);
        Box::new(TreeReader {
            tree: self.clone(),
            moved: self.0.applied.moved.follow(),
            cursor: from,
            step,
            disk: self.0.applied.log.reader(step),
            epoch: self.0.seeds.epoch(),
        })
    }

    /// Checks that a reader can resume at `cursor`.
    pub(super) fn check_cursor(&self, cursor: Cursor) -> Result<(), FeedError> {
        // A group is applied shortly before it is announced, and a reader may start in between.
        let end = self.0.applied.shown().next_lsn;
        if cursor.incarnation != self.0.identity.incarnation || cursor.lsn > end {
            return Err(FeedError::Foreign { cursor });
        }
        let lowest = self.0.storage.bounds().first;
        if cursor.lsn < lowest { Err(FeedError::FellOff { lowest }) } else { Ok(()) }
    }

    /// Checks that no seed was merged since `epoch`. A seed's data is not in the log, and later records may depend on
    /// it.
    pub(super) fn check_seeds(&self, epoch: u64) -> Result<(), FeedError> {
        if self.0.seeds.epoch() == epoch { Ok(()) } else { Err(FeedError::Seeded) }
    }

    /// Converts a failed read of the log into a feed error.
    pub(super) fn feed_error(&self, error: StorageError) -> FeedError {
        if error.kind() == StorageErrorKind::Trimmed {
            return FeedError::FellOff { lowest: self.0.storage.bounds().first };
        }
        FeedError::Failed(Error::from(error))
    }
}

impl TreeReader {
    /// Reads groups from the cursor on: from memory if they are cached, otherwise from disk with read-ahead.
    async fn read(&mut self, end: Lsn) -> Result<Vec<Arc<Group>>, FeedError> {
        let (inner, from) = (&self.tree.0, self.cursor.lsn);
        if let Some(groups) = inner.applied.log.recent(from, self.step) {
            self.disk.rest();
            return Ok(groups);
        }
        self.disk.next(from, end).await.map_err(|error| self.tree.feed_error(error))
    }
}

#[async_trait]
impl FeedReader for TreeReader {
    async fn next(&mut self) -> Result<Batch, FeedError> {
        tokio::task::consume_budget().await;
        loop {
            let end = self.moved.get_and_mark_seen().0;
            self.tree.check_seeds(self.epoch)?;
            self.tree.check_cursor(self.cursor)?;
            if self.cursor.lsn < end {
                let mut groups = self.read(end).await?;
                // The log may be durable beyond what is applied.
                groups.truncate(groups.partition_point(|group| group.next_lsn() <= end));
                self.tree.check_seeds(self.epoch)?;
                if let Some(last) = groups.last() {
                    let start = self.cursor;
                    self.cursor = Cursor { lsn: last.next_lsn(), ..start };
                    return Ok(Batch::new(groups, start, self.cursor));
                }
                let said =
                    format!("the log ends at {}, but the tree has applied it up to {end}", self.cursor.lsn);
                return Err(FeedError::Failed(Error::new(ErrorKind::Corrupt, said)));
            }
            self.disk.rest();
            self.tree.check_open()?;
            self.moved.changed().await;
        }
    }

    async fn idle(&mut self) -> Result<Option<Batch>, FeedError> {
        // Read this before the tails, so that they include every write up to it.
        let limit = self.tree.closed_limit();
        let (end, tails) = {
            let shown = self.tree.0.applied.shown();
            (shown.next_lsn, self.tree.own_marks_of(&shown.claimed))
        };
        if self.cursor.lsn < end {
            return Ok(None);
        }
        // If the writer is at the end of the applied log, nothing was applied between the two checks. The closed
        // timestamp then refers to exactly these tails.
        let Some((closed, next)) = self.tree.0.writer.resolved().await? else { return Ok(None) };
        self.tree.check_seeds(self.epoch)?;
        let unchanged = self.tree.0.applied.shown().next_lsn == end && next >= end;
        if !unchanged {
            return Ok(None);
        }
        Ok(Some(Batch::idle(self.cursor, Resolved { closed: limit.unwrap_or(closed), tails })))
    }

    fn cursor(&self) -> Cursor {
        self.cursor
    }
}
