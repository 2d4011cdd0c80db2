//! [`TransactionWriter`]: turns each transaction of the stream into a batch, or into several if it is too large.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde_json::value::RawValue;
use tidewire_connectors_base::internal::{Hop, Lineage};
use tidewire_source::{SourceBatch, SourceContext, SourceError};

use super::catalog::Table;
use super::drift::DriftWatch;
use super::fingerprints::CHANGES_UNREAD;
use super::pgoutput::{Relation, RowChange};
use super::position::{Lsn, PartialTransaction, Position, fingerprint};
use super::rows::{Field, RowLayout, put_row};
use super::shapes::TableShape;
use super::wire::malformed;
use super::{OnTransientRow, Session};
use crate::marks::Mark;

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
    /// The tables in which a delete has replaced an insert.
    transient: BTreeSet<u32>,
}

pub(super) struct TransactionWriter<'a> {
    session: Session<'a>,
    ctx: &'a mut SourceContext,
    position: Position,
    /// The LSN of the last position that was written.
    written: Lsn,
    /// The newest description of each relation, and its layout once a change has needed it.
    relations: BTreeMap<u32, (Relation, Option<Arc<RowLayout<'a>>>)>,
    transaction: Transaction,
    is_in_transaction: bool,
    batch: SourceBatch,
    buffer: Vec<u8>,
    lineage: Arc<Lineage>,
    drift: DriftWatch,
}

impl<'a> TransactionWriter<'a> {
    pub(super) fn new(session: Session<'a>, ctx: &'a mut SourceContext, position: Position) -> Self {
        Self {
            session,
            lineage: Lineage::register(ctx.tree()),
            drift: DriftWatch::new(ctx),
            ctx,
            written: position.lsn,
            position,
            relations: BTreeMap::new(),
            transaction: Transaction::default(),
            is_in_transaction: false,
            batch: SourceBatch::new(),
            buffer: Vec::new(),
        }
    }

    pub(super) fn lsn(&self) -> Lsn {
        self.position.lsn
    }

    pub(super) fn into_position(self) -> Position {
        self.position
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// Records that every transaction that committed before `lsn` has been handled.
    pub(super) fn advance(&mut self, lsn: Lsn) {
        self.position.lsn = self.position.lsn.max(lsn);
        self.position.partial.take_if(|partial| partial.commit < lsn);
    }

    /// Writes the position if it has advanced without any changes, and returns whether it did.
    pub(super) async fn store_position(&mut self) -> Result<bool, SourceError> {
        let has_advanced = self.position.lsn > self.written;
        if has_advanced {
            self.write_batch().await?;
        }
        Ok(has_advanced)
    }

    pub(super) async fn check_shapes(&mut self, shapes: &[TableShape]) -> Result<(), SourceError> {
        self.drift.check_shapes(self.ctx, self.session.tables, shapes).await
    }

    pub(super) fn describe(&mut self, relation: Relation) {
        self.transaction.described = Some(relation.oid);
        // The server repeats a description after every vacuum and analyze.
        if self.relations.get(&relation.oid).is_none_or(|(known, _)| *known != relation) {
            self.relations.insert(relation.oid, (relation, None));
        }
    }

    pub(super) fn begin(&mut self, commit: Lsn, xid: u32) {
        let partial = self.position.partial.filter(|partial| partial.commit == commit);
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
                if let Some(table) = self.wanted_table(oid) {
                    return Err(self.loop_through(table));
                }
            }
            Mark::Table { .. } => {}
        }
        Ok(())
    }

    /// Skipping the sink's changes would not do, because it also overwrites newer rows with older ones from the tree.
    fn check_no_loop(&mut self, table: &Table) -> Result<(), SourceError> {
        if self.transaction.checked.replace(table.oid) == Some(table.oid) {
            return Ok(());
        }
        let (own_tree, mut hops) = (self.ctx.identity().tree.as_str(), Vec::new());
        if let Some(sink_tree) = &self.transaction.sink_tree {
            if sink_tree == own_tree {
                return Err(self.loop_through(table));
            }
            let source = fingerprint([&self.session.system.to_string(), &self.session.config.slot, own_tree]);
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
        Ok(())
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
        for oid in std::mem::take(&mut self.transaction.transient) {
            if let Some(table) = self.wanted_table(oid) {
                self.drift.check_outbox(self.ctx, table).await?;
            }
        }
        self.is_in_transaction = false;
        self.advance(end);
        if self.transaction.has_parts || !self.batch.is_empty() {
            self.write_batch().await?;
        }
        Ok(())
    }

    pub(super) async fn truncate(&mut self, oids: &[u32]) -> Result<(), SourceError> {
        self.transaction.described = None;
        let xid = self.transaction.xid;
        for oid in oids {
            if let Some(table) = self.wanted_table(*oid) {
                self.check_no_loop(table)?;
                self.write_part().await?;
                self.transaction.has_parts = true;
                self.ctx.delete_prefix(table.prefix.as_bytes()).await?;
                self.drift.change(self.ctx, *oid, |known| known.truncated_by = xid);
            } else {
                self.skip_change(*oid);
            }
            self.transaction.handled += 1;
        }
        Ok(())
    }

    pub(super) async fn change(&mut self, change: RowChange<'_>) -> Result<(), SourceError> {
        // Before the first change from a partition, the server describes the published table and then the partition.
        let partition = self.transaction.described.take().filter(|oid| *oid != change.table);
        if let Some(table) = self.wanted_table(change.table) {
            if let Some(partition) = partition {
                self.drift.change(self.ctx, table.oid, |known| known.note_rows(partition));
            }
            self.check_no_loop(table)?;
            let layout = self.layout(table).await?;
            self.apply(&layout, change).await?;
        } else {
            self.skip_change(change.table);
        }
        self.transaction.handled += 1;
        Ok(())
    }

    /// Reports the change if its table has left the publication. Removing a sink's table is the remedy for a loop.
    fn skip_change(&mut self, oid: u32) {
        let Transaction { handled, stored, sink_tree, .. } = &self.transaction;
        if handled >= stored && sink_tree.is_none() && self.position.table(oid).is_none() {
            self.drift.change(self.ctx, oid, |known| known.findings |= CHANGES_UNREAD);
        }
    }

    /// Returns the table if the current change to it must be applied.
    ///
    /// A table that this run does not know has either left the publication, or will be copied by the next run.
    fn wanted_table(&self, oid: u32) -> Option<&'a Table> {
        let Transaction { commit, handled, stored, .. } = self.transaction;
        if handled < stored || commit < self.position.table(oid)?.copied_at {
            return None;
        }
        let tables = self.session.tables;
        tables.binary_search_by_key(&oid, |table| table.oid).ok().map(|index| &tables[index])
    }

    async fn layout(&mut self, table: &'a Table) -> Result<Arc<RowLayout<'a>>, SourceError> {
        let (relation, layout) = self.relations.get_mut(&table.oid).ok_or_else(malformed)?;
        if let Some(layout) = layout {
            return Ok(layout.clone());
        }
        // The catalog only shows today's key. This also finds one that was changed and then changed back.
        if let Some(identity) = &relation.identity
            && (identity.len() != table.key.len()
                || !table.key.iter().all(|key| identity.contains(&key.name)))
        {
            return Err(table.key_changed());
        }
        self.drift.check_columns(self.ctx, table, &relation.columns).await?;
        let resolved = self.session.catalog.layout(table, &relation.columns).await?;
        Ok(layout.insert(Arc::new(resolved)).clone())
    }

    async fn apply(&mut self, layout: &RowLayout<'_>, change: RowChange<'_>) -> Result<(), SourceError> {
        let RowChange { table, mut is_insert, old, mut new } = change;
        let mut removed = old.as_ref().map(|old| layout.key(old, &mut self.buffer)).transpose()?;
        let mut added = None;
        if let Some(new) = &mut new {
            // The old row has the large values of the key, and with REPLICA IDENTITY FULL all others too.
            for (field, old) in new.iter_mut().zip(old.into_iter().flatten()) {
                if matches!((&*field, &old), (Field::Unchanged, Field::Text(_))) {
                    *field = old;
                }
            }
            let key = layout.key(new, &mut self.buffer)?;
            removed.take_if(|old_key| *old_key == key);
            let is_complete = !new.iter().any(|field| matches!(field, Field::Unchanged))
                || self.fill_from_tree(layout, new, &key, removed.as_ref()).await?
                || self.fill_from_table(layout, new).await?;
            if is_complete {
                added = Some((key, layout.value(new, &mut self.buffer)));
            } else {
                // A later change deletes or moves the row. It must not take values from the outdated one in the tree.
                removed.get_or_insert(key);
            }
        }

        let limits = self.ctx.limits();
        if let Some(old_key) = removed {
            // A row that moves to another key still counts as inserted.
            is_insert = self.drift.inserted.remove(&old_key);
            if is_insert && added.is_none() {
                match self.session.config.on_transient_row {
                    OnTransientRow::Deliver => self.write_part().await?,
                    OnTransientRow::Report => _ = self.transaction.transient.insert(table),
                    OnTransientRow::Skip => {}
                }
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
                self.drift.inserted.insert(key.clone());
            }
            put_row(&mut self.batch, &limits, key, value)?;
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
        if old_key.is_some() && self.transaction.commit < self.position.reread_at {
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
        self.position.reread_at = read_at;
        let Some(values) = values else { return Ok(false) };
        for (index, value) in missing.into_iter().zip(values) {
            row[index] = value.map_or(Field::Null, |text| Field::Text(Cow::Owned(text)));
        }
        Ok(true)
    }

    /// Writes the changes before the current one as a part of the transaction.
    async fn write_part(&mut self) -> Result<(), SourceError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let Transaction { commit, handled, .. } = self.transaction;
        self.position.partial = Some(PartialTransaction { commit, changes: handled });
        self.transaction.has_parts = true;
        self.write_batch().await
    }

    async fn write_batch(&mut self) -> Result<(), SourceError> {
        // What was read from a table can come from a later transaction, which a crash or a failover could still undo.
        if self.position.reread_at > self.written {
            self.session.standbys.wait_until_durable(self.position.reread_at).await?;
        }
        self.drift.inserted.clear();
        let mut batch = std::mem::take(&mut self.batch);
        batch.set_position(self.position.encode());
        if self.position.partial.is_some() {
            batch.mark_partial();
        }
        self.written = self.position.lsn;
        self.ctx.write(batch).await
    }
}
