//! [`SnapshotFooter`]: the locations of the chunks, and the values that are known only after all entries have been
//! written. See `docs/internals/format.md` for the layout.

use std::ops::Range;

use crate::id::{Incarnation, Lsn};
use crate::record::{Fields, FormatError, checksum};
use crate::tree::store::ValueFileInfo;

const WHAT: &str = "the footer of a snapshot";
const MAGIC: &[u8; 4] = b"TWQ1";
const TAIL: &[u8; 4] = b"TWQE";
/// Length of the footer, then a magic: the last bytes of the file.
pub(in crate::tree) const TAIL_BYTES: usize = 8;

/// The location of one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChunkPlace {
    /// Its first byte in the file.
    pub(in crate::tree) at: u64,
    /// Its length, checksum included.
    pub(in crate::tree) length: u32,
    /// How many entries it has.
    pub(in crate::tree) entries: u32,
    /// Its checksum.
    pub(in crate::tree) crc: u32,
}

/// The end of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotFooter {
    /// The end of the applied log after the last chunk was read. All entries have lower positions.
    pub(in crate::tree) end: Lsn,
    /// Entries, tombstones included.
    pub(in crate::tree) entries: u64,
    /// The size of the entries before compression.
    pub(in crate::tree) raw_bytes: u64,
    /// The chunks in order.
    pub(in crate::tree) chunks: Vec<ChunkPlace>,
    /// The position ranges of the records below [`end`](Self::end) that were already superseded when they arrived.
    pub(in crate::tree) superseded: Vec<Range<Lsn>>,
    /// The files that the entries refer to.
    pub(in crate::tree) value_files: Vec<ValueFileInfo>,
}

impl ChunkPlace {
    /// The place of the bytes of a chunk.
    pub(in crate::tree) fn of(at: u64, entries: u32, bytes: &[u8]) -> Self {
        let crc = bytes.last_chunk().map_or(0, |crc| u32::from_le_bytes(*crc));
        let length = u32::try_from(bytes.len()).expect("a chunk has at most 32 MiB");
        Self { at, length, entries, crc }
    }
}

impl SnapshotFooter {
    /// Creates the footer of an empty snapshot that ends at `covered`.
    pub(in crate::tree) fn new(covered: Lsn) -> Self {
        Self {
            end: covered,
            entries: 0,
            raw_bytes: 0,
            chunks: Vec::new(),
            superseded: Vec::new(),
            value_files: Vec::new(),
        }
    }

    /// Encodes the footer and the tail that follows it.
    pub(in crate::tree) fn encode(&self, incarnation: Incarnation) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        let count = |count: usize| u32::try_from(count).expect("counted in 32 bits").to_le_bytes();
        for word in [self.end.get(), self.entries, self.raw_bytes] {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        bytes.extend_from_slice(&count(self.chunks.len()));
        for chunk in &self.chunks {
            bytes.extend_from_slice(&chunk.at.to_le_bytes());
            for word in [chunk.length, chunk.entries, chunk.crc] {
                bytes.extend_from_slice(&word.to_le_bytes());
            }
        }
        bytes.extend_from_slice(&count(self.superseded.len()));
        for lost in &self.superseded {
            bytes.extend_from_slice(&lost.start.get().to_le_bytes());
            bytes.extend_from_slice(&lost.end.get().to_le_bytes());
        }
        if !self.value_files.is_empty() {
            bytes.extend_from_slice(&count(self.value_files.len()));
            bytes.extend(
                self.value_files.iter().flat_map(|file| [file.id, file.bytes]).flat_map(u64::to_le_bytes),
            );
        }
        let crc = checksum(incarnation.get(), &[&bytes]);
        bytes.extend_from_slice(&crc.to_le_bytes());
        let length = count(bytes.len());
        bytes.extend_from_slice(&length);
        bytes.extend_from_slice(TAIL);
        bytes
    }

    /// Reads the length of the footer from the tail of a file.
    pub(in crate::tree) fn length(tail: &[u8]) -> Result<usize, FormatError> {
        let mut fields = Fields::new(WHAT, tail);
        let length = fields.u32()? as usize;
        if fields.bytes(TAIL.len())? != TAIL {
            return Err(FormatError::Magic("footer of a snapshot"));
        }
        fields.finish()?;
        Ok(length)
    }

    /// Decodes a footer, including its checksum but not the tail.
    pub(in crate::tree) fn decode(bytes: &[u8], incarnation: Incarnation) -> Result<Self, FormatError> {
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(FormatError::Short(WHAT))?;
        if !body.starts_with(MAGIC) {
            return Err(FormatError::Magic("footer of a snapshot"));
        }
        if checksum(incarnation.get(), &[body]) != u32::from_le_bytes(*crc) {
            return Err(FormatError::Checksum(WHAT));
        }
        let mut fields = Fields::new(WHAT, &body[MAGIC.len()..]);
        let end = Lsn::new(fields.u64()?);
        let (entries, raw_bytes) = (fields.u64()?, fields.u64()?);
        let count = fields.count(20)?;
        let chunks = (0..count).map(|_| read_place(&mut fields)).collect::<Result<_, _>>()?;
        let count = fields.count(16)?;
        let superseded = (0..count)
            .map(|_| Ok(Lsn::new(fields.u64()?)..Lsn::new(fields.u64()?)))
            .collect::<Result<_, _>>()?;
        let value_files = if fields.is_empty() { Vec::new() } else { read_value_files(&mut fields)? };
        fields.finish()?;
        Ok(Self { end, entries, raw_bytes, chunks, superseded, value_files })
    }
}

fn read_value_files(fields: &mut Fields<'_>) -> Result<Vec<ValueFileInfo>, FormatError> {
    match fields.count(16)? {
        0 => Err(FormatError::Field("the footer of a snapshot has an empty list of value files")),
        count => (0..count).map(|_| Ok(ValueFileInfo { id: fields.u64()?, bytes: fields.u64()? })).collect(),
    }
}

fn read_place(fields: &mut Fields<'_>) -> Result<ChunkPlace, FormatError> {
    Ok(ChunkPlace { at: fields.u64()?, length: fields.u32()?, entries: fields.u32()?, crc: fields.u32()? })
}
