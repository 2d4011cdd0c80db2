//! [`DriftWatch`]: follows the stream and the catalog, and records the tables that the tree no longer matches.
//!
//! Findings are stored ahead of the batch that has caused them, so a crash cannot lose one.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidewire_source::{SourceContext, SourceError};

use super::catalog::Table;
use super::fingerprints::{
    CHANGES_UNREAD, COLUMNS_CHANGED, Fingerprint, Fingerprints, OUTBOX, PARTITION_ATTACHED,
};
use super::shapes::{TableShape, hash_columns};
use super::timeline;

pub(super) struct DriftWatch {
    tables: Fingerprints,
    /// The keys of the rows that the unwritten batch inserts.
    pub(super) inserted: BTreeSet<Bytes>,
    /// The tables that this run has examined because a transaction inserted and deleted a row.
    examined: BTreeSet<u32>,
}

impl DriftWatch {
    pub(super) fn new(ctx: &SourceContext) -> Self {
        let tables = timeline::fingerprints(ctx.timeline().unwrap_or_default());
        Self { tables, inserted: BTreeSet::new(), examined: BTreeSet::new() }
    }

    /// Changes and stores the fingerprint of a table, if it has one.
    pub(super) fn change(
        &mut self,
        ctx: &mut SourceContext,
        oid: u32,
        change: impl FnOnce(&mut Fingerprint),
    ) {
        let Some(table) = self.tables.0.get_mut(&oid) else { return };
        let before = table.clone();
        change(table);
        if *table != before {
            timeline::store_fingerprints(ctx, &self.tables);
        }
    }

    async fn has_rows(&self, ctx: &mut SourceContext, table: &Table) -> Result<bool, SourceError> {
        let prefix = table.prefix.as_bytes();
        ctx.flush().await?;
        Ok(self.inserted.iter().any(|key| key.starts_with(prefix))
            || !ctx.tree().fetch_key_page(prefix, None, (1, usize::MAX)).await?.rows.is_empty())
    }

    /// Compares the columns of a change. This also finds a migration that was undone before the catalog was read.
    pub(super) async fn check_columns(
        &mut self,
        ctx: &mut SourceContext,
        table: &Table,
        columns: &[(String, u32)],
    ) -> Result<(), SourceError> {
        let columns = hash_columns(columns);
        if self.tables.0.get(&table.oid).is_some_and(|known| known.columns != columns) {
            let findings = if self.has_rows(ctx, table).await? { COLUMNS_CHANGED } else { 0 };
            self.change(ctx, table.oid, |known| {
                (known.columns, known.structure) = (columns, 0);
                known.findings |= findings;
            });
        }
        Ok(())
    }

    /// Compares the shape of each published table. The stream must have reached the point at which they were read.
    pub(super) async fn check_shapes(
        &mut self,
        ctx: &mut SourceContext,
        tables: &[Table],
        shapes: &[TableShape],
    ) -> Result<(), SourceError> {
        for (table, shape) in tables.iter().zip(shapes) {
            // A table that release 0.3 has copied adopts its current shape.
            let mut known =
                self.tables.0.remove(&table.oid).unwrap_or_else(|| Fingerprint::new(&table.name, shape));
            let mut findings = known.update(shape);
            if findings != 0 && !self.has_rows(ctx, table).await? {
                findings &= PARTITION_ATTACHED;
            }
            known.findings |= findings;
            self.tables.0.insert(table.oid, known);
        }
        // The stream has no more changes of the tables that have left the publication.
        self.tables.0.retain(|oid, known| {
            known.findings & CHANGES_UNREAD != 0
                || tables.binary_search_by_key(oid, |table| table.oid).is_ok()
        });
        timeline::store_fingerprints(ctx, &self.tables);
        Ok(())
    }

    /// Examines a table in which the committing transaction has inserted and deleted a row. Ordinary tables have such
    /// rows too, but an outbox has no others.
    pub(super) async fn check_outbox(
        &mut self,
        ctx: &mut SourceContext,
        table: &Table,
    ) -> Result<(), SourceError> {
        if self.tables.0.contains_key(&table.oid)
            && self.examined.insert(table.oid)
            && !self.has_rows(ctx, table).await?
        {
            self.change(ctx, table.oid, |known| known.findings |= OUTBOX);
        }
        Ok(())
    }
}
