//! [`StreamPosition`]: the identifier of a stream item.

use std::fmt;
use std::str::FromStr;

use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, OriginTag};

/// A section of a stream in which one site assigned the item numbers. It is identified by its start time and that site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamEpoch {
    pub(in crate::tree) begun: Hlc,
    pub(in crate::tree) site: u32,
}

impl StreamEpoch {
    pub(in crate::tree) fn new(begun: Hlc, home: OriginTag) -> Self {
        let [a, b, c, d, ..] = home.get().to_be_bytes();
        Self { begun, site: u32::from_be_bytes([a, b, c, d]) }
    }

    pub(in crate::tree) fn to_bytes(self) -> [u8; 12] {
        let mut bytes = [0; 12];
        bytes[..8].copy_from_slice(&self.begun.get().to_be_bytes());
        bytes[8..].copy_from_slice(&self.site.to_be_bytes());
        bytes
    }

    pub(in crate::tree) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (begun, site) = bytes.split_first_chunk()?;
        let begun = Hlc::new(u64::from_be_bytes(*begun));
        Some(Self { begun, site: u32::from_be_bytes(site.try_into().ok()?) })
    }
}

/// The position of an item in a stream. It identifies the same item on every site and is never reused. The text forms
/// of positions sort in the same order as the positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamPosition {
    /// The epoch that contains the item.
    pub epoch: StreamEpoch,
    /// The number of the item, counting from 1 across all epochs. Zero is the position before the first item.
    pub number: u64,
}

impl fmt::Display for StreamPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch: StreamEpoch { begun, site }, number } = *self;
        // Formatted manually, because format strings took 2% of the time of an HTTP append.
        let mut text = [b'_'; 41];
        write_digits(&mut text[..16], begun.get(), 16);
        write_digits(&mut text[16..24], site.into(), 16);
        if write_digits(&mut text[25..], number, 10) > 0 {
            return write!(f, "{:016x}{site:08x}_{number}", begun.get());
        }
        f.write_str(std::str::from_utf8(&text).unwrap_or_default())
    }
}

/// Fills `place` with the lowest digits of `number`, and returns the part that did not fit.
fn write_digits(place: &mut [u8], mut number: u64, base: u64) -> u64 {
    for digit in place.iter_mut().rev() {
        *digit = b"0123456789abcdef"[(number % base) as usize];
        number /= base;
    }
    number
}

impl FromStr for StreamPosition {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let is_part = |byte: u8| byte.is_ascii_hexdigit() || byte == b'_';
        let parse = || {
            let (epoch, number) =
                text.split_once('_').filter(|_| text.len() == 41 && text.bytes().all(is_part))?;
            let hex = |digits: &str| u64::from_str_radix(digits, 16).ok();
            let (begun, site) = epoch.split_at_checked(16)?;
            let epoch = StreamEpoch { begun: Hlc::new(hex(begun)?), site: u32::try_from(hex(site)?).ok()? };
            Some(Self { epoch, number: number.parse().ok()? })
        };
        parse()
            .ok_or_else(|| Error::new(ErrorKind::Invalid, format!("{text:?} is not a valid stream position")))
    }
}
