//! [`Schemas`]: describes a table as the stream shows it, although the catalog may be several migrations ahead.
//!
//! The stream provides the names and types. Keys, defaults and `NOT NULL` come from the catalog, or else from the stored
//! description. That can be ahead of the stream too, because undelivered changes are read again.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::{
    ColumnDefinition, ColumnDescription, EventTable, ExactTable, ParentLink, TableDescription, TableState,
    TypeDescription,
};
use tidewire_core::tree::SourceKeys;
use tidewire_source::{SourceContext, SourceError};
use tokio_postgres::types::Type;

use super::history::ColumnHistory;
use super::position::{ListedTable, encode};
use crate::definitions::TYPE_PARTS;
use crate::source::catalog::Catalog;
use crate::source::descriptions::{Evidence, trace_columns};
use crate::source::pgoutput::Relation;
use crate::source::position::Lsn;
use crate::source::rows::table_prefix;
use crate::source::wire::malformed;

/// The columns of the message key. Without a primary key, Debezium takes the first unique index that JDBC lists,
/// even an invalid one.
const MESSAGE_KEY: &str = "
    SELECT (indkey::int2[])[0:CASE WHEN indisprimary THEN indnkeyatts ELSE indnatts END - 1]
    FROM pg_index JOIN pg_class i ON i.oid = indexrelid WHERE indrelid = $1 AND indisunique AND indexprs IS NULL
    ORDER BY indisprimary DESC, indisclustered DESC, relname LIMIT 1";

/// Selects the index of the key in the format `exact`, which must identify a row in every change. That is true only of the
/// replica identity, or else of a primary key that is not deferrable.
pub(super) const IDENTITY_INDEX: &str = "indimmediate
    AND CASE (SELECT relreplident FROM pg_class WHERE oid = $1) WHEN 'i' THEN indisreplident ELSE indisprimary END";

/// Whether all partitions of a table have `REPLICA IDENTITY FULL`, or null if it has none. The stream shows only the
/// table's own setting, which has no effect on them.
const FULL_PARTITIONS: &str = "
    WITH RECURSIVE family (member) AS (SELECT $1 UNION ALL SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = member)
    SELECT bool_and(relreplident = 'f') FROM pg_class
    WHERE oid = ANY (ARRAY(TABLE family)) AND oid <> $1 AND relispartition AND relkind = 'r'";

/// The links from a table to its parents, and from those to theirs.
const ANCESTRY: &str = "
    WITH RECURSIVE links AS (
        SELECT inhrelid, inhparent FROM pg_inherits WHERE inhrelid = $1
        UNION SELECT i.inhrelid, i.inhparent FROM pg_inherits i JOIN links ON i.inhrelid = links.inhparent)
    SELECT cn.nspname::text, c.relname::text, pn.nspname::text, p.relname::text, pg_get_expr(c.relpartbound, 0)
    FROM links JOIN pg_class c ON c.oid = inhrelid JOIN pg_namespace cn ON cn.oid = c.relnamespace
    JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace pn ON pn.oid = p.relnamespace ORDER BY c.oid, p.oid";

/// A column as the catalog shows it now.
struct CatalogColumn {
    name: String,
    number: i16,
    type_oid: u32,
    is_required: bool,
    is_generated: bool,
    default: Option<String>,
    place_in_key: Option<i32>,
    definition: Option<ColumnDefinition>,
}

/// A description in the tree. Other readers ignore the additional fields.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct StoredTable {
    #[serde(flatten)]
    description: TableDescription,
    /// A key's schema includes its default, which must still be known after the table is dropped.
    defaults: BTreeMap<String, String>,
    /// The columns that are gone. They get their former names back if their changes are read again.
    former_columns: Vec<ColumnDescription>,
    /// The numbers of the generated columns that a copy has added to the published ones.
    copied_only: BTreeSet<i16>,
    /// The user-defined types that its columns have had, by OID. Changes may be read after their type is dropped.
    types: BTreeMap<u32, (TypeDescription, Option<ColumnDefinition>)>,
    history: ColumnHistory,
    /// A hash of the columns and parents that the table had when it was last listed.
    listed_hash: i64,
}

pub(super) struct Schemas {
    server: u64,
    pub(super) database: String,
    is_exact: bool,
    by_prefix: BTreeMap<String, StoredTable>,
    /// The descriptions that have to be stored in this order, with their prefixes.
    pub(super) changed: Vec<(String, Bytes)>,
}

impl Schemas {
    pub(super) async fn load(
        ctx: &SourceContext,
        catalog: &Catalog<'_>,
        server: u64,
        is_exact: bool,
    ) -> Result<Self, SourceError> {
        let database = catalog.query_one("SELECT current_database()").await?.get(0);
        let mut by_prefix = BTreeMap::new();
        for row in ctx.tree().local_rows(&SourceKeys::new(ctx.name()).table(b""), None, usize::MAX) {
            let table: StoredTable = serde_json::from_slice(&row.value).map_err(|_| {
                SourceError::halt("a table description was written by a newer version; upgrade this node")
            })?;
            by_prefix.insert(table.description.prefix.clone(), table);
        }
        Ok(Self { server, database, is_exact, by_prefix, changed: Vec::new() })
    }

    fn on_server(&self) -> impl Iterator<Item = &StoredTable> {
        self.by_prefix.values().filter(|table| table.description.server == self.server)
    }

    /// Also finds a removed table, whose last changes may be yet to come.
    fn find(&self, oid: u32) -> Option<&StoredTable> {
        self.on_server().find(|table| table.description.oid == oid)
    }

    pub(super) fn has(&self, oid: u32) -> bool {
        self.find(oid).is_some()
    }

    pub(super) fn key_of(&self, oid: u32) -> Option<&[String]> {
        self.find(oid).map(|table| &table.description.key[..])
    }

    /// Marks the names that are no longer `listed` as removed, and extends the history of tables whose hash has changed.
    /// The described columns and keys stay, because the stream may still need them.
    pub(super) async fn follow_list(
        &mut self,
        catalog: &Catalog<'_>,
        listed: &BTreeMap<u32, ListedTable>,
        hashes: &BTreeMap<u32, i64>,
    ) -> Result<(), SourceError> {
        let mut changed = Vec::new();
        for stored in self.by_prefix.values() {
            let TableDescription { server, oid, schema, name, .. } = &stored.description;
            let now = listed.get(oid).filter(|_| *server == self.server);
            let is_listed = now.is_some_and(|now| now.name.schema == *schema && now.name.table == *name);
            let state = if is_listed { TableState::Current } else { TableState::Removed };
            let new_hash = now.and(hashes.get(oid)).filter(|hash| **hash != stored.listed_hash);
            if new_hash.is_some() || state != stored.description.state {
                let mut table = stored.clone();
                table.description.state = state;
                if let Some(hash) = new_hash {
                    (table.history, table.listed_hash) = (self.read_history(catalog, *oid).await?, *hash);
                }
                changed.push(table);
            }
        }
        for table in changed {
            self.set(table);
        }
        Ok(())
    }

    async fn read_history(&self, catalog: &Catalog<'_>, oid: u32) -> Result<ColumnHistory, SourceError> {
        let mut history = self.find(oid).map(|table| table.history.clone()).unwrap_or_default();
        let others: Vec<_> = self.on_server().map(|table| &table.history).collect();
        history.update(catalog, oid, &others).await?;
        Ok(history)
    }

    /// Returns the ancestors, whose rules for hidden columns apply to the table too. One that was dropped or detached keeps
    /// its former ones.
    async fn read_ancestry(&self, catalog: &Catalog<'_>, oid: u32) -> Result<Vec<ParentLink>, SourceError> {
        let rows = catalog.query(ANCESTRY, &[(&oid, Type::OID)]).await?;
        if let Some(stored) = self.find(oid).filter(|_| rows.is_empty()) {
            return Ok(stored.description.ancestry.clone());
        }
        let links = rows.iter().map(|row| ParentLink {
            child: (row.get(0), row.get(1)),
            parent: (row.get(2), row.get(3)),
            bound: row.get(4),
            ..ParentLink::default()
        });
        Ok(links.collect())
    }

    /// Describes a relation of the stream's transaction with this ID and commit, or else one from the catalog.
    pub(super) async fn describe(
        &mut self,
        catalog: &Catalog<'_>,
        relation: &Relation,
        transaction: Option<(u32, Lsn)>,
    ) -> Result<EventTable, SourceError> {
        let (xid, commit) = transaction.map_or((None, Lsn(u64::MAX)), |(xid, commit)| (Some(xid), commit));
        let mut current = read_columns(catalog, relation.oid, self.is_exact).await?;
        if let Some(xid) = xid
            && !relation.columns.iter().all(|column| current.iter().any(|now| now.name == column.name))
        {
            catalog.wait_until_visible(xid).await?;
            current = read_columns(catalog, relation.oid, self.is_exact).await?;
        }
        let description = TableDescription {
            schema: relation.name.schema.clone(),
            name: relation.name.table.clone(),
            prefix: table_prefix("", &relation.name.schema, &relation.name.table),
            columns: catalog.describe(&relation.columns).await?,
            state: TableState::Current,
            server: self.server,
            oid: relation.oid,
            ancestry: self.read_ancestry(catalog, relation.oid).await?,
            ..TableDescription::default()
        };
        let history = self.read_history(catalog, relation.oid).await?;
        let is_published =
            |number| relation.columns.iter().any(|sent| sent.number == number && sent.is_generated);
        let added =
            current.iter().filter(|now| xid.is_none() && now.is_generated && !is_published(now.number));
        let copied_only = added.map(|now| now.number).collect();
        let mut table = StoredTable { description, copied_only, history, ..StoredTable::default() };
        for column in table.description.columns.iter_mut().filter(|column| column.number == 0) {
            column.number = current.iter().find(|now| now.name == column.name).map_or(0, |now| now.number);
        }
        let same = self.find(relation.oid).cloned();
        let namesake =
            self.by_prefix.get(&table.description.prefix).filter(|old| Some(*old) != same.as_ref()).cloned();
        if let Some(same) = &same {
            table.inherit(same, if xid.is_some() { Evidence::Stream } else { Evidence::Catalog }, commit);
            (table.types, table.listed_hash) = (same.types.clone(), same.listed_hash);
        }
        table.complete(relation, &current, same.as_ref());
        if self.is_exact {
            table.copied_only.clear();
            fit_key_to_identity(&mut table.description, relation, &current);
        }
        table.history.add_names(relation.oid, &mut table.description.columns, commit);
        self.keep_types(&mut table, relation);
        if let Some(mut namesake) = namesake {
            table.inherit(&namesake, Evidence::OtherTable, commit);
            namesake.history.add_names(0, &mut table.description.columns, Lsn::default());
            // The table that had this name needs its history when it appears under its new one.
            let TableDescription { oid, prefix, .. } = &mut namesake.description;
            if catalog.dropped_among([*oid]).await?.is_empty() {
                prefix.push_str(&oid.to_string());
                self.set(namesake);
            }
        }
        self.set(table.clone());
        if let Some(mut renamed) = same.filter(|old| old.description.prefix != table.description.prefix) {
            (renamed.description.state, renamed.description.oid) = (TableState::Removed, 0);
            self.set(renamed);
        }
        Ok(EventTable {
            database: self.database.clone(),
            description: table.description,
            defaults: table.defaults,
            exact: if self.is_exact { Some(exact_facts(catalog, relation).await?) } else { None },
        })
    }

    /// Stores the table's user-defined types, and restores the dropped ones, which the catalog describes as text.
    fn keep_types(&self, table: &mut StoredTable, relation: &Relation) {
        let TableDescription { columns, definitions, .. } = &mut table.description;
        for (column, sent) in columns.iter_mut().zip(&relation.columns) {
            if sent.type_oid != Type::TEXT.oid() && column.data_type == TypeDescription::builtin("text", None)
            {
                let mut tables = self.find(relation.oid).into_iter().chain(self.on_server());
                let known = tables.find_map(|other| other.types.get(&sent.type_oid)).cloned();
                let (data_type, definition) = known.unwrap_or_else(|| (TypeDescription::unknown(), None));
                column.data_type = data_type;
                definitions.extend(definition.map(|definition| (column.name.clone(), definition)));
            }
            if !column.data_type.is_builtin() {
                let known = (column.data_type.clone(), definitions.get(&column.name).cloned());
                table.types.insert(sent.type_oid, known);
            }
        }
    }

    fn set(&mut self, table: StoredTable) {
        let prefix = table.description.prefix.clone();
        if self.by_prefix.get(&prefix) != Some(&table) {
            self.changed.push((prefix.clone(), encode(b"", &table)));
            self.by_prefix.insert(prefix, table);
        }
    }
}

impl StoredTable {
    /// Takes over the former names from `other`, which may show an earlier or a later state.
    fn inherit(&mut self, other: &Self, evidence: Evidence, commit: Lsn) {
        let TableDescription { columns, oid, .. } = &mut self.description;
        // Renames are guessed from places, so only the columns that the stream could have sent take part.
        let is_traced = |copied_only: &BTreeSet<i16>, column: &ColumnDescription| {
            evidence == Evidence::OtherTable || !copied_only.contains(&column.number)
        };
        let (mut former, mut traced) = (other.description.columns.clone(), columns.clone());
        former.retain(|old| is_traced(&other.copied_only, old));
        former.retain(|old| evidence == Evidence::OtherTable || !self.history.is_dropped(*oid, old, commit));
        // If changes are read again, they can have a column that `other` has already lost. The columns after it would
        // seem to have moved, and get each other's names.
        let is_compared = |new: &ColumnDescription| {
            let is_lost = other.description.column(&new.name).is_none()
                && self.history.is_dropped_later(*oid, &new.name, commit);
            is_traced(&self.copied_only, new) && !(is_lost && new.number == 0 && evidence == Evidence::Stream)
        };
        traced.retain(is_compared);
        trace_columns(&former, &mut traced, evidence);
        for (column, traced) in columns.iter_mut().filter(|new| is_compared(new)).zip(traced) {
            *column = traced;
        }
        for old in other.description.columns.iter().chain(&other.former_columns) {
            let has_number = |new: &ColumnDescription| {
                evidence != Evidence::OtherTable
                    && old.number != 0
                    && old.number == new.later_number.unwrap_or(new.number)
            };
            let mut is_gone = true;
            for new in columns.iter_mut().filter(|new| is_known_as(old, &new.name) || has_number(new)) {
                let names = new.former_names.iter().chain(&old.former_names).chain([&old.name]);
                let names: BTreeSet<_> = names.filter(|name| **name != new.name).cloned().collect();
                (new.former_names, is_gone) = (names.into_iter().collect(), false);
            }
            let number = if evidence == Evidence::OtherTable { 0 } else { old.number };
            let old = ColumnDescription { number, ..old.clone() };
            if is_gone && !self.former_columns.contains(&old) {
                self.former_columns.push(old);
            }
        }
    }

    /// Adds the key, and all else that the stream does not say about the columns.
    fn complete(&mut self, relation: &Relation, current: &[CatalogColumn], stored: Option<&Self>) {
        let (table, mut key) = (&mut self.description, BTreeMap::new());
        // The catalog no longer tells the key if the table or a column of its key has been dropped.
        let mut has_lost_key = current.is_empty();
        let is_identity = |name: &String| relation.identity.iter().flatten().any(|part| part == name);
        for (index, (column, sent)) in table.columns.iter_mut().zip(&relation.columns).enumerate() {
            // A column that has since been renamed is found by its number, or else by its place.
            let is_renamed = |now: &&CatalogColumn| {
                column.number == 0
                    && current.len() == relation.columns.len()
                    && now.type_oid == sent.type_oid
                    && relation.columns.iter().all(|other| other.name != now.name)
            };
            let now = current.iter().find(|now| now.number == column.later_number.unwrap_or(column.number));
            let now = now.or_else(|| current.iter().find(|now| now.name == column.name));
            let now = now.or_else(|| current.get(index).filter(is_renamed));
            if let Some(now) = now {
                (column.is_required, column.is_generated) = (now.is_required, now.is_generated);
                key.extend(now.place_in_key.map(|place| (place, column.name.clone())));
            } else {
                has_lost_key |= stored.is_some_and(|old| old.description.key.contains(&column.name));
            }
            column.is_required |= is_identity(&column.name);
            let name = &column.name;
            let (default, definition) = match (now.filter(|now| now.type_oid == sent.type_oid), stored) {
                (Some(now), _) => (now.default.as_ref(), now.definition.as_ref()),
                (None, Some(old)) => (old.defaults.get(name), old.description.definitions.get(name)),
                (None, None) => (None, None),
            };
            self.defaults.extend(default.map(|default| (name.clone(), default.clone())));
            table.definitions.extend(definition.map(|definition| (name.clone(), definition.clone())));
        }
        // A generated part that only copies have stays in the key, so that the sink refuses to give a row two keys.
        let generated = current.iter().filter(|now| now.is_generated);
        let unsent = generated.filter_map(|now| Some((now.place_in_key?, now.name.clone())));
        for (place, name) in unsent {
            key.entry(place).or_insert(name);
        }
        let is_whole =
            !has_lost_key && key.len() == current.iter().filter(|now| now.place_in_key.is_some()).count();
        let key: Vec<_> = key.into_values().collect();
        let sent_name = |name: &String| {
            let renamed = || table.columns.iter().find(|column| is_known_as(column, name));
            table.column(name).or_else(renamed).map(|column| column.name.clone())
        };
        let stored_key =
            stored.and_then(|old| old.description.key.iter().map(sent_name).collect::<Option<Vec<_>>>());
        // The default identity has the columns of the primary key at the time of the change, but not their order.
        let identity = relation.identity.clone().filter(|names| !names.is_empty());
        let primary = identity.as_ref().filter(|_| relation.has_default_identity);
        let fits = |key: &Vec<String>| {
            let sent = || key.iter().filter(|name| table.column(name).is_some());
            primary.is_none_or(|names| names.len() == sent().count() && sent().all(is_identity))
        };
        let known = [is_whole.then(|| key.clone()), stored_key].into_iter().flatten().find(fits);
        table.key = known.or(identity).unwrap_or(key);
    }
}

/// Makes the key the one by which PostgreSQL has identified rows at the time, in the order of the columns.
fn fit_key_to_identity(table: &mut TableDescription, relation: &Relation, current: &[CatalogColumn]) {
    // The sink refuses a key with a generated column that is not published.
    if table.key.iter().any(|name| table.column(name).is_none()) {
        return;
    }
    let identity =
        relation.identity.as_ref().filter(|names| !names.is_empty() || relation.has_default_identity);
    let mut key = identity.unwrap_or(&table.key).clone();
    key.sort_by_key(|name| table.columns.iter().position(|column| column.name == *name));
    // A column list can leave out a part of the key, and the rest identifies no row.
    let parts = || current.iter().filter(|now| now.place_in_key.is_some());
    let is_partial = parts().any(|part| table.column(&part.name).is_none())
        && key.iter().all(|name| parts().any(|part| part.name == *name));
    table.key = if is_partial { Vec::new() } else { key };
}

async fn exact_facts(catalog: &Catalog<'_>, relation: &Relation) -> Result<ExactTable, SourceError> {
    let partitions = catalog.query(FULL_PARTITIONS, &[(&relation.oid, Type::OID)]).await?;
    let is_full = partitions.first().and_then(|row| row.get::<_, Option<bool>>(0));
    let has_whole_old_rows = is_full.unwrap_or(relation.identity.is_none());
    Ok(ExactTable {
        kinds: catalog.value_kinds(&relation.columns).await?,
        has_whole_old_rows,
        renamed_to: None,
    })
}

fn is_known_as(column: &ColumnDescription, name: &String) -> bool {
    column.name == *name || column.former_names.contains(name)
}

/// Returns no columns if the table has been dropped. Takes no lock on it, so a migration cannot hold up the stream.
async fn read_columns(
    catalog: &Catalog<'_>,
    oid: u32,
    is_exact: bool,
) -> Result<Vec<CatalogColumn>, SourceError> {
    let identity = format!(
        "SELECT (indkey::int2[])[0:indnkeyatts - 1] FROM pg_index WHERE indrelid = $1 AND {IDENTITY_INDEX}"
    );
    let key = if is_exact { &identity } else { MESSAGE_KEY };
    let sql = format!(
        "SELECT attname, attnum, atttypid, attnotnull OR (SELECT typnotnull FROM pg_type WHERE oid = atttypid),
             attgenerated <> '',
             (SELECT pg_get_expr(adbin, 0) FROM pg_attrdef WHERE attgenerated = '' AND adrelid = $1 AND adnum = attnum),
             array_position(({key}), attnum),
             (SELECT json_strip_nulls(to_json(scalars))::text FROM ({TYPE_PARTS}) scalars WHERE a.atttypid >= 16384)
         FROM pg_attribute a WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    let mut columns = Vec::new();
    for row in catalog.query(&sql, &[(&oid, Type::OID)]).await? {
        columns.push(CatalogColumn {
            name: row.get(0),
            number: row.get(1),
            type_oid: row.get(2),
            is_required: row.get(3),
            is_generated: row.get(4),
            default: row.get(5),
            place_in_key: row.get(6),
            definition: row
                .get::<_, Option<&str>>(7)
                .map(serde_json::from_str)
                .transpose()
                .map_err(|_| malformed())?,
        });
    }
    Ok(columns)
}
