//! [`Planner`]: compares the tables of the destination with their descriptions, and fills a [`Migration`]. Does no I/O.

use tidewire_connectors_base::internal::{ColumnDescription, TableDescription};

use super::hierarchy::{Hierarchy, quoted};
use super::migration::{Migration, Phase};
use super::schema::name_of;
use super::stored::{Catalog, is_followed};
use super::target::own_rows;
use crate::names::quote_identifier;
use crate::sink::table::{Table, TableColumn, TypeKind};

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
    sizes.is_some_and(|(wide, narrow)| wide >= narrow)
}

fn key_sql(table: &TableDescription) -> String {
    table.key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
}

pub(super) struct UniqueIndex {
    pub(super) columns: Vec<String>,
    pub(super) covers_all_rows: bool,
    pub(super) is_primary: bool,
}

/// Finds a column in the destination, where it may still have a former name.
fn counterpart<'t>(description: &TableDescription, table: &'t Table, name: &str) -> Option<&'t TableColumn> {
    let source = description.column(name)?;
    table.column(name).or_else(|| {
        let mut extra = table.columns.iter().filter(|column| is_extra(description, column));
        // The stream can leave it open which of two columns had a name. The first one gets it.
        extra.find(|column| {
            let mut missing = description.columns.iter().filter(|each| table.column(&each.name).is_none());
            missing.find(|each| each.former_names.contains(&column.name)) == Some(source)
        })
    })
}

fn is_extra(description: &TableDescription, column: &TableColumn) -> bool {
    !column.is_computed && description.column(&column.name).is_none()
}

pub(super) struct Planner<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) hierarchy: Hierarchy,
    pub(super) migration: Migration,
}

impl Planner<'_> {
    fn alter(&mut self, phase: Phase, table: &str, action: &str) {
        self.migration.push(
            phase,
            self.hierarchy.lineage(table).len(),
            format!("ALTER TABLE {table} {action}"),
        );
    }

    fn refuse_columns(&mut self, table: &str) {
        self.migration.refuse(format!("the columns of table {table} differ from those in the source"));
    }

    /// Plans a table with its columns and its primary key, under the parents that the destination has.
    pub(super) fn create(&mut self, description: &TableDescription, wanted: &[WantedColumn<'_>], user: &str) {
        let (name, key) =
            (name_of(description).to_string(), format!("PRIMARY KEY ({})", key_sql(description)));
        let links = description.ancestry.iter();
        let links: Vec<_> =
            links.filter(|link| quoted(&link.child) == name && self.hierarchy.has_parent(link)).collect();
        let parents = links.iter().map(|link| quoted(&link.parent)).collect::<Vec<_>>().join(", ");
        let columns: Vec<String> = wanted.iter().map(WantedColumn::definition).collect();
        let definition = match links.first().map(|link| link.bound.as_deref()) {
            None => format!("({}, {key})", columns.join(", ")),
            Some(None) => format!(
                "() INHERITS ({parents}); ALTER TABLE {name} ADD IF NOT EXISTS {}, ADD {key}",
                columns.join(", ADD IF NOT EXISTS ")
            ),
            Some(Some(bound)) => {
                self.migration.refuse_link(&parents);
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

    /// Plans the changes to a table's columns. The sink itself only adds columns and lengthens texts.
    pub(super) fn compare_columns(
        &mut self,
        description: &TableDescription,
        wanted: &[WantedColumn<'_>],
        table: &Table,
    ) {
        let name = table.name.to_string();
        let mut extra: Vec<&TableColumn> =
            table.columns.iter().filter(|column| is_extra(description, column)).collect();
        for column in wanted {
            if let Some(found) = counterpart(description, table, &column.source.name) {
                extra.retain(|other| other.name != found.name);
                self.compare_column(&name, column, found);
            } else {
                // A child may get the column from its parent, earlier in the same migration.
                let root = self.hierarchy.root(&name);
                self.alter(Phase::Add, &root, &format!("ADD IF NOT EXISTS {}", column.definition()));
            }
        }
        for column in extra {
            let owner = self.hierarchy.column_owner(&name, &column.name);
            if owner != name && self.is_described(&owner, &column.name) {
                continue;
            }
            // A child that has also declared the column keeps it when its parent drops it.
            for each in [owner.clone(), self.hierarchy.root(&name)] {
                self.alter(
                    Phase::Alter,
                    &each,
                    &format!("DROP IF EXISTS {}", quote_identifier(&column.name)),
                );
                self.migration.losing_values.insert(each);
            }
            self.refuse_columns(&owner);
            self.migration.altered_columns.insert((owner, column.name.clone()));
        }
    }

    /// Returns whether a parent or one of its partitions has a column in the source. They are described one by one,
    /// so a column that was just added for one partition must not count as dropped for the next.
    fn is_described(&self, parent: &str, column: &str) -> bool {
        let mut tables = self.catalog.descriptions.iter().filter(|table| is_followed(table));
        tables.any(|table| {
            table.column(column).is_some() && self.hierarchy.root(&name_of(table).to_string()) == parent
        })
    }

    fn compare_column(&mut self, table: &str, column: &WantedColumn<'_>, found: &TableColumn) {
        let owner = self.hierarchy.column_owner(table, &found.name);
        let (name, new_type) = (quote_identifier(&column.source.name), &column.types[0]);
        if found.name != column.source.name {
            self.alter(Phase::Rename, &owner, &format!("RENAME {} TO {name}", quote_identifier(&found.name)));
            self.refuse_columns(&owner);
        }
        if found.is_computed && !column.source.is_generated {
            self.alter(Phase::Alter, &owner, &format!("ALTER {name} DROP EXPRESSION"));
            self.refuse_columns(&owner);
        }
        if column.types.contains(&found.declared_type) || is_wider(&found.declared_type, new_type) {
            return;
        }
        // This rewrites no row, unlike the widening of an integer.
        if found.kind == TypeKind::Text && is_wider(new_type, &found.declared_type) {
            self.alter(Phase::Alter, &owner, &format!("ALTER {name} TYPE {new_type}"));
        } else {
            self.alter(
                Phase::Alter,
                &owner,
                &format!("ALTER {name} TYPE {new_type} USING {name}::{new_type}"),
            );
            if !is_wider(new_type, &found.declared_type) {
                self.migration.losing_values.insert(owner.clone());
            }
            self.refuse_columns(&owner);
        }
        self.migration.altered_columns.insert((owner, found.name.clone()));
    }

    /// Plans the changes to a table's primary key and its `NOT NULL` constraints.
    pub(super) fn compare_constraints(
        &mut self,
        description: &TableDescription,
        table: &Table,
        indexes: &[UniqueIndex],
    ) {
        let name = table.name.to_string();
        let find = |column: &str| counterpart(description, table, column);
        let is_kept = |old: &String| {
            table.column(old).is_some_and(|column| column.is_computed)
                || description
                    .columns
                    .iter()
                    .any(|new| find(&new.name).is_some_and(|found| found.name == *old))
        };
        // It is `None` if the destination lacks one of the columns.
        let key: Option<Vec<&TableColumn>> = description.key.iter().map(|column| find(column)).collect();
        let has_key = indexes.iter().any(|index| {
            index.covers_all_rows
                && index.columns.iter().all(is_kept)
                && key
                    .as_ref()
                    .is_some_and(|key| key.iter().all(|column| index.columns.contains(&column.name)))
        });
        let primary = indexes.iter().find(|index| index.is_primary);
        for source in description.columns.iter().filter(|column| !column.is_required) {
            let Some(found) = find(&source.name).filter(|found| found.is_required) else { continue };
            if !has_key || primary.is_none_or(|index| !index.columns.contains(&found.name)) {
                let owner = self.hierarchy.column_owner(&name, &found.name);
                self.alter(
                    Phase::Relax,
                    &owner,
                    &format!("ALTER {} DROP NOT NULL", quote_identifier(&source.name)),
                );
            }
        }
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
