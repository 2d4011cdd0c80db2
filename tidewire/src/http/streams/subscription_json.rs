//! The JSON representation of subscriptions and their items.

use serde_json::{Value, json};
use tidewire_connectors::json::text_or_base64;
use tidewire_core::error::Error;
use tidewire_core::tree::{
    Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, Delivery, SkippedItem, StreamPosition,
};

use super::write::moment_text;

/// The position before the first item of any stream.
const BEFORE_ALL: &str = "0000000000000000_0000000000000000";
/// Streams of a subscription that are listed.
pub(super) const LISTED: usize = 1_000;

/// Lists the streams of a subscription, starting with those that have pending items.
pub(super) async fn streams_json(consumer: &Consumer) -> Result<Vec<Value>, Error> {
    let streams = consumer.streams(LISTED).await?;
    let text = |position: Option<StreamPosition>, none: &str| {
        position.map_or_else(|| none.to_owned(), |position| position.to_string())
    };
    let listed = streams.iter().map(|stream| {
        json!({
            "path": stream.path,
            "link_type": if stream.is_named { "explicit" } else { "glob" },
            "acked_offset": text(stream.acknowledged, "-1"),
            "tail_offset": text(stream.last, BEFORE_ALL),
            "has_pending": stream.is_pending,
        })
    });
    Ok(listed.collect())
}

pub(super) fn info_json(info: &ConsumerInfo, streams: &[Value]) -> Value {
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
        ConsumerState::Paused(why) => ("paused", json!({"reason": why})),
        _ => ("waking", json!({})),
    };
    about["state"] = state.into();
    let created = moment_text(info.created_ms);
    json!({
        "id": info.name,
        "subscription_id": info.name,
        "type": "pull-wake",
        "pattern": source.like(),
        "streams": streams,
        "wake_stream": wake_stream,
        "lease_ttl_ms": lease_millis,
        "description": description,
        "created_at": created.to_str().unwrap_or_default(),
        "status": if state == "paused" { "failed" } else { "active" },
        "home": info.home,
        "now": about,
    })
}

pub(super) fn skipped_json(skipped: &SkippedItem) -> Value {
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
