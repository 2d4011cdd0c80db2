//! [`StoredReader`]: what is stored of a named reader beside its position in the log.

use std::time::Duration;

use crate::feed::Cursor;

const VERSION: &str = "1";

/// What is stored of a named reader, as text: version, milliseconds to live, milliseconds of silence, then where it goes on,
/// as it is told to clients; nothing there while it has acknowledged nothing, and `over` once its time to live has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredReader {
    /// For how long of silence the log is kept for it.
    pub(super) ttl: Duration,
    /// For how long it has been silent, as far as that is stored.
    pub(super) silent: Duration,
    /// Where it goes on; None: at the beginning.
    pub(super) position: Option<String>,
    /// Its time to live is over.
    pub(super) is_over: bool,
}

impl StoredReader {
    /// The place in the log that its position names: every form of a position begins as a cursor does.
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
