//! Deletes the rows that a renamed table has left under its old name.

use bytes::Bytes;
use tidewire_connectors_base::internal::TableDescription;
use tidewire_core::tree::SourceKeys;
use tidewire_source::{SourceBatch, SourceContext, SourceError};
use tokio_postgres::types::Type;

use crate::source::catalog::Catalog;
use crate::source::compare::PAGE;
use crate::source::ledger::Ledger;
use crate::source::position::Lsn;
use crate::source::rows::table_prefix;
use crate::source::tables::{self, Table};

const NAMESAKE: &str = "
    SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname = $1 AND relname = $2 AND relkind IN ('r', 'p')";

/// Returns whether a removed table has been copied under a new name, and no other table has taken the old one.
pub(in crate::source) async fn is_superseded(
    catalog: &Catalog<'_>,
    ledger: &Ledger,
    old: &TableDescription,
    published: &[Table],
) -> Result<bool, SourceError> {
    let is_copied = |new: &Table| {
        let origin = new.copied_at(Lsn::default()).origin;
        ledger.position.table(new.oid).is_some_and(|copied| copied.origin == origin)
            && !ledger.is_due(new.oid)
    };
    // Under another `key_prefix`, the rows may belong to another site's source of the same name.
    let is_own = old.server == ledger.position.system
        && old.prefix == table_prefix(&catalog.config.key_prefix, &old.schema, &old.name);
    if !is_own || !tables::find(published, old.oid).is_some_and(is_copied) {
        return Ok(false);
    }
    Ok(catalog.query(NAMESAKE, &[(&old.schema, Type::TEXT), (&old.name, Type::TEXT)]).await?.is_empty())
}

/// Deletes the keys that are older than the table's removal. Others have written the newer ones, so this can be repeated.
pub(in crate::source) async fn delete_rows(
    ctx: &mut SourceContext,
    ledger: &Ledger,
    old: &TableDescription,
) -> Result<(), SourceError> {
    ctx.flush().await?;
    let (prefix, limits, mut after) = (old.prefix.as_bytes(), ctx.copy_limits(), None::<Bytes>);
    let Some(removal) = ctx.tree().local_value(SourceKeys::new(ctx.name()).table(prefix)) else {
        return Ok(());
    };
    loop {
        let page = ctx.tree().fetch_key_page(prefix, after.as_deref(), PAGE).await?;
        let (mut batch, mut has_more) = (SourceBatch::new(), page.more);
        for row in page.rows {
            if !limits.has_room(&batch, row.key.len(), 0) {
                has_more = true;
                break;
            }
            if row.version < removal.version {
                batch.delete(row.key.clone());
            }
            after = Some(row.key);
        }
        if ledger.position.partial.is_some() {
            batch.mark_partial();
        }
        ctx.write(batch).await?;
        if !has_more {
            return Ok(());
        }
    }
}
