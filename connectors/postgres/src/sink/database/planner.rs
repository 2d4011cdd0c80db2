//! [`Planner`]: compares the tables of the destination with their descriptions, and fills a [`Migration`]. Does no I/O.

use std::collections::BTreeSet;

use postgres_protocol::escape::escape_literal;
use tidewire_connectors_base::internal::{ColumnDescription, TableDescription};

use super::attempts::{Attempts, Obstacle};
use super::columns::ColumnMap;
use super::hierarchy::{Hierarchy, bound_of, quoted};
use super::migration::{Migration, Phase};
use super::stored::{Catalog, QualifiedName};
use super::target::own_rows;
use crate::names::quote_identifier;
use crate::sink::table::TableColumn;
use crate::source::fingerprint;

/// A column to write, with the SQL for each type that it may have. The first type is used to create it.
pub(super) struct WantedColumn<'a> {
    pub(super) source: &'a ColumnDescription,
    pub(super) types: Vec<String>,
}

impl WantedColumn<'_> {
    fn definition(&self) -> String {
        format!("{} {}", quote_identifier(&self.source.name), self.types[0])
    }
}

/// Returns whether the type `wide` holds every value of `narrow`, in the same text form.
pub(super) fn is_wider(wide: &str, narrow: &str) -> bool {
    let text = |name: &str| match name {
        "text" | "character varying" => Some(usize::MAX),
        _ => name.strip_prefix("character varying(")?.strip_suffix(')')?.parse().ok(),
    };
    let integer = |name: &str| ["smallint", "integer", "bigint"].iter().position(|each| *each == name);
    let sizes = text(wide).zip(text(narrow)).or_else(|| integer(wide).zip(integer(narrow)));
    let decimals = decimal(wide).zip(decimal(narrow));
    sizes.is_some_and(|(wide, narrow)| wide >= narrow)
        || decimals.is_some_and(|(wide, narrow)| wide.0 >= narrow.0 && wide.1 == narrow.1)
}

/// Returns the precision and the scale of a type such as `numeric(10,2)`.
fn decimal(name: &str) -> Option<(u32, &str)> {
    let (precision, scale) = name.strip_prefix("numeric(")?.strip_suffix(')')?.split_once(',')?;
    Some((precision.parse().ok()?, scale))
}

fn key_sql(table: &TableDescription) -> String {
    table.key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
}

pub(super) struct UniqueIndex {
    pub(super) columns: Vec<String>,
    /// The columns that its expressions use.
    pub(super) inputs: Vec<String>,
    pub(super) covers_all_rows: bool,
    pub(super) is_primary: bool,
}

pub(super) struct Planner<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) hierarchy: Hierarchy,
    pub(super) migration: Migration,
    pub(super) attempts: Attempts,
    /// The schemas of the destination.
    pub(super) schemas: Vec<String>,
    /// The sink's user, as SQL.
    pub(super) user: String,
}

impl Planner<'_> {
    fn alter(&mut self, phase: Phase, table: &str, action: &str) {
        self.migration.push(
            phase,
            self.hierarchy.lineage(table).len(),
            format!("ALTER TABLE {table} {action}"),
        );
    }

    fn create_schema(&mut self, schema: &String) {
        // `IF NOT EXISTS` would need the privilege to create schemas even if this one exists.
        if !self.schemas.contains(schema) {
            self.migration.push(Phase::Create, 0, format!("CREATE SCHEMA {}", quote_identifier(schema)));
        }
    }

    /// Plans to give their new names to the tables `renamed`, and to the parents that the source has renamed. A name that
    /// only the destination has changed is kept.
    pub(super) fn rename_tables(&mut self, renamed: &BTreeSet<QualifiedName>) {
        for (new, old) in &self.catalog.aliases {
            let mut links = self.catalog.tables.values().flat_map(|owned| &owned.ancestry);
            if !renamed.contains(new) && !links.any(|link| link.parent == *old) {
                continue;
            }
            if old.1 != new.1 {
                let sql = format!("ALTER TABLE {} RENAME TO {}", quoted(old), quote_identifier(&new.1));
                self.migration.push(Phase::RenameTable, 0, sql);
            }
            if old.0 != new.0 {
                self.create_schema(&new.0);
                let (table, schema) = (quoted(&(old.0.clone(), new.1.clone())), quote_identifier(&new.0));
                self.migration.push(
                    Phase::RenameTable,
                    0,
                    format!("ALTER TABLE {table} SET SCHEMA {schema}"),
                );
            }
        }
    }

    /// Plans the missing partitions of a table that is published as a whole, once it has had none for a row.
    pub(super) fn create_partitions(&mut self, description: &TableDescription) {
        if !self.attempts.has_met(&Obstacle::Partition(description.prefix.clone())) {
            return;
        }
        for link in &description.partitions {
            let (child, parent) = self.catalog.ends_of(link);
            if self.hierarchy.is_partitioned(&parent)
                && !self.hierarchy.contains(&child)
                && let Some(bound) = bound_of(link, &mut self.migration)
            {
                self.create_schema(&link.child.0);
                // The destination may cover the same values with partitions of other names.
                let block = format!(
                    "BEGIN CREATE TABLE {child} PARTITION OF {parent} {bound}; \
                     EXCEPTION WHEN invalid_object_definition THEN NULL; END"
                );
                self.migration.push(Phase::Create, 1, format!("DO {}", escape_literal(&block)));
            }
        }
    }

    /// Plans `DROP NOT NULL` on `tables`, if the destination has rejected a null in the column `name` that the source allows.
    fn relax(&mut self, prefix: &str, source: &ColumnDescription, name: &str, tables: [&str; 2]) {
        if !source.is_required && self.attempts.has_met(&Obstacle::Null(prefix.to_owned(), name.to_owned())) {
            for table in tables {
                let sql = format!("ALTER TABLE {table} ALTER {} DROP NOT NULL", quote_identifier(name));
                self.migration.push(Phase::Relax, 0, sql);
            }
        }
    }

    /// Notes a table that was dropped or replaced in the destination. If the source has done the same, its old rows must
    /// not return.
    pub(super) fn compare_identity(&mut self, description: &TableDescription, oid: Option<u32>) {
        self.migration.is_doubtful |= self.catalog.tables.get(&description.prefix).is_some_and(|owned| {
            owned.copies(description) && !owned.signature.is_empty() && oid != Some(owned.identity.oid)
        });
    }

    /// Plans a table with its columns and its primary key, under the parents that the destination has.
    pub(super) fn create(&mut self, description: &TableDescription, wanted: &[WantedColumn<'_>]) {
        let catalog = self.catalog;
        let (name, key) =
            (catalog.name_of(description).to_string(), format!("PRIMARY KEY ({})", key_sql(description)));
        self.create_schema(&description.schema);
        let links = description.ancestry.iter();
        let links: Vec<_> = links
            .filter(|link| quoted(&link.child) == name && self.hierarchy.has_parent(catalog, link))
            .collect();
        let parents: Vec<String> = links.iter().map(|link| catalog.ends_of(link).1).collect();
        for parent in &parents {
            for source in &description.columns {
                let owner = self.hierarchy.column_owner(parent, &source.name);
                self.relax(&description.prefix, source, &source.name, [&owner, &name]);
            }
        }
        let parents = parents.join(", ");
        let columns: Vec<String> = wanted.iter().map(WantedColumn::definition).collect();
        let definition = match links.first() {
            None => format!("({}, {key})", columns.join(", ")),
            Some(link) if link.bound.is_none() => format!(
                "() INHERITS ({parents}); ALTER TABLE {name} ADD IF NOT EXISTS {}, ADD {key}",
                columns.join(", ADD IF NOT EXISTS ")
            ),
            Some(link) => {
                let Some(bound) = bound_of(link, &mut self.migration) else { return };
                let user = &self.user;
                let key = if self.hierarchy.primary_key(&parents).is_some() {
                    String::new()
                } else {
                    format!(" ({key})")
                };
                format!(
                    "PARTITION OF {parents}{key} {bound}; GRANT SELECT, INSERT, DELETE ON {name} TO {user}"
                )
            }
        };
        self.migration.push(
            Phase::Create,
            1 + description.ancestry.len(),
            format!("CREATE TABLE {name} {definition}"),
        );
    }

    /// Plans the changes to a table's columns. It ignores those that the source lacks and the sink has never written.
    pub(super) fn compare_columns(&mut self, map: &ColumnMap<'_>, wanted: &[WantedColumn<'_>]) {
        let name = map.table.name.to_string();
        for column in wanted {
            if let Some(found) = map.get(&column.source.name) {
                self.compare_column(map, column.source, found);
                self.compare_type(map, column, found);
            } else {
                self.migration.is_doubtful |= map.last_written(column.source).is_some();
                // A child may get the column from its parent, earlier in the same migration.
                let root = self.hierarchy.root(&name);
                self.alter(Phase::Add, &root, &format!("ADD IF NOT EXISTS {}", column.definition()));
            }
        }
        // A column with an excluded name is renamed too, because another one may take its old name.
        for source in map.description.columns.iter().filter(|source| map.last_written(source).is_some()) {
            if let Some(found) = map.get(&source.name).filter(|found| found.name != source.name) {
                self.compare_column(map, source, found);
            }
        }
        for column in map.table.columns.iter().filter(|column| !map.is_paired(column)) {
            // A renamed column may need the name of one that only the destination has.
            let is_in_the_way = wanted.iter().any(|WantedColumn { source, .. }| {
                source.name == column.name
                    && map.last_written(source).is_some_and(|last| last.name != source.name)
            });
            if !is_in_the_way && (column.is_computed || map.origin_of(column).is_none()) {
                continue;
            }
            let owner = self.hierarchy.column_owner(&name, &column.name);
            if !is_in_the_way && owner != name && self.is_described(&owner, &column.name) {
                continue;
            }
            // A child that has also declared the column keeps it when its parent drops it.
            for each in [owner.clone(), self.hierarchy.root(&name)] {
                self.alter(Phase::Drop, &each, &format!("DROP IF EXISTS {}", quote_identifier(&column.name)));
                self.migration.losing_values.insert(each);
            }
            // A column without a number may turn out to be this one under a new name.
            self.migration.is_doubtful |= wanted.iter().any(|column| column.source.latest_number() == 0);
            self.migration.refuse(format!(
                "table {owner} has columns that the source no longer has, and the sink drops none"
            ));
            self.migration.altered_columns.insert((owner, column.name.clone()));
        }
    }

    /// Returns whether a parent or one of its partitions has a column in the source. They are described one by one,
    /// so a column that was just added for one partition must not count as dropped for the next.
    fn is_described(&self, parent: &str, column: &str) -> bool {
        self.catalog.followed().any(|table| {
            table.column(column).is_some()
                && self.hierarchy.root(&self.catalog.name_of(table).to_string()) == parent
        })
    }

    fn compare_column(&mut self, map: &ColumnMap<'_>, source: &ColumnDescription, found: &TableColumn) {
        let (table, prefix) = (map.table.name.to_string(), &map.description.prefix);
        let (owner, mut old) =
            (self.hierarchy.column_owner(&table, &found.name), quote_identifier(&found.name));
        if found.is_computed && !source.is_generated {
            self.alter(Phase::Alter, &owner, &format!("ALTER {old} DROP EXPRESSION"));
        }
        // The source sends no row again for a new null, so values that the column already has would stay.
        let last = map.last_written(source);
        let is_written =
            map.origin_of(found).is_some_and(|origin| Some(origin) == last || origin.name == source.name);
        if !(is_written || found.is_computed && source.is_generated || self.catalog.starts_empty(prefix)) {
            let rows = format!("{} WHERE num_nonnulls({old}) > 0", own_rows(map.table));
            self.migration.probes.push((prefix.clone(), rows));
        }
        // A name that only the destination has changed is kept, unless another column needs it.
        let (mut name, is_needed) = (&found.name, map.description.column(&found.name).is_some());
        if found.name != source.name && (is_needed || last.is_some_and(|last| last.name != source.name)) {
            if is_needed {
                let temporary = format!("tidewire_{:x}", fingerprint([found.name.as_str()]));
                self.alter(Phase::Vacate, &owner, &format!("RENAME {old} TO {temporary}"));
                old = temporary;
            }
            name = &source.name;
            self.alter(Phase::Rename, &owner, &format!("RENAME {old} TO {}", quote_identifier(name)));
        } else if found.name != source.name && map.table.column(&source.name).is_some() {
            let new = quote_identifier(&source.name);
            self.migration.is_doubtful = true;
            self.migration.refuse(format!(
                "column {new} of table {owner} was renamed to {old} only in the destination, where another column took \
                 its name, so do the same in the source, or drop {old} to have the other one filled"
            ));
        }
        if found.is_not_null {
            self.relax(prefix, source, name, [&owner, &table]);
        }
    }

    fn compare_type(&mut self, map: &ColumnMap<'_>, column: &WantedColumn<'_>, found: &TableColumn) {
        let (name, old_type, new_type) =
            (quote_identifier(&found.name), &found.declared_type, &column.types[0]);
        if column.types.contains(old_type) || is_wider(old_type, new_type) {
            return;
        }
        let owner = self.hierarchy.column_owner(&map.table.name.to_string(), &found.name);
        self.migration.altered_columns.insert((owner.clone(), found.name.clone()));
        let last_type = map.last_written(column.source).and_then(|last| last.data_type.as_ref());
        let is_own_change = last_type == Some(&column.source.data_type);
        // If the destination lacks the new type, an operator may be about to rename the old one there too.
        let may_be_renamed = column.types.len() == 1
            && !column.source.data_type.is_builtin()
            && last_type.is_some_and(|last| !last.is_builtin());
        self.migration.is_doubtful |= is_own_change || may_be_renamed;
        if is_wider(new_type, old_type) {
            return self.alter(Phase::Alter, &owner, &format!("ALTER {name} TYPE {new_type}"));
        }
        if is_own_change {
            self.migration.refuse(format!(
                "column {name} of table {owner} was converted to {old_type} only in the destination, so convert it in \
                 the source too, or else convert it back"
            ));
        }
        // The source may have converted with any expression, so all values have to come from there.
        let mut sql = format!("ALTER {name} TYPE {new_type}");
        if !(found.is_computed && column.source.is_generated) {
            self.alter(
                Phase::Convert,
                &owner,
                &format!("ALTER {name} DROP IDENTITY IF EXISTS, ALTER {name} DROP DEFAULT"),
            );
            sql += " USING NULL";
        }
        self.alter(Phase::Convert, &owner, &sql);
        self.migration.is_manual |= is_own_change || !self.hierarchy.is_owned(&owner);
        self.migration.losing_values.insert(owner.clone());
        let rejects_nulls = found.is_not_null || !column.source.data_type.is_builtin();
        *self.migration.converted.entry((owner, found.name.clone())).or_default() |= rejects_nulls;
    }

    /// Requires all rows of the tables that a conversion reaches.
    pub(super) fn refill_converted(&mut self, prepared: &BTreeSet<String>) {
        for table in self.catalog.descriptions.iter().filter(|table| prepared.contains(&table.prefix)) {
            let lineage = self.hierarchy.lineage(&self.catalog.name_of(table).to_string());
            if !self.catalog.starts_empty(&table.prefix)
                && self.migration.converted.keys().any(|(owner, _)| lineage.contains(owner))
            {
                self.migration.refills.insert(table.prefix.clone());
            }
        }
    }

    /// Plans the changes to a table's primary key.
    pub(super) fn compare_key(&mut self, map: &ColumnMap<'_>, indexes: &[UniqueIndex]) {
        let (description, table, name) = (map.description, map.table, map.table.name.to_string());
        let is_kept = |old: &String| {
            table.column(old).is_some_and(|column| column.is_computed || map.is_paired(column))
        };
        // It is `None` if the destination lacks one of the columns.
        let key: Option<Vec<&TableColumn>> = description.key.iter().map(|column| map.get(column)).collect();
        let has_key = indexes.iter().any(|index| {
            index.covers_all_rows
                && index.columns.iter().all(is_kept)
                && key
                    .as_ref()
                    .is_some_and(|key| key.iter().all(|column| index.columns.contains(&column.name)))
        });
        let primary = indexes.iter().find(|index| index.is_primary);
        if has_key {
            return;
        }
        let owner = self.hierarchy.key_owner(&name);
        self.migration.refuse(format!("table {owner} has no unique index on the source's key"));
        if let Some(constraint) = self.hierarchy.primary_key(&owner).map(quote_identifier) {
            self.alter(Phase::DropKey, &owner, &format!("DROP CONSTRAINT {constraint}"));
            self.migration.rekeyed.push(owner.clone());
        }
        // The old rows can have nulls or duplicates in the new key, unless it only extends the old one.
        let rows_fit = key.zip(primary).is_some_and(|(key, old)| {
            key.iter().all(|column| column.is_required || old.columns.contains(&column.name))
                && old.columns.iter().all(|old| key.iter().any(|column| column.name == *old))
        });
        if !rows_fit && self.catalog.tables.get(&description.prefix).is_some_and(|owned| owned.is_replaced) {
            self.migration.push(Phase::DropKey, usize::MAX, format!("TRUNCATE {}", own_rows(table)));
            self.migration.refuse(format!(
                "table {owner} must be emptied for its new key, and the sink fills it again"
            ));
            self.migration.rekeyed.push(name);
        }
        self.alter(Phase::AddKey, &owner, &format!("ADD PRIMARY KEY ({})", key_sql(description)));
    }
}
