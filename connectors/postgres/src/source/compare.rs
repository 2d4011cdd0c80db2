//! [`Comparison`]: makes the keys of one table equal to its rows in a snapshot, and writes only what differs.
//!
//! The deletes come first, so that a destination never has two rows with a value that must be unique.

use std::hash::{BuildHasher as _, RandomState};

use bytes::Bytes;
use tidewire_core::tree::ValueType;
use tidewire_source::{BatchLimits, SourceBatch, SourceContext, SourceError, SourceReporter, SourceTable};

use super::copy::table_reader::{TableReader, parse_line};
use super::drift::has_stored_rows;
use super::fingerprints::{Fingerprint, PRECAUTION};
use super::ledger::Ledger;
use super::rows::{check_size, put_row};
use super::tables::{Column, Table};
use super::wire::{self, ReplicationConnection};
use super::{OnLargeRow, Session};

/// The number and the size of the keys that are read from the tree at a time.
pub(super) const PAGE: (usize, usize) = (1_000, 4 << 20);
/// The least and the greatest number of keys that one pass looks for.
const PASS_KEYS: (u64, u64) = if cfg!(test) { (5_000, 5_000) } else { (250_000, 32_000_000) };
/// The free memory that a pass needs for each key. A hash has 16 bytes, and the rest is left for the tree.
const ROOM_PER_KEY: u64 = 64;
/// The number of rows between two reports of progress.
const PROGRESS_ROWS: u64 = 1_000;

pub(super) struct Comparison<'a> {
    session: Session<'a>,
    reader: TableReader<'a>,
    ctx: &'a mut SourceContext,
    ledger: &'a mut Ledger,
    table: &'a Table,
    limits: BatchLimits,
    reporter: SourceReporter,
    batch: SourceBatch,
    hashers: [RandomState; 2],
}

impl<'a> Comparison<'a> {
    pub(super) fn new(
        session: Session<'a>,
        connection: &'a mut ReplicationConnection,
        (ctx, ledger): (&'a mut SourceContext, &'a mut Ledger),
        table: &'a Table,
    ) -> Self {
        let (limits, reporter, batch) = (ctx.copy_limits(), ctx.reporter(), SourceBatch::new());
        let hashers = [RandomState::new(), RandomState::new()];
        let reader = TableReader::new(session, connection, ctx.reporter(), table);
        Self { session, reader, ctx, ledger, table, limits, reporter, batch, hashers }
    }

    /// Compares the table, and notes its rows in `copied`.
    pub(super) async fn run(mut self, copied: &mut Fingerprint) -> Result<(), SourceError> {
        let has_rows = has_stored_rows(self.ctx, self.table).await?;
        self.report(copied, has_rows);
        self.reader.lock().await?;
        if has_rows {
            let mut after = self.delete_missing(None).await?;
            while after.is_some() {
                after = self.delete_missing(after).await?;
            }
            self.write_batch().await?;
        }
        self.write_rows(copied, has_rows).await?;
        self.write_batch().await
    }

    fn report(&self, copied: &Fingerprint, has_rows: bool) {
        let state = if has_rows { "comparing" } else { "copying" };
        self.reporter.set_position_text(format!("{state} {}: {} rows", self.table.name, copied.rows));
        self.reporter.set_table(Some(SourceTable { state, ..copied.status() }));
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one(key))
    }

    /// Returns the next keys of the table in the tree and moves `after` past them. Reads no value.
    async fn next_keys(&self, after: &mut Option<Bytes>) -> Result<Vec<Bytes>, SourceError> {
        let page =
            self.ctx.tree().fetch_key_page(self.table.prefix.as_bytes(), after.as_deref(), PAGE).await?;
        let keys: Vec<_> = page.rows.into_iter().map(|row| row.key).collect();
        *after = keys.last().filter(|_| page.more).cloned();
        Ok(keys)
    }

    /// Deletes the keys that only the tree has, among as many after `start` as memory allows. Returns the last key that
    /// it has checked, if more follow.
    async fn delete_missing(&mut self, mut start: Option<Bytes>) -> Result<Option<Bytes>, SourceError> {
        let most =
            (self.ctx.tree_limits().memory.room_with(0) / ROOM_PER_KEY).clamp(PASS_KEYS.0, PASS_KEYS.1);
        let (mut hashes, mut end) = (Vec::new(), start.clone());
        loop {
            hashes.extend(self.next_keys(&mut end).await?.iter().map(|key| self.hash(key)));
            if end.is_none() || hashes.len() as u64 >= most {
                break;
            }
        }
        let sort = move || {
            hashes.sort_unstable();
            hashes
        };
        let hashes = self.ctx.tree().tasks().blocking(sort).await?;

        let (table, mut is_found, mut buffer) = (self.table, vec![false; hashes.len()], Vec::new());
        let is_key = |column: &&Column| table.key.iter().any(|key| key.name == column.name);
        let columns: Vec<_> = table.columns.iter().filter(is_key).cloned().collect();
        let layout = self.session.catalog.layout(table, &columns).await?;
        self.reader.start_copy(&columns, "").await?;
        while let Some(line) = self.reader.next_line().await? {
            let key = layout.key(&parse_line(wire::text(&line)?, columns.len()), &mut buffer)?;
            if let Ok(index) = hashes.binary_search(&self.hash(&key)) {
                is_found[index] = true;
            }
        }

        let mut missing = is_found.iter().filter(|is_found| !**is_found).count();
        while missing > 0 {
            for key in self.next_keys(&mut start).await? {
                if hashes.binary_search(&self.hash(&key)).is_ok_and(|index| !is_found[index]) {
                    if !self.limits.has_room(&self.batch, key.len(), 0) {
                        self.write_batch().await?;
                    }
                    self.batch.delete(key);
                    missing -= 1;
                }
            }
            if start.is_none() {
                break;
            }
        }
        Ok(end)
    }

    async fn write_rows(&mut self, copied: &mut Fingerprint, has_rows: bool) -> Result<(), SourceError> {
        let (table, mut buffer) = (self.table, Vec::new());
        let layout = self.session.catalog.layout(table, &table.columns).await?;
        self.reader.start_copy(&table.columns, "").await?;
        while let Some(line) = self.reader.next_line().await? {
            copied.rows += 1;
            if copied.rows.is_multiple_of(PROGRESS_ROWS) {
                self.report(copied, has_rows);
                // The task that reads the rows also stores the queued batches.
                tokio::task::yield_now().await;
            }
            let row = parse_line(wire::text(&line)?, table.columns.len());
            let (key, value) = (layout.key(&row, &mut buffer)?, layout.value(&row, &mut buffer));
            match check_size(&self.limits, &key, &value, &row) {
                Err(large) if self.session.config.on_large_row == OnLargeRow::Skip => {
                    large.skip(self.ctx, copied);
                }
                Err(large) => return Err(large.halt(table)),
                Ok(()) => {
                    if has_rows
                        && let Some(stored) = self.stored_value(&key).await
                        && (stored == value || layout.lacks_only_nulls(&stored, row, &mut buffer))
                    {
                        continue;
                    }
                    if !self.limits.has_room(&self.batch, key.len(), value.len()) {
                        self.write_batch().await?;
                    }
                    put_row(&mut self.batch, key, value);
                }
            }
        }
        Ok(())
    }

    /// A value that cannot be read from disk counts as absent, so that the comparison repairs it.
    async fn stored_value(&self, key: &[u8]) -> Option<Bytes> {
        let (stored, kind) = self.ctx.tree().fetch_typed(key).await.ok()??;
        (kind == ValueType::Plain && stored.deadline_ms.is_none()).then_some(stored.value)
    }

    async fn write_batch(&mut self) -> Result<(), SourceError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        if self.ledger.findings(self.table.oid) & PRECAUTION != 0 {
            Box::pin(self.ledger.note_difference(self.ctx)).await?;
        }
        self.batch.mark_partial();
        self.ctx.write(std::mem::take(&mut self.batch)).await
    }
}
