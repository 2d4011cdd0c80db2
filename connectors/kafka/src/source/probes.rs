//! Finds out what is at an offset where the reader got no message. This needs only the `Read` permission. All calls
//! block, and each starts a client.

use tidewire_core::error::SinkError;
use tidewire_source::SourceError;

use super::RunState;
use super::connection::place_of;
use super::errors::from_sink_error;
use super::position::TopicPosition;
use crate::topic::reader::{CallerHandle, PartitionRead, ReadFailure, TopicReader};

/// Returns whether an offset is known to hold a transaction marker.
pub(super) fn is_marker(run: &RunState, partition: usize, offset: i64) -> bool {
    probe(run, partition, |reader, partition| reader.has_marker(partition, offset)).unwrap_or(false)
}

/// Returns whether a marker or an aborted message has taken the `offset` of the last message of `position`. Compaction
/// leaves an offset empty.
pub(super) fn is_refilled(
    run: &RunState,
    position: &TopicPosition,
    partition: usize,
    offset: i64,
) -> Result<bool, SourceError> {
    probe(run, partition, |reader, partition| {
        reader.start(partition, offset)?;
        let next = match reader.next() {
            Ok(PartitionRead::Message(message)) => Some(place_of(&message)),
            Ok(PartitionRead::End) | Err(ReadFailure::Forbidden) => None,
            Err(ReadFailure::Failed(error)) => return Err(error),
        };
        match next.filter(|place| place.offset == offset) {
            // The leader may still have the message that a follower has compacted away.
            Some(place) => Ok(position.is_contradicted_by(&place)),
            None => reader.has_marker(partition, offset),
        }
    })
}

fn probe(
    run: &RunState,
    partition: usize,
    look: impl FnOnce(&TopicReader<'_>, i32) -> Result<bool, SinkError>,
) -> Result<bool, SourceError> {
    let (config, (_token, caller)) = (run.config.shared(), CallerHandle::new());
    TopicReader::sampling(&config, &run.topic, &caller)
        .and_then(|reader| look(&reader, i32::try_from(partition).unwrap_or(i32::MAX)))
        .map_err(|error| from_sink_error(&error))
}
