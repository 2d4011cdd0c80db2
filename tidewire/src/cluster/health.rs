//! Builds the [`Status`] of a cluster, and decides whether it is ready.

use tidewire_core::tree::{ApplyTarget, Graves, ReapReport, Tree};
use tidewire_core::wal::LogState;

use super::handle::Cluster;
use super::peers::clock_skew::culprit;
use crate::status::{
    DeadStatus, Health, HealthState, ListenStatus, LogStatus, PeerState, PeerStatus, SnapshotStatus, Status,
    TreeStatus, WaitsFor,
};

/// How long a write may wait for its dependencies before the site reports itself as degraded.
const STALLED_SECONDS: u64 = 60;

impl Cluster {
    /// Returns the current status of the site, with its trees, peers, sinks and health.
    pub fn status(&self) -> Status {
        let peers = self.links();
        Status {
            cluster: self.id().to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            boot: format!("{:016x}", self.boot().get()),
            uptime_seconds: self.0.started.elapsed().as_secs(),
            listen: ListenStatus {
                http: None,
                replication: self.replication_address(),
                refused: self.0.links.refused_callers(),
            },
            health: self.health(),
            trees: self.trees().iter().map(|tree| self.tree_status(tree)).collect(),
            peers,
            members: self.peers(),
            sinks: self.0.sinks.status(),
        }
    }

    /// Returns the status of the links. During catch-up after a restore, a log that went back is expected, so that
    /// reason is replaced.
    fn links(&self) -> Vec<PeerStatus> {
        let mut links = self.0.links.status();
        if self.catching_up().is_some() {
            for link in &mut links {
                if self.0.links.log_went_back(link) {
                    link.reason = Some(format!(
                        "this site was restored from a backup and is requesting its later writes from {0}; \
                         if {0} is not allowed to send here, allow it or seal it",
                        link.id
                    ));
                }
            }
        }
        links
    }

    /// Checks that the site is ready: it accepts writes, and its sinks are working.
    ///
    /// # Errors
    /// Returns one reason for each problem.
    pub fn readiness(&self) -> Result<(), Vec<String>> {
        let mut reasons = self.readiness_without_sinks().err().unwrap_or_default();
        reasons.extend(self.0.sinks.troubles());
        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    /// Like [`readiness`](Self::readiness), but ignores sinks.
    ///
    /// # Errors
    /// Returns one reason for each problem.
    pub fn readiness_without_sinks(&self) -> Result<(), Vec<String>> {
        let mut reasons: Vec<String> = self.stopping().into_iter().collect();
        reasons.extend(self.failures());
        reasons.extend(culprit(self.id().as_str(), &self.0.links.status()));
        reasons.extend(self.seeding());
        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    fn stopping(&self) -> Option<String> {
        let stops = self.stop_token().is_cancelled() || self.0.links.is_stopping();
        stops.then(|| "shutting down".to_owned())
    }

    fn failures(&self) -> Vec<String> {
        let logs = self.trees().into_iter().filter_map(|tree| {
            let said = match tree.log_state() {
                LogState::Working => return None,
                LogState::Repairing { cause } => format!("{cause}; the log is being repaired"),
                LogState::Failed { cause, repairs, next_try } => {
                    let seconds = next_try.as_secs_f64().ceil();
                    format!("{cause}; {repairs} repairs failed, next attempt within {seconds} s")
                }
                LogState::Broken { cause } => cause.to_string(),
            };
            Some(format!("tree {}: {said}", tree.identity().tree))
        });
        let panics = self
            .0
            .tasks
            .panics()
            .into_iter()
            .map(|panic| format!("a task panicked: {panic}; restart the node"));
        let clock = self.0.clock.doubt().map(|doubt| doubt.to_string());
        let memory = self.0.limits.memory.refuses(0);
        clock.into_iter().chain(logs).chain(memory).chain(panics).collect()
    }

    fn health(&self) -> Health {
        let failures = self.failures();
        let state = if !failures.is_empty() { HealthState::Failing } else { HealthState::Ok };
        let refused = self.links().into_iter().filter(|peer| peer.state == PeerState::Refused);
        let refusals = refused.map(|peer| {
            format!(
                "peer {} ({}): {}",
                peer.id,
                peer.tree,
                peer.reason.unwrap_or_else(|| "refused".to_owned())
            )
        });
        let reasons: Vec<String> = self
            .stopping()
            .into_iter()
            .chain(failures)
            .chain(self.seeding())
            .chain(self.dropping())
            .chain(self.alarms())
            .chain(self.certificate_troubles())
            .chain(refusals)
            .chain(self.0.links.doubtful())
            .chain(self.stalls())
            .chain(self.0.sinks.troubles())
            .chain(self.paused_consumers())
            .collect();
        let state =
            if state == HealthState::Ok && !reasons.is_empty() { HealthState::Degraded } else { state };
        Health { state, reasons }
    }

    fn paused_consumers(&self) -> Vec<String> {
        let of_tree = |tree: &Tree| {
            let name = tree.identity().tree.clone();
            let said = move |(consumer, why)| format!("consumer {consumer} of tree {name} is paused: {why}");
            tree.paused_consumers().into_iter().map(said).collect::<Vec<_>>()
        };
        self.trees().iter().flat_map(of_tree).collect()
    }

    fn tree_status(&self, tree: &Tree) -> TreeStatus {
        let size = tree.size();
        let frontier = tree.frontier();
        TreeStatus {
            name: tree.identity().tree.to_string(),
            source: self.0.source_of(tree.identity().tree.as_str()),
            partitions: tree.identity().partitions,
            interest: tree.interest().prefixes().iter().map(|prefix| lossy(prefix)).collect(),
            entries: size.entries,
            frontier: frontier
                .iter()
                .map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string()))
                .collect(),
            log: LogStatus {
                first: size.log.first.to_string(),
                next: size.log.next.to_string(),
                retained_bytes: size.log.retained_bytes,
                physical_bytes: size.log.physical_bytes,
                pinned_by: self.pinned_by(tree),
            },
            dead: dead_status(tree, size.graves),
            snapshot: tree.last_snapshot().map(|last| SnapshotStatus {
                covered: last.covered.to_string(),
                entries: last.entries,
                bytes: last.bytes,
                age_seconds: self.0.clock.wall_millis().saturating_sub(last.written_ms) / 1_000,
            }),
            waiting: self.0.links.waiting(&tree.identity().tree),
            readers: self.reader_statuses(tree),
        }
    }

    /// One reason for each origin whose writes have waited long.
    fn stalls(&self) -> Vec<String> {
        let now = self.0.clock.wall_millis();
        let mut stalls = Vec::new();
        for tree in self.trees() {
            let name = &tree.identity().tree;
            for held in self.0.links.waiting(name) {
                let seconds = now.saturating_sub(held.since_ms) / 1_000;
                if seconds < STALLED_SECONDS {
                    continue;
                }
                let WaitsFor { origin, hlc, from, .. } = held.waits_for;
                let from: Vec<String> =
                    from.iter().map(|from| format!("{} is {}", from.peer, from.state.name())).collect();
                let from = if from.is_empty() { "no peer sends them".to_owned() } else { from.join(", ") };
                stalls.push(format!(
                    "tree {name}: {} bytes from {} have waited {seconds} s for writes from {origin} \
                     up to {hlc}: {from}",
                    held.bytes, held.origin
                ));
            }
        }
        stalls
    }
}

/// Prefixes come from the configuration, which is text.
fn lossy(prefix: &[u8]) -> String {
    String::from_utf8_lossy(prefix).into_owned()
}

/// The present tombstones, and why the last garbage collection kept them.
fn dead_status(tree: &Tree, now: Graves) -> DeadStatus {
    let last = tree.last_reaping().map(|report| DeadStatus::of(&ReapReport { left: now, ..report }));
    let Graves { tombstones, expired, ranges } = now;
    last.unwrap_or_else(|| DeadStatus {
        tombstones,
        expired,
        ranges,
        reaped: tree.progress().reaped.to_string(),
        ..DeadStatus::default()
    })
}
