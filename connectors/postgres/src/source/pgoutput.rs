//! Parses the messages of a replication stream: version 1 of the `pgoutput` plugin, with values as text.

use std::borrow::Cow;
use std::time::Duration;

use tidewire_source::SourceError;

use super::oversized::STREAM_MARKER;
use super::position::Lsn;
use super::rows::Field;
use super::tables::{Column, TableName};
use super::wire::{Cursor, malformed, text};
use crate::marks::Mark;

/// Where the kind of a `pgoutput` message is in the body of a `CopyData` message.
pub(super) const KIND_OFFSET: usize = 25;
/// The start of the server's clock, which is the year 2000, in microseconds since 1970.
const EPOCH_US: i64 = 946_684_800_000_000;

/// A message from the server.
#[derive(Debug, PartialEq)]
pub(super) enum StreamMessage<'a> {
    /// All transactions that committed before `sent` have been sent.
    Keepalive {
        sent: Lsn,
        wants_reply: bool,
    },
    /// `age` is how long ago the transaction committed, by the server's clock.
    Begin {
        commit: Lsn,
        xid: u32,
        age: Duration,
        /// The time of the commit, in microseconds since 1970.
        time_us: i64,
    },
    Commit {
        end: Lsn,
    },
    Relation(Relation),
    Change(RowChange<'a>),
    Truncate {
        tables: Vec<u32>,
    },
    Mark(Mark<'a>),
    /// An origin, the name of a type, or a logical message of another program.
    Other,
}

/// The columns of a table at the time of the changes that follow.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Relation {
    pub(super) oid: u32,
    pub(super) name: TableName,
    pub(super) columns: Vec<Column>,
    /// The columns of the replica identity, or `None` if it is the full row.
    pub(super) identity: Option<Vec<String>>,
    /// Whether the replica identity is the primary key.
    pub(super) has_default_identity: bool,
}

/// An insert, update or delete.
#[derive(Debug, PartialEq)]
pub(super) struct RowChange<'a> {
    pub(super) table: u32,
    pub(super) is_insert: bool,
    /// The old row. Columns outside the replica identity are null, and an update that keeps the key may omit the row.
    pub(super) old: Option<Vec<Field<'a>>>,
    /// `None` for a delete.
    pub(super) new: Option<Vec<Field<'a>>>,
}

/// Parses the body of a `CopyData` message.
pub(super) fn parse(body: &[u8]) -> Result<StreamMessage<'_>, SourceError> {
    let mut cursor = Cursor(body);
    match cursor.u8()? {
        b'k' => {
            let (sent, _clock) = (Lsn(cursor.u64()?), cursor.u64()?);
            return Ok(StreamMessage::Keepalive { sent, wants_reply: cursor.u8()? != 0 });
        }
        b'w' => {}
        _ => return Err(malformed()),
    }
    let (_start, _end, sent_at) = (cursor.u64()?, cursor.u64()?, cursor.u64()?);
    Ok(match cursor.u8()? {
        b'B' => {
            let (commit, committed_at, xid) = (Lsn(cursor.u64()?), cursor.u64()?, cursor.u32()?);
            StreamMessage::Begin {
                commit,
                xid,
                age: Duration::from_micros(sent_at.saturating_sub(committed_at)),
                time_us: committed_at.cast_signed().saturating_add(EPOCH_US),
            }
        }
        b'C' => {
            let (_flags, _commit) = (cursor.u8()?, cursor.u64()?);
            StreamMessage::Commit { end: Lsn(cursor.u64()?) }
        }
        b'R' => StreamMessage::Relation(parse_relation(&mut cursor)?),
        kind @ (b'I' | b'U' | b'D') => StreamMessage::Change(parse_change(&mut cursor, kind)?),
        b'T' => {
            let (count, _options) = (cursor.u32()?, cursor.u8()?);
            StreamMessage::Truncate { tables: (0..count).map(|_| cursor.u32()).collect::<Result<_, _>>()? }
        }
        b'M' => parse_mark(&mut cursor)?.map_or(StreamMessage::Other, StreamMessage::Mark),
        b'O' | b'Y' => StreamMessage::Other,
        _ => return Err(malformed()),
    })
}

/// Returns the place in the log of the change in the body of a `CopyData` message.
pub(super) fn lsn_of(body: &[u8]) -> Result<Lsn, SourceError> {
    Cursor(body.get(1..).unwrap_or_default()).u64().map(Lsn)
}

fn parse_mark<'a>(cursor: &mut Cursor<'a>) -> Result<Option<Mark<'a>>, SourceError> {
    let (is_transactional, _lsn) = (cursor.u8()? & 1 != 0, cursor.u64()?);
    let (prefix, length) = (cursor.terminated()?, cursor.u32()? as usize);
    Ok(Mark::parse(prefix, cursor.take(length)?).filter(|_| is_transactional))
}

fn parse_relation(cursor: &mut Cursor<'_>) -> Result<Relation, SourceError> {
    let (oid, schema, table) = (cursor.u32()?, cursor.string()?.to_owned(), cursor.string()?.to_owned());
    let kind = cursor.u8()?;
    let (mut columns, mut identity) = (Vec::new(), Vec::new());
    for _ in 0..cursor.u16()? {
        let (flags, name, type_oid, modifier) =
            (cursor.u8()?, cursor.string()?, cursor.u32()?, cursor.u32()?);
        if flags & 1 != 0 {
            identity.push(name.to_owned());
        }
        columns.push(Column {
            name: name.to_owned(),
            type_oid,
            modifier: modifier.cast_signed(),
            ..Column::default()
        });
    }
    Ok(Relation {
        oid,
        name: TableName { schema, table },
        columns,
        identity: (kind != b'f').then_some(identity),
        has_default_identity: kind == b'd',
    })
}

fn parse_change<'a>(cursor: &mut Cursor<'a>, kind: u8) -> Result<RowChange<'a>, SourceError> {
    let mut change = RowChange { table: cursor.u32()?, is_insert: kind == b'I', old: None, new: None };
    while !cursor.0.is_empty() {
        match cursor.u8()? {
            b'K' | b'O' => change.old = Some(parse_row(cursor)?),
            b'N' => change.new = Some(parse_row(cursor)?),
            _ => return Err(malformed()),
        }
    }
    let is_complete = if kind == b'D' { change.old.is_some() } else { change.new.is_some() };
    if is_complete { Ok(change) } else { Err(malformed()) }
}

fn parse_row<'a>(cursor: &mut Cursor<'a>) -> Result<Vec<Field<'a>>, SourceError> {
    let count = cursor.u16()?;
    let mut fields = Vec::with_capacity(count.into());
    for _ in 0..count {
        fields.push(match cursor.u8()? {
            b'n' => Field::Null,
            b'u' => Field::Unchanged,
            STREAM_MARKER => Field::TooLarge(cursor.u32()? as usize),
            b't' => {
                let length = cursor.u32()? as usize;
                Field::Text(Cow::Borrowed(text(cursor.take(length)?)?))
            }
            _ => return Err(malformed()),
        });
    }
    Ok(fields)
}

/// Returns a status update that lets the server discard its log up to `flushed`, and asks for a keepalive in return.
pub(super) fn status_update(written: Lsn, flushed: Lsn) -> Vec<u8> {
    let (written, flushed) = (written.0.to_be_bytes(), flushed.0.to_be_bytes());
    // Written, flushed and applied, then the client's clock, which the server only displays.
    [&b"r"[..], &written, &flushed, &flushed, &[0; 8], &[1]].concat()
}
