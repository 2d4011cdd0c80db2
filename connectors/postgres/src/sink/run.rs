//! [`PostgresRun`]: one run of the sink. It collects changes into chunks, and decides when a transaction ends.
//!
//! At most one commit is in flight. Changes that arrive meanwhile are sent as part of the next transaction, so
//! transactions grow with the load. That transaction is committed only once the previous one has succeeded, or its
//! position would cover the rows of a failed one.

use std::time::Duration;

use bytes::Bytes;
use tidewire_connectors_base::format::{FormatSettings, RowRedactor};
use tidewire_connectors_base::internal::{ColumnGuard, NewestWrite, TreeLineage};
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::Version;
use tidewire_core::record::Kind;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, ValueType};
use tokio::time::{Instant, sleep_until};

use super::chunk::{Chunk, Write};
use super::errors::Step;
use super::matched_columns::MatchedColumns;
use super::progress::Progress;
use super::startup::{encode_state, full_name};
use super::writer::TableWriter;
use crate::causes;

/// The shortest time between two commits, so that a trickle of changes does not cost one transaction each.
pub(super) const COMMIT_INTERVAL: Duration = Duration::from_millis(10);
/// How often an idle sink looks whether its connection is still open, and behind a pooler, at its progress.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The number of removed keys that are looked up at a time for a range delete.
const REMOVED_AT_ONCE: usize = 1_000;

pub(super) struct PostgresRun {
    ctx: SinkContext,
    lineage: TreeLineage,
    pub(super) writer: TableWriter,
    /// The changes that have not been sent.
    chunk: Chunk,
    /// Whether anything was accepted that no commit covers yet.
    has_uncommitted: bool,
    /// The last batch ended inside a group, where no transaction may end.
    within_group: bool,
    /// The end of the last whole group that was accepted.
    reached: Cursor,
    /// The position of the commit that is in flight.
    committing: Option<Cursor>,
    /// The position in the progress table.
    committed: Option<Cursor>,
    /// It is ahead of `committed` if the log has no changes in between.
    durable: Cursor,
    reported: Cursor,
    next_commit: Instant,
    next_idle_check: Instant,
    pub(super) snapshot: Option<SnapshotPosition>,
    newest_write: Option<NewestWrite>,
    matched: MatchedColumns,
    guard: ColumnGuard,
    redactor: RowRedactor,
}

impl PostgresRun {
    pub(super) fn new(ctx: SinkContext, format: &FormatSettings, writer: TableWriter, from: Cursor) -> Self {
        Self {
            lineage: TreeLineage::default(),
            matched: MatchedColumns::new(writer.encoder.matched_columns(), &ctx),
            guard: ColumnGuard::of_keys(format, None, &ctx),
            redactor: RowRedactor::new(format, &ctx.changes),
            ctx,
            writer,
            chunk: Chunk::default(),
            has_uncommitted: false,
            within_group: false,
            reached: from,
            committing: None,
            committed: None,
            durable: from,
            reported: from,
            next_commit: Instant::now(),
            next_idle_check: Instant::now() + IDLE_INTERVAL,
            snapshot: None,
            newest_write: None,
        }
    }

    /// Adopts the progress that an earlier run has committed.
    pub(super) fn continue_after(&mut self, committed: Cursor, progress: &Progress) {
        self.committed = Some(committed);
        (self.snapshot, self.newest_write) = (progress.snapshot(), progress.newest_write);
    }

    pub(super) fn state(&self) -> Bytes {
        self.committed
            .map(|committed| encode_state(&full_name(&self.writer.session), committed))
            .unwrap_or_default()
    }

    pub(super) async fn write(&mut self, batch: &Batch) -> Result<(), SinkError> {
        self.guard.check(batch)?;
        let changes =
            self.ctx.changes.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        self.matched.check(&changes, !batch.rows().is_empty())?;
        self.lineage.refresh(&*self.ctx.log);
        for change in &changes {
            // A delete that finds its row needs no probe, so it must not replace the write of that row.
            if self.writer.obstacles.may_hide_rows
                && change.kind == Kind::Delete
                && self.chunk.contains(&change.key)
            {
                self.send_and_wait_for_room().await?;
            }
            self.lineage.add_hops(change, &mut self.chunk.via);
            if change.kind == Kind::DeleteRange {
                self.delete_range(change).await?;
            } else {
                self.add(change)?;
                self.send_if_full().await?;
            }
        }
        self.has_uncommitted |= !changes.is_empty() || batch.snapshot().is_some();
        self.newest_write = NewestWrite::of(self.ctx.cluster.tag(), &changes).or(self.newest_write);
        if let Some(snapshot) = batch.snapshot() {
            self.snapshot = Some(snapshot.clone());
        }
        self.within_group = batch.ends_within_group();
        if !self.within_group {
            self.reached = batch.end();
        }
        Ok(())
    }

    fn add(&mut self, change: &Change) -> Result<(), SinkError> {
        let (write, encoder) = (write_of(change), &self.writer.encoder);
        // A later range delete would not list a forgotten key, so that key is deleted now.
        if change.kind == Kind::Set && !self.ctx.changes.is_forgotten(change) {
            let change = self.redactor.apply(change)?;
            if change.kind == Kind::Set {
                return self.chunk.upsert(&change.key, write, |cells| encoder.encode(&change, cells));
            }
        }
        if matches!(change.kind, Kind::Set | Kind::Delete) && encoder.may_have_row(&change.key) {
            self.chunk.delete(&change.key, write);
        }
        Ok(())
    }

    /// Deletes the keys that lost against a range delete in the tree. A range in SQL would depend on the key column's
    /// collation, and could not tell which elements of a collection have survived.
    async fn delete_range(&mut self, range: &Change) -> Result<(), SinkError> {
        let write = Write { is_forced: true, ..write_of(range) };
        let mut after = None;
        loop {
            let mut keys = self.ctx.changes.removed(range, after.as_deref(), REMOVED_AT_ONCE);
            for key in keys.iter().filter(|key| self.writer.encoder.may_have_row(key)) {
                self.chunk.delete(key, write);
            }
            self.send_if_full().await?;
            if keys.len() < REMOVED_AT_ONCE {
                return Ok(());
            }
            after = keys.pop();
        }
    }

    /// Reports that a listing of the table can miss stale rows, if a policy may hide some.
    pub(super) fn report_unlisted_rows(&self) {
        if self.writer.obstacles.may_hide_rows {
            self.ctx.findings.raise(&causes::HIDDEN_ROWS, &[]);
        }
    }

    /// Deletes those of the table's own keys that contain a hidden field. They were written before the field was
    /// hidden, and no change can remove them.
    pub(super) fn delete_hidden(&mut self, listed: &[(Bytes, Version)]) {
        for (key, _) in listed.iter().filter(|(key, _)| !self.writer.encoder.may_have_row(key)) {
            self.chunk.delete(key, Write { version: 0, is_forced: true });
            self.has_uncommitted = true;
        }
    }

    async fn send_if_full(&mut self) -> Result<(), SinkError> {
        if self.chunk.is_full() {
            self.send_and_wait_for_room().await?;
        }
        Ok(())
    }

    async fn send_and_wait_for_room(&mut self) -> Result<(), SinkError> {
        self.send_chunk();
        while self.writer.pipeline.is_full() {
            self.complete_statement().await?;
        }
        Ok(())
    }

    fn send_chunk(&mut self) {
        if !self.chunk.is_empty() {
            self.writer.send_rows(std::mem::take(&mut self.chunk));
        }
    }

    fn can_commit(&self) -> bool {
        self.has_uncommitted && self.committing.is_none() && !self.within_group
    }

    fn send_commit(&mut self) {
        self.send_chunk();
        let progress =
            Progress::to_commit(&self.ctx, self.reached, self.snapshot.as_ref(), self.newest_write);
        self.writer.send_commit(&progress);
        (self.committing, self.has_uncommitted) = (Some(self.reached), false);
        self.next_commit = Instant::now() + COMMIT_INTERVAL;
    }

    /// Waits for the result of the oldest statement. Cancel-safe.
    async fn complete_statement(&mut self) -> Result<(), SinkError> {
        if self.writer.pipeline.complete().await? == Step::Commit {
            self.committed = self.committing.take();
            self.durable = self.committed.unwrap_or(self.durable);
        }
        Ok(())
    }

    /// Returns the durable position if it has advanced since it was last returned.
    fn newly_durable(&mut self) -> Option<Cursor> {
        if !self.has_uncommitted && self.committing.is_none() {
            self.durable = self.reached;
        }
        (std::mem::replace(&mut self.reported, self.durable) != self.durable).then_some(self.durable)
    }

    pub(super) async fn durable(&mut self) -> Result<Cursor, SinkError> {
        loop {
            if let Some(durable) = self.newly_durable() {
                return Ok(durable);
            }
            if !self.can_commit() && self.writer.pipeline.is_empty() {
                // The server may have failed over or been restored. The next run checks that the table has lost nothing.
                if self.writer.session.client.is_closed() {
                    return Err(SinkError::new_run("PostgreSQL has closed the connection"));
                }
                sleep_until(self.next_idle_check).await;
                self.next_idle_check = Instant::now() + IDLE_INTERVAL;
                self.writer.send_idle_check();
            } else if !self.can_commit() {
                self.complete_statement().await?;
            } else if Instant::now() < self.next_commit {
                sleep_until(self.next_commit).await;
            } else {
                self.send_commit();
            }
        }
    }

    pub(super) async fn sync(&mut self) -> Result<Cursor, SinkError> {
        // Rows are sent even inside a group, so that the search for a rejected record learns whether it is among them.
        self.send_chunk();
        loop {
            if self.can_commit() {
                self.send_commit();
            } else if self.writer.pipeline.is_empty() {
                return Ok(self.newly_durable().unwrap_or(self.durable));
            } else {
                self.complete_statement().await?;
            }
        }
    }
}

fn write_of(change: &Change) -> Write {
    // A snapshot row replaces whatever the table has, which may be a write that the tree has lost. And the last change
    // to a merged value is the current one, even if it has a lower version.
    let is_forced = change.dot.is_none() || change.merged.is_some();
    // Extending a deadline does not raise the value's version, so an older concurrent write must still replace the row.
    let keeps_version = change.merged.as_ref().is_some_and(|merged| merged.value_type == ValueType::Plain);
    let version = if keeps_version { 0 } else { i64::try_from(change.version.hlc.get()).unwrap_or(i64::MAX) };
    Write { version, is_forced }
}
