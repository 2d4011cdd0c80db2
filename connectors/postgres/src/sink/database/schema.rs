//! [`SchemaRules`]: creates and alters tables, and checks that a table in the destination fits its description.
//!
//! No text from a description is executed. Names are quoted, and types are spelled by the destination's catalog.
//! The bound of a partition is parsed and quoted again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_connectors_base::format::FormatSettings;
use tidewire_connectors_base::internal::{self as source, HiddenColumns, TableDescription, TypeDescription};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;
use tokio_postgres::types::Type;

use super::attempts::Obstacle;
use super::columns::ColumnMap;
use super::definitions::differences;
use super::hierarchy::Hierarchy;
use super::migration::{Migration, Phase};
use super::planner::{Planner, UniqueIndex, WantedColumn};
use super::statements::Statements;
use super::stored::{Catalog, QualifiedName};
use super::target::Target;
use crate::TableName;
use crate::sink::errors::{Step, failed, misconfigured};
use crate::sink::table::{FAMILY, Table, TypeKind, signature_sql};

/// Readers queue behind a statement that waits for an exclusive lock, so the sink gives up early and tries again.
const LOCK_TIMEOUT_MS: u32 = 250;

/// Spells the types with the given schemas, names and modifiers, or returns null for those that do not exist.
const SPELL_TYPES: &str = "
    SELECT (SELECT format_type(t.oid, w.modifier) FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
            WHERE nspname = w.schema::name AND typname = w.name::name)
    FROM unnest($1, $2, $3) WITH ORDINALITY AS w (schema, name, modifier, number) ORDER BY number";

/// Lists for each unique index its key columns, all columns that it depends on, whether it covers every row, and
/// whether it is the primary key.
const UNIQUE_INDEXES: &str = "
    SELECT ARRAY(SELECT attname::text FROM pg_attribute
                 WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])),
        ARRAY(SELECT attname::text FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
              WHERE classid = 'pg_class'::regclass AND objid = indexrelid AND indexprs IS NOT NULL),
        indpred IS NULL AND indexprs IS NULL, indisprimary, indrelid
    FROM pg_index WHERE indrelid = ANY ($1) AND indisunique";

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

fn demand(problem: &str, sql: &str) -> SinkError {
    if sql.is_empty() {
        return misconfigured(problem);
    }
    misconfigured(format!("{problem}; as the owner of the tables in the destination, run `{sql}`"))
}

/// Reads the unique indexes of tables, by their OIDs.
async fn unique_indexes(
    statements: &mut Statements,
    oids: &[u32],
) -> Result<BTreeMap<u32, Vec<UniqueIndex>>, SinkError> {
    let mut indexes: BTreeMap<_, _> = oids.iter().map(|oid| (*oid, Vec::new())).collect();
    if !oids.is_empty() {
        for row in statements.query(UNIQUE_INDEXES, &[(&oids, Type::OID_ARRAY)]).await? {
            let (columns, inputs) = (row.get(0), row.get(1));
            let index = UniqueIndex { columns, inputs, covers_all_rows: row.get(2), is_primary: row.get(3) };
            indexes.entry(row.get(4)).or_default().push(index);
        }
    }
    Ok(indexes)
}

/// Fails if tables that the sink has never written have rows. Each is given as a result of `own_rows`.
pub(super) async fn check_empty(statements: &mut Statements, tables: &[String]) -> Result<(), SinkError> {
    let have_rows = statements.have_rows(tables, 0).await?;
    let filled = tables.iter().zip(have_rows).filter(|(_, has_rows)| *has_rows);
    let filled: Vec<_> = filled.map(|(table, _)| table.trim_start_matches("ONLY ")).collect();
    if filled.is_empty() {
        return Ok(());
    }
    Err(misconfigured(format!(
        "the destination has rows that this sink has not written, in {}; check that url names the right database, \
         and empty these tables",
        filled.join(", ")
    )))
}

pub(super) struct SchemaRules {
    pub(super) ctx: Arc<SinkContext>,
    /// The settings that hide columns.
    pub(super) format: FormatSettings,
    pub(super) creates_tables: bool,
    /// The statement that turns off ordinary triggers and foreign keys, if the user may do that.
    pub(super) as_replica: Option<&'static str>,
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
        let mode = if self.as_replica.is_some() { "R" } else { "O" };
        let rows = statements.query(&sql, &[(&names, Type::TEXT_ARRAY), (&mode, Type::TEXT)]).await?;
        let mut firing = Vec::new();
        for (row, name) in rows.iter().zip(names) {
            firing.extend(row.get::<_, Option<&str>>(1).map(|what| format!("{what} of table {name}")));
        }
        if !firing.is_empty() {
            let advice = if self.as_replica.is_some() {
                "enable it without ALWAYS or REPLICA".to_owned()
            } else {
                super::replica_role::advice(statements).await?
            };
            return Err(misconfigured(format!(
                "the sink replaces rows by deleting and inserting them, which would set off {}; drop each as its owner, or {advice}",
                firing.join(", ")
            )));
        }
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }

    /// Plans how to make tables fit, which are given with their state so far. A halt covers all of them.
    pub(super) async fn plan(
        &self,
        statements: &mut Statements,
        catalog: &Catalog,
        (mut hierarchy, renamed): (Hierarchy, BTreeSet<QualifiedName>),
        tables: &[(TableDescription, Option<Table>)],
    ) -> Result<Migration, SinkError> {
        let mut migration = Migration::default();
        migration.is_manual = !self.creates_tables;
        for (description, _) in tables.iter().filter(|(_, existing)| existing.is_none()) {
            hierarchy.add(catalog.name_of(description).to_string());
            migration.created.insert(catalog.name_of(description).to_string());
        }
        hierarchy.detach(catalog, &mut migration);
        for description in catalog.followed() {
            hierarchy.attach(catalog, description, &mut migration);
        }
        let oids: Vec<u32> = tables.iter().filter_map(|(_, table)| Some(table.as_ref()?.oid)).collect();
        let (wanted, indexes) =
            (self.wanted_columns(statements, tables).await?, unique_indexes(statements, &oids).await?);
        let sql = "SELECT quote_ident(current_user), ARRAY(SELECT nspname::text FROM pg_namespace)";
        let rows = statements.query(sql, &[]).await?;
        let (attempts, user, schemas) = (statements.attempts.clone(), rows[0].get(0), rows[0].get(1));
        let mut planner = Planner { catalog, hierarchy, migration, attempts, schemas, user };
        planner.rename_tables(&renamed);
        for ((description, existing), wanted) in tables.iter().zip(&wanted) {
            planner.compare_identity(description, existing.as_ref().map(|table| table.oid));
            if let Some(table) = existing {
                let map = ColumnMap::new(description, table, catalog.tables.get(&description.prefix));
                planner.compare_columns(&map, wanted);
                planner.compare_key(&map, &indexes[&table.oid]);
                planner.create_partitions(description);
            } else {
                planner.create(description, wanted);
            }
        }
        planner.refill_converted(&tables.iter().map(|(table, _)| table.prefix.clone()).collect());
        planner.hierarchy.protect_uncopied(catalog, &mut planner.migration);
        let mut migration = planner.migration;
        migration.bytes = statements.size(&oids).await?;
        migration.add_prerequisites(statements).await?;
        self.approve(statements, &migration).await?;
        Ok(migration)
    }

    /// Ends the run if a migration needs a newer description, a refill or an operator.
    pub(super) async fn approve(
        &self,
        statements: &mut Statements,
        migration: &Migration,
    ) -> Result<(), SinkError> {
        if migration.is_doubtful {
            statements.attempts.wait_for(Obstacle::Undescribed)?;
        }
        let (prefixes, probes): (Vec<_>, Vec<_>) = migration.probes.iter().cloned().unzip();
        let have_values = statements.have_rows(&probes, migration.bytes).await?;
        let mut refills = migration.refills.clone();
        refills.extend(
            prefixes
                .into_iter()
                .zip(have_values)
                .filter_map(|(prefix, has_values)| has_values.then_some(prefix)),
        );
        if !refills.is_empty() {
            statements.attempts.state().refills = refills;
            return Err(SinkError::new_run("a migrated table needs all of its rows"));
        }
        if !migration.problems.is_empty() {
            // Where it can, the sink converts columns and creates tables itself, so that readers miss no values and it
            // owns the tables.
            let sql = migration.sql(|phase| {
                if phase == Phase::Convert {
                    migration.is_manual
                } else {
                    phase < Phase::Create || !self.creates_tables
                }
            });
            let problems: Vec<&str> = migration.problems.iter().map(String::as_str).collect();
            return Err(demand(&problems.join("; "), &sql));
        }
        match migration.sql(|_| !self.creates_tables).as_str() {
            "" => Ok(()),
            sql => Err(demand("tables or types differ from the source's, and create_tables is off", sql)),
        }
    }

    /// Sends the statements of some phases of an approved migration. Returns whether there were any.
    pub(super) fn migrate(
        statements: &mut Statements,
        migration: &Migration,
        includes: impl Fn(Phase) -> bool,
    ) -> bool {
        let sql = migration.sql(includes);
        if sql.is_empty() {
            return false;
        }
        let usual = statements.timeout.as_millis() / 2;
        let limited =
            format!("SET LOCAL lock_timeout = {LOCK_TIMEOUT_MS}; {sql}; SET LOCAL lock_timeout = {usual}");
        let advice = migration.sql(|phase| phase != Phase::Convert || migration.is_manual);
        let remedy = match migration.suspects.join("; ").as_str() {
            "" => {
                format!("in the destination, drop the constraint or other object that prevents this: {sql}")
            }
            drops => format!(
                "if an index or check does not fit the column's new type, save its definition and run its part of `{drops}` \
                 in the destination"
            ),
        };
        let (client, attempts) = (statements.client.clone(), statements.attempts.clone());
        statements.pipeline.send_checked(Step::Schema, migration.bytes, async move {
            let Err(error) = client.batch_execute(&limited).await else { return Ok(()) };
            let Some(reported) = error.as_db_error() else { return Err(failed(error)) };
            let code = reported.code().code();
            let problem =
                format!("the sink cannot change the schema (PostgreSQL reports: {})", reported.message());
            let error_to_report = match code.get(..2) {
                _ if code == "42501" => return Err(demand(&problem, &advice)),
                _ if code == "55P03" => SinkError::new(
                    SinkErrorKind::Destination,
                    format!("{problem}; it is waiting for other transactions on the tables to end"),
                ),
                Some("0A" | "22" | "23" | "2B" | "42" | "55") => {
                    misconfigured(format!("{problem}; {remedy}"))
                }
                _ => return Err(failed(error)),
            };
            // An operator may be running the same migration.
            attempts.wait_for(Obstacle::of(&error, ""))?;
            Err(error_to_report)
        });
        true
    }

    /// Checks the definitions and the hidden columns of tables. This follows the migration, because a new table or column
    /// can get a type that only has the right name.
    pub(super) async fn verify<'a>(
        &self,
        statements: &mut Statements,
        targets: &[&'a Target],
    ) -> Result<(), SinkError> {
        let with_rules =
            |target: &&'a Target| (&target.table, HiddenColumns::new(&self.format, &target.description));
        let mut masked: Vec<_> = targets.iter().map(with_rules).collect();
        masked.retain(|(table, hidden)| table.columns.iter().any(|column| hidden.hides(&column.name)));
        let oids: Vec<u32> = masked.iter().map(|(table, _)| table.oid).collect();
        let indexes = unique_indexes(statements, &oids).await?;
        let mut problems: Vec<_> = masked
            .iter()
            .flat_map(|(table, hidden)| Self::mask_problems(table, hidden, &indexes[&table.oid]))
            .collect();
        let prepared = targets.iter().map(|target| (&target.description, target.table.oid)).collect();
        let differing = Box::pin(differences(statements, self, prepared)).await?;
        problems.extend(differing.into_iter().map(|(_, problem)| problem));
        if problems.is_empty() { Ok(()) } else { Err(misconfigured(problems.join("; "))) }
    }

    /// Returns the columns to write for each of `tables`.
    async fn wanted_columns<'a>(
        &self,
        statements: &mut Statements,
        tables: &'a [(TableDescription, Option<Table>)],
    ) -> Result<Vec<Vec<WantedColumn<'a>>>, SinkError> {
        let (mut wanted, mut owners) = (Vec::new(), Vec::new());
        let (mut schemas, mut names, mut modifiers) = (Vec::new(), Vec::new(), Vec::new());
        for (table, _) in tables {
            let (mut columns, hidden) = (Vec::new(), HiddenColumns::new(&self.format, table));
            for source in table.columns.iter().filter(|column| !hidden.excludes(&column.name)) {
                for candidate in candidates(&source.data_type) {
                    owners.push((wanted.len(), columns.len()));
                    schemas.push(candidate.schema);
                    names.push(candidate.name);
                    modifiers.push(candidate.modifier.unwrap_or(-1));
                }
                columns.push(WantedColumn { source, types: Vec::new() });
            }
            wanted.push(columns);
        }
        let rows = statements
            .query(
                SPELL_TYPES,
                &[(&schemas, Type::TEXT_ARRAY), (&names, Type::TEXT_ARRAY), (&modifiers, Type::INT4_ARRAY)],
            )
            .await?;
        for (row, (table, column)) in rows.iter().zip(owners) {
            wanted[table][column].types.extend(row.get::<_, Option<String>>(0));
        }
        // An older server may lack even a built-in type.
        for column in wanted.iter_mut().flatten().filter(|column| column.types.is_empty()) {
            column.types.push("text".to_owned());
        }
        Ok(wanted)
    }

    /// Explains which hidden columns of a table cannot be written, and what to do.
    fn mask_problems(table: &Table, hidden: &HiddenColumns, indexes: &[UniqueIndex]) -> Vec<String> {
        let (mut problems, name) = (Vec::new(), &table.name);
        let unique: Vec<_> =
            indexes.iter().flat_map(|index| index.columns.iter().chain(&index.inputs)).cloned().collect();
        for column in table.columns.iter().filter(|column| hidden.hides(&column.name) && !column.is_computed)
        {
            let is_text = column.kind == TypeKind::Text
                || column.base_type == "bpchar"
                || column.base_type.ends_with("citext");
            let problem = match hidden.excludes(&column.name) {
                true if column.is_required => "is excluded, but NOT NULL; allow nulls or give it a default",
                false if !is_text => {
                    "is masked, but does not hold text; list all of it in exclude_fields and reload the configuration"
                }
                false if unique.contains(&column.name) => "is masked, but unique; drop that index",
                _ => continue,
            };
            problems.push(format!("column {:?} of table {name} {problem}", column.name));
        }
        problems
    }
}
