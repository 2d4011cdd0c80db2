//! The status and the readiness of a site together with its problems, and the health that follows from those.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    BackupStatus, Health, HealthProblem, HealthState, HomeStatus, LatencyStatus, MemoryStatus,
    ProblemSeverity, SharedSettings, Status, ValueStatus,
};

/// A [`Status`] with the problems from which its health is derived, as returned by
/// [`Cluster::detailed_status`](crate::Cluster::detailed_status) and by `/v1/status`.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct DetailedStatus {
    /// The status. In JSON, its fields are at the top level.
    #[serde(flatten)]
    pub status: Status,
    /// The problems, in the order of the health reasons.
    #[serde(default)]
    pub problems: Vec<HealthProblem>,
    /// For each tree that cannot merge deadlines yet, the sites that are not known to support that.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub awaited_upgrades: BTreeMap<String, Vec<String>>,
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
}

impl DetailedStatus {
    /// Combines a status with the problems that were found at the same moment.
    pub fn new(status: Status, problems: Vec<HealthProblem>) -> Self {
        Self {
            status,
            problems,
            homes: Vec::new(),
            settings: None,
            clock_ms: None,
            joined_peers: Vec::new(),
            awaited_upgrades: BTreeMap::new(),
            evicting_sites: BTreeMap::new(),
            sink_streams: BTreeMap::new(),
            values: BTreeMap::new(),
            memory: None,
            backup: None,
            latency: BTreeMap::new(),
            token_secrets: None,
        }
    }

    /// Keeps only the chosen trees and their details. Links, sinks, sources and problems stay.
    pub fn retain_trees(&mut self, is_kept: &dyn Fn(&str) -> bool) {
        self.status.trees.retain(|tree| is_kept(&tree.name));
        self.homes.retain(|home| is_kept(&home.tree));
        self.awaited_upgrades.retain(|tree, _| is_kept(tree));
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
        let status = &mut self.status;
        for tree in &mut status.trees {
            tree.held_parts.retain(|held| sees(&held.partner));
            tree.sagas.retain(|saga| saga.trees.iter().all(|name| sees(name)));
            if let Some(cause) = &mut tree.stuck_batch {
                "the cause is shown only with a token for all trees".clone_into(cause);
            }
        }
        status.peers.retain(|peer| sees(&peer.tree));
        status.sinks.retain(|sink| sees(&sink.tree));
        status.sources.retain(|source| sees(&source.tree));
        (status.node, status.last_shutdown) = (None, None);
        status.members.clear();
        status.listen.refused.clear();
        status.health.reasons.clear();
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

    /// Returns the reasons as an error if the site is not ready.
    ///
    /// # Errors
    /// Returns one reason for each problem.
    pub fn into_result(self) -> Result<(), Vec<String>> {
        if self.ready { Ok(()) } else { Err(self.reasons) }
    }
}

/// For a site that describes its problems only as text.
impl From<Result<(), Vec<String>>> for Readiness {
    fn from(result: Result<(), Vec<String>>) -> Self {
        Self { ready: result.is_ok(), reasons: result.err().unwrap_or_default(), problems: Vec::new() }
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
        assert_eq!(Readiness::of(problems(&[LINK_STALLED])).into_result(), Ok(()));
        let readiness = Readiness::of(problems(&[LOG_FAILING, LINK_STALLED, CLOCK_SKEWED, RESEEDING]));
        assert_eq!(readiness.problems, problems(&[LOG_FAILING, CLOCK_SKEWED, RESEEDING]));
        assert_eq!(
            readiness.into_result().expect_err("not ready"),
            ["log_failing", "clock_skewed", "reseeding"]
        );
    }
}
