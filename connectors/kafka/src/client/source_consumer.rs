//! [`SourceConsumer`]: the client of a source. All calls block, including `drop`.

use std::time::Duration;

use foldhash::HashMap;
use parking_lot::{Mutex, MutexGuard};
use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{ClientContext, Offset, TopicPartitionList};
use tidewire_source::SourceError;
use tracing::dispatcher::{self, DefaultGuard, Dispatch};

use super::connection_reports::ConnectionReports;
use super::faults::{self, ErrorCode, from_sink_error};
use super::fetch_size::{FetchFactor, FetchMeter, FetchSample};
use super::login::{OAuthLogin, TokenResult};
use super::message::KafkaMessage;
use super::reader::PartitionEdge;
use super::slowdown::FetchQuota;
use crate::config::source::KafkaSourceConfig;

/// The longest wait of one poll, and so the time that an idle thread needs to notice the end of its run.
pub(crate) const POLL_TIME: Duration = Duration::from_millis(100);
/// The timeout of one request for offsets. A request that times out is repeated.
const OFFSETS_TIME: Duration = Duration::from_secs(2);
/// How librdkafka prints the ID of a topic that has none.
const NO_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

#[derive(Default)]
struct SourceCallbacks {
    login: OAuthLogin,
    connections: Mutex<ConnectionReports>,
    quota: FetchQuota,
    fetches: Mutex<FetchMeter>,
    /// The IDs that the topic has had since they were last taken.
    topic_ids: Mutex<Vec<String>>,
    /// The epoch of each partition's leader, or -1 if the brokers report none.
    leader_epochs: Mutex<HashMap<usize, i32>>,
    /// The offset of the end of a partition that the current poll is about to return.
    reached_end: Mutex<Option<i64>>,
}

/// Finds the ID in the log entry `Topic NAME changed id from OLD to NEW`.
///
/// The bindings have no call that returns the ID of a topic, and librdkafka keeps fetching from its old offsets when
/// the ID changes. It queues this entry ahead of any message from the new topic.
fn new_topic_id(entry: &str) -> Option<&str> {
    let (_, id) = entry.split_once(" changed id from ")?.1.split_once(" to ")?;
    Some(id).filter(|id| *id != NO_TOPIC_ID)
}

/// Finds the partition and its new epoch in the log entry `NAME [0]: leader 1 epoch 4 -> leader 2 epoch 5`.
///
/// A broker refuses fetches with an older epoch, so this entry is queued ahead of any message of the new one. The
/// statistics have the epoch too, but can come after such a message.
fn new_leader_epoch(entry: &str) -> Option<(usize, i32)> {
    let (name, change) = entry.split_once("]: leader ")?;
    let (_, epoch) = change.split_once(" -> leader ")?.1.split_once(" epoch ")?;
    Some((name.rsplit_once('[')?.1.parse().ok()?, epoch.parse().ok()?))
}

/// Finds the offset in `Fetch from broker 1 reached end of partition at offset 7 (HighwaterMark 7)`. The bindings leave
/// it out of the result of a poll, but pass this text to the error callback during the same poll.
fn end_offset(reason: &str) -> Option<i64> {
    reason.split_once(" at offset ")?.1.split(' ').next()?.parse().ok()
}

impl ClientContext for SourceCallbacks {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> TokenResult {
        self.login.token()
    }

    fn stats_raw(&self, statistics: &[u8]) {
        self.quota.read_statistics(statistics);
        self.fetches.lock().read_statistics(statistics);
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        if matches!(level, RDKafkaLogLevel::Debug) {
            tracing::trace!(facility, message, "kafka source");
            self.topic_ids.lock().extend(new_topic_id(message).map(str::to_owned));
            self.leader_epochs.lock().extend(new_leader_epoch(message));
        } else {
            tracing::debug!(facility, message, "kafka source");
            self.connections.lock().log(level, facility, message);
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if faults::code_of(&error) == Some(Code::PartitionEOF) {
            *self.reached_end.lock() = end_offset(reason);
            return;
        }
        tracing::debug!(%error, reason, "kafka source");
        self.connections.lock().error(&error, reason);
    }
}

impl ConsumerContext for SourceCallbacks {}

/// The result of a poll.
pub(crate) enum Polled<'a> {
    Message(KafkaMessage<'a>),
    /// The broker that serves this partition has no committed messages from `offset` on. If it is a follower, the leader
    /// may have more.
    End {
        partition: usize,
        offset: Option<i64>,
    },
    Nothing,
}

/// What a client is for.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Reading messages. Such a client also collects the IDs of the topic and the epochs of its leaders.
    Messages(FetchFactor),
    /// Looking up where the committed messages end.
    CommittedOffsets,
    /// Looking up where all messages end, including those of open transactions.
    AllOffsets,
}

pub(crate) struct SourceConsumer {
    consumer: BaseConsumer<SourceCallbacks>,
    topic: String,
    /// Keeps every partition that was ever assigned alive until the last poll.
    ///
    /// A poll discards outdated events while it holds the lock of the queue. If such an event has the last reference to
    /// a partition, librdkafka sends a debug entry to the same queue, and deadlocks.
    assignments: Mutex<Vec<TopicPartitionList>>,
    /// Hides the error that the bindings log when they drop a closed consumer. It must be declared after `consumer`.
    muted_log: Option<DefaultGuard>,
}

impl Drop for SourceConsumer {
    fn drop(&mut self) {
        if self.assignments.get_mut().is_empty() {
            return;
        }
        if self.consumer.close_queue().is_ok() {
            while !self.consumer.closed() {
                drop(self.consumer.poll(POLL_TIME));
            }
            self.muted_log = Some(dispatcher::set_default(&Dispatch::none()));
        }
        self.assignments.get_mut().clear();
    }
}

impl SourceConsumer {
    pub(crate) fn open(
        config: &KafkaSourceConfig,
        topic: &str,
        purpose: Purpose,
    ) -> Result<Self, SourceError> {
        let mut client = config.client()?;
        match purpose {
            Purpose::Messages(factor) => {
                factor.apply(config, &mut client);
                let contexts =
                    client.get("debug").map_or_else(|| "topic".to_owned(), |more| format!("topic,{more}"));
                client.set("debug", contexts).set_log_level(RDKafkaLogLevel::Debug);
                FetchQuota::watch(&mut client);
            }
            // With a group, the client would also log in to its coordinator.
            Purpose::CommittedOffsets => _ = client.remove("group.id"),
            Purpose::AllOffsets => _ = client.remove("group.id").set("isolation.level", "read_uncommitted"),
        }
        let login = OAuthLogin::new(&config.shared()).map_err(|error| from_sink_error(&error))?;
        let consumer: BaseConsumer<SourceCallbacks> = client
            .create_with_context(SourceCallbacks { login, ..SourceCallbacks::default() })
            .map_err(|error| from_sink_error(&faults::refused("creating the consumer", &error)))?;
        consumer.context().login.serve(|wait| drop(consumer.poll(wait)));
        Ok(Self { consumer, topic: topic.to_owned(), assignments: Mutex::default(), muted_log: None })
    }

    /// Waits for a message, and processes the client's reports.
    pub(crate) fn poll(&self, wait: Duration) -> Result<Polled<'_>, SourceError> {
        let error = match self.consumer.poll(wait) {
            None => return Ok(Polled::Nothing),
            Some(Ok(message)) => return Ok(Polled::Message(KafkaMessage(message))),
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                let offset = self.consumer.context().reached_end.lock().take();
                let end = |partition| Polled::End { partition, offset };
                return Ok(usize::try_from(partition).map_or(Polled::Nothing, end));
            }
            Some(Err(error)) => error,
        };
        match faults::code_of(&error).unwrap_or(Code::Unknown) {
            // The client reconnects by itself, and the lookups find out if that fails.
            code if faults::is_unanswered(code) => Ok(Polled::Nothing),
            // librdkafka looks for the coordinator of a group although the source joins none.
            Code::GroupAuthorizationFailed | Code::CoordinatorNotAvailable | Code::NotCoordinator => {
                Ok(Polled::Nothing)
            }
            // This includes an offset that is out of range. The next run finds out why.
            _ => Err(self.failure("reading", &error)),
        }
    }

    fn failure(&self, action: &str, error: &KafkaError) -> SourceError {
        from_sink_error(&faults::refused(&format!("{action} topic {}", self.topic), error))
    }

    /// Returns the IDs that the topic has had since the last call.
    pub(crate) fn take_topic_ids(&self) -> Vec<String> {
        std::mem::take(&mut self.consumer.context().topic_ids.lock())
    }

    /// Returns the epoch of a partition's leader as of the last poll. No message that was polled has a later one.
    pub(crate) fn leader_epoch(&self, partition: usize) -> Option<i32> {
        self.consumer.context().leader_epochs.lock().get(&partition).copied().filter(|epoch| *epoch >= 0)
    }

    /// Asks for all partitions with one request to each leader. Kafka treats the two edges as special timestamps.
    pub(crate) fn edges(&self, edge: PartitionEdge, partitions: usize) -> Result<Vec<i64>, ErrorCode> {
        self.request_edges(edge.offset(), partitions)
            .map_err(|error| faults::code_of(&error).unwrap_or(Code::Unknown))
    }

    fn request_edges(&self, edge: Offset, partitions: usize) -> KafkaResult<Vec<i64>> {
        let request = self.list(std::iter::repeat_n(edge, partitions))?;
        let response = self.consumer.offsets_for_times(request, OFFSETS_TIME)?;
        let offsets =
            response.elements().into_iter().map(|element| match (element.error(), element.offset()) {
                (Err(error), _) => Err(error),
                (Ok(()), Offset::Offset(offset)) => Ok(offset),
                (Ok(()), _) => Err(KafkaError::MetadataFetch(Code::OffsetNotAvailable)),
            });
        offsets.collect()
    }

    /// No list may leave this type, because dropping a consumer hangs while one of its lists is alive.
    fn list(&self, offsets: impl Iterator<Item = Offset>) -> KafkaResult<TopicPartitionList> {
        let mut list = TopicPartitionList::new();
        for (partition, offset) in (0..).zip(offsets) {
            list.add_partition(&self.topic, partition).set_offset(offset)?;
        }
        Ok(list)
    }

    /// Starts fetching each partition from its offset.
    pub(crate) fn assign(&self, offsets: &[i64]) -> Result<(), SourceError> {
        self.list(offsets.iter().copied().map(Offset::Offset))
            .and_then(|list| self.consumer.assign(&list))
            .and_then(|()| self.consumer.assignment())
            .map(|assigned| self.assignments.lock().push(assigned))
            .map_err(|error| self.failure("assigning the partitions of", &error))
    }

    /// Returns partitions with the offset after their last polled message or transaction marker.
    pub(crate) fn polled_offsets(&self) -> Result<Vec<(usize, i64)>, SourceError> {
        let list = self.consumer.position().map_err(|error| self.failure("reading", &error))?;
        let offsets = list.elements().into_iter().filter_map(|element| match element.offset() {
            Offset::Offset(offset) => Some((usize::try_from(element.partition()).ok()?, offset)),
            _ => None,
        });
        Ok(offsets.collect())
    }

    pub(crate) fn client(&self) -> &Client<impl ClientContext + use<>> {
        self.consumer.client()
    }

    pub(crate) fn connections(&self) -> MutexGuard<'_, ConnectionReports> {
        self.consumer.context().connections.lock()
    }

    /// Returns what the client has fetched since the last sample, once that is enough to judge by.
    pub(crate) fn take_fetch_sample(&self) -> Option<FetchSample> {
        self.consumer.context().fetches.lock().take_sample()
    }

    /// See [`FetchQuota::advice`].
    pub(crate) fn quota_advice(&self) -> Option<String> {
        self.consumer.context().quota.advice()
    }
}
