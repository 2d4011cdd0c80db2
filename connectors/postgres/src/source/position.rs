//! [`Position`]: how much of a database the tree contains. It is stored with every batch.

use std::fmt;

use bytes::{BufMut as _, Bytes};
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::POSITION_FORMAT_2;
use tidewire_source::SourceError;

use super::RESET_ADVICE;
use super::changes::POSITION_FORMAT_3;
use super::wire::{Cursor, malformed};

/// The first bytes of a stored position: a mark that tells it from those of other sources, and the format's version.
const FORMAT_1: [u8; 3] = *b"pg\x01";

/// A byte offset in PostgreSQL's write-ahead log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Lsn(pub(super) u64);

impl Lsn {
    /// Parses the form `16/B374D848`.
    pub(super) fn parse(text: &str) -> Result<Self, SourceError> {
        let half = |digits| u32::from_str_radix(digits, 16).map(u64::from).map_err(|_| malformed());
        let (high, low) = text.split_once('/').ok_or_else(malformed)?;
        Ok(Self((half(high)? << 32) | half(low)?))
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 & 0xFFFF_FFFF)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// The system identifier of the server, which its physical standbys share.
    pub(super) system: u64,
    /// The tree contains every transaction that committed before this point.
    pub(super) lsn: Lsn,
    /// The next transaction, if the tree contains a part of it.
    pub(super) partial: Option<PartialTransaction>,
    /// Until the stream reaches this point, large values in the tree may be newer than the rest of their rows, because
    /// they were read from the table.
    pub(super) reread_at: Lsn,
    /// The tables whose changes are applied, because they have been copied completely, ordered by OID.
    pub(super) tables: Vec<CopiedTable>,
}

/// The server can only resume at the start of a transaction, so the source skips the changes that it already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PartialTransaction {
    pub(super) commit: Lsn,
    pub(super) changes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CopiedTable {
    pub(super) oid: u32,
    /// A hash of the table's prefix and of how it belongs to the publication. If it changes, the table is copied again.
    pub(super) origin: u32,
    /// A hash of the primary key's definition. If it changes, the table needs a resync.
    pub(super) key: u32,
    /// The copy includes the transactions that committed before this point, so the stream skips them for this table.
    pub(super) copied_at: Lsn,
}

impl Position {
    pub(super) fn table(&self, oid: u32) -> Option<&CopiedTable> {
        self.tables.binary_search_by_key(&oid, |table| table.oid).ok().map(|index| &self.tables[index])
    }

    /// Returns the end of the part of the log that the tree reflects in any way.
    pub(super) fn reached(&self) -> Lsn {
        let partial = self.partial.map(|partial| Lsn(partial.commit.0.saturating_add(1)));
        let copies = self.tables.iter().map(|table| table.copied_at);
        copies.chain(partial).fold(self.lsn.max(self.reread_at), Lsn::max)
    }

    /// Encodes the position. Points that the stream has passed are left out, because every batch carries these bytes.
    ///
    /// With `is_consistent`, it has format 2, which leaves the tables to the timeline's key.
    pub(super) fn encode(&self, is_consistent: Option<bool>) -> Bytes {
        let tables = if is_consistent.is_some() { &[] } else { &self.tables[..] };
        let mut bytes = Vec::with_capacity(22 + 13 * tables.len());
        let put_if_ahead = |bytes: &mut Vec<u8>, lsn: Lsn| {
            bytes.put_u8(u8::from(lsn > self.lsn));
            if lsn > self.lsn {
                bytes.put_u64(lsn.0);
            }
        };
        bytes.put_slice(if is_consistent.is_some() { &POSITION_FORMAT_2 } else { &FORMAT_1 });
        bytes.extend(is_consistent.map(u8::from));
        bytes.put_u64(self.system);
        bytes.put_u64(self.lsn.0);
        bytes.put_u8(u8::from(self.partial.is_some()));
        if let Some(partial) = self.partial {
            bytes.put_u64(partial.commit.0);
            bytes.put_u64(partial.changes);
        }
        put_if_ahead(&mut bytes, self.reread_at);
        for table in tables {
            bytes.put_u32(table.oid);
            bytes.put_u32(table.origin);
            bytes.put_u32(table.key);
            put_if_ahead(&mut bytes, table.copied_at);
        }
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, SourceError> {
        if bytes.starts_with(POSITION_FORMAT_3) {
            return Err(SourceError::halt(
                "the source has run with mode = \"changes\", which cannot be changed; restore it, or add a source with \
                 another name and slot",
            ));
        }
        Self::read(&mut Cursor(bytes)).map_err(|_| {
            SourceError::halt(format!(
                "the stored position was written by another type of source or a newer version; {RESET_ADVICE}"
            ))
        })
    }

    fn read(cursor: &mut Cursor<'_>) -> Result<Self, SourceError> {
        let optional_lsn = |cursor: &mut Cursor<'_>| match cursor.u8()? {
            0 => Ok(Lsn::default()),
            _ => cursor.u64().map(Lsn),
        };
        match cursor.array()? {
            FORMAT_1 => {}
            POSITION_FORMAT_2 => _ = cursor.u8()?,
            _ => return Err(malformed()),
        }
        let mut position = Self { system: cursor.u64()?, lsn: Lsn(cursor.u64()?), ..Self::default() };
        if cursor.u8()? != 0 {
            position.partial =
                Some(PartialTransaction { commit: Lsn(cursor.u64()?), changes: cursor.u64()? });
        }
        position.reread_at = optional_lsn(cursor)?;
        while !cursor.0.is_empty() {
            let (oid, origin, key) = (cursor.u32()?, cursor.u32()?, cursor.u32()?);
            position.tables.push(CopiedTable { oid, origin, key, copied_at: optional_lsn(cursor)? });
        }
        Ok(position)
    }
}

/// Hashes a list of strings with FNV-1a. The result is stored, so the function must never change.
pub(crate) fn fingerprint<'a>(parts: impl IntoIterator<Item = &'a str>) -> u32 {
    let bytes = parts.into_iter().flat_map(|part| part.bytes().chain([0]));
    bytes.fold(0x811C_9DC5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
