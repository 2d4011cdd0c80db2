//! [`LocalOwner`]: answers requests from the cluster that this node owns, and never with stale data.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::internal::AbandonedClients;
use tidewire_core::error::{Error, ErrorKind};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::request::{AttemptFailure, RequestBody, RoutedRequest};
use super::routing::not_processed;
use crate::api::Api;

/// How long a handover waits for the writes in progress.
const LAST_WRITES: Duration = Duration::from_secs(1);
/// How long a request may take after its cluster has stopped.
const LAST_RESPONSES: Duration = Duration::from_secs(1);
/// A node that has lost its lease stops serving a moment after its reads begin to fail.
const RESIGNATION_DELAY: Duration = Duration::from_millis(100);

/// One period in which this node owns its cluster.
pub(super) struct LocalOwner {
    pub(super) api: Api,
    cluster: Cluster,
    /// Cancelled when new requests must go elsewhere.
    withdrawn: CancellationToken,
    /// Cancelled when the cluster has stopped.
    stopped: CancellationToken,
    writes: TaskTracker,
    /// Cancelled when the process begins to close its port.
    closing: CancellationToken,
    abandoned: Arc<AbandonedClients>,
}

impl LocalOwner {
    pub(super) fn new(
        api: Api,
        cluster: Cluster,
        closing: CancellationToken,
        abandoned: Arc<AbandonedClients>,
    ) -> Self {
        let withdrawn = cluster.stop_token().child_token();
        Self {
            api,
            cluster,
            withdrawn,
            stopped: CancellationToken::new(),
            writes: TaskTracker::new(),
            closing,
            abandoned,
        }
    }

    pub(super) fn is_serving(&self) -> bool {
        !self.withdrawn.is_cancelled()
    }

    /// Returns a future that turns new requests away, and waits for the writes in progress. The cluster keeps the
    /// future, which therefore must not refer to the cluster.
    pub(super) fn hold_requests(&self) -> BoxFuture<'static, ()> {
        let (withdrawn, writes) = (self.withdrawn.clone(), self.writes.clone());
        async move {
            withdrawn.cancel();
            writes.close();
            let _timed_out = timeout(LAST_WRITES, writes.wait()).await;
        }
        .boxed()
    }

    pub(super) fn mark_stopped(&self) {
        self.withdrawn.cancel();
        self.stopped.cancel();
    }

    /// Returns whether the lease is valid now, without waiting for its renewal.
    pub(super) fn has_lease(&self) -> bool {
        matches!(self.cluster.check_lease().now_or_never(), Some(Ok(())))
    }

    pub(super) async fn answer(&self, request: &mut RoutedRequest) -> Result<Response, AttemptFailure> {
        // The API charges the body to its budget again.
        if let RequestBody::Received(received) = &request.body {
            request.body = RequestBody::Buffered(received.bytes.clone());
        }
        let answering = self.api.answer(Request::from_parts(request.parts.clone(), request.body.take()));
        let is_write = !request.parts.method.is_safe();
        let _counted = is_write.then(|| self.writes.token());
        let abandoned = async {
            self.stopped.cancelled().await;
            sleep(LAST_RESPONSES).await;
        };
        let response = tokio::select! {
            biased;
            response = answering => response,
            () = abandoned => {
                if self.closing.is_cancelled() && !request.is_repeatable_read() {
                    self.abandoned.count_request();
                }
                let message = "this node stopped serving the site before it finished the request";
                return Err(match request.is_repeatable_read() {
                    true => AttemptFailure::Retry(Error::new(ErrorKind::Unavailable, message)),
                    false => Error::outcome_unknown(format!("{message}; check whether it took effect")).into(),
                });
            }
        };
        // The lease is checked after reading. If it is valid now, no other node had taken over at the time of the read.
        let lease =
            if reveals_data(request, response.status()) { self.cluster.check_lease().await } else { Ok(()) };
        let has_failed = lease.is_err() || response.status() == StatusCode::SERVICE_UNAVAILABLE;
        if has_failed
            && request.is_repeatable_read()
            && timeout(RESIGNATION_DELAY, self.withdrawn.cancelled()).await.is_ok()
        {
            return Err(AttemptFailure::Retry(Error::new(
                ErrorKind::Unavailable,
                "this node has stopped serving the site",
            )));
        }
        lease.map_err(|error| not_processed(&error))?;
        Ok(response)
    }
}

/// Whether a response depends on data that a newer owner may have changed. The status and the probes do not count,
/// because they must work while the store is away. The journal itself confirms a write that succeeds.
fn reveals_data(request: &RoutedRequest, status: StatusCode) -> bool {
    let path = request.parts.uri.path();
    if !path.starts_with("/v1/") || path.starts_with("/v1/status") {
        return false;
    }
    match status.as_u16() {
        404 | 409 | 410 | 412 => request.parts.method.is_safe() || !path.starts_with("/v1/admin/"),
        401 | 403 | 500.. => false,
        _ => request.parts.method.is_safe(),
    }
}
