//! [`UnendedMarks`]: notices that a partition has kept a sink's last messages, but lost the marker that committed them.
//!
//! Such a transaction stays open forever. Consumers wait for it, and lose its messages once it is aborted.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::error::SinkError;
use tokio::time::Instant;

use super::marks::Mark;
use super::reader::TopicReader;

/// Longer than any transaction of a sink can last.
const PATIENCE: Duration = Duration::from_mins(20);

/// The marks that nothing follows, by partition and offset, with the time at which that was first seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnendedMarks(BTreeMap<(i32, i64), Instant>);

impl UnendedMarks {
    /// Fails if a mark has been in an open transaction for too long. `ends` are the end offsets of the partitions.
    pub(crate) fn check(
        &mut self,
        reader: &TopicReader<'_>,
        marks: &[Mark],
        ends: &BTreeMap<i32, i64>,
        now: Instant,
    ) -> Result<(), SinkError> {
        let is_last =
            |mark: &&Mark| mark.checksum.is_some() && ends.get(&mark.partition) == Some(&(mark.offset + 1));
        let places = marks.iter().filter(is_last).map(|mark| (mark.partition, mark.offset));
        self.0 = places.map(|place| (place, self.0.get(&place).copied().unwrap_or(now))).collect();
        for (&(partition, offset), since) in self.0.iter_mut().filter(|(_, since)| now >= **since + PATIENCE)
        {
            if reader.stable_end(partition)? <= offset {
                return Err(SinkError::destination_changed(format!(
                    "partition {partition} of topic {} has lost the end of the transaction at offset {offset}, so \
                     consumers cannot read its messages; the cause may be an unclean leader election; abort the \
                     transaction with `kafka-transactions.sh` before you reset the sink",
                    reader.topic()
                )));
            }
            // The sink sent this message while it delivered at least once.
            *since = now;
        }
        Ok(())
    }
}
