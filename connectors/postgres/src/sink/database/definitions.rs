//! Finds the types and generated columns that have the same name in both databases, but a different definition.

use std::collections::BTreeMap;

use postgres_protocol::escape::escape_literal;
use tidewire_connectors_base::format::FormatSettings;
use tidewire_connectors_base::internal::{ColumnDefinition, HiddenColumns, TableDescription};
use tidewire_core::error::SinkError;
use tidewire_core::sink::SinkContext;
use tokio_postgres::types::Type;

use super::hierarchy::quoted;
use super::migration::{Migration, Phase};
use super::planner::is_wider;
use super::schema::{SchemaRules, name_of};
use super::statements::Statements;
use super::stored::is_followed;
use crate::causes;
use crate::definitions::definitions_sql;
use crate::names::quote_identifier;
use crate::sink::errors::{Step, misconfigured};
use crate::sink::progress::to_json;
use crate::source::fingerprint;

/// The note with the instance of the sink that last started over. `sinks accept` leaves it unchanged.
pub(super) const COPY_NOTE: &str = "copy";

/// Makes the session spell names and constants as the source's does. The other settings are the same already.
const SPELL_AS_SOURCE: &str = "
    SAVEPOINT spelling; SET LOCAL search_path = pg_catalog; SET LOCAL IntervalStyle = iso_8601;
    SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = hex; SET LOCAL quote_all_identifiers = off;
    SET LOCAL standard_conforming_strings = on";

const LABELS: &str = "
    SELECT nspname::text, typname::text, ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = t.oid)
    FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE typtype = 'e'";

/// Plans to add the labels that the destination's enums lack, in the source's order.
pub(super) async fn missing_labels(
    statements: &mut Statements,
    format: &FormatSettings,
    tables: &[TableDescription],
) -> Result<Migration, SinkError> {
    let (rows, mut migration) = (statements.query(LABELS, &[]).await?, Migration::default());
    let mut existing: BTreeMap<String, Vec<String>> =
        rows.iter().map(|row| (quoted(&(row.get(0), row.get(1))), row.get(2))).collect();
    let columns = tables.iter().filter(|table| is_followed(table)).flat_map(|table| {
        let hidden = HiddenColumns::new(format, table);
        table.definitions.iter().filter(move |column| !hidden.hides(column.0))
    });
    for (schema, name, labels) in columns.flat_map(|column| &column.1.enums) {
        let name = quoted(&(schema.clone(), name.clone()));
        let Some(known) = existing.get_mut(&name) else { continue };
        let mut place = String::new();
        for label in labels.iter().rev() {
            let literal = escape_literal(label);
            if !known.contains(label) {
                migration.push(
                    Phase::Alter,
                    0,
                    format!("ALTER TYPE {name} ADD VALUE IF NOT EXISTS {literal}{place}"),
                );
                known.push(label.clone());
            }
            place = format!(" BEFORE {literal}");
        }
    }
    Ok(migration)
}

/// Returns whether the type of a published column has a new definition. The table must then be refilled: the stream
/// does not announce that, so the last rows may have been read with the old one.
pub(super) fn has_redefined_type(old: &TableDescription, new: &TableDescription) -> bool {
    new.definitions.iter().any(|(name, now)| {
        // A new enum column needs no refill, because its labels are either copied exactly or rejected.
        let is_enum = matches!(&now.parts[..], [(path, base)] if path.is_empty() && base == "enum");
        new.column(name).is_some()
            && old.definitions.get(name).map_or(!is_enum, |before| before.parts != now.parts)
    })
}

/// Returns the table's prefix and an explanation for each column that differs. Each of `tables` comes with its OID in
/// the destination. Must run in a transaction.
///
/// Different functions and partitions only give a notice, because they may well compute the same values.
pub(super) async fn differences(
    statements: &mut Statements,
    rules: &SchemaRules,
    mut tables: Vec<(&TableDescription, u32)>,
) -> Result<Vec<(String, String)>, SinkError> {
    // The description of a removed table is never updated, so it could contradict the others permanently.
    tables.retain(|(description, _)| is_followed(description) && !description.definitions.is_empty());
    let mut problems = Vec::new();
    if tables.is_empty() {
        return Ok(problems);
    }
    let oids: Vec<u32> = tables.iter().map(|(_, oid)| *oid).collect();
    let sql = format!(
        "SELECT {} FROM unnest($1) WITH ORDINALITY AS c (oid, number) ORDER BY number",
        definitions_sql()
    );
    statements.send(Step::Check, SPELL_AS_SOURCE.to_owned(), 0);
    let rows = statements.query(&sql, &[(&oids, Type::OID_ARRAY)]).await?;
    statements.send(Step::Check, "ROLLBACK TO spelling; RELEASE spelling".to_owned(), 0);
    statements.finish().await?;
    for ((description, _), row) in tables.into_iter().zip(&rows) {
        let name = name_of(description).to_string();
        let existing: BTreeMap<String, ColumnDefinition> = serde_json::from_str(row.get(0))
            .map_err(|error| misconfigured(format!("cannot read the columns of table {name}: {error}")))?;
        let hidden = HiddenColumns::new(&rules.format, description);
        for (column, wanted) in &description.definitions {
            let Some(found) = existing.get(column).filter(|_| !hidden.excludes(column)) else {
                continue;
            };
            match explain(&name, column, wanted, found) {
                Some(problem) => problems.push((description.prefix.clone(), problem)),
                None => notice_once(&rules.ctx, description, column, wanted, found),
            }
        }
    }
    Ok(problems)
}

/// Begins the notice of an [`indirect_difference`], unless this copy has had one for the same pair of definitions.
fn notice_once(
    ctx: &SinkContext,
    table: &TableDescription,
    column: &str,
    wanted: &ColumnDefinition,
    found: &ColumnDefinition,
) {
    let Some(what) = indirect_difference(wanted, found) else { return };
    // A table can have thousands of partitions, so they share one notice.
    let (schema, name) =
        table.partition_root().map_or((&table.schema, &table.name), |root| (&root.0, &root.1));
    // Names can contain tabs and line breaks, which separate stored findings. JSON escapes them.
    let part = to_json(&(schema, name, column));
    let kind = format!("generated_column:{part}");
    // A new enum label must not bring back an accepted notice.
    let [wanted, found] = [wanted, found].map(|each| ColumnDefinition { enums: Vec::new(), ..each.clone() });
    let note = format!("noticed:{:x}", fingerprint([to_json(&(&kind, wanted, found)).as_str()]));
    let copy = ctx.findings.note(COPY_NOTE).unwrap_or_default();
    ctx.findings.share_notes();
    if ctx.findings.note(&note).as_ref() == Some(&copy) {
        return;
    }
    let (column, table) = (quote_identifier(column), name_of(table));
    ctx.findings.raise_for(
        &causes::GENERATED_COLUMN,
        &part,
        &[("column", &column), ("table", &table), ("what", &what)],
    );
    ctx.findings.set_note(&note, Some(&copy));
}

fn explain(table: &str, column: &str, wanted: &ColumnDefinition, found: &ColumnDefinition) -> Option<String> {
    let name = quote_identifier(column);
    let fits = wanted.parts.len() == found.parts.len()
        && wanted
            .parts
            .iter()
            .zip(&found.parts)
            .all(|(source, own)| source == own || source.0 == own.0 && is_wider(&own.1, &source.1));
    if !fits {
        return Some(format!(
            "the type of column {name} of table {table} holds ({}) in the destination, but ({}) in the source; alter \
             the type in the destination, or rename it, create it as in the source and convert the column (if it was \
             the destination's type that changed, also reset the sink)",
            list_parts(column, found),
            list_parts(column, wanted)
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

/// Names what can give a generated column different values although both tables have the same expression.
fn indirect_difference(wanted: &ColumnDefinition, found: &ColumnDefinition) -> Option<String> {
    let root = wanted.expression.as_deref().and(found.expression.as_deref())?;
    let mut causes = Vec::new();
    for (signature, hash) in &wanted.functions {
        if found.functions.get(signature) != Some(hash) {
            causes.push(format!("the definition or extension version of function {signature}"));
        }
    }
    for (one, other) in [(wanted, found), (found, wanted)] {
        for (bound, expression) in &one.partitions {
            let is_shared = other
                .partitions
                .iter()
                .any(|each| each.0 == *bound && is_same_expression(expression, &each.1));
            if !is_shared && !is_same_expression(expression, root) {
                causes.push(format!("the expression in the partition {bound}"));
                break;
            }
        }
    }
    causes.dedup();
    (!causes.is_empty()).then(|| causes.join(" and "))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_with_its_own_expression_must_have_it_in_both_databases() {
        let plain = ColumnDefinition { expression: Some("id * 2".to_owned()), ..ColumnDefinition::default() };
        let with = |expression: &str| ColumnDefinition {
            partitions: vec![("DEFAULT".to_owned(), expression.to_owned())],
            ..plain.clone()
        };
        let tripled = with("id * 3");
        for (one, other, differs) in [
            (&tripled, &plain, true),
            (&tripled, &with("id * 4"), true),
            (&tripled, &tripled, false),
            (&tripled, &ColumnDefinition::default(), false),
            (&with("id * 2"), &plain, false),
        ] {
            assert_eq!(indirect_difference(one, other).is_some(), differs, "{one:?}, {other:?}");
            assert_eq!(indirect_difference(other, one).is_some(), differs, "{other:?}, {one:?}");
        }
    }
}
