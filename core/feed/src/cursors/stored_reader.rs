//! [`StoredReader`]: the stored state of a named reader.

use std::time::Duration;

use crate::feed::Cursor;

const VERSION: &str = "1";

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
        format!("{VERSION} {} {} {place}", self.ttl.as_millis(), self.silent.as_millis())
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(bytes).ok()?.splitn(4, ' ');
        let version = parts.next();
        let mut millis = || parts.next()?.parse().ok().map(Duration::from_millis);
        let (ttl, silent) = (millis()?, millis()?);
        let place = parts.next()?;
        let position = Some(place).filter(|place| !matches!(*place, "" | "over")).map(str::to_owned);
        (version == Some(VERSION)).then_some(Self { ttl, silent, position, is_over: place == "over" })
    }
}
