//! Finds the types and generated columns that have the same name in both databases, but another definition.

use std::collections::BTreeMap;

use tidewire_connectors_base::internal::{ColumnDefinition, TableDescription};
use tidewire_core::error::SinkError;
use tokio_postgres::types::Type;

use super::masks::ColumnMasks;
use super::planner::is_wider;
use super::statements::Statements;
use super::stored::is_followed;
use super::target::Target;
use crate::definitions::DEFINITIONS;
use crate::names::quote_identifier;
use crate::sink::errors::{Step, misconfigured};
use crate::sink::table::TableColumn;

/// Makes the session spell names and constants as the source's does. The other settings are the same already.
const SPELL_AS_SOURCE: &str = "
    SAVEPOINT spelling; SET LOCAL search_path = pg_catalog; SET LOCAL IntervalStyle = iso_8601;
    SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = hex; SET LOCAL quote_all_identifiers = off;
    SET LOCAL standard_conforming_strings = on";

/// Returns whether the type of a published column has a new definition. The table must then be refilled: the stream
/// does not announce that, so the last rows may have been read with the old one.
pub(super) fn has_redefined_type(old: &TableDescription, new: &TableDescription) -> bool {
    new.definitions.iter().any(|(name, now)| {
        new.column(name).is_some() && old.definitions.get(name).is_none_or(|before| before.parts != now.parts)
    })
}

/// Returns the table's prefix and an explanation for each column that differs. Must run in a transaction.
pub(super) async fn differences(
    statements: &mut Statements,
    masks: &ColumnMasks,
    mut targets: Vec<&Target>,
) -> Result<Vec<(String, String)>, SinkError> {
    // The description of a removed table is never updated, so it could contradict the others permanently.
    targets.retain(|target| is_followed(&target.description) && !target.description.definitions.is_empty());
    let mut problems = Vec::new();
    if targets.is_empty() {
        return Ok(problems);
    }
    let oids: Vec<u32> = targets.iter().map(|target| target.table.oid).collect();
    let sql =
        format!("SELECT {DEFINITIONS} FROM unnest($1) WITH ORDINALITY AS c (oid, number) ORDER BY number");
    statements.send(Step::Check, SPELL_AS_SOURCE.to_owned(), 0);
    let rows = statements.query(&sql, &[(&oids, Type::OID_ARRAY)]).await?;
    statements.send(Step::Check, "ROLLBACK TO spelling; RELEASE spelling".to_owned(), 0);
    statements.finish().await?;
    for (Target { description, table, .. }, row) in targets.into_iter().zip(&rows) {
        let name = table.name.to_string();
        let existing: BTreeMap<String, ColumnDefinition> = serde_json::from_str(row.get(0))
            .map_err(|error| misconfigured(format!("cannot read the columns of table {name}: {error}")))?;
        for column in table.columns.iter().filter(|column| !masks.excludes(&column.name)) {
            if let Some(wanted) = description.definitions.get(&column.name)
                && let Some(found) = existing.get(&column.name)
                && let Some(problem) = explain(&name, column, wanted, found)
            {
                problems.push((description.prefix.clone(), problem));
            }
        }
    }
    Ok(problems)
}

fn explain(
    table: &str,
    column: &TableColumn,
    wanted: &ColumnDefinition,
    found: &ColumnDefinition,
) -> Option<String> {
    let name = quote_identifier(&column.name);
    let fits = wanted.parts.len() == found.parts.len()
        && wanted
            .parts
            .iter()
            .zip(&found.parts)
            .all(|(source, own)| source == own || source.0 == own.0 && is_wider(&own.1, &source.1));
    if !fits {
        return Some(format!(
            "type {} of column {name} of table {table} holds ({}) in the destination, but ({}) in the source; alter \
             the type in the destination, or rename it, create it as in the source and convert the column (if it was \
             the destination's type that changed, also reset the sink)",
            column.declared_type,
            list_parts(&column.name, found),
            list_parts(&column.name, wanted)
        ));
    }
    let (source, own) = (wanted.expression.as_deref()?, found.expression.as_deref()?);
    (!is_same_expression(source, own)).then(|| {
        format!(
            "column {name} of table {table} is generated as ({own}) in the destination, but as ({source}) in the \
             source; in the destination, run `ALTER TABLE {table} ALTER {name} SET EXPRESSION AS ({source})` (before \
             PostgreSQL 17, drop the column and add it again), or rename the column to keep its expression"
        )
    })
}

fn list_parts(column: &str, definition: &ColumnDefinition) -> String {
    let parts = definition.parts.iter().map(|(path, base)| format!("{column}{path} {base}"));
    parts.collect::<Vec<_>>().join(", ")
}

/// Restoring a dump turns `ARRAY[a, b]::text[]` into `ARRAY[a::text, b::text]`, for example in an `IN` list of a
/// `varchar` column. Both count as the same.
fn is_same_expression(source: &str, own: &str) -> bool {
    let mut texts = [source.to_owned(), own.to_owned()];
    for rest in source.split("]::").skip(1).chain(own.split("]::").skip(1)) {
        let Some((item, _)) = rest.split_once("[]") else { continue };
        texts = texts.map(|text| {
            text.replace(&format!("]::{item}[]"), "]")
                .replace(&format!("::{item},"), ",")
                .replace(&format!("::{item}]"), "]")
        });
    }
    texts[0] == texts[1]
}
