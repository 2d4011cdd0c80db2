//! [`SchemaRules`]: creates tables and columns, and checks that a table in the destination fits its description.
//!
//! No text from a description is executed. Names are quoted, and types are spelled by the destination's catalog.

use std::sync::Arc;

use tidewire_connectors_base::internal::{
    self as source, ColumnDescription, TableDescription, TypeDescription,
};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;
use tokio_postgres::types::Type;

use super::command;
use super::masks::ColumnMasks;
use super::statements::Statements;
use super::target::{Target, own_rows};
use crate::TableName;
use crate::names::quote_identifier;
use crate::sink::errors::{Step, misconfigured};
use crate::sink::table::{FAMILY, Table, TableColumn, TypeKind, signature_sql};

/// Spells the types with the given schemas, names and modifiers, or returns null for those that do not exist.
const SPELL_TYPES: &str = "
    SELECT (SELECT format_type(t.oid, w.modifier) FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
            WHERE nspname = w.schema::name AND typname = w.name::name)
    FROM unnest($1, $2, $3) WITH ORDINALITY AS w (schema, name, modifier, number) ORDER BY number";

/// Lists for each unique index its key columns, all columns that it depends on, and whether it covers every row.
const UNIQUE_INDEXES: &str = "
    SELECT ARRAY(SELECT attname::text FROM pg_attribute
                 WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])),
        ARRAY(SELECT attname::text FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
              WHERE classid = 'pg_class'::regclass AND objid = indexrelid AND indexprs IS NOT NULL),
        indpred IS NULL AND indexprs IS NULL
    FROM pg_index WHERE indrelid = $1 AND indisunique";

/// Names a trigger, foreign key or rule of the tables `members` that an insert or a delete would set off.
const FIRING: &str = "
    SELECT CASE WHEN contype = 'f' THEN format('foreign key %I', conname) ELSE format('trigger %I', tgname) END
    FROM pg_trigger LEFT JOIN pg_constraint k ON k.oid = tgconstraint
    WHERE tgrelid = ANY (members) AND tgtype & 12 <> 0 AND tgenabled::text IN ('A', $2)
        AND (NOT tgisinternal OR contype = 'f')
    UNION ALL
    SELECT format('rule %I', rulename) FROM pg_rewrite
    WHERE ev_class = ANY (members) AND ev_type IN ('3', '4') AND ev_enabled::text IN ('A', $2)
    LIMIT 1";

pub(super) fn name_of(table: &TableDescription) -> TableName {
    TableName { schema: Some(table.schema.clone()), name: table.name.clone() }
}

/// Returns the types that can hold a column's values, best first: its own, those under its domains, and text.
fn candidates(declared: &TypeDescription) -> Vec<TypeDescription> {
    let mut types = vec![declared.clone()];
    match &declared.kind {
        _ if declared.is_builtin() => {}
        source::TypeKind::Domain(base) => types.extend(candidates(base)),
        source::TypeKind::Array(element) if element.base().is_builtin() && element.element().is_none() => {
            types.push(TypeDescription::builtin(
                &format!("_{}", element.base().name),
                element.base().modifier,
            ));
        }
        source::TypeKind::Array(_) => types.push(TypeDescription::builtin("_text", None)),
        _ => types.push(TypeDescription::builtin("text", None)),
    }
    types
}

/// A column to write, with the SQL for each type that it may have. The first type is used to create it.
struct WantedColumn<'a> {
    source: &'a ColumnDescription,
    types: Vec<String>,
}

impl WantedColumn<'_> {
    fn definition(&self) -> String {
        format!("{} {}", quote_identifier(&self.source.name), self.types[0])
    }
}

/// Returns whether the type `wide` holds every value of `narrow`, in the same text form.
fn is_wider(wide: &str, narrow: &str) -> bool {
    let text = |name: &str| match name {
        "text" | "character varying" => Some(usize::MAX),
        _ => name.strip_prefix("character varying(")?.strip_suffix(')')?.parse().ok(),
    };
    let integer = |name: &str| ["smallint", "integer", "bigint"].iter().position(|each| *each == name);
    let sizes = text(wide).zip(text(narrow)).or_else(|| integer(wide).zip(integer(narrow)));
    sizes.is_some_and(|(wide, narrow)| wide >= narrow)
}

fn key_sql(table: &TableDescription) -> String {
    table.key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
}

pub(super) struct SchemaRules {
    pub(super) ctx: Arc<SinkContext>,
    pub(super) masks: ColumnMasks,
    pub(super) creates_tables: bool,
    /// Whether the user may set `session_replication_role`, which turns off ordinary triggers and foreign keys.
    pub(super) is_replica: bool,
}

impl SchemaRules {
    /// Returns the signature of each table, which is empty for a missing one. Fails if a write would set off a trigger.
    pub(super) async fn signatures(
        &self,
        statements: &mut Statements,
        names: &[String],
    ) -> Result<Vec<String>, SinkError> {
        let sql = format!(
            "SELECT CASE WHEN c.oid IS NULL THEN '' ELSE md5({}) END, ({FIRING})
             FROM unnest($1) WITH ORDINALITY AS w (name, number)
             LEFT JOIN LATERAL (SELECT * FROM pg_class WHERE oid = to_regclass(w.name) OFFSET 0) c ON true,
             LATERAL (SELECT ARRAY({FAMILY}) AS members OFFSET 0) f ORDER BY number",
            signature_sql(Some("SELECT unnest(members)"), false)
        );
        let mode = if self.is_replica { "R" } else { "O" };
        let rows = statements.query(&sql, &[(&names, Type::TEXT_ARRAY), (&mode, Type::TEXT)]).await?;
        for (row, name) in rows.iter().zip(names) {
            if let Some(firing) = row.get::<_, Option<&str>>(1) {
                let advice = if self.is_replica {
                    "enable it without ALWAYS or REPLICA"
                } else {
                    "run `GRANT SET ON PARAMETER session_replication_role` for the sink's user"
                };
                return Err(self.halt(&format!(
                    "the sink replaces rows by deleting and inserting them, which would set off {firing} of table \
                     {name}; drop it, or {advice}"
                )));
            }
        }
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }

    fn halt(&self, message: &str) -> SinkError {
        misconfigured(format!("{message}, and then run {}", command(&self.ctx, "restart")))
    }

    fn demand(&self, problem: &str, sql: &str) -> SinkError {
        self.halt(&format!("{problem}; in the destination, run `{sql}`"))
    }

    /// Fails if a table that the sink has never written has rows.
    pub(super) async fn check_empty(
        &self,
        statements: &mut Statements,
        table: &Table,
    ) -> Result<(), SinkError> {
        if statements.query(&format!("SELECT FROM {} LIMIT 1", own_rows(table)), &[]).await?.is_empty() {
            return Ok(());
        }
        Err(self.halt(&format!(
            "table {} has rows that this sink has not written; check that url names the right database, empty the table",
            table.name
        )))
    }

    /// Creates or extends a table, which is `existing` so far.
    pub(super) async fn prepare(
        &self,
        statements: &mut Statements,
        description: &TableDescription,
        existing: Option<Table>,
    ) -> Result<Target, SinkError> {
        let (name, wanted) = (name_of(description), self.wanted_columns(statements, description).await?);
        let changes = match &existing {
            Some(table) => self.alterations(description, &wanted, table)?,
            None => creation(statements, description, &wanted).await?,
        };
        let (sql, mut table) = (changes.join("; "), existing);
        if !changes.is_empty() {
            if !self.creates_tables {
                return Err(self.demand(
                    &format!("table {name} is missing or needs other columns, and create_tables is off"),
                    &sql,
                ));
            }
            statements.finish().await?;
            statements.send(Step::Schema, sql.clone(), 0);
            statements.finish().await.map_err(|error| match error.kind() {
                SinkErrorKind::Config => {
                    self.demand(&format!("the sink cannot create or alter table {name} ({error})"), &sql)
                }
                _ => error,
            })?;
            table = statements.inspect(&name).await?;
        }
        let table = table.ok_or_else(|| SinkError::new_run("the table has changed"))?;
        self.check_constraints(statements, description, &table).await?;
        Ok(Target::new(&self.ctx, description, table, &self.masks))
    }

    async fn wanted_columns<'a>(
        &self,
        statements: &mut Statements,
        table: &'a TableDescription,
    ) -> Result<Vec<WantedColumn<'a>>, SinkError> {
        let (mut wanted, mut owners) = (Vec::new(), Vec::new());
        let (mut schemas, mut names, mut modifiers) = (Vec::new(), Vec::new(), Vec::new());
        for source in table.columns.iter().filter(|column| !self.masks.excludes(&column.name)) {
            for candidate in candidates(&source.data_type) {
                owners.push(wanted.len());
                schemas.push(candidate.schema);
                names.push(candidate.name);
                modifiers.push(candidate.modifier.unwrap_or(-1));
            }
            wanted.push(WantedColumn { source, types: Vec::new() });
        }
        let rows = statements
            .query(
                SPELL_TYPES,
                &[(&schemas, Type::TEXT_ARRAY), (&names, Type::TEXT_ARRAY), (&modifiers, Type::INT4_ARRAY)],
            )
            .await?;
        for (row, owner) in rows.iter().zip(owners) {
            wanted[owner].types.extend(row.get::<_, Option<String>>(0));
        }
        // An older server may lack even a built-in type.
        wanted
            .iter_mut()
            .filter(|column| column.types.is_empty())
            .for_each(|column| column.types.push("text".to_owned()));
        Ok(wanted)
    }

    /// Returns the statements that add missing columns and lengthen texts. Fails if the table needs any other change.
    fn alterations(
        &self,
        description: &TableDescription,
        wanted: &[WantedColumn<'_>],
        table: &Table,
    ) -> Result<Vec<String>, SinkError> {
        let is_extra =
            |column: &&TableColumn| !column.is_computed && description.column(&column.name).is_none();
        let mut extra: Vec<&TableColumn> = table.columns.iter().filter(is_extra).collect();
        let (mut added, mut manual) = (Vec::new(), Vec::new());
        let alter = |action: String| format!("ALTER TABLE {} {action}", table.name);
        for column in wanted {
            let (name, mut found) =
                (quote_identifier(&column.source.name), table.column(&column.source.name));
            if found.is_none()
                && let Some(index) =
                    extra.iter().position(|extra| column.source.former_names.contains(&extra.name))
            {
                let former = found.insert(extra.remove(index));
                manual.push(alter(format!("RENAME {} TO {name}", quote_identifier(&former.name))));
            }
            match found {
                None => added.push(alter(format!("ADD {}", column.definition()))),
                Some(found) if column.types.contains(&found.declared_type) => {}
                Some(found) if is_wider(&found.declared_type, &column.types[0]) => {}
                // This rewrites no row, unlike the widening of an integer.
                Some(found)
                    if found.kind == TypeKind::Text && is_wider(&column.types[0], &found.declared_type) =>
                {
                    added.push(alter(format!("ALTER {name} TYPE {}", column.types[0])));
                }
                Some(_) => {
                    manual.push(alter(format!("ALTER {name} TYPE {0} USING {name}::{0}", column.types[0])))
                }
            }
        }
        manual.extend(extra.iter().map(|column| alter(format!("DROP {}", quote_identifier(&column.name)))));
        if manual.is_empty() {
            return Ok(added);
        }
        Err(self.demand(
            &format!("the columns of table {} differ from those in the source", table.name),
            &manual.join("; "),
        ))
    }

    async fn check_constraints(
        &self,
        statements: &mut Statements,
        description: &TableDescription,
        table: &Table,
    ) -> Result<(), SinkError> {
        let (mut unique, mut has_key, name) = (Vec::new(), false, &table.name);
        for index in statements.query(UNIQUE_INDEXES, &[(&table.oid, Type::OID)]).await? {
            let columns: Vec<String> = index.get(0);
            has_key |= index.get(2) && description.key.iter().all(|key| columns.contains(key));
            unique.extend(columns.into_iter().chain(index.get::<_, Vec<String>>(1)));
        }
        if !has_key {
            let problem = format!(
                "table {name} has no unique index on the source's key, and must lose any other primary key"
            );
            return Err(self.demand(
                &problem,
                &format!("ALTER TABLE {name} ADD PRIMARY KEY ({})", key_sql(description)),
            ));
        }
        for column in
            table.columns.iter().filter(|column| self.masks.hides(&column.name) && !column.is_computed)
        {
            let is_text = column.kind == TypeKind::Text
                || column.base_type == "bpchar"
                || column.base_type.ends_with("citext");
            let problem = match self.masks.excludes(&column.name) {
                true if column.is_required => "is excluded, but NOT NULL; allow nulls or give it a default",
                false if !is_text => "is masked, but does not hold text; move it to exclude_fields",
                false if unique.contains(&column.name) => "is masked, but unique; drop that index",
                _ => continue,
            };
            return Err(self.halt(&format!("column {:?} of table {name} {problem}", column.name)));
        }
        Ok(())
    }
}

/// Returns the statements that create a table with only its columns and its primary key.
async fn creation(
    statements: &mut Statements,
    description: &TableDescription,
    wanted: &[WantedColumn<'_>],
) -> Result<Vec<String>, SinkError> {
    let (schema, mut sql) = (&description.schema, Vec::new());
    // `IF NOT EXISTS` would need the privilege to create schemas even if this one exists.
    if statements
        .query("SELECT FROM pg_namespace WHERE nspname = $1", &[(schema, Type::TEXT)])
        .await?
        .is_empty()
    {
        sql.push(format!("CREATE SCHEMA {}", quote_identifier(schema)));
    }
    let columns = wanted.iter().map(WantedColumn::definition).collect::<Vec<_>>().join(", ");
    sql.push(format!(
        "CREATE TABLE {} ({columns}, PRIMARY KEY ({}))",
        name_of(description),
        key_sql(description)
    ));
    Ok(sql)
}
