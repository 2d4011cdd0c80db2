//! [`ColumnMapping`]: which columns of the table the sink writes, and the SQL that writes them.
//!
//! A statement takes one array for each column. The arrays hold text, which PostgreSQL converts to the column's type,
//! so the sink supports every type without knowing it.

use tidewire_connectors_base::format::Columns;
use tidewire_core::error::SinkError;
use tokio_postgres::types::Type;

use super::config::{BINARY_VALUE_COLUMN, PostgresSinkConfig, VALUE_COLUMN};
use super::errors::misconfigured;
use super::hidden_rows::HiddenRowProbe;
use super::table::{Table, TableColumn, TableIdentity, TypeKind};
use crate::names::quote_identifier;

/// The number of keys in one page of a listing.
const KEYS_PER_PAGE: usize = 10_000;

pub(super) struct ColumnMapping<'a> {
    table: &'a Table,
    pub(super) key: &'a TableColumn,
    version: &'a TableColumn,
    /// The columns that are filled from the value.
    pub(super) data: Vec<&'a TableColumn>,
    /// Whether the value is written whole, and not parsed as JSON.
    is_whole_value: bool,
}

/// Returns the names of the columns that the sink writes: the key, the version, and those for the value.
fn written_columns(config: &PostgresSinkConfig, table: &Table) -> Vec<String> {
    let mut names = vec![config.key_column.clone(), config.version_column.clone()];
    if config.match_columns {
        let others =
            table.columns.iter().filter(|column| !column.is_computed && !names.contains(&column.name));
        let others: Vec<String> = others.map(|column| column.name.clone()).collect();
        names.extend(others);
    } else if config.columns.is_empty() {
        names.push(VALUE_COLUMN.to_owned());
        let binary = table.column(BINARY_VALUE_COLUMN).filter(|column| column.kind == TypeKind::Bytes);
        names.extend(binary.map(|column| column.name.clone()));
    } else {
        names.extend(Columns::new(&config.columns).iter().map(|column| column.name.clone()));
    }
    names
}

pub(super) fn identity_of(config: &PostgresSinkConfig, table: &Table) -> TableIdentity {
    let names = written_columns(config, table);
    let columns = names.iter().filter_map(|name| Some(table.column(name)?.definition.clone())).collect();
    table.identity(columns)
}

impl<'a> ColumnMapping<'a> {
    /// Fails if the table could not take any row, so that records do not become dead letters for that reason.
    pub(super) fn new(config: &PostgresSinkConfig, table: &'a Table) -> Result<Self, SinkError> {
        let unfit = |column: &str, problem: &str| {
            misconfigured(format!("column {} of table {} {problem}", quote_identifier(column), table.name))
        };
        let names = written_columns(config, table);
        let find = |name: &String| {
            let advice =
                "does not exist; add it, or correct columns, match_columns, key_column or version_column";
            table.column(name).ok_or_else(|| unfit(name, advice))
        };
        let (key, version) = (find(&names[0])?, find(&names[1])?);
        let data = names[2..].iter().map(find).collect::<Result<Vec<_>, _>>()?;
        if !matches!(key.kind, TypeKind::Text | TypeKind::Bytes) {
            return Err(unfit(&key.name, "holds the key, so its type must be text, varchar or bytea"));
        }
        if key.has_deferrable_key {
            return Err(unfit(
                &key.name,
                "holds the key, so it needs a unique constraint that is not deferrable",
            ));
        }
        if key.has_inexact_collation {
            return Err(unfit(
                &key.name,
                "has a nondeterministic collation, so different keys could share a row; give it COLLATE \"C\"",
            ));
        }
        if version.kind != TypeKind::Bigint {
            return Err(unfit(&version.name, "holds the version, so its type must be bigint"));
        }
        if let Some(column) =
            table.columns.iter().find(|each| each.is_required && !names.contains(&each.name))
        {
            return Err(unfit(
                &column.name,
                "is NOT NULL, but the sink does not write it; give it a default",
            ));
        }
        for (setting, column) in Columns::new(&config.columns).iter().zip(&data) {
            if setting.is_array && !matches!(column.kind, TypeKind::Array { .. }) {
                return Err(unfit(
                    &column.name,
                    "is not an array; change its type, or use \"json\" in columns",
                ));
            }
        }
        let is_whole_value = config.columns.is_empty() && !config.match_columns;
        Ok(Self { table, key, version, data, is_whole_value })
    }

    /// The parameters are the keys, the versions, one array for each data column, and whether to ignore versions. A
    /// version of 0 keeps the version of an existing row.
    pub(super) fn upsert_sql(&self) -> String {
        let (key, version) = (quote_identifier(&self.key.name), quote_identifier(&self.version.name));
        let mut names = vec![key.clone(), version.clone()];
        let mut updates = vec![format!("{version} = coalesce(nullif(excluded.{version}, 0), t.{version})")];
        for column in &self.data {
            let name = quote_identifier(&column.name);
            if !column.is_identity {
                updates.push(format!("{name} = excluded.{name}"));
            }
            names.push(name);
        }
        format!(
            "INSERT INTO {} AS t ({}) OVERRIDING SYSTEM VALUE SELECT {}
             ON CONFLICT ({key}) DO UPDATE SET {} WHERE ${} OR (t.{version} > excluded.{version}) IS NOT TRUE",
            self.table.name,
            names.join(", "),
            self.sent_rows(),
            updates.join(", "),
            names.len() + 1,
        )
    }

    /// Returns the select list that turns the parameters of the upsert into rows.
    fn sent_rows(&self) -> String {
        let mut arrays =
            vec![format!("unnest($1::{}[])", self.key_type()), "unnest($2::bigint[])".to_owned()];
        for (number, column) in (3..).zip(&self.data) {
            let sent_as = if self.is_sent_as_bytes(column) { "bytea" } else { "text" };
            arrays.push(format!("unnest(${number}::{sent_as}[])::{}", column.base_type));
        }
        arrays.join(", ")
    }

    /// Has the parameters of the upsert, and fails unless each key has a row with the version, with a higher one that the
    /// upsert respects, or with the same data. So a trigger may change a row, move it to a child, or skip a redundant
    /// update. The data is compared as text, because some types have no equality.
    pub(super) fn check_written_sql(&self) -> String {
        let (key, version) = (quote_identifier(&self.key.name), quote_identifier(&self.version.name));
        let (mut names, mut same_data) =
            (vec!["key".to_owned(), "version".to_owned()], vec!["true".to_owned()]);
        for (index, column) in self.data.iter().enumerate() {
            names.push(format!("c{index}"));
            if !column.is_identity {
                let (name, sql_type) = (quote_identifier(&column.name), &column.declared_type);
                same_data.push(format!(
                    "t.{name}::text COLLATE \"C\" IS NOT DISTINCT FROM d.c{index}::{sql_type}::text"
                ));
            }
        }
        format!(
            "SELECT 1 / (count(*) = 0)::int FROM (SELECT {}) AS d ({}) WHERE NOT EXISTS (
                 SELECT FROM {} AS t WHERE t.{key} = d.key
                 AND (d.version IN (0, t.{version}) OR t.{version} > d.version AND NOT ${} OR {}))
             /* fails if a trigger or a rule has skipped a write */",
            self.sent_rows(),
            names.join(", "),
            self.table.name,
            names.len() + 1,
            same_data.join(" AND "),
        )
    }

    /// The probe's row takes its data from any visible row, which makes it likely to pass policies and constraints.
    pub(super) fn hidden_row_probe(&self) -> HiddenRowProbe {
        let (table, key, key_type) = (&self.table.name, quote_identifier(&self.key.name), self.key_type());
        let mut names = vec![key.clone(), quote_identifier(&self.version.name)];
        names.extend(self.data.iter().map(|column| quote_identifier(&column.name)));
        let mut values = vec![format!("$1::{key_type}"), "1".to_owned()];
        values.extend(names[2..].iter().map(|name| format!("t.{name}")));
        HiddenRowProbe {
            list_unseen: format!(
                "SELECT d.key FROM unnest($1::{key_type}[]) AS d (key)
                 WHERE NOT EXISTS (SELECT FROM {table} AS t WHERE t.{key} = d.key)"
            ),
            insert: format!(
                "INSERT INTO {table} ({}) OVERRIDING SYSTEM VALUE
                 SELECT {} FROM (SELECT) AS one LEFT JOIN (SELECT * FROM {table} LIMIT 1) AS t ON true
                 ON CONFLICT ({key}) DO NOTHING",
                names.join(", "),
                values.join(", "),
            ),
        }
    }

    /// Returns the types of the parameters of the upsert. The delete has the first two of them.
    pub(super) fn parameter_types(&self) -> Vec<Type> {
        let array = |is_bytes| if is_bytes { Type::BYTEA_ARRAY } else { Type::TEXT_ARRAY };
        let mut types = vec![array(self.key.kind == TypeKind::Bytes), Type::INT8_ARRAY];
        types.extend(self.data.iter().map(|column| array(self.is_sent_as_bytes(column))));
        types.push(Type::BOOL);
        types
    }

    fn is_sent_as_bytes(&self, column: &TableColumn) -> bool {
        self.is_whole_value && column.kind == TypeKind::Bytes
    }

    /// The parameters are the keys and, for each, the highest version to delete.
    pub(super) fn delete_sql(&self) -> String {
        let (key, version) = (quote_identifier(&self.key.name), quote_identifier(&self.version.name));
        format!(
            "DELETE FROM {} AS t USING unnest($1::{}[], $2::bigint[]) AS d (key, version)
             WHERE t.{key} = d.key AND (t.{version} > d.version) IS NOT TRUE",
            self.table.name,
            self.key_type(),
        )
    }

    /// Has the parameters of the delete, and fails if one of its rows is left.
    pub(super) fn check_deleted_sql(&self) -> String {
        let (key, version) = (quote_identifier(&self.key.name), quote_identifier(&self.version.name));
        format!(
            "SELECT 1 / (count(*) = 0)::int FROM {} AS t, unnest($1::{}[], $2::bigint[]) AS d (key, version)
             WHERE t.{key} = d.key AND (t.{version} > d.version) IS NOT TRUE
             /* fails if a policy, a trigger or a rule has prevented a delete */",
            self.table.name,
            self.key_type(),
        )
    }

    /// Lists a page of keys and versions. The parameter is the last key of the previous page, or null.
    pub(super) fn list_sql(&self) -> String {
        let (key, version) = (quote_identifier(&self.key.name), quote_identifier(&self.version.name));
        let key_type = self.key_type();
        format!(
            "SELECT t.{key}::{key_type}, coalesce(t.{version}::bigint, 0) FROM {} AS t
             WHERE t.{key} > $1::{key_type} OR $1 IS NULL AND t.{key} IS NOT NULL ORDER BY t.{key} LIMIT {KEYS_PER_PAGE}",
            self.table.name,
        )
    }

    fn key_type(&self) -> &'static str {
        if self.key.kind == TypeKind::Bytes { "bytea" } else { "text" }
    }
}
