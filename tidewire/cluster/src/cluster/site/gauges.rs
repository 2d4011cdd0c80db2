//! [`NodeGauges`]: the metrics of a node, which are updated from its status before each scrape.

use tidewire_core::metrics::Metrics;
use tidewire_site::node::NodeView;
use tidewire_site::protocol::OwnerStats;

use super::report::PHASES;
use crate::status::{NodeRole, NodeStatus};

tidewire_core::metrics! {
    /// The series of a node.
    struct NodeSeries by [] {
        /// The number of the site's current ownership. It rises with each takeover, by a random step, and with each
        /// move to another store.
        epoch: Gauge = "tidewire_node_epoch",
        /// Time since the owner last renewed its lease. Each node reports what it has seen.
        lease_age: Gauge = "tidewire_node_lease_age_milliseconds",
        /// Health reasons about the node, its store or standbys. See docs/reference/monitoring.md#nodes-of-a-site.
        problems: Gauge = "tidewire_node_problems",
        /// Standbys that can take over from this owner.
        standbys: Gauge = "tidewire_node_standbys",
        /// Bytes of the checkpoint that this standby lacks.
        missing_bytes: Gauge = "tidewire_node_missing_bytes",
        /// Journal slots since the last checkpoint. A takeover has to replay them.
        journal_slots: Gauge = "tidewire_journal_slots",
        /// Journal bytes since the last checkpoint. A takeover has to replay them.
        journal_bytes: Gauge = "tidewire_journal_bytes",
        /// Bytes that are waiting to be stored in the journal.
        pending_bytes: Gauge = "tidewire_journal_pending_bytes",
        /// Size of the last checkpoint.
        checkpoint_bytes: Gauge = "tidewire_checkpoint_bytes",
        /// 1 if the last attempt to store a checkpoint failed.
        checkpoint_failing: Gauge = "tidewire_checkpoint_failing",
        /// Duration of a phase of the node's last takeover. The phases are `claim`, `download`, `replay`, `seal` and
        /// `open`.
        takeover_phases: Gauge = "tidewire_takeover_phase_milliseconds" by phase,
        /// Times that this node has taken the site over.
        takeovers: Counter = "tidewire_takeovers",
        /// Attempts to store a checkpoint. The outcome is `stored` or `failed`.
        checkpoints: Counter = "tidewire_checkpoints" by outcome,
        /// Objects that were missing or damaged in the store. Any increase needs an explanation. See
        /// docs/operate/nodes.md#if-the-store-loses-data.
        lost_objects: Counter = "tidewire_store_lost_objects",
    }

    /// The series of one role.
    struct RoleSeries by [site_id, role] {
        /// 1 for the role that the node has, and 0 for the others. The roles are `owner`, `taking_over` and `standby`.
        /// `site_id` is `cluster.id`.
        is_current: Gauge = "tidewire_node_role",
    }
}

pub(super) struct NodeGauges {
    /// The site's id, by which alerts group its nodes.
    site_id: String,
    metrics: Metrics,
}

impl NodeGauges {
    pub(super) fn new(site_id: &str, metrics: &Metrics) -> Self {
        Self { site_id: site_id.to_owned(), metrics: metrics.clone() }
    }

    /// Updates all metrics. `stats` is `None` unless the node owns the site.
    pub(super) fn show(
        &self,
        status: &NodeStatus,
        view: &NodeView,
        stats: Option<&OwnerStats>,
        lost_objects: u64,
    ) {
        let series = NodeSeries::new(&self.metrics, []);
        let millis = |seconds: f64| (seconds * 1_000.0) as u64;
        for role in [NodeRole::Standby, NodeRole::TakingOver, NodeRole::Owner] {
            RoleSeries::new(&self.metrics, [&self.site_id, role.name()]).is_current.set(status.role == role);
        }
        for name in PHASES {
            let phase = status.last_takeover.iter().find(|phase| phase.name == name);
            series.takeover_phases.with(name).set(phase.map_or(0, |phase| millis(phase.seconds)));
        }
        let ready = status.standbys.iter().filter(|standby| standby.problem.is_none()).count();
        series.epoch.set(status.epoch);
        series.lease_age.set(status.lease_age_seconds.map_or(0, millis));
        series.problems.set(status.problems.len());
        series.standbys.set(ready);
        series.missing_bytes.set(view.missing_bytes);
        series.journal_slots.set(status.journal_slots);
        series.journal_bytes.set(status.journal_bytes);
        series.pending_bytes.set(stats.map_or(0, |stats| stats.pending_bytes));
        series.checkpoint_bytes.set(view.checkpoints.stored_bytes);
        series.checkpoint_failing.set(stats.is_some() && view.checkpoints.failing.is_some());
        series.lost_objects.raise_to(lost_objects);
        series.takeovers.raise_to(view.takeovers);
        series.checkpoints.with("stored").raise_to(view.checkpoints.completed);
        series.checkpoints.with("failed").raise_to(view.checkpoints.failed);
    }
}
