//! Snapshot chunks: compressed runs of entries in key order, each with a checksum. See `docs/internals/format.md` for the layout.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{Hlc, Incarnation, Lsn, OriginTag, Version};
use crate::limits::{MAX_KEY_BYTES, MAX_RECORD_BYTES_CEILING};
use crate::record::{Fields, FormatError, checksum};
use crate::tree::store::{
    Entry, EntryImage, HeldValue, PackedBytes, PackedRow, PackedRows, StoredValue, ValueFile, ValueFileInfo,
};

const WHAT: &str = "a chunk of a snapshot";
const ENTRY: &str = "an entry of a snapshot";
const MAGIC: &[u8; 4] = b"TWC1";
/// Magic, length of the body, length of the entries, number of entries, encoding, zero.
pub(in crate::tree) const HEADER_BYTES: usize = 20;
/// Whole entries in sequence, uncompressed or compressed. These are the only encodings in snapshot versions 1 and 2.
const AS_IT_IS: u16 = 0;
const LZ4: u16 = 1;
/// The heads of all entries followed by all values. Each part may be compressed.
const APART: u16 = 2;
/// The head of an entry without deadline and key: flags, two lengths, version, place in the log.
const HEAD_BYTES: usize = 33;
/// The compressed and the uncompressed length of the heads.
const APART_BYTES: usize = 8;
/// The maximum uncompressed size of a chunk. A chunk is closed at its target size, which it exceeds by at most one
/// record.
const MAX_RAW_BYTES: usize = 2 * MAX_RECORD_BYTES_CEILING;

const LIVE: u8 = 1;
const DEADLINE: u8 = 2;
/// The value of a live entry is a reference to a value file.
const REFERENCE: u8 = 4;

/// One entry in a chunk, with the bytes of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryView<'a> {
    pub(in crate::tree) key: &'a [u8],
    /// None for a tombstone.
    pub(in crate::tree) value: Option<&'a [u8]>,
    pub(in crate::tree) version: Version,
    pub(in crate::tree) lsn: Lsn,
    pub(in crate::tree) deadline_ms: Option<u64>,
}

/// Collects the entries of a chunk.
#[derive(Debug, Default)]
pub(crate) struct ChunkBuilder {
    heads: Vec<u8>,
    values: Vec<u8>,
    count: u32,
    /// The files that this chunk and all earlier ones refer to. Their handles keep them from being removed.
    files: BTreeMap<ValueFileInfo, Arc<ValueFile>>,
}

impl ChunkBuilder {
    /// Bytes of the entries so far.
    pub(in crate::tree) fn bytes(&self) -> usize {
        self.heads.len() + self.values.len()
    }

    /// Number of entries so far.
    pub(in crate::tree) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn value_files(&self) -> Vec<ValueFileInfo> {
        self.files.keys().copied().collect()
    }

    /// Adds an entry to a local snapshot. A value on disk is stored as its reference.
    pub(in crate::tree) fn push_entry(&mut self, entry: Entry<'_>) {
        let (key, Entry { version, lsn, .. }) = (entry.key(), entry);
        self.push_stored(
            EntryView { key, value: None, version, lsn, deadline_ms: entry.deadline_ms() },
            entry.value(),
        );
    }

    /// Like [`push_entry`](Self::push_entry), for a copy of an entry.
    pub(in crate::tree) fn push_image(&mut self, image: &EntryImage) {
        let EntryImage { ref key, ref value, version, lsn, deadline_ms } = *image;
        self.push_stored(
            EntryView { key, value: None, version, lsn, deadline_ms },
            value.as_ref().map(HeldValue::as_stored),
        );
    }

    fn push_stored(&mut self, head: EntryView<'_>, value: Option<StoredValue<'_>>) {
        if let Some(StoredValue::OnDisk(value)) = value {
            let flags_at = self.heads.len();
            self.push(&EntryView { value: Some(value.encoded), ..head });
            self.heads[flags_at] |= REFERENCE;
            self.files.entry(value.file.info).or_insert_with(|| value.file.clone());
        } else {
            self.push(&EntryView { value: value.and_then(StoredValue::resident), ..head });
        }
    }

    pub(in crate::tree) fn push(&mut self, entry: &EntryView<'_>) {
        let flags = if entry.value.is_some() { LIVE } else { 0 }
            | if entry.deadline_ms.is_some() { DEADLINE } else { 0 };
        let Self { heads, values, count, .. } = self;
        heads.push(flags);
        heads.extend_from_slice(&length(entry.key).to_le_bytes());
        heads.extend_from_slice(&length(entry.value.unwrap_or_default()).to_le_bytes());
        let Version { hlc, origin } = entry.version;
        for word in [hlc.get(), origin.get(), entry.lsn.get()] {
            heads.extend_from_slice(&word.to_le_bytes());
        }
        if let Some(deadline) = entry.deadline_ms {
            heads.extend_from_slice(&deadline.to_le_bytes());
        }
        heads.extend_from_slice(entry.key);
        values.extend_from_slice(entry.value.unwrap_or_default());
        *count += 1;
    }

    /// Encodes the chunk and resets the builder.
    pub(in crate::tree) fn seal(&mut self, incarnation: Incarnation, index: usize) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_BYTES + APART_BYTES];
        let packed = PackedBytes::pack(&self.heads, &mut bytes);
        PackedBytes::pack(&self.values, &mut bytes);
        let narrow = |length: usize| u32::try_from(length).expect("chunks are at most 32 MiB");
        let body = bytes.len() - HEADER_BYTES;
        let words = [narrow(body), narrow(self.bytes()), self.count, u32::from(APART)];
        let apart = [narrow(packed), narrow(self.heads.len())];
        let fields = words.into_iter().chain(apart).flat_map(u32::to_le_bytes);
        for (place, byte) in bytes.iter_mut().zip(MAGIC.iter().copied().chain(fields)) {
            *place = byte;
        }
        let crc = checksum(seed(incarnation, index), &[&bytes]);
        bytes.extend_from_slice(&crc.to_le_bytes());
        self.heads.clear();
        self.values.clear();
        self.count = 0;
        bytes
    }
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("keys and values are at most 32 MiB")
}

/// Returns the checksum seed, which makes a chunk from another log or another index fail verification.
pub(super) fn seed(incarnation: Incarnation, index: usize) -> u64 {
    incarnation.get().wrapping_add((index as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// A chunk whose checksum has been verified.
pub(super) struct SealedChunk<'a> {
    count: u32,
    /// Only the heads if the values are stored separately, otherwise whole entries.
    heads: PackedBytes<'a>,
    values: Option<PackedBytes<'a>>,
}

impl<'a> SealedChunk<'a> {
    /// Verifies the checksum and header of a chunk.
    pub(super) fn open(bytes: &'a [u8], incarnation: Incarnation, index: usize) -> Result<Self, FormatError> {
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(FormatError::Short(WHAT))?;
        if !body.starts_with(MAGIC) {
            return Err(FormatError::Magic(WHAT));
        }
        if checksum(seed(incarnation, index), &[body]) != u32::from_le_bytes(*crc) {
            return Err(FormatError::Checksum(WHAT));
        }
        let mut fields = Fields::new(WHAT, &body[MAGIC.len()..]);
        let (packed, unpacked, count) = (fields.u32()? as usize, fields.u32()? as usize, fields.u32()?);
        let (encoding, zero) = (fields.u16()?, fields.u16()?);
        let packed = fields.bytes(packed)?;
        fields.finish()?;
        if unpacked > MAX_RAW_BYTES || zero != 0 {
            return Err(FormatError::Field("a chunk of a snapshot has an invalid field"));
        }
        let (heads, values) = match encoding {
            AS_IT_IS if packed.len() == unpacked => (PackedBytes::new(packed, unpacked)?, None),
            LZ4 if packed.len() < unpacked => (PackedBytes::new(packed, unpacked)?, None),
            AS_IT_IS | LZ4 => {
                return Err(FormatError::Field("the length of a snapshot chunk does not match its header"));
            }
            APART => {
                let mut fields = Fields::new(WHAT, packed);
                let (packed, length) = (fields.u32()? as usize, fields.u32()? as usize);
                let heads = PackedBytes::new(fields.bytes(packed)?, length)?;
                let values = unpacked
                    .checked_sub(length)
                    .ok_or(FormatError::Field("the entry heads are longer than their chunk"))?;
                (heads, Some(PackedBytes::new(fields.rest(), values)?))
            }
            _ => return Err(FormatError::Field("a chunk of a snapshot has an unknown encoding")),
        };
        Ok(Self { count, heads, values })
    }

    /// Returns the number of entries according to the header.
    pub(super) fn count(&self) -> u32 {
        self.count
    }

    /// Decompresses the chunk, replacing the contents of `chunk`. On error, `chunk` is left empty.
    pub(super) fn unpack(&self, chunk: &mut Chunk) -> Result<(), FormatError> {
        let unpacked = self.unpack_into(chunk);
        if unpacked.is_err() {
            *chunk = Chunk::default();
        }
        unpacked
    }

    fn unpack_into(&self, chunk: &mut Chunk) -> Result<(), FormatError> {
        chunk.count = self.count;
        chunk.apart = self.values.is_some();
        self.heads.unpack(&mut chunk.heads)?;
        chunk.values.clear();
        self.values.map_or(Ok(()), |values| values.unpack(&mut chunk.values))
    }

    /// Decompresses everything except the values, replacing the contents of `heads`. Returns `None` if the values are
    /// not stored separately, as in older snapshots. `whole` must be the bytes that the chunk was opened from.
    pub(super) fn rows<'h>(
        &self,
        whole: &Bytes,
        heads: &'h mut Vec<u8>,
    ) -> Result<Option<ChunkRows<'h>>, FormatError> {
        let Some(values) = self.values else { return Ok(None) };
        self.heads.unpack(heads)?;
        // Keep only deadlines and keys. The entries store the other fields of their heads.
        let mut keys = Vec::with_capacity(heads.len().saturating_sub(self.count as usize * HEAD_BYTES));
        let mut fields = Fields::new(ENTRY, heads);
        for _ in 0..self.count {
            let head = read_head(&mut fields)?;
            keys.extend(head.deadline_ms.map(u64::to_le_bytes).iter().flatten());
            keys.extend_from_slice(head.key);
        }
        let rows = PackedRows::new(keys, values, whole);
        Ok(Some(ChunkRows { count: self.count, heads, values: values.length(), rows }))
    }
}

/// A decompressed chunk. Its buffers are reused from one chunk to the next.
#[derive(Debug, Default)]
pub(in crate::tree) struct Chunk {
    heads: Vec<u8>,
    values: Vec<u8>,
    apart: bool,
    count: u32,
}

impl Chunk {
    /// Verifies and decompresses a chunk, replacing the current entries. On error, no entries remain.
    pub(in crate::tree) fn parse(
        &mut self,
        bytes: &[u8],
        incarnation: Incarnation,
        index: usize,
    ) -> Result<(), FormatError> {
        let opened = SealedChunk::open(bytes, incarnation, index);
        if opened.is_err() {
            *self = Self::default();
        }
        opened?.unpack(self)
    }

    /// Its entries, in key order. A reference is an error, because it means nothing outside the site that wrote it.
    pub(in crate::tree) fn entries(&self) -> impl Iterator<Item = Result<EntryView<'_>, FormatError>> {
        let (mut fields, mut values) = (Fields::new(ENTRY, &self.heads), Fields::new(ENTRY, &self.values));
        let apart = self.apart;
        let mut left = self.count;
        std::iter::from_fn(move || {
            if left == 0 {
                let more = !fields.is_empty() || !values.is_empty();
                (fields, values) = (Fields::new(ENTRY, &[]), Fields::new(ENTRY, &[]));
                return more.then_some(Err(more_than_entries()));
            }
            left -= 1;
            let entry = read_head(&mut fields).and_then(|head| {
                if head.flags & REFERENCE != 0 {
                    return Err(FormatError::Field("an entry has a reference in place of its value"));
                }
                let source = if apart { &mut values } else { &mut fields };
                Ok(head.with_value(source.bytes(head.value_bytes)?))
            });
            if entry.is_err() {
                (left, fields, values) = (0, Fields::new(ENTRY, &[]), Fields::new(ENTRY, &[]));
            }
            Some(entry)
        })
    }
}

/// A chunk whose values are still compressed.
#[derive(Debug)]
pub(super) struct ChunkRows<'a> {
    count: u32,
    heads: &'a [u8],
    values: usize,
    pub(super) rows: PackedRows,
}

/// A row whose value is still compressed.
pub(super) struct ChunkRow<'a> {
    pub(super) key: &'a [u8],
    pub(super) row: PackedRow,
}

impl ChunkRows<'_> {
    /// Its rows, in key order.
    pub(super) fn visit(
        &self,
        mut visit: impl FnMut(ChunkRow<'_>) -> Result<(), FormatError>,
    ) -> Result<(), FormatError> {
        let mut fields = Fields::new(ENTRY, self.heads);
        let (mut key_at, mut value_at) = (0, 0_usize);
        for _ in 0..self.count {
            let head = read_head(&mut fields)?;
            key_at += head.deadline_ms.map_or(0, |_| size_of::<u64>());
            let row = PackedRow::new(
                (head.key.len(), head.is_live().then_some(head.value_bytes), head.deadline_ms.is_some()),
                (head.version, head.lsn),
                (key_at, value_at),
            );
            key_at += head.key.len();
            value_at += head.value_bytes;
            if value_at > self.values {
                return Err(FormatError::Short(ENTRY));
            }
            let row = if head.flags & REFERENCE == 0 { row } else { row.into_reference() };
            visit(ChunkRow { key: head.key, row })?;
        }
        if fields.is_empty() && value_at == self.values { Ok(()) } else { Err(more_than_entries()) }
    }
}

fn more_than_entries() -> FormatError {
    FormatError::Field("a chunk of a snapshot has extra bytes after its entries")
}

/// The part of an entry before its value.
#[derive(Clone, Copy)]
struct EntryHead<'a> {
    flags: u8,
    key: &'a [u8],
    value_bytes: usize,
    version: Version,
    lsn: Lsn,
    deadline_ms: Option<u64>,
}

impl<'a> EntryHead<'a> {
    fn is_live(&self) -> bool {
        self.flags & LIVE != 0
    }

    fn with_value(self, value: &'a [u8]) -> EntryView<'a> {
        let Self { key, version, lsn, deadline_ms, .. } = self;
        EntryView { key, value: self.is_live().then_some(value), version, lsn, deadline_ms }
    }
}

fn read_head<'a>(fields: &mut Fields<'a>) -> Result<EntryHead<'a>, FormatError> {
    let flags = fields.u8()?;
    if flags & !(LIVE | DEADLINE | REFERENCE) != 0 || flags & (LIVE | REFERENCE) == REFERENCE {
        return Err(FormatError::Field("an entry of a snapshot has an unknown flag"));
    }
    let (key, value_bytes) = (fields.u32()? as usize, fields.u32()? as usize);
    let version = Version { hlc: Hlc::new(fields.u64()?), origin: OriginTag::new(fields.u64()?) };
    let lsn = Lsn::new(fields.u64()?);
    let deadline_ms = if flags & DEADLINE != 0 { Some(fields.u64()?) } else { None };
    if !(1..=MAX_KEY_BYTES).contains(&key) {
        return Err(FormatError::Field("an entry of a snapshot has an invalid key length"));
    }
    Ok(EntryHead { flags, key: fields.bytes(key)?, value_bytes, version, lsn, deadline_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_take_the_memory_of_their_keys_deadlines_and_values_alone() {
        let (mut builder, version) =
            (ChunkBuilder::default(), Version { hlc: Hlc::new(5), origin: OriginTag::new(6) });
        let (incarnation, mut bytes) = (Incarnation::new(3), 0);
        for number in 0..500_u64 {
            let key = format!("key-{number:06}");
            let deadline_ms = number.is_multiple_of(5).then_some(number);
            bytes += key.len() + deadline_ms.map_or(0, |_| 8);
            let (key, value) = (key.as_bytes(), Some(&b"value"[..]));
            builder.push(&EntryView { key, value, version, lsn: Lsn::new(number), deadline_ms });
        }
        let whole = Bytes::from(builder.seal(incarnation, 0));
        let (sealed, mut heads) = (SealedChunk::open(&whole, incarnation, 0).expect("intact"), Vec::new());
        let rows = sealed.rows(&whole, &mut heads).expect("intact").expect("its values lie apart");
        assert_eq!((rows.rows.keys().len(), rows.rows.values().len()), (bytes, 500 * 5));
    }

    #[test]
    fn an_entry_without_a_key_is_refused() {
        let (mut builder, incarnation) = (ChunkBuilder::default(), Incarnation::new(3));
        let version = Version { hlc: Hlc::new(5), origin: OriginTag::new(6) };
        builder.push(&EntryView { key: b"", value: Some(b"v"), version, lsn: Lsn::ZERO, deadline_ms: None });
        let mut chunk = Chunk::default();
        chunk.parse(&builder.seal(incarnation, 0), incarnation, 0).expect("intact");
        assert!(chunk.entries().next().expect("an entry").is_err());
    }
}
