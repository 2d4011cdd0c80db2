//! Builds the [`Status`] of a cluster, and decides whether it is ready.

use std::collections::BTreeMap;

use tidewire_core::causal::VersionVector;
use tidewire_core::tree::{ApplyTarget, Graves, ReapReport, Tree};
use tidewire_core::wal::LogState;

use super::handle::Cluster;
use super::peers::clock_skew::culprit;
use super::peers::site_links::{LinksByTree, links_by_tree};
use super::site::Tenure;
use super::trees::gauges::dead_letters_by_origin;
use super::trees::stability::{sites_without_report, stable_status};
use crate::status::{
    DeadStatus, Health, HealthState, ListenStatus, LogStatus, PeerState, PeerStatus, SagaStatus, SinkStatus,
    SnapshotStatus, SourceStatus, Status, TreeStatus, UnattendedConsumerStatus,
};

impl Cluster {
    /// Returns the current status of the site, with its trees, peers, sinks, sources and health.
    pub fn status(&self) -> Status {
        let (peers, sinks, sources) = (self.links(), self.0.sinks.status(), self.sources());
        let redis = self.0.redis.lock().clone();
        Status {
            cluster: self.id().to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            boot: format!("{:016x}", self.boot().get()),
            uptime_seconds: self.0.started.elapsed().as_secs(),
            listen: ListenStatus {
                http: None,
                replication: self.replication_address(),
                redis: redis.as_ref().map(|port| port.address.to_string()),
                redis_connections: redis.map(|port| port.connections()),
                refused: self.0.links.refused_callers(),
            },
            health: self.health(&peers, &sinks, &sources),
            node: self.node().map(|node| node.status()),
            trees: self.tree_statuses(&links_by_tree(&peers)),
            peers,
            members: self.peers(),
            retirements: self.retirements(),
            sinks,
            sources,
            last_shutdown: self.last_shutdown(),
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

    /// Checks that the site is ready: it accepts writes, its sinks are working, and if its data directory is new, it has
    /// caught up with its peers.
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
        reasons.extend(self.first_catch_up_delays());
        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    /// Shows the problems of a reload in health, in place of those of the previous reload.
    #[cfg(feature = "server")]
    pub fn report_reload(&self, problems: &[String]) {
        let reason = |problem| format!("the last reload failed: {problem}; then send SIGHUP again");
        *self.0.reload_problems.lock() = problems.iter().map(reason).collect();
    }

    fn stopping(&self) -> Option<String> {
        let stops = self.stop_token().is_cancelled() || self.0.links.is_stopping();
        stops.then(|| "shutting down".to_owned())
    }

    fn failures(&self) -> Vec<String> {
        let of_node = self.0.tenure.as_ref().map(Tenure::failures).unwrap_or_default();
        if !of_node.is_empty() {
            // The logs and the clock fail for the same reason.
            return of_node;
        }
        if let Some(loss) = self.0.site_files.loss() {
            // Every tree and the metadata store fail for this one reason.
            return vec![loss.to_string()];
        }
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
        let clock =
            self.0.clock.doubt().or_else(|| self.0.clock.renewal_failure()).map(|cause| cause.to_string());
        let memory = self.0.limits.memory.refuses(0);
        let writes = clock.into_iter().chain(logs).chain(self.stuck_batch()).chain(memory);
        writes.chain(self.own_retirement()).chain(panics).collect()
    }

    fn health(&self, links: &[PeerStatus], sinks: &[SinkStatus], sources: &[SourceStatus]) -> Health {
        let failures = self.failures();
        let state = if !failures.is_empty() { HealthState::Failing } else { HealthState::Ok };
        let refused = links.iter().filter(|peer| peer.state == PeerState::Refused);
        let refusals = refused.map(|peer| {
            format!("peer {} ({}): {}", peer.id, peer.tree, peer.reason.as_deref().unwrap_or("refused"))
        });
        let source_problems =
            sources.iter().filter_map(|SourceStatus { name, tree, state, problem, .. }| {
                let halted = if state == "halted" { " has halted" } else { "" };
                problem.as_ref().map(|problem| format!("source {name} ({tree}){halted}: {problem}"))
            });
        let reload_problems = self.0.reload_problems.lock().clone();
        let reasons: Vec<String> = self
            .stopping()
            .into_iter()
            .chain(failures)
            .chain(self.0.tenure.iter().flat_map(Tenure::warnings))
            .chain(self.seeding())
            .chain(self.first_catch_up_troubles())
            .chain(self.dropping())
            .chain(self.alarms())
            .chain(self.certificate_troubles())
            .chain(reload_problems)
            .chain(self.0.retirements.reasons())
            .chain(refusals)
            .chain(self.0.links.doubtful())
            .chain(self.0.links.unstored_site_names())
            .chain(self.stalls(links, sinks))
            .chain(self.dead_letter_reasons(sinks))
            .chain(self.0.sinks.troubles())
            .chain(source_problems)
            .chain(self.paused_consumers())
            .chain(self.comparison_reasons())
            .collect();
        let state =
            if state == HealthState::Ok && !reasons.is_empty() { HealthState::Degraded } else { state };
        Health { state, reasons }
    }

    fn paused_consumers(&self) -> Vec<String> {
        let of_tree = |tree: &Tree| {
            let name = tree.identity().tree.clone();
            let said = move |(consumer, why)| {
                format!(
                    "consumer {consumer} of tree {name} is paused: {why}; fix the cause, then run `tidewire \
                     consumers resume {consumer} --tree {name}`; if its next item is gone, use `consumers skip` or \
                     `consumers restart` instead"
                )
            };
            tree.paused_consumers().into_iter().map(said).collect::<Vec<_>>()
        };
        self.trees().iter().flat_map(of_tree).collect()
    }

    fn tree_statuses(&self, links: &LinksByTree<'_>) -> Vec<TreeStatus> {
        self.trees().iter().map(|tree| self.tree_status(tree, links)).collect()
    }

    fn tree_status(&self, tree: &Tree, links: &LinksByTree<'_>) -> TreeStatus {
        let size = tree.size();
        TreeStatus {
            name: tree.identity().tree.to_string(),
            source: self.0.source_of(tree.identity().tree.as_str()),
            partitions: tree.identity().partitions,
            interest: tree.interest().prefixes().iter().map(|prefix| lossy(prefix)).collect(),
            features: tree.features().into_iter().map(str::to_owned).collect(),
            entries: size.entries,
            frontier: by_origin(tree, &tree.frontier()),
            stable: stable_status(tree),
            sites_without_report: sites_without_report(tree),
            log: LogStatus {
                first: size.log.first.to_string(),
                next: size.log.next.to_string(),
                retained_bytes: size.log.retained_bytes,
                physical_bytes: size.log.physical_bytes,
                saturation: tree.saturation(),
                provider: self.0.logs.provider_of(tree.identity().tree.as_str()),
                pinned_by: self.pinned_by(tree),
                falls_off: self.fall_offs(tree),
                collector_off: self.is_collector_off(tree),
            },
            dead: dead_status(tree, size.graves),
            snapshot: tree.last_snapshot().map(|last| SnapshotStatus {
                covered: last.covered.to_string(),
                entries: last.entries,
                bytes: last.bytes,
                age_seconds: self.0.clock.wall_millis().saturating_sub(last.written_ms) / 1_000,
            }),
            waiting: self.0.links.waiting(&tree.identity().tree),
            held_parts: self.held_parts(tree),
            partially_seeded: by_origin(tree, &tree.partially_seeded().unwrap_or_default()),
            stuck_batch: self.stuck_batch_of(tree),
            open_sagas: tree.open_saga_count(),
            sagas: SagaStatus::of_tree(tree),
            readers: self.reader_statuses(tree),
            consumers_without_worker: UnattendedConsumerStatus::of_tree(tree),
            dead_letters: dead_letters_by_origin(tree),
            dead_letters_reason: self.tree_letters_reason(tree),
            remote_links: self.remote_links(tree, links),
            comparisons: self.0.comparisons.status(&tree.identity().tree),
        }
    }
}

/// Returns timestamps as text, by the names of their origins.
fn by_origin(tree: &Tree, timestamps: &VersionVector) -> BTreeMap<String, String> {
    timestamps.iter().map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string())).collect()
}

/// Prefixes come from the configuration, which is text.
fn lossy(prefix: &[u8]) -> String {
    String::from_utf8_lossy(prefix).into_owned()
}

/// The present tombstones, and why the last garbage collection kept them.
fn dead_status(tree: &Tree, now: Graves) -> DeadStatus {
    let removed_contributions = tree.contribution_counts().removed;
    let last = tree
        .last_reaping()
        .map(|report| DeadStatus::of(&ReapReport { left: now, removed_contributions, ..report }));
    let Graves { tombstones, expired, ranges } = now;
    last.unwrap_or_else(|| DeadStatus {
        tombstones,
        expired,
        ranges,
        reaped: tree.progress().reaped.to_string(),
        removed_contributions,
        ..DeadStatus::default()
    })
}
