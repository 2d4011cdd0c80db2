//! [`Settings`]: the limits of a tree's applier, and the fixed timeouts of incoming links.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::Limits;

/// A link that has not said Hello by then is closed.
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Links that may be open without having said Hello; further ones wait to be accepted.
pub(crate) const MAX_STRANGERS: usize = 64;
/// The time limit for sending the final frames of a link, and then for the peer to close it.
pub(crate) const FAREWELL: Duration = Duration::from_secs(1);
/// First and longest wait before groups are offered again to a log that failed.
pub(crate) const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A call of the tree that takes longer shows as a busy log, and peers are asked to pause until it is answered.
pub(crate) const BUSY: Duration = Duration::from_secs(1);
/// The interval at which acknowledgements are repeated as keep-alives while a peer has unapplied records.
pub(crate) const REPEAT_ACK: Duration = Duration::from_secs(10);
/// How often the applier checks its waiting groups, its gaps and its requests to relays while no frame arrives.
pub(crate) const RECHECK: Duration = Duration::from_secs(1);
/// The maximum number of pages and heartbeats in the inbox, in addition to the limit in bytes.
pub(crate) const INBOX: usize = 256;
/// The memory overhead of a block.
pub(crate) const BLOCK_OVERHEAD: u64 = 256;

/// The limits and timeouts of one tree's [`Applier`](crate::Applier).
///
/// Later versions may add fields, so create it with `..Default::default()`.
///
/// # Examples
///
/// ```
/// # use tidewire_applier::Settings;
/// let settings = Settings { buffer_bytes: 64 << 20, ..Settings::default() };
/// assert!(settings.validate().is_ok());
///
/// // The buffer must be at least as large as the initial credit.
/// let settings = Settings { buffer_bytes: 1024, ..Settings::default() };
/// assert!(settings.validate().is_err());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The maximum number of bytes, across all peers, that may be queued or waiting for dependencies.
    ///
    /// At the limit, a peer gets no credit and its link is not read. A session with no buffered bytes may still send
    /// one page, so that peers whose writes depend on each other cannot deadlock.
    pub buffer_bytes: u64,
    /// The maximum number of bytes that a new link may send before its first acknowledgement.
    pub initial_credit_bytes: u64,
    /// The maximum number of bytes submitted to the tree in one call, unless a single group is larger.
    pub apply_bytes: u64,
    /// The maximum size of a page. Larger pages are refused, so this must be at least the size of the largest group
    /// that a peer can commit.
    pub max_page_bytes: usize,
    /// The maximum size of a record, which is the tree's own limit. Larger records are not applied.
    pub max_record_bytes: usize,
    /// How long another site's writes may be missing before they are requested from peers that forward on demand. Zero
    /// disables these requests.
    pub relay_after: Duration,
    /// How long a group waits for its dependencies, or `None` to wait indefinitely.
    ///
    /// After this time the group is applied anyway, which gives up causal order for that group only.
    pub apply_after: Option<Duration>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            buffer_bytes: 16 * 1024 * 1024,
            initial_credit_bytes: 8 * 1024 * 1024,
            apply_bytes: 4 * 1024 * 1024,
            max_page_bytes: 32 * 1024 * 1024,
            max_record_bytes: Limits::default().max_record_bytes,
            relay_after: Limits::default().relay_after,
            apply_after: None,
        }
    }
}

impl Settings {
    /// Checks that the settings are consistent with each other, and returns them.
    ///
    /// # Errors
    /// Returns `Invalid` with a message that names the violated rule.
    pub fn validate(self) -> Result<Self, Error> {
        let rules = [
            (self.buffer_bytes > 0, "buffer_bytes must be above 0"),
            (self.apply_bytes > 0, "apply_bytes must be above 0"),
            (
                self.apply_after != Some(Duration::ZERO),
                "apply_after must be above 0; omit it to wait indefinitely",
            ),
            (
                self.initial_credit_bytes <= self.buffer_bytes,
                "initial_credit_bytes must not exceed buffer_bytes",
            ),
            (
                self.max_record_bytes <= self.max_page_bytes,
                "max_page_bytes must be at least max_record_bytes",
            ),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            None => Ok(self),
            Some((_, rule)) => Err(Error::new(ErrorKind::Invalid, *rule)),
        }
    }
}
