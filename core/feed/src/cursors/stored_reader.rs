//! [`StoredReader`]: the stored state of a named reader.

use std::time::Duration;

use crate::feed::Cursor;

const VERSION: &str = "1";
/// Joins a position and a key prefix. Release 0.3, which has no prefixes, loads such a reader but refuses to resume it.
const PREFIX_SEPARATOR: &str = "-prefix=";

/// The state of a named reader, stored as text: the format version, the TTL and the idle time in milliseconds, and the
/// position as clients see it. The position is empty before the first acknowledgement, and `over` after expiry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredReader {
    /// How long the reader may be idle before it expires.
    pub(super) ttl: Duration,
    /// The idle time when the state was stored.
    pub(super) silent: Duration,
    /// The position to resume from, or `None` to start at the beginning.
    pub(super) position: Option<String>,
    /// The prefix of the keys that the reader receives, as escaped ASCII. It is stored only with a position.
    pub(super) key_prefix: String,
    /// Whether the reader has expired.
    pub(super) is_over: bool,
}

impl StoredReader {
    /// Extracts the cursor from the position. Every position format starts with the fields of a cursor.
    pub(super) fn cursor(&self) -> Option<Cursor> {
        let mut parts = self.position.as_deref()?.split('-').skip(1);
        format!("c1-{}-{}", parts.next()?, parts.next()?).parse().ok()
    }

    pub(super) fn encode(&self) -> String {
        let place = if self.is_over { "over" } else { self.position.as_deref().unwrap_or_default() };
        let mut text = format!("{VERSION} {} {} {place}", self.ttl.as_millis(), self.silent.as_millis());
        if self.position.is_some() && !self.key_prefix.is_empty() {
            text.push_str(PREFIX_SEPARATOR);
            text.push_str(&self.key_prefix);
        }
        text
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(bytes).ok()?.splitn(4, ' ');
        let version = parts.next();
        let mut millis = || parts.next()?.parse().ok().map(Duration::from_millis);
        let (ttl, silent) = (millis()?, millis()?);
        let rest = parts.next()?;
        let (place, key_prefix) = rest.split_once(PREFIX_SEPARATOR).unwrap_or((rest, ""));
        let position = Some(place).filter(|place| !matches!(*place, "" | "over")).map(str::to_owned);
        (version == Some(VERSION)).then_some(Self {
            ttl,
            silent,
            position,
            key_prefix: key_prefix.to_owned(),
            is_over: place == "over",
        })
    }
}
