//! [`PackedRows`]: rows loaded from a snapshot. Their values stay in the file's compressed form until one is read.
//!
//! Otherwise, opening a tree would spend most of its time allocating values that are not needed soon. The tree
//! decompresses the values in the background once it is open.

use std::sync::OnceLock;

use bytes::Bytes;

use super::entry::{REFERENCE, flags};
use crate::id::{Lsn, Version};
use crate::record::FormatError;

/// The maximum compression ratio: one length byte represents 255 bytes.
const MAX_GAIN: usize = 256;

/// Bytes that are compressed, or stored raw if compression would not shrink them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedBytes<'a> {
    packed: &'a [u8],
    length: usize,
}

impl<'a> PackedBytes<'a> {
    /// Wraps bytes that decompress to `length` bytes.
    pub(crate) fn new(packed: &'a [u8], length: usize) -> Result<Self, FormatError> {
        if packed.len() > length || length > packed.len().saturating_mul(MAX_GAIN) {
            return Err(FormatError::Field("a snapshot chunk has an invalid length"));
        }
        Ok(Self { packed, length })
    }

    /// Appends `raw` to `out` in compressed form, and returns the appended length. Appends the raw bytes instead if
    /// compression does not shrink them or fails a round trip.
    pub(crate) fn pack(raw: &[u8], out: &mut Vec<u8>) -> usize {
        let begin = out.len();
        out.resize(begin + lz4_flex::block::get_maximum_output_size(raw.len()), 0);
        let packed = lz4_flex::block::compress_into(raw, &mut out[begin..]).unwrap_or(usize::MAX);
        if packed < raw.len() {
            out.truncate(begin + packed);
            let mut again = Vec::new();
            let part = PackedBytes { packed: &out[begin..], length: raw.len() };
            if part.unpack(&mut again).is_ok() && again == raw {
                return packed;
            }
        }
        out.truncate(begin);
        out.extend_from_slice(raw);
        raw.len()
    }

    pub(crate) fn length(&self) -> usize {
        self.length
    }

    /// Decompresses the bytes, replacing the contents of `out`.
    pub(crate) fn unpack(&self, out: &mut Vec<u8>) -> Result<(), FormatError> {
        // The old contents are overwritten, so they need not be zeroed.
        out.resize(self.length, 0);
        if self.packed.len() == self.length {
            out.copy_from_slice(self.packed);
            return Ok(());
        }
        let written = lz4_flex::block::decompress_into(self.packed, out)
            .map_err(|_| FormatError::Field("a snapshot chunk cannot be decompressed"))?;
        if written == self.length {
            Ok(())
        } else {
            Err(FormatError::Field("a snapshot chunk does not decompress to its declared length"))
        }
    }
}

/// The metadata of a row, and its offsets in its chunk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedRow {
    pub(super) version: Version,
    pub(super) lsn: Lsn,
    /// The offset of the key. A deadline precedes the key.
    pub(super) key_at: u32,
    pub(super) value_at: u32,
    pub(super) value_bytes: u32,
    pub(super) key_bytes: u16,
    /// The same flags as in an [`Entry`](super::entry::Entry).
    pub(super) flags: u8,
}

impl PackedRow {
    /// Creates a row from its lengths, version and offsets. `value_bytes` is `None` for a tombstone. The offsets are
    /// relative to the chunk's first key and first value.
    pub(crate) fn new(
        (key_bytes, value_bytes, has_deadline): (usize, Option<usize>, bool),
        (version, lsn): (Version, Lsn),
        (key_at, value_at): (usize, usize),
    ) -> Self {
        let narrow = |length: usize| u32::try_from(length).expect("a chunk has at most 64 MiB of entries");
        Self {
            version,
            lsn,
            key_at: narrow(key_at),
            value_at: narrow(value_at),
            value_bytes: narrow(value_bytes.unwrap_or_default()),
            key_bytes: u16::try_from(key_bytes).expect("keys are at most 4 KiB"),
            flags: flags(value_bytes.is_some(), has_deadline),
        }
    }

    /// Marks the value of the row as a reference to a file.
    pub(crate) fn into_reference(self) -> Self {
        Self { flags: self.flags | REFERENCE, ..self }
    }
}

/// The rows of one chunk.
#[derive(Debug, Default)]
pub(crate) struct PackedRows {
    keys: Box<[u8]>,
    packed: Bytes,
    length: usize,
    values: OnceLock<Vec<u8>>,
}

impl PackedRows {
    /// Creates the rows of a chunk. `keys` holds each key, preceded by its deadline if it has one. `values` holds the
    /// concatenated values and must be a slice of `chunk`.
    pub(crate) fn new(keys: Vec<u8>, values: PackedBytes<'_>, chunk: &Bytes) -> Self {
        // A slice keeps the whole chunk in memory, so copy the values if they are only a small part of it.
        let is_most = values.packed.len() > chunk.len() / 2;
        Self {
            keys: keys.into_boxed_slice(),
            packed: if is_most {
                chunk.slice_ref(values.packed)
            } else {
                Bytes::copy_from_slice(values.packed)
            },
            length: values.length,
            values: OnceLock::new(),
        }
    }

    /// Creates rows from uncompressed values.
    pub(crate) fn whole(keys: Vec<u8>, values: Vec<u8>) -> Self {
        let length = values.len();
        Self { keys: keys.into_boxed_slice(), packed: values.into(), length, values: OnceLock::new() }
    }

    /// Returns the keys, each preceded by its deadline if it has one.
    pub(crate) fn keys(&self) -> &[u8] {
        &self.keys
    }

    /// Returns the values. The first call decompresses all of them.
    ///
    /// # Panics
    /// Panics if decompression fails. That should be impossible, because it was tested when the chunk was written and
    /// the checksum was verified when it was read.
    pub(crate) fn values(&self) -> &[u8] {
        if self.packed.len() == self.length {
            return &self.packed;
        }
        self.values.get_or_init(|| {
            let mut values = Vec::new();
            PackedBytes { packed: &self.packed, length: self.length }
                .unpack(&mut values)
                .expect("the chunk decompressed when it was written, and its checksum is valid");
            values
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn values_are_what_was_packed_whether_that_made_them_fewer_or_not() {
        let random = Random::from_seed(5);
        let noise: Vec<u8> = (0..400).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        for raw in [&b""[..], b"a", &[b'v'; 9_000], &noise] {
            let mut chunk = vec![7; 11];
            let packed = PackedBytes::pack(raw, &mut chunk);
            assert_eq!(packed, chunk.len() - 11);
            assert!(packed <= raw.len());
            let chunk = Bytes::from(chunk);
            let part = PackedBytes::new(&chunk[11..], raw.len()).expect("it can be");
            let rows = PackedRows::new(b"keys".to_vec(), part, &chunk);
            assert_eq!((rows.keys(), rows.values(), rows.values()), (&b"keys"[..], raw, raw));
        }
    }

    #[test]
    fn rows_whose_values_are_a_small_part_of_a_chunk_do_not_hold_all_of_it_in_memory() {
        for (values, holds) in [(&[7_u8; 40][..], false), (&[7; 60], true)] {
            let chunk = Bytes::from([vec![0; 100 - values.len()], values.to_vec()].concat());
            let part = PackedBytes::new(&chunk[100 - values.len()..], values.len()).expect("it can be");
            let rows = PackedRows::new(Vec::new(), part, &chunk);
            assert_eq!((rows.values(), !chunk.is_unique()), (values, holds));
        }
    }

    #[test]
    fn a_length_that_packing_cannot_have_made_is_refused_before_memory_is_asked_for() {
        for (packed, length) in [(2, 1), (1, 257), (0, 1)] {
            assert!(PackedBytes::new(&[0; 2][..packed], length).is_err(), "{packed} for {length}");
        }
    }
}
