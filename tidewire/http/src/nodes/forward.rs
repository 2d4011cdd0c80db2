//! Sends a request to the owner of a cluster, and streams the response back.
//!
//! A write is sent again only if it is certain that no node has processed it: no connection was made, or the node
//! declined it with status 421. In every other failure its outcome is unknown.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TE, TRANSFER_ENCODING, UPGRADE, VIA};
use axum::http::{HeaderValue, StatusCode, Version};
use axum::response::Response;
use tidewire_cluster::forwarding::{ClusterRoute, FORWARDED, Forwarded, OWNER, RemoteOwner};
use tidewire_core::error::Error;
use tidewire_core::metrics::Metrics;
use tidewire_core::metrics::series::Counter;

use super::NodeApi;
use super::request::{AttemptFailure, RoutedRequest};
use super::response_body::ForwardedBody;
use super::routing::not_processed;

tidewire_core::metrics! {
    /// The family behind [`ForwardMetrics`].
    struct ForwardSeries by [outcome] {
        /// HTTP requests that were meant for another node. The outcome is `answered`, `unavailable` (no owner was
        /// reached, so the client got 503) or `outcome_unknown` (a write got 504). Only with `[site]`. See
        /// docs/reference/http.md#several-nodes.
        requests: Counter = "tidewire_forwarded_requests",
    }
}

/// The numbers of requests that were meant for another node, by outcome.
pub(super) struct ForwardMetrics {
    answered: Counter,
    pub(super) unavailable: Counter,
    outcome_unknown: Counter,
}

impl ForwardMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let counter = |outcome| ForwardSeries::new(metrics, [outcome]).requests;
        Self {
            answered: counter("answered"),
            unavailable: counter("unavailable"),
            outcome_unknown: counter("outcome_unknown"),
        }
    }
}

impl NodeApi {
    /// Makes one attempt to have the owner of a cluster answer a request.
    pub(super) async fn forward(
        &self,
        route: &ClusterRoute,
        request: &mut RoutedRequest,
        needs_token: bool,
    ) -> Result<Response, AttemptFailure> {
        let owner = route.owner().map_err(AttemptFailure::Retry)?;
        request.body.buffer().await?;
        if !request.body.is_replayable() {
            // The body can be sent only once, so one more round trip is worth it.
            owner.confirm().await.map_err(AttemptFailure::Retry)?;
        }
        let mut connection = owner.connection().await.map_err(AttemptFailure::Retry)?;
        let outgoing = outgoing(request, &owner, needs_token);
        let sent = tokio::select! {
            biased;
            sent = connection.sender.try_send_request(outgoing) => sent,
            reason = owner.lost() => return Err(self.interrupted(&owner, request, reason)),
        };
        let response = match sent {
            Ok(response) => response,
            Err(mut error) => {
                let problem = format!("closed the connection ({})", error.error());
                return Err(match error.take_message() {
                    Some(_unsent) => self.declined(&owner, request, &problem),
                    None => self.interrupted(&owner, request, &problem),
                });
            }
        };
        owner.heard();
        if response.status() == StatusCode::MISDIRECTED_REQUEST {
            return Err(self.declined(
                &owner,
                request,
                "does not serve the site (if this persists, check its site.url)",
            ));
        }
        if !response.headers().contains_key(OWNER) {
            let problem =
                format!("answered with status {}, but not as a node (check its site.url)", response.status());
            return Err(self.interrupted(&owner, request, &problem));
        }
        self.metrics.answered.inc();
        let mut response =
            response.map(|body| Body::new(ForwardedBody::new(body, connection, Arc::clone(&owner))));
        for name in [CONNECTION, TRANSFER_ENCODING] {
            response.headers_mut().remove(name);
        }
        Ok(response)
    }

    /// Handles a request that the node has certainly not processed.
    fn declined(&self, owner: &RemoteOwner, request: &RoutedRequest, problem: &str) -> AttemptFailure {
        let reason = owner.unavailable(problem);
        if request.body.is_replayable() {
            return AttemptFailure::Retry(reason);
        }
        self.metrics.unavailable.inc();
        not_processed(&reason).into()
    }

    /// Handles a request that the node may have processed.
    fn interrupted(&self, owner: &RemoteOwner, request: &RoutedRequest, problem: &str) -> AttemptFailure {
        if request.parts.method.is_safe() {
            return self.declined(owner, request, problem);
        }
        self.metrics.outcome_unknown.inc();
        let reason = owner.unavailable(problem);
        let message = format!(
            "the write was forwarded, but {reason}; check whether it took effect before you repeat it"
        );
        Error::outcome_unknown(message).into()
    }
}

/// Builds the request to the owner. It differs from the client's only in the headers that concern one connection.
///
/// Headers that `Connection` lists are kept. A server ignores that list, so a client must not be able to use it to hide
/// a header from the owner.
fn outgoing(request: &mut RoutedRequest, owner: &RemoteOwner, needs_token: bool) -> Request {
    let mut outgoing = Request::new(request.body.take());
    *outgoing.method_mut() = request.parts.method.clone();
    *outgoing.uri_mut() = request.parts.uri.clone();
    let headers = outgoing.headers_mut();
    headers.clone_from(&request.parts.headers);
    for name in [CONNECTION, EXPECT, TE, UPGRADE] {
        headers.remove(name);
    }
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
    if request.parts.version < Version::HTTP_11 {
        // The owner takes HTTP/1.0 as a sign of a proxy when it builds a `Location`. That version needs no `Host`.
        headers.append(VIA, HeaderValue::from_static("1.0 tidewire"));
        headers.entry(HOST).or_insert(HeaderValue::from_static("localhost"));
    }
    let marker = Forwarded {
        hops: request.hops().saturating_add(1),
        cluster: owner.cluster().to_string(),
        needs_token: needs_token || request.forwarded.as_ref().is_some_and(|forwarded| forwarded.needs_token),
    };
    headers.insert(FORWARDED, marker.to_header());
    outgoing
}
