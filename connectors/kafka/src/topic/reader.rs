//! [`TopicReader`]: reads individual partitions, so that a sink can recognise its topic or list its keys.
//! These calls block, so they run on the blocking thread pool.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use rdkafka::{ClientConfig, ClientContext};
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::tasks::Tasks;
use tokio::time::Instant;

use super::admin::{self, Retention};
use super::leaders::with_current_leaders;
use super::state::OffsetContent;
use crate::config::KafkaConfig;
use crate::connection_reports::ConnectionReports;
use crate::oauth::{OAuthLogin, TokenResult};
use crate::topic::{self, SLICE, TopicLookup};
use crate::{client, faults, headers};

/// How long one look for a message waits.
const ROUND: Duration = Duration::from_millis(100);
/// The pause between checks for whether transactions have ended.
const SETTLING: Duration = Duration::from_millis(10);
/// The maximum number of pending reports that are taken from the client at once.
const REPORTS_AT_ONCE: usize = 100;

/// Stores the client's connection errors. The client reconnects by itself where it can.
#[derive(Default)]
struct ReaderCallbacks {
    login: OAuthLogin,
    connections: Mutex<ConnectionReports>,
    refused_login: Mutex<Option<SinkError>>,
}

impl ClientContext for ReaderCallbacks {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> TokenResult {
        self.login.token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(facility, message, "kafka reader");
        self.connections.lock().log(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(%error, reason, "kafka reader");
        if let Some(refused) = self.connections.lock().error(&error, reason) {
            *self.refused_login.lock() = Some(self.login.explain(refused, reason));
        }
    }
}

impl ConsumerContext for ReaderCallbacks {}

/// Ends blocking work soon after its caller is gone.
pub(crate) struct CallerHandle(std::sync::Weak<()>);

impl CallerHandle {
    /// Returns a token and a handle. The caller counts as gone once the token is dropped.
    pub(super) fn new() -> (Arc<()>, Self) {
        let present = Arc::new(());
        let caller = Self(Arc::downgrade(&present));
        (present, caller)
    }

    /// Runs blocking work, and passes it a handle that shows whether the caller is still waiting.
    pub(crate) async fn run<T: Send + 'static>(
        tasks: &Tasks,
        work: impl FnOnce(&Self) -> Result<T, SinkError> + Send + 'static,
    ) -> Result<T, SinkError> {
        let (present, caller) = Self::new();
        let done = tasks.blocking(move || work(&caller)).await;
        drop(present);
        done.map_err(|error| {
            SinkError::new(SinkErrorKind::Transient, "reading the topic did not complete").with_source(error)
        })?
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.0.strong_count() == 0
    }
}

/// The result of reading from a partition.
pub(crate) enum PartitionRead<'a> {
    Message(BorrowedMessage<'a>),
    /// The end of the partition, for now.
    End,
}

/// A client that reads one partition at a time.
pub(crate) struct TopicReader<'a> {
    consumer: BaseConsumer<ReaderCallbacks>,
    config: &'a KafkaConfig,
    topic: &'a str,
    caller: &'a CallerHandle,
}

impl<'a> TopicReader<'a> {
    pub(crate) fn open(
        config: &'a KafkaConfig,
        topic: &'a str,
        caller: &'a CallerHandle,
    ) -> Result<Self, SinkError> {
        Self::create(client::consumer(config)?, config, topic, caller)
    }

    /// One that sees nothing of transactions that are open or were aborted.
    pub(crate) fn committed(
        config: &'a KafkaConfig,
        topic: &'a str,
        caller: &'a CallerHandle,
    ) -> Result<Self, SinkError> {
        let mut client = client::consumer(config)?;
        client.set("isolation.level", "read_committed");
        Self::create(client, config, topic, caller)
    }

    /// One that connects to every broker, so that its lookups reach them all.
    pub(super) fn of_all_brokers(
        config: &'a KafkaConfig,
        topic: &'a str,
        caller: &'a CallerHandle,
    ) -> Result<Self, SinkError> {
        let mut client = client::consumer(config)?;
        client.set("enable.sparse.connections", "false");
        Self::create(client, config, topic, caller)
    }

    fn create(
        client: ClientConfig,
        config: &'a KafkaConfig,
        topic: &'a str,
        caller: &'a CallerHandle,
    ) -> Result<Self, SinkError> {
        let callbacks = ReaderCallbacks { login: OAuthLogin::new(config)?, ..ReaderCallbacks::default() };
        let consumer: BaseConsumer<ReaderCallbacks> = client
            .create_with_context(callbacks)
            .map_err(|error| faults::refused("creating a reader", &error))?;
        consumer.context().login.serve(|wait| drop(consumer.poll(wait)));
        Ok(Self { consumer, config, topic, caller })
    }

    pub(super) fn client(&self) -> &Client<impl ClientContext + use<>> {
        self.consumer.client()
    }

    /// Runs `look`, and makes sure that the current leaders answered it.
    pub(crate) fn confirm<T>(&self, look: impl FnOnce() -> Result<T, SinkError>) -> Result<T, SinkError> {
        with_current_leaders(self.client(), self.config, self.topic, &|| self.caller.is_gone(), look)?
    }

    /// How many partitions a topic has; 0: that is not known.
    pub(crate) fn partitions_of(&self, topic: &str) -> u32 {
        match topic::look(self.consumer.client(), topic) {
            Ok(TopicLookup::Partitions(count)) => count,
            _ => 0,
        }
    }

    /// The id of the brokers' cluster, as the last answer about a topic gave it.
    /// The binding does not free the text: a few bytes for each run.
    pub(crate) fn brokers_id(&self) -> Option<String> {
        self.consumer.client().fetch_cluster_id(Duration::ZERO)
    }

    /// Returns what the topic contains at the offset of a message that was written at `written_ms` (Unix time).
    pub(crate) fn place(
        &self,
        partition: i32,
        offset: i64,
        written_ms: u64,
    ) -> Result<OffsetContent, SinkError> {
        if !self.has(partition, true)? {
            return Ok(if self.is_empty()? { OffsetContent::Nothing } else { OffsetContent::Missing });
        }
        let (first, end) = self.bounds(partition)?;
        if end <= offset {
            return Ok(if end == 0 && self.is_empty()? {
                OffsetContent::Nothing
            } else {
                OffsetContent::Ends(end)
            });
        }
        if offset < first {
            let emptied = first == end && self.keeps(written_ms) && self.is_empty()?;
            return Ok(if emptied { OffsetContent::Nothing } else { OffsetContent::Gone });
        }
        self.start(partition, offset)?;
        match self.next() {
            Ok(PartitionRead::Message(message)) if message.offset() == offset => {
                Ok(OffsetContent::Message(message.headers().and_then(headers::version_of)))
            }
            Ok(_) => Ok(OffsetContent::Gone),
            Err(ReadFailure::Forbidden) => Ok(OffsetContent::Unreadable),
            Err(ReadFailure::Failed(error)) => Err(error),
        }
    }

    /// Whether a message cannot have expired yet.
    fn keeps(&self, written_ms: u64) -> bool {
        let age = SystemClock.now_millis().saturating_sub(written_ms);
        match admin::retention(self.config, self.topic) {
            Some(Retention::Forever) => true,
            Some(Retention::Millis(kept)) => age < kept,
            Some(Retention::BySize) | None => false,
        }
    }

    /// Whether the topic holds nothing, if there is one.
    fn is_empty(&self) -> Result<bool, SinkError> {
        let count = match topic::look(self.consumer.client(), self.topic)? {
            TopicLookup::Missing => 0,
            TopicLookup::Partitions(count) => i32::try_from(count).unwrap_or(i32::MAX),
            TopicLookup::Unsettled(_) => return Ok(false),
        };
        for partition in 0..count {
            let (first, end) = self.bounds(partition)?;
            if first < end {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether there is such a partition. Brokers that start have time to find a topic that is known to exist.
    pub(crate) fn has(&self, partition: i32, is_known: bool) -> Result<bool, SinkError> {
        let end = self.deadline();
        loop {
            let seen = topic::look(self.consumer.client(), self.topic)?;
            match seen {
                TopicLookup::Partitions(count) if i64::from(partition) < i64::from(count) => return Ok(true),
                TopicLookup::Unsettled(code) if self.gives_up(end) => {
                    self.take_reports(ROUND)?;
                    return Err(faults::not_found(self.config, self.topic, code, &self.connections()));
                }
                TopicLookup::Missing if !is_known => return Ok(false),
                _ if self.gives_up(end) => return Ok(false),
                _ => self.take_reports(ROUND)?,
            }
        }
    }

    /// Returns the offset of a partition's first message, and the offset after its last.
    pub(super) fn bounds(&self, partition: i32) -> Result<(i64, i64), SinkError> {
        let end = self.deadline();
        loop {
            let error = match self.consumer.fetch_watermarks(self.topic, partition, SLICE) {
                Ok(bounds) => return Ok(bounds),
                Err(error) => error,
            };
            let code = error.rdkafka_error_code().unwrap_or(Code::Unknown);
            self.take_reports(ROUND)?;
            if faults::kind_of(code) == SinkErrorKind::Config || self.gives_up(end) {
                let what = format!("fetching the offsets of topic {} ({})", self.topic, self.connections());
                return Err(faults::refused(&what, &error));
            }
        }
    }

    /// Like [`bounds`](Self::bounds), but waits until all transactions below the offset `below` have ended.
    pub(crate) fn stable_bounds(&self, partition: i32, below: i64) -> Result<(i64, i64), SinkError> {
        let end = self.deadline();
        loop {
            let (first, stable) = self.bounds(partition)?;
            if stable >= below {
                return Ok((first, stable));
            }
            if self.gives_up(end) {
                let said = format!(
                    "topic {} has an open transaction at offset {stable}, and ends at {below}; check the brokers; \
                     retrying",
                    self.topic
                );
                return Err(SinkError::new(SinkErrorKind::Destination, said));
            }
            self.take_reports(SETTLING)?;
        }
    }

    /// From here on `next` finds the messages of this partition, beginning at an offset.
    pub(crate) fn start(&self, partition: i32, offset: i64) -> Result<(), SinkError> {
        let mut place = TopicPartitionList::new();
        place
            .add_partition_offset(self.topic, partition, Offset::Offset(offset))
            .and_then(|()| self.consumer.assign(&place))
            .map_err(|error| faults::refused(&format!("reading topic {}", self.topic), &error))
    }

    /// The next message.
    pub(crate) fn next(&self) -> Result<PartitionRead<'_>, ReadFailure> {
        let end = self.deadline();
        loop {
            let error = match self.consumer.poll(ROUND) {
                Some(Ok(message)) => return Ok(PartitionRead::Message(message)),
                Some(Err(KafkaError::PartitionEOF(_))) => return Ok(PartitionRead::End),
                Some(Err(error)) => Some(error),
                None => None,
            };
            // Other errors pass, or concern the group, which is not used.
            if error.as_ref().and_then(KafkaError::rdkafka_error_code) == Some(Code::TopicAuthorizationFailed)
            {
                return Err(ReadFailure::Forbidden);
            }
            self.check_login().map_err(ReadFailure::Failed)?;
            if self.gives_up(end) {
                let said = format!(
                    "cannot read topic {} within {} ({}); check the brokers; retrying",
                    self.topic,
                    self.config.connect_timeout,
                    self.connections()
                );
                return Err(ReadFailure::Failed(SinkError::new(SinkErrorKind::Destination, said)));
            }
        }
    }

    /// Waits for the client's reports and processes them. Each poll returns at most one error.
    pub(super) fn take_reports(&self, mut wait: Duration) -> Result<(), SinkError> {
        for _ in 0..REPORTS_AT_ONCE {
            if !matches!(self.consumer.poll(std::mem::replace(&mut wait, SETTLING)), Some(Err(_))) {
                break;
            }
        }
        self.check_login()
    }

    fn check_login(&self) -> Result<(), SinkError> {
        self.consumer.context().refused_login.lock().take().map_or(Ok(()), Err)
    }

    fn connections(&self) -> String {
        self.consumer.context().connections.lock().describe()
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.config.connect_timeout.get()
    }

    fn gives_up(&self, end: Instant) -> bool {
        self.caller.is_gone() || Instant::now() >= end
    }
}

/// Why there is no next message.
pub(crate) enum ReadFailure {
    /// The login may not read the topic.
    Forbidden,
    Failed(SinkError),
}
