//! The index page and the status and readiness endpoints.

use std::collections::BTreeSet;

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use tidewire_cluster::frontend::access::Caller;
use tidewire_cluster::status::Readiness;
use tidewire_core::error::Error;

use super::api::Api;
use super::json::json_answer;
use super::ui::{asks_for_page, page};

const PAGE: &str = "
PUT GET DELETE  /v1/trees/{tree}/keys/{key}   percent-encoded key, raw value in the body
POST            /v1/trees/{tree}/keys/{key}   {\"op\":\"increment\",\"by\":1}; counters, collections, deadlines
GET             /v1/trees/{tree}/elements/{key}   ?after= &limit= &reverse=, or ?element=
GET             /v1/trees/{tree}/keys         ?prefix= &after= &limit=
POST            /v1/trees/{tree}/delete-where {\"prefix\":\"k\",\"value\":\"v\",\"dry_run\":true}
POST            /v1/trees/{tree}/batch        {\"ops\":[{\"op\":\"set\",\"key\":\"k\",\"value\":\"v\"}]}
POST            /v1/batch                     {\"trees\":{\"orders\":{\"ops\":[...]},\"stock\":{\"ops\":[...]}}}; atomic across trees
GET             /v1/sagas                     open sagas; GET .../{name}, POST .../{name}/prepare|commit|abort
GET             /v1/trees/{tree}/changes      ?from=now|beginning or ?cursor=, &resolved=true, &conflicts=true; stays open (curl -N)
POST            /v1/trees/{tree}/readers/{name}   ?cursor= acknowledges changes?as={name} up to that cursor
GET POST PUT    /v1/stream/{path}             ?offset= &live=long-poll|sse; Durable Streams protocol
GET POST PUT    /v1/stream/__ds/subscriptions/{name}   consumers; POST .../claim|ack|release|retry|dead-letter
GET             /v1/trees/{tree}/trace        ?key= shows which sites, sinks and readers have its last write
GET             /v1/trees/{tree}/digest       a checksum that is equal on sites with the same data
GET             /v1/trees/{tree}/saturation   how full the write buffer is, for producers that pace themselves
POST            /v1/trees/{tree}/verify       ?peer= lists the keys that differ from that peer
GET             /v1/trees/{tree}/export       streams and consumers as JSON lines; POST .../import loads them
POST            /v1/admin/trees/{tree}/snapshot   write a snapshot, so the next start replays less
POST            /v1/admin/backup?name=        write a backup to backup.dir or backup.store
POST            /v1/admin/trees/{tree}/gc?dry_run=   trim unneeded log records and report the result
POST            /v1/admin/trees/{tree}/repair?peer=  &dry_run= &prefer=here|there &force= repairs keys from that peer
GET POST        /v1/admin/trees               POST .../{tree}/set, DELETE .../{tree}?force=
GET             /v1/status                    trees, peers, sinks, sources, health; /v1/status/history: the last hour
GET POST        /v1/admin/sinks               POST .../{name}/pause|resume|restart|change|reset|accept|resend|skip, DELETE .../{name}
GET             /v1/admin/sink-settings       the settings of the sinks that were added by command
GET             /v1/admin/sources             POST .../{name}/pause|resume|reset|takeover
GET             /v1/admin/readers             named readers; DELETE .../{name}
GET             /v1/admin/dead-letters/{sink} records that the sink's destination rejected
GET             /v1/admin/trees/{tree}/dead-letters   records that cannot be applied; POST .../{dot}/replay, DELETE .../{dot}
GET POST        /v1/admin/peers               POST .../{id}/pause|resume|complete|restart|reseed|seal|retire, DELETE .../{id}
GET             /v1/admin/edges               the edge sites of a hub; POST .../{id}/set|renew
GET             /v1/admin/nodes               the owner and the standbys; POST .../handover?to=, POST /v1/admin/stores/{name}/move|reclaim
GET             /openapi.json                 the OpenAPI description, for client generators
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
        if let Caller::Token(token) = caller {
            status.token_secrets = Some(BTreeSet::from_iter(&token.secrets).len());
        }
        status.listen.http.get_or_insert_with(|| self.config.address.to_string());
        json_answer(&status)
    }

    pub(super) fn saturation(&self, tree: &str) -> Result<Response, Error> {
        Ok(json_answer(&self.tree(tree)?.saturation()))
    }

    pub(super) fn ready(&self, query: Option<&str>) -> Response {
        // Any other query reports the readiness of everything, including sinks.
        let alone = query.unwrap_or_default().split('&').any(|part| part == "sinks=false");
        readiness_response(&self.site.readiness(!alone))
    }
}

/// Builds the response of `/readyz`.
pub(super) fn readiness_response(readiness: &Readiness) -> Response {
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, json_answer(readiness)).into_response()
}
