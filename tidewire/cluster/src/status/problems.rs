//! [`Status`] and [`Readiness`], which list the problems of a site, and the health that follows from those problems.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    BackupStatus, EdgeStatus, EdgeSummary, Health, HealthProblem, HealthState, HomeStatus, LatencyStatus,
    ListenStatus, Member, MemoryStatus, NodeStatus, PeerStatus, ProblemSeverity, SharedSettings,
    ShutdownReport, SinkStatus, SourceStatus, TreeStatus, ValueStatus,
};
use crate::config::Role;
use crate::retirement::RetirementStatus;

/// The state of a site at one moment, as returned by [`Cluster::status`](crate::Cluster::status) and by `/v1/status`.
///
/// # Examples
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use tidewire::status::HealthState;
/// use tidewire::{Cluster, ClusterConfig};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let mut config = ClusterConfig::new("eu-west", dir.path());
/// # config.listen.replication = "127.0.0.1:0".parse()?;
/// let cluster = Cluster::open(config).await?;
/// cluster.tree("orders").await?.put("order-17", "paid").await?;
///
/// let status = cluster.status();
/// assert_eq!(status.health.state, HealthState::Ok);
/// assert_eq!(status.trees[0].entries, 1);
/// # cluster.shutdown().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// The site's id.
    pub cluster: String,
    /// The version of the program.
    pub version: String,
    /// The id of this run, which changes at every start.
    pub boot: String,
    /// The number of seconds since the site started.
    pub uptime_seconds: u64,
    /// The addresses that the site listens on.
    pub listen: ListenStatus,
    /// The site's health, with the reasons for any problems.
    pub health: Health,
    /// The node that reports this status, if the site is kept in a store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeStatus>,
    /// The open trees, sorted by name.
    pub trees: Vec<TreeStatus>,
    /// The replication links, with one entry per peer, tree and direction.
    pub peers: Vec<PeerStatus>,
    /// The known peers, and whether each is paused or sealed.
    #[serde(default)]
    pub members: Vec<Member>,
    /// The edge sites, with the most pressing first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<EdgeStatus>,
    /// The totals of all edge sites, if a request has asked for only a page of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge_summary: Option<EdgeSummary>,
    /// The sites that are retired or being retired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retirements: Vec<RetirementStatus>,
    /// The sinks, by tree and name.
    pub sinks: Vec<SinkStatus>,
    /// The sources, by tree and name.
    #[serde(default)]
    pub sources: Vec<SourceStatus>,
    /// What the last shutdown had to abandon, if anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_shutdown: Option<ShutdownReport>,
    /// The problems from which the health is derived, in the order of its reasons.
    #[serde(default)]
    pub problems: Vec<HealthProblem>,
    /// For each tree that is a cache, the sites that evict its keys, with their budgets in bytes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub evicting_sites: BTreeMap<String, BTreeMap<String, u64>>,
    /// The patterns of the sinks that deliver stream items, by tree and sink.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sink_streams: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// The trees that keep values on disk, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, ValueStatus>,
    /// The trees that have a home, sorted by name. Omitted in JSON if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub homes: Vec<HomeStatus>,
    /// The settings that should be the same on every site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SharedSettings>,
    /// The time on the site's clock, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ms: Option<u64>,
    /// The peers that have answered this site since they were added, including before a restart. Sorted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joined_peers: Vec<String>,
    /// The memory of the process, if it is measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemoryStatus>,
    /// The latest backups, if the site has a place for them or has made any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// The latency of recent requests, for each of the protocols `http` and `redis` that has had any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub latency: BTreeMap<String, LatencyStatus>,
    /// The number of secrets that the site accepts for the token of the request. Only the HTTP API sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secrets: Option<usize>,
    /// The role of the request's token, which is `admin` if the site needs none. Only the HTTP API sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

impl Status {
    /// Keeps only the chosen trees and their details. Links, sinks, sources and problems stay.
    pub fn retain_trees(&mut self, is_kept: &dyn Fn(&str) -> bool) {
        self.trees.retain(|tree| is_kept(&tree.name));
        self.homes.retain(|home| is_kept(&home.tree));
        self.evicting_sites.retain(|tree, _| is_kept(tree));
        self.sink_streams.retain(|tree, _| is_kept(tree));
        self.values.retain(|tree, _| is_kept(tree));
    }

    /// Removes everything that a caller who sees only some trees must not learn.
    #[cfg(feature = "server")]
    pub(crate) fn restrict_to(&mut self, sees: &dyn Fn(&str) -> bool) {
        self.retain_trees(sees);
        (self.settings, self.memory, self.backup) = (None, None, None);
        self.joined_peers.clear();
        self.latency.clear();
        self.problems.clear();
        for tree in &mut self.trees {
            tree.held_parts.retain(|held| sees(&held.partner));
            tree.sagas.retain(|saga| saga.trees.iter().all(|name| sees(name)));
            if let Some(cause) = &mut tree.stuck_batch {
                "the cause is shown only with a token for all trees".clone_into(cause);
            }
        }
        self.peers.retain(|peer| sees(&peer.tree));
        self.sinks.retain(|sink| sees(&sink.tree));
        self.sources.retain(|source| sees(&source.tree));
        (self.node, self.last_shutdown) = (None, None);
        self.members.clear();
        self.restrict_edges_to_links();
        self.listen.refused.clear();
        self.health.reasons.clear();
    }
}

/// Whether a site is ready, and why not. This is the response of `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Readiness {
    /// Whether the site is ready.
    pub ready: bool,
    /// One message for each problem that keeps it from being ready.
    pub reasons: Vec<String>,
    /// Those problems. Omitted in JSON if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<HealthProblem>,
}

impl Readiness {
    /// Derives readiness from problems. Those that do not block it are left out.
    pub fn of(mut problems: Vec<HealthProblem>) -> Self {
        problems.retain(|problem| problem.blocks_readiness);
        let reasons = problems.iter().map(ToString::to_string).collect();
        Self { ready: problems.is_empty(), reasons, problems }
    }
}

impl Health {
    /// Derives health from problems. The most severe one decides the state, and each one above
    /// [`Notice`](ProblemSeverity::Notice) gives a reason.
    pub fn of(problems: &[HealthProblem]) -> Self {
        let counted = || problems.iter().filter(|problem| problem.severity > ProblemSeverity::Notice);
        let state = match counted().map(|problem| problem.severity).max() {
            None => HealthState::Ok,
            Some(ProblemSeverity::Failing) => HealthState::Failing,
            Some(_) => HealthState::Degraded,
        };
        Self { state, reasons: counted().map(ToString::to_string).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::problem_kinds::{CLOCK_SKEWED, LINK_STALLED, LOG_FAILING, RESEEDING};
    use crate::status::{ProblemKind, ProblemSubject};

    fn problems(kinds: &[ProblemKind]) -> Vec<HealthProblem> {
        kinds.iter().map(|kind| HealthProblem::new(*kind, ProblemSubject::site(), kind.name)).collect()
    }

    #[test]
    fn the_most_severe_problem_decides_health_and_a_notice_does_not_count() {
        let health = |kinds: &[ProblemKind]| Health::of(&problems(kinds));
        assert_eq!(health(&[CLOCK_SKEWED]), Health { state: HealthState::Ok, reasons: Vec::new() });
        assert_eq!(health(&[LINK_STALLED]).state, HealthState::Degraded);
        let failing = health(&[LINK_STALLED, LOG_FAILING, CLOCK_SKEWED]);
        assert_eq!(failing.state, HealthState::Failing);
        assert_eq!(failing.reasons, ["link_stalled", "log_failing"]);
    }

    #[test]
    fn only_the_problems_that_block_readiness_are_its_reasons() {
        assert!(Readiness::of(problems(&[LINK_STALLED])).ready);
        let readiness = Readiness::of(problems(&[LOG_FAILING, LINK_STALLED, CLOCK_SKEWED, RESEEDING]));
        assert_eq!(readiness.problems, problems(&[LOG_FAILING, CLOCK_SKEWED, RESEEDING]));
        assert!(!readiness.ready);
        assert_eq!(readiness.reasons, ["log_failing", "clock_skewed", "reseeding"]);
    }
}
