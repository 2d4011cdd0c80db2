//! Keeps watching for late requests after a switch to exactly-once delivery, because transactions do not fence the
//! clients from before it. Such a sink must not repeat messages, so it reports outdated keys instead of repairing them.

use rdkafka::message::Timestamp;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::id::Version;
use tidewire_core::sink::SinkContext;

use crate::topic::state::TopicState;

/// The name of the note with the time of the switch in Unix milliseconds, or one of the following values.
const NOTE: &str = "switched";
/// The sink delivers at least once.
const NOT_YET: &str = "no";
/// The operator has ended the watch.
const ACCEPTED: &str = "accepted";

/// Notes how a run delivers. Returns the time of the switch if the run has to watch for requests from before it.
pub(super) fn note_delivery(ctx: &SinkContext, is_exactly_once: bool) -> Option<u64> {
    // Release 0.3 has left no note.
    let has_plain_state = || {
        ctx.state
            .as_deref()
            .is_some_and(|state| !state.is_empty() && TopicState::committed(Some(state)).is_none())
    };
    let note = match ctx.findings.note(NOTE) {
        _ if !is_exactly_once => NOT_YET.to_owned(),
        Some(note) if note != NOT_YET => {
            if ctx.restart.is_accepted {
                ACCEPTED.to_owned()
            } else {
                note
            }
        }
        None if !has_plain_state() => return None,
        _ => SystemClock.now_millis().to_string(),
    };
    ctx.findings.set_note(NOTE, Some(&note));
    note.parse().ok()
}

/// Returns the earliest time at which a message can have been sent.
pub(super) fn earliest_ms(timestamp: Timestamp, version: Version) -> u64 {
    match timestamp {
        Timestamp::CreateTime(millis) => millis.unsigned_abs(),
        Timestamp::LogAppendTime(_) | Timestamp::NotAvailable => version.hlc.millis(),
    }
}

pub(super) fn report(ctx: &SinkContext, topic: &str) {
    ctx.findings.note_risk("late_request", || {
        let cause = format!(
            "has found a late request from before its switch to exactly-once delivery in topic {topic}, so old values \
             may have replaced newer ones"
        );
        (cause, format!("run `tidewire sinks reset {} --tree {} --to beginning`", ctx.sink, ctx.tree))
    });
}
