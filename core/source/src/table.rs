//! [`SourceTable`]: the status of one table of a source that reads a database.

/// The status of one table.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceTable {
    /// The name that `sources resync` takes.
    pub name: String,
    /// `waiting`, `copying`, `comparing`, `current`, `stale`, `left_out` or `removed`.
    pub state: &'static str,
    /// The number of rows that the current or last copy has read.
    pub rows: u64,
    /// The number of rows that the database expected before that copy.
    pub estimated_rows: u64,
    /// Why the table needs attention.
    pub problem: Option<String>,
}
