//! [`NodeGauges`]: the metrics of a node, which are updated from its status before each scrape.

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tidewire_core::metrics::{Labels, Metrics};
use tidewire_site::node::NodeView;
use tidewire_site::protocol::OwnerStats;

use super::report::PHASES;
use crate::status::{NodeRole, NodeStatus};

type Gauges = Family<Labels, Gauge>;

pub(super) struct NodeGauges {
    /// The site's id, by which alerts group its nodes.
    site_id: String,
    role: Gauges,
    epoch: Gauges,
    lease_age: Gauges,
    problems: Gauges,
    standbys: Gauges,
    missing_bytes: Gauges,
    journal_slots: Gauges,
    journal_bytes: Gauges,
    pending_bytes: Gauges,
    checkpoint_bytes: Gauges,
    checkpoint_failing: Gauges,
    takeover_phases: Gauges,
    takeovers: Family<Labels, Counter>,
    checkpoints: Family<Labels, Counter>,
    lost_objects: Family<Labels, Counter>,
    /// Keeps two scrapes from both raising a counter to the same total.
    updating: Mutex<()>,
}

impl NodeGauges {
    pub(super) fn new(site_id: &str, metrics: &Metrics) -> Self {
        Self {
            site_id: site_id.to_owned(),
            // Gauge by site_id, role. The roles are `owner`, `taking_over` and `standby`. `site_id` is `cluster.id`.
            role: metrics
                .gauges("tidewire_node_role", "1 for the role that the node has, and 0 for the others"),
            // Gauge. It rises with each takeover, by a random step, and with each move to another store.
            epoch: metrics.gauges("tidewire_node_epoch", "The number of the site's current ownership"),
            // Gauge. Each node reports what it has seen.
            lease_age: metrics.gauges(
                "tidewire_node_lease_age_milliseconds",
                "Time since the owner last renewed its lease",
            ),
            // Gauge. See docs/reference/monitoring.md#nodes-of-a-site.
            problems: metrics
                .gauges("tidewire_node_problems", "Health reasons about the node, its store or standbys"),
            // Gauge.
            standbys: metrics.gauges("tidewire_node_standbys", "Standbys that can take over from this owner"),
            // Gauge.
            missing_bytes: metrics
                .gauges("tidewire_node_missing_bytes", "Bytes of the checkpoint that this standby lacks"),
            // Gauge. A takeover has to replay them.
            journal_slots: metrics
                .gauges("tidewire_journal_slots", "Journal slots since the last checkpoint"),
            // Gauge. A takeover has to replay them.
            journal_bytes: metrics
                .gauges("tidewire_journal_bytes", "Journal bytes since the last checkpoint"),
            // Gauge.
            pending_bytes: metrics.gauges(
                "tidewire_journal_pending_bytes",
                "Bytes that are waiting to be stored in the journal",
            ),
            // Gauge.
            checkpoint_bytes: metrics.gauges("tidewire_checkpoint_bytes", "Size of the last checkpoint"),
            // Gauge.
            checkpoint_failing: metrics
                .gauges("tidewire_checkpoint_failing", "1 if the last attempt to store a checkpoint failed"),
            // Gauge by phase. The phases are `claim`, `download`, `replay`, `seal` and `open`.
            takeover_phases: metrics.gauges(
                "tidewire_takeover_phase_milliseconds",
                "Duration of a phase of the node's last takeover",
            ),
            // Counter.
            takeovers: metrics.counters("tidewire_takeovers", "Times that this node has taken the site over"),
            // Counter by outcome. The outcome is `stored` or `failed`.
            checkpoints: metrics.counters("tidewire_checkpoints", "Attempts to store a checkpoint"),
            // Counter. Any increase needs an explanation. See docs/operate/nodes.md#if-the-store-loses-data.
            lost_objects: metrics
                .counters("tidewire_store_lost_objects", "Objects that were missing or damaged in the store"),
            updating: Mutex::default(),
        }
    }

    /// Updates all metrics. `stats` is `None` unless the node owns the site.
    pub(super) fn show(
        &self,
        status: &NodeStatus,
        view: &NodeView,
        stats: Option<&OwnerStats>,
        lost_objects: u64,
    ) {
        let _one = self.updating.lock();
        let set = |family: &Gauges, labels: Labels, value: u64| {
            family.get_or_create(&labels).set(i64::try_from(value).unwrap_or(i64::MAX));
        };
        let raise = |family: &Family<Labels, Counter>, labels: Labels, total: u64| {
            let counter = family.get_or_create(&labels).clone();
            counter.inc_by(total.saturating_sub(counter.get()));
        };
        let label = |name: &'static str, value: &str| vec![(name, value.to_owned())];
        let millis = |seconds: f64| (seconds * 1_000.0) as u64;
        for role in [NodeRole::Standby, NodeRole::TakingOver, NodeRole::Owner] {
            let labels = [label("site_id", &self.site_id), label("role", role.name())].concat();
            set(&self.role, labels, u64::from(status.role == role));
        }
        for name in PHASES {
            let phase = status.last_takeover.iter().find(|phase| phase.name == name);
            set(&self.takeover_phases, label("phase", name), phase.map_or(0, |phase| millis(phase.seconds)));
        }
        let ready = status.standbys.iter().filter(|standby| standby.problem.is_none()).count();
        for (family, value) in [
            (&self.epoch, status.epoch),
            (&self.lease_age, status.lease_age_seconds.map_or(0, millis)),
            (&self.problems, status.problems.len() as u64),
            (&self.standbys, ready as u64),
            (&self.missing_bytes, view.missing_bytes),
            (&self.journal_slots, status.journal_slots),
            (&self.journal_bytes, status.journal_bytes),
            (&self.pending_bytes, stats.map_or(0, |stats| stats.pending_bytes)),
            (&self.checkpoint_bytes, view.checkpoints.stored_bytes),
            (&self.checkpoint_failing, u64::from(stats.is_some() && view.checkpoints.failing.is_some())),
        ] {
            set(family, Vec::new(), value);
        }
        raise(&self.lost_objects, Vec::new(), lost_objects);
        raise(&self.takeovers, Vec::new(), view.takeovers);
        raise(&self.checkpoints, label("outcome", "stored"), view.checkpoints.completed);
        raise(&self.checkpoints, label("outcome", "failed"), view.checkpoints.failed);
    }
}
