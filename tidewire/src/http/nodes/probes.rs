//! `/healthz`, `/readyz` and `/metrics`, which every node answers itself.

use std::time::Duration;

use axum::http::header::ALLOW;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};

use super::NodeApi;
use super::gate::Admission;
use super::local::LocalOwner;
use super::request::RoutedRequest;
use super::routing::misdirected;
use crate::forwarding::OwnerReadiness;
use crate::http::failure::{RequestFailure, allowed};
use crate::http::json::json_answer;
use crate::http::metrics::metrics_response;
use crate::status::NodeRole;

const METHODS: &str = "GET, HEAD";
/// How long a standby waits for the owner's readiness. Kubernetes gives a probe one second by default.
const OWNER_TIMEOUT: Duration = Duration::from_millis(800);

impl NodeApi {
    /// Whether this is a probe that the cluster's own API does not answer.
    pub(super) fn is_own_probe(request: &RoutedRequest, is_owner: bool) -> bool {
        match request.parts.uri.path() {
            "/readyz" => !is_owner || has_parameter(request, "owner"),
            "/healthz" | "/metrics" => !is_owner,
            _ => false,
        }
    }

    pub(super) async fn probe(
        &self,
        request: &RoutedRequest,
        local: Option<&LocalOwner>,
    ) -> Result<Response, RequestFailure> {
        let parts = &request.parts;
        let response = match (self.admit(parts)?, parts.uri.path()) {
            (Admission::Preflight(response), _) => response,
            _ if parts.method == Method::OPTIONS => {
                (StatusCode::NO_CONTENT, [(ALLOW, allowed(METHODS))]).into_response()
            }
            _ if ![Method::GET, Method::HEAD].contains(&parts.method) => {
                return Err(RequestFailure::Method(METHODS));
            }
            (_, "/healthz") => "ok\n".into_response(),
            (_, "/metrics") => metrics_response(self.node.metrics(), &parts.headers),
            _ => {
                let readiness = self.readiness(request, local).await?;
                let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
                (status, json_answer(&readiness)).into_response()
            }
        };
        Ok(self.own_response(response, request))
    }

    async fn readiness(
        &self,
        request: &RoutedRequest,
        local: Option<&LocalOwner>,
    ) -> Result<OwnerReadiness, RequestFailure> {
        let reasons = match local {
            // Health does not count, because peers may have to reach the owner before it can become healthy.
            Some(local) if local.has_lease() => Vec::new(),
            Some(_) => vec!["this node has not been able to renew its lease".to_owned()],
            None if self.node.role() == NodeRole::TakingOver => vec!["this node is taking over".to_owned()],
            None if request.forwarded.is_some() => return Err(misdirected()),
            None if has_parameter(request, "owner") => vec!["this node is a standby".to_owned()],
            None => self.standby_problems(has_parameter(request, "sinks=false")).await,
        };
        let redis = self.redis.filter(|_| reasons.is_empty() && request.forwarded.is_some());
        Ok(OwnerReadiness { ready: reasons.is_empty(), reasons, redis })
    }

    /// A standby is ready if it could take over, and if it can forward requests to an owner that is ready.
    async fn standby_problems(&self, ignores_sinks: bool) -> Vec<String> {
        let query = if ignores_sinks { "sinks=false" } else { "sinks=true" };
        let asked = async { self.routes.own().owner()?.readiness(query, OWNER_TIMEOUT).await };
        let mut reasons = match asked.await {
            Ok(OwnerReadiness { ready: true, .. }) => Vec::new(),
            Ok(OwnerReadiness { reasons, .. }) => {
                vec![format!("the owner is not ready: {}", reasons.join("; "))]
            }
            Err(error) => vec![error.to_string()],
        };
        reasons.extend(self.node.status().problems);
        reasons
    }
}

fn has_parameter(request: &RoutedRequest, parameter: &str) -> bool {
    let mut parameters = request.parts.uri.query().unwrap_or_default().split('&');
    // Generated clients cannot send a parameter without a value.
    parameters.any(|given| matches!(given.strip_prefix(parameter), Some("" | "=" | "=true")))
}
