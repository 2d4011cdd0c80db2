//! [`InlineKey`]: an owned key that needs no allocation if it is short.

use std::ops::Deref;

/// The longest key that fits into 24 bytes together with its length and the variant.
const INLINE_BYTES: usize = 22;

/// An owned key. A short one is stored in place, so comparing it causes no further cache miss.
#[derive(Debug)]
pub(crate) enum InlineKey {
    Short(u8, [u8; INLINE_BYTES]),
    Long(Box<[u8]>),
}

impl Default for InlineKey {
    fn default() -> Self {
        Self::Short(0, [0; INLINE_BYTES])
    }
}

impl From<&[u8]> for InlineKey {
    fn from(key: &[u8]) -> Self {
        if key.len() > INLINE_BYTES {
            return Self::Long(key.into());
        }
        let mut bytes = [0; INLINE_BYTES];
        bytes[..key.len()].copy_from_slice(key);
        Self::Short(key.len() as u8, bytes)
    }
}

impl Deref for InlineKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_any_length_keeps_its_bytes() {
        let bytes: Vec<u8> = (0..=255).collect();
        for length in 0..=bytes.len() {
            assert_eq!(*InlineKey::from(&bytes[..length]), bytes[..length]);
        }
        assert_eq!(size_of::<InlineKey>(), 24);
    }
}
