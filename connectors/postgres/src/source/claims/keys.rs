//! Keeps the first copy of a table from replacing keys that others have written.
//!
//! A source stores the description of a table before its first row, and descriptions outlast crashes, takeovers and
//! resets. So a description is the source's claim to the keys under its prefix.

use tidewire_connectors_base::internal::{TableDescription, TableState};
use tidewire_core::tree::{ChangeView as _, SourceRecord, SourceRecordKind};
use tidewire_source::{SourceContext, SourceError, SourceObserver};

use crate::source::drift::has_stored_rows;
use crate::source::ledger::Ledger;
use crate::source::position::Position;
use crate::source::tables::Table;

const ADVICE: &str = "give this source its own `key_prefix`, or leave the table out of the publication";

/// Halts if the tree has keys under the prefix of a table that the source has not claimed.
pub(in crate::source) async fn check_unclaimed(
    ctx: &mut SourceContext,
    ledger: &Ledger,
    published: &[Table],
    was_reset: bool,
) -> Result<(), SourceError> {
    let is_claimed = |table: &&Table| {
        // Release 0.3 stored no descriptions.
        let is_copied =
            ledger.position.table(table.oid).is_some() && ledger.descriptions.find(table.oid).is_none();
        // Sources of one name share their descriptions, so a new source trusts only those of the very same table.
        let has_run = ledger.has_position || was_reset;
        is_copied
            || ledger.descriptions.has(table)
            || has_run && ledger.descriptions.has_prefix(&table.prefix)
    };
    let unclaimed: Vec<_> = published.iter().filter(|table| !is_claimed(table)).collect();
    check_other_sources(ctx, &unclaimed)?;
    for table in unclaimed {
        // Without an owner, another site may have begun to copy the same table since this run read the descriptions.
        let is_same = |known: &TableDescription| {
            (known.server, known.oid, &known.prefix) == (ledger.position.system, table.oid, &table.prefix)
        };
        if has_stored_rows(ctx, table).await?
            && !TableDescription::read_all(ctx.tree(), ctx.name()).iter().any(is_same)
        {
            return Err(SourceError::halt(format!(
                "the tree has keys under {:?} that this source has not written, and a copy of table {} would overwrite \
                 or delete them; {ADVICE}, or delete those keys, and then resume the source",
                table.prefix, table.name
            )));
        }
    }
    Ok(())
}

/// Halts if another source has claimed the prefix of one of `tables`, even if it has written no row yet.
pub(in crate::source) fn check_other_sources(
    ctx: &SourceContext,
    tables: &[&Table],
) -> Result<(), SourceError> {
    let Some(view) = ctx.tree().sources().filter(|_| !tables.is_empty()) else { return Ok(()) };
    let others = view.current_records().into_iter().filter(|record| record.source != ctx.name());
    let (sites, descriptions): (Vec<_>, Vec<_>) =
        others.partition(|record| record.kind == SourceRecordKind::Site);
    // Sources of change events and removed sources have descriptions too.
    let stores_rows = |site: &SourceRecord| {
        let position = site.value.clone().and_then(SourceObserver::position_of);
        position.is_some_and(|position| Position::decode(&position).is_ok())
    };
    for record in descriptions {
        if let Some(table) = tables.iter().find(|table| record.name == table.prefix)
            && let Some(other) = record.value.as_deref().and_then(TableDescription::decode)
            && other.state != TableState::Removed
            && sites.iter().any(|site| site.source == record.source && stores_rows(site))
        {
            return Err(SourceError::halt(format!(
                "source {} writes the keys under {:?}, and a copy of table {} would overwrite or delete them; \
                 {ADVICE}, and then resume the source",
                record.source, table.prefix, table.name
            )));
        }
    }
    Ok(())
}
