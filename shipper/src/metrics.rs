//! [`ShipperMetrics`]: the metrics of the sending side. A site has one set, shared by all its shippers.

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::metrics::Metrics;

tidewire_core::metrics! {
    /// The series of one tree and peer.
    pub(crate) struct PeerMetrics by [tree, peer] {
        /// Records sent to a peer, including resends.
        records: Counter = "tidewire_shipped_records",
        /// Bytes of blocks sent to a peer before compression, including resends.
        bytes: Counter = "tidewire_shipped_bytes",
        /// Records that a peer has not acknowledged yet. For a sink, its destination takes the place of the peer, also
        /// in the other lag metrics.
        lag_entries: Gauge = "tidewire_lag_entries",
        /// Bytes of log that a peer has not acknowledged yet. It includes interleaved records from other origins, and
        /// up to 64 KiB before the first unacknowledged record.
        lag_bytes: Gauge = "tidewire_lag_bytes",
        /// Age of the oldest record that a peer has not acknowledged yet.
        lag_seconds: Gauge = "tidewire_lag_seconds",
        /// Origins that should be forwarded to a peer but cannot be; the status gives the reason.
        left_out: Gauge = "tidewire_origins_left_out",
        /// Records that were not sent to a peer because it does not hold their keys; they still count as delivered.
        uninteresting: Counter = "tidewire_interest_left_out_records",
        /// Bytes of blocks sent to a peer, after the compression of pages. Small pages, which the transport compresses
        /// together, count in full.
        sent: Counter = "tidewire_wire_bytes",
        /// 1 while the receiving end of a link requests a pause; the status gives the reason.
        paused: Gauge = "tidewire_link_paused" with direction = "send",
        /// Bytes of snapshots sent to a peer, including resends.
        seed_bytes: Counter = "tidewire_seed_sent_bytes",
        /// Times that an interrupted snapshot for a peer was resumed.
        seeds_resumed: Counter = "tidewire_seeds_resumed",
        /// 1 while pages for a peer are delayed by its rate limit. Seeds count too.
        limited: Gauge = "tidewire_rate_limited",
    }
}

/// The metric families of the sending side. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ShipperMetrics(Metrics);

impl ShipperMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// Removes the gauges of a peer that is no longer shipped to. Its counters remain.
    pub fn forget(&self, tree: &TreeName, peer: &ClusterId) {
        PeerMetrics::GROUP.remove_gauges(&self.0, [tree.as_str(), peer.as_str()]);
    }

    /// The series of a peer in a tree, at zero if they are new.
    pub(crate) fn peer(&self, tree: &TreeName, peer: &ClusterId) -> PeerMetrics {
        PeerMetrics::new(&self.0, [tree.as_str(), peer.as_str()])
    }
}
