//! Reads a file in chunks and computes its checksum.

use std::io;

use xxhash_rust::xxh3::Xxh3;

/// Bytes that are read at once.
const PIECE_BYTES: usize = 1024 * 1024;

/// Reads `bytes` bytes with `read`, passes each chunk to `take`, and returns their xxh3-128 checksum.
///
/// # Errors
/// Returns `UnexpectedEof` if the input is shorter, and any error of the two functions.
pub(super) fn in_pieces(
    bytes: u64,
    read: impl Fn(&mut [u8], u64) -> io::Result<usize>,
    mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
) -> io::Result<u128> {
    let (mut at, mut hasher, mut buffer) = (0, Xxh3::new(), vec![0; PIECE_BYTES]);
    while at < bytes {
        let most = usize::try_from(bytes - at).map_or(PIECE_BYTES, |rest| rest.min(PIECE_BYTES));
        let length = read(&mut buffer[..most], at)?;
        if length == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
        }
        hasher.update(&buffer[..length]);
        take(&buffer[..length], at)?;
        at += length as u64;
    }
    Ok(hasher.digest128())
}
