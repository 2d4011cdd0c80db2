//! [`ColumnMemory`]: the tables and columns that a sink with hidden columns has met. Does no I/O.
//!
//! It is a note of the sink, which its standbys receive too. Names are stored as checksums to keep it small.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::{Deserialize, Serialize};

use super::columns::HiddenColumns;
use crate::format::FormatSettings;
use crate::format::table::fields::checksum;
use crate::tables::{ColumnDescription, TableDescription, TableState};

/// Returns the number under which something with these names is stored.
pub(super) fn id_of(names: &[&str]) -> u32 {
    checksum(&names.join("\0"))
}

/// Returns the three letters that stand for a column in a shape. All sinks of a tree share a small room for their notes.
fn code_of(column: &str) -> String {
    let id = id_of(&[column]);
    STANDARD_NO_PAD.encode((id ^ id << 14).to_be_bytes())[..3].to_owned()
}

/// Identifies a table whatever its name is.
fn identity_of(table: &TableDescription) -> u32 {
    id_of(&[&table.server.to_string(), &table.oid.to_string()])
}

/// A table that has or had hidden columns, or all partitions of one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct KnownTable {
    #[serde(rename = "i")]
    identity: u32,
    /// The key of its columns in `shapes`.
    #[serde(rename = "s")]
    shape: u32,
    /// The highest number of a known column, or 0 if that is unknown. It tells a column that was dropped and added again.
    #[serde(rename = "n")]
    last_number: i16,
    /// Whether its last description had a hidden column.
    #[serde(rename = "h")]
    has_hidden: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ColumnMemory {
    /// The references that have matched or were accepted, and the accepted columns that are not known yet.
    pub(super) approved: BTreeSet<u32>,
    /// The subjects of the last halt. `sinks accept` covers only those.
    pub(super) waiting: BTreeSet<u32>,
    /// The site and the instance of the sink that has halted.
    pub(super) halted: (u32, u64),
    /// The highest OID of the tables that the sink has started with, or 0 if they are not known yet.
    pub(super) first_tables_end: u32,
    tables: BTreeMap<u32, KnownTable>,
    /// The codes of the known columns of tables. Many tables can have the same ones.
    shapes: BTreeMap<u32, String>,
    /// The entry of the setting `tables` that has applied to a table, by the table's identity.
    entries: BTreeMap<u32, u32>,
}

impl ColumnMemory {
    pub(super) fn decode(note: Option<&str>) -> Self {
        note.and_then(|note| serde_json::from_str(note).ok()).unwrap_or_default()
    }

    pub(super) fn encode(&mut self) -> String {
        let used: BTreeSet<u32> = self.tables.values().map(|table| table.shape).collect();
        self.shapes.retain(|shape, _| used.contains(shape));
        serde_json::to_string(self).expect("plain data into memory always serializes")
    }

    /// Returns whether an entry of `tables` has applied to a table.
    pub(super) fn has_entry(&self, table: &TableDescription) -> bool {
        self.entries.contains_key(&identity_of(table))
    }

    /// Returns the entry of `tables` that applied to a table until it was renamed or detached, if none does now.
    pub(super) fn lost_entry<'a>(
        &mut self,
        settings: &'a FormatSettings,
        table: &TableDescription,
    ) -> Option<&'a String> {
        let identity = identity_of(table);
        if table.state == TableState::Removed {
            // Partitions come and go, so they must not stay here for ever.
            if table.partition_root().is_some() {
                self.entries.remove(&identity);
            }
            return None;
        }
        if let Some((name, _)) = settings.rules_of(table).next() {
            self.entries.insert(identity, id_of(&[name]));
            return None;
        }
        let former = self.entries.get(&identity)?;
        settings.tables.keys().find(|name| id_of(&[name]) == *former)
    }

    /// Returns the key of a table in `tables`, and its entry under that name or an earlier one.
    fn find(&self, table: &TableDescription) -> (u32, Option<KnownTable>) {
        let key = table
            .partition_root()
            .map_or_else(|| id_of(&[&table.prefix]), |(schema, name)| id_of(&[schema, name]));
        let identity = identity_of(table);
        let renamed = || self.tables.values().find(|known| table.oid != 0 && known.identity == identity);
        (key, self.tables.get(&key).or_else(renamed).copied())
    }

    pub(super) fn knows(&self, table: &TableDescription) -> bool {
        self.find(table).1.is_some()
    }

    /// Returns the columns that a table with hidden columns has gained, each with the ID under which it can be approved.
    /// If there are none, all of its columns become known.
    ///
    /// Descriptions can come in any order, because the tree's are ahead of the log. So no column is ever forgotten.
    pub(super) fn new_columns<'a>(
        &mut self,
        table: &'a TableDescription,
        hidden: &HiddenColumns,
    ) -> Vec<(u32, &'a str)> {
        let hidden_columns = || table.columns.iter().filter(|column| hidden.of(&column.name).is_hidden());
        let (has_hidden, identity) = (hidden_columns().next().is_some(), identity_of(table));
        let (key, known) = self.find(table);
        if known.is_none() && !has_hidden {
            return Vec::new();
        }
        let codes = known.and_then(|known| self.shapes.get(&known.shape)).map_or("", String::as_str);
        let mut columns: BTreeSet<String> =
            (0..codes.len()).step_by(3).filter_map(|at| codes.get(at..at + 3)).map(Into::into).collect();
        let last_number =
            known.filter(|known| known.identity == identity).map_or(0, |known| known.last_number);
        let has_name = |column: &ColumnDescription| columns.contains(&code_of(&column.name));
        let is_new = |column: &&ColumnDescription| {
            !has_name(column) || last_number > 0 && column.latest_number() > last_number
        };
        let approval_of = |column: &ColumnDescription| id_of(&["gained", &key.to_string(), &column.name]);
        // The usual way to replace a column is to add one, copy the values and drop the old one. So the hidden column
        // can be in the last description or in this one.
        if known.is_some_and(|known| known.has_hidden) || hidden_columns().any(has_name) {
            let new = table.columns.iter().filter(is_new).filter(|column| !hidden.cover(&column.name));
            let mut new: Vec<_> = new.map(|column| (approval_of(column), column.name.as_str())).collect();
            new.retain(|(id, _)| !self.approved.contains(id));
            if !new.is_empty() {
                return new;
            }
        }
        let has_unknown_number =
            table.columns.iter().filter(is_new).any(|column| column.latest_number() == 0);
        let numbers = table.columns.iter().map(ColumnDescription::latest_number);
        let is_numbered =
            !has_unknown_number && (last_number > 0 || numbers.clone().all(|number| number > 0));
        let last_number = if is_numbered { numbers.fold(last_number, i16::max) } else { 0 };
        for column in &table.columns {
            self.approved.remove(&approval_of(column));
            // A new sink may read the log from before a rename.
            let former = column.former_names.iter().filter(|_| known.is_none());
            columns.extend(former.chain([&column.name]).map(|name| code_of(name)));
        }
        let codes = String::from_iter(columns);
        let shape = id_of(&[&codes]);
        self.shapes.insert(shape, codes);
        self.tables.insert(key, KnownTable { identity, shape, last_number, has_hidden });
        Vec::new()
    }
}
