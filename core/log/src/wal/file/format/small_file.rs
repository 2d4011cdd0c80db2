//! The layout of a log's small files, MANIFEST and TRIM: a magic number, fields, and a checksum over both.

use std::path::Path;

use crate::error::{StorageError, StorageErrorKind};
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
    let fields = body.strip_prefix(magic).ok_or_else(|| format!("the file is not a {what}"))?;
    if checksum(0, &[body]) != u32::from_le_bytes(*crc) {
        return Err(format!("the checksum of the {what} does not match"));
    }
    Ok(fields)
}

/// Fails if `bytes` are an intact file of a later version. The last byte of the magic number is the version, and the
/// checksum distinguishes a later version from damage to that byte.
pub(super) fn check_version(path: &Path, bytes: &[u8], magic: &[u8; 4]) -> Result<(), StorageError> {
    let is_later = |found: &&[u8; 4]| found[..3] == magic[..3] && found[3] > magic[3];
    match bytes.first_chunk::<4>().filter(is_later) {
        Some(found) if unseal(bytes, found, "file").is_ok() => Err(newer_format(path)),
        _ => Ok(()),
    }
}

/// Returns the error for an intact file that a later version wrote.
pub(crate) fn newer_format(path: &Path) -> StorageError {
    let message = format!(
        "{} was written by a newer version of Tidewire, and this version cannot read its format; \
         the file is not damaged, so run the newer version",
        path.display()
    );
    StorageError::new(StorageErrorKind::Unsupported, message)
}
