//! [`KafkaMailbox`], a mailbox in a Kafka topic.
//!
//! All messages go to partition 0, with the key `CHANNEL/ID`. Kafka can neither look up a key nor delete one message, so
//! the reader keeps an index of offsets, and the topic's retention deletes old messages.

mod reader;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::Deserialize;
use tidewire_connectors_base::InvalidSettings;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::units::ByteSize;
use tidewire_mailbox::{Channel, MAX_MESSAGE_BYTES, Mailbox, MessageId};
use tokio::time::Instant;

use self::reader::IndexedTopic;
use crate::client::mailbox::{MIN_MESSAGE_BYTES, MailboxProducer};
use crate::config::oauth::KafkaOAuth;
use crate::config::{KafkaConfig, KafkaSecurity, plain_values};

/// The default size of messages. Brokers accept 1 MiB by default, including the key and their own headers.
const MESSAGE_BYTES: u64 = 900 << 10;
/// The settings of a [`KafkaMailbox`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct KafkaMailboxConfig {
    /// The name of the topic. The writer creates it if it is missing.
    pub address: String,
    /// A comma-separated list of `host:port` broker addresses.
    pub brokers: String,
    /// The replication factor of a topic that is created. Defaults to the brokers' setting, but at least 3, or their
    /// number if there are fewer.
    #[serde(default)]
    pub replication: Option<u16>,
    /// The size of the largest message, which the topic must accept. Defaults to 900 KiB.
    #[serde(default)]
    pub max_message_bytes: Option<ByteSize>,
    /// TLS and authentication. By default, neither is used.
    #[serde(default)]
    pub security: Option<KafkaSecurity>,
    /// The source of tokens for the mechanism `OAUTHBEARER`.
    #[serde(default)]
    pub oauth: Option<KafkaOAuth>,
    /// Additional librdkafka properties.
    #[serde(default, deserialize_with = "plain_values")]
    pub librdkafka: BTreeMap<String, String>,
}

impl KafkaMailboxConfig {
    /// Creates the default settings for `brokers` and `topic`.
    pub fn new(brokers: impl Into<String>, topic: impl Into<String>) -> Self {
        Self {
            address: topic.into(),
            brokers: brokers.into(),
            replication: None,
            max_message_bytes: None,
            security: None,
            oauth: None,
            librdkafka: BTreeMap::new(),
        }
    }
}

/// A mailbox in a Kafka topic. It connects to the brokers when it is first used.
pub struct KafkaMailbox {
    config: Arc<KafkaConfig>,
    max_message_bytes: usize,
    tasks: Tasks,
    producer: Mutex<Option<Arc<MailboxProducer>>>,
    /// Locked while a producer is created, so that all trees share one attempt. Holds the last failure and its time.
    connecting: tokio::sync::Mutex<Option<(Instant, Error)>>,
    /// `None` if the mailbox is only written.
    reader: Option<Arc<tokio::sync::Mutex<IndexedTopic>>>,
}

impl std::fmt::Debug for KafkaMailbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("KafkaMailbox").field(&self.config.topic).finish()
    }
}

impl KafkaMailbox {
    /// Validates the settings and creates the mailbox.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn new(settings: KafkaMailboxConfig) -> Result<Self, InvalidSettings> {
        let size = settings.max_message_bytes.unwrap_or(ByteSize::new(MESSAGE_BYTES));
        let mut problems = Vec::new();
        if !(MIN_MESSAGE_BYTES..=MAX_MESSAGE_BYTES as u64).contains(&size.get()) {
            problems.push((
                "max_message_bytes".to_owned(),
                format!("{size} is out of range; allowed: 64KiB to 64MiB"),
            ));
        }
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if settings.address.len() > 249 || !settings.address.bytes().all(is_allowed) {
            let message = "is not the name of a topic; use up to 249 ASCII letters, digits, '.', '_' and '-'";
            problems.push(("address".to_owned(), message.to_owned()));
        }
        // The settings for connecting are those of a sink, and follow the same rules.
        let config = KafkaConfig {
            partitions: Some(1),
            replication: settings.replication,
            security: settings.security,
            oauth: settings.oauth,
            librdkafka: settings.librdkafka,
            ..KafkaConfig::new(settings.brokers, "mailbox")
        };
        problems.extend(config.clone().validate().err().iter().flat_map(InvalidSettings::problems).cloned());
        InvalidSettings::unless_empty(problems)?;
        let config = Arc::new(KafkaConfig { topic: settings.address, ..config });
        Ok(Self {
            reader: Some(Arc::new(IndexedTopic::new(config.clone()).into())),
            config,
            max_message_bytes: usize::try_from(size.get()).unwrap_or(MAX_MESSAGE_BYTES),
            tasks: Tasks::new(Threads::Spawn),
            producer: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
        })
    }

    /// Makes the mailbox list nothing, so that the writing site needs no permission to read the topic.
    #[must_use]
    pub fn write_only(self) -> Self {
        Self { reader: None, ..self }
    }

    async fn producer(&self) -> Result<Arc<MailboxProducer>, Error> {
        let asked_at = Instant::now();
        let mut failure = self.connecting.lock().await;
        if let Some(producer) = self.producer.lock().clone() {
            return Ok(producer);
        }
        if let Some((_, error)) = failure.as_ref().filter(|(failed_at, _)| *failed_at > asked_at) {
            return Err(error.clone());
        }
        let config = self.config.clone();
        let connected = self.tasks.blocking(move || MailboxProducer::connect(&config)).await?;
        let connected =
            connected.map(Arc::new).map_err(|cause| self::failure(&self.config, "write to", &cause));
        *failure = connected.as_ref().err().map(|error| (Instant::now(), error.clone()));
        let producer = connected?;
        Ok(self.producer.lock().insert(producer).clone())
    }

    /// Runs `step` on a blocking thread until it returns a result. Each step is short, so the call can be cancelled.
    async fn read<T: Default + Send + 'static>(
        &self,
        step: impl Fn(&mut IndexedTopic) -> Result<Option<T>, Error> + Clone + Send + 'static,
    ) -> Result<T, Error> {
        let Some(reader) = &self.reader else { return Ok(T::default()) };
        loop {
            let (mut topic, step) = (reader.clone().lock_owned().await, step.clone());
            if let Some(result) = self.tasks.blocking(move || step(&mut topic)).await?? {
                return Ok(result);
            }
        }
    }
}

fn failure(config: &KafkaConfig, action: &str, cause: &dyn std::fmt::Display) -> Error {
    let KafkaConfig { topic, brokers, .. } = config;
    Error::new(ErrorKind::Unavailable, format!("cannot {action} topic {topic} at {brokers}: {cause}"))
}

#[async_trait]
impl Mailbox for KafkaMailbox {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        let (producer, key) = (self.producer().await?, format!("{channel}/{id}"));
        let Err(cause) = producer.send(&self.config, &key, &message).await else {
            if let Some(reader) = &self.reader {
                reader.lock().await.expire_lookup();
            }
            return Ok(());
        };
        // The next attempt connects again, which rereads the password and recreates a deleted topic.
        let failed = self.producer.lock().take();
        // Only the last reference closes the client, which blocks.
        let closing: Vec<_> = failed.into_iter().chain([producer]).filter_map(Arc::into_inner).collect();
        if !closing.is_empty() {
            self.tasks.blocking(move || drop(closing)).await?;
        }
        Err(failure(&self.config, "write to", &cause))
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        let (asking, channel) = (channel.clone(), channel.clone());
        let end = self.read(move |topic| topic.shared_end(&asking).map(Some)).await?;
        self.read(move |topic| Ok(topic.scan_to(end)?.then(|| topic.list(&channel, from, limit)))).await
    }

    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let end = self.read(|topic| topic.find_end().map(Some)).await?;
        self.read(move |topic| Ok(topic.scan_to(end)?.then(|| topic.channels()))).await
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        let wanted = channel.clone();
        if !self
            .read(move |topic| Ok(Some(topic.is_connected() && topic.list(&wanted, id, 1) == [id])))
            .await?
        {
            // Unlike `list`, this always brings the index up to date.
            self.channels().await?;
        }
        let channel = channel.clone();
        self.read(move |topic| topic.get(&channel, id)).await
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        if let Some(reader) = &self.reader {
            reader.lock().await.remove(channel, ids);
        }
        Ok(())
    }

    fn max_message_bytes(&self) -> usize {
        self.max_message_bytes
    }
}
