//! [`ValueReference`], which replaces a value in its entry, and the rule for which values can move to a file.

use xxhash_rust::xxh3::Xxh3Default;

use crate::contract::stream_keys::is_stream_key;
use crate::id::Version;
use crate::record::merged::Number;
use crate::tree::formats::stream_keys::{self, Part};

/// The size of an encoded reference.
pub(crate) const REFERENCE_BYTES: usize = 28;
/// The size of the two lengths that precede the key and the value in a file.
pub(crate) const RECORD_HEAD_BYTES: usize = 6;
/// Moving a smaller value would save too little memory to be worth a read.
pub(in crate::tree::store) const MIN_MOVABLE_BYTES: usize = 64;

/// The location and the checksum of a value in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueReference {
    /// The [number](super::ValueFileInfo::number) of the file.
    pub(crate) file: u32,
    /// The offset of the key, which the value follows.
    pub(crate) offset: u32,
    /// The length of the value.
    pub(crate) length: u32,
    /// The result of [`value_digest`].
    pub(crate) digest: u128,
}

impl ValueReference {
    pub(crate) fn encode(self) -> [u8; REFERENCE_BYTES] {
        let mut bytes = [0; REFERENCE_BYTES];
        bytes[..4].copy_from_slice(&self.file.to_le_bytes());
        bytes[4..8].copy_from_slice(&self.offset.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.length.to_le_bytes());
        bytes[12..].copy_from_slice(&self.digest.to_le_bytes());
        bytes
    }

    /// Returns `None` if `bytes` has the wrong length.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (file, rest) = bytes.split_first_chunk()?;
        let (offset, rest) = rest.split_first_chunk()?;
        let (length, digest) = rest.split_first_chunk()?;
        let [file, offset, length] = [*file, *offset, *length].map(u32::from_le_bytes);
        Some(Self { file, offset, length, digest: u128::from_le_bytes(digest.try_into().ok()?) })
    }

    /// Returns the offset after the value.
    pub(crate) fn end(self, key_bytes: usize) -> u64 {
        u64::from(self.offset) + key_bytes as u64 + u64::from(self.length)
    }
}

/// Returns what a plain entry adds to the digest of its tree. It is also the checksum of a value on disk.
pub(crate) fn value_digest(key: &[u8], version: Version, deadline_ms: Option<u64>, value: &[u8]) -> u128 {
    let mut hasher = Xxh3Default::new();
    hasher.update(&(key.len() as u64).to_le_bytes());
    hasher.update(key);
    hasher.update(&version.hlc.get().to_le_bytes());
    hasher.update(&version.origin.get().to_le_bytes());
    // No deadline counts as zero: an entry with that deadline has expired.
    hasher.update(&deadline_ms.unwrap_or_default().to_le_bytes());
    hasher.update(value);
    hasher.digest128()
}

/// Returns whether a value may move to a file. Applying a write must never read one, so numbers stay: any of them can
/// become the start of a counter.
pub(crate) fn is_movable(key: &[u8], value: &[u8]) -> bool {
    if value.len() < MIN_MOVABLE_BYTES {
        return false;
    }
    if is_stream_key(key) {
        return stream_keys::parse(key).is_some_and(|(_, _, rest)| rest.first() == Some(&(Part::Item as u8)));
    }
    // The parser would validate the whole value as text. This check usually ends at the first byte.
    let looks_numeric =
        value.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E'));
    !(looks_numeric && Number::parse(value).is_some())
}
