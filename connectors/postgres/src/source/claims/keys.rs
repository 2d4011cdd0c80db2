//! Keeps the first copy of a table from replacing keys that others have written.
//!
//! A source stores the description of a table before its first row, and descriptions outlast crashes, takeovers and
//! resets. So a description is the source's claim to the keys under its prefix. It also outlasts the removal of its
//! table or its source, and then covers only the keys that are older than itself.

use bytes::Bytes;
use tidewire_connectors_base::internal::{TableDescription, TableState};
use tidewire_core::id::Version;
use tidewire_core::tree::{ChangeView as _, SourceKeys, SourceRecord, SourceRecordKind};
use tidewire_source::{SourceContext, SourceError, SourceObserver};

use crate::source::compare::PAGE;
use crate::source::drift::has_stored_rows;
use crate::source::ledger::Ledger;
use crate::source::position::{Lsn, Position};
use crate::source::tables::Table;

const ADVICE: &str = "give this source its own `key_prefix`, or leave the table out of the publication";

/// Halts if the tree has keys under the prefix of a table that the source has not claimed.
pub(in crate::source) async fn check_unclaimed(
    ctx: &mut SourceContext,
    ledger: &Ledger,
    published: &[Table],
    was_reset: bool,
) -> Result<(), SourceError> {
    let has_run = ledger.has_position || was_reset;
    let is_claimed = |table: &&Table| {
        let copied = ledger.position.table(table.oid);
        copied.is_some_and(|copied| copied.origin == table.copied_at(Lsn::default()).origin)
            // Release 0.3 stored no descriptions.
            || copied.is_some() && ledger.descriptions.find(table.oid).is_none()
            || has_run && ledger.descriptions.has_current_table(&table.prefix)
    };
    let unclaimed: Vec<_> = published.iter().filter(|table| !is_claimed(table)).collect();
    check_other_sources(ctx, &unclaimed)?;
    for table in unclaimed {
        if !has_stored_rows(ctx, table).await? {
            continue;
        }
        // Without an owner, another site may have begun to copy the same table since this run read the descriptions.
        let stored = ctx.tree().local_value(SourceKeys::new(ctx.name()).table(table.prefix.as_bytes()));
        // Sources of one name share their descriptions, so a new source trusts only those of the very same table.
        let is_same =
            |known: &TableDescription| (known.server, known.oid) == (ledger.position.system, table.oid);
        let known = stored
            .and_then(|stored| Some((TableDescription::decode(&stored.value)?, stored.version)))
            .filter(|(known, _)| has_run || is_same(known));
        let is_current =
            known.as_ref().is_some_and(|(known, _)| is_same(known) && known.state != TableState::Removed);
        if is_current && has_run_anywhere(ctx) {
            continue;
        }
        if let Some((_, version)) = known
            && !has_newer_keys(ctx, &table.prefix, version).await?
        {
            continue;
        }
        let (origin, reset) = if is_current {
            (
                "that may have been written since this source was removed",
                "; if the copy may replace them, run `tidewire sources reset {source}` instead",
            )
        } else {
            ("that this source has not written", "")
        };
        return Err(SourceError::halt(format!(
            "the tree has keys under {:?} {origin}, and a copy of table {} would overwrite or delete them; {ADVICE}, or \
             delete those keys, and then resume the source{reset}",
            table.prefix, table.name
        )));
    }
    Ok(())
}

/// Returns whether any site has written for the source or has reset it. A removal deletes that evidence.
fn has_run_anywhere(ctx: &SourceContext) -> bool {
    let records = ctx.tree().sources().map(|view| view.current_records()).unwrap_or_default();
    records.into_iter().any(|record| {
        record.source == ctx.name()
            && record.kind == SourceRecordKind::Site
            && record.value.and_then(SourceObserver::batches_of).is_some_and(|batches| batches > 0)
    })
}

async fn has_newer_keys(ctx: &SourceContext, prefix: &str, version: Version) -> Result<bool, SourceError> {
    let mut after = None::<Bytes>;
    loop {
        let mut page = ctx.tree().fetch_key_page(prefix.as_bytes(), after.as_deref(), PAGE).await?;
        let has_newer = page.rows.iter().any(|row| row.version > version);
        if has_newer || !page.more {
            return Ok(has_newer);
        }
        after = page.rows.pop().map(|row| row.key);
    }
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
