//! The status of the cluster over HTTP.

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use super::api::Api;
use super::json::json_answer;
use super::ui::{asks_for_page, page};
use crate::frontend::access::Caller;

const PAGE: &str = "
PUT GET DELETE  /v1/trees/{tree}/keys/{key}   the key percent-encoded, the value as it is
GET             /v1/trees/{tree}/keys         ?prefix= &after= &limit=
POST            /v1/trees/{tree}/batch        {\"ops\":[{\"op\":\"set\",\"key\":\"k\",\"value\":\"v\"}]}
GET             /v1/trees/{tree}/changes      ?from=now|beginning or ?cursor=, &resolved=true; stays open (curl -N)
POST            /v1/trees/{tree}/readers/{name}   ?cursor=: that far is changes?as={name} dealt with
GET POST PUT    /v1/stream/{path}             ?offset= &live=long-poll|sse; Durable Streams protocol
GET             /v1/trees/{tree}/digest       equal on clusters that hold the same
POST            /v1/trees/{tree}/verify       the keys that differ from those of ?peer=
POST            /v1/admin/trees/{tree}/snapshot   write one now: the next start replays less
POST            /v1/admin/backup?name=        copy everything below backup.dir
POST            /v1/admin/trees/{tree}/gc?dry_run=   let the log forget what nobody needs, and report
GET POST        /v1/admin/trees               POST .../{tree}/set, DELETE .../{tree}?force=
GET             /v1/status                    trees, peers, sinks, health; /v1/status/history: the last hour
GET POST        /v1/admin/sinks               POST .../{name}/pause|resume|restart|change|reset|accept|resend|skip, DELETE .../{name}
GET             /v1/admin/readers             who reads changes under a name; DELETE .../{name}
GET             /v1/admin/dead-letters/{sink} what a destination does not take
GET             /v1/admin/trees/{tree}/dead-letters   what can never be applied here; POST .../{dot}/replay, DELETE .../{dot}
GET POST        /v1/admin/peers               POST .../{id}/pause|resume|restart|reseed|seal, DELETE .../{id}
GET             /openapi.json                 all of this for programs that build clients
GET             /healthz /readyz /metrics     /readyz?sinks=false for load balancers
";

impl Api {
    pub(super) fn page(&self, headers: &HeaderMap) -> Response {
        if asks_for_page(headers) {
            return page();
        }
        let version = env!("CARGO_PKG_VERSION");
        format!("tidewire {version}, cluster {}\n{PAGE}", self.site.id()).into_response()
    }

    pub(super) fn status(&self, caller: Caller<'_>) -> Response {
        let mut status = self.site.status();
        caller.narrow(&mut status);
        status.listen.http.get_or_insert_with(|| self.config.address.to_string());
        json_answer(&status)
    }

    pub(super) fn ready(&self, query: Option<&str>) -> Response {
        // Whatever else is asked, the answer is about everything.
        let alone = query.unwrap_or_default().split('&').any(|part| part == "sinks=false");
        match if alone { self.site.readiness_without_sinks() } else { self.site.readiness() } {
            Ok(()) => json_answer(&json!({"ready": true, "reasons": []})),
            Err(reasons) => not_ready(&reasons),
        }
    }
}

/// The answer of `/readyz` when it is no.
pub(super) fn not_ready(reasons: &[String]) -> Response {
    let body = json_answer(&json!({"ready": false, "reasons": reasons}));
    (StatusCode::SERVICE_UNAVAILABLE, body).into_response()
}
