//! [`SourceTable`]: the status of one table of a source that reads a database.

/// The status of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceTable {
    /// The name that `sources resync` takes.
    pub name: String,
    /// `waiting`, `copying`, `comparing`, `current`, `stale`, `left_out` or `removed`. A collected tree can also be
    /// `behind` or `halted`.
    pub state: &'static str,
    /// The number of rows that the current or last copy has read.
    pub rows: u64,
    /// The number of rows that the database expected before that copy, or of a collected tree's uncopied records.
    pub estimated_rows: u64,
    /// Why the table needs attention.
    pub problem: Option<String>,
    /// The change events that the source has read from the table, unless it stores rows.
    pub events: Option<TableEventCounts>,
}

/// The numbers of a table's change events, by operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableEventCounts {
    /// Rows that copies have read.
    pub copied: u64,
    /// Inserted rows.
    pub inserts: u64,
    /// Updated rows.
    pub updates: u64,
    /// Deleted rows.
    pub deletes: u64,
    /// Truncations of the table.
    pub truncates: u64,
}
