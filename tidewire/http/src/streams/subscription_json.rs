//! The JSON representation of subscriptions and their items.

use serde_json::{Value, json};
use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::error::Error;
use tidewire_core::tree::{
    Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, SkippedItem,
    StreamPosition, StuckStream,
};

use super::write::moment_text;

/// The position before the first item of any stream.
const BEFORE_ALL: &str = "0000000000000000_0000000000000000";
/// The maximum length of a list in a response.
pub(super) const LISTED: usize = 1_000;

/// Describes a subscription with its streams, starting with those that have pending items, and its skipped items.
pub(super) async fn details_json(consumer: &Consumer, info: &ConsumerInfo) -> Result<Value, Error> {
    let mut json = info_json(info);
    add_streams(&mut json, &consumer.streams(LISTED + 1).await?);
    add_list(&mut json, "skipped", &consumer.skipped(LISTED + 1)?, skipped_json);
    Ok(json)
}

/// Sets the field `streams`. Pass one more stream than is [`LISTED`] if there are more.
pub(super) fn add_streams(json: &mut Value, streams: &[ConsumerStream]) {
    add_list(json, "streams", streams, stream_json);
}

/// Sets a field to the beginning of a list, and a second field to whether the list is longer.
fn add_list<T>(json: &mut Value, field: &str, list: &[T], to_json: fn(&T) -> Value) {
    json[field] = list.iter().take(LISTED).map(to_json).collect();
    json[format!("{field}_truncated")] = (list.len() > LISTED).into();
}

pub(super) fn stream_json(stream: &ConsumerStream) -> Value {
    let text = |position: Option<StreamPosition>, none: &str| {
        position.map_or_else(|| none.to_owned(), |position| position.to_string())
    };
    json!({
        "path": stream.path,
        "link_type": if stream.is_named { "explicit" } else { "glob" },
        "acked_offset": text(stream.acknowledged, "-1"),
        "tail_offset": text(stream.last, BEFORE_ALL),
        "has_pending": stream.is_pending,
    })
}

/// Adds the stream that a paused consumer is stuck in, if there is one.
pub(super) fn with_pause_cause(mut json: Value, info: &ConsumerInfo) -> Value {
    for (field, stream) in [("failed_in", &info.failed_in), ("fell_off_in", &info.fell_off_in)] {
        if let Some(stream) = stream {
            json[field] = stream.as_str().into();
        }
    }
    if info.has_lost_keys {
        json["lost_keys"] = true.into();
    }
    json
}

/// Describes a subscription, without its streams and skipped items.
pub(super) fn info_json(info: &ConsumerInfo) -> Value {
    let ConsumerOptions { source, lease_millis, wake_stream, description } = &info.options;
    let (state, mut about) = match &info.state {
        ConsumerState::Idle => ("idle", json!({})),
        ConsumerState::Leased(holder) => ("leased", json!({"holder": holder, "generation": info.epoch})),
        ConsumerState::BackingOff { stream, failures, until_ms, error } => {
            let until = until_ms.to_string();
            (
                "backing_off",
                json!({"stream": stream, "failures": failures, "retry_at_ms": until, "error": error}),
            )
        }
        ConsumerState::Paused(why) => ("paused", with_pause_cause(json!({"reason": why}), info)),
        _ => ("waking", json!({"pending_items": info.items_without_worker})),
    };
    about["state"] = state.into();
    let created = moment_text(info.created_ms);
    let has_failed = state == "paused" || (state == "backing_off" && source.webhook_url().is_some());
    let mut json = json!({
        "id": info.name,
        "subscription_id": info.name,
        "type": "pull-wake",
        "pattern": source.like(),
        "streams": [],
        "wake_stream": wake_stream,
        "lease_ttl_ms": lease_millis,
        "description": description,
        "created_at": created.to_str().unwrap_or_default(),
        "status": if has_failed { "failed" } else { "active" },
        "home": info.home,
        "shared": source.is_shared(),
        "last_worker": info.last_worker,
        "worker_left_ms": info.worker_left_ms,
        "retry_forever": source.retries_forever(),
        "stuck_streams": Vec::from_iter(info.stuck_streams.iter().map(stuck_json)),
        "now": about,
    });
    if let Some(url) = source.webhook_url() {
        json["type"] = "webhook".into();
        json["webhook"] = json!({"url": url});
    }
    json
}

fn stuck_json(stream: &StuckStream) -> Value {
    json!({
        "path": stream.path,
        "position_lost": stream.is_lost,
        "failures": stream.failures,
        "retry_at_ms": stream.retry_ms.to_string(),
        "error": stream.error,
    })
}

fn skipped_json(skipped: &SkippedItem) -> Value {
    json!({
        "stream": skipped.stream,
        "offset": skipped.position.to_string(),
        "reason": skipped.reason,
        "at_ms": skipped.at_ms,
    })
}

pub(super) fn delivery_json(next: &Delivery) -> Value {
    let (text, base64) = text_or_base64(&next.item.value);
    let mut json = json!({
        "stream": next.stream,
        "offset": next.item.position.to_string(),
        "number": next.item.position.number,
        "attempt": next.attempt,
    });
    match text {
        Some(text) => json["value"] = text.into(),
        None => json["value_base64"] = base64.into(),
    }
    json
}
