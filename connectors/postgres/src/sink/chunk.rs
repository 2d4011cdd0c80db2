//! [`Chunk`]: the rows that are sent to PostgreSQL together. It does no I/O.

use std::collections::{BTreeSet, HashMap};
use std::error::Error;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use tidewire_connectors_base::internal::Hop;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

/// A chunk is sent when it reaches either limit. Larger statements are no faster.
const MAX_ROWS: usize = 2_000;
const MAX_BYTES: usize = 1 << 20;

/// How a change is applied to the row of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Write {
    /// The timestamp of the change's version, or 0 to keep the version that the row has.
    pub(super) version: i64,
    /// Whether the change also applies to a row with a higher version.
    pub(super) is_forced: bool,
}

/// The statements of a chunk, in the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Delete,
    Upsert { is_forced: bool },
}

impl Operation {
    pub(super) const ALL: [Self; 3] =
        [Self::Delete, Self::Upsert { is_forced: true }, Self::Upsert { is_forced: false }];
}

struct PendingRow {
    key: Bytes,
    write: Write,
    /// The index of the row's first cell, or `None` for a delete.
    first_cell: Option<usize>,
    is_superseded: bool,
}

/// The cells of all rows in a chunk, one after another.
#[derive(Default)]
pub(super) struct Cells {
    bytes: Vec<u8>,
    ranges: Vec<Option<Range<usize>>>,
}

impl Cells {
    /// Returns the memory that the cells occupy.
    pub(super) fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&self.ranges[..])
    }

    /// Returns the cells of each column, for rows with `width` cells.
    pub(super) fn columns(&self, width: usize) -> Vec<Vec<Option<RawValue<'_>>>> {
        let cell = |range: &Option<Range<usize>>| Some(RawValue(&self.bytes[range.clone()?]));
        (0..width).map(|column| self.ranges.iter().skip(column).step_by(width).map(cell).collect()).collect()
    }

    pub(super) fn push_null(&mut self) {
        self.ranges.push(None);
    }

    /// Adds a cell with the bytes that `write` appends.
    pub(super) fn push_with<T>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let start = self.bytes.len();
        let result = write(&mut self.bytes);
        self.ranges.push(Some(start..self.bytes.len()));
        result
    }
}

/// The last change to each of some keys. An upsert cannot change a row twice, so earlier changes are dropped.
#[derive(Default)]
pub(super) struct Chunk {
    rows: Vec<PendingRow>,
    latest: HashMap<Bytes, usize>,
    cells: Cells,
    key_bytes: usize,
    /// The published tables that the rows have come through.
    pub(super) via: BTreeSet<Hop>,
}

impl Chunk {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() >= MAX_ROWS || self.bytes() >= MAX_BYTES
    }

    pub(super) fn bytes(&self) -> usize {
        self.key_bytes + self.cells.size()
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.latest.contains_key(key)
    }

    pub(super) fn delete(&mut self, key: &[u8], write: Write) {
        self.push(key, write, None);
    }

    /// Adds a row with the cells that `fill` pushes, which must be one for each data column.
    pub(super) fn upsert<E>(
        &mut self,
        key: &[u8],
        write: Write,
        fill: impl FnOnce(&mut Cells) -> Result<(), E>,
    ) -> Result<(), E> {
        let first_cell = self.cells.ranges.len();
        fill(&mut self.cells)?;
        self.push(key, write, Some(first_cell));
        Ok(())
    }

    fn push(&mut self, key: &[u8], mut write: Write, first_cell: Option<usize>) {
        // The key is copied, because a slice would keep its whole block of the log in memory.
        let key = Bytes::copy_from_slice(key);
        if let Some(earlier) = self.latest.insert(key.clone(), self.rows.len()) {
            let earlier = &mut self.rows[earlier];
            earlier.is_superseded = true;
            // The earlier change would have replaced the stored version, so that version must not block this one.
            write.is_forced |= earlier.write.is_forced;
            if write.version == 0 {
                write.version = earlier.write.version;
            }
        }
        self.key_bytes += key.len();
        self.rows.push(PendingRow { key, write, first_cell, is_superseded: false });
    }

    fn rows(&self, operation: Operation) -> impl Iterator<Item = &PendingRow> {
        self.rows.iter().filter(move |row| {
            let upsert = Operation::Upsert { is_forced: row.write.is_forced };
            !row.is_superseded && operation == row.first_cell.map_or(Operation::Delete, |_| upsert)
        })
    }

    pub(super) fn has(&self, operation: Operation) -> bool {
        self.rows(operation).next().is_some()
    }

    /// Returns the parameters of a statement of [`ColumnMapping`](super::mapping::ColumnMapping), for a table with
    /// `width` data columns.
    pub(super) fn parameters(
        &self,
        operation: Operation,
        width: usize,
    ) -> Vec<Box<dyn ToSql + Send + Sync + '_>> {
        let rows: Vec<&PendingRow> = self.rows(operation).collect();
        let keys: Vec<RawValue<'_>> = rows.iter().map(|row| RawValue(&row.key)).collect();
        let version = |row: &&PendingRow| {
            if operation == Operation::Delete && row.write.is_forced { i64::MAX } else { row.write.version }
        };
        let versions: Vec<i64> = rows.iter().map(version).collect();
        let mut parameters: Vec<Box<dyn ToSql + Send + Sync + '_>> = vec![Box::new(keys), Box::new(versions)];
        if let Operation::Upsert { is_forced } = operation {
            for column in 0..width {
                let cell = |row: &&PendingRow| {
                    let range = self.cells.ranges[row.first_cell? + column].clone()?;
                    Some(RawValue(&self.cells.bytes[range]))
                };
                parameters.push(Box::new(rows.iter().map(cell).collect::<Vec<_>>()));
            }
            parameters.push(Box::new(is_forced));
        }
        parameters
    }
}

/// A `text` or `bytea` value. Both types are sent and received as their bytes.
#[derive(Debug)]
pub(super) struct RawValue<'a>(pub(super) &'a [u8]);

impl ToSql for RawValue<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.extend_from_slice(self.0);
        Ok(IsNull::No)
    }

    fn accepts(sql_type: &Type) -> bool {
        matches!(*sql_type, Type::TEXT | Type::BYTEA)
    }

    to_sql_checked!();
}
