//! Reads and checks parts of local files. All functions block.

use std::io;
use std::path::Path;

use tidewire_core::disk::DiskFile;
use tidewire_core::error::{Error, ErrorKind};
use xxhash_rust::xxh3::xxh3_64;

use super::list::Piece;

/// The bytes at each end of a file that its fingerprint covers. At the start, they contain the incarnation of the log
/// and the number of the file. At the end, they contain the checksum of the last block or of the footer.
const EDGE_BYTES: u64 = 80;

/// Describes a failure of the local disk. `action` completes "cannot ...".
pub(crate) fn disk_error(action: &str, path: &Path, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("cannot {action} {}", path.display())).with_source(error)
}

/// Reads `length` bytes, or returns `None` if the file ends before them.
pub(super) fn read_range(file: &dyn DiskFile, offset: u64, length: u64) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    let read = file.read_at(&mut bytes, offset)?;
    Ok((read == bytes.len()).then_some(bytes))
}

/// Reads a piece, or returns `None` if the file has other bytes at `offset`.
pub(super) fn read_piece(file: &dyn DiskFile, offset: u64, piece: &Piece) -> io::Result<Option<Vec<u8>>> {
    Ok(read_range(file, offset, piece.length)?.filter(|bytes| piece.matches(bytes)))
}

/// Returns the fingerprint of the first `length` bytes, or `None` if the file is shorter.
pub(super) fn fingerprint(file: &dyn DiskFile, length: u64) -> io::Result<Option<u64>> {
    let edge = length.min(EDGE_BYTES);
    let edges = read_range(file, 0, edge)?.zip(read_range(file, length - edge, edge)?);
    Ok(edges.map(|(start, end)| xxh3_64(&[start, end].concat())))
}
