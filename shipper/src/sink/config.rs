//! [`ShipperConfig`]: the settings and dependencies of a shipper.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::WallClock;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::sink::RetrySignal;
use tidewire_core::transport::{DialTarget, Transport, extend_timeout};

use crate::forward::Forward;
use crate::metrics::ShipperMetrics;
use crate::settings::Settings;

/// A callback that retains the log from a position onward. It is called before reading and must take effect at once.
pub type Hold = Arc<dyn Fn(Cursor) + Send + Sync>;

/// The configuration and dependencies of a shipper. See the [crate documentation](crate) for an example.
#[derive(Clone)]
pub struct ShipperConfig {
    /// The peer to ship to.
    pub peer: DialTarget,
    /// Whether to act as a relay and also send the writes of other sites. The peer's own writes are never sent.
    pub forward: Forward,
    /// Retains the log for the peer. Called with the position where shipping resumes, even if the peer had acknowledged
    /// more before, and with the position where a snapshot for the peer begins.
    pub hold: Hold,
    /// The ID of this run of the process.
    pub boot: BootId,
    /// Returns all sites whose writes the log may contain. Called on each connect.
    pub known_clusters: Arc<dyn Fn() -> Vec<ClusterId> + Send + Sync>,
    /// The transport that connects to the peer.
    pub transport: Arc<dyn Transport>,
    /// The limits and timeouts.
    pub settings: Settings,
    /// The local wall clock, used to compute the lag in seconds.
    pub wall: Arc<dyn WallClock>,
    /// The metrics to update.
    pub metrics: ShipperMetrics,
    /// Signalled when this peer is reached. The shipper also retries early when another peer is reached.
    pub news: RetrySignal,
}

impl ShipperConfig {
    /// Returns `timeout`, extended for the round trip of the transport.
    pub(crate) fn extended(&self, timeout: Duration) -> Duration {
        extend_timeout(timeout, self.transport.round_trip())
    }

    /// Extends the timeouts in the settings for the round trip of the transport.
    pub(crate) fn with_extended_timeouts(mut self) -> Self {
        self.settings.welcome_timeout = self.extended(self.settings.welcome_timeout);
        self.settings.ack_timeout = self.extended(self.settings.ack_timeout);
        self.settings.silence_timeout = self.extended(self.settings.silence_timeout);
        self
    }
}
