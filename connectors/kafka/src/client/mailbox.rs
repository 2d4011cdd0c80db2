//! The clients of a mailbox, which uses only partition 0 of its topic.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::producer::{BaseRecord, DeliveryResult, Producer as _, ProducerContext, ThreadedProducer};
use rdkafka::{ClientContext, Message as _, Offset, TopicPartitionList};
use tidewire_mailbox::MAX_MESSAGE_BYTES;
use tokio::sync::oneshot;

use super::connection_reports::ConnectionReports;
use super::login::{OAuthLogin, TokenResult};
use super::lookup::{self, TopicLookup};
use super::sharing::caller::CallerHandle;
use super::timestamps::offsets_at;
use super::topic_settings::TopicContents;
use super::{admin, faults, properties};
use crate::config::KafkaConfig;

/// The smallest size that a mailbox must accept.
pub(crate) const MIN_MESSAGE_BYTES: u64 = 64 << 10;
/// How often the topic is looked up before a write fails. Each attempt takes at most a second.
const LOOKUPS: usize = 5;
/// The time limit for asking where the topic begins and ends.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// The property that says how often the client looks for a new leader without having had an error.
const LEADER_REFRESH: &str = "topic.metadata.refresh.interval.ms";
/// The most reports that are taken from a consumer that has failed.
const MOST_REPORTS: usize = 64;
/// How long a poll for reports waits.
const REPORT_TIME: Duration = Duration::from_millis(10);

/// The cause of a failure. The mailbox adds what it was doing.
type MailboxFault = Box<dyn std::error::Error + Send + Sync>;

/// Supplies a client with tokens, and passes the outcome of each message to the call that has sent it.
struct MailboxCallbacks(OAuthLogin, Mutex<ConnectionReports>);

impl MailboxCallbacks {
    fn new(login: OAuthLogin) -> Self {
        Self(login, Mutex::default())
    }

    /// Adds a refused login to the cause of a failure, which would otherwise look like a timeout.
    fn explain(&self, config: &KafkaConfig, cause: &dyn std::fmt::Display) -> String {
        self.1
            .lock()
            .refusal(config)
            .map_or_else(|| cause.to_string(), |refusal| format!("{cause}; {refusal}"))
    }
}

impl ClientContext for MailboxCallbacks {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> TokenResult {
        self.0.token()
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(facility, message, "kafka mailbox");
        self.1.lock().log(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.1.lock().error(&error, reason);
        // The reader reaches the end of its topic all the time.
        if error.rdkafka_error_code() != Some(RDKafkaErrorCode::PartitionEOF) {
            tracing::info!(%error, reason, "the Kafka client of a mailbox reports an error");
        }
    }
}

impl ConsumerContext for MailboxCallbacks {}

impl ProducerContext for MailboxCallbacks {
    type DeliveryOpaque = Box<oneshot::Sender<KafkaResult<()>>>;

    fn delivery(&self, result: &DeliveryResult<'_>, caller: Self::DeliveryOpaque) {
        // The caller may have been cancelled.
        let _ = (*caller).send(result.as_ref().map(|_| ()).map_err(|(error, _)| error.clone()));
    }
}

/// Writes to the topic of a mailbox. Dropping it blocks.
pub(crate) struct MailboxProducer(ThreadedProducer<MailboxCallbacks>);

impl MailboxProducer {
    /// Creates a producer, and the topic if it is missing.
    pub(crate) fn connect(config: &KafkaConfig) -> Result<Self, MailboxFault> {
        let mut settings = properties::plain(config)?;
        settings
            .set("acks", "all")
            .set("linger.ms", "0")
            .set("message.timeout.ms", "30000")
            .set("message.max.bytes", (2 * MAX_MESSAGE_BYTES).to_string())
            .set("allow.auto.create.topics", "false");
        // A topic's limit applies to a whole batch. A message above this size gets a batch of its own.
        if settings.get("batch.size").is_none() {
            settings.set("batch.size", MIN_MESSAGE_BYTES.to_string());
        }
        let producer: ThreadedProducer<_> =
            settings.create_with_context(MailboxCallbacks::new(OAuthLogin::new(config)?))?;
        for attempt in 1..=LOOKUPS {
            match lookup::look(producer.client(), &config.topic)? {
                TopicLookup::Partitions(_) => break,
                TopicLookup::Missing => {
                    let (_waiting, caller) = CallerHandle::new();
                    admin::create(config, &[&config.topic], TopicContents::Bundles, &caller)?;
                    break;
                }
                TopicLookup::Unsettled(code) if attempt == LOOKUPS => {
                    return Err(producer.context().explain(config, &code).into());
                }
                TopicLookup::Unsettled(_) => {}
            }
        }
        Ok(Self(producer))
    }

    /// Sends a message, and waits until the brokers have stored it. This does not block.
    pub(crate) async fn send(
        &self,
        config: &KafkaConfig,
        key: &str,
        payload: &[u8],
    ) -> Result<(), MailboxFault> {
        let (notify, delivery) = oneshot::channel();
        self.0
            .send(
                BaseRecord::with_opaque_to(&config.topic, Box::new(notify))
                    .partition(0)
                    .key(key)
                    .payload(payload),
            )
            .map_err(|(error, _)| error)?;
        let result = delivery.await.map_err(|_| "the client has stopped")?;
        result.map_err(|error| self.0.context().explain(config, &error).into())
    }
}

/// A copy of a message in the topic of a mailbox.
pub(crate) struct MailboxMessage {
    pub(crate) offset: i64,
    pub(crate) key: Vec<u8>,
    pub(crate) payload: Bytes,
    pub(crate) timestamp_ms: Option<i64>,
}

/// The result of polling a [`MailboxConsumer`].
pub(crate) enum MailboxEvent {
    Message(MailboxMessage),
    End,
    /// A broker does not respond. It need not be the leader.
    Unanswered,
    Nothing,
}

/// Reads the topic of a mailbox.
pub(crate) struct MailboxConsumer {
    consumer: BaseConsumer<MailboxCallbacks>,
    config: Arc<KafkaConfig>,
}

impl MailboxConsumer {
    pub(crate) fn open(config: Arc<KafkaConfig>) -> Result<Self, MailboxFault> {
        let mut settings = properties::consumer(&config)?;
        // By default, a consumer whose queue was full waits a second before it fetches again.
        settings.set("fetch.queue.backoff.ms", "10");
        // The client must not move to another offset by itself.
        settings.set("auto.offset.reset", "error");
        if settings.get(LEADER_REFRESH).is_none() {
            settings.set(LEADER_REFRESH, "10000");
        }
        Ok(Self {
            consumer: settings.create_with_context(MailboxCallbacks::new(OAuthLogin::new(&config)?))?,
            config,
        })
    }

    pub(crate) fn client(&self) -> &Client<impl ClientContext + use<>> {
        self.consumer.client()
    }

    /// Returns the offset of the first message, and the offset after the last.
    pub(crate) fn bounds(&self) -> Result<(i64, i64), MailboxFault> {
        use RDKafkaErrorCode::{UnknownPartition, UnknownTopic, UnknownTopicOrPartition};
        match self.consumer.fetch_watermarks(&self.config.topic, 0, REQUEST_TIME) {
            // The other site has not created the topic yet.
            Err(KafkaError::MetadataFetch(UnknownPartition | UnknownTopic | UnknownTopicOrPartition)) => {
                Ok((0, 0))
            }
            other => Ok(other?),
        }
    }

    /// Returns whether the message at `offset` has this timestamp.
    pub(crate) fn has_timestamp(&self, offset: i64, time: i64) -> bool {
        offsets_at(&self.consumer, &self.config.topic, &[(0, time)].into())
            .is_some_and(|found| found.values().any(|offsets| offsets.contains(&offset)))
    }

    /// Starts fetching from an offset, or stops fetching.
    pub(crate) fn assign(&self, offset: Option<i64>) -> Result<(), MailboxFault> {
        let mut partition = TopicPartitionList::new();
        if let Some(offset) = offset {
            partition.add_partition_offset(&self.config.topic, 0, Offset::Offset(offset))?;
        }
        Ok(self.consumer.assign(&partition)?)
    }

    pub(crate) fn poll(&self, wait: Duration) -> Result<MailboxEvent, MailboxFault> {
        match self.consumer.poll(wait) {
            Some(Ok(message)) => Ok(MailboxEvent::Message(MailboxMessage {
                offset: message.offset(),
                key: message.key().unwrap_or_default().to_vec(),
                payload: Bytes::copy_from_slice(message.payload().unwrap_or_default()),
                timestamp_ms: message.timestamp().to_millis(),
            })),
            Some(Err(KafkaError::PartitionEOF(_))) => Ok(MailboxEvent::End),
            Some(Err(error)) if faults::code_of(&error).is_some_and(faults::is_unanswered) => {
                Ok(MailboxEvent::Unanswered)
            }
            Some(Err(error)) => Err(error.into()),
            None => Ok(MailboxEvent::Nothing),
        }
    }

    /// Takes the reports that have accumulated. Returns whether there was an error or a message among them.
    pub(crate) fn take_reports(&self) -> bool {
        self.consumer.poll(REPORT_TIME).is_some()
    }

    /// Polls the consumer if it is waiting for a token, and returns whether it did. That may discard a message.
    pub(crate) fn renew_token(&self) -> bool {
        let mut has_polled = false;
        self.consumer.context().0.serve(|wait| {
            has_polled = true;
            drop(self.consumer.poll(wait));
        });
        has_polled
    }

    /// Closes the consumer after a failure, and returns the cause with any refused login.
    pub(crate) fn close_after(self, cause: &dyn std::fmt::Display) -> String {
        // The client reports refused logins only when it is polled.
        (0..MOST_REPORTS).take_while(|_| self.take_reports()).for_each(drop);
        self.consumer.context().explain(&self.config, cause)
    }
}
