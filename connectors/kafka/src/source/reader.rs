//! [`PartitionReader`]: the thread that polls the topic and builds batches.

use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::Offset;
use rdkafka::message::{BorrowedMessage, Message as _};
use tidewire_source::{BatchLimits, SourceError, SourcePhase};
use tokio::sync::mpsc::Sender;
use tokio::time::Instant;

use super::RunState;
use super::batcher::{Batcher, Chunk, IncomingMessage};
use super::connection::{Connection, POLL_TIME, Polled, STALL_TIME, place_of};
use super::history::{ForeignMessage, TopicHistory};
use super::position::TopicPosition;
use super::survey::survey;
use crate::headers;

/// If the tree takes nothing for this long, the reader closes its client. A client that is not polled keeps its
/// prefetched messages, accumulates reports and cannot renew its login.
const BLOCKED_TIME: Duration = Duration::from_secs(5);
/// How often the reader moves its position past transaction markers, and checks for a stall.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(200);

/// The reader's end of the queue of chunks. Tokio's channel cannot block with a timeout, so free slots come back as
/// credits.
pub(super) struct ChunkSender {
    pub(super) chunks: Sender<Chunk>,
    pub(super) credits: Receiver<()>,
}

impl ChunkSender {
    /// Returns `false` if the tree is blocked or the run has ended.
    fn send(&self, chunk: Chunk) -> bool {
        self.credits.recv_timeout(BLOCKED_TIME).is_ok() && self.chunks.try_send(chunk).is_ok()
    }
}

pub(super) struct PartitionReader {
    run: Arc<RunState>,
    connection: Connection,
    batcher: Batcher,
    /// Set until the source has read the old messages of a topic that it shares with a sink.
    history: Option<TopicHistory>,
    /// The end of each partition before it was assigned.
    ends_at_start: Vec<i64>,
    has_reached_an_end: bool,
    last_upkeep: Instant,
    last_progress: Instant,
}

impl PartitionReader {
    /// Connects, checks the stored position against the topic, and assigns all partitions.
    pub(super) fn open(
        run: Arc<RunState>,
        stored: Option<Bytes>,
        limits: BatchLimits,
    ) -> Result<Self, SourceError> {
        let mut before_reset = stored.as_deref().and_then(TopicPosition::left_by_reset);
        let stored = stored.filter(|_| before_reset.is_none());
        let stored = stored.map(|stored| TopicPosition::parse(&stored, &run.topic)).transpose()?;
        let (mut connection, mut offsets) =
            connect(&run, stored.as_ref().map_or(0, |known| known.next().len()))?;

        // Later messages are new to the tree, or are the sink's copies of what the replay itself has written.
        let mut old = offsets.clone();
        if let Some((ends, before)) = stored.as_ref().map(TopicPosition::replay) {
            old = offsets
                .iter()
                .zip(ends)
                .map(|(now, end)| now.start..now.end.min(*end).max(now.start))
                .collect();
            before_reset = before.cloned();
        }
        let mut history = None;
        if run.config.replays_history() && old.iter().any(|range| !range.is_empty()) {
            drop(connection);
            history = survey(&run, &old, &mut before_reset)?;
            // Retention may have deleted messages in the meantime.
            (connection, offsets) = connect(&run, offsets.len())?;
        }

        let mut position =
            stored.clone().unwrap_or_else(|| TopicPosition::first(&run.topic, run.config.start, &offsets));
        match history {
            Some(_) => position.set_replay(old.iter().map(|range| range.end).collect(), before_reset),
            None => position.set_replay(Vec::new(), None),
        }
        let ends: Vec<i64> = offsets.iter().map(|range| range.end).collect();
        connection.assign(&position.resume(&offsets)?)?;
        run.lag.set_ends(ends.clone());
        run.lag.set_written(position.next().to_vec(), None);
        run.set_problem(None);
        run.reporter.set_phase(SourcePhase::Streaming);
        let is_stored = stored.as_ref() == Some(&position);
        Ok(Self {
            batcher: Batcher::new(position, is_stored, limits, run.config.on_invalid),
            history,
            run,
            connection,
            ends_at_start: ends,
            has_reached_an_end: false,
            last_upkeep: Instant::now(),
            last_progress: Instant::now(),
        })
    }

    /// Reads until the run ends. Returns `Ok` if a new run has to continue, because the topic has more partitions or
    /// the tree was blocked.
    pub(super) fn read(mut self, sender: &ChunkSender) -> Result<(), SourceError> {
        let mut wait = Duration::ZERO;
        while !self.run.has_ended() && self.run.lag.partitions() <= self.batcher.next().len() {
            let outcome = self.fill_chunk(wait).and_then(|()| self.upkeep());
            // Nothing from a new topic with the same name may reach the tree.
            for id in self.connection.take_topic_ids() {
                self.batcher.check_topic_id(&id)?;
            }
            // The messages before an invalid one are still stored.
            if let Some(chunk) = self.batcher.take_chunk() {
                if !sender.send(chunk) {
                    break;
                }
                self.last_progress = Instant::now();
            }
            outcome?;
            wait = POLL_TIME;
        }
        Ok(())
    }

    /// Waits for one message, and adds those that the client has already fetched.
    fn fill_chunk(&mut self, mut wait: Duration) -> Result<(), SourceError> {
        if self.batcher.position().replay().0.is_empty() {
            self.history = None;
        }
        while !self.batcher.is_full() {
            match self.connection.poll(std::mem::take(&mut wait))? {
                Polled::Message(message) => {
                    let (place, is_skipped) = (place_of(&message), self.skips(&message)?);
                    self.batcher.push(&IncomingMessage {
                        place,
                        key: message.key(),
                        value: message.payload(),
                        is_skipped,
                    })?;
                }
                Polled::End { partition, offset } => {
                    // Compaction may have removed the last messages, and then no poll reveals their offsets.
                    if let Some(offset) = offset {
                        self.batcher.advance(partition, offset.min(self.ends_at_start[partition]));
                    }
                    self.has_reached_an_end = true;
                }
                Polled::Nothing => break,
            }
        }
        Ok(())
    }

    /// Returns whether a message comes from the tree itself, or is older than what the tree has made of its key.
    fn skips(&self, message: &BorrowedMessage<'_>) -> Result<bool, SourceError> {
        let (RunState { config, own, topic, .. }, place) = (&*self.run, place_of(message));
        if !config.skip_own_messages {
            // Older messages may be from before a restore, and are the reason for turning the setting off.
            if place.offset >= self.ends_at_start[place.partition] && own.is_echo(message) {
                return Err(SourceError::halt(format!(
                    "a sink of this tree writes to topic {topic}, so its changes would go round in a loop. Remove \
                     skip_own_messages = false and reload the configuration"
                )));
            }
            return Ok(false);
        }
        if own.contains(message) {
            return Ok(true);
        }
        let (ends, before_reset) = self.batcher.position().replay();
        let is_old = ends.get(place.partition).is_some_and(|end| place.offset < *end);
        let (Some(history), Some(key), true) = (&self.history, message.key(), is_old) else {
            return Ok(false);
        };
        let version = message.headers().and_then(headers::version_of);
        let sent_ms = place.timestamp.map_or(0, i64::unsigned_abs);
        let was_read = before_reset
            .map(|before| before.next().get(place.partition).is_some_and(|next| place.offset < *next));
        let written_ms = version.map_or(sent_ms, |version| version.hlc.millis());
        let in_tree = || own.version_of(key).map(|version| version.hlc);
        Ok(history.supersedes(&ForeignMessage { key, place, written_ms, was_read }, in_tree))
    }

    fn upkeep(&mut self) -> Result<(), SourceError> {
        let now = Instant::now();
        if now - self.last_upkeep < UPKEEP_INTERVAL {
            return Ok(());
        }
        self.last_upkeep = now;
        let is_behind = self.run.lag.unread_after(self.batcher.next()) > 0;
        if std::mem::take(&mut self.has_reached_an_end) || is_behind {
            for (partition, offset) in self.connection.polled_offsets()? {
                self.batcher.advance(partition, offset);
            }
        }
        if !is_behind {
            self.last_progress = now;
        } else if now - self.last_progress > STALL_TIME {
            return Err(self.connection.stalled());
        }
        Ok(())
    }
}

/// Connects, and returns the offsets that each partition has.
fn connect(
    run: &Arc<RunState>,
    known_partitions: usize,
) -> Result<(Connection, Vec<Range<i64>>), SourceError> {
    let connection = Connection::open(run.clone(), true)?;
    let on_failure = |problem: &str| run.set_problem(Some(problem));
    let starts = connection.edges(Offset::Beginning, known_partitions, on_failure)?;
    let ends = connection.edges(Offset::End, starts.len(), on_failure)?;
    Ok((connection, starts.into_iter().zip(ends).map(|(start, end)| start..end).collect()))
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use rdkafka::ClientConfig;
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
    use tidewire_source::testing::SourceRig;
    use tidewire_source::{Source, SourceContext};

    use super::*;
    use crate::KafkaSourceConfig;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Reads to the end of a broker that is behind the leader, and halts with its position as the reason.
    struct FollowerProbe(KafkaSourceConfig);

    #[async_trait]
    impl Source for FollowerProbe {
        async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
            let mut reader =
                PartitionReader::open(Arc::new(RunState::new(&self.0, ctx)), None, ctx.limits())?;
            // The followers of the mock cluster always report the leader's last stable offset, so they cannot lag.
            reader.ends_at_start = vec![5];
            let began = Instant::now();
            // Discard the only message, as compaction would.
            while !matches!(reader.connection.poll(POLL_TIME)?, Polled::Message(_)) {
                assert!(began.elapsed() < TIMEOUT, "no message arrives");
            }
            while !reader.has_reached_an_end && began.elapsed() < TIMEOUT {
                reader.fill_chunk(POLL_TIME)?;
            }
            Err(SourceError::halt(format!("{:?}", reader.batcher.next())))
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_position_stops_at_the_end_of_a_lagging_follower() {
        let cluster = MockCluster::new(1).unwrap();
        cluster.create_topic("orders", 1, 1).unwrap();
        let brokers = cluster.bootstrap_servers();
        let producer: BaseProducer = ClientConfig::new().set("bootstrap.servers", &brokers).create().unwrap();
        producer.send(BaseRecord::to("orders").key("k").payload("v")).map_err(|(error, _)| error).unwrap();
        producer.flush(TIMEOUT).unwrap();
        let mut rig = SourceRig::new().await;
        rig.start(FollowerProbe(KafkaSourceConfig::new(brokers, "orders"))).await;
        assert_eq!(rig.wait_halted().await, "[1]");
    }
}
