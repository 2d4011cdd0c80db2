//! Serves streams with the public Durable Streams protocol.
//!
//! Each stream has a URL. PUT creates it, POST appends to it, and GET reads from an offset. A read can wait for new
//! items, either by long polling or with server-sent events. An offset is the position of the last item that the reader
//! has received.

mod claim_tokens;
mod events;
mod fork;
mod key_source;
mod read;
mod subscription_json;
mod subscription_paths;
mod subscriptions;
mod text;
mod urls;
mod webhooks;
mod write;

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, HeaderName, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
pub(super) use key_source::{FIRST_KEY, KEY_PREFIX};
use serde_json::json;
pub(super) use subscriptions::may_show_a_claim;
use tidewire_cluster::stream_content::{OCTETS, essence, is_json};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{StreamInfo, StreamOptions, StreamPosition, Tree};
pub(super) use urls::{is_reserved, stream_path};
pub use webhooks::WebhookConfig;
pub(super) use webhooks::{PUBLIC_KEYS, serve_webhooks};

use super::api::Api;
use super::failure::{RequestFailure, invalid};
use super::json::json_answer;
use super::query::Query;

const NEXT_OFFSET: HeaderName = HeaderName::from_static("stream-next-offset");
const UP_TO_DATE: HeaderName = HeaderName::from_static("stream-up-to-date");
const CLOSED: HeaderName = HeaderName::from_static("stream-closed");
const CURSOR: HeaderName = HeaderName::from_static("stream-cursor");
const TTL: HeaderName = HeaderName::from_static("stream-ttl");
const EXPIRES_AT: HeaderName = HeaderName::from_static("stream-expires-at");
const SEQUENCE: HeaderName = HeaderName::from_static("stream-seq");
const ENCODING: HeaderName = HeaderName::from_static("stream-sse-data-encoding");
const FORKED_FROM: HeaderName = HeaderName::from_static("stream-forked-from");
const FORK_OFFSET: HeaderName = HeaderName::from_static("stream-fork-offset");
const FORK_PART: HeaderName = HeaderName::from_static("stream-fork-sub-offset");
const PRODUCER_ID: HeaderName = HeaderName::from_static("producer-id");
const PRODUCER_EPOCH: HeaderName = HeaderName::from_static("producer-epoch");
const PRODUCER_SEQ: HeaderName = HeaderName::from_static("producer-seq");
const PRODUCER_EXPECTED: HeaderName = HeaderName::from_static("producer-expected-seq");
const PRODUCER_RECEIVED: HeaderName = HeaderName::from_static("producer-received-seq");

const TRUE: HeaderValue = HeaderValue::from_static("true");

impl Api {
    /// Answers a request about a stream.
    pub(super) async fn stream(
        &self,
        tree: &Tree,
        path: &str,
        parts: &Parts,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let is_trim = parts.method == Method::DELETE && !is_reserved(path);
        if !parts.method.is_safe() && !is_trim {
            Query::parse(parts.uri.query(), &[])?;
        }
        if is_reserved(path) {
            return self.subscription(tree, path, parts, body).await;
        }
        let stream = tree.stream(stream_path(tree, path)?);
        match parts.method {
            Method::PUT => self.create_stream((tree, &stream), parts, body).await,
            Method::POST => self.append_to_stream(&stream, parts, body).await,
            Method::DELETE => {
                stream.existing()?;
                let before = Query::parse(parts.uri.query(), &["before"])?.take_text("before")?;
                match before.map(|text| text.parse()).transpose() {
                    Ok(None) => stream.delete().await?,
                    Ok(Some(before)) => stream.trim(before).await?,
                    Err(_) => {
                        return Err(invalid("before must be the number of the first item to keep").into());
                    }
                }
                Ok(StatusCode::NO_CONTENT.into_response())
            }
            Method::HEAD => Ok(head(&stream.existing()?)),
            _ => self.read_stream(stream, parts).await,
        }
    }

    /// The streams of a tree, in the order of their paths.
    pub(super) fn list_streams(&self, tree: &Tree, raw: Option<&str>) -> Result<Response, Error> {
        let mut query = Query::parse(raw, &["prefix", "after", "limit"])?;
        let limit = query.take_text("limit")?.map_or(Ok(100), |text| text.parse());
        let limit = limit.ok().filter(|limit| (1..=1_000).contains(limit));
        let limit = limit.ok_or_else(|| invalid("limit must be a number from 1 to 1000"))?;
        let (prefix, after) = (query.take_text("prefix")?.unwrap_or_default(), query.take_text("after")?);
        let mut found = Vec::new();
        for prefix in Tree::stream_prefixes(&prefix) {
            found.extend(tree.streams(prefix, after.as_deref(), limit)?);
        }
        found.sort_unstable_by(|one, other| one.path.cmp(&other.path));
        found.truncate(limit);
        let next = found.last().filter(|_| found.len() == limit).map(|last| last.path.clone());
        let streams: Vec<_> = found.iter().map(stream_json).collect();
        Ok(json_answer(&json!({"streams": streams, "next": next})))
    }

    /// Answers a preflight request for a stream. It names no allowed origin, so only this server's pages can use it.
    pub(super) fn preflight() -> Response {
        let headers = format!(
            "authorization, content-type, {IF_NONE_MATCH}, {TTL}, {EXPIRES_AT}, {SEQUENCE}, {CLOSED}, {FORKED_FROM}, {FORK_OFFSET}, {FORK_PART}, {KEY_PREFIX}, {FIRST_KEY}, {PRODUCER_ID}, {PRODUCER_EPOCH}, {PRODUCER_SEQ}"
        );
        let methods = "GET, HEAD, PUT, POST, DELETE";
        let answer =
            [("access-control-allow-headers", headers), ("access-control-allow-methods", methods.to_owned())];
        (StatusCode::NO_CONTENT, answer).into_response()
    }
}

fn stream_json(info: &StreamInfo) -> serde_json::Value {
    let mut json = json!({
        "path": info.path,
        "home": info.home,
        "content_type": if info.options.content_type.is_empty() { OCTETS } else { &info.options.content_type },
        "first": info.first,
        "last": info.last.number,
        "closed": info.is_closed,
        "next_offset": info.last.to_string(),
        "forked_from": info.forked_from.as_ref().map(|from| &from.path),
    });
    if let Some(keys) = &info.options.keys {
        json["key_prefix"] = json!(keys.prefix);
        json["first_key"] = json!(keys.first_key);
        json["missing_key"] = json!(info.gap.map(|item| keys.key_of(item)));
    }
    json
}

fn missing(path: &str) -> Error {
    Error::new(ErrorKind::NotFound, format!("there is no stream {path:?}"))
}

/// Builds the response to HEAD.
fn head(info: &StreamInfo) -> Response {
    let StreamOptions { ttl_seconds, expires_at_ms, .. } = info.options;
    let mut response = with_offset(StatusCode::OK, info.last, info.is_closed);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, content_type_header(&info.options.content_type));
    headers.extend(ttl_seconds.map(|ttl| (TTL, ttl.into())));
    headers.extend(expires_at_ms.map(|millis| (EXPIRES_AT, write::moment_text(millis))));
    key_source::describe(info.options.keys.as_ref(), headers);
    response
}

fn with_offset(status: StatusCode, last: StreamPosition, is_closed: bool) -> Response {
    let mut response = (status, [(NEXT_OFFSET, last.to_string())]).into_response();
    response.headers_mut().extend(is_closed.then_some((CLOSED, TRUE)));
    response
}

fn content_type_header(content_type: &str) -> HeaderValue {
    let text = Some(content_type).filter(|text| !text.is_empty());
    HeaderValue::from_str(text.unwrap_or(OCTETS)).unwrap_or(HeaderValue::from_static(OCTETS))
}
