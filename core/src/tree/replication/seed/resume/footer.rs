//! Completes the footer of a resumed seed, which turns the staged bytes into an ordinary snapshot file.
//!
//! The sender's footer lists only the chunks of the last session. The earlier ones are found by following their lengths.

use std::io::IoSlice;

use crate::disk::DiskFile;
use crate::record::{Fields, FormatError};
use crate::tree::snapshot::{
    CHUNK_HEADER_BYTES, ChunkPlace, PREFIX_BYTES, SnapshotFault, SnapshotFooter, SnapshotHeader, TAIL_BYTES,
    read_exactly,
};

/// The size of the checksum at the end of a chunk.
pub(super) const CHECKSUM_BYTES: usize = 4;

/// Adds the chunks before the offset `resumed_at` to the footer. The import verifies them as it does all others. Blocks.
pub(in crate::tree) fn complete_footer(file: &dyn DiskFile, resumed_at: u64) -> Result<(), SnapshotFault> {
    let size = file.len()?;
    let read = |at: u64, length: usize| read_exactly(file, at, length, size);
    let header_bytes = SnapshotHeader::length(&read(0, PREFIX_BYTES)?)?;
    let incarnation = SnapshotHeader::decode(&read(0, header_bytes)?)?.incarnation;
    let tail_at = size.saturating_sub(TAIL_BYTES as u64);
    let footer_bytes = SnapshotFooter::length(&read(tail_at, TAIL_BYTES)?)?;
    let footer_at = tail_at.saturating_sub(footer_bytes as u64);
    let mut footer = SnapshotFooter::decode(&read(footer_at, footer_bytes)?, incarnation)?;

    let (mut chunks, mut at) = (Vec::new(), header_bytes as u64);
    while at < resumed_at {
        let head = read(at, CHUNK_HEADER_BYTES)?;
        let mut fields = Fields::new("a chunk of a snapshot", &head);
        let (_magic, body_bytes, raw_bytes, entries) =
            (fields.u32()?, fields.u32()?, fields.u32()?, fields.u32()?);
        let length = u32::try_from((CHUNK_HEADER_BYTES + CHECKSUM_BYTES) as u64 + u64::from(body_bytes))
            .map_err(|_| FormatError::Field("a chunk of a snapshot has an invalid length"))?;
        let end = at + u64::from(length);
        chunks.push(ChunkPlace { at, length, entries, crc: checksum_before(file, end)? });
        footer.entries = footer.entries.saturating_add(entries.into());
        footer.raw_bytes = footer.raw_bytes.saturating_add(raw_bytes.into());
        at = end;
    }
    chunks.append(&mut footer.chunks);
    footer.chunks = chunks;
    file.write_all_at(&mut [IoSlice::new(&footer.encode(incarnation))], footer_at)?;
    Ok(file.sync_data()?)
}

/// Reads the checksum of the chunk that ends at the offset `end`. Blocks.
pub(super) fn checksum_before(file: &dyn DiskFile, end: u64) -> Result<u32, SnapshotFault> {
    let bytes = read_exactly(file, end.saturating_sub(CHECKSUM_BYTES as u64), CHECKSUM_BYTES, file.len()?)?;
    Ok(Fields::new("a chunk of a snapshot", &bytes).u32()?)
}
