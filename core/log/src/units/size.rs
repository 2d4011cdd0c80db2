//! [`ByteSize`], a number of bytes in human-readable form.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::amount::parse;

const UNITS: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

const DECIMAL_UNITS: [(&str, u64); 3] = [("GB", 1_000_000_000), ("MB", 1_000_000), ("KB", 1_000)];

/// A size written as a number and a unit, such as `"64MiB"`, `"1.5 GiB"` or `"512B"`. KB, MB and GB are powers of 1000.
///
/// # Examples
/// ```
/// # use tidewire_core_log::units::ByteSize;
/// let size: ByteSize = "1.5 KiB".parse()?;
/// assert_eq!(size.get(), 1536);
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(u64);

impl ByteSize {
    /// A description of the accepted syntax, for error messages.
    pub const ALLOWED: &'static str =
        "a number with a unit (B, KiB, MiB, GiB, or KB, MB, GB), such as \"64MiB\"";

    /// Creates a size from a number of bytes.
    pub const fn new(bytes: u64) -> Self {
        Self(bytes)
    }

    /// Returns the number of bytes.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the number of bytes as a `usize`, saturating if it does not fit.
    pub fn as_len(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return f.write_str("0B");
        }
        let (unit, size) =
            UNITS.iter().find(|(_, size)| self.0.is_multiple_of(*size)).copied().unwrap_or(("B", 1));
        write!(f, "{}{unit}", self.0 / size)
    }
}

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = parse(text, |unit| {
            let mut known = UNITS.iter().chain(&DECIMAL_UNITS);
            known.find(|(name, _)| name.eq_ignore_ascii_case(unit)).map(|(_, size)| *size)
        });
        bytes.map(Self).ok_or_else(|| format!("{text:?} is not a size; allowed: {}", Self::ALLOWED))
    }
}

impl<'de> Deserialize<'de> for ByteSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for ByteSize {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_printed_is_read_back() {
        for text in ["0B", "512B", "64KiB", "1536KiB", "64MiB", "1GiB"] {
            assert_eq!(text.parse::<ByteSize>().expect(text).to_string(), text);
        }
        assert_eq!(ByteSize::new(2048).to_string(), "2KiB");
    }

    #[test]
    fn ordinary_spellings_mean_what_they_say() {
        for (text, same) in
            [("1 GB", "1000000000B"), ("1.5 GiB", "1536MiB"), ("2mb", "2000000B"), ("64 kib", "64KiB")]
        {
            assert_eq!(text.parse::<ByteSize>().expect(text).to_string(), same);
        }
    }

    #[test]
    fn what_has_no_unit_or_no_one_meaning_is_refused_with_the_units() {
        for text in ["64M", "64", "MiB", "0.3B", "18446744073709551615GiB"] {
            let error = text.parse::<ByteSize>().expect_err(text);
            assert!(error.contains("B, KiB, MiB, GiB"), "{error}");
        }
    }
}
