//! [`Hierarchy`]: the partitions and the inheritance in the destination, and how they differ from the source's.
//!
//! The source publishes each partition as a table. If the destination has its parent too, the two must be linked as in
//! the source, or queries on the parent would return other rows. All names of tables in this file are quoted SQL.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_connectors_base::internal::{ParentLink, TableDescription, TableState};
use tidewire_core::error::SinkError;

use super::migration::{Migration, Phase};
use super::schema::name_of;
use super::statements::Statements;
use super::stored::{Catalog, is_followed};
use crate::names::quote_identifier;

const RELATIONS: &str = "
    SELECT c.oid, nspname::text, relname::text, relkind = 'p',
        (SELECT conname::text FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p'),
        ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid),
        ARRAY(SELECT attname::text FROM pg_attribute WHERE relhassubclass AND attrelid = c.oid AND attnum > 0)
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p')";

#[derive(Default)]
struct Relation {
    /// Not quoted.
    schema: String,
    is_partitioned: bool,
    primary_key: Option<String>,
    parents: Vec<String>,
    /// Empty unless the table has children.
    columns: Vec<String>,
}

pub(super) struct Hierarchy(BTreeMap<String, Relation>);

pub(super) fn quoted((schema, name): &(String, String)) -> String {
    format!("{}.{}", quote_identifier(schema), quote_identifier(name))
}

impl Hierarchy {
    pub(super) async fn read(statements: &mut Statements) -> Result<Self, SinkError> {
        let rows = statements.query(RELATIONS, &[]).await?;
        let names: BTreeMap<u32, String> =
            rows.iter().map(|row| (row.get(0), quoted(&(row.get(1), row.get(2))))).collect();
        let mut relations = BTreeMap::new();
        for row in &rows {
            let parents: Vec<u32> = row.get(5);
            let parents = parents.iter().filter_map(|oid| names.get(oid).cloned()).collect();
            let relation = Relation {
                schema: row.get(1),
                is_partitioned: row.get(3),
                primary_key: row.get(4),
                parents,
                columns: row.get(6),
            };
            relations.insert(quoted(&(row.get(1), row.get(2))), relation);
        }
        Ok(Self(relations))
    }

    /// Adds a table that is about to be created, so that others can inherit from it.
    pub(super) fn add(&mut self, table: String) {
        self.0.entry(table).or_default();
    }

    fn parents(&self, table: &str) -> Vec<String> {
        self.0.get(table).map(|relation| relation.parents.clone()).unwrap_or_default()
    }

    /// Returns a table and then its ancestors, the nearest first.
    pub(super) fn lineage(&self, table: &str) -> Vec<String> {
        let (mut tables, mut next) = (vec![table.to_owned()], 0);
        while next < tables.len() {
            let mut parents = self.parents(&tables[next]);
            parents.retain(|parent| !tables.contains(parent));
            tables.append(&mut parents);
            next += 1;
        }
        tables
    }

    pub(super) fn is_partitioned(&self, table: &str) -> bool {
        self.0.get(table).is_some_and(|relation| relation.is_partitioned)
    }

    pub(super) fn primary_key(&self, table: &str) -> Option<&str> {
        self.0.get(table)?.primary_key.as_deref()
    }

    /// Returns the root of a partition, and any other table itself.
    pub(super) fn root(&self, table: &str) -> String {
        self.lineage(table)
            .into_iter()
            .rfind(|each| self.is_partitioned(each))
            .unwrap_or_else(|| table.to_owned())
    }

    /// Returns the table on which the primary key of `table` is declared.
    pub(super) fn key_owner(&self, table: &str) -> String {
        let has_key = |each: &String| self.is_partitioned(each) && self.primary_key(each).is_some();
        self.lineage(table).into_iter().rfind(has_key).unwrap_or_else(|| table.to_owned())
    }

    /// Returns the highest table from which `table` inherits a column, or else `table`. Only that one can alter it.
    pub(super) fn column_owner(&self, table: &str, column: &str) -> String {
        let has_column = |each: &String| {
            self.0.get(each).is_some_and(|relation| relation.columns.iter().any(|name| name == column))
        };
        self.lineage(table).into_iter().rfind(has_column).unwrap_or_else(|| table.to_owned())
    }

    /// Returns whether the destination has the parent, as the same kind of table.
    pub(super) fn has_parent(&self, link: &ParentLink) -> bool {
        self.0.get(&quoted(&link.parent)).is_some_and(|parent| parent.is_partitioned == link.bound.is_some())
    }

    /// Plans to rename each partitioned table that the source no longer mentions, if its partitions now have a parent
    /// that the destination lacks. Detaching them instead would leave its readers with an empty table.
    pub(super) fn rename_parents(&self, catalog: &Catalog, migration: &mut Migration) {
        let followed = || catalog.descriptions.iter().filter(|table| is_followed(table));
        let links = || followed().flat_map(|table| &table.ancestry);
        let mut in_use: BTreeSet<String> = links().map(|link| quoted(&link.parent)).collect();
        in_use.extend(followed().map(|table| name_of(table).to_string()));
        let mut new_names = BTreeSet::new();
        for link in links().filter(|link| link.bound.is_some()) {
            let new = quoted(&link.parent);
            let Some(old) = self.parents(&quoted(&link.child)).pop() else { continue };
            let Some(relation) = self.0.get(&old).filter(|relation| relation.is_partitioned) else {
                continue;
            };
            if self.0.contains_key(&new) || in_use.contains(&old) || !new_names.insert(new.clone()) {
                continue;
            }
            let (schema, name) = (quote_identifier(&link.parent.0), quote_identifier(&link.parent.1));
            let renamed = format!("{}.{name}", quote_identifier(&relation.schema));
            if renamed != old {
                migration.push(Phase::Rename, 0, format!("ALTER TABLE {old} RENAME TO {name}"));
            }
            if renamed != new {
                migration.push(Phase::Rename, 0, format!("CREATE SCHEMA IF NOT EXISTS {schema}"));
                migration.push(Phase::Rename, 0, format!("ALTER TABLE {renamed} SET SCHEMA {schema}"));
            }
            migration.refuse(format!(
                "partitions of table {old} belong to {new} in the source (if that is another table, create it \
                 instead of renaming this one)"
            ));
            in_use.insert(old);
        }
    }

    /// Plans to remove the links that the source no longer has, and continues as if that were done.
    pub(super) fn detach(&mut self, catalog: &Catalog, migration: &mut Migration) {
        let followed = catalog.descriptions.iter().filter(|table| is_followed(table));
        let followed: BTreeSet<String> = followed.map(|table| name_of(table).to_string()).collect();
        for table in catalog.descriptions.iter() {
            let name = name_of(table).to_string();
            let mut kept: Vec<_> =
                table.ancestry.iter().map(|link| (quoted(&link.child), quoted(&link.parent))).collect();
            if !is_followed(table) {
                // After a switch to `publish_via_partition_root`, the partition gets its rows through the root.
                let is_filled = self
                    .lineage(&name)
                    .iter()
                    .any(|each| self.is_partitioned(each) && followed.contains(each));
                if table.state != TableState::Removed
                    || is_filled
                    || !catalog.tables.contains_key(&table.prefix)
                {
                    continue;
                }
                kept.clear();
            }
            for child in kept.iter().map(|(_, parent)| parent).chain([&name]) {
                for parent in self.parents(child) {
                    if !kept.contains(&(child.clone(), parent.clone())) {
                        self.unlink(child, &parent, migration);
                        migration.refuse(format!(
                            "table {parent} has partitions or children that the source no longer publishes as such"
                        ));
                    }
                }
            }
        }
    }

    /// Plans to detach the tables that the source does not fill, if an ancestor drops or converts a column. PostgreSQL
    /// would do the same to them, and nothing could restore their values.
    pub(super) fn protect_uncopied(&mut self, catalog: &Catalog, migration: &mut Migration) {
        let altered = std::mem::take(&mut migration.losing_values);
        // `kept` has the tables that must stay linked: the copied ones, and their ancestors in either database.
        let (mut followed, mut kept) = (BTreeSet::new(), altered.clone());
        for table in catalog.descriptions.iter().filter(|table| is_followed(table)) {
            let name = name_of(table).to_string();
            kept.extend(self.lineage(&name));
            kept.extend(table.ancestry.iter().map(|link| quoted(&link.parent)));
            followed.insert(name);
        }
        for parent in &kept {
            if !self.lineage(parent).iter().any(|each| altered.contains(each)) {
                continue;
            }
            let children: Vec<String> = self
                .0
                .iter()
                .filter(|(name, relation)| relation.parents.contains(parent) && !kept.contains(*name))
                .map(|(name, _)| name.clone())
                .collect();
            if children.is_empty() {
                continue;
            }
            let names = children.join(", ");
            if self.is_partitioned(parent) && followed.contains(parent) {
                // With `publish_via_partition_root`, the source's rows may be in any partition.
                migration.refuse(format!(
                    "dropping or converting a column of table {parent} also affects its partitions {names}, so first \
                     detach any whose rows the source does not have"
                ));
                continue;
            }
            migration.refuse(format!(
                "the source does not fill {names}, so the statements detach each from table {parent} to keep its \
                 values (to attach one again, give it the new columns)"
            ));
            for child in &children {
                self.unlink(child, parent, migration);
            }
        }
    }

    fn unlink(&mut self, child: &str, parent: &str, migration: &mut Migration) {
        let sql = if self.is_partitioned(parent) {
            format!("ALTER TABLE {parent} DETACH PARTITION {child}")
        } else {
            format!("ALTER TABLE {child} NO INHERIT {parent}")
        };
        migration.push(Phase::Detach, 0, sql);
        if let Some(relation) = self.0.get_mut(child) {
            relation.parents.retain(|each| each != parent);
        }
    }

    /// Plans the missing links above a table. A new table gets its own parents when it is created.
    pub(super) fn attach(&self, table: &TableDescription, migration: &mut Migration) {
        for link in table.ancestry.iter().filter(|link| self.has_parent(link)) {
            let (child, parent) = (quoted(&link.child), quoted(&link.parent));
            if self.parents(&child).contains(&parent) || migration.created.contains(&child) {
                continue;
            }
            if !self.0.contains_key(&child) {
                migration.refuse(format!(
                    "table {child} is missing, so create it under {parent} as in the source"
                ));
                continue;
            }
            let sql = match &link.bound {
                Some(bound) => format!("ALTER TABLE {parent} ATTACH PARTITION {child} {bound}"),
                None => format!("ALTER TABLE {child} INHERIT {parent}"),
            };
            migration.push(Phase::Attach, 0, sql);
            migration.refuse_link(&parent);
            migration.attached.insert((child, parent));
        }
    }
}
