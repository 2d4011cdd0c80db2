//! The layout of a log's small files, MANIFEST and TRIM: a magic number, fields, and a checksum over both.

use crate::record::checksum;

/// Ends the bytes of a file with their checksum.
pub(super) fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
    let crc = checksum(0, &[&bytes]);
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes
}

/// Verifies the magic number and the checksum, and returns the fields. `what` names the file in errors.
pub(super) fn unseal<'a>(bytes: &'a [u8], magic: &[u8; 4], what: &str) -> Result<&'a [u8], String> {
    let (body, crc) = bytes.split_last_chunk::<4>().ok_or_else(|| format!("the {what} is truncated"))?;
    let fields = body
        .strip_prefix(magic)
        .ok_or_else(|| format!("the file is not a version 1 {what}; a newer Tidewire may have written it"))?;
    if checksum(0, &[body]) != u32::from_le_bytes(*crc) {
        return Err(format!("the checksum of the {what} does not match"));
    }
    Ok(fields)
}
