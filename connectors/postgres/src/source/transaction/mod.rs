//! [`TransactionWriter`]: turns each transaction of the stream into a batch, or into several if it is too large.

mod transient;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::value::RawValue;
use tidewire_connectors_base::internal::{Hop, Lineage};
use tidewire_source::{SourceBatch, SourceContext, SourceError};
use tokio::time::Instant;

use self::transient::{SkippedInserts, TransientRows};
use super::drift::{CatalogLook, DriftWatch};
use super::fingerprints::{LARGE_ROWS, MISSED_ROWS, SKIPPED_INSERT};
use super::ledger::Ledger;
use super::pgoutput::{Relation, RowChange};
use super::position::{Lsn, PartialTransaction, fingerprint};
use super::rows::{Field, LargeRow, RowLayout, check_size, put_row};
use super::tables::{self, Table};
use super::wire::malformed;
use super::{OnLargeRow, OnTransientRow, Session};
use crate::marks::Mark;

/// How long reads from the tables may keep every position from being consistent before health reports it.
const REREAD_PATIENCE: Duration = Duration::from_mins(1);

/// The transaction that is being received.
#[derive(Default)]
struct Transaction {
    commit: Lsn,
    xid: u32,
    /// The number of its changes that have been handled, including those that were skipped.
    handled: u64,
    /// The number of its changes that an earlier run has stored.
    stored: u64,
    /// Whether the tree contains some of it.
    has_parts: bool,
    /// Whether queries are known to see it.
    is_visible: bool,
    /// The tree whose sink has made it.
    sink_tree: Option<String>,
    /// The published tables that its rows have come through.
    via: BTreeSet<Hop>,
    /// The table that was last checked for a loop, unless a mark has arrived since.
    checked: Option<u32>,
    /// The relation that was described last, unless a change has arrived since.
    described: Option<u32>,
    skipped_inserts: SkippedInserts,
}

pub(super) struct TransactionWriter<'a> {
    session: Session<'a>,
    ctx: &'a mut SourceContext,
    ledger: &'a mut Ledger,
    /// The LSN of the last position that was written.
    written: Lsn,
    /// The newest description of each relation, and its layout once a change has needed it.
    relations: BTreeMap<u32, (Relation, Option<Arc<RowLayout<'a>>>)>,
    transaction: Transaction,
    is_in_transaction: bool,
    batch: SourceBatch,
    transient_rows: TransientRows,
    buffer: Vec<u8>,
    lineage: Arc<Lineage>,
    drift: DriftWatch,
    has_due_tables: bool,
    /// Since when the stream has been behind the values that were read from tables.
    rereading_since: Option<Instant>,
    /// The tables that have rows in `batch`.
    batch_tables: Vec<u32>,
}

impl<'a> TransactionWriter<'a> {
    pub(super) fn new(session: Session<'a>, ctx: &'a mut SourceContext, ledger: &'a mut Ledger) -> Self {
        Self {
            session,
            lineage: Lineage::register(ctx.tree()),
            drift: DriftWatch::default(),
            ctx,
            written: ledger.position.lsn,
            ledger,
            has_due_tables: false,
            rereading_since: None,
            batch_tables: Vec::new(),
            relations: BTreeMap::new(),
            transaction: Transaction::default(),
            is_in_transaction: false,
            batch: SourceBatch::new(),
            transient_rows: TransientRows::default(),
            buffer: Vec::new(),
        }
    }

    pub(super) fn lsn(&self) -> Lsn {
        self.ledger.position.lsn
    }

    pub(super) fn has_due_tables(&self) -> bool {
        self.has_due_tables
    }

    pub(super) fn is_settled(&self) -> bool {
        self.ledger.is_settled()
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// Records that every transaction that committed before `lsn` has been handled.
    pub(super) fn advance(&mut self, lsn: Lsn) {
        self.ledger.position.lsn = self.ledger.position.lsn.max(lsn);
        self.ledger.position.partial.take_if(|partial| partial.commit < lsn);
    }

    /// Writes the position if it has become consistent, or has advanced and `is_due`. Returns whether it did.
    pub(super) async fn store_position(&mut self, is_due: bool) -> Result<bool, SourceError> {
        let is_needed =
            self.ledger.has_changed_consistency() || is_due && self.ledger.position.lsn > self.written;
        if is_needed {
            self.write_batch(Vec::new()).await?;
        }
        Ok(is_needed)
    }

    /// Stores what has changed about the tables, ahead of the unwritten batch.
    async fn store_tables(&mut self) -> Result<(), SourceError> {
        Box::pin(self.ledger.store(self.ctx)).await?;
        self.has_due_tables = self.session.tables.iter().any(|table| self.ledger.is_due(table.oid));
        Ok(())
    }

    pub(super) async fn check_catalog(&mut self, look: &CatalogLook) -> Result<(), SourceError> {
        for oid in self.drift.check_catalog((self.ctx, self.ledger), self.session.catalog, look).await? {
            self.relations.entry(oid).and_modify(|(_, layout)| *layout = None);
        }
        self.store_tables().await
    }

    pub(super) fn describe(&mut self, relation: Relation) {
        self.transaction.described = Some(relation.oid);
        // The server repeats a description after every vacuum and analyze.
        if self.relations.get(&relation.oid).is_none_or(|(known, _)| *known != relation) {
            self.relations.insert(relation.oid, (relation, None));
        }
    }

    pub(super) fn begin(&mut self, commit: Lsn, xid: u32) {
        let partial = self.ledger.position.partial.filter(|partial| partial.commit == commit);
        let stored = partial.map_or(0, |partial| partial.changes);
        self.transaction =
            Transaction { commit, xid, stored, has_parts: partial.is_some(), ..Transaction::default() };
        self.is_in_transaction = true;
    }

    pub(super) fn mark(&mut self, mark: Mark<'_>) -> Result<(), SourceError> {
        let own_tree = self.ctx.identity().tree.as_str();
        self.transaction.checked = None;
        match mark {
            Mark::Transaction { tree } => self.transaction.sink_tree = Some(tree.to_owned()),
            Mark::Via(hops) => self.transaction.via.extend(hops),
            Mark::Table { tree, oid } if tree == own_tree => {
                if let Some(table) = self.wanted_table(oid).filter(|table| !table.has_left) {
                    self.session.impasse.note(self.lsn());
                    return Err(self.loop_through(table));
                }
            }
            Mark::Table { .. } => {}
        }
        Ok(())
    }

    /// Skipping the sink's changes would not do, because it also overwrites newer rows with older ones from the tree.
    fn check_no_loop(&mut self, table: &Table) -> Result<(), SourceError> {
        self.trace_hops(table).inspect_err(|_| self.session.impasse.note(self.lsn()))
    }

    fn trace_hops(&mut self, table: &Table) -> Result<(), SourceError> {
        if self.transaction.checked.replace(table.oid) == Some(table.oid) {
            return Ok(());
        }
        let (own_tree, mut hops) = (self.ctx.identity().tree.as_str(), Vec::new());
        if let Some(sink_tree) = &self.transaction.sink_tree {
            if sink_tree == own_tree {
                return Err(self.loop_through(table));
            }
            let source =
                fingerprint([&self.ledger.position.system.to_string(), &self.session.config.slot, own_tree]);
            let hop = (u64::from(source) << 32) | u64::from(table.oid);
            if self.transaction.via.contains(&hop) {
                return Err(SourceError::halt(format!(
                    "changes to the published table {} have come back to it through tree {own_tree} and a \
                     PostgreSQL sink of tree {sink_tree}, so they would go round in a loop; remove the table from \
                     the publication and resume the source, or remove a sink of the circle and run \
                     `tidewire sources reset`",
                    table.name
                )));
            }
            hops.extend(self.transaction.via.iter().copied().chain([hop]));
        }
        self.lineage.record(table.prefix.as_bytes(), &hops);
        self.lineage.check_reported().map_err(SourceError::halt)
    }

    fn loop_through(&self, table: &Table) -> SourceError {
        SourceError::halt(format!(
            "a PostgreSQL sink of tree {} writes to the published table {}, so changes would go round in a loop; \
             remove the table from the publication and resume the source, or remove the sink and run \
             `tidewire sources reset`",
            self.ctx.identity().tree,
            table.name
        ))
    }

    pub(super) async fn commit(&mut self, end: Lsn) -> Result<(), SourceError> {
        self.is_in_transaction = false;
        let leading = self.take_leading_batches();
        self.advance(end);
        if self.transaction.has_parts || !self.batch.is_empty() || self.ledger.has_changed_consistency() {
            self.write_batch(leading).await?;
        }
        Ok(())
    }

    pub(super) async fn truncate(&mut self, oids: &[u32]) -> Result<(), SourceError> {
        self.transaction.described = None;
        let xid = self.transaction.xid;
        for oid in oids {
            if let Some(table) = self.wanted_table(*oid) {
                self.check_no_loop(table)?;
                // The range deletes keep the position, which must not look like the end of a transaction.
                self.split().await?;
                self.ctx.delete_prefix(table.prefix.as_bytes()).await?;
                self.ledger.entry(table).truncated_by = xid;
                self.store_tables().await?;
            } else {
                self.skip_change(*oid, None).await?;
            }
            self.transaction.handled += 1;
        }
        Ok(())
    }

    pub(super) async fn change(&mut self, change: RowChange<'_>) -> Result<(), SourceError> {
        // Before the first change from a partition, the server describes the published table and then the partition.
        let partition = self.transaction.described.take().filter(|oid| *oid != change.table);
        if let Some(table) = self.wanted_table(change.table) {
            if partition.is_some_and(|partition| self.ledger.entry(table).note_rows(partition)) {
                self.store_tables().await?;
            }
            self.check_no_loop(table)?;
            let layout = match self.relations.get(&table.oid) {
                Some((_, Some(layout))) => Some(layout.clone()),
                _ => Box::pin(self.adopt_relation(table)).await?,
            };
            let (is_insert, is_delete) = (change.is_insert, change.new.is_none());
            if let Some(layout) = layout.filter(|layout| layout.has_key(&change)) {
                self.apply(&layout, change).await?;
            } else {
                let relation = &self.relations[&table.oid].0;
                self.transaction.skipped_inserts.follow(relation, &change);
                if self.ledger.may_resync() {
                    self.abandon(table).await?;
                } else {
                    self.abandon_or_fail(table, table.key_changed()).await?;
                }
            }
            // The change at which a table is abandoned is skipped too.
            if self.ledger.position.table(table.oid).is_none()
                && self.note_undelivered(table.oid, (is_insert, is_delete), false)
            {
                self.store_tables().await?;
            }
        } else {
            self.skip_change(change.table, Some(&change)).await?;
        }
        self.transaction.handled += 1;
        Ok(())
    }

    /// Notes what is lost by skipping a change, which is `None` for a truncation.
    async fn skip_change(&mut self, oid: u32, change: Option<&RowChange<'_>>) -> Result<(), SourceError> {
        let Transaction { commit, handled, stored, .. } = self.transaction;
        // Removing a sink's table is the remedy for a loop.
        let is_remedy =
            self.transaction.sink_tree.is_some() && tables::find(self.session.tables, oid).is_none();
        if handled < stored || is_remedy {
            return Ok(());
        }
        let Some((relation, _)) = self.relations.get(&oid) else { return Ok(()) };
        let is_transient =
            change.is_some_and(|change| self.transaction.skipped_inserts.follow(relation, change));
        let is_first = self.ledger.position.table(oid).is_none()
            && self.drift.note_uncopied(self.ledger, self.session.catalog, relation, commit).await?;
        let (is_insert, is_delete) =
            change.map_or((false, true), |change| (change.is_insert, change.new.is_none()));
        if self.note_undelivered(oid, (is_insert, is_delete), is_transient) || is_first {
            self.store_tables().await?;
        }
        Ok(())
    }

    /// Notes a skipped change, and returns whether that is a new finding. A copy lacks the rows that were deleted before
    /// it. That is a loss if the row `is_transient`. In a table of events, it is one even if the insert and the delete
    /// arrive in different runs.
    fn note_undelivered(
        &mut self,
        oid: u32,
        (is_insert, is_delete): (bool, bool),
        is_transient: bool,
    ) -> bool {
        // A change after the copy is skipped only if the table is gone and another one has its name.
        let is_replaced =
            self.ledger.position.table(oid).is_some_and(|copied| copied.copied_at <= self.transaction.commit);
        let Some(known) = self.ledger.stored.fingerprints.0.get_mut(&oid) else { return false };
        let before = known.findings;
        known.findings |= match self.session.config.on_transient_row {
            OnTransientRow::Auto if is_transient => MISSED_ROWS,
            OnTransientRow::Deliver if is_insert && !is_replaced => SKIPPED_INSERT,
            OnTransientRow::Deliver if is_insert || is_delete && before & SKIPPED_INSERT != 0 => MISSED_ROWS,
            _ => 0,
        };
        if known.findings != before {
            // All rows that one copy misses are one occurrence, so that the tables are not stored again for each row.
            known.occurrence = 0;
        }
        known.findings != before
    }

    /// Skips this and all later changes of a table, which is then compared, or reported if it has left the publication.
    async fn abandon(&mut self, table: &Table) -> Result<(), SourceError> {
        self.ledger.abandon(table);
        self.store_tables().await
    }

    /// Handles a change that cannot be applied. A resync and the removal of the table are the ways to get past it.
    async fn abandon_or_fail(&mut self, table: &Table, error: SourceError) -> Result<(), SourceError> {
        if table.has_left || self.ledger.is_requested(table.oid) {
            self.abandon(table).await
        } else {
            Err(error)
        }
    }

    async fn refuse_row(&mut self, table: &Table, row: LargeRow) -> Result<(), SourceError> {
        if self.session.config.on_large_row != OnLargeRow::Skip {
            return self.abandon_or_fail(table, row.halt(table)).await;
        }
        row.skip(self.ctx, self.ledger.entry(table));
        self.store_tables().await
    }

    /// Returns the table if the current change to it must be applied.
    ///
    /// A table that this run does not know has either left the publication, or will be copied by the next run.
    fn wanted_table(&self, oid: u32) -> Option<&'a Table> {
        let Transaction { commit, handled, stored, .. } = self.transaction;
        if handled < stored || commit < self.ledger.position.table(oid)?.copied_at {
            return None;
        }
        let removed =
            || tables::find(self.session.removed, oid).filter(|_| self.transaction.sink_tree.is_none());
        tables::find(self.session.tables, oid).or_else(removed)
    }

    /// Brings a table's description up to date with the stream. Returns the layout, or `None` if the key has changed.
    async fn adopt_relation(&mut self, table: &'a Table) -> Result<Option<Arc<RowLayout<'a>>>, SourceError> {
        let (relation, catalog) =
            (self.relations.get(&table.oid).ok_or_else(malformed)?.0.clone(), self.session.catalog);
        // The catalog only shows today's key. This also finds one that was changed and then changed back.
        let has_same_key = match &relation.identity {
            Some(names) => {
                names.len() == table.key.len() && table.key.iter().all(|key| names.contains(&key.name))
            }
            None => table.key.iter().all(|key| relation.columns.iter().any(|column| column.name == key.name)),
        };
        if !has_same_key {
            return Ok(None);
        }
        let mut columns = catalog.describe(&relation.columns).await?;
        let is_described = self.ledger.descriptions.has_columns(table, &columns);
        if !is_described {
            // The rows of the old shape belong before the new description.
            if self.batch_tables.contains(&table.oid) {
                self.write_part().await?;
            }
            catalog.complete(table, &mut columns).await?;
            self.ledger.descriptions.set_columns(table, columns);
        }
        let transaction = (self.transaction.commit, self.transaction.xid);
        if self.drift.check_columns((self.ctx, self.ledger), catalog, table, &relation, transaction).await?
            || !is_described
        {
            self.store_tables().await?;
        }
        let layout = Some(Arc::new(catalog.layout(table, &relation.columns).await?));
        self.relations.insert(table.oid, (relation, layout.clone()));
        Ok(layout)
    }

    async fn apply(&mut self, layout: &RowLayout<'_>, change: RowChange<'_>) -> Result<(), SourceError> {
        let RowChange { table, mut is_insert, old, mut new } = change;
        let mut removed = old.as_ref().map(|old| layout.key(old, &mut self.buffer)).transpose()?;
        let (mut added, limits) = (None, self.ctx.limits());
        if let Some(new) = &mut new {
            // The old row has the large values of the key, and with REPLICA IDENTITY FULL all others too.
            for (field, old) in new.iter_mut().zip(old.into_iter().flatten()) {
                if matches!((&*field, &old), (Field::Unchanged, Field::Text(_) | Field::TooLarge(_))) {
                    *field = old;
                }
            }
            let key = layout.key(new, &mut self.buffer)?;
            removed.take_if(|old_key| *old_key == key);
            let is_complete = !new.iter().any(|field| matches!(field, Field::Unchanged))
                || Box::pin(self.fill_from_tree(layout, new, &key, removed.as_ref())).await?;
            if !is_complete && layout.table.has_left {
                return self.abandon(layout.table).await;
            }
            if is_complete || Box::pin(self.fill_from_table(layout, new)).await? {
                let value = layout.value(new, &mut self.buffer);
                match check_size(&limits, &key, &value, new) {
                    Ok(()) => added = Some((key, value)),
                    Err(large) => self.refuse_row(layout.table, large).await?,
                }
            } else {
                // A later change deletes or moves the row. It must not take values from the outdated one in the tree.
                removed.get_or_insert(key);
            }
        }

        // A key that is too long was never stored.
        if let Some(old_key) = removed.filter(|key| key.len() <= limits.key_bytes) {
            // A row that moves to another key still counts as inserted.
            let inserted = self.drift.inserted.remove(&old_key);
            is_insert = inserted.is_some();
            let is_delivered =
                added.is_none() && self.session.config.on_transient_row != OnTransientRow::Skip;
            if let Some(value) = inserted.filter(|_| is_delivered) {
                self.transient_rows.defer_delete(old_key, value);
                return Ok(());
            }
            // If the key changed, keep the delete and the put in one batch whenever they fit into one.
            let put_bytes = added.as_ref().map_or(0, |(key, value)| 2 * key.len() + value.len() + 256);
            let operations = self.batch.len() + 1 + usize::from(added.is_some());
            if operations > limits.operations || !limits.has_room(&self.batch, old_key.len(), put_bytes) {
                self.write_part().await?;
            }
            self.batch.delete(old_key);
        }
        if let Some((key, value)) = added {
            if !limits.has_room(&self.batch, key.len(), value.len()) {
                self.write_part().await?;
            }
            if is_insert {
                self.drift.inserted.insert(key.clone(), value.clone());
            } else if let Some(inserted) = self.drift.inserted.get_mut(&key) {
                inserted.clone_from(&value);
            }
            self.transient_rows.reuse_key(&key);
            if self.batch_tables.last() != Some(&table) {
                self.batch_tables.push(table);
            }
            put_row(&mut self.batch, key, value);
        }
        Ok(())
    }

    /// Takes the unchanged values from the row's previous version, if this source wrote it. Returns whether it did.
    async fn fill_from_tree(
        &mut self,
        layout: &RowLayout<'_>,
        row: &mut [Field<'_>],
        key: &Bytes,
        old_key: Option<&Bytes>,
    ) -> Result<bool, SourceError> {
        // Suppose that row A moves from key 1 to key 2, and row B is then inserted at key 1. A value that was read from
        // the table for key 1 before the stream reached the move belongs to B, and must not move to key 2.
        if old_key.is_some() && self.transaction.commit < self.ledger.position.reread_at {
            return Ok(false);
        }
        // The previous version may have been skipped.
        if self.ledger.findings(layout.table.oid) & LARGE_ROWS != 0 {
            return Ok(false);
        }
        let key = old_key.unwrap_or(key);
        let previous = match self.batch.get(key) {
            Some(pending) => pending.cloned(),
            None => self.ctx.get(key).await?.filter(|stored| stored.is_own).map(|stored| stored.value),
        };
        let previous = previous.unwrap_or_default();
        let Ok(object) = serde_json::from_slice::<BTreeMap<String, &RawValue>>(&previous) else {
            return Ok(false);
        };
        let mut is_complete = true;
        for (index, field) in row.iter_mut().enumerate().filter(|(_, field)| **field == Field::Unchanged) {
            // The field is missing if its column has been added or renamed since.
            match object.get(layout.column_name(index)).filter(|json| json.get() != "null") {
                Some(json) => *field = Field::Json(json.get().to_owned()),
                None => is_complete = false,
            }
        }
        Ok(is_complete)
    }

    /// Reads the unchanged values from the table, and returns whether the row still exists. The values may be newer than
    /// the change, in which case a later change in the stream brings the rest of the row up to date.
    async fn fill_from_table(
        &mut self,
        layout: &RowLayout<'_>,
        row: &mut [Field<'_>],
    ) -> Result<bool, SourceError> {
        let catalog = self.session.catalog;
        if !self.transaction.is_visible {
            catalog.wait_until_visible(self.transaction.xid).await?;
            self.transaction.is_visible = true;
        }
        let missing: Vec<usize> = (0..row.len()).filter(|index| row[*index] == Field::Unchanged).collect();
        let names: Vec<&str> = missing.iter().map(|index| layout.column_name(*index)).collect();
        let key: Vec<&str> = layout.key_parts(row).flatten().collect();
        let (read_at, values) = catalog.read_row(layout.table, &key, &names).await?;
        self.ledger.position.reread_at = read_at;
        if self.rereading_since.get_or_insert_with(Instant::now).elapsed() >= REREAD_PATIENCE {
            self.ctx.reporter().set_warning(Some(format!(
                "it keeps reading large values from table {}, so a sink for the whole database cannot publish; give \
                 the table REPLICA IDENTITY FULL",
                layout.table.name
            )));
        }
        let Some(values) = values else { return Ok(false) };
        for (index, value) in missing.into_iter().zip(values) {
            row[index] = value.map_or(Field::Null, |text| Field::Text(Cow::Owned(text)));
        }
        Ok(true)
    }

    /// Writes the changes before the current one as a part of the transaction.
    async fn write_part(&mut self) -> Result<(), SourceError> {
        if self.batch.is_empty() { Ok(()) } else { self.split().await }
    }

    /// Stores a position before the current change, even if no other change precedes it.
    async fn split(&mut self) -> Result<(), SourceError> {
        let Transaction { commit, handled, .. } = self.transaction;
        let leading = self.take_leading_batches();
        self.ledger.position.partial = Some(PartialTransaction { commit, changes: handled });
        self.transaction.has_parts = true;
        self.write_batch(leading).await
    }

    /// If there are transient rows, returns the batches that store them, and leaves only their deletes in `batch`.
    ///
    /// The position of those batches is inside the transaction, so the copy of a database does not publish them. It is
    /// before their changes, so a run that finds them without the deletes applies those changes again.
    fn take_leading_batches(&mut self) -> Vec<SourceBatch> {
        let mut leading = self.transient_rows.take_batches(&mut self.batch);
        if !leading.is_empty() {
            let position = self.ledger.position_within(self.transaction.commit);
            for batch in &mut leading {
                batch.set_position(position.clone()).mark_partial();
            }
        }
        leading
    }

    async fn write_batch(&mut self, mut leading: Vec<SourceBatch>) -> Result<(), SourceError> {
        // What was read from a table can come from a later transaction, which a crash or a failover could still undo.
        if self.ledger.position.reread_at > self.written {
            Box::pin(self.session.standbys.wait_until_durable(self.ledger.position.reread_at)).await?;
        }
        if self.lsn() >= self.ledger.position.reread_at && self.rereading_since.take().is_some() {
            self.ctx.reporter().set_warning(None);
        }
        self.drift.inserted.clear();
        self.batch_tables.clear();
        let mut batch = std::mem::take(&mut self.batch);
        batch.set_position(self.ledger.next_position());
        if self.ledger.position.partial.is_some() {
            batch.mark_partial();
        }
        self.written = self.ledger.position.lsn;
        if leading.is_empty() {
            return self.ctx.write(batch).await;
        }
        leading.push(batch);
        self.ctx.write_together(leading).await
    }
}
