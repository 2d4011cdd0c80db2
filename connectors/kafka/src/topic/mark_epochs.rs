//! [`MarkEpochs`]: tells a mark that was compacted away from one that was lost. These calls block.
//!
//! If compaction has emptied the offset of a mark, there is nothing to compare. But if an earlier offset has a message
//! from a later leader epoch than the mark's, the partition was truncated and refilled. See [`super::epochs`].

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use rdkafka::message::Message as _;
use tidewire_core::error::SinkError;
use tidewire_core::sink::{Findings, SinkContext};

use super::audit::{AuditFailure, lost};
use super::epochs::is_overwritten;
use super::marks::{Mark, checksum};
use super::reader::{PartitionRead, ReadFailure, TopicReader};
use crate::config::KafkaConfig;
use crate::headers;
use crate::partitioner::murmur2;

/// The name of the sink's note with the epochs.
const NOTE: &str = "epochs";
/// The most marks that have an epoch. The note is part of every report of the site.
const MOST_MARKS: usize = 128;
/// The most epochs that one audit looks up, because each takes a tenth of a second.
const LOOKUPS_AT_ONCE: usize = 8;
/// Stands for an epoch that cannot be read, or is no longer needed.
const NO_EPOCH: i32 = -1;

/// The leader epochs in which the marks of a sink were written.
#[derive(Clone)]
pub(crate) struct MarkEpochs {
    config: KafkaConfig,
    findings: Findings,
    cluster: Arc<OnceLock<String>>,
}

impl MarkEpochs {
    pub(crate) fn new(config: &KafkaConfig, ctx: &SinkContext) -> Self {
        Self { config: config.clone(), findings: ctx.findings.clone(), cluster: Arc::default() }
    }

    /// Returns the ID of the Kafka cluster. It is remembered, because the bindings leak a copy at every lookup.
    fn cluster(&self, reader: &TopicReader<'_>) -> Option<&str> {
        let look_up = || reader.brokers_id().map(|id| self.cluster.get_or_init(|| id));
        self.cluster.get().or_else(look_up).map(String::as_str)
    }

    fn load(&self) -> BTreeMap<String, i32> {
        let note = self.findings.note(NOTE).unwrap_or_default();
        let pairs = note.split(',').filter_map(|pair| pair.split_once(':'));
        pairs.filter_map(|(name, epoch)| Some((name.to_owned(), epoch.parse().ok()?))).collect()
    }

    fn store(&self, epochs: &BTreeMap<String, i32>) {
        let pairs: Vec<String> = epochs.iter().map(|(name, epoch)| format!("{name}:{epoch}")).collect();
        self.findings.set_note(NOTE, Some(&pairs.join(",")));
    }

    /// Looks up some missing epochs, and releases those of former marks. `marks` has all current ones with their topics.
    pub(crate) fn record(&self, client: &TopicReader<'_>, marks: &[(&str, Mark)]) -> Result<(), SinkError> {
        let (known, cluster) = (self.load(), self.cluster(client));
        let (mut epochs, mut due) = (BTreeMap::new(), Vec::new());
        for &(topic, mark) in marks {
            let Some(name) = name_of(cluster, topic, &mark) else { continue };
            if let Some(epoch) = known.get(&name) {
                epochs.insert(name, *epoch);
            } else {
                due.push((name, topic, mark));
            }
        }
        // The marks of quiet partitions come first, because they stay the longest.
        due.sort_by_key(|(_, _, mark)| mark.number);
        due.truncate(LOOKUPS_AT_ONCE.min(MOST_MARKS.saturating_sub(epochs.len())));
        if due.is_empty() {
            return Ok(());
        }
        let reader = TopicReader::with_epochs(&self.config, client.topic(), client.caller())?;
        for (name, topic, mark) in due {
            epochs.insert(name, read_epoch(&reader.of_topic(topic), &mark)?);
            self.store(&epochs);
        }
        Ok(())
    }

    /// Checks marks whose offsets have no message. Each is checked once.
    pub(crate) fn check(&self, reader: &TopicReader<'_>, absent: &[Mark]) -> Result<(), AuditFailure> {
        let (topic, cluster) = (reader.topic(), self.cluster(reader));
        for mark in absent {
            let Some(name) = name_of(cluster, topic, mark) else { continue };
            let mut epochs = self.load();
            let Some(epoch) = epochs.insert(name, NO_EPOCH).filter(|epoch| *epoch >= 0) else { continue };
            let (start, _) = reader.bounds(mark.partition).map_err(AuditFailure::Unanswered)?;
            let is_lost = start <= mark.offset
                && is_overwritten(
                    &self.config,
                    topic,
                    reader.caller(),
                    mark.partition,
                    mark.offset + 1,
                    epoch,
                )
                .map_err(AuditFailure::Unanswered)?;
            if is_lost {
                return Err(AuditFailure::Finding(lost(
                    topic,
                    mark,
                    "a later leader has reused its offsets",
                )));
            }
            self.store(&epochs);
        }
        Ok(())
    }
}

/// Identifies a message, so that its epoch never applies to another one after a reset or on another cluster.
fn name_of(cluster: Option<&str>, topic: &str, mark: &Mark) -> Option<String> {
    let place = murmur2(format!("{}/{topic}", cluster?).as_bytes());
    Some(format!("{place:x}/{}/{}/{:x}", mark.partition, mark.offset, mark.checksum?))
}

/// Returns the epoch of the mark's own message. A former leader may have another message at that offset.
fn read_epoch(reader: &TopicReader<'_>, mark: &Mark) -> Result<i32, SinkError> {
    reader.start(mark.partition, mark.offset)?;
    let is_there = match reader.next() {
        Ok(PartitionRead::Message(message)) => {
            message.offset() == mark.offset
                && message.headers().and_then(headers::version_of).map(checksum) == mark.checksum
        }
        Ok(PartitionRead::End) | Err(ReadFailure::Forbidden) => false,
        Err(ReadFailure::Failed(error)) => return Err(error),
    };
    if is_there { reader.epoch_of(mark.partition, mark.offset) } else { Ok(NO_EPOCH) }
}
