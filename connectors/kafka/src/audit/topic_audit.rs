//! [`TopicAudit`]: looks for a sink's marks in its topic. These calls block, so they run on the blocking thread pool.
//!
//! Suppose that the sink's last message in partition 2 is at offset 41. Its mark holds that offset and a checksum
//! of the message's version. An unclean leader election then truncates the partition to 40 messages. Kafka has
//! already acknowledged the lost ones, so without an audit the sink would not know that they are gone.
//!
//! 1. The audit asks where the partition ends. If it ends at offset 40, the mark is lost.
//! 2. Other producers may have refilled the partition to offset 50. Because the end or the leader has changed since
//!    the last audit, this one reads offset 41 again. A message with another checksum there is a loss.
//! 3. The partition may even end at 42 again, under the same leader. The audit then looks up the timestamp that the
//!    message had, and reads the message again if that lookup no longer leads to offset 41.
//! 4. Before it reports a loss, the audit looks again without its cached results, and confirms it with the current
//!    leaders.
//!
//! A message that has expired or was compacted away is no loss in itself, and [`MarkEpochs`] examines it further.
//! If the sink uses transactions, the audit also checks that the marks of earlier runs have not been aborted.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::SinkError;
use tokio::time::Instant;

use super::mark_epochs::MarkEpochs;
use super::marks::{Mark, checksum};
use super::unended::UnendedMarks;
use crate::client::faults;
use crate::client::leaders::{self, Leaders};
use crate::client::reader::{OffsetContent, PartitionEdge, TopicReader};

/// Why an audit did not pass.
#[derive(Debug)]
pub(crate) enum AuditFailure {
    /// The brokers did not answer for every partition. Nothing suggests a loss.
    Unanswered(SinkError),
    /// A confirmed loss, or a retryable error if the brokers neither confirm nor refute one.
    Finding(SinkError),
}

impl AuditFailure {
    pub(crate) fn into_error(self) -> SinkError {
        let (Self::Unanswered(error) | Self::Finding(error)) = self;
        error
    }
}

/// The result of reading a mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sighting {
    Present,
    /// It has expired or was compacted away.
    Unavailable,
    /// The user may not read it.
    Forbidden,
    /// It is there, but an open transaction hides whether it is still committed.
    Undecided,
}

/// The circumstances in which a mark was read. It is read again when they change.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reading {
    end: i64,
    leader: Option<i32>,
    /// Only the mark of an earlier run must be committed.
    is_of_earlier_run: bool,
    timestamp: Option<i64>,
    /// The offsets that the brokers gave for that timestamp, if the mark's was not among them.
    other_offsets: Option<Range<i64>>,
}

/// Values by the partition, offset and checksum of a mark.
type ByMark<T> = BTreeMap<(i32, i64, Option<u16>), T>;

/// Remembers which messages were read, so that an idle topic costs little more than a lookup of its end offsets.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicAudit {
    sightings: ByMark<Sighting>,
    readings: ByMark<Reading>,
    /// Counts the audits. If the brokers cannot look up timestamps, each audit reads one message in turn instead.
    turn: usize,
    unended: UnendedMarks,
}

/// The last audit of each topic, which outlasts a run.
#[derive(Debug, Default)]
pub(crate) struct TopicAudits(Mutex<BTreeMap<Arc<str>, TopicAudit>>);

impl TopicAudits {
    /// Continues the audit of the reader's topic. Returns the argument for [`Marks::confirm`](super::marks::Marks::confirm).
    pub(crate) fn run(
        &self,
        reader: &TopicReader<'_>,
        marks: &[Mark],
        epochs: &MarkEpochs,
    ) -> Result<Vec<Mark>, AuditFailure> {
        let mut audit = self.0.lock().get(reader.topic()).cloned().unwrap_or_default();
        // A partition without a leader fails the audit, but the results for the others remain valid.
        let result = audit.run(reader, marks);
        let (absent, found) = (audit.select(marks, Sighting::Unavailable), audit.to_confirm(marks));
        self.0.lock().insert(reader.topic().into(), audit);
        result?;
        epochs.check(reader, &absent)?;
        Ok(found)
    }

    /// Whether the sink may not read one of its topics. A refused mark is not read again, so a newer one decides.
    pub(crate) fn has_forbidden_topic(&self) -> bool {
        self.0.lock().values().any(|audit| {
            audit.sightings.values().any(|sighting| *sighting == Sighting::Forbidden)
                && !audit.sightings.values().any(|sighting| *sighting == Sighting::Present)
        })
    }

    /// Pretends that compaction has removed a message, which the mock cluster cannot do.
    #[cfg(test)]
    pub(crate) fn believe_compacted(&self, topic: &str, mark: &Mark) {
        self.0.lock().entry(topic.into()).or_default().sightings.insert(key(mark), Sighting::Unavailable);
    }
}

fn key(mark: &Mark) -> (i32, i64, Option<u16>) {
    (mark.partition, mark.offset, mark.checksum)
}

impl TopicAudit {
    /// Checks that the topic has lost none of the marks, which are sorted. A loss is confirmed with the current leaders.
    pub(crate) fn run(&mut self, reader: &TopicReader<'_>, marks: &[Mark]) -> Result<(), AuditFailure> {
        self.turn += 1;
        match reader.patiently(|| self.look(reader, marks)) {
            Ok(()) => Ok(()),
            Err(suspicion) if suspicion.is_destination_changed() => {
                let fresh = || Self { unended: self.unended.clone(), ..Self::default() };
                let again = || reader.patiently(|| fresh().look(reader, marks));
                reader.confirm_loss(again).map_err(AuditFailure::Finding)
            }
            Err(error) => Err(AuditFailure::Unanswered(error)),
        }
    }

    /// Returns the audited marks in the order in which to confirm them. Confirming a mark releases the earlier ones of its
    /// partition, so the undecided ones follow once more, in descending order.
    pub(crate) fn to_confirm(&self, marks: &[Mark]) -> Vec<Mark> {
        marks.iter().copied().chain(self.select(marks, Sighting::Undecided).into_iter().rev()).collect()
    }

    fn select(&self, marks: &[Mark], sighting: Sighting) -> Vec<Mark> {
        marks.iter().filter(|mark| self.sightings.get(&key(mark)) == Some(&sighting)).copied().collect()
    }

    fn look(&mut self, reader: &TopicReader<'_>, marks: &[Mark]) -> Result<(), SinkError> {
        let (topic, leaders) = (reader.topic(), reader.leaders()?);
        if leaders.partitions.is_empty() {
            return Err(faults::gone(topic));
        }
        if let Some(Mark { partition, .. }) =
            marks.iter().find(|mark| leaders.of_partition(mark.partition).is_none())
        {
            let found = SinkError::destination_changed(format!("topic {topic} has no partition {partition}"));
            return Err(if reader.is_empty()? { faults::gone(topic) } else { found });
        }
        let ends = reader.edges(&leaders, marks.iter().map(|mark| mark.partition), PartitionEdge::End)?;
        for mark in marks {
            if let Some(&end) = ends.get(&mark.partition).filter(|end| **end <= mark.offset) {
                let found = lost(topic, mark, &format!("it ends at offset {end}"));
                return Err(if end == 0 && reader.is_empty()? { faults::gone(topic) } else { found });
            }
        }
        // Each mark with a known end is inside its partition, but another message may have taken its offset.
        let mut readings = self.current_readings(reader, marks, &ends, &leaders);
        let is_idle = readings == self.readings;
        let sightings = self.read(reader, marks, &mut readings, &leaders)?;
        // A new leader reports the end of a partition too early, which would make a message look compacted away.
        if (!is_idle || sightings != self.sightings) && reader.leaders()?.partitions != leaders.partitions {
            return Err(leaders::changed(topic));
        }
        (self.sightings, self.readings) = (sightings, readings);
        if reader.is_of_transactions() {
            self.unended.check(reader, marks, &ends, Instant::now())?;
        }
        match marks.iter().find(|mark| !ends.contains_key(&mark.partition)) {
            Some(mark) => Err(reader.no_offsets(mark.partition)),
            None => Ok(()),
        }
    }

    /// Returns the circumstances in which the marks would be read now.
    fn current_readings(
        &self,
        reader: &TopicReader<'_>,
        marks: &[Mark],
        ends: &BTreeMap<i32, i64>,
        leaders: &Leaders,
    ) -> ByMark<Reading> {
        let (mut readings, mut times, mut last_marks) = (ByMark::new(), BTreeMap::new(), BTreeMap::new());
        for mark in marks.iter().filter(|mark| mark.checksum.is_some()) {
            let Some(&end) = ends.get(&mark.partition) else { continue };
            let (leader, is_of_earlier_run) = (leaders.of_partition(mark.partition), mark.number.is_none());
            let fresh = Reading { end, leader, is_of_earlier_run, timestamp: None, other_offsets: None };
            let known = self.readings.get(&key(mark));
            let known = known
                .filter(|it| (it.end, it.leader, it.is_of_earlier_run) == (end, leader, is_of_earlier_run));
            if let Some(time) = known.and_then(|known| known.timestamp) {
                times.insert(mark.partition, time);
                last_marks.insert(mark.partition, mark);
            }
            readings.insert(key(mark), known.cloned().unwrap_or(fresh));
        }
        // A partition may have been refilled to exactly its former length. Its messages then have other timestamps.
        let mut found = reader.offsets_at(&times).unwrap_or_default();
        for (at, mark) in last_marks.into_values().enumerate() {
            readings.entry(key(mark)).and_modify(|reading| match found.remove(&mark.partition) {
                Some(offsets) => {
                    reading.other_offsets = Some(offsets).filter(|it| !it.contains(&mark.offset))
                }
                None if at == self.turn % times.len() => reading.timestamp = None,
                None => {}
            });
        }
        readings
    }

    /// Reads the messages that may have been replaced since they were last read, and adds their timestamps to
    /// `readings`. Returns the sightings of all marks.
    fn read(
        &self,
        reader: &TopicReader<'_>,
        marks: &[Mark],
        readings: &mut ByMark<Reading>,
        leaders: &Leaders,
    ) -> Result<ByMark<Sighting>, SinkError> {
        let (mut sightings, mut due) = (BTreeMap::new(), Vec::new());
        for mark in marks {
            let Some(reading) = readings.get(&key(mark)) else { continue };
            let is_unchanged = self.readings.get(&key(mark)) == Some(reading);
            let sighting = match self.sightings.get(&key(mark)).copied() {
                Some(settled @ (Sighting::Unavailable | Sighting::Forbidden)) => settled,
                // This reads nothing as long as the transaction stays open.
                Some(Sighting::Undecided)
                    if is_unchanged && !check_not_aborted(reader, &[*mark])?.is_empty() =>
                {
                    Sighting::Undecided
                }
                Some(_) if is_unchanged => Sighting::Present,
                _ => {
                    due.push(mark);
                    Sighting::Present
                }
            };
            sightings.insert(key(mark), sighting);
        }
        let starts = reader.edges(leaders, due.iter().map(|mark| mark.partition), PartitionEdge::Start)?;
        while !due.is_empty() {
            // A reader has one position in each partition.
            let mut places = BTreeMap::new();
            let now: Vec<&Mark> = due
                .extract_if(.., |mark| *places.entry(mark.partition).or_insert(mark.offset) == mark.offset)
                .collect();
            places.retain(|partition, offset| starts.get(partition).is_none_or(|start| start <= offset));
            let (mut committed, mut times) = (Vec::new(), BTreeMap::new());
            let contents = reader.timed_contents(&places, &mut times)?;
            for mark in now {
                let Some(reading) = readings.get_mut(&key(mark)) else { continue };
                reading.timestamp = times.get(&mark.partition).copied();
                // An abort marker would follow the message.
                let is_followed = reading.end > mark.offset + 1;
                let content = contents.get(&mark.partition).copied();
                if content == Some(OffsetContent::Unreadable) {
                    sightings.insert(key(mark), Sighting::Forbidden);
                } else if !is_present(reader, mark, content)? {
                    sightings.insert(key(mark), Sighting::Unavailable);
                } else if reader.is_of_transactions() && mark.number.is_none() && is_followed {
                    committed.push(*mark);
                }
            }
            for mark in check_not_aborted(reader, &committed)? {
                sightings.insert(key(&mark), Sighting::Undecided);
            }
        }
        Ok(sightings)
    }
}

/// Fails if a message that an earlier run committed is now aborted. `marks` has at most one mark per partition.
/// Returns those that an open transaction hides.
///
/// If a partition loses a commit marker, the next marker of the sink also decides the earlier transaction. Every abort
/// ends a run, and only committed marks are stored, so the marks of the current run need no check.
fn check_not_aborted(reader: &TopicReader<'_>, marks: &[Mark]) -> Result<Vec<Mark>, SinkError> {
    if marks.is_empty() {
        return Ok(Vec::new());
    }
    let view = reader.committed_view()?;
    let stable_ends =
        view.edges(&view.leaders()?, marks.iter().map(|mark| mark.partition), PartitionEdge::End)?;
    let (mut places, mut undecided) = (BTreeMap::new(), Vec::new());
    for mark in marks {
        let stable_end = stable_ends.get(&mark.partition).ok_or_else(|| reader.no_offsets(mark.partition))?;
        if mark.offset < *stable_end {
            places.insert(mark.partition, mark.offset);
        } else {
            undecided.push(*mark);
        }
    }
    let visible = view.contents(&places)?;
    places.retain(|partition, _| visible.get(partition) == Some(&OffsetContent::Gone));
    // Compaction or retention may have removed a message since it was read. An aborted one is still there.
    let hidden = reader.contents(&places)?;
    match marks.iter().find(|mark| matches!(hidden.get(&mark.partition), Some(OffsetContent::Message(_)))) {
        Some(mark) => Err(lost(reader.topic(), mark, "its committed transaction now counts as aborted")),
        None => Ok(undecided),
    }
}

/// Returns whether a mark was found, or fails if something else has taken its place. `content` is `None` if it expired.
fn is_present(
    reader: &TopicReader<'_>,
    mark: &Mark,
    content: Option<OffsetContent>,
) -> Result<bool, SinkError> {
    let replaced = || lost(reader.topic(), mark, "it has something else there now");
    match content {
        Some(OffsetContent::Message(version)) if version.map(checksum) == mark.checksum => Ok(true),
        Some(OffsetContent::Message(_)) => Err(replaced()),
        Some(OffsetContent::Gone) if reader.has_marker(mark.partition, mark.offset)? => Err(replaced()),
        _ => Ok(false),
    }
}

pub(crate) fn lost(topic: &str, Mark { partition, offset, .. }: &Mark, found: &str) -> SinkError {
    SinkError::destination_changed(format!(
        "partition {partition} of topic {topic} has lost messages: it had one at offset {offset}, but {found}; the \
         cause may be an unclean leader election, or a topic that was deleted and created again"
    ))
}
