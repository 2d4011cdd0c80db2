//! Builds the [`Status`] of a cluster. Collects the problems of its components, and derives health and readiness from them.

pub(in crate::cluster) mod acceptance;
#[cfg(any(feature = "grpc", feature = "server"))]
mod certificates;
#[cfg(not(any(feature = "grpc", feature = "server")))]
mod certificates_without_tls;
#[cfg(feature = "server")]
mod gaps;
mod levels;
mod losses;
mod metrics;
pub(super) mod notices;
mod outages;
mod recreated_logs;
pub(super) mod stall_timers;
pub(super) mod stalls;
mod unchecked_sites;
mod value_files;

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tidewire_core::causal::VersionVector;
use tidewire_core::tree::{ApplyTarget, Graves, ReapReport, Tree};
use tidewire_core::wal::LogState;

use self::recreated_logs::RecreatedLogs;
use self::stall_timers::StallTimers;
use super::consumers::paused_consumers;
use super::peers::clock_skew::culprit;
use super::peers::edge_sites::status::EdgeSites;
use super::peers::link_status::link_subject;
use super::peers::site_links::{LinksByTree, links_by_tree};
use super::site::{Tenure, panicked_tasks};
use super::trees::gauges::{dead_letters_by_origin, tree_letters_problem};
use super::trees::stability::{sites_without_report, stable_status};
use crate::cluster::Cluster;
use crate::status::problem_starts::ProblemStarts;
use crate::status::{
    Cause, DeadStatus, EdgeStatus, Health, HealthProblem, ListenStatus, LogStatus, PeerState, PeerStatus,
    ProblemSeverity, ProblemSubject, Readiness, SagaStatus, SharedSettings, SinkStatus, SnapshotStatus,
    SourceStatus, Status, TreeStatus, UnattendedConsumerStatus, causes, problem_kinds,
};

/// What health keeps from one call to the next.
#[derive(Default)]
pub(super) struct HealthMemory {
    /// What the last SIGHUP could not apply.
    reload_problems: Mutex<Vec<HealthProblem>>,
    problem_starts: ProblemStarts,
    pub(super) notices: notices::AcknowledgedNotices,
    stall_timers: Mutex<StallTimers<stalls::Delivery>>,
    /// The progress of the work that notices describe, by their kind and subject.
    notice_timers: Mutex<StallTimers<(String, ProblemSubject)>>,
}

impl Cluster {
    /// Returns the current status of the site, with its trees, peers, sinks, sources, health and problems.
    pub fn status(&self) -> Status {
        let (peers, sinks, sources) = (self.links(), self.0.sinks.status(), self.sources());
        let edge_sites = self.0.links.edge_sites(&peers);
        let problems = levels::without_consequences(self.problems_of(&peers, &edge_sites, &sinks, &sources));
        let edges = self.listed_edges(&edge_sites, &problems);
        let problems = edge_sites.fold(RecreatedLogs::of(self, &peers).replace_consequences(problems));
        let redis = self.0.context.redis.lock().clone();
        #[cfg(feature = "server")]
        let (backup, latency) = (self.0.backups.backup_status(), self.0.latencies.status());
        #[cfg(not(feature = "server"))]
        let (backup, latency) = (None, BTreeMap::new());
        Status {
            cluster: self.id().to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            boot: format!("{:016x}", self.boot().get()),
            uptime_seconds: self.0.context.started.elapsed().as_secs(),
            listen: ListenStatus {
                http: None,
                replication: self.replication_address(),
                redis: redis.as_ref().map(|port| port.address.to_string()),
                redis_connections: redis.map(|port| port.connections()),
                refused: self.0.links.refused_callers(),
            },
            health: Health::of(&problems),
            node: self.node().map(|node| node.status()),
            trees: self.tree_statuses(&links_by_tree(&peers)),
            peers,
            members: self.peers(),
            edges,
            edge_summary: None,
            retirements: self.retirements(),
            sinks,
            sources,
            last_shutdown: self.last_shutdown(),
            problems,
            settings: Some(SharedSettings::of(&self.0.context.config())),
            clock_ms: Some(self.0.context.wall.now_millis()),
            joined_peers: self.0.links.joined_peers(),
            // An isolated site only stands in for the homes.
            homes: if self.0.context.is_isolated { Default::default() } else { self.0.homes.statuses() },
            evicting_sites: self.0.eviction.evicting_sites(),
            sink_streams: self.0.sinks.sink_streams(),
            values: self.value_statuses(),
            memory: crate::memory::status(&self.0.context.limits.memory),
            backup,
            latency,
            token_secrets: None,
            role: None,
        }
    }

    /// Returns everything that needs attention on this site. Its health and its readiness are derived from this.
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::status::problem_kinds;
    ///
    /// fn stalled_peers(cluster: &tidewire::Cluster) -> Vec<String> {
    ///     let stalled = cluster.problems().into_iter().filter(|problem| problem.is(problem_kinds::LINK_STALLED));
    ///     stalled.filter_map(|problem| problem.subject.peer).collect()
    /// }
    /// ```
    pub fn problems(&self) -> Vec<HealthProblem> {
        let links = self.links();
        let (problems, edge_sites) = self.problems_with_consequences(&links);
        edge_sites.fold(
            RecreatedLogs::of(self, &links).replace_consequences(levels::without_consequences(problems)),
        )
    }

    pub(in crate::cluster) fn listed_edges(
        &self,
        sites: &EdgeSites,
        problems: &[HealthProblem],
    ) -> Vec<EdgeStatus> {
        let retired: BTreeSet<String> =
            self.retirements().into_iter().map(|retirement| retirement.id).collect();
        sites.listed(problems, &|site| retired.contains(site))
    }

    /// Like [`problems`](Self::problems), but no report stands for several trees.
    pub(in crate::cluster) fn problems_by_tree(&self) -> Vec<HealthProblem> {
        levels::without_consequences(self.problems_with_consequences(&self.links()).0)
    }

    fn problems_with_consequences(&self, links: &[PeerStatus]) -> (Vec<HealthProblem>, EdgeSites) {
        let edge_sites = self.0.links.edge_sites(links);
        (self.problems_of(links, &edge_sites, &self.0.sinks.status(), &self.sources()), edge_sites)
    }

    /// Returns the status of the links. During catch-up after a restore, a log that went back is expected, so that
    /// reason is replaced.
    fn links(&self) -> Vec<PeerStatus> {
        let mut links = self.0.links.status();
        if self.0.recovery_status.catching_up().is_some() {
            for link in &mut links {
                if self.0.links.log_went_back(link) {
                    link.reason = Some(format!(
                        "{} has later writes of this site, which was restored or is rejoining",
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
    /// Without `with_sinks`, it ignores the sinks, and also the memory limit, at which reads and deletes still work.
    pub fn readiness(&self, with_sinks: bool) -> Readiness {
        let of_node = self.0.tenure.iter().flat_map(Tenure::dated_failures).collect();
        let links = self.links();
        let mut problems = self.serving_problems(&links, of_node);
        if with_sinks {
            problems.extend(self.0.sinks.troubles());
        } else {
            // Load balancers use this form, and clients need the site in order to free its memory.
            problems.retain(|problem| !problem.is(problem_kinds::MEMORY_FULL));
        }
        let problems =
            self.0.health.problem_starts.date_some(|| self.0.context.clock.wall_millis(), problems);
        Readiness::of(RecreatedLogs::of(self, &links).replace_consequences(problems))
    }

    /// Shows the problems of a reload in health, in place of those of the previous reload.
    #[cfg(feature = "server")]
    #[doc(hidden)]
    pub fn report_reload(&self, problems: &[String]) {
        let describe =
            |error| causes::site::RELOAD_FAILED.problem(ProblemSubject::site(), &[("error", &error)]);
        *self.0.health.reload_problems.lock() = problems.iter().map(describe).collect();
    }

    /// Asks every component for its problems, in the order in which health lists them.
    fn problems_of(
        &self,
        links: &[PeerStatus],
        edge_sites: &EdgeSites,
        sinks: &[SinkStatus],
        sources: &[SourceStatus],
    ) -> Vec<HealthProblem> {
        let find_all = || {
            let of_node = self.0.tenure.iter().flat_map(Tenure::problems).collect();
            let mut problems = self.serving_problems(links, of_node);
            problems.extend(self.0.retention.disk_problems(false));
            problems.extend(self.0.retention.alarms());
            problems.extend(self.certificate_troubles());
            problems.extend(self.0.lifecycle.damage_problems());
            problems.extend(self.0.lifecycle.unreadable_trees());
            problems.extend(self.trees().iter().filter_map(losses::panicked_observer));
            problems.extend(self.value_problems());
            problems.extend(acceptance::findings(self));
            problems.extend(unchecked_sites::unchecked_sites(&self.trees()));
            problems.extend(self.0.interests.unapplied_interests());
            problems.extend(self.0.health.reload_problems.lock().clone());
            problems.extend(self.0.retirements.health_problems());
            problems.extend(self.0.homes.problems());
            problems.extend(self.0.links.transports.damage_problems());
            problems.extend(
                links.iter().filter(|link| !edge_sites.awaits_settings(link)).filter_map(refused_link),
            );
            problems.extend(edge_sites.problems());
            problems.extend(self.withdrawn_trees());
            problems.extend(self.0.links.refused_origins());
            // The bundles of a damaged tree are read once it is repaired.
            problems.extend(
                self.0.links.stranded_mail().into_iter().filter(|mail| !self.0.trees.is_about_damage(mail)),
            );
            problems.extend(self.0.links.doubtful());
            problems.extend(self.0.links.unknown_callers());
            problems.extend(self.0.links.unstored_site_names());
            if !self.0.context.is_isolated {
                problems.extend(self.stalls(links, sinks));
            }
            problems.extend(self.dead_letter_problems(sinks));
            problems.extend(self.0.sinks.troubles());
            problems.extend(sources.iter().filter_map(source_problem));
            problems.extend(self.0.sources.notices());
            problems.extend(self.trees().iter().flat_map(paused_consumers));
            problems.extend(self.0.repairs.comparison_problems());
            let redis = self.0.context.redis.lock().clone();
            problems.extend(redis.iter().flat_map(|port| (port.notices)()));
            // These come from the background loops of the site and of all its trees.
            problems.extend(self.0.context.tasks.problems());
            self.0.health.notices.apply(&mut problems);
            problems
        };
        self.0.health.problem_starts.date_all(|| self.0.context.clock.wall_millis(), find_all)
    }

    /// Asks the components that can keep the site from being ready, apart from the sinks. Probes are frequent, so they
    /// skip the other components.
    fn serving_problems(&self, links: &[PeerStatus], of_node: Vec<HealthProblem>) -> Vec<HealthProblem> {
        let (node_failures, node_warnings): (Vec<_>, Vec<_>) =
            of_node.into_iter().partition(|problem| problem.severity == ProblemSeverity::Failing);
        let mut problems = Vec::from_iter(self.stopping());
        // If the node fails, the logs and the clock fail for the same reason.
        problems.extend(if node_failures.is_empty() { self.failures() } else { node_failures });
        problems.extend(culprit(self.id().as_str(), links));
        problems.extend(node_warnings);
        problems.extend(self.0.links.transports.listen_problems());
        if !self.0.context.is_isolated {
            problems.extend(self.0.recovery_status.restore_problems());
        }
        problems.extend(self.0.recovery.refused_log_problems());
        problems.extend(self.0.repairs.seeding());
        problems.extend(self.0.batches.incomplete_batches());
        problems.extend(self.0.first_catch_up.first_catch_up_problems());
        problems.extend(self.0.interests.dropping());
        levels::degrade_stuck_work(self, links, &mut problems);
        problems
    }

    fn stopping(&self) -> Option<HealthProblem> {
        let stops = self.0.context.is_stopping();
        stops.then(|| causes::site::SHUTTING_DOWN.problem(ProblemSubject::site(), &[]))
    }

    fn failures(&self) -> Vec<HealthProblem> {
        let of_site =
            |cause: &Cause, error: String| cause.problem(ProblemSubject::site(), &[("error", &error)]);
        if let Some(loss) = self.0.context.site_files.loss() {
            // Every tree and the metadata store fail for this one reason.
            return vec![of_site(&causes::site::FILES_LOST, loss.to_string())];
        }
        let (clock, memory) = (&self.0.context.clock, &self.0.context.limits.memory);
        let doubt = clock.doubt().map(|error| of_site(&causes::site::CLOCK_DISTRUSTED, error.to_string()));
        let unstored =
            || Some(of_site(&causes::site::CLOCK_NOT_STORED, clock.renewal_failure()?.to_string()));
        let mut problems = Vec::from_iter(doubt.or_else(unstored));
        let is_explained = |tree: &&Tree| {
            tree.disk_space().is_full() && tree.failure().is_some_and(|error| error.is_disk_full())
        };
        problems.extend(self.trees().iter().filter(|tree| !is_explained(tree)).filter_map(failing_log));
        problems.extend(self.0.retention.disk_problems(true));
        problems.extend(self.0.batches.stuck_batch());
        problems.extend(memory.refuses(0).map(|error| self.full_memory_problem(&error)));
        problems.extend(self.0.recovery_status.own_retirement());
        problems.extend(panicked_tasks(&self.0.context.tasks, &ProblemSubject::site()));
        problems
    }

    fn tree_statuses(&self, links: &LinksByTree<'_>) -> Vec<TreeStatus> {
        self.trees().iter().map(|tree| self.tree_status(tree, links)).collect()
    }

    fn tree_status(&self, tree: &Tree, links: &LinksByTree<'_>) -> TreeStatus {
        let size = tree.size();
        TreeStatus {
            name: tree.identity().tree.to_string(),
            source: self.0.trees.source_of(tree.identity().tree.as_str()),
            partitions: tree.identity().partitions,
            interest: tree.interest().prefixes().iter().map(|prefix| lossy(prefix)).collect(),
            features: tree.features().into_iter().map(str::to_owned).collect(),
            entries: size.entries,
            keys: Some(tree.local_view(|view| view.key_count())),
            frontier: by_origin(tree, &tree.frontier()),
            stable: stable_status(tree),
            sites_without_report: sites_without_report(tree),
            log: LogStatus {
                first: size.log.first.to_string(),
                next: size.log.next.to_string(),
                retained_bytes: size.log.retained_bytes,
                physical_bytes: size.log.physical_bytes,
                saturation: tree.saturation(),
                provider: self.0.trees.provider_of(tree.identity().tree.as_str()),
                pinned_by: self.0.retention.pinned_by(tree),
                falls_off: self.0.retention.fall_offs(tree),
                collector_off: self.0.retention.is_collector_off(tree),
            },
            dead: dead_status(tree, size.graves),
            snapshot: tree.last_snapshot().map(|last| SnapshotStatus {
                covered: last.covered.to_string(),
                entries: last.entries,
                bytes: last.bytes,
                age_seconds: self.0.context.clock.wall_millis().saturating_sub(last.written_ms) / 1_000,
            }),
            waiting: self.0.links.waiting(&tree.identity().tree),
            held_parts: self.0.batches.held_parts(tree),
            partially_seeded: by_origin(tree, &tree.partially_seeded().unwrap_or_default()),
            stuck_batch: self.0.batches.stuck_batch_of(tree),
            open_sagas: tree.open_saga_count(),
            sagas: SagaStatus::of_tree(tree),
            readers: self.0.retention.reader_statuses(tree),
            consumers_without_worker: UnattendedConsumerStatus::of_tree(tree),
            dead_letters: dead_letters_by_origin(tree),
            dead_letters_reason: tree_letters_problem(&self.0.context, tree)
                .map(|problem| problem.to_string()),
            remote_links: self.0.links.remote_links(tree, links),
            comparisons: self.0.repairs.comparisons.status(&tree.identity().tree),
        }
    }
}

fn failing_log(tree: &Tree) -> Option<HealthProblem> {
    let state = match tree.log_state() {
        LogState::Working => return None,
        LogState::Repairing { cause } => format!("{cause}; the log is being repaired"),
        LogState::Failed { cause, repairs, next_try } => {
            let seconds = next_try.as_secs_f64().ceil();
            format!("{cause}; {repairs} repairs failed, next attempt within {seconds} s")
        }
        LogState::Broken { cause } => cause.to_string(),
    };
    Some(
        causes::trees::LOG_FAILING
            .problem(ProblemSubject::of_tree(&tree.identity().tree), &[("error", &state)]),
    )
}

fn refused_link(link: &PeerStatus) -> Option<HealthProblem> {
    let reason = link.reason.as_deref().unwrap_or("refused");
    (link.state == PeerState::Refused)
        .then(|| causes::links::REFUSED.problem(link_subject(link), &[("reason", &reason)]))
}

fn source_problem(source: &SourceStatus) -> Option<HealthProblem> {
    let (SourceStatus { name, tree, state, .. }, reason) = (source, source.problem.as_ref()?);
    let cause = match state.as_str() {
        "halted" => &causes::delivery::SOURCE_HALTED,
        crate::status::REMOVED => &causes::delivery::SOURCE_REMOVED,
        // Each divergence is a problem of its own.
        _ if source.problem == source.divergence => return None,
        _ => &causes::delivery::SOURCE_STALLED,
    };
    Some(cause.problem(ProblemSubject::of_tree(tree).source(name), &[("reason", &reason)]))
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
