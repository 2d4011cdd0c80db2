//! [`Target`]: the statements that delete and insert the rows of one table.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_connectors_base::format::Cell;
use tidewire_connectors_base::internal::{HiddenColumns, TableDescription, raw_json};
use tidewire_core::error::SinkError;
use tidewire_core::sink::SinkContext;
use tokio_postgres::types::Type;

use super::columns::ColumnMap;
use super::command;
use super::stage::StagedRow;
use super::statements::{PAGE_BYTES, RowStatement, Statements};
use super::stored::{OwnedTable, WrittenColumn};
use crate::names::quote_identifier;
use crate::sink::chunk::Cells;
use crate::sink::errors::misconfigured;
use crate::sink::rows::push_cell;
use crate::sink::table::{Table, TableColumn, TypeKind};

pub(super) struct Target {
    pub(super) description: TableDescription,
    pub(super) table: Table,
    /// The columns that the sink writes.
    pub(super) written: Vec<WrittenColumn>,
    /// The index of each of those columns in the insert.
    indexes: HashMap<String, usize>,
    kinds: Vec<TypeKind>,
    delete: Arc<RowStatement>,
    insert: Arc<RowStatement>,
    foreign_row: SinkError,
}

/// Returns the table for a `FROM` clause. The children of an ordinary table have keys of their own.
pub(super) fn own_rows(table: &Table) -> String {
    format!("{}{}", if table.is_partitioned { "" } else { "ONLY " }, table.name)
}

/// Returns the select list that turns arrays of text into rows with the columns `c1`, `c2` and so on.
fn sent_rows(columns: &[&TableColumn]) -> String {
    let arrays = (1..)
        .zip(columns)
        .map(|(number, column)| format!("unnest(${number})::{} AS c{number}", column.base_type));
    arrays.collect::<Vec<_>>().join(", ")
}

fn delete_sql(table: &Table, key: &[&TableColumn]) -> String {
    let conditions = (1..).zip(key).map(|(number, column)| {
        let own = format!("t.{}::{}", quote_identifier(&column.name), column.base_type);
        if matches!(column.base_type.as_str(), "smallint" | "integer" | "bigint" | "uuid") {
            return format!("{own} = d.c{number}");
        }
        // 1.0 equals 1.00, but they are different keys in the tree.
        format!("{own} = d.c{number} AND {own}::text COLLATE \"C\" = d.c{number}::text")
    });
    let conditions = conditions.collect::<Vec<_>>().join(" AND ");
    format!("DELETE FROM {} AS t USING (SELECT {}) AS d WHERE {conditions}", own_rows(table), sent_rows(key))
}

/// Returns `value`, which is a slice of `object`, with the whitespace around it. That is part of a `json` value.
fn with_padding<'a>(object: &'a str, value: &str) -> &'a str {
    let start = value.as_ptr().addr() - object.as_ptr().addr();
    let (before, after) =
        (object[..start].trim_ascii_end(), object[start + value.len()..].trim_ascii_start());
    &object[before.len()..object.len() - after.len()]
}

impl Target {
    /// To insert rows, `table` must have all columns of `description` that are not excluded. Deletes need only the key.
    pub(super) fn new(
        ctx: &SinkContext,
        description: &TableDescription,
        table: Table,
        hidden: &HiddenColumns,
        owned: Option<&OwnedTable>,
    ) -> Self {
        let map = ColumnMap::new(description, &table, owned);
        let (mut columns, mut kinds, mut written) = (Vec::new(), Vec::new(), Vec::new());
        for source in description.columns.iter().filter(|column| !hidden.excludes(&column.name)) {
            if let Some(column) = map.get(&source.name).filter(|column| !column.is_computed) {
                columns.push(column);
                kinds.push(column.kind);
                written.push(WrittenColumn::new(source, column));
            }
        }
        let key: Vec<_> = description.key.iter().filter_map(|name| map.get(name)).collect();
        let names: Vec<_> = columns.iter().map(|column| quote_identifier(&column.name)).collect();
        let (name, reset) = (description.display_name(), command(ctx, "reset"));
        let advice = format!(
            "give table {name} the columns, types, constraints and partitions that it has in the source; if that does not \
             help, reset the sink"
        );
        let statement = |sql, width| {
            Arc::new(RowStatement {
                sql,
                prefix: description.prefix.clone(),
                width,
                array_type: Type::TEXT_ARRAY,
                advice: advice.clone(),
            })
        };
        let (names, rows) = (names.join(", "), sent_rows(&columns));
        Self {
            description: description.clone(),
            indexes: written.iter().map(|column| column.name.clone()).zip(0..).collect(),
            written,
            delete: statement(delete_sql(&table, &key), key.len()),
            insert: statement(
                format!("INSERT INTO {} ({names}) OVERRIDING SYSTEM VALUE SELECT {rows}", table.name),
                kinds.len(),
            ),
            foreign_row: misconfigured(format!(
                "the tree has a value among the keys of table {name} that is not a row; run `tidewire sources resync` \
                 for that table, and then {reset}"
            )),
            kinds,
            table,
        }
    }

    /// Deletes the rows with these keys.
    pub(super) async fn delete(
        &self,
        statements: &mut Statements,
        rows: &[StagedRow],
    ) -> Result<(), SinkError> {
        let mut cells = Cells::default();
        for (key, _) in rows {
            // A key of another form was never inserted.
            for part in self.description.key_values(key).unwrap_or_default() {
                cells.push_with(|into| into.extend_from_slice(part.as_bytes()));
            }
            statements.send_rows(&self.delete, &mut cells, PAGE_BYTES).await?;
        }
        statements.send_rows(&self.delete, &mut cells, 0).await
    }

    /// Inserts the rows that have a value.
    pub(super) async fn insert(
        &self,
        statements: &mut Statements,
        rows: &[StagedRow],
    ) -> Result<(), SinkError> {
        let mut cells = Cells::default();
        for (_, value) in rows {
            if let Some(value) = value {
                self.encode(value, &mut cells).ok_or_else(|| self.foreign_row.clone())?;
                statements.send_rows(&self.insert, &mut cells, PAGE_BYTES).await?;
            }
        }
        statements.send_rows(&self.insert, &mut cells, 0).await
    }

    fn encode(&self, value: &[u8], cells: &mut Cells) -> Option<()> {
        let object = raw_json::validate(value).filter(|json| json.starts_with('{'))?;
        let mut row = vec![Cell::Null; self.kinds.len()];
        for field in raw_json::children(object) {
            if let Some(index) = self.indexes.get(field.name()?.as_ref()) {
                let is_json = self.kinds[*index] == TypeKind::Json;
                row[*index] =
                    Cell::Json(if is_json { with_padding(object, field.value) } else { field.value });
            }
        }
        row.iter().zip(&self.kinds).try_for_each(|(cell, kind)| push_cell(cells, cell, *kind).ok())
    }
}
