//! What a sink for a whole database adds to its row in the progress table.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::{TableDescription, TableState};
use tidewire_core::id::Version;
use tidewire_core::sink::SinkContext;

use crate::sink::table::TableIdentity;

/// The timestamp and the origin of a version, in its order.
pub(super) type StoredVersion = (u64, u64);

pub(super) fn stored_version(version: Version) -> StoredVersion {
    (version.hlc.get(), version.origin.get())
}

/// Whether the tables and the stage together are the source's rows at the sink's position.
///
/// Snapshot rows break this. They are read at different moments, and a row is left out if the log has a newer write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Alignment {
    /// Rows are still to be read from the tree, or a seed is ahead of the log.
    #[default]
    Mixed,
    /// They are from this position on, which was the end of the log after the last row was read.
    From(u64),
    Exact,
}

/// The part that changes with every transaction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::sink) struct SourceProgress {
    pub(super) alignment: Alignment,
    pub(super) sites: BTreeMap<String, StoredSite>,
    pub(super) has_staged_rows: bool,
    /// The log position of the first change that readers cannot see, or 0 for snapshot rows.
    pub(super) unpublished_from: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredSite {
    pub(super) record_base64: Option<String>,
    pub(super) version: StoredVersion,
    pub(super) applied: StoredVersion,
}

/// The part that changes only with the schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::sink) struct Catalog {
    /// The settings that determine the rows: the source, and the excluded and masked fields.
    pub(super) settings: (String, Vec<String>, Vec<String>),
    pub(super) descriptions: Descriptions,
    pub(super) waiting: WaitingColumns,
    /// The new columns that an operator has accepted, until they are in `descriptions`.
    pub(super) accepted_columns: ColumnNames,
    /// The tables that the sink has written, by the prefix of their keys.
    pub(super) tables: BTreeMap<String, OwnedTable>,
}

impl Catalog {
    /// Accepts the waiting columns if an operator has run `sinks accept` since the halt that named them.
    pub(super) fn apply_acceptance(&mut self, ctx: &SinkContext) {
        // The command creates an instance, whose flag stays set until one of its runs has started.
        if ctx.restart.is_accepted && ctx.instance.get() != self.waiting.instance {
            self.accepted_columns.append(&mut self.waiting.columns);
        }
    }
}

/// Pairs of a table's name and a column's name.
pub(super) type ColumnNames = BTreeSet<(String, String)>;

/// The new columns that the last halt has named. `sinks accept` covers only these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WaitingColumns {
    /// The instance of the sink that has halted.
    pub(super) instance: u64,
    pub(super) columns: ColumnNames,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OwnedTable {
    /// Its `columns` are the numbers of the columns that the sink writes.
    pub(super) identity: TableIdentity,
    pub(super) signature: String,
    /// Whether the stage collects all of its rows, so that the next publication deletes the existing ones.
    pub(super) is_replaced: bool,
}

/// The source's tables by the prefix of their keys. No prefix starts with another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Descriptions(pub(super) BTreeMap<String, (StoredVersion, TableDescription)>);

impl Descriptions {
    pub(super) fn get(&self, prefix: &str) -> Option<&TableDescription> {
        self.0.get(prefix).map(|(_, table)| table)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &TableDescription> {
        self.0.values().map(|(_, table)| table)
    }

    pub(super) fn table_of(&self, key: &[u8]) -> Option<&TableDescription> {
        let key = key.utf8_chunks().next()?.valid();
        let (prefix, (_, table)) =
            self.0.range::<str, _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        key.starts_with(prefix).then_some(table)
    }
}

/// Returns whether the source still reads a table.
pub(super) fn is_followed(table: &TableDescription) -> bool {
    !matches!(table.state, TableState::LeftOut | TableState::Removed)
}
