//! [`ApplierMetrics`]: the metrics of the receiving side. A site has one set, shared by all its trees.

use std::collections::BTreeMap;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use tidewire_core::causal::VersionVector;
use tidewire_core::id::{ClusterId, Hlc, OriginTag, TreeName};
use tidewire_core::metrics::{Labels, Metrics};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Imported, TreeIdentity};

use crate::admission::batch::Counts;
use crate::admission::gate::Waiting;
use crate::observe::status::ReceiveStatus;

/// The metric families of the receiving side. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ApplierMetrics {
    applied: Family<Labels, Counter>,
    left_out: Family<Labels, Counter>,
    own_origin: Family<Labels, Counter>,
    duplicates: Family<Labels, Counter>,
    gaps: Family<Labels, Counter>,
    two_copies: Family<Labels, Counter>,
    held: Family<Labels, Gauge>,
    dead_letters: Family<Labels, Gauge>,
    gave_up: Family<Labels, Counter>,
    frontier: Family<Labels, Gauge>,
    seeds: Family<Labels, Counter>,
    seed_rows: Family<Labels, Counter>,
    seed_bytes: Family<Labels, Counter>,
    staged_bytes: Family<Labels, Gauge>,
    end_to_end: Family<Labels, Histogram, fn() -> Histogram>,
    refused: Family<Labels, Counter>,
    paused: Family<Labels, Gauge>,
    lag_entries: Family<Labels, Gauge>,
    lag_bytes: Family<Labels, Gauge>,
    lag_seconds: Family<Labels, Gauge>,
}

/// The series of one peer in one tree.
#[derive(Clone, Debug)]
pub(crate) struct PeerMetrics {
    /// Links and pages refused.
    refused: Counter,
    /// 1 while the peer is asked to pause.
    paused: Gauge,
    lag_entries: Gauge,
    lag_bytes: Gauge,
    lag_seconds: Gauge,
}

impl PeerMetrics {
    /// A link or a page was refused.
    pub(crate) fn refuse(&self) {
        self.refused.inc();
    }

    /// Shows a status.
    pub(crate) fn show(&self, status: &ReceiveStatus) {
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.paused.set(i64::from(status.paused));
        self.lag_entries.set(gauge(status.lag.entries));
        self.lag_bytes.set(gauge(status.lag.bytes));
        self.lag_seconds.set(status.lag.seconds as i64);
    }
}

/// The series of one origin in one tree.
#[derive(Clone, Debug)]
pub(crate) struct OriginMetrics {
    /// Records written back, each dot once.
    pub(crate) applied: Counter,
    /// Records that peers left out because their keys are not held here.
    left_out: Counter,
    /// Pages refused because they contained this site's own records.
    pub(crate) own_origin: Counter,
    /// Records that came again.
    pub(crate) duplicates: Counter,
    /// Pages and heartbeats refused because something before them is missing.
    pub(crate) gaps: Counter,
    /// Hellos refused because two processes use the same site ID.
    pub(crate) two_copies: Counter,
    /// Bytes that wait for dependencies.
    pub(crate) held: Gauge,
    /// Records that can never be applied, parked.
    pub(crate) dead_letters: Gauge,
    /// Records applied without their dependencies.
    pub(crate) gave_up: Counter,
    frontier: Gauge,
    end_to_end: Histogram,
}

/// Records the latency of writes that are visible now, by the wall clock here. A clock that is behind an origin's shows
/// 0.
pub(crate) fn took(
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
    /// Registers the metric families. Call this once per registry.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            // Counter by tree, origin.
            applied: metrics.counters(
                "tidewire_applied_records",
                "Records from other sites that were applied, excluding duplicates",
            ),
            // Counter by tree, origin.
            left_out: metrics.counters(
                "tidewire_interest_covered_records",
                "Records from other sites that peers filtered out because this site does not hold their keys",
            ),
            // Counter by tree, origin. Above 0, two sites share an ID.
            own_origin: metrics.counters(
                "tidewire_own_origin_refused",
                "Pages refused because they contained this site's own records",
            ),
            // Counter by tree, origin. Some are normal after a reconnect and with relays.
            duplicates: metrics.counters("tidewire_duplicate_records", "Duplicate records that were dropped"),
            // Counter by tree, origin.
            gaps: metrics
                .counters("tidewire_gap_refused", "Pages refused because earlier records are missing"),
            // Counter by tree, origin. It should stay at 0.
            two_copies: metrics.counters(
                "tidewire_two_copies_refused",
                "Links refused because two processes use the same site ID",
            ),
            // Gauge by tree, origin. This includes those that wait for the other trees of their batch.
            held: metrics
                .gauges("tidewire_held_bytes", "Received bytes that are waiting for writes from other sites"),
            // Counter by tree, origin. The cause is `on_stall = "apply_after"`. Parts of batches that were applied
            // alone count too. See docs/data/transactions.md#on-other-sites.
            gave_up: metrics.counters(
                "tidewire_applied_without_dependencies",
                "Records that were applied without their dependencies after waiting too long",
            ),
            // Gauge by tree, and sink or origin. With the label `sink`, these are the records that its destination
            // refuses. See docs/operate/recovery.md#dead-letters.
            dead_letters: metrics
                .gauges("tidewire_dead_letters", "Records that can never be applied, parked as dead letters"),
            // Gauge by tree, origin.
            frontier: metrics.gauges(
                "tidewire_frontier_hlc_ms",
                "Time in milliseconds up to which all writes of an origin are applied",
            ),
            // Counter by tree.
            seeds: metrics.counters("tidewire_reseeds", "Snapshots of peers that were imported"),
            // Counter by tree.
            seed_rows: metrics.counters("tidewire_reseed_rows", "Rows of the imported snapshots"),
            // Counter by tree.
            seed_bytes: metrics.counters("tidewire_reseed_bytes", "Bytes of the imported snapshots"),
            // Gauge by tree. See docs/operate/recovery.md#interrupted-seeds.
            staged_bytes: metrics.gauges(
                "tidewire_seed_staged_bytes",
                "Bytes received of a snapshot that is being transferred or is waiting to resume",
            ),
            // Histogram by tree, origin. There is one sample per group.
            end_to_end: metrics.seconds(
                "tidewire_end_to_end_seconds",
                "Time from a write at its origin until it is visible on this site, by each site's own clock",
            ),
            // Counter by tree, peer. The status shows the reason.
            refused: metrics.counters("tidewire_refused", "Links and pages of a peer that were refused"),
            // Gauge by tree, peer, direction. Reported at both ends.
            paused: metrics.gauges(
                "tidewire_link_paused",
                "1 while the receiving end of a link requests a pause; the status gives the reason",
            ),
            // Gauge by tree, peer.
            lag_entries: metrics.gauges(
                "tidewire_receive_lag_entries",
                "Records that a peer is known to have but that are not applied yet",
            ),
            // Gauge by tree, peer.
            lag_bytes: metrics.gauges(
                "tidewire_receive_lag_bytes",
                "Bytes that a peer is known to have but that are not applied yet",
            ),
            // Gauge by tree, peer. It is the age of the oldest missing record, as the peer reports it. If the peer has
            // reported none, it is the time since this site was last caught up with it.
            lag_seconds: metrics.gauges(
                "tidewire_receive_lag_seconds",
                "How far this site is behind a peer in time; 0 while it is caught up",
            ),
        }
    }

    /// The series of the seeds of a tree, at zero if they are new.
    pub(crate) fn show_seeds(&self, tree: &TreeName) {
        self.seeded_by(tree, 0, 0, 0);
        self.show_staged(tree, 0);
    }

    /// Shows how much of a seed a tree has received.
    pub(crate) fn show_staged(&self, tree: &TreeName, bytes: u64) {
        let labels: Labels = vec![("tree", tree.to_string())];
        self.staged_bytes.get_or_create(&labels).set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Counts an imported seed.
    pub(crate) fn seeded(&self, tree: &TreeName, imported: &Imported) {
        self.seeded_by(tree, 1, imported.rows, imported.bytes);
    }

    fn seeded_by(&self, tree: &TreeName, seeds: u64, rows: u64, bytes: u64) {
        let labels: Labels = vec![("tree", tree.to_string())];
        self.seeds.get_or_create(&labels).inc_by(seeds);
        self.seed_rows.get_or_create(&labels).inc_by(rows);
        self.seed_bytes.get_or_create(&labels).inc_by(bytes);
    }

    /// The series of an origin in a tree, at zero if they are new.
    pub(crate) fn origin(&self, tree: &TreeName, origin: &ClusterId) -> OriginMetrics {
        let labels: Labels = vec![("tree", tree.to_string()), ("origin", origin.to_string())];
        OriginMetrics {
            applied: self.applied.get_or_create(&labels).clone(),
            left_out: self.left_out.get_or_create(&labels).clone(),
            own_origin: self.own_origin.get_or_create(&labels).clone(),
            duplicates: self.duplicates.get_or_create(&labels).clone(),
            gaps: self.gaps.get_or_create(&labels).clone(),
            two_copies: self.two_copies.get_or_create(&labels).clone(),
            held: self.held.get_or_create(&labels).clone(),
            gave_up: self.gave_up.get_or_create(&labels).clone(),
            dead_letters: self.dead_letters.get_or_create(&labels).clone(),
            frontier: self.frontier.get_or_create(&labels).clone(),
            end_to_end: self.end_to_end.get_or_create(&labels).clone(),
        }
    }

    /// Removes the gauges of a peer that is not let in any more; its counters stay.
    pub(crate) fn forget(&self, tree: &TreeName, peer: &ClusterId) {
        let labels: Labels = vec![("tree", tree.to_string()), ("peer", peer.to_string())];
        let mut directed = labels.clone();
        directed.push(("direction", "receive".to_owned()));
        self.paused.remove(&directed);
        for gauges in [&self.lag_entries, &self.lag_bytes, &self.lag_seconds] {
            gauges.remove(&labels);
        }
    }

    /// The series of a peer in a tree, at zero if they are new.
    pub(crate) fn peer(&self, tree: &TreeName, peer: &ClusterId) -> PeerMetrics {
        let labels: Labels = vec![("tree", tree.to_string()), ("peer", peer.to_string())];
        let mut directed = labels.clone();
        directed.push(("direction", "receive".to_owned()));
        PeerMetrics {
            refused: self.refused.get_or_create(&labels).clone(),
            paused: self.paused.get_or_create(&directed).clone(),
            lag_entries: self.lag_entries.get_or_create(&labels).clone(),
            lag_bytes: self.lag_bytes.get_or_create(&labels).clone(),
            lag_seconds: self.lag_seconds.get_or_create(&labels).clone(),
        }
    }

    /// The frontier of an origin in a tree, this cluster included.
    pub(crate) fn frontier(&self, tree: &TreeName, origin: &ClusterId) -> Gauge {
        let labels: Labels = vec![("tree", tree.to_string()), ("origin", origin.to_string())];
        self.frontier.get_or_create(&labels).clone()
    }
}

/// The series of the origins that are known, with their names.
pub(crate) type Origins = SmallMap<OriginTag, (ClusterId, OriginMetrics)>;

impl ApplierMetrics {
    /// Updates the gauges of each origin: its waiting records, and how far it is applied.
    pub(crate) fn show(
        &self,
        identity: &TreeIdentity,
        origins: &Origins,
        waiting: &[Waiting],
        frontier: &VersionVector,
    ) {
        let held = |origin| waiting.iter().find(|held| held.origin == origin).map_or(0, |held| held.bytes);
        for (origin, (_, series)) in origins {
            series.held.set(gauge(held(*origin)));
            series.frontier.set(gauge(frontier.get(*origin).millis()));
        }
        let own = gauge(frontier.get(identity.origin()).millis());
        self.frontier(&identity.tree, &identity.cluster).set(own);
    }
}

/// Updates the number of dead letters of each origin.
pub(crate) fn show_dead_letters(origins: &Origins, counts: &BTreeMap<OriginTag, u64>) {
    for (origin, (_, series)) in origins {
        series.dead_letters.set(gauge(counts.get(origin).copied().unwrap_or(0)));
    }
}

fn gauge(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
