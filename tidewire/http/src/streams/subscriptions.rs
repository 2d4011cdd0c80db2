//! Serves consumers as the subscriptions of the public protocol, with Tidewire's extensions.
//!
//! Subscriptions live under a reserved path that no stream can have. A worker claims a lease and receives a token that
//! is valid only for that lease. It sends the token in the `Authorization` header of `ack` and similar requests.

use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::tree::{
    Claimed, Consumer, ConsumerOptions, FailedMerge, Outcome, Source, StreamPosition, Tree,
};

use super::super::api::Api;
use super::super::failure::{RequestFailure, error_json, invalid};
use super::super::json::json_answer;
use super::super::query::Query;
use super::claim_tokens::{self, ClaimToken};
use super::subscription_json::{
    LISTED, add_streams, delivery_json, details_json, info_json, with_pause_cause,
};
use super::subscription_paths::SubscriptionPaths;
use crate::keys::batch::{OperationList, batch_of};

/// The path prefix of subscriptions.
const SUBSCRIPTIONS: &str = "__ds/subscriptions";
/// The first part of paths that no stream has.
pub(super) const RESERVED: &str = "__ds";
/// The longest time that a claim waits.
const MAX_WAIT: Duration = Duration::from_secs(60);
const MAX_BODY: &str = "the limit for a subscription request";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CreateJson {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    pattern: String,
    #[serde(default)]
    streams: Vec<String>,
    #[serde(default)]
    wake_stream: String,
    lease_ttl_ms: Option<u64>,
    #[serde(default)]
    description: String,
    /// Whether each stream is leased separately.
    #[serde(default)]
    shared: bool,
    /// `now`, or `beginning`.
    from: Option<String>,
    #[serde(default)]
    retry_forever: bool,
    webhook: Option<WebhookJson>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WebhookJson {
    url: String,
}

#[derive(Deserialize)]
struct ClaimJson {
    worker: String,
    /// Waits so long for something to claim.
    #[serde(default)]
    wait_ms: u64,
    /// Whether the answer has the next item.
    #[serde(default)]
    item: bool,
    /// Whether to end the leases under this worker's name first.
    #[serde(default)]
    reclaim: bool,
}

#[derive(Deserialize)]
struct AckJson {
    stream: Option<String>,
    path: Option<String>,
    offset: String,
}

/// The body of a request from a worker that holds a lease.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HolderJson {
    #[serde(default)]
    wake_id: String,
    generation: u64,
    #[serde(default)]
    acks: Vec<AckJson>,
    #[serde(default)]
    done: bool,
    #[serde(default)]
    item: bool,
    /// The operations to commit together with the acknowledgement.
    #[serde(default)]
    ops: OperationList,
    #[serde(default)]
    error: String,
    after_ms: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct OperatorJson {
    reason: String,
    stream: Option<String>,
    offset: Option<String>,
    retry_forever: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StreamsJson {
    streams: Vec<String>,
}

/// An error with its name in the public protocol.
fn coded(error: &Error, code: &str, also: Value) -> RequestFailure {
    let mut answer = error_json(error);
    answer["error"]["code"] = code.into();
    if let (Some(said), Value::Object(also)) = (answer["error"].as_object_mut(), also) {
        said.extend(also);
    }
    let status = StatusCode::from_u16(error.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    RequestFailure::Answer(Box::new((status, json_answer(&answer)).into_response()))
}

/// Converts an error to the public protocol, choosing the code from its kind.
fn refusal(error: Error) -> RequestFailure {
    let is_effect = std::error::Error::source(&error).is_some_and(|cause| cause.is::<FailedMerge>());
    let code = match (error.detail(), error.kind()) {
        _ if is_effect => "INVALID_REQUEST",
        (Some(ErrorDetail::Fenced), _) => "FENCED",
        (None, ErrorKind::NotFound) => "SUBSCRIPTION_NOT_FOUND",
        (None, ErrorKind::Conflict) => "INVALID_OFFSET",
        (None, ErrorKind::Invalid | ErrorKind::TooLarge) => "INVALID_REQUEST",
        _ => return error.into(),
    };
    coded(&error, code, Value::Null)
}

/// Lists one page of the subscriptions of a tree, in name order.
fn list_subscriptions(tree: &Tree, query: Option<&str>) -> Result<Response, Error> {
    let after = Query::parse(query, &["after"])?.take_text("after")?;
    let found = tree.consumers("", after.as_deref(), LISTED + 1)?;
    let next = (found.len() > LISTED).then(|| &found[LISTED - 1].name);
    let page: Vec<Value> = found.iter().take(LISTED).map(info_json).collect();
    Ok(json_answer(&json!({"subscriptions": page, "next": next})))
}

/// The subscription and the action that a path names.
fn parts_of(path: &str) -> Option<(&str, &str, &str)> {
    let rest = path.strip_prefix(SUBSCRIPTIONS)?.strip_prefix('/')?;
    let (id, rest) = rest.split_once('/').unwrap_or((rest, ""));
    let (action, rest) = rest.split_once('/').unwrap_or((rest, ""));
    (!id.is_empty() && (rest.is_empty() || action == "streams")).then_some((id, action, rest))
}

/// The calls that the holder of a lease may make with its claim token alone.
const HOLDER_ACTIONS: [&str; 5] = ["ack", "callback", "release", "retry", "dead-letter"];

/// Like [`Api::shows_a_claim`], without checking the signature.
pub(crate) fn may_show_a_claim(path: &str, headers: &HeaderMap) -> bool {
    parts_of(path).is_some_and(|(_, action, _)| HOLDER_ACTIONS.contains(&action))
        && claim_tokens::sent(headers).is_some()
}

impl Api {
    /// Returns whether a request carries a valid claim token for this consumer, which replaces an access token.
    pub(crate) fn shows_a_claim(&self, tree: &str, path: &str, headers: &HeaderMap) -> bool {
        let Some((id, action, _)) = parts_of(path) else { return false };
        let default = self.streams_tree();
        let tree = if tree.is_empty() { default.as_deref().unwrap_or_default() } else { tree };
        HOLDER_ACTIONS.contains(&action) && self.lease_token(action, (tree, id), headers).is_some()
    }

    pub(super) async fn subscription(
        &self,
        tree: &Tree,
        path: &str,
        parts: &Parts,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        if path == SUBSCRIPTIONS && parts.method == Method::GET {
            return Ok(list_subscriptions(tree, parts.uri.query())?);
        }
        let nothing = || Error::new(ErrorKind::NotFound, "unknown path");
        let (id, action, rest) = parts_of(path).ok_or_else(nothing)?;
        let consumer = tree.consumer(id);
        let paths = SubscriptionPaths::new(tree, &consumer);
        match (&parts.method, action) {
            (&Method::PUT, "") => self.create_subscription(&consumer, &paths, parts, body).await,
            (&Method::GET | &Method::HEAD, "") => {
                let missing = || Error::new(ErrorKind::NotFound, format!("there is no subscription {id:?}"));
                let info = consumer.info()?.ok_or_else(missing).map_err(refusal)?;
                let details = details_json(&consumer, &info).await.map_err(refusal)?;
                Ok(json_answer(&self.with_signing(details, consumer.tree(), &info.options.source)))
            }
            (&Method::DELETE, "") => match consumer.remove().await {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(refusal(error)),
                _ => Ok(StatusCode::NO_CONTENT.into_response()),
            },
            (&Method::DELETE, "streams") => {
                consumer.change_streams(&[], &[paths.stream(rest)]).await.map_err(refusal)?;
                Ok(StatusCode::NO_CONTENT.into_response())
            }
            (&Method::POST, "streams") if rest.is_empty() => {
                let StreamsJson { streams } = self.json_of(body).await?;
                let streams: Vec<String> = streams.iter().map(|path| paths.stream(path)).collect();
                consumer.change_streams(&streams, &[]).await.map_err(refusal)?;
                Ok(StatusCode::NO_CONTENT.into_response())
            }
            (&Method::POST, "claim") => self.claim(&consumer, &parts.headers, body).await,
            (&Method::POST, _) if HOLDER_ACTIONS.contains(&action) => {
                self.hold_on(&consumer, &paths, action, &parts.headers, body).await
            }
            (&Method::POST, "pause" | "resume" | "skip" | "restart") => {
                self.operate(&consumer, &paths, action, body).await
            }
            _ => Err(nothing().into()),
        }
    }

    async fn json_of<T: DeserializeOwned>(&self, body: &mut Body) -> Result<T, RequestFailure> {
        let received = self.receive(body, self.config.max_batch_bytes, MAX_BODY).await?;
        let bytes = if received.bytes.is_empty() { b"{}" } else { &received.bytes[..] };
        serde_json::from_slice(bytes)
            .map_err(|error| refusal(invalid(format!("cannot parse the request: {error}"))))
    }

    async fn create_subscription(
        &self,
        consumer: &Consumer,
        paths: &SubscriptionPaths<'_>,
        parts: &Parts,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let asked: CreateJson = self.json_of(body).await?;
        let refused = |said: &str| refusal(invalid(said));
        let source = Source::streams(asked.streams.iter().map(|path| paths.stream(path)))
            .and_pattern(paths.pattern(&asked.pattern));
        // Every release of `tidewire consume` sends this request too, and its patterns must keep their meaning.
        let is_command =
            parts.headers.get("user-agent").is_some_and(|agent| agent.as_bytes().starts_with(b"tidewire/"));
        let source =
            if is_command || paths.source().is_some() { source } else { source.with_optional_segments() };
        let source = match (asked.kind.as_str(), asked.webhook) {
            ("pull-wake", None) if asked.retry_forever => source.retry_forever(),
            ("pull-wake", None) => source,
            ("webhook", Some(WebhookJson { url })) => {
                let checked = self.config.webhooks.allowed.check(&url);
                checked.map_err(|message| coded(&invalid(message), "WEBHOOK_URL_REJECTED", Value::Null))?;
                source.with_webhook(url, parts.uri.path().starts_with("/v1/stream/"))
            }
            ("webhook" | "pull-wake", _) => {
                let error = invalid("the type webhook needs webhook.url, and no other type takes it");
                return Err(coded(&error, "WEBHOOK_URL_REJECTED", Value::Null));
            }
            _ => return Err(refused("type must be pull-wake or webhook")),
        };
        let source = match asked.from.as_deref() {
            None | Some("now") => source.from_now(),
            Some("beginning") => source,
            Some(_) => return Err(refused("from must be now or beginning")),
        };
        let mut options = ConsumerOptions::new(if asked.shared { source.shared() } else { source });
        options.wake_stream = paths.stream(&asked.wake_stream);
        options.description = asked.description;
        options.lease_millis = asked.lease_ttl_ms.unwrap_or(options.lease_millis);
        let created = consumer.create(options).await.map_err(|error| match error.kind() {
            ErrorKind::Conflict if consumer.info().is_ok_and(|there| there.is_some()) => {
                coded(&error, "SUBSCRIPTION_ALREADY_EXISTS", Value::Null)
            }
            ErrorKind::Conflict => error.into(),
            _ => refusal(error),
        })?;
        let gone = || Error::new(ErrorKind::NotFound, "the subscription was removed during the request");
        let info = consumer.info()?.ok_or_else(gone).map_err(refusal)?;
        let status = if created { StatusCode::CREATED } else { StatusCode::OK };
        let details =
            self.with_signing(details_json(consumer, &info).await?, consumer.tree(), &info.options.source);
        Ok((status, json_answer(&details)).into_response())
    }

    async fn claim(
        &self,
        consumer: &Consumer,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let ClaimJson { worker, wait_ms, item, reclaim } = self.json_of(body).await?;
        let wait = Duration::from_millis(wait_ms).min(MAX_WAIT);
        let busy = || Error::new(ErrorKind::Busy, "too many readers are waiting; retry in a moment");
        let _place = match wait_ms {
            0 => None,
            _ => Some(self.waits.try_acquire().map_err(|_| busy())?),
        };
        if reclaim {
            consumer.reclaim(&worker).await.map_err(refusal)?;
        }
        let stop = self.site.stop_token();
        let claimed = tokio::select! {
            biased;
            () = stop.cancelled() => return Err(Error::shutting_down().into()),
            claimed = consumer.claim_within(&worker, wait) => claimed.map_err(refusal)?,
        };
        let conflict = |said: &str| Error::new(ErrorKind::Conflict, said);
        let lease = match claimed {
            Claimed::Leased(lease) => lease,
            // A worker that asks for the item polls repeatedly, so having no item is not an error.
            Claimed::Paused(why) if item => {
                let answer = json!({"next": null, "paused": why});
                return Ok(json_answer(&consumer.info()?.iter().fold(answer, with_pause_cause)));
            }
            Claimed::Later(until) if item => {
                return Ok(json_answer(&json!({"next": null, "retry_at_ms": until.to_string()})));
            }
            Claimed::Held { holder, .. } if item => {
                return Ok(json_answer(&json!({"next": null, "held_by": holder})));
            }
            _ if item => return Ok(json_answer(&json!({"next": null}))),
            Claimed::Held { holder, epoch } => {
                let said = conflict("another worker holds the lease");
                let also = json!({"current_holder": holder, "generation": epoch});
                return Err(coded(&said, "ALREADY_CLAIMED", also));
            }
            Claimed::Later(until) => {
                let said = conflict("the next item failed and will be retried later");
                return Err(coded(&said, "NO_PENDING_WORK", json!({"retry_at_ms": until.to_string()})));
            }
            Claimed::Paused(why) => {
                let said = conflict(&format!("the subscription is paused: {why}"));
                return Err(coded(&said, "PAUSED", Value::Null));
            }
            _ => return Err(coded(&conflict("there is nothing to claim"), "NO_PENDING_WORK", Value::Null)),
        };
        let options = consumer.info()?.map(|info| info.options);
        let mut answer = json!({
            "wake_id": claim_tokens::wake_of(lease.epoch),
            "generation": lease.epoch,
            "token": self.claim_key().seal(lease.epoch, (consumer.tree(), consumer.name()), headers),
            "lease_ttl_ms": options.as_ref().map(|options| options.lease_millis),
        });
        let streams = match options.filter(|options| options.source.is_shared()) {
            Some(_) => vec![consumer.stream(&lease.next.stream)?],
            None => consumer.active_streams(LISTED + 1).await?,
        };
        add_streams(&mut answer, &streams);
        if item {
            answer["next"] = delivery_json(&lease.next);
        }
        Ok(json_answer(&answer))
    }

    /// Handles a request from the worker that holds the lease.
    async fn hold_on(
        &self,
        consumer: &Consumer,
        paths: &SubscriptionPaths<'_>,
        action: &str,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let unknown = || {
            let said = "the claim's token is needed; send the header Authorization: Bearer TOKEN";
            coded(&Error::new(ErrorKind::Unauthorized, said), "TOKEN_INVALID", Value::Null)
        };
        let token = self.lease_token(action, (consumer.tree(), consumer.name()), headers);
        let ClaimToken { epoch, .. } = token.ok_or_else(unknown)?;
        let asked: HolderJson = self.json_of(body).await?;
        if asked.generation != epoch || asked.wake_id != claim_tokens::wake_of(epoch) {
            return Err(refusal(Error::fenced("generation or wake_id does not match the token's lease")));
        }
        if action != "ack" && !asked.ops.is_empty() {
            let said = format!("nothing was changed, because {action} commits no ops; send them with an ack");
            return Err(refusal(invalid(said)));
        }
        let mut acks = Vec::new();
        for ack in &asked.acks {
            let path = ack.stream.as_deref().or(ack.path.as_deref()).unwrap_or_default();
            let position: StreamPosition = ack.offset.parse().map_err(|_| {
                let said = format!("{:?} is not the offset of an item", ack.offset);
                coded(&Error::new(ErrorKind::Conflict, said), "INVALID_OFFSET", Value::Null)
            })?;
            acks.push((paths.stream(path), position));
        }
        let plain = action == "callback" || (action == "ack" && asked.ops.is_empty() && !asked.item);
        if plain || (action == "release" && acks.is_empty()) {
            let is_done = asked.done || action == "release";
            let more = consumer.acknowledge(epoch, &acks, is_done).await.map_err(refusal)?;
            return Ok(match action {
                "release" => StatusCode::NO_CONTENT.into_response(),
                _ => json_answer(&json!({"ok": true, "next_wake": more})),
            });
        }
        let [(path, position)] = acks.as_slice() else {
            return Err(refusal(invalid("acks must contain exactly one item, with its stream and offset")));
        };
        let outcome = match action {
            "ack" => Outcome::Ack,
            "release" => Outcome::Release,
            "retry" => {
                Outcome::Retry { error: asked.error, after: asked.after_ms.map(Duration::from_millis) }
            }
            _ => Outcome::DeadLetter(asked.error),
        };
        let effects = batch_of(&self.tree(consumer.tree())?, asked.ops)?;
        let next = consumer.settle(epoch, (path, *position), &outcome, effects, !asked.done).await;
        let next = next.map_err(refusal)?.map(|next| delivery_json(&next));
        Ok(json_answer(&json!({"ok": true, "next": next})))
    }

    /// Handles an operator's request to pause, resume, skip or restart.
    async fn operate(
        &self,
        consumer: &Consumer,
        paths: &SubscriptionPaths<'_>,
        action: &str,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let OperatorJson { reason, stream, offset, retry_forever } = self.json_of(body).await?;
        let misplaced = [
            ("stream", stream.is_some() && !matches!(action, "restart" | "skip")),
            ("offset", offset.is_some() && action != "restart"),
            ("retry_forever", retry_forever && action != "resume"),
        ];
        if let Some((field, _)) = misplaced.into_iter().find(|(_, is_misplaced)| *is_misplaced) {
            return Err(refusal(invalid(format!("nothing was changed, because {action} takes no {field}"))));
        }
        let done = match action {
            "pause" => consumer.pause(&reason).await,
            "resume" if retry_forever => consumer.retry_forever().await,
            "resume" => consumer.resume().await,
            "skip" => {
                let skipped = match stream {
                    Some(stream) => consumer.skip_in(&paths.stream(&stream), &reason).await,
                    None => consumer.skip(&reason).await,
                };
                let skipped = skipped.map_err(refusal)?;
                return Ok(json_answer(&json!({"ok": true, "skipped": skipped.to_string()})));
            }
            _ => {
                let behind = offset.as_deref().filter(|offset| *offset != "-1");
                let behind = behind.map(str::parse).transpose().map_err(refusal)?;
                consumer.restart(&paths.stream(&stream.unwrap_or_default()), behind).await
            }
        };
        done.map_err(refusal)?;
        Ok(json_answer(&json!({"ok": true})))
    }
}
