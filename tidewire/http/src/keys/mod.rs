//! The key-value endpoints. This file puts, gets and deletes single keys, and the submodules add scans,
//! batches and merged values.

pub(super) mod batch;
mod delete_where;
mod elements;
mod replicas;
mod scan;
mod trace;
mod update;

use std::time::Duration;

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, ETAG, HeaderName};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::tree::{Batch, Operation, PutOptions, Token, Tree, ValueType};

pub(super) use self::scan::scanned_prefix;
use super::api::Api;
use super::conditions::{condition_of, is_known, marks_of, not_modified, tag_of};
use super::failure::{RequestFailure, invalid};
use super::query::Query;

const VERSION: HeaderName = HeaderName::from_static("tidewire-version");
const TYPE: HeaderName = HeaderName::from_static("tidewire-type");
pub(super) const TOKEN: HeaderName = HeaderName::from_static("tidewire-token");
pub(super) const WAIT: HeaderName = HeaderName::from_static("tidewire-wait");
pub(super) const REPLICAS: HeaderName = HeaderName::from_static("tidewire-replicas");
pub(super) const TTL: HeaderName = HeaderName::from_static("tidewire-ttl");
pub(super) const DEADLINE: HeaderName = HeaderName::from_static("tidewire-deadline-ms");
/// How long a read waits for its token, and a write for its replicas, by default.
const DEFAULT_WAIT: Duration = Duration::from_secs(5);
/// How long a request may wait.
const MAX_WAIT: Duration = Duration::from_secs(60);

impl Api {
    pub(super) async fn put(
        &self,
        tree: &Tree,
        key: Bytes,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let ttl = text_of(headers, &TTL)?.map(ttl_of_seconds).transpose()?;
        let deadline = text_of(headers, &DEADLINE)?.map(str::parse::<u64>).transpose();
        let deadline = deadline
            .map_err(|_| invalid("Tidewire-Deadline-Ms must be a number of milliseconds since 1970"))?;
        check_deadline("Tidewire-Deadline-Ms", deadline, true)?;
        let value = self.receive(body, self.config.max_record_bytes, "max_record_bytes").await?;
        let set = Operation::SetWith(key.clone(), value.bytes.clone(), PutOptions { ttl });
        let wanted = self.replica_wait(tree, headers)?;
        let version = write_one(tree, key, headers, (set, deadline)).await?;
        // Release the budget for bodies before waiting.
        drop(value);
        let (mut response, tag) = written(tree, version);
        response.headers_mut().insert(ETAG, tag);
        Ok(self.confirm(wanted, (tree, version), response).await)
    }

    pub(super) async fn delete(
        &self,
        tree: &Tree,
        key: Bytes,
        headers: &HeaderMap,
    ) -> Result<Response, RequestFailure> {
        let delete = (Operation::Delete(key.clone()), None);
        let wanted = self.replica_wait(tree, headers)?;
        let version = write_one(tree, key, headers, delete).await?;
        Ok(self.confirm(wanted, (tree, version), written(tree, version).0).await)
    }

    pub(super) async fn delete_range(
        &self,
        tree: &Tree,
        headers: &HeaderMap,
        raw: Option<&str>,
    ) -> Result<Response, Error> {
        let mut query = Query::parse(raw, &["from", "from_base64", "to", "to_base64"])?;
        let from = query.take_bytes("from", "from_base64")?;
        let to = query.take_bytes("to", "to_base64")?;
        let (Some(from), Some(to)) = (from, to) else {
            let name = &tree.identity().tree;
            let said = format!("deleting a range of {name} requires both from and to; nothing was deleted");
            return Err(invalid(said));
        };
        let wanted = self.replica_wait(tree, headers)?;
        let version = tree.delete_range(from, to).await?;
        Ok(self.confirm(wanted, (tree, version), written(tree, version).0).await)
    }

    pub(super) async fn get(&self, tree: &Tree, key: &[u8], headers: &HeaderMap) -> Result<Response, Error> {
        self.await_token(tree, headers).await?;
        let Some((found, value_type)) = tree.fetch_typed(key).await? else {
            return Err(Error::new(ErrorKind::NotFound, format!("no such key in {}", tree.identity().tree)));
        };
        let (version, tag) = marks_of(tree, found.version);
        // A merged value can change without getting a newer version, so it has no entity tag.
        let is_plain = value_type == ValueType::Plain;
        if is_plain && is_known(headers, &tag) {
            return Ok(not_modified(tag));
        }
        let octets = HeaderValue::from_static("application/octet-stream");
        let mut response = ([(CONTENT_TYPE, octets), (VERSION, version)], found.value).into_response();
        if let Some(deadline) = found.deadline_ms {
            response.headers_mut().insert(DEADLINE, deadline.into());
        }
        let (name, value) =
            if is_plain { (ETAG, tag) } else { (TYPE, HeaderValue::from_static(value_type.name())) };
        response.headers_mut().insert(name, value);
        Ok(response)
    }

    /// Waits until this site has caught up with the request's token, if it has one.
    pub(super) async fn await_token(&self, tree: &Tree, headers: &HeaderMap) -> Result<(), Error> {
        let wait = wait_of(headers)?;
        let Some(token) = text_of(headers, &TOKEN)?.map(str::parse::<Token>).transpose()? else {
            return Ok(());
        };
        if tree.wait_for(&token, Duration::ZERO).await.is_ok() {
            return Ok(());
        }
        let busy = "too many reads are waiting for their tokens; retry in a moment";
        let _place = self.waits.try_acquire().map_err(|_| Error::new(ErrorKind::Busy, busy))?;
        let stop = self.site.stop_token();
        tokio::select! {
            biased;
            waited = tree.wait_for(&token, wait) => waited,
            () = stop.cancelled() => Err(Error::shutting_down()),
        }
    }
}

/// Returns how long the request may wait for other sites.
fn wait_of(headers: &HeaderMap) -> Result<Duration, Error> {
    match text_of(headers, &WAIT)?.map(|text| text.trim().parse().map(Duration::from_millis)) {
        None => Ok(DEFAULT_WAIT),
        Some(Ok(wait)) if wait <= MAX_WAIT => Ok(wait),
        Some(_) => {
            let most = MAX_WAIT.as_millis();
            Err(invalid(format!("Tidewire-Wait must be a number of milliseconds up to {most}")))
        }
    }
}

/// Writes one key, under the condition that the request names if it names one.
async fn write_one(
    tree: &Tree,
    key: Bytes,
    headers: &HeaderMap,
    (operation, deadline_ms): (Operation, Option<u64>),
) -> Result<Version, RequestFailure> {
    let mut batch = Batch::new();
    batch.operation_until(operation, deadline_ms);
    let written = match condition_of(headers, tagged_version(tree, &key)).await {
        Ok(condition) => {
            if let Some(condition) = condition {
                batch.require(key.clone(), condition);
            }
            tree.commit_strictly(batch).await
        }
        Err(error) => Err(error),
    };
    match written {
        Ok(committed) => Ok(committed.version),
        Err(error) => Err(failed_write(tree, &key, error).await),
    }
}

/// Returns the current version of a key, and that version as a tag.
async fn tagged_version(tree: &Tree, key: &[u8]) -> Result<Option<(Version, HeaderValue)>, Error> {
    Ok(tree.fetch(key).await?.map(|found| (found.version, tag_of(tree, found.version))))
}

/// Returns the failure of a write to one key. A failed condition includes the key's entity tag, if it has one.
async fn failed_write(tree: &Tree, key: &[u8], error: Error) -> RequestFailure {
    if error.detail() != Some(ErrorDetail::ConditionFailed) {
        return error.into();
    }
    let tag = match tree.fetch_typed(key).await {
        Ok(Some((found, ValueType::Plain))) => Some(tag_of(tree, found.version)),
        _ => None,
    };
    RequestFailure::Condition(error, tag)
}

pub(super) fn text_of<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Result<Option<&'h str>, Error> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    if values.next().is_some() {
        return Err(invalid(format!("the header {name} appears more than once")));
    }
    let text = first.map(HeaderValue::to_str).transpose();
    text.map_err(|_| invalid(format!("the header {name} is not valid text")))
}

/// Refuses a deadline that is so far in the past that it must be a mistake, which would delete the key at once.
fn check_deadline(name: &str, deadline: Option<u64>, is_for_new_value: bool) -> Result<(), Error> {
    match deadline {
        Some(0) if is_for_new_value => {
            Err(invalid(format!("{name} is 0, so the value would expire at once; omit it to keep the value")))
        }
        // As seconds these are the years 2001 to 2286, and as milliseconds the first months of 1970.
        Some(1_000_000_000..10_000_000_000) => Err(invalid(format!(
            "{name} looks like seconds since 1970, so the key would expire at once; give it in milliseconds"
        ))),
        _ => Ok(()),
    }
}

fn ttl_of_seconds(text: &str) -> Result<Duration, Error> {
    match text.trim().parse::<u64>() {
        Ok(seconds) if seconds > 0 => Ok(Duration::from_secs(seconds)),
        _ => Err(invalid("Tidewire-TTL must be a whole number of seconds, at least 1")),
    }
}

/// Returns the response to a write with this version, and the entity tag of the written value.
fn written(tree: &Tree, version: Version) -> (Response, HeaderValue) {
    let token = tree.token(version).to_string();
    let token = HeaderValue::from_str(&token).expect("numbers are plain ASCII");
    let (version, tag) = marks_of(tree, version);
    ([(VERSION, version), (TOKEN, token)].into_response(), tag)
}
