//! The progress topic, which stores a sink's position in Kafka. This file creates the topic and reads its
//! last committed record. [`ProgressTopic`] blocks, so it runs on the blocking thread pool.

pub(crate) mod newest_write;
pub(crate) mod partial;
pub(crate) mod record;
pub(crate) mod reports;
pub(crate) mod writer;

use tidewire_core::error::{SinkError, SinkErrorKind};

use self::partial::RecordSum;
use self::record::ProgressRecord;
use super::context::RunContext;
use crate::client::admin::{self, Retention};
use crate::client::faults;
use crate::client::reader::{PartitionRead, ReadFailure, TopicReader};
use crate::client::sharing::caller::CallerHandle;
use crate::config::KafkaConfig;

/// The only partition. Each sink has its own topic, so that another sink's open transaction cannot hide a position.
pub(super) const PARTITION: i32 = 0;
/// How many offsets are read first. Every transaction takes two: the record and its mark.
const TAIL: i64 = 100;

/// Checks that the brokers never delete the last record of the progress topic `name`. If they may, this is an error if
/// `is_required` is set, and a warning otherwise.
fn check_compaction(
    config: &KafkaConfig,
    name: &str,
    is_required: bool,
    caller: &CallerHandle,
) -> Result<(), SinkError> {
    let problem = format!(
        "the progress topic {name} has \"delete\" in its cleanup.policy, so the brokers would delete the sink's \
         position while the tree is idle; set cleanup.policy=compact on the topic"
    );
    match admin::retention(config, name, caller) {
        Some(Retention::Forever) => {}
        Some(_) if is_required => {
            return Err(SinkError::new(SinkErrorKind::Config, format!("{problem}, then restart the sink")));
        }
        Some(_) => tracing::warn!("{problem}"),
        None => tracing::warn!(
            topic = name,
            "cannot check that the progress topic has cleanup.policy=compact, because the brokers do not return its \
             settings; the user may lack the DescribeConfigs permission on it"
        ),
    }
    Ok(())
}

/// Creates the progress topic, or checks its settings if it `exists` and is known to have a record.
pub(super) async fn prepare_topic(run: &RunContext, exists: bool) -> Result<(), SinkError> {
    let Some(name) = run.progress_topic.clone() else { return Ok(()) };
    let config = run.config.clone();
    let prepare = move |caller: &CallerHandle| match exists {
        // Halting would not make the position safer, because new records are what keeps it from expiring.
        true => check_compaction(&config, &name, false, caller),
        false => ProgressTopic::open(&config, &name, caller)?.prepare(&config),
    };
    run.clients.run(prepare).await
}

/// Reads the progress topic of a sink.
pub(crate) struct ProgressTopic<'a> {
    reader: TopicReader<'a>,
    name: &'a str,
}

impl<'a> ProgressTopic<'a> {
    pub(crate) fn open(
        config: &'a KafkaConfig,
        name: &'a str,
        caller: &'a CallerHandle,
    ) -> Result<Self, SinkError> {
        Ok(Self { reader: TopicReader::committed(config, name, caller)?, name })
    }

    /// How many partitions another topic has; 0: that is not known.
    pub(crate) fn partitions_of(&self, topic: &str) -> u32 {
        self.reader.partitions_of(topic)
    }

    /// Creates the topic if it does not exist, and checks that it keeps its last record.
    fn prepare(&self, config: &KafkaConfig) -> Result<(), SinkError> {
        if !self.reader.has(PARTITION, false)? {
            self.create(config)?;
        }
        // A topic that seemed to be missing is checked too, because somebody else may have just created it.
        check_compaction(config, self.name, config.is_exactly_once(), self.reader.caller())
    }

    fn create(&self, config: &KafkaConfig) -> Result<(), SinkError> {
        if !config.create_topic {
            if self.reader.confirm(|| self.reader.has(PARTITION, false))? {
                return Ok(());
            }
            let said = format!(
                "the progress topic {} does not exist and create_topic is false; create it with one \
                 partition and cleanup.policy=compact, or set create_topic = true",
                self.name
            );
            return Err(SinkError::new(SinkErrorKind::Config, said));
        }
        admin::create_progress(config, self.name, self.reader.caller())?;
        if self.reader.has(PARTITION, true)? { Ok(()) } else { Err(faults::not_visible(self.name)) }
    }

    /// Returns the last record that is visible now, or `None` if the topic is missing or empty. If `is_known` is set,
    /// brokers that are starting up get time to find the topic.
    pub(crate) fn last(&self, is_known: bool) -> Result<Option<ProgressRecord>, SinkError> {
        if !self.reader.has(PARTITION, is_known)? {
            return Ok(None);
        }
        self.reader.under_one_leader(PARTITION, || self.search(0))
    }

    /// Like [`last`](Self::last), but gives a commit that has just been confirmed a moment to become visible.
    pub(super) fn last_after_markers(&self) -> Result<Option<ProgressRecord>, SinkError> {
        if self.reader.has(PARTITION, false)? {
            self.reader.wait_for_markers(PARTITION)?;
        }
        self.last(false)
    }

    /// Returns the last committed record, after waiting for the transactions below `end`.
    pub(super) fn last_below(&self, end: i64) -> Result<Option<ProgressRecord>, SinkError> {
        if !self.reader.has(PARTITION, true)? {
            return Err(faults::missing(self.name));
        }
        self.reader.under_one_leader(PARTITION, || self.search(end))
    }

    /// Returns the last record that was committed before this call, or `None` if the topic is missing or empty.
    ///
    /// [`last`](Self::last) can return an older one, because Kafka confirms a commit before it writes the marker that
    /// makes it visible, and because a former leader may answer.
    pub(crate) fn settled(
        config: &KafkaConfig,
        name: &str,
        caller: &CallerHandle,
    ) -> Result<Option<ProgressRecord>, SinkError> {
        let ends = TopicReader::open(config, name, caller)?.confirmed_ends()?;
        let Some(end) = ends.first() else { return Ok(None) };
        ProgressTopic::open(config, name, caller)?.last_below(*end)
    }

    fn search(&self, end: i64) -> Result<Option<ProgressRecord>, SinkError> {
        let (first, stable) = self.reader.stable_bounds(PARTITION, end)?;
        let mut from = first.max(stable - TAIL);
        while from < stable {
            let sum = self.reader.alone(|| self.sum_from(from, stable))?;
            let (missing, last) = (i64::from(sum.missing()), sum.finish());
            if last.is_some() && missing == 0 || from == first {
                return Ok(last);
            }
            // Without any record, the tail has only aborted transactions. The newest segment is never compacted, so a record
            // is there if one ever was.
            from = if last.is_some() { first.max(from - 2 * missing - TAIL) } else { first };
        }
        Ok(None)
    }

    fn sum_from(&self, from: i64, end: i64) -> Result<RecordSum, SinkError> {
        self.reader.start(PARTITION, from)?;
        let mut sum = RecordSum::default();
        // The tail may hold marks of transactions alone, so a message does not tell the end.
        loop {
            match self.reader.next() {
                Ok(PartitionRead::Message(message)) if message.offset() < end => {
                    if let Some(record) = message.payload().and_then(ProgressRecord::decode) {
                        let newest = newest_write::from_headers(&message);
                        sum.add(record.with_newest(newest));
                    }
                }
                Ok(_) => return Ok(sum),
                Err(ReadFailure::Failed(error)) => return Err(error),
                Err(ReadFailure::Forbidden) => {
                    let said = format!(
                        "the user is not allowed to read the progress topic {}; grant the Read permission, then \
                         restart the sink",
                        self.name
                    );
                    return Err(SinkError::new(SinkErrorKind::Config, said));
                }
            }
        }
    }
}
