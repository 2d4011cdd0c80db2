//! [`Cursor`]: a position from which to resume reading a log.

use std::fmt;
use std::str::FromStr;

use crate::error::{Error, ErrorKind};
use crate::id::{Incarnation, Lsn};

/// The position of the next record to read in one incarnation of a log.
///
/// A cursor converts to and from text, so you can store it. Treat that text as opaque.
///
/// # Examples
///
/// ```
/// # use tidewire_core_feed::feed::Cursor;
/// # use tidewire_core_log::id::{Incarnation, Lsn};
/// let cursor = Cursor { incarnation: Incarnation::new(7), lsn: Lsn::new(42) };
/// let saved = cursor.to_string();
/// assert_eq!(saved.parse::<Cursor>().unwrap(), cursor);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// The incarnation of the log. Cursors of different incarnations cannot be compared.
    pub incarnation: Incarnation,
    /// The position of the next record.
    pub lsn: Lsn,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c1-{:016x}-{:x}", self.incarnation.get(), self.lsn.get())
    }
}

tidewire_core_log::serde_as_text!(Cursor);

impl FromStr for Cursor {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parsed = text.strip_prefix("c1-").and_then(|rest| rest.split_once('-')).and_then(|(log, lsn)| {
            let log = u64::from_str_radix(log, 16).ok()?;
            let lsn = u64::from_str_radix(lsn, 16).ok()?;
            Some(Self { incarnation: Incarnation::new(log), lsn: Lsn::new(lsn) })
        });
        parsed.ok_or_else(|| {
            Error::new(
                ErrorKind::Invalid,
                format!(
                    "{text:?} is not a cursor; use one from a change, or start from 'now' or 'beginning'"
                ),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_being_text() {
        let cursor = Cursor { incarnation: Incarnation::new(0xfeed), lsn: Lsn::new(12_345) };
        assert_eq!(cursor.to_string().parse::<Cursor>().expect("parses"), cursor);
        for bad in ["", "c1", "c1-x-1", "c2-1-1", "c1-1"] {
            assert!(bad.parse::<Cursor>().is_err(), "{bad}");
        }
    }
}
