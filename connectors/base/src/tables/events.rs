//! [`TableEvent`]: the contents of the blocks that a source with `mode = "changes"` sends to its sink.
//!
//! A sink reads a run of the source from its first block, so a description or a transaction applies until the next one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::{Buf as _, BufMut as _};
use serde::{Deserialize, Serialize};

use super::description::TableDescription;
use super::values::ValueKind;

/// The lengths that stand for a missing row, a null and an unchanged value.
const NO_ROW: u16 = u16::MAX;
const NULL: u32 = u32::MAX;
const UNCHANGED: u32 = u32::MAX - 1;

/// One entry of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableEvent<'a> {
    /// The shape of the rows that follow for the table with this description's `oid`.
    Table(Box<EventTable>),
    /// The transaction or snapshot to which the following changes belong.
    Transaction(EventTransaction),
    /// A change of a table.
    Change(RowEvent<'a>),
    /// The end of the descriptions of all tables, with which a new source starts. It lists those whose rows the
    /// destination should have already, because they are not copied.
    Announced(Vec<u32>),
    /// Follows each transaction if the sink gives its events IDs, and surrounds each [closing](RowOperation::Close).
    Place(EventPlace),
}

/// Where the following changes are in the database's history. It is the same whenever they are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventPlace {
    /// A number that grows with each reset of the source, after which the database may be another one.
    pub reset: u64,
    /// The place of the commit or the snapshot in the database's log.
    pub lsn: u64,
    /// The number of earlier changes in that transaction or snapshot.
    pub earlier: u64,
}

impl EventPlace {
    /// Returns the place of the next change, and moves on. Changes that a sink leaves out count too, so that IDs do not
    /// depend on its settings.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self { earlier: self.earlier + 1, ..*self })
    }

    /// Sets `id` to the ID of the message at `index` among the `count` messages of the change at this place. Its parts have
    /// a fixed width, so that IDs sort in commit order as text.
    pub fn write_id(self, id: &mut String, operation: RowOperation, index: usize, count: usize) {
        use RowOperation::{Delete, Insert, Truncate, Update};
        let Self { reset, lsn, earlier } = self;
        // A transaction can commit at the very place of a snapshot that lacks it, so changes sort after copied rows.
        let phase = u8::from(matches!(operation, Insert | Update | Delete | Truncate));
        // The new row of an update has the same number whether or not a delete and a tombstone precede it.
        let part = if operation == Update && index + 1 == count { 2 } else { index };
        id.clear();
        write!(id, "{reset:012x}-{lsn:016x}-{phase}{earlier:011x}-{part}")
            .expect("writing to memory succeeds");
    }
}

/// Everything from which the schemas of a table's messages are derived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EventTable {
    /// The name of the database.
    pub database: String,
    /// The table. Its `key` lists the columns of the message key, and is empty if there is none.
    pub description: TableDescription,
    /// The default expression of each column that has one. It is SQL from another system: parse it, but never run it.
    pub defaults: BTreeMap<String, String>,
    /// Set if the sink has asked for the format `exact`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exact: Option<ExactTable>,
}

/// The facts about a table that only the format `exact` needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExactTable {
    /// The conversion of each column.
    pub kinds: Vec<ValueKind>,
    /// Whether an old row has all columns. Otherwise its nulls stand for values that PostgreSQL has not sent.
    pub has_whole_old_rows: bool,
    /// If the description is only that of a former name, the table's present `SCHEMA.TABLE`.
    pub renamed_to: Option<String>,
}

/// A transaction, or the snapshot of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventTransaction {
    /// The transaction's ID.
    pub id: u64,
    /// The time of the commit or the snapshot, in microseconds since 1970.
    pub time_us: i64,
    /// The end of the previous commit in the database's log, or 0 if it is unknown.
    pub previous_commit: u64,
}

/// A change of one row, or the truncation of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowEvent<'a> {
    /// The `oid` of the table's description.
    pub table: u32,
    /// The kind of change.
    pub operation: RowOperation,
    /// The place of the change or the snapshot in the database's log.
    pub lsn: u64,
    /// The old row, if the database has sent one. Columns outside the replica identity are null.
    pub old: Option<Vec<Datum<'a>>>,
    /// The new row. Both rows have a value for each column of the description.
    pub new: Option<Vec<Datum<'a>>>,
}

/// The kind of a [`RowEvent`]. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RowOperation {
    /// An insert.
    Insert = 0,
    /// An update, which may change the key.
    Update = 1,
    /// A delete.
    Delete = 2,
    /// A truncation, which has no rows.
    Truncate = 3,
    /// A row in the middle of a table's copy.
    Copy = 4,
    /// The first row of a whole copy.
    CopyFirst = 5,
    /// The first copied row of a later table.
    CopyFirstOfTable = 6,
    /// The last copied row of a table that others follow.
    CopyLastOfTable = 7,
    /// The last row of a whole copy.
    CopyLast = 8,
    /// The end of a table's copy, or of its name. It has no rows, and its place is where the copy began.
    Close = 9,
}

/// The value of one column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Datum<'a> {
    /// SQL's null.
    Null,
    /// A large value that an update has not changed, and that the database has therefore not sent.
    Unchanged,
    /// PostgreSQL's text form, with ISO dates in UTC.
    Text(Cow<'a, str>),
}

impl<'a> TableEvent<'a> {
    /// Appends the event to a block.
    pub fn write(&self, block: &mut Vec<u8>) {
        match self {
            Self::Table(table) => {
                block.put_u8(b'T');
                write_bytes(block, &serde_json::to_vec(table).unwrap_or_default());
            }
            Self::Transaction(transaction) => {
                block.put_u8(b'B');
                block.put_u64(transaction.id);
                block.put_i64(transaction.time_us);
                block.put_u64(transaction.previous_commit);
            }
            Self::Announced(tables) => {
                block.put_u8(b'A');
                write_bytes(block, &serde_json::to_vec(tables).unwrap_or_default());
            }
            Self::Place(place) => {
                block.put_u8(b'L');
                [place.reset, place.lsn, place.earlier].into_iter().for_each(|number| block.put_u64(number));
            }
            Self::Change(change) => {
                block.put_u8(change.operation as u8);
                block.put_u32(change.table);
                block.put_u64(change.lsn);
                write_row(block, change.old.as_deref());
                write_row(block, change.new.as_deref());
            }
        }
    }

    /// Removes the first event from `block`. Returns `None` if it is missing, damaged or from a newer release.
    pub fn read(block: &mut &'a [u8]) -> Option<Self> {
        Some(match block.try_get_u8().ok()? {
            b'T' => Self::Table(read_json(block)?),
            b'A' => Self::Announced(read_json(block)?),
            b'B' => Self::Transaction(EventTransaction {
                id: block.try_get_u64().ok()?,
                time_us: block.try_get_i64().ok()?,
                previous_commit: block.try_get_u64().ok()?,
            }),
            b'L' => Self::Place(EventPlace {
                reset: block.try_get_u64().ok()?,
                lsn: block.try_get_u64().ok()?,
                earlier: block.try_get_u64().ok()?,
            }),
            number => Self::Change(RowEvent {
                operation: *RowOperation::ALL.get(usize::from(number))?,
                table: block.try_get_u32().ok()?,
                lsn: block.try_get_u64().ok()?,
                old: if skip_missing_row(block) { None } else { Some(read_row(block)?) },
                new: if skip_missing_row(block) { None } else { Some(read_row(block)?) },
            }),
        })
    }
}

impl RowOperation {
    /// Returns whether the operation removes all rows of its table that have lower IDs.
    pub fn removes_earlier_rows(self) -> bool {
        matches!(self, Self::Truncate | Self::Close)
    }

    /// All operations, in the order of their numbers.
    const ALL: [Self; 10] = [
        Self::Insert,
        Self::Update,
        Self::Delete,
        Self::Truncate,
        Self::Copy,
        Self::CopyFirst,
        Self::CopyFirstOfTable,
        Self::CopyLastOfTable,
        Self::CopyLast,
        Self::Close,
    ];
}

fn write_bytes(block: &mut Vec<u8>, bytes: &[u8]) {
    block.put_u32(u32::try_from(bytes.len()).expect("PostgreSQL's values have at most 1 GiB"));
    block.put_slice(bytes);
}

fn write_row(block: &mut Vec<u8>, row: Option<&[Datum<'_>]>) {
    let Some(row) = row else { return block.put_u16(NO_ROW) };
    block.put_u16(u16::try_from(row.len()).expect("a table has at most 1,600 columns"));
    for datum in row {
        match datum {
            Datum::Null => block.put_u32(NULL),
            Datum::Unchanged => block.put_u32(UNCHANGED),
            Datum::Text(text) => write_bytes(block, text.as_bytes()),
        }
    }
}

fn read_json<'a, T: Deserialize<'a>>(block: &mut &'a [u8]) -> Option<T> {
    let length = block.try_get_u32().ok()? as usize;
    serde_json::from_slice(block.split_off(..length)?).ok()
}

fn skip_missing_row(block: &mut &[u8]) -> bool {
    block.strip_prefix(&NO_ROW.to_be_bytes()).map(|rest| *block = rest).is_some()
}

fn read_row<'a>(block: &mut &'a [u8]) -> Option<Vec<Datum<'a>>> {
    let count = block.try_get_u16().ok()?;
    let mut row = Vec::with_capacity(count.into());
    for _ in 0..count {
        row.push(match block.try_get_u32().ok()? {
            NULL => Datum::Null,
            UNCHANGED => Datum::Unchanged,
            length => Datum::Text(str::from_utf8(block.split_off(..length as usize)?).ok()?.into()),
        });
    }
    Some(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_back_whole_or_not_at_all() {
        let row = vec![Datum::Text("ä".into()), Datum::Null, Datum::Unchanged, Datum::Text("".into())];
        let table = EventTable { database: "shop".to_owned(), ..EventTable::default() };
        let mut events = vec![
            TableEvent::Table(Box::new(table)),
            TableEvent::Announced(vec![1, 2]),
            TableEvent::Place(EventPlace { reset: 1, lsn: 2, earlier: 3 }),
            TableEvent::Transaction(EventTransaction { id: 7, time_us: -1, previous_commit: 9 }),
        ];
        for (operation, old) in RowOperation::ALL.into_iter().zip([None, Some(Vec::new())].iter().cycle()) {
            let (old, new) = (old.clone(), Some(row.clone()));
            events.push(TableEvent::Change(RowEvent { table: 1, operation, lsn: 2, old, new }));
        }
        for event in events {
            let mut block = Vec::new();
            event.write(&mut block);
            let mut rest = &block[..];
            assert_eq!((TableEvent::read(&mut rest), rest.len()), (Some(event), 0));
            assert!((0..block.len()).all(|length| TableEvent::read(&mut &block[..length]).is_none()));
        }
    }
}
