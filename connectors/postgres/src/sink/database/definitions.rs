//! Finds the types and generated columns that have the same name in both databases, but a different definition.

use std::collections::BTreeMap;

use tidewire_connectors_base::internal::{ColumnDefinition, TableDescription};
use tidewire_core::error::SinkError;
use tokio_postgres::types::Type;

use super::command;
use super::planner::is_wider;
use super::schema::SchemaRules;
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
        // Until a new column has a definition, it is not compared. That cannot have changed the label of an enum.
        let is_enum = matches!(&now.parts[..], [(path, base)] if path.is_empty() && base == "enum");
        new.column(name).is_some()
            && old.definitions.get(name).map_or(!is_enum, |before| before.parts != now.parts)
    })
}

/// Returns the table's prefix and an explanation for each column that differs. Must run in a transaction.
///
/// Different functions and partitions only give a notice, because they may well compute the same values.
pub(super) async fn differences(
    statements: &mut Statements,
    rules: &SchemaRules,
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
        for column in table.columns.iter().filter(|column| !rules.masks.excludes(&column.name)) {
            if let Some(wanted) = description.definitions.get(&column.name)
                && let Some(found) = existing.get(&column.name)
            {
                if let Some(problem) = explain(&name, column, wanted, found) {
                    problems.push((description.prefix.clone(), problem));
                } else if let Some(what) = indirect_difference(wanted, found) {
                    let cause = format!(
                        "may have wrong values in the generated column {} of table {name}, because {what} differed \
                         from the source's",
                        quote_identifier(&column.name)
                    );
                    let advice = format!(
                        "define it as in the source, and then run {}, or {} if the values are right",
                        command(&rules.ctx, "reset"),
                        command(&rules.ctx, "accept")
                    );
                    rules.ctx.findings.keep_notice("generated_column", &cause, &advice);
                }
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

/// Names what can give a generated column different values although both tables have the same expression.
fn indirect_difference(wanted: &ColumnDefinition, found: &ColumnDefinition) -> Option<String> {
    let root = wanted.expression.as_deref().and(found.expression.as_deref())?;
    for (signature, body) in &wanted.functions {
        if found.functions.get(signature).is_some_and(|own| own != body) {
            return Some(format!("the body of function {signature}"));
        }
    }
    for (one, other) in [(wanted, found), (found, wanted)] {
        for (bound, expression) in &one.partitions {
            let is_shared = other
                .partitions
                .iter()
                .any(|each| each.0 == *bound && is_same_expression(expression, &each.1));
            if !is_shared && !is_same_expression(expression, root) {
                return Some(format!("the expression in the partition {bound}"));
            }
        }
    }
    None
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
