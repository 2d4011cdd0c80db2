//! `/healthz`, `/readyz` and `/metrics`, which every node answers itself.

use std::time::Duration;

use axum::http::header::ALLOW;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use tidewire_cluster::forwarding::OwnerReadiness;
use tidewire_cluster::status::causes::ports as causes;
use tidewire_cluster::status::problem_starts::ProblemStarts;
use tidewire_cluster::status::{HealthProblem, NodeRole, Readiness};

use super::NodeApi;
use super::gate::Admission;
use super::local::LocalOwner;
use super::routing::misdirected;
use crate::failure::{RequestFailure, allowed};
use crate::json::json_answer;
use crate::metrics::metrics_response;

const METHODS: &str = "GET, HEAD";
/// How long a standby waits for the owner's readiness. Kubernetes gives a probe one second by default.
const OWNER_TIMEOUT: Duration = Duration::from_millis(800);

/// The start times of the problems that only a probe finds. Each form of the probe finds other problems, so it must not
/// end those of the others.
#[derive(Default)]
pub(super) struct ProbeProblems {
    for_owner: ProblemStarts,
    with_sinks: ProblemStarts,
    without_sinks: ProblemStarts,
}

/// Whether a request is a probe that the node answers, and not the API of its cluster.
pub(super) fn is_node_probe(parts: &Parts, is_owner: bool) -> bool {
    match parts.uri.path() {
        "/readyz" => !is_owner || has_parameter(parts, "owner"),
        "/healthz" | "/metrics" => !is_owner,
        _ => false,
    }
}

impl NodeApi {
    pub(super) async fn probe(
        &self,
        parts: &Parts,
        is_from_node: bool,
        local: Option<&LocalOwner>,
    ) -> Result<Response, RequestFailure> {
        if let Admission::Preflight(response) = self.admit(parts)? {
            return Ok(response);
        }
        if parts.method == Method::OPTIONS {
            return Ok((StatusCode::NO_CONTENT, [(ALLOW, allowed(METHODS))]).into_response());
        }
        if ![Method::GET, Method::HEAD].contains(&parts.method) {
            return Err(RequestFailure::Method(METHODS));
        }
        match parts.uri.path() {
            "/healthz" => Ok("ok\n".into_response()),
            "/metrics" => Ok(metrics_response(self.node.metrics(), &parts.headers)),
            _ => self.readiness(parts, is_from_node, local).await,
        }
    }

    async fn readiness(
        &self,
        parts: &Parts,
        is_from_node: bool,
        local: Option<&LocalOwner>,
    ) -> Result<Response, RequestFailure> {
        let (wants_owner, ignores_sinks) =
            (has_parameter(parts, "owner"), has_parameter(parts, "sinks=false"));
        let not_owner =
            |role: &str| vec![causes::NOT_OWNER.problem(self.node.problem_subject(), &[("role", &role)])];
        let problems = match local {
            // Health does not count, because peers may have to reach the owner before it can become healthy.
            Some(local) if local.has_lease() => Vec::new(),
            Some(_) => vec![causes::NO_LEASE.problem(self.node.problem_subject(), &[])],
            None if self.node.role() == NodeRole::TakingOver => not_owner("taking over"),
            None if is_from_node => return Err(misdirected()),
            None if wants_owner => not_owner("a standby"),
            None => self.standby_problems(ignores_sinks).await,
        };
        let starts = match (wants_owner, ignores_sinks) {
            (true, _) => &self.probe_problems.for_owner,
            (false, false) => &self.probe_problems.with_sinks,
            (false, true) => &self.probe_problems.without_sinks,
        };
        let problems = starts.date_all(|| self.node.wall_millis(), || problems);
        let Readiness { ready, reasons, problems, .. } = Readiness::of(problems);
        let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        let redis = self.redis.filter(|_| ready && is_from_node);
        Ok((status, json_answer(&OwnerReadiness { ready, reasons, problems, redis })).into_response())
    }

    /// A standby is ready if it could take over, and if it can forward requests to an owner that is ready.
    async fn standby_problems(&self, ignores_sinks: bool) -> Vec<HealthProblem> {
        let query = if ignores_sinks { "sinks=false" } else { "sinks=true" };
        let asked = async { self.routes.own().owner()?.readiness(query, OWNER_TIMEOUT).await };
        let unavailable = |reason: String| {
            causes::OWNER_UNAVAILABLE.problem(self.node.problem_subject(), &[("reason", &reason)])
        };
        let mut problems = match asked.await {
            Ok(OwnerReadiness { ready: true, .. }) => Vec::new(),
            Ok(OwnerReadiness { reasons, problems, .. }) => {
                let problem = unavailable(format!("the owner is not ready: {}", reasons.join("; ")));
                vec![problem.since(problems.iter().map(|cause| cause.since_ms).min().unwrap_or(0))]
            }
            Err(error) => vec![unavailable(error.to_string())],
        };
        // Settings that differ from the owner's are only a warning. Otherwise a rolling change of them could not proceed.
        let own = self.node.problems();
        if own.iter().any(|problem| problem.blocks_readiness) {
            // A standby that cannot take over reports its warnings too, because they may explain why.
            problems.extend(own.into_iter().map(|mut problem| {
                problem.blocks_readiness = true;
                problem
            }));
        }
        problems
    }
}

fn has_parameter(parts: &Parts, parameter: &str) -> bool {
    let mut parameters = parts.uri.query().unwrap_or_default().split('&');
    // Generated clients cannot send a parameter without a value.
    parameters.any(|given| matches!(given.strip_prefix(parameter), Some("" | "=" | "=true")))
}
