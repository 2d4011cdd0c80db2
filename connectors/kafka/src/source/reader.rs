//! [`PartitionReader`]: the thread that polls the topic and builds batches.

use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::Offset;
use rdkafka::message::{BorrowedMessage, Message as _};
use tidewire_connectors_base::format::TREE;
use tidewire_source::{BatchLimits, SourceError, SourcePhase};
use tokio::sync::mpsc::Sender;
use tokio::time::Instant;

use super::RunState;
use super::batcher::{Batcher, Chunk, IncomingMessage};
use super::connection::{Connection, POLL_TIME, Polled};
use super::position::{MessagePlace, TopicPosition};
use crate::headers;

/// If the tree takes nothing for this long, the reader closes its client. A client that is not polled keeps its
/// prefetched messages, accumulates reports and cannot renew its login.
const BLOCKED_TIME: Duration = Duration::from_secs(5);
/// The run fails if the topic has unread messages, but none arrives for this long.
const STALL_TIME: Duration = Duration::from_mins(2);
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
        let stored = stored.map(|stored| TopicPosition::parse(&stored, &run.topic)).transpose()?;
        let connection = Connection::open(run.clone(), true)?;
        let on_failure = |problem: &str| run.set_problem(Some(problem));
        let known = stored.as_ref().map_or(0, |position| position.next().len());
        let starts = connection.edges(Offset::Beginning, known, on_failure)?;
        let ends = connection.edges(Offset::End, starts.len(), on_failure)?;
        let offsets: Vec<Range<i64>> = starts.iter().zip(&ends).map(|(start, end)| *start..*end).collect();

        let mut position =
            stored.clone().unwrap_or_else(|| TopicPosition::first(&run.topic, run.config.start, &offsets));
        connection.assign(&position.resume(&offsets)?)?;
        run.lag.set_ends(ends.clone());
        run.lag.set_written(position.next().to_vec(), None);
        run.set_problem(None);
        run.reporter.set_phase(SourcePhase::Streaming);
        let is_stored = stored.as_ref() == Some(&position);
        Ok(Self {
            batcher: Batcher::new(position, is_stored, limits, run.config.on_invalid),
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
        let own_tree = self.run.config.skip_own_messages.then_some(self.run.tree.as_str());
        while !self.batcher.is_full() {
            match self.connection.poll(std::mem::take(&mut wait))? {
                Polled::Message(message) => self.batcher.push(&incoming(&message, own_tree))?,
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
            return Err(SourceError::retry(format!(
                "topic {} has unread messages, but none has arrived for {} s ({}); check the brokers",
                self.run.topic,
                STALL_TIME.as_secs(),
                self.connection.describe()
            )));
        }
        Ok(())
    }
}

fn incoming<'a>(message: &'a BorrowedMessage<'_>, own_tree: Option<&str>) -> IncomingMessage<'a> {
    let is_own =
        own_tree.is_some() && message.headers().and_then(|all| headers::text_of(all, TREE)) == own_tree;
    let place = MessagePlace {
        partition: usize::try_from(message.partition()).expect("only partitions from 0 are assigned"),
        offset: message.offset(),
        timestamp: message.timestamp().to_millis(),
    };
    IncomingMessage { place, key: message.key(), value: message.payload(), is_own }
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
