//! [`Descriptions`]: keeps the descriptions of the tables up to date, and traces renamed tables and columns. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidewire_connectors_base::internal::{ColumnDescription, TableDescription, TableState};

use super::fingerprints::{Fingerprint, Fingerprints};
use super::rows::table_prefix;
use super::tables::{self, Table};

pub(super) struct Descriptions {
    server: u64,
    by_prefix: BTreeMap<String, TableDescription>,
    /// The prefix of each table that this run reads or leaves out.
    prefixes: BTreeMap<u32, String>,
    /// The prefixes of the descriptions that have to be stored.
    changed: BTreeSet<String>,
}

impl Descriptions {
    pub(super) fn new(server: u64, stored: Vec<TableDescription>) -> Self {
        let by_prefix = stored.into_iter().map(|table| (table.prefix.clone(), table)).collect();
        Self { server, by_prefix, prefixes: BTreeMap::new(), changed: BTreeSet::new() }
    }

    /// Returns the newest description of the table with this OID.
    pub(super) fn find(&self, oid: u32) -> Option<&TableDescription> {
        let same = self.by_prefix.values().filter(|table| (table.server, table.oid) == (self.server, oid));
        same.max_by_key(|table| (table.state != TableState::Removed, table.former_prefixes.len()))
    }

    pub(super) fn has(&self, table: &Table) -> bool {
        self.by_prefix
            .get(&table.prefix)
            .is_some_and(|known| (known.server, known.oid) == (self.server, table.oid))
    }

    /// Returns whether a table that has not been removed is described with this prefix.
    pub(super) fn has_current_table(&self, prefix: &str) -> bool {
        self.by_prefix.get(prefix).is_some_and(|table| table.state != TableState::Removed)
    }

    /// Returns the tables that were dropped, renamed or unpublished.
    pub(super) fn removed(&self) -> impl Iterator<Item = &TableDescription> {
        self.by_prefix.values().filter(|table| table.state == TableState::Removed)
    }

    /// Describes a table from the catalog. It inherits the history of the same table under another name, and that of
    /// another table under the same name.
    pub(super) fn successor(&self, table: &Table, mut columns: Vec<ColumnDescription>) -> TableDescription {
        let namesake = self.by_prefix.get(&table.prefix);
        let is_unmoved = self.has(table) && namesake.is_some_and(|known| known.state != TableState::Removed);
        let same = if is_unmoved { namesake } else { self.find(table.oid) };
        let other = namesake.filter(|_| !self.has(table));
        let mut former_prefixes = BTreeSet::new();
        for (former, evidence) in [(same, Evidence::Catalog), (other, Evidence::OtherTable)] {
            let Some(former) = former else { continue };
            trace_columns(&former.columns, &mut columns, evidence);
            former_prefixes.extend(former.former_prefixes.iter().chain([&former.prefix]).cloned());
        }
        former_prefixes.remove(&table.prefix);
        TableDescription {
            schema: table.name.schema.clone(),
            name: table.name.table.clone(),
            prefix: table.prefix.clone(),
            columns,
            key: table.key.iter().map(|column| column.name.clone()).collect(),
            state: namesake.map(|known| known.state).unwrap_or_default(),
            problem: namesake.and_then(|known| known.problem.clone()),
            server: self.server,
            oid: table.oid,
            former_prefixes: former_prefixes.into_iter().collect(),
            ancestry: table.ancestry.clone(),
            partitions: table.partitions.clone(),
            definitions: table.definitions.clone(),
        }
    }

    /// Replaces a description, and returns whether it differs.
    pub(super) fn set(&mut self, table: TableDescription) -> bool {
        let differs = self.by_prefix.get(&table.prefix) != Some(&table);
        if differs {
            self.changed.insert(table.prefix.clone());
            self.by_prefix.insert(table.prefix.clone(), table);
        }
        differs
    }

    /// Returns whether a table is described with these names and types.
    pub(super) fn has_columns(&self, table: &Table, columns: &[ColumnDescription]) -> bool {
        self.by_prefix.get(&table.prefix).is_some_and(|known| {
            let known = known.columns.iter().map(|column| (&column.name, &column.data_type));
            known.eq(columns.iter().map(|column| (&column.name, &column.data_type)))
        })
    }

    /// Takes over the columns that the stream has announced.
    pub(super) fn set_columns(&mut self, table: &Table, mut columns: Vec<ColumnDescription>) {
        let Some(known) = self.by_prefix.get(&table.prefix) else { return };
        trace_columns(&known.columns, &mut columns, Evidence::Stream);
        let mut new = TableDescription { columns, ..known.clone() };
        // The definition of a converted column is unknown until the next look at the catalog.
        for column in &new.columns {
            if known.column(&column.name).is_none_or(|old| old.data_type != column.data_type) {
                new.definitions.remove(&column.name);
            }
        }
        self.set(new);
    }

    /// Returns the OIDs of the ancestors of the tables that have just left the publication.
    pub(super) fn ancestors_of_leaving(&self, published: &[Table]) -> BTreeSet<u32> {
        let leaving = self.by_prefix.values().filter(|table| is_leaving(table, self.server, published));
        leaving.flat_map(|table| &table.ancestry).filter_map(|link| link.parent_oid).collect()
    }

    /// Notes which of those ancestors were `dropped`.
    pub(super) fn note_dropped_ancestors(&mut self, published: &[Table], dropped: &[u32]) {
        for table in self.by_prefix.values_mut().filter(|table| is_leaving(table, self.server, published)) {
            for link in &mut table.ancestry {
                link.is_parent_dropped = link.parent_oid.is_some_and(|oid| dropped.contains(&oid));
            }
        }
    }

    /// Sets the tables of this run, and marks the others as removed.
    pub(super) fn follow<'t>(&mut self, tables: impl Iterator<Item = &'t Table>, key_prefix: &str) {
        self.prefixes = tables.map(|table| (table.oid, table.prefix.clone())).collect();
        for (prefix, table) in &mut self.by_prefix {
            let current = self.prefixes.get(&table.oid).filter(|_| table.server == self.server);
            // Without an owner, another site can read its own database under the same name and another `key_prefix`.
            let is_own = current.is_some() || *prefix == table_prefix(key_prefix, &table.schema, &table.name);
            if is_own && current != Some(prefix) && table.state != TableState::Removed {
                (table.state, table.problem) = (TableState::Removed, None);
                self.changed.insert(prefix.clone());
            }
        }
    }

    /// Derives the state of each table from its findings, and returns the descriptions that have to be stored.
    pub(super) fn take_changes(&mut self, fingerprints: &Fingerprints) -> Vec<(String, Bytes)> {
        for (oid, prefix) in &self.prefixes {
            let known = fingerprints.0.get(oid);
            let state = known.map_or(TableState::Removed, Fingerprint::state);
            let problem = known.and_then(Fingerprint::problem);
            if let Some(table) = self.by_prefix.get_mut(prefix)
                && (table.state, &table.problem) != (state, &problem)
            {
                (table.state, table.problem) = (state, problem);
                self.changed.insert(prefix.clone());
            }
        }
        let encode = |prefix: String| self.by_prefix.get(&prefix).map(|table| (prefix, table.encode()));
        std::mem::take(&mut self.changed).into_iter().filter_map(encode).collect()
    }
}

fn is_leaving(table: &TableDescription, server: u64, published: &[Table]) -> bool {
    table.server == server
        && table.state != TableState::Removed
        && tables::find(published, table.oid).is_none()
}

/// How far the numbers of new columns can be compared with those of the former ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The numbers are exact.
    Catalog,
    /// The stream has no numbers. They were looked up by name in a catalog that may be several migrations ahead.
    Stream,
    /// The table was replaced, so neither numbers nor positions mean anything.
    OtherTable,
}

/// Gives each of `columns` the names that it has had among the `former` ones.
///
/// Sinks hide columns by name, so a rename must never be missed. If the stream goes from `(id, email)` to `(id, contact)`
/// and the catalog cannot confirm a rename, `contact` gets the former name `email` all the same.
pub(super) fn trace_columns(
    former: &[ColumnDescription],
    columns: &mut [ColumnDescription],
    evidence: Evidence,
) {
    let is_same_table = evidence != Evidence::OtherTable;
    let by_name: Vec<_> =
        columns.iter().map(|new| former.iter().position(|old| old.name == new.name)).collect();
    let by_number = |new: &ColumnDescription| {
        former.iter().position(|old| is_same_table && old.number != 0 && old.number == new.number)
    };
    let is_exact = |old: &ColumnDescription| evidence == Evidence::Catalog && old.number != 0;
    // A column never moves to the right. If a name does, it was reused, and only unmoved names prove anything.
    let is_reused =
        is_same_table && by_name.iter().enumerate().any(|(index, old)| old.is_some_and(|old| old < index));
    let identify = |(index, new): (usize, &ColumnDescription)| {
        by_number(new)
            .or(by_name[index].filter(|old| !is_exact(&former[*old]) && (!is_reused || *old == index)))
    };
    let identities: Vec<_> = columns.iter().enumerate().map(identify).collect();
    for (index, new) in columns.iter_mut().enumerate() {
        let mut origins: Vec<usize> = identities[index].into_iter().chain(by_name[index]).collect();
        if identities[index].is_none() {
            let candidates = if is_same_table { index } else { 0 }..former.len();
            origins.extend(
                candidates.filter(|old| !is_exact(&former[*old]) && !identities.contains(&Some(*old))),
            );
        }
        let names =
            origins.iter().flat_map(|old| former[*old].former_names.iter().chain([&former[*old].name]));
        let names: BTreeSet<_> =
            names.chain(&new.former_names).filter(|name| **name != new.name).cloned().collect();
        new.former_names = names.into_iter().collect();
        if evidence == Evidence::Stream {
            let same = identities[index].map(|old| &former[old]);
            let is_unknown = same.is_none_or(|old| old.number == 0);
            new.later_number = Some(new.number).filter(|number| is_unknown && *number != 0);
            (new.number, new.is_required) = same.map_or((0, false), |old| (old.number, old.is_required));
        }
    }
}
