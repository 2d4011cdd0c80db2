//! Reads the last committed change events of many topics at once. These calls block.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde_json::Value;
use tidewire_connectors_base::internal::{ExistingValues, ValueContent};
use tidewire_core::error::SinkError;

use crate::client::message::KafkaMessage;
use crate::client::reader::{PartitionRead, ReadFailure, TopicReader};
use crate::client::sharing::caller::{CallerHandle, READER_LOOKUPS};
use crate::config::KafkaConfig;

/// How many offsets of each partition are read first, and the factor by which that grows while they have no value.
const TAIL: i64 = 8;
/// The most offsets of a topic that are read at once in search of a delete.
const DELETE_SEARCH: i64 = 1_024;

/// The place of a message. Later messages compare greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessagePlace {
    timestamp: Option<i64>,
    offset: i64,
    pub(crate) partition: i32,
}

/// The last key and the last value of a topic, apart from truncations.
#[derive(Default)]
pub(crate) struct LastEvents {
    pub(crate) partitions: u32,
    pub(crate) key: Option<(MessagePlace, Option<Vec<u8>>)>,
    pub(crate) values: ExistingValues,
    /// Whether that value has a whole row, and its place.
    value_rank: Option<(bool, MessagePlace)>,
    pub(super) is_forbidden: bool,
    /// The offsets of the partitions that have not been read whole.
    pending: BTreeMap<i32, Range<i64>>,
    /// The partitions in which a value has been found.
    with_values: BTreeSet<i32>,
}

impl LastEvents {
    pub(super) fn forbidden() -> Self {
        Self { is_forbidden: true, ..Self::default() }
    }

    /// Returns whether the last value may be a logical message. Only JSON shows that it is something else.
    pub(super) fn may_be_logical_message(&self) -> bool {
        self.values.value.as_deref().is_some_and(|value| has_operation(value, "m").unwrap_or(true))
    }

    fn add(&mut self, message: &KafkaMessage<'_>) {
        let content = self.values.note(message.payload());
        let has_row = content != ValueContent::Null;
        if message.key().is_none() && (!has_row || message.payload().is_some_and(is_truncation)) {
            return;
        }
        let (timestamp, partition) = (message.timestamp_ms(), message.partition());
        let place = MessagePlace { timestamp, offset: message.offset(), partition };
        self.key = self.key.take().max(Some((place, message.key().map(<[u8]>::to_vec))));
        if has_row {
            self.with_values.insert(partition);
            let rank = Some((content == ValueContent::Row, place));
            if self.value_rank < rank {
                self.value_rank = rank;
                self.values.value = message.payload().map(<[u8]>::to_vec);
                self.values.header_names = message.header_names();
            }
        }
    }
}

fn is_truncation(value: &[u8]) -> bool {
    // In Avro, a magic byte and the schema's ID precede the two rows, which are both null.
    has_operation(value, "t").unwrap_or(matches!(value, [0, _, _, _, _, 0, 0, ..]))
}

/// Returns `None` if the value is not JSON.
fn has_operation(value: &[u8], operation: &str) -> Option<bool> {
    let json = serde_json::from_slice::<Value>(value).ok()?;
    Some(json["op"] == operation || json["payload"]["op"] == operation)
}

/// Returns the last events of those topics that exist.
pub(super) fn read_last_events(
    config: &KafkaConfig,
    topics: &[Arc<str>],
    caller: &CallerHandle,
) -> Result<BTreeMap<Arc<str>, LastEvents>, SinkError> {
    let client = TopicReader::committed(config, &config.topic, caller)?;
    let found = caller.together(READER_LOOKUPS, topics, |topic| {
        let (pending, count) = client.of_topic(topic).held_offsets(usize::MAX)?;
        let partitions = u32::try_from(count).unwrap_or(u32::MAX);
        Ok((topic.clone(), LastEvents { partitions, pending, ..LastEvents::default() }))
    })?;
    let mut found: BTreeMap<_, _> = found.into_iter().filter(|(_, last)| last.partitions > 0).collect();
    let mut tail = TAIL;
    loop {
        let mut places = Vec::new();
        for (topic, last) in &mut found {
            let seeks_delete =
                !last.values.knows_deletes() && tail.saturating_mul(last.partitions.into()) <= DELETE_SEARCH;
            last.pending.retain(|partition, _| seeks_delete || !last.with_values.contains(partition));
            last.pending.retain(|partition, held| {
                places.push((topic.clone(), *partition, held.start.max(held.end - tail)..held.end));
                held.start < held.end - tail
            });
        }
        if places.is_empty() {
            return Ok(found);
        }
        if !read_to_ends(&client, &places, &mut found)? {
            // The error does not say which topic is forbidden.
            for places in places.chunk_by(|a, b| a.0 == b.0) {
                if !read_to_ends(&client, places, &mut found)? {
                    found.insert(places[0].0.clone(), LastEvents::forbidden());
                }
            }
        }
        tail = tail.saturating_mul(TAIL);
    }
}

/// Reads at least the given offsets of partitions. Returns false if the user may not read one of them.
fn read_to_ends(
    client: &TopicReader<'_>,
    places: &[(Arc<str>, i32, Range<i64>)],
    found: &mut BTreeMap<Arc<str>, LastEvents>,
) -> Result<bool, SinkError> {
    let mut unread: BTreeMap<_, _> =
        places.iter().map(|(topic, at, offsets)| ((topic.clone(), *at), offsets)).collect();
    // Debezium may still be writing. A partition that grows reports its end several times, and the bindings do not say
    // whose end it is. The other partitions are therefore read again without it.
    loop {
        client.start_all(unread.iter().map(|((topic, at), offsets)| (&**topic, *at, offsets.start)))?;
        let (assigned, mut ends) = (unread.len(), 0);
        while ends < unread.len() {
            match client.next() {
                Ok(PartitionRead::Message(message)) => {
                    found.get_mut(message.topic()).into_iter().for_each(|last| last.add(&message));
                    let place = (message.topic().into(), message.partition());
                    if unread.get(&place).is_some_and(|offsets| offsets.end <= message.offset()) {
                        unread.remove(&place);
                    }
                }
                Ok(PartitionRead::End) => ends += 1,
                Err(ReadFailure::Forbidden) => return Ok(false),
                Err(ReadFailure::Failed(error)) => return Err(error),
            }
        }
        if unread.len() == assigned {
            return Ok(true);
        }
    }
}
