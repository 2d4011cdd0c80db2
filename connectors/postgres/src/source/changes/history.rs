//! [`ColumnHistory`]: the names under which the catalog has shown the columns of a table and of its ancestors.
//!
//! The stream misses a name that no change has used. The history only grows, so it also serves a stream that is behind.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::ColumnDescription;
use tidewire_source::SourceError;
use tokio_postgres::types::Type;

use crate::source::catalog::Catalog;
use crate::source::position::Lsn;

const COLUMNS: &str = "
    WITH RECURSIVE family(oid) AS (SELECT $1 UNION SELECT inhparent FROM pg_inherits, family WHERE inhrelid = family.oid)
    SELECT attrelid, attnum, attname, CASE WHEN attisdropped THEN pg_current_wal_insert_lsn()::text END
    FROM pg_attribute WHERE attrelid = ANY (ARRAY(SELECT oid FROM family)) AND attnum > 0 ORDER BY 1, 2";

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct SeenColumn {
    table: u32,
    number: i16,
    /// The oldest name comes first.
    names: Vec<String>,
    /// A point in the log from which on no commit has the column.
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_by: Option<Lsn>,
}

impl SeenColumn {
    fn is_dropped(&self, commit: Lsn) -> bool {
        self.dropped_by.is_some_and(|lsn| lsn <= commit)
    }

    /// Returns all names if `name` is not among them.
    fn names_before(&self, name: &String) -> &[String] {
        &self.names[..self.names.iter().rposition(|own| own == name).unwrap_or(self.names.len())]
    }
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ColumnHistory(Vec<SeenColumn>);

impl ColumnHistory {
    /// Adds the current names. A new partition or child learns the earlier ones of its ancestors from `others`.
    pub(super) async fn update(
        &mut self,
        catalog: &Catalog<'_>,
        oid: u32,
        others: &[&Self],
    ) -> Result<(), SourceError> {
        let rows = catalog.query(COLUMNS, &[(&oid, Type::OID)]).await?;
        let mut new: BTreeSet<u32> = rows.iter().map(|row| row.get(0)).collect();
        new.retain(|table| self.0.iter().all(|seen| seen.table != *table));
        for seen in others.iter().flat_map(|other| &other.0).filter(|seen| new.contains(&seen.table)) {
            let own = self.entry(seen.table, seen.number);
            own.dropped_by = own.dropped_by.or(seen.dropped_by);
            let missed: Vec<_> =
                seen.names.iter().filter(|name| !own.names.contains(name)).cloned().collect();
            own.names.splice(..0, missed);
        }
        for row in rows {
            let (seen, name) = (self.entry(row.get(0), row.get(1)), row.get::<_, String>(2));
            if let Some(lsn) = row.get::<_, Option<&str>>(3) {
                seen.dropped_by.get_or_insert(Lsn::parse(lsn)?);
            } else if seen.names.last() != Some(&name) {
                seen.names.push(name);
            }
        }
        Ok(())
    }

    fn entry(&mut self, table: u32, number: i16) -> &mut SeenColumn {
        let found = self.0.binary_search_by_key(&(table, number), |seen| (seen.table, seen.number));
        let (Ok(place) | Err(place)) = found;
        if found.is_err() {
            self.0.insert(place, SeenColumn { table, number, ..SeenColumn::default() });
        }
        &mut self.0[place]
    }

    /// Returns whether a column of the table `oid` is known to have been dropped before `commit`.
    pub(super) fn is_dropped(&self, oid: u32, column: &ColumnDescription, commit: Lsn) -> bool {
        let number = column.later_number.unwrap_or(column.number);
        self.0.iter().any(|seen| (seen.table, seen.number) == (oid, number) && seen.is_dropped(commit))
    }

    /// Returns whether the table `oid` has lost a column of this name, which it may still have had at `commit`.
    pub(super) fn is_dropped_later(&self, oid: u32, name: &String, commit: Lsn) -> bool {
        let is_later = |seen: &SeenColumn| seen.dropped_by.is_some() && !seen.is_dropped(commit);
        self.0.iter().any(|seen| seen.table == oid && seen.names.last() == Some(name) && is_later(seen))
    }

    /// Adds former names to the columns that the table `oid` had at `commit`. Other tables' columns are matched by name.
    pub(super) fn add_names(&self, oid: u32, columns: &mut [ColumnDescription], commit: Lsn) {
        let (own, related): (Vec<_>, Vec<_>) =
            self.0.iter().filter(|seen| !seen.is_dropped(commit)).partition(|seen| seen.table == oid);
        let is_same = |seen: &SeenColumn, column: &ColumnDescription| {
            seen.number == column.number || column.number == 0 && seen.names.contains(&column.name)
        };
        let unmatched: Vec<_> =
            own.iter().filter(|seen| !columns.iter().any(|column| is_same(seen, column))).collect();
        for column in columns {
            let same: Vec<_> = own.iter().filter(|seen| is_same(seen, column)).collect();
            let mut names: BTreeSet<_> = column.former_names.iter().chain([&column.name]).collect();
            // A name that the catalog has never shown may belong to any column that the change seems to lack.
            let origins = if same.is_empty() { &unmatched } else { &same };
            names.extend(origins.iter().flat_map(|seen| seen.names_before(&column.name)));
            for seen in &related {
                if seen.names.iter().any(|name| names.contains(name)) {
                    names.extend(seen.names_before(&column.name));
                }
            }
            column.former_names = names.into_iter().filter(|name| **name != column.name).cloned().collect();
        }
    }
}
