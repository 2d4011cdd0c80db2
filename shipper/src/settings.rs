//! [`Settings`]: the limits and timeouts of a shipper.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tidewire_core::latest::Latest;
use tidewire_core::record::Interest;
use tidewire_core::sink::PumpSettings;
use tidewire_core::transport::CertificateNames;

use crate::compression::Compression;
use crate::rate::RateLimit;

/// The limits and timeouts of a shipper. The defaults suit anything from a local network to an intercontinental link.
/// Each timeout is extended for the [round trip](tidewire_core::transport::Transport::round_trip) of the transport.
///
/// # Examples
///
/// ```
/// # use tidewire_shipper::{Compression, Settings};
/// // A larger window and permanent compression for a link with a long round trip.
/// let settings = Settings { window_bytes: 32 << 20, compression: Compression::Zstd, ..Settings::default() };
/// assert_eq!(settings.page_bytes, 1 << 20);
/// ```
#[derive(Clone, Debug)]
pub struct Settings {
    /// The maximum number of unacknowledged bytes of blocks, if the peer's credit allows that many. This limits the
    /// throughput to one window per round trip. A slow line has fewer bytes in flight. Defaults to 8 MiB.
    pub window_bytes: u64,
    /// The size in bytes at which a page is full. A larger group is sent as its own page. A slow line gets smaller
    /// pages. Defaults to 1 MiB.
    pub page_bytes: u64,
    /// The size in bytes below which a page counts as small. Defaults to 256 KiB.
    pub small_page_bytes: u64,
    /// The number of small pages that may be in flight. Below this number, new records are sent immediately. At this
    /// number, the next page keeps filling until an acknowledgement arrives, but at most for 5 ms. That limit does not
    /// apply to a mailbox, or to a peer that holds back pages. Defaults to 2.
    pub small_pages: usize,
    /// How long to wait for the reply to the Hello. Defaults to 5 s.
    pub welcome_timeout: Duration,
    /// How long unacknowledged data may make no progress before the shipper is reported as waiting. A line on which
    /// receipts take longer gets more time. Defaults to 10 s.
    pub ack_timeout: Duration,
    /// How long to wait for any acknowledgement while pages are in flight before closing the link. Defaults to 30 s.
    pub silence_timeout: Duration,
    /// When to compress pages. Defaults to [`Compression::Auto`].
    pub compression: Compression,
    /// The rate limit, shared by all links to the peer. Defaults to no limit.
    pub rate: Option<RateLimit>,
    /// The interval between latency probes, which are heartbeats whose delay the peer measures. Defaults to no probes.
    pub canary: Option<Duration>,
    /// The names that identify the peer's certificate. Defaults to [the peer's own name or the host of its
    /// URL](CertificateNames::of).
    pub certificate: Option<Arc<Latest<CertificateNames>>>,
    /// The keys that the peer may receive. A peer with a wider interest is sent nothing. Defaults to all keys.
    pub readable: Interest,
    /// Signalled whenever the peer refuses the link because it has sealed or retired this site, or has another history
    /// of its log.
    pub sealed: Option<Arc<Latest<()>>>,
    /// Set when the peer refuses the link because it has paused this site, and cleared when it accepts a link.
    pub paused: Option<Arc<AtomicBool>>,
    /// The settings of the pump that drives the shipper. By default, an error that needs a change to the settings or to
    /// the peer is retried every 30 s.
    pub pump: PumpSettings,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            window_bytes: 8 * 1024 * 1024,
            page_bytes: 1024 * 1024,
            small_page_bytes: 256 * 1024,
            small_pages: 2,
            welcome_timeout: Duration::from_secs(5),
            ack_timeout: Duration::from_secs(10),
            silence_timeout: Duration::from_secs(30),
            compression: Compression::default(),
            rate: None,
            canary: None,
            certificate: None,
            readable: Interest::all(),
            sealed: None,
            paused: None,
            pump: PumpSettings { halted_retry: Some(Duration::from_secs(30)), ..PumpSettings::default() },
        }
    }
}
