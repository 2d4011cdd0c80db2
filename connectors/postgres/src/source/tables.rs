//! [`Table`]: a published table, as the catalog shows it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::{ColumnDefinition, ParentLink, TableDescription};
use tidewire_source::SourceError;
use tokio_postgres::Row;

use super::RESET_ADVICE;
use super::pgoutput::Relation;
use super::position::{CopiedTable, Lsn, fingerprint};
use super::rows::table_prefix;
use super::wire::malformed;
use crate::names::quote_identifier;

/// `membership` lists the catalog rows through which the table is published. They get new OIDs if the table is removed
/// and added again, or if its row filter or column list changes. A partition that is attached again gets a new `xmin`.
/// The publication's name is included because the server looks it up as of each change, and so cannot stream the
/// changes from before a rename.
///
/// `is_store` recognizes the table of a PostgreSQL store by its columns, because its name is a setting.
pub(super) const TABLES: &str = "
    SELECT c.oid, t.schemaname, t.tablename, t.rowfilter, c.relkind = 'p' AS is_partitioned, c.relnatts,
           c.relreplident <> 'n' AS has_identity, columns.*, key.*, concat_ws(' ', p.oid, p.pubname) AS publication,
           NOT coalesce(may_select AND has_schema_privilege(n.oid, 'USAGE'), true) AS is_denied,
           row_security_active(c.oid) AS has_row_security,
           ARRAY(SELECT attname || ' ' || attcollation::regcollation FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0
                 ORDER BY attnum)::text[] = ARRAY['name \"C\"', 'tag \"default\"', 'bytes -'] AS is_store,
           concat_ws(' ', p.oid, p.pubname,
               ARRAY(SELECT oid FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = ANY (family.oids) ORDER BY 1),
               ARRAY(SELECT oid FROM pg_publication_namespace WHERE pnpubid = p.oid
                     AND pnnspid IN (SELECT relnamespace FROM pg_class WHERE oid = ANY (family.oids)) ORDER BY 1),
               ARRAY(SELECT xmin::text FROM pg_inherits WHERE c.relispartition AND inhrelid = ANY (family.oids) ORDER BY 1)
           ) AS membership,
           (WITH RECURSIVE links AS (
                SELECT inhrelid, inhparent, inhseqno FROM pg_inherits WHERE inhrelid = c.oid
                UNION SELECT i.inhrelid, i.inhparent, i.inhseqno FROM pg_inherits i JOIN links ON i.inhrelid = links.inhparent),
            partitions AS (
                SELECT inhrelid, inhparent, inhseqno FROM pg_inherits WHERE inhparent = c.oid AND c.relkind = 'p'
                UNION SELECT i.inhrelid, i.inhparent, i.inhseqno FROM pg_inherits i JOIN partitions s ON i.inhparent = s.inhrelid)
            SELECT coalesce(json_agg(json_build_array(is_above, json_build_object(
                'child', (SELECT ARRAY[nspname, relname] FROM pg_class r JOIN pg_namespace s ON s.oid = relnamespace
                          WHERE r.oid = inhrelid),
                'parent', (SELECT ARRAY[nspname, relname] FROM pg_class r JOIN pg_namespace s ON s.oid = relnamespace
                          WHERE r.oid = inhparent),
                'parent_oid', inhparent::int8,
                'bound', (SELECT pg_get_expr(relpartbound, 0) FROM pg_class WHERE oid = inhrelid),
                'partitioned_by', (SELECT json_build_array(partstrat, ARRAY(
                        SELECT attname FROM generate_series(0, partnatts - 1) k, pg_attribute
                        WHERE attrelid = partrelid AND attnum = partattrs[k] ORDER BY k))
                    FROM pg_partitioned_table WHERE partrelid = inhrelid AND partexprs IS NULL)
            )) ORDER BY inhrelid, inhseqno)::text, '[]')
            FROM (SELECT true AS is_above, * FROM links
                  UNION ALL (SELECT false, * FROM partitions ORDER BY inhrelid DESC LIMIT 1000)) related) AS links
    FROM pg_publication p
    JOIN pg_publication_tables t ON t.pubname = p.pubname
    JOIN pg_namespace n ON n.nspname = t.schemaname
    JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename,
    LATERAL (SELECT c.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) AS oids) family,
    LATERAL (SELECT coalesce(json_agg(json_build_array(attname, atttypid::int8, atttypmod, attnum, attnotnull, attgenerated <> '')
                                      ORDER BY attnum)::text, '[]') AS column_list,
                    bool_and(has_column_privilege(attrelid, attnum, 'SELECT')) AS may_select
             FROM pg_attribute WHERE attrelid = c.oid AND attname = ANY (t.attnames)
             AND (attgenerated = '' OR current_setting('server_version_num')::int >= 180000)) columns,
    LATERAL (SELECT array_agg(a.attname ORDER BY k) AS key_names,
                    array_agg(a.attname) FILTER (WHERE a.attgenerated <> '') AS generated_key_names,
                    array_agg(format_type(a.atttypid, a.atttypmod) ORDER BY k) AS key_types,
                    array_agg(o.opcnamespace::regnamespace::text ORDER BY k) AS key_operator_schemas
             FROM pg_index i, generate_series(0, i.indnkeyatts - 1) k, pg_attribute a, pg_opclass o
             WHERE i.indrelid = c.oid AND i.indimmediate
             AND CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END
             AND a.attrelid = c.oid AND a.attnum = i.indkey[k] AND o.oid = i.indclass[k]) key
    WHERE p.pubname = $1 ORDER BY c.oid";

/// The schema and the name of a table. It is displayed as SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TableName {
    pub(super) schema: String,
    pub(super) table: String,
}

impl std::fmt::Display for TableName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", quote_identifier(&self.schema), quote_identifier(&self.table))
    }
}

impl TableName {
    /// Returns the name for the status and for commands.
    pub(super) fn short(&self) -> String {
        if self.schema == "public" { self.table.clone() } else { format!("{}.{}", self.schema, self.table) }
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        [self.short(), format!("{}.{}", self.schema, self.table), self.to_string()]
            .iter()
            .any(|name| name == text)
    }

    /// Returns the name as the value of `--table`, quoted for a shell.
    pub(super) fn argument(&self) -> String {
        // A leading hyphen would start another option.
        let name =
            Some(self.short()).filter(|name| !name.starts_with('-')).unwrap_or_else(|| self.to_string());
        let is_plain = name.chars().all(|character| character.is_alphanumeric() || "_.".contains(character));
        if is_plain { name } else { format!("'{}'", name.replace('\'', r"'\''")) }
    }

    /// Returns the command that compares the table. The runtime fills in the source.
    pub(super) fn resync_command(&self) -> String {
        format!("`tidewire sources resync {{source}} --table {}`", self.argument())
    }
}

/// A published column. The stream provides only the first three fields.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) type_oid: u32,
    pub(super) modifier: i32,
    pub(super) number: i16,
    pub(super) is_required: bool,
    pub(super) is_generated: bool,
}

/// A published table.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Table {
    pub(super) oid: u32,
    pub(super) name: TableName,
    /// The start of the table's keys.
    pub(super) prefix: String,
    pub(super) columns: Vec<Column>,
    /// The highest number that any column has had.
    pub(super) last_column: u32,
    pub(super) key: Vec<KeyColumn>,
    pub(super) ancestry: Vec<ParentLink>,
    pub(super) partitions: Vec<ParentLink>,
    pub(super) definitions: BTreeMap<String, ColumnDefinition>,
    /// The published rows, as SQL that starts with `FROM` and ends with a condition.
    pub(super) rows: String,
    /// Why the table cannot be replicated, and what to do.
    pub(super) problem: Option<&'static str>,
    /// Why the user cannot read it, and what to do. The stream needs no such right.
    pub(super) denial: Option<&'static str>,
    /// Whether it has left the publication. Only its name, its prefix and the names of its key are known then.
    pub(super) has_left: bool,
    /// A hash of the publication's identity.
    pub(super) publication: u32,
    membership: String,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct KeyColumn {
    pub(super) name: String,
    pub(super) sql_type: String,
    /// The schema of the index's `=` operator, which is not on the search path for the types of extensions.
    pub(super) operator_schema: String,
}

impl Table {
    /// Reads a row of [`TABLES`] with the additional column `definitions`.
    pub(super) fn from_row(row: &Row, key_prefix: &str) -> Result<Self, SourceError> {
        let list = |column: &str| row.get::<_, Option<Vec<String>>>(column).unwrap_or_default();
        let name = TableName { schema: row.get("schemaname"), table: row.get("tablename") };
        let columns: Vec<Column> = serde_json::from_str(row.get("column_list")).map_err(|_| malformed())?;
        let key = list("key_names").into_iter().zip(list("key_types")).zip(list("key_operator_schemas"));
        let key: Vec<_> = key
            .map(|((name, sql_type), operator_schema)| KeyColumn { name, sql_type, operator_schema })
            .collect();

        // If the site is kept in that table, storing each row would add a larger one.
        if row.get("is_store") {
            return Err(SourceError::halt(format!(
                "table {name} is a Tidewire store, whose rows must not be copied into a tree; publish only the other \
                 tables instead of FOR ALL TABLES, or move the store to another database, then resume the source"
            )));
        }
        let problem = if key.is_empty() {
            Some(
                "no primary key, or only a deferrable one; add one, or choose a unique index on NOT NULL columns with \
                 REPLICA IDENTITY USING INDEX",
            )
        } else if !row.get::<_, bool>("has_identity") {
            Some("REPLICA IDENTITY NOTHING; set it to DEFAULT")
        } else if !list("generated_key_names")
            .iter()
            .all(|key| columns.iter().any(|column| column.name == *key))
        {
            Some(
                "a generated key column is not published, which needs PostgreSQL 18 and publish_generated_columns; \
                 otherwise choose a unique index on other columns with REPLICA IDENTITY USING INDEX, or make the \
                 column an ordinary one with DROP EXPRESSION",
            )
        } else if !key.iter().all(|key| columns.iter().any(|column| column.name == key.name)) {
            Some("a key column is not published; publish it")
        } else {
            None
        };
        let denial = if row.get("is_denied") {
            Some("permission denied; grant the source's user SELECT on the table and USAGE on its schema")
        } else if row.get("has_row_security") {
            Some(
                "row-level security applies to the source's user; connect as the table's owner without FORCE ROW LEVEL \
                 SECURITY, or have an administrator give the user BYPASSRLS",
            )
        } else {
            None
        };
        // The children of an ordinary table are published as tables of their own.
        let only = if row.get("is_partitioned") { "" } else { "ONLY " };
        let filter = row.get::<_, Option<&str>>("rowfilter").unwrap_or("true");
        Ok(Self {
            oid: row.get("oid"),
            prefix: table_prefix(key_prefix, &name.schema, &name.table),
            rows: format!("FROM {only}{name} WHERE ({filter})"),
            last_column: row.get::<_, i16>("relnatts").unsigned_abs().into(),
            has_left: false,
            publication: fingerprint([row.get::<_, &str>("publication")]),
            ancestry: links(row, true)?,
            partitions: links(row, false)?,
            definitions: serde_json::from_str(row.get("definitions")).map_err(|_| malformed())?,
            membership: row.get("membership"),
            name,
            columns,
            key,
            problem,
            denial,
        })
    }

    /// Recalls a table that has left the publication, so that its last changes can be applied.
    pub(super) fn recalled(description: &TableDescription) -> Self {
        let key_column = |name: &String| KeyColumn { name: name.clone(), ..KeyColumn::default() };
        Self {
            oid: description.oid,
            name: TableName { schema: description.schema.clone(), table: description.name.clone() },
            prefix: description.prefix.clone(),
            key: description.key.iter().map(key_column).collect(),
            has_left: true,
            ..Self::default()
        }
    }

    /// Returns a table of which nothing else is known.
    pub(super) fn with_oid(oid: u32) -> Self {
        Self { oid, ..Self::default() }
    }

    /// Returns the name and the columns in the form in which the stream has them.
    pub(super) fn relation(&self) -> Relation {
        Relation {
            oid: self.oid,
            name: self.name.clone(),
            columns: self.columns.clone(),
            ..Relation::default()
        }
    }

    /// Returns the table's entry in a position.
    pub(super) fn copied_at(&self, copied_at: Lsn) -> CopiedTable {
        let key = self.key.iter().flat_map(|column| {
            // Widening a key keeps the text of its values.
            let family = match column.sql_type.as_str() {
                "smallint" | "bigint" => "integer",
                name if name.starts_with("character varying") => "text",
                name => name,
            };
            [column.name.as_str(), family]
        });
        let origin = fingerprint([self.prefix.as_str(), self.membership.as_str()]);
        CopiedTable { oid: self.oid, origin, key: fingerprint(key), copied_at }
    }

    pub(super) fn key_changed(&self) -> SourceError {
        let (name, resync) = (&self.name, self.name.resync_command());
        SourceError::halt(format!(
            "the primary key of table {name} has changed; run {resync}, or {RESET_ADVICE}"
        ))
    }
}

/// Reads the links above or below a table from a row of [`TABLES`].
fn links(row: &Row, is_above: bool) -> Result<Vec<ParentLink>, SourceError> {
    let links: Vec<(bool, ParentLink)> = serde_json::from_str(row.get("links")).map_err(|_| malformed())?;
    Ok(links.into_iter().filter(|link| link.0 == is_above).map(|link| link.1).collect())
}

/// Finds a table in a list that is ordered by OID.
pub(super) fn find(tables: &[Table], oid: u32) -> Option<&Table> {
    tables.binary_search_by_key(&oid, |table| table.oid).ok().map(|index| &tables[index])
}
