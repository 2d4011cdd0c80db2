//! Decides which node answers a request, and makes the request wait while there is none.

use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, RETRY_AFTER};
use axum::response::{IntoResponse, Response};
use tidewire_cluster::forwarding::{FORWARDED, Forwarded, OWNER, OwnerWait};
use tidewire_cluster::status::NodeRole;
use tidewire_core::error::{Error, ErrorKind};

use super::NodeApi;
use super::gate::Admission;
use super::probes::is_node_probe;
use super::request::{AttemptFailure, RoutedRequest};
use crate::api::add_common_headers;
use crate::failure::{RequestFailure, invalid};

impl NodeApi {
    pub(super) async fn dispatch(&self, request: Request) -> Response {
        let mut request = RoutedRequest::new(request);
        let mut response = match self.attempt_until_answered(&mut request).await {
            Ok(response) => response,
            Err(failure) => {
                request.discard_body().await;
                self.own_response(failure.into_response(), &request)
            }
        };
        if request.forwarded.is_some() {
            response.headers_mut().entry(OWNER).or_insert_with(|| self.own_url.clone());
        }
        response
    }

    /// Completes a response that does not come from an owner.
    fn own_response(&self, mut response: Response, request: &RoutedRequest) -> Response {
        add_common_headers(&mut response, &request.parts, &self.config);
        response
    }

    async fn attempt_until_answered(&self, request: &mut RoutedRequest) -> Result<Response, RequestFailure> {
        self.read_marker(request)?;
        let mut wait = OwnerWait::default();
        loop {
            let reason = match self.attempt(request).await {
                Ok(response) => return Ok(response),
                Err(AttemptFailure::Final(failure)) => return Err(failure),
                Err(AttemptFailure::Retry(reason)) => reason,
            };
            if !wait.pause(&self.stop).await {
                self.metrics.unavailable.inc();
                return Err(not_processed(&reason));
            }
        }
    }

    /// Removes and checks the header that another node has added.
    fn read_marker(&self, request: &mut RoutedRequest) -> Result<(), RequestFailure> {
        let Some(value) = request.parts.headers.remove(FORWARDED) else { return Ok(()) };
        let marker = Forwarded::parse(&value)
            .ok_or_else(|| invalid("the header Tidewire-Forwarded is reserved for nodes; remove it"))?;
        let marker = request.forwarded.insert(marker);
        if marker.cluster != self.routes.own().id().as_str() {
            return Err(misdirected());
        }
        if marker.needs_token && !self.config.asks_for_token() {
            let message = "the owner cannot check this token, because it has none configured; give all nodes the same \
                tokens, and restart those that started without any";
            return Err(Error::new(ErrorKind::Refused, message).into());
        }
        Ok(())
    }

    async fn attempt(&self, request: &mut RoutedRequest) -> Result<Response, AttemptFailure> {
        let local = self.local();
        if is_node_probe(&request.parts, local.is_some()) {
            let probe = self.probe(&request.parts, request.forwarded.is_some(), local.as_deref());
            let response = Box::pin(probe).await?;
            return Ok(self.own_response(response, request));
        }
        // The futures are boxed so that they do not enlarge that of every request to an owner.
        let Some(local) = local else { return Box::pin(self.attempt_as_standby(request)).await };
        if self.routes.has_other_clusters()
            && let Some(response) = Box::pin(self.try_other_clusters(&local.api, request)).await?
        {
            return Ok(response);
        }
        local.answer(request).await
    }

    async fn attempt_as_standby(&self, request: &mut RoutedRequest) -> Result<Response, AttemptFailure> {
        let (tree, needs_token) = match self.admit(&request.parts)? {
            Admission::Preflight(response) => return Ok(self.own_response(response, request)),
            Admission::Request { tree, needs_token } => (tree, needs_token),
        };
        let is_taking_over = self.node.role() == NodeRole::TakingOver;
        // The sender knows best where else to try, and a request that is passed on could travel in a circle.
        if request.forwarded.is_some() && !is_taking_over {
            return Err(misdirected().into());
        }
        let own = self.routes.own();
        let home = match tree {
            // Until the descriptor has been read, the own cluster seems to have no trees.
            Some(tree)
                if self.routes.has_other_clusters()
                    && !own.has_tree(&tree)
                    && request.forwarded.is_none() =>
            {
                if self.node.view().epoch > 0 {
                    self.routes.known_home(&tree).await?
                } else {
                    None
                }
            }
            _ => None,
        };
        if home.is_none() && is_taking_over {
            return Err(AttemptFailure::Retry(Error::new(
                ErrorKind::Unavailable,
                "this node is taking over",
            )));
        }
        self.forward(home.unwrap_or(own), request, needs_token).await
    }
}

/// Declines a forwarded request without processing it. The sender tries again once it knows the owner.
pub(super) fn misdirected() -> RequestFailure {
    let error =
        Error::new(ErrorKind::Unavailable, "this node does not serve the cluster that the request is for");
    RequestFailure::Status(StatusCode::MISDIRECTED_REQUEST, error, Some((CONNECTION, "close")))
}

/// Returns the failure for a request that has reached no owner.
pub(super) fn not_processed(reason: &Error) -> RequestFailure {
    let message = format!("the request was not processed, because {reason}; retry in a moment");
    let error = Error::new(ErrorKind::Unavailable, message);
    RequestFailure::Status(StatusCode::SERVICE_UNAVAILABLE, error, Some((RETRY_AFTER, "1")))
}
