//! Reads a topic ahead of a source that starts over, to build its [`TopicHistory`]. All calls block.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidewire_connectors_base::format::DEADLINE;
use tidewire_source::{SourceError, SourcePhase};
use tokio::time::Instant;

use super::RunState;
use super::connection::{Connection, SLOW_TIME, place_of};
use super::history::TopicHistory;
use super::own_messages::OwnMessages;
use super::position::TopicPosition;
use crate::client::fetch_size::FetchFactor;
use crate::client::message::KafkaMessage;
use crate::client::source_consumer::{POLL_TIME, Polled, Purpose};

/// For an empty tree, only this many offsets at the end of each partition are searched for messages of a sink. That
/// keeps the usual first run from reading its topic twice.
const PROBED_OFFSETS: i64 = 200;

/// Returns the history of the topic within `offsets`, or `None` if no sink of the tree has written there.
///
/// `before_reset` is removed if it turns out to be a position in another topic of the same name.
pub(super) fn survey(
    run: &Arc<RunState>,
    offsets: &[Range<i64>],
    before_reset: &mut Option<TopicPosition>,
) -> Result<Option<TopicHistory>, SourceError> {
    run.set_problem(None);
    run.reporter.set_phase(SourcePhase::Snapshot);
    let mut searched = offsets.to_vec();
    if before_reset.is_none() && run.own.is_tree_empty() {
        searched.iter_mut().for_each(|range| range.start = range.start.max(range.end - PROBED_OFFSETS));
    }
    let mut is_shared = false;
    read(run, &searched, |message| {
        is_shared = run.own.contains(message);
        if is_shared { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if !is_shared {
        return Ok(None);
    }
    let mut history = TopicHistory::default();
    let has_late_writes = before_reset.as_ref().is_some_and(|position| position.has_late_writes);
    let topic_ids = read(run, offsets, |message| {
        before_reset.take_if(|position| position.is_contradicted_by(&place_of(message)));
        add(&mut history, message, &run.own, has_late_writes);
        ControlFlow::Continue(())
    })?;
    before_reset.take_if(|position| !position.fits(&run.topic, &topic_ids, offsets));
    tracing::info!(
        tree = %run.tree,
        topic = run.topic,
        "a sink of this tree shares the topic, so the source skips the messages that the tree has superseded"
    );
    Ok(Some(history))
}

fn add(history: &mut TopicHistory, message: &KafkaMessage<'_>, tree: &OwnMessages, has_late_writes: bool) {
    let (place, is_own) = (place_of(message), tree.contains(message));
    let own = message.version().filter(|_| is_own).map(|version| version.hlc);
    match (message.key(), own) {
        (Some(key), Some(hlc)) => {
            let removes = message.payload().is_none() || message.header(DEADLINE).is_some();
            history.add_own(key, &place, hlc, removes);
        }
        (Some(key), None) if !is_own => {
            // The sink has sent the late writes too, so only their values tell them from the writes of clients.
            history.add_foreign(key, &place, has_late_writes && tree.has_value(key, message.payload()));
        }
        (None, Some(hlc)) => {
            if let Some((from, to)) = message.payload().and_then(deleted_range) {
                history.add_deleted_range(from, to, hlc);
            }
        }
        _ => {}
    }
}

/// Reads the bounds of a range delete in the format `json`.
fn deleted_range(payload: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let change: serde_json::Value = serde_json::from_slice(payload).ok()?;
    let bound = |name: &str| match change[name].as_str() {
        Some(text) => Some(text.as_bytes().to_vec()),
        None => STANDARD.decode(change[format!("{name}_base64")].as_str()?).ok(),
    };
    bound("key").zip(bound("end_key"))
}

/// Passes the messages within `offsets` to `visit`, and returns the IDs that the topic had meanwhile.
///
/// It has a client of its own, because a client that is assigned again may still report its former offsets.
pub(super) fn read(
    run: &Arc<RunState>,
    offsets: &[Range<i64>],
    mut visit: impl FnMut(&KafkaMessage<'_>) -> ControlFlow<()>,
) -> Result<Vec<String>, SourceError> {
    let connection = Connection::open(run.clone(), Purpose::Messages(FetchFactor::default()))?;
    connection.consumer.assign(&offsets.iter().map(|range| range.start).collect::<Vec<_>>())?;
    let (mut is_done, mut last_progress): (Vec<bool>, _) =
        (offsets.iter().map(Range::is_empty).collect(), Instant::now());
    while let Some(unfinished) = is_done.iter().position(|is_done| !is_done) {
        let stall = last_progress.elapsed();
        if run.has_ended() || connection.should_reconnect(stall) {
            return Err(SourceError::retry(connection.describe_stall(unfinished, stall)));
        }
        run.lag.set_stall((stall > SLOW_TIME).then(|| connection.describe_stall(unfinished, stall)));
        let (partition, next) = match connection.consumer.poll(POLL_TIME)? {
            Polled::Message(message) => {
                let place = place_of(&message);
                if offsets[place.partition].contains(&place.offset) && visit(&message).is_break() {
                    break;
                }
                (place.partition, place.offset + 1)
            }
            Polled::End { partition, offset } => (partition, offset.unwrap_or(i64::MAX)),
            Polled::Nothing => continue,
        };
        if !is_done[partition] {
            (is_done[partition], last_progress) = (next >= offsets[partition].end, Instant::now());
        }
    }
    run.lag.set_stall(None);
    Ok(connection.consumer.take_topic_ids())
}
