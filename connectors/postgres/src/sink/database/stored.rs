//! What a sink for a whole database adds to its row in the progress table.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};
use tidewire_connectors_base::format::TableRules;
use tidewire_connectors_base::internal::{
    ColumnDescription, ParentLink, TableDescription, TableState, TypeDescription,
};
use tidewire_core::id::Version;

use super::hierarchy::quoted;
use crate::TableName;
use crate::sink::table::{Table, TableColumn, TableIdentity};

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
    /// The setting `tables`, which determines the rows too.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) table_rules: BTreeMap<String, TableRules>,
    pub(super) descriptions: Descriptions,
    /// The tables that the sink has written, by the prefix of their keys.
    pub(super) tables: BTreeMap<String, OwnedTable>,
    /// The OID of the stage. If it changes, the database may have been restored, and the other OIDs mean nothing.
    pub(super) stage: Option<u32>,
    /// The name in the destination of each table that only one of the databases has renamed so far.
    #[serde(skip)]
    pub(super) aliases: BTreeMap<QualifiedName, QualifiedName>,
}

/// The schema and the name of a table, without quotes.
pub(super) type QualifiedName = (String, String);

pub(super) fn qualified(table: &TableDescription) -> QualifiedName {
    (table.schema.clone(), table.name.clone())
}

impl Catalog {
    pub(super) fn followed(&self) -> impl Iterator<Item = &TableDescription> {
        self.descriptions.iter().filter(|table| is_followed(table))
    }

    /// Returns the name that a table of the source has in the destination.
    pub(super) fn name_of(&self, table: &TableDescription) -> TableName {
        let name = qualified(table);
        let (schema, name) = self.aliases.get(&name).cloned().unwrap_or(name);
        TableName { schema: Some(schema), name }
    }

    /// Returns the quoted names that the child and the parent have in the destination.
    pub(super) fn ends_of(&self, link: &ParentLink) -> (String, String) {
        [&link.child, &link.parent].map(|name| quoted(self.aliases.get(name).unwrap_or(name))).into()
    }

    /// Returns whether the next publication writes all rows of a table.
    pub(super) fn starts_empty(&self, prefix: &str) -> bool {
        self.tables.get(prefix).is_none_or(|owned| owned.is_replaced)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OwnedTable {
    /// Its `columns` are the numbers of the columns that the sink writes.
    pub(super) identity: TableIdentity,
    pub(super) signature: String,
    /// Whether the stage collects all of its rows, so that the next publication deletes the existing ones.
    pub(super) is_replaced: bool,
    /// The server and the OID of the source's table. Release 0.4 stores neither this nor the following fields.
    pub(super) source: Option<(u64, u32)>,
    pub(super) ancestry: Vec<ParentLink>,
    pub(super) columns: Vec<WrittenColumn>,
}

impl OwnedTable {
    /// Has all rows replaced. Without a signature, a missing table is created at once.
    pub(super) fn start_over(&mut self) {
        (self.is_replaced, self.signature) = (true, String::new());
    }

    /// Returns whether the rows came from this table, and not from an earlier one with its name.
    pub(super) fn copies(&self, table: &TableDescription) -> bool {
        self.source.map_or(!self.is_replaced, |source| source == (table.server, table.oid))
    }

    /// Adds the fields that release 0.4 lacks. It wrote only columns with the same name in both databases. Their types
    /// stay unknown, because the description may be newer than the last publication.
    pub(super) fn upgrade(&mut self, description: &TableDescription, table: &Table) {
        (self.source, self.ancestry) =
            (Some((description.server, description.oid)), description.ancestry.clone());
        let is_restored = table.oid != self.identity.oid;
        for own in &table.columns {
            if is_restored || self.identity.columns.iter().any(|number| number == own.number()) {
                // If a name has moved to another column, it may have done so since the last publication.
                let source = description
                    .column(&own.name)
                    .filter(|source| source.former_names.iter().all(|former| table.column(former).is_none()));
                self.columns.push(WrittenColumn {
                    name: own.name.clone(),
                    number: source.map_or(0, ColumnDescription::latest_number),
                    own_number: own.number().to_owned(),
                    ..WrittenColumn::default()
                });
            }
        }
    }
}

/// A column as it was in the source at the last publication, and the destination's column that has its values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WrittenColumn {
    pub(super) name: String,
    /// 0 if it is unknown.
    pub(super) number: i16,
    pub(super) data_type: Option<TypeDescription>,
    pub(super) own_number: String,
    pub(super) own_version: String,
}

impl WrittenColumn {
    pub(super) fn new(source: &ColumnDescription, own: &TableColumn) -> Self {
        Self {
            name: source.name.clone(),
            number: source.latest_number(),
            data_type: Some(source.data_type.clone()),
            own_number: own.number().to_owned(),
            own_version: own.version.clone(),
        }
    }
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
