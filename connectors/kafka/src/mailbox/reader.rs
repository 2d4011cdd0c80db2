//! [`IndexedTopic`]: reads the topic of a mailbox, and remembers the offset of each message. Its calls block.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::OwnedMessage;
use rdkafka::{Message, Offset, TopicPartitionList};
use tidewire_core::error::Error;
use tidewire_mailbox::{Channel, MessageId};

use super::{MailboxCallbacks, failure};
use crate::client;
use crate::config::KafkaConfig;
use crate::oauth::OAuthLogin;

/// The time limit for asking where the topic begins and ends.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// How long one step waits for a message.
const STEP_TIME: Duration = Duration::from_millis(500);
/// Reading fails after this many steps in a row without a message.
const MAX_EMPTY_STEPS: u32 = 60;
/// The number of messages that one step reads.
const STEP_MESSAGES: usize = 64;
/// Reading past this many messages is cheaper than seeking, which discards everything that was prefetched.
const MAX_SKIP: i64 = 16;

pub(super) struct IndexedTopic {
    config: Arc<KafkaConfig>,
    consumer: Option<BaseConsumer<MailboxCallbacks>>,
    /// The offset from which the consumer continues, if it is assigned.
    position: Option<i64>,
    /// Every message below this offset is in the index, or was removed from it.
    scanned: i64,
    empty_steps: u32,
    /// The offset of each message, by channel.
    index: BTreeMap<String, BTreeMap<MessageId, i64>>,
}

/// The result of waiting for the next message.
enum Polled {
    Message(OwnedMessage),
    /// Nothing has arrived yet.
    Pending,
    /// The topic has no more messages.
    End,
}

fn parse_key(message: &OwnedMessage) -> Option<(&str, MessageId)> {
    let (channel, id) = std::str::from_utf8(message.key()?).ok()?.split_once('/')?;
    Some((channel, id.parse().ok()?))
}

impl IndexedTopic {
    pub(super) fn new(config: Arc<KafkaConfig>) -> Self {
        Self { config, consumer: None, position: None, scanned: 0, empty_steps: 0, index: BTreeMap::new() }
    }

    fn consumer(&mut self) -> Result<&BaseConsumer<MailboxCallbacks>, Error> {
        let failed = |cause: &dyn std::fmt::Display| failure(&self.config, "read", cause);
        let consumer = match self.consumer.take() {
            Some(consumer) => consumer,
            None => {
                let mut settings = client::consumer(&self.config).map_err(|error| failed(&error))?;
                // By default, a consumer whose queue was full waits a second before it fetches again.
                settings.set("fetch.queue.backoff.ms", "10");
                let login = OAuthLogin::new(&self.config).map_err(|error| failed(&error))?;
                settings.create_with_context(MailboxCallbacks(login)).map_err(|error| failed(&error))?
            }
        };
        Ok(self.consumer.insert(consumer))
    }

    /// Polls the consumer if it is waiting for a token. Nothing else polls it while the topic has no new messages.
    fn renew_token(&mut self) -> Result<(), Error> {
        let consumer = self.consumer()?;
        let mut has_polled = false;
        consumer.context().0.serve(|wait| {
            has_polled = true;
            drop(consumer.poll(wait));
        });
        if has_polled {
            // A message may have been discarded, so the next read seeks.
            self.position = None;
        }
        Ok(())
    }

    /// Closes the consumer, so that the next attempt connects again, and returns the error.
    fn fail(&mut self, cause: &dyn std::fmt::Display) -> Error {
        (self.consumer, self.position, self.empty_steps) = (None, None, 0);
        failure(&self.config, "read", cause)
    }

    fn start_over(&mut self) {
        (self.position, self.scanned) = (None, 0);
        self.index.clear();
    }

    /// Returns the offset after the last message, and drops the messages that the brokers have deleted from the index.
    pub(super) fn find_end(&mut self) -> Result<i64, Error> {
        use RDKafkaErrorCode::{UnknownPartition, UnknownTopic, UnknownTopicOrPartition};
        let config = self.config.clone();
        self.renew_token()?;
        let (first, end) = match self.consumer()?.fetch_watermarks(&config.topic, 0, REQUEST_TIME) {
            Ok(offsets) => offsets,
            // The other site has not created the topic yet.
            Err(KafkaError::MetadataFetch(UnknownPartition | UnknownTopic | UnknownTopicOrPartition)) => {
                (0, 0)
            }
            Err(error) => return Err(self.fail(&error)),
        };
        if end < self.scanned {
            // The topic was replaced or truncated.
            self.start_over();
        }
        self.scanned = self.scanned.max(first);
        self.index.values_mut().for_each(|offsets| offsets.retain(|_, offset| *offset >= first));
        Ok(end)
    }

    /// Waits for the next message. It may be a few offsets before `offset`, or after it if that one is gone.
    fn poll_from(&mut self, offset: i64) -> Result<Polled, Error> {
        if !self.position.is_some_and(|position| (0..=MAX_SKIP).contains(&(offset - position))) {
            let mut partition = TopicPartitionList::new();
            let listed = partition.add_partition_offset(&self.config.topic, 0, Offset::Offset(offset));
            let consumer = self.consumer()?;
            listed.and_then(|()| consumer.assign(&partition)).map_err(|error| self.fail(&error))?;
            self.position = Some(offset);
        }
        let polled = self.consumer()?.poll(STEP_TIME).map(|polled| polled.map(|message| message.detach()));
        match polled {
            Some(Ok(message)) => {
                (self.position, self.empty_steps) = (Some(message.offset() + 1), 0);
                Ok(Polled::Message(message))
            }
            // This event may be older than the wanted message. Only a freshly assigned consumer can be believed.
            Some(Err(KafkaError::PartitionEOF(_))) if self.empty_steps > 0 => {
                (self.position, self.empty_steps) = (None, 0);
                Ok(Polled::End)
            }
            Some(Err(KafkaError::PartitionEOF(_))) => {
                (self.position, self.empty_steps) = (None, 1);
                Ok(Polled::Pending)
            }
            Some(Err(error)) => Err(self.fail(&error)),
            None if self.empty_steps >= MAX_EMPTY_STEPS => Err(self.fail(&"the brokers send no messages")),
            None => {
                self.empty_steps += 1;
                Ok(Polled::Pending)
            }
        }
    }

    /// Adds some messages to the index. Returns whether it has all that are below the offset `end`.
    pub(super) fn scan_to(&mut self, end: i64) -> Result<bool, Error> {
        for _ in 0..STEP_MESSAGES {
            if self.scanned >= end {
                return Ok(true);
            }
            match self.poll_from(self.scanned)? {
                Polled::Message(message) if message.offset() >= self.scanned => {
                    self.scanned = message.offset() + 1;
                    // Messages of other programs are ignored.
                    if let Some((channel, id)) = parse_key(&message) {
                        self.index.entry(channel.to_owned()).or_default().insert(id, message.offset());
                    }
                }
                Polled::Message(_) => {}
                Polled::Pending => break,
                Polled::End => return Ok(true),
            }
        }
        Ok(false)
    }

    pub(super) fn channels(&self) -> Vec<Channel> {
        self.index.keys().filter_map(|name| Channel::from_name(name)).collect()
    }

    pub(super) fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Vec<MessageId> {
        let offsets = self.index.get(channel.as_str()).into_iter().flat_map(|offsets| offsets.range(from..));
        offsets.map(|(id, _)| *id).take(limit).collect()
    }

    /// Takes one step towards reading a message. Returns `None` if more steps are needed.
    #[expect(clippy::option_option, reason = "the inner value is the result of `Mailbox::get`")]
    pub(super) fn get(&mut self, channel: &Channel, id: MessageId) -> Result<Option<Option<Bytes>>, Error> {
        let Some(offset) = self.index.get(channel.as_str()).and_then(|offsets| offsets.get(&id)).copied()
        else {
            return Ok(Some(None));
        };
        loop {
            match self.poll_from(offset)? {
                Polled::Message(message) if message.offset() < offset => {}
                Polled::Message(message) if parse_key(&message) == Some((channel.as_str(), id)) => {
                    return Ok(Some(Some(Bytes::copy_from_slice(message.payload().unwrap_or_default()))));
                }
                Polled::Pending => return Ok(None),
                // The topic has changed since it was indexed.
                Polled::Message(_) | Polled::End => {
                    self.start_over();
                    return Ok(Some(None));
                }
            }
        }
    }

    pub(super) fn remove(&mut self, channel: &Channel, ids: &[MessageId]) {
        if let Some(offsets) = self.index.get_mut(channel.as_str()) {
            ids.iter().for_each(|id| _ = offsets.remove(id));
        }
    }
}
