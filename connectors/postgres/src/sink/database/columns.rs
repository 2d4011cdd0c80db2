//! [`ColumnMap`]: pairs the source's columns with those of the destination, whichever was renamed first. Does no I/O.

use std::collections::BTreeMap;

use tidewire_connectors_base::internal::{ColumnDescription, TableDescription};

use super::stored::{OwnedTable, WrittenColumn};
use crate::sink::table::{Table, TableColumn};

pub(super) struct ColumnMap<'a> {
    pub(super) description: &'a TableDescription,
    pub(super) table: &'a Table,
    owned: Option<&'a OwnedTable>,
    /// The destination's columns by their names in the source.
    pairs: BTreeMap<&'a str, &'a TableColumn>,
}

impl<'a> ColumnMap<'a> {
    /// A written column is found by its numbers in both databases, and any other by its name. Former names prove nothing,
    /// because the stream cannot tell a renamed column from one that was dropped while another was added.
    pub(super) fn new(
        description: &'a TableDescription,
        table: &'a Table,
        owned: Option<&'a OwnedTable>,
    ) -> Self {
        let mut map = Self { description, table, owned, pairs: BTreeMap::new() };
        for source in &description.columns {
            let written = map.last_written(source);
            let found = written
                .and_then(|written| table.columns.iter().find(|own| own.number() == written.own_number));
            map.pairs.extend(found.map(|found| (source.name.as_str(), found)));
        }
        for source in &description.columns {
            if let Some(found) = table.column(&source.name).filter(|found| !map.is_paired(found)) {
                map.pairs.entry(&source.name).or_insert(found);
            }
        }
        map
    }

    /// Returns the destination's column for a column of the source.
    pub(super) fn get(&self, name: &str) -> Option<&'a TableColumn> {
        self.pairs.get(name).copied()
    }

    pub(super) fn is_paired(&self, column: &TableColumn) -> bool {
        self.pairs.values().any(|paired| paired.name == column.name)
    }

    /// Returns a column of the source as it was when the sink last wrote it to this table.
    pub(super) fn last_written(&self, source: &ColumnDescription) -> Option<&'a WrittenColumn> {
        let owned = self
            .owned
            .filter(|owned| owned.copies(self.description) && owned.identity.oid == self.table.oid)?;
        owned.columns.iter().find(|written| written.number != 0 && written.number == source.latest_number())
    }

    /// Returns the source's column whose values the sink has written to `column`. A restored table has other numbers.
    pub(super) fn origin_of(&self, column: &TableColumn) -> Option<&'a WrittenColumn> {
        let is_same_table = self.owned?.identity.oid == self.table.oid;
        self.owned?.columns.iter().find(|written| {
            if is_same_table { written.own_number == column.number() } else { written.name == column.name }
        })
    }
}
