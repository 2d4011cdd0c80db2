//! Checks the headers that change the meaning of a request.
//!
//! HTTP lets a client make a write conditional, or send a partial or compressed value. Ignoring such a header would
//! overwrite data that the client meant to keep, so a request with an unsupported one is refused.

use std::sync::LazyLock;

use axum::http::header::{
    ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE,
    CONTENT_TYPE, HOST, HeaderName, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE,
    TRANSFER_ENCODING, USER_AGENT,
};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode, Version};
use tidewire_core::error::Error;

use super::failure::{RequestFailure, invalid};
use super::keys::{DEADLINE, REPLICAS, TOKEN, TTL, WAIT};
use super::path::Resource;

/// The date conditions, which are unsupported because a second is too coarse to identify a version.
const DATES: [HeaderName; 2] = [IF_MODIFIED_SINCE, IF_UNMODIFIED_SINCE];
const TAGS: [HeaderName; 2] = [IF_MATCH, IF_NONE_MATCH];
/// The headers of the stream protocol that an append obeys.
const APPEND_HEADERS: [&str; 5] =
    ["producer-id", "producer-epoch", "producer-seq", "stream-seq", "stream-closed"];
/// Those that the creation of a stream obeys.
const CREATION_HEADERS: [&str; 3] = ["stream-ttl", "stream-expires-at", "stream-closed"];
/// The headers that create a fork. Clients repeat them in every later request to it.
const FORK_HEADERS: [&str; 3] = ["stream-forked-from", "stream-fork-offset", "stream-fork-sub-offset"];
/// The prefix of Tidewire's own headers, with likely misspellings.
const OWN_PREFIXES: [&str; 3] = ["tidewire-", "tidewire_", "x-tidewire-"];

/// Headers that change nothing about a request of a key.
static ORDINARY: [HeaderName; 8] =
    [HOST, CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT, ACCEPT, ACCEPT_ENCODING, CONNECTION, AUTHORIZATION];
static NOTHING: LazyLock<HeaderMap> = LazyLock::new(HeaderMap::new);

/// Returns `headers`, or an empty map if all of them are ordinary. That is the case for nearly all requests, and the
/// cheaper lookups save about 5% of the server's work for a put.
pub(super) fn special(headers: &HeaderMap) -> &HeaderMap {
    if headers.keys().all(|name| ORDINARY.contains(name)) { &NOTHING } else { headers }
}

/// The host that a request names; None for an HTTP/1.0 request that names none.
///
/// # Errors
/// 400 unless there is exactly one `Host`, and it is a host with or without a port.
pub(super) fn host_of(parts: &Parts) -> Result<Option<Authority>, RequestFailure> {
    let mut hosts = parts.headers.get_all(HOST).iter();
    let host = match (hosts.next(), hosts.next()) {
        (Some(host), None) => host,
        (None, _) if parts.version < Version::HTTP_11 => return Ok(None),
        (None, _) => return Err(invalid("the request has no Host header").into()),
        (Some(_), Some(_)) => return Err(invalid("the request has more than one Host header").into()),
    };
    let host = Authority::try_from(host.as_bytes()).ok();
    match host.filter(|host| !host.as_str().contains('@') && !host.host().is_empty()) {
        Some(host) => Ok(Some(parts.uri.authority().cloned().unwrap_or(host))),
        None => Err(invalid("the Host header must be a host name or address with an optional port").into()),
    }
}

/// Refuses a write with unsupported headers. A single-key write may have tag conditions, and a batch may be compressed.
///
/// # Errors
/// Returns 412 for a condition, 400 for a partial value, 415 for a compressed body, and 501 for a transfer coding other
/// than `chunked`.
pub(super) fn check_write(headers: &HeaderMap, resource: &Resource) -> Result<(), RequestFailure> {
    if headers.is_empty() {
        return Ok(());
    }
    let tags = TAGS.iter().filter(|_| !matches!(resource, Resource::Key(..)));
    if let Some(name) = DATES.iter().chain(tags).find(|name| headers.contains_key(*name)) {
        let said = format!(
            "{name} is not supported here, so nothing was written; use If-Match or If-None-Match for a key, \
             or \"if\" in a batch"
        );
        return Err(RequestFailure::Status(StatusCode::PRECONDITION_FAILED, invalid(said), None));
    }
    if headers.contains_key(CONTENT_RANGE) {
        return Err(invalid("Content-Range is not supported; a value must be written whole").into());
    }
    let (known, takes) = match resource {
        Resource::Batch(_) | Resource::CrossTreeBatch | Resource::Sagas(_) => {
            (&["identity", "gzip"][..], "gzip")
        }
        _ => (&["identity"][..], "identity"),
    };
    if let Some(coding) = other_coding(headers, &CONTENT_ENCODING, known) {
        let said = format!(
            "Content-Encoding {coding:?} is not supported here; a batch may be compressed with gzip, and all \
             other bodies must be uncompressed"
        );
        let takes = Some((ACCEPT_ENCODING, takes));
        return Err(RequestFailure::Status(StatusCode::UNSUPPORTED_MEDIA_TYPE, invalid(said), takes));
    }
    if let Some(coding) = other_coding(headers, &TRANSFER_ENCODING, &["chunked"]) {
        let said = format!("the transfer coding {coding:?} is not supported; use chunked");
        return Err(RequestFailure::Status(StatusCode::NOT_IMPLEMENTED, invalid(said), None));
    }
    Ok(())
}

/// Refuses a write with a header that asks for a guarantee which this request does not provide. Every unknown
/// `Tidewire-` header counts, because it may be misspelled or belong to a later release.
///
/// # Errors
/// Returns `Invalid`, naming the header.
pub(super) fn check_guarantees(
    headers: &HeaderMap,
    resource: &Resource,
    method: &Method,
) -> Result<(), Error> {
    let sets_key = matches!(resource, Resource::Key(..)) && method == Method::PUT;
    let may_wait = matches!(
        resource,
        Resource::Key(..)
            | Resource::Keys(_)
            | Resource::DeleteWhere(_)
            | Resource::Batch(_)
            | Resource::CrossTreeBatch
            | Resource::Sagas(_)
            | Resource::Import(_)
    );
    for name in headers.keys() {
        let reason = if name == TTL || name == DEADLINE {
            if sets_key {
                continue;
            }
            "applies only to the PUT of a key; in a batch, set ttl_seconds or deadline_ms on the operation, \
             and for a merged value use the operation expire"
        } else if name == super::streams::KEY_PREFIX || name == super::streams::FIRST_KEY {
            if matches!(resource, Resource::Stream(..)) && method == Method::PUT {
                continue;
            }
            "applies only to the PUT that creates a stream"
        } else if name == REPLICAS {
            if may_wait {
                continue;
            }
            "applies only to writes of keys and to batches; to wait for the replicas of an item, append it in a batch"
        } else if name == WAIT {
            if headers.contains_key(REPLICAS) {
                continue;
            }
            "applies to a write only together with Tidewire-Replicas"
        } else if name == TOKEN {
            "applies only to reads; to write after another write has arrived, read with its token first"
        } else if OWN_PREFIXES.iter().any(|prefix| name.as_str().starts_with(prefix)) {
            "is unknown; correct or remove it (the PUT of a key accepts Tidewire-TTL, Tidewire-Deadline-Ms, \
             Tidewire-Replicas and Tidewire-Wait)"
        } else if let Some(reason) = misplaced_stream_header(name.as_str(), resource, method) {
            reason
        } else {
            continue;
        };
        return Err(invalid(format!("nothing was written, because the header {name} {reason}")));
    }
    Ok(())
}

/// Returns why a write would ignore a header of the stream protocol, if it would.
fn misplaced_stream_header(name: &str, resource: &Resource, method: &Method) -> Option<&'static str> {
    let (of_append, of_creation) = (APPEND_HEADERS.contains(&name), CREATION_HEADERS.contains(&name));
    if !matches!(resource, Resource::Stream(..)) {
        (of_append || of_creation).then_some("applies only to requests to the URL of a stream; remove it")
    } else if of_append && method == Method::POST
        || of_creation && method == Method::PUT
        || FORK_HEADERS.contains(&name)
    {
        None
    } else if of_append {
        Some("applies only to the POST that appends to a stream or closes it")
    } else if of_creation {
        Some("applies only to the PUT that creates a stream")
    } else {
        let is_misspelled = ["stream-", "producer-"].iter().any(|prefix| name.starts_with(prefix));
        is_misspelled.then_some("is unknown; correct or remove it")
    }
}

/// Returns the number of times a body was compressed with gzip.
pub(super) fn times_packed(headers: &HeaderMap) -> usize {
    codings(headers, &CONTENT_ENCODING).filter(|coding| coding.eq_ignore_ascii_case("gzip")).count()
}

/// The first coding of a header that is none of those that are known.
fn other_coding(headers: &HeaderMap, name: &HeaderName, known: &[&str]) -> Option<String> {
    let is_known = |coding: &String| known.iter().any(|known| coding.eq_ignore_ascii_case(known));
    codings(headers, name).find(|coding| !is_known(coding))
}

fn codings(headers: &HeaderMap, name: &HeaderName) -> impl Iterator<Item = String> {
    let values = headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
    let codings =
        values.flat_map(|value| value.split(',').map(|coding| coding.trim().to_owned()).collect::<Vec<_>>());
    codings.filter(|coding| !coding.is_empty())
}
