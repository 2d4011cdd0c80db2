//! Delays the response to a write until other sites have it, if the request has the header `Tidewire-Replicas`.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use futures::future::join_all;
use serde_json::{Map, Value, json};
use tidewire_cluster::record_text::version_text;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::Tree;
use tokio::sync::SemaphorePermit;

use super::{REPLICAS, VERSION, text_of, wait_of};
use crate::api::Api;
use crate::conditions::marks_of;
use crate::failure::{RequestFailure, invalid};

/// A request's wish for replicas, with its place among the waiting requests.
pub(crate) struct ReplicaWait<'a> {
    replicas: usize,
    wait: Duration,
    _place: Option<SemaphorePermit<'a>>,
}

impl ReplicaWait<'_> {
    /// Adds the number of replicas to the response of a write. If they are too few, the response becomes an error. It
    /// keeps the results of the write, because the items that a pop returns exist nowhere else.
    async fn report(
        &self,
        reached: usize,
        write: Option<(&Tree, Version)>,
        mut response: Response,
    ) -> Response {
        response.headers_mut().insert(REPLICAS, reached.into());
        let Some((tree, version)) = write.filter(|_| reached < self.replicas) else { return response };
        let (mut head, results) = response.into_parts();
        // The body is already in memory. It is a JSON object, or empty.
        let results = to_bytes(results, usize::MAX).await.unwrap_or_default();
        let mut body: Map<String, Value> = serde_json::from_slice(&results).unwrap_or_default();
        let text = version_text(tree, version);
        let message = format!(
            "the write was stored on this site as {text}, but only {reached} of {} sites confirmed it in time; do not \
             repeat it, because replication continues, and see in `tidewire status` which site is behind",
            self.replicas
        );
        body.entry("version").or_insert(text.into());
        body.insert("error".to_owned(), json!({"kind": "too_few_replicas", "message": message}));
        head.status = StatusCode::GATEWAY_TIMEOUT;
        head.headers.insert(VERSION, marks_of(tree, version).0);
        head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Response::from_parts(head, Value::from(body).to_string().into())
    }
}

impl Api {
    /// Checks the request's wish for replicas, if it has one. Call this before writing, so that a refused request
    /// writes nothing.
    pub(super) fn replica_wait(
        &self,
        tree: &Tree,
        headers: &HeaderMap,
    ) -> Result<Option<ReplicaWait<'_>>, Error> {
        self.replica_wait_all(std::slice::from_ref(tree), headers)
    }

    /// Like [`replica_wait`](Self::replica_wait), for a write to several trees.
    pub(crate) fn replica_wait_all(
        &self,
        trees: &[Tree],
        headers: &HeaderMap,
    ) -> Result<Option<ReplicaWait<'_>>, Error> {
        let Some(text) = text_of(headers, &REPLICAS)? else { return Ok(None) };
        let replicas = text.trim().parse::<usize>();
        let replicas = replicas
            .map_err(|_| invalid("Tidewire-Replicas must be a number of sites, including this one"))?;
        let wait = wait_of(headers)?;
        for tree in trees {
            tree.check_replicas(replicas)
                .map_err(|error| invalid(format!("nothing was written: {error}")))?;
        }
        let busy =
            "nothing was written, because too many requests are waiting for other sites; retry in a moment";
        let place = (replicas > 1).then(|| self.waits.try_acquire()).transpose();
        Ok(Some(ReplicaWait {
            replicas,
            wait,
            _place: place.map_err(|_| Error::new(ErrorKind::Busy, busy))?,
        }))
    }

    /// Waits for the replicas of a write, and reports their number in its response.
    pub(super) async fn confirm(
        &self,
        wanted: Option<ReplicaWait<'_>>,
        (tree, version): (&Tree, Version),
        response: Response,
    ) -> Response {
        let Some(wanted) = wanted else { return response };
        // The future is boxed so that it does not enlarge that of every plain write.
        Box::pin(self.confirm_all(Some(wanted), &[(tree.clone(), version)], response)).await
    }

    /// Like [`confirm`](Self::confirm), for a write to several trees. Reports the lowest number that a tree reached.
    pub(crate) async fn confirm_all(
        &self,
        wanted: Option<ReplicaWait<'_>>,
        writes: &[(Tree, Version)],
        response: Response,
    ) -> Response {
        let Some(wanted) = wanted else { return response };
        let waits: Vec<_> =
            writes.iter().map(|(tree, version)| self.reached(&wanted, tree, *version)).collect();
        let reached = join_all(waits).await.into_iter().min().unwrap_or(wanted.replicas);
        wanted.report(reached, writes.first().map(|(tree, version)| (tree, *version)), response).await
    }

    async fn reached(&self, wanted: &ReplicaWait<'_>, tree: &Tree, version: Version) -> usize {
        let stop = self.site.stop_token();
        let waited = tokio::select! { biased;
            // This fails if a site has stopped counting since the check.
            waited = tree.wait_for_replicas(version, wanted.replicas, wanted.wait) => waited.ok(),
            () = stop.cancelled() => None,
        };
        waited.unwrap_or_else(|| tree.stability().sites_with(version).len())
    }

    /// Imports streams and consumers, and waits for the replicas of everything that this site has written by then.
    pub(crate) async fn import_replicated(
        &self,
        tree: &Tree,
        (headers, query): (&HeaderMap, Option<&str>),
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let wanted = self.replica_wait(tree, headers)?;
        let response = self.import(tree, query, body).await?;
        Ok(self.confirm(wanted, (tree, tree.stability().last_local_version()), response).await)
    }
}
