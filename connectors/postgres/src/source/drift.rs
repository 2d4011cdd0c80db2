//! [`DriftWatch`]: follows the stream and the catalog, and notes the tables that the tree no longer matches.
//!
//! The caller stores the findings ahead of the batch that has caused them, so a crash cannot lose one.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;
use tidewire_core::tree::Tree;
use tidewire_source::{SourceContext, SourceError};

use super::PATIENCE;
use super::catalog::Catalog;
use super::copy::renames;
use super::fingerprints::{
    CHANGES_UNREAD, COLUMNS_CHANGED, Fingerprint, LEFT_OUT, PARTITION_ATTACHED, UNCOPIED, UNDELIVERED,
};
use super::ledger::Ledger;
use super::pgoutput::Relation;
use super::position::Lsn;
use super::shapes::{TableShape, hash_columns};
use super::tables::{self, Column, Table};

/// How many removed tables are remembered that have changed without being copied. An application may create them
/// without end.
pub(super) const MAX_UNREAD_TABLES: usize = if cfg!(test) { 10 } else { 100 };
/// How many prefixes of removed tables health names at a time. Each costs one read per look at the catalog.
const MAX_LEFTOVERS: usize = 5;

/// What the catalog has shown at some time between two points of the log.
pub(super) struct CatalogLook {
    pub(super) began: Lsn,
    pub(super) ended: Lsn,
    pub(super) tables: Vec<Table>,
    pub(super) shapes: Vec<TableShape>,
}

#[derive(Default)]
pub(super) struct DriftWatch {
    /// The rows that the unwritten batch inserts, with their last values.
    pub(super) inserted: HashMap<Bytes, Bytes>,
    /// The last commit at which the stream has shown a new table or new columns. An earlier look is out of date for it.
    surprises: BTreeMap<u32, Lsn>,
    /// The prefixes of removed tables that have no keys left. A run does not scan their tombstones twice.
    cleared: HashSet<String>,
}

/// Returns whether the tree has keys of a table, after the queued batches.
pub(super) async fn has_stored_rows(ctx: &mut SourceContext, table: &Table) -> Result<bool, SourceError> {
    ctx.flush().await?;
    has_keys(ctx.tree(), &table.prefix).await
}

async fn has_keys(tree: &Tree, prefix: &str) -> Result<bool, SourceError> {
    Ok(!tree.fetch_key_page(prefix.as_bytes(), None, (1, usize::MAX)).await?.rows.is_empty())
}

/// Moves `known` on to `columns` if they only add some that were null in all rows, and returns whether it did. `xid` is
/// the transaction in which the stream has shown them, if it has.
pub(super) async fn adopt_null_columns(
    catalog: &Catalog<'_>,
    known: &mut Fingerprint,
    (table, columns): (&Table, &[Column]),
    xid: Option<u32>,
) -> Result<bool, SourceError> {
    let Some(kept) = (1..columns.len()).rfind(|count| hash_columns(&columns[..*count]) == known.columns)
    else {
        return Ok(false);
    };
    // If the source counts as a synchronous standby, the transaction stays invisible until it has been stored.
    if let Some(xid) = xid
        && !matches!(tokio::time::timeout(PATIENCE, catalog.wait_until_visible(xid)).await, Ok(Ok(())))
    {
        return Ok(false);
    }
    let (mut old, mut new) = (table.clone(), table.clone());
    (old.columns, new.columns) = (columns[..kept].to_vec(), columns.to_vec());
    let [old, new] = &catalog.shapes(&[old, new]).await?[..] else { return Ok(false) };
    let are_null = known.add_null_columns(old, new, &columns[kept..]);
    // Nothing tells whether the type of a new column was altered after the stream's rows were written.
    if are_null && xid.is_some() && known.is_settled() && !old.has_same_type_parts(new) {
        known.compare_as_precaution();
    }
    Ok(are_null)
}

impl DriftWatch {
    async fn has_rows(&self, ctx: &mut SourceContext, table: &Table) -> Result<bool, SourceError> {
        let is_pending = self.inserted.keys().any(|key| key.starts_with(table.prefix.as_bytes()));
        Ok(is_pending || has_stored_rows(ctx, table).await?)
    }

    /// Compares the columns of a change, and returns whether they are new. This also finds a migration that was undone
    /// before the catalog was read.
    pub(super) async fn check_columns(
        &mut self,
        (ctx, ledger): (&mut SourceContext, &mut Ledger),
        catalog: &Catalog<'_>,
        table: &Table,
        relation: &Relation,
        (commit, xid): (Lsn, u32),
    ) -> Result<bool, SourceError> {
        let (columns, known) = (hash_columns(&relation.columns), ledger.entry(table));
        if !known.has_shape() || known.columns == columns {
            return Ok(false);
        }
        if !adopt_null_columns(catalog, known, (table, &relation.columns), Some(xid)).await? {
            if self.has_rows(ctx, table).await? {
                known.findings |= COLUMNS_CHANGED;
            }
            (known.columns, known.structure) = (columns, 0);
        }
        self.surprises.insert(table.oid, commit);
        Ok(true)
    }

    /// Notes a change that is skipped because the tree has no copy of its table. Returns whether it is the first.
    pub(super) async fn note_uncopied(
        &mut self,
        ledger: &mut Ledger,
        catalog: &Catalog<'_>,
        relation: &Relation,
        commit: Lsn,
    ) -> Result<bool, SourceError> {
        if ledger.findings(relation.oid) & (UNCOPIED | LEFT_OUT) != 0 {
            return Ok(false);
        }
        let (known, mut findings) = (&mut ledger.stored.fingerprints.0, UNCOPIED);
        if known.values().filter(|table| table.findings & UNCOPIED != 0).count() >= MAX_UNREAD_TABLES {
            // A table may be left out only while health reports another one. The first dropped table is therefore
            // reported at once, so the list grows only by tables that exist.
            if known.values().any(|table| table.findings & CHANGES_UNREAD != 0) {
                return Ok(false);
            }
            let sql = format!("SELECT EXISTS (SELECT FROM pg_class WHERE oid = '{}')", relation.oid);
            if !Box::pin(catalog.query_one(&sql)).await?.get::<_, bool>(0) {
                findings |= CHANGES_UNREAD;
            }
        }
        let table = known.entry(relation.oid).or_default();
        (table.name, table.findings) = (relation.name.clone(), table.findings & UNDELIVERED | findings);
        self.surprises.insert(relation.oid, commit);
        Ok(true)
    }

    /// Compares the shape of each published table. The stream must have reached the end of the look. Returns the tables
    /// that have a new description, whose next change has to be checked again.
    pub(super) async fn check_catalog(
        &mut self,
        (ctx, ledger): (&mut SourceContext, &mut Ledger),
        catalog: &Catalog<'_>,
        look: &CatalogLook,
    ) -> Result<Vec<u32>, SourceError> {
        self.surprises.retain(|_, commit| *commit >= look.began);
        let mut checked = Vec::new();
        for (table, shape) in look.tables.iter().zip(&look.shapes) {
            // A column that was added between the two queries is left to the next look.
            let is_outdated =
                self.surprises.contains_key(&table.oid) || table.last_column != shape.last_column;
            if is_outdated || ledger.position.table(table.oid).is_none() {
                continue;
            }
            if ledger.entry(table).columns != shape.columns {
                adopt_null_columns(catalog, ledger.entry(table), (table, &table.columns), None).await?;
            }
            let mut findings = ledger.entry(table).update(shape);
            if findings != 0 && !self.has_rows(ctx, table).await? {
                findings &= PARTITION_ATTACHED;
            }
            ledger.entry(table).note(findings);
            checked.push(table);
        }
        // The stream has no more changes of the tables that have left the publication.
        let is_gone =
            |oid: u32| tables::find(&look.tables, oid).is_none() && !self.surprises.contains_key(&oid);
        ledger.position.tables.retain(|copied| !is_gone(copied.oid));
        let mut unread = 0;
        ledger.stored.fingerprints.0.retain(|oid, known| {
            if !is_gone(*oid) {
                return true;
            }
            let is_unread = known.findings & (UNCOPIED | CHANGES_UNREAD) != 0 || known.has_missed_rows();
            known.findings = known.findings & UNDELIVERED | CHANGES_UNREAD;
            unread += usize::from(is_unread);
            is_unread && unread <= MAX_UNREAD_TABLES
        });
        self.find_leftovers((ctx, ledger), catalog, &look.tables).await?;
        ledger.describe(catalog, &checked).await
    }

    /// Deletes the old keys of renamed tables, and notes the other removed tables that still have keys. Their
    /// descriptions outlast a reset, so the notice does too.
    async fn find_leftovers(
        &mut self,
        (ctx, ledger): (&mut SourceContext, &mut Ledger),
        catalog: &Catalog<'_>,
        published: &[Table],
    ) -> Result<(), SourceError> {
        let mut leftovers = Vec::new();
        for old in ledger.descriptions.removed() {
            let prefix = old.prefix.clone();
            // After a change of `key_prefix`, an old prefix can cover the keys of a current table.
            if self.cleared.contains(&prefix)
                || published.iter().any(|table| table.prefix.starts_with(&prefix))
            {
                continue;
            }
            if Box::pin(renames::is_superseded(catalog, ledger, old, published)).await? {
                Box::pin(renames::delete_rows(ctx, ledger, old)).await?;
                self.cleared.insert(prefix);
                continue;
            }
            if leftovers.len() == MAX_LEFTOVERS {
                continue;
            }
            if !ledger.stored.leftovers.contains(&prefix) {
                ctx.flush().await?;
            }
            if has_keys(ctx.tree(), &prefix).await? {
                leftovers.push(prefix);
            } else {
                self.cleared.insert(prefix);
            }
        }
        ledger.stored.leftovers = leftovers;
        Ok(())
    }
}
