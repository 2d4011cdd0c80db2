//! [`TableWatch`]: requests a copy of each table whose rows the stream alone does not give to a receiver.
//!
//! That is a new or renamed table, one that a migration has changed, and one whose changes cannot name their rows. The
//! evidence is the same as in row mode. It is stored together with the request, ahead of the block that has caused it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_source::SourceError;

use super::position::{CopyRequests, EventPosition};
use crate::source::catalog::Catalog;
use crate::source::drift::{CatalogLook, adopt_null_columns};
use crate::source::fingerprints::Fingerprint;
use crate::source::pgoutput::Relation;
use crate::source::position::{Lsn, fingerprint};
use crate::source::revisions::Revisions;
use crate::source::shapes::hash_columns;
use crate::source::tables::{self, Table, TableName};

/// The tables as receivers have them once the requested copies are complete.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct WatchedTables {
    pub(super) tables: BTreeMap<u32, WatchedTable>,
    pub(super) revisions: Revisions,
    pub(super) former_names: Vec<FormerName>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct WatchedTable {
    pub(super) name: TableName,
    /// Earlier transactions have been checked. If they are read again, their older columns mean nothing.
    since: Lsn,
    /// A hash of the names in the key of its last events.
    key: u32,
    /// A hash of its key and its membership in the publication, or 0 until the catalog has shown it.
    origin: u32,
    pub(super) shape: Fingerprint,
}

/// A name under which receivers may still have rows. The copy that serves `request` closes it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FormerName {
    pub(super) oid: u32,
    pub(super) name: TableName,
    pub(super) request: u64,
}

impl WatchedTables {
    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty() && self.former_names.is_empty()
    }

    /// Notes that events are sent unwatched. If the watch returns, it copies every table, and closes the names that are gone.
    pub(super) fn suspend(&mut self) {
        self.tables.values_mut().for_each(|table| table.origin = 0);
        self.former_names.clear();
    }

    /// Returns whether a table is watched, but has no key yet.
    pub(super) fn lacks_key(&self, oid: u32) -> bool {
        self.tables.get(&oid).is_some_and(|table| table.key == 0)
    }
}

fn hash_key(key: &[String]) -> u32 {
    fingerprint(key.iter().map(String::as_str))
}

/// Everything in the catalog that can show a migration.
pub(super) struct MigrationLook {
    pub(super) catalog: CatalogLook,
    pub(super) revisions: Revisions,
    /// The OID of each table's primary key. While a table has none, its rows can have equal keys.
    pub(super) primary_keys: BTreeMap<u32, u32>,
}

/// What a run remembers between its checks.
#[derive(Default)]
pub(super) struct WatchMemory {
    /// The last look at the catalog, until the stream reaches its end.
    pub(super) look: Option<MigrationLook>,
    /// The last commit at which the stream has shown a table in a new form. An earlier look is out of date for it.
    surprises: BTreeMap<u32, Lsn>,
    /// Whether the catalog must be read again even if it has not changed.
    pub(super) needs_look: bool,
    /// Whether the requests must be stored before the next block.
    pub(super) is_unstored: bool,
}

pub(super) struct TableWatch<'a> {
    pub(super) catalog: &'a Catalog<'a>,
    pub(super) memory: &'a mut WatchMemory,
    pub(super) requests: &'a mut CopyRequests,
    pub(super) position: &'a mut EventPosition,
}

impl TableWatch<'_> {
    /// Requests a copy of a table, unless one is about to begin anyway.
    pub(super) fn request_copy(&mut self, oid: u32, name: &TableName) {
        let request = self.requests.tables.get(&oid).map_or(0, |listed| listed.request);
        if !self.position.awaits_copy(oid, request) {
            let request = self.requests.take_number();
            let listed = self.requests.tables.entry(oid).or_default();
            (listed.name, listed.request, self.memory.is_unstored) = (name.clone(), request, true);
        }
    }

    /// Notes the key with which a table is copied. If an interruption lost it, the next change would cause another copy.
    pub(super) fn note_key(&mut self, oid: u32, key: &[String]) {
        if let Some(table) = self.requests.watched.tables.get_mut(&oid) {
            let key = hash_key(key);
            self.memory.is_unstored |= std::mem::replace(&mut table.key, key) != key;
        }
    }

    fn add_former_name(&mut self, oid: u32, name: TableName) {
        let request = self.requests.take_number();
        self.requests.watched.former_names.retain(|former| former.name != name);
        self.requests.watched.former_names.push(FormerName { oid, name, request });
    }

    /// Replaces what is known about a table, and returns whether that has changed.
    fn update(&mut self, oid: u32, mut table: WatchedTable, mut is_stale: bool) -> bool {
        is_stale |= std::mem::take(&mut table.shape.findings) != 0;
        let known = self.requests.watched.tables.insert(oid, table.clone());
        let has_changed = known.as_ref() != Some(&table);
        match known {
            Some(known) if known.name != table.name => {
                self.add_former_name(oid, known.name);
                self.request_copy(oid, &table.name);
            }
            Some(_) if !is_stale => {}
            _ => self.request_copy(oid, &table.name),
        }
        self.memory.needs_look |= has_changed;
        self.memory.is_unstored |= has_changed;
        has_changed
    }

    fn known(&self, oid: u32) -> WatchedTable {
        self.requests.watched.tables.get(&oid).cloned().unwrap_or_default()
    }

    /// Checks the form in which the stream has a table. This also finds a migration that was undone before the next look.
    pub(super) async fn check_relation(
        &mut self,
        relation: &Relation,
        key: &[String],
        (xid, commit): (u32, Lsn),
    ) -> Result<(), SourceError> {
        let (mut table, columns, key) =
            (self.known(relation.oid), hash_columns(&relation.columns), hash_key(key));
        if commit < table.since
            || (&table.name, table.shape.columns, table.key) == (&relation.name, columns, key)
        {
            return Ok(());
        }
        let mut is_stale = table.key != key;
        let bare = Table::with_oid(relation.oid);
        if table.shape.columns != columns
            && !adopt_null_columns(self.catalog, &mut table.shape, (&bare, &relation.columns), Some(xid))
                .await?
        {
            (table.shape.columns, table.shape.structure, is_stale) = (columns, 0, true);
        }
        (table.name, table.key, table.since) = (relation.name.clone(), key, commit);
        self.memory.surprises.insert(relation.oid, commit);
        self.update(relation.oid, table, is_stale);
        self.position.plan_copy(self.requests, false);
        Ok(())
    }

    /// Applies `change` to the shape of a table. It returns whether it has changed anything.
    pub(super) fn change_shape(&mut self, oid: u32, change: impl FnOnce(&mut Fingerprint) -> bool) {
        let table = self.requests.watched.tables.get_mut(&oid);
        if table.is_some_and(|table| change(&mut table.shape)) {
            // A partition that is dropped again at once leaves no trace in the catalog.
            (self.memory.is_unstored, self.memory.needs_look) = (true, true);
        }
    }

    /// Compares each table with the pending look, if all transactions before its end are among those before `lsn`.
    pub(super) async fn check_catalog(&mut self, lsn: Lsn) -> Result<(), SourceError> {
        let Some(MigrationLook { catalog: look, revisions, primary_keys }) =
            self.memory.look.take_if(|look| look.catalog.ended <= lsn)
        else {
            return Ok(());
        };
        self.memory.surprises.retain(|_, commit| *commit >= look.began);
        let revised = self.requests.watched.revisions.changed_in(&revisions);
        self.memory.is_unstored |= self.requests.watched.revisions != revisions;
        self.requests.watched.revisions = revisions;
        for (published, shape) in look.tables.iter().zip(&look.shapes) {
            let oid = published.oid;
            if revised.contains(&oid) {
                self.request_copy(oid, &published.name);
            }
            // A column that was added between the two queries is left to the next look.
            if self.memory.surprises.contains_key(&oid) || published.last_column != shape.last_column {
                self.memory.needs_look = true;
                continue;
            }
            let (mut table, copied) = (self.known(oid), published.copied_at(Lsn::default()));
            if table.shape.columns != shape.columns {
                adopt_null_columns(self.catalog, &mut table.shape, (published, &published.columns), None)
                    .await?;
            }
            let origin = copied.origin ^ copied.key ^ primary_keys.get(&oid).unwrap_or(&0);
            let is_stale = table.shape.update(shape) != 0 || table.origin != origin;
            (table.name, table.origin) = (published.name.clone(), origin);
            if self.update(oid, table, is_stale) {
                self.requests.watched.tables.entry(oid).and_modify(|table| table.since = look.ended);
            }
        }
        let surprises = &self.memory.surprises;
        let is_gone =
            |oid: &u32, _: &mut _| tables::find(&look.tables, *oid).is_none() && !surprises.contains_key(oid);
        for (oid, table) in self.requests.watched.tables.extract_if(.., is_gone).collect::<Vec<_>>() {
            self.add_former_name(oid, table.name);
            self.memory.is_unstored = true;
        }
        self.memory.needs_look |= !self.memory.surprises.is_empty();
        self.position.plan_copy(self.requests, false);
        Ok(())
    }
}
