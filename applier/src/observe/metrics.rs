//! [`ApplierMetrics`]: the metrics of the receiving side. A site has one set, shared by all its trees.

use std::collections::BTreeMap;

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{ClusterId, Hlc, OriginTag, TreeName};
use tidewire_core::metrics::Metrics;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Imported;

use crate::admission::batch::Counts;
use crate::admission::gate::Waiting;
use crate::observe::status::ReceiveStatus;

tidewire_core::metrics! {
    /// The series of one tree.
    pub(crate) struct TreeSeries by [tree] {
        /// Snapshots of peers that were imported.
        seeds: Counter = "tidewire_reseeds",
        /// Rows of the imported snapshots.
        seed_rows: Counter = "tidewire_reseed_rows",
        /// Bytes of the imported snapshots.
        seed_bytes: Counter = "tidewire_reseed_bytes",
        /// Bytes received of a snapshot that is being transferred or is waiting to resume. See
        /// docs/operate/peers.md#interrupted-seeds.
        staged_bytes: Gauge = "tidewire_seed_staged_bytes",
        /// Time in milliseconds up to which all writes of an origin are applied.
        frontier: Gauge = "tidewire_frontier_hlc_ms" by origin,
    }

    /// The series of one peer in one tree.
    pub(crate) struct PeerMetrics by [tree, peer] {
        /// Links and pages of a peer that were refused. The status shows the reason.
        refused: Counter = "tidewire_refused",
        /// 1 while the receiving end of a link requests a pause; the status gives the reason. Reported at both ends.
        paused: Gauge = "tidewire_link_paused" with direction = "receive",
        /// Records that a peer is known to have but that are not applied yet.
        lag_entries: Gauge = "tidewire_receive_lag_entries",
        /// Bytes that a peer is known to have but that are not applied yet.
        lag_bytes: Gauge = "tidewire_receive_lag_bytes",
        /// How far this site is behind a peer in time; 0 while it is caught up. It is the age of the oldest missing
        /// record, as the peer reports it. If the peer has reported none, it is the time since this site was last
        /// caught up with it.
        lag_seconds: Gauge = "tidewire_receive_lag_seconds",
    }

    /// The series of one origin in one tree.
    pub(crate) struct OriginMetrics by [tree, origin] {
        /// Records from other sites that were applied, excluding duplicates.
        applied: Counter = "tidewire_applied_records",
        /// Records from other sites that peers filtered out because this site does not hold their keys.
        left_out: Counter = "tidewire_interest_covered_records",
        /// Pages refused because they contained this site's own records. Above 0, two sites share an ID.
        own_origin: Counter = "tidewire_own_origin_refused",
        /// Duplicate records that were dropped. Some are normal after a reconnect and with relays.
        duplicates: Counter = "tidewire_duplicate_records",
        /// Pages refused because earlier records are missing.
        gaps: Counter = "tidewire_gap_refused",
        /// Links refused because two processes use the same site ID. It should stay at 0.
        two_copies: Counter = "tidewire_two_copies_refused",
        /// Received bytes that are waiting for writes from other sites. This includes those that wait for the other
        /// trees of their batch.
        held: Gauge = "tidewire_held_bytes",
        /// Records that were applied without their dependencies after waiting too long. The cause is `on_stall =
        /// "apply_after"`. Parts of batches that were applied alone count too. See
        /// docs/data/transactions.md#on-other-sites.
        gave_up: Counter = "tidewire_applied_without_dependencies",
        /// Records that can never be applied, parked as dead letters. With the label `sink`, these are the records that
        /// its destination refuses. See docs/operate/runbook.md#dead-letters.
        dead_letters: Gauge = "tidewire_dead_letters",
        /// Time in milliseconds up to which all writes of an origin are applied.
        frontier: Gauge = "tidewire_frontier_hlc_ms",
        /// Time from a write at its origin until it is visible on this site, by each site's own clock. There is one
        /// sample per group.
        end_to_end: Histogram = "tidewire_end_to_end_seconds",
    }
}

/// The metric families of the receiving side. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ApplierMetrics(Metrics);

impl PeerMetrics {
    /// Shows a status.
    pub(crate) fn show(&self, status: &ReceiveStatus) {
        self.paused.set(status.paused);
        self.lag_entries.set(status.lag.entries);
        self.lag_bytes.set(status.lag.bytes);
        self.lag_seconds.set(status.lag.seconds as i64);
    }
}

/// Records the latency of writes that are visible now, by the wall clock here. A clock that is behind an origin's shows
/// 0.
pub(crate) fn observe_latencies(
    origins: &SmallMap<OriginTag, (ClusterId, OriginMetrics)>,
    wall: Option<u64>,
    written: impl IntoIterator<Item = (OriginTag, Hlc)>,
) {
    let Some(wall) = wall else { return };
    for (origin, written) in written {
        if let Some((_, metrics)) = origins.get(&origin) {
            metrics.end_to_end.observe(wall.saturating_sub(written.millis()) as f64 / 1_000.0);
        }
    }
}

/// Counts the records of an applied batch.
pub(crate) fn applied(origins: &Origins, counts: &SmallMap<OriginTag, Counts>) {
    for (origin, Counts { records, left_out }) in counts {
        if let Some((_, metrics)) = origins.get(origin) {
            metrics.applied.inc_by(*records);
            metrics.left_out.inc_by(*left_out);
        }
    }
}

impl ApplierMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// The series of a tree, at zero if they are new.
    pub(crate) fn tree(&self, tree: &TreeName) -> TreeSeries {
        TreeSeries::new(&self.0, [tree.as_str()])
    }

    /// Counts an imported seed.
    pub(crate) fn seeded(&self, tree: &TreeName, imported: &Imported) {
        let series = self.tree(tree);
        series.seeds.inc();
        series.seed_rows.inc_by(imported.rows);
        series.seed_bytes.inc_by(imported.bytes);
    }

    /// The series of an origin in a tree, at zero if they are new.
    pub(crate) fn origin(&self, tree: &TreeName, origin: &ClusterId) -> OriginMetrics {
        OriginMetrics::new(&self.0, [tree.as_str(), origin.as_str()])
    }

    /// Removes the gauges of a peer that is not let in any more; its counters stay.
    pub(crate) fn forget(&self, tree: &TreeName, peer: &ClusterId) {
        PeerMetrics::GROUP.remove_gauges(&self.0, [tree.as_str(), peer.as_str()]);
    }

    /// The series of a peer in a tree, at zero if they are new.
    pub(crate) fn peer(&self, tree: &TreeName, peer: &ClusterId) -> PeerMetrics {
        PeerMetrics::new(&self.0, [tree.as_str(), peer.as_str()])
    }
}

/// The series of the origins that are known, with their names.
pub(crate) type Origins = SmallMap<OriginTag, (ClusterId, OriginMetrics)>;

/// Updates the gauges of each origin: its waiting records, and how far it is applied.
pub(crate) fn show_origins(origins: &Origins, waiting: &[Waiting], frontier: &VersionVector) {
    let held_bytes = |origin| waiting.iter().find(|wait| wait.origin == origin).map_or(0, |wait| wait.bytes);
    for (origin, (_, series)) in origins {
        series.held.set(held_bytes(*origin));
        series.frontier.set(frontier.get(*origin).millis());
    }
}

/// Updates the number of dead letters of each origin.
pub(crate) fn show_dead_letters(origins: &Origins, counts: &BTreeMap<OriginTag, u64>) {
    for (origin, (_, series)) in origins {
        series.dead_letters.set(counts.get(origin).copied().unwrap_or(0));
    }
}
