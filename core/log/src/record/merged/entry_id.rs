//! [`EntryId`]: the ID of an entry of a Redis stream, and the name of its element.

use std::fmt;

/// The number of digits of the largest `u64`.
const DIGITS: usize = 20;

/// The ID of an entry of a Redis stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    /// Usually the time when the entry was added, in milliseconds since 1970.
    pub millis: u64,
    /// Orders the entries of one millisecond.
    pub sequence: u64,
}

impl EntryId {
    /// The lowest ID, which no entry can have.
    pub const ZERO: Self = Self { millis: 0, sequence: 0 };
    /// The highest ID.
    pub const MAX: Self = Self { millis: u64::MAX, sequence: u64::MAX };
    /// The length of the name of an element.
    pub const NAME_BYTES: usize = 2 * DIGITS + 1;

    /// Returns the name of the element. Both numbers are padded with zeros, so that names sort like IDs.
    pub fn to_name(self) -> String {
        format!("{:0DIGITS$}-{:0DIGITS$}", self.millis, self.sequence)
    }

    /// Parses the name of an element.
    pub fn from_name(name: &[u8]) -> Option<Self> {
        (name.len() == Self::NAME_BYTES && name[DIGITS] == b'-').then(|| Self::parse(name))?
    }

    /// Parses two decimal numbers with a hyphen between them.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (millis, sequence) = std::str::from_utf8(text).ok()?.split_once('-')?;
        let number = |digits: &str| digits.parse().ok().filter(|_| !digits.starts_with('+'));
        Some(Self { millis: number(millis)?, sequence: number(sequence)? })
    }

    /// Returns the ID that is `steps` after this one, or `None` if there is no such ID.
    pub fn checked_add(self, steps: i128) -> Option<Self> {
        let sum = (u128::from(self.millis) << 64 | u128::from(self.sequence)).checked_add_signed(steps)?;
        Some(Self { millis: (sum >> 64) as u64, sequence: sum as u64 })
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.millis, self.sequence)
    }
}
