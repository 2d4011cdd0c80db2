//! [`Decoder`], which describes a parser of untrusted bytes for fuzz tests.

/// A decoder with sample inputs. Each module that decodes data lists its decoders.
#[derive(Clone, Copy)]
pub struct Decoder {
    /// The name of the format, which is also the directory of its corpus.
    pub name: &'static str,
    /// Returns valid encodings. The result must be deterministic.
    pub samples: fn() -> Vec<Vec<u8>>,
    /// Decodes the input completely, including every field.
    pub decode: fn(&[u8]) -> Result<(), String>,
    /// Recomputes the checksum of mutated bytes, so that fuzzing reaches the code after the check. `None` if the format
    /// has no checksum.
    pub seal: Option<fn(&mut [u8])>,
    /// The memory that decoding may use per input byte, in addition to `fixed_bytes`.
    pub bytes_per_byte: usize,
    /// The memory in bytes that decoding may use for any input, such as for error messages, small tables and buffers.
    pub fixed_bytes: usize,
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Decoder").field(&self.name).finish()
    }
}

impl Decoder {
    /// Converts a result to the return type of `decode`.
    pub fn said<T, E: std::fmt::Display>(result: Result<T, E>) -> Result<(), String> {
        result.map(drop).map_err(|error| error.to_string())
    }

    /// Replaces the last four bytes with the checksum of the preceding bytes.
    pub fn seal_end(bytes: &mut [u8], checksum: impl Fn(&[u8]) -> u32) {
        if let Some((body, end)) = bytes.split_last_chunk_mut::<4>() {
            *end = checksum(body).to_le_bytes();
        }
    }
}
