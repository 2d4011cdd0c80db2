//! [`Broker`]: the subscribers of each database, and the messages that wait for their commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::TopicKind;
use super::inbox::{Inbox, Message, SharedMessage};
use crate::commands::glob::Pattern;
use crate::error::CommandError;

/// A channel or pattern that has subscribers.
struct Topic {
    pattern: Option<Pattern>,
    /// By client ID.
    subscribers: BTreeMap<u64, Arc<Inbox>>,
}

/// The channels of one database.
#[derive(Default)]
struct Channels {
    /// Indexed by [`TopicKind`].
    topics: [BTreeMap<Bytes, Topic>; 3],
    /// The messages that are not delivered yet, by number, and whether each is committed.
    staged: BTreeMap<u64, (Message, bool)>,
    staged_bytes: usize,
    last_staged: u64,
    last_committed: u64,
}

/// Whether a channel matches a pattern. As in Redis, `*` does not match the empty name.
pub(super) fn matches(source: &[u8], pattern: &Pattern, channel: &[u8]) -> bool {
    if channel.is_empty() { source.is_empty() } else { pattern.matches(channel) }
}

impl Channels {
    /// Returns the topics that receive a message, each with its name if it is a pattern.
    fn topics_of(&self, message: &Message) -> Vec<(Option<&Bytes>, &Topic)> {
        let direct = self.topics[message.kind as usize].get(&message.channel).map(|topic| (None, topic));
        let patterns = self.topics[TopicKind::Pattern as usize].iter().filter(|(name, topic)| {
            message.kind == TopicKind::Channel
                && topic.pattern.as_ref().is_some_and(|pattern| matches(name, pattern, &message.channel))
        });
        direct.into_iter().chain(patterns.map(|(name, topic)| (Some(name), topic))).collect()
    }

    fn next_committed(&mut self) -> Option<Message> {
        let (message, _) = self.staged.first_entry().filter(|first| first.get().1)?.remove();
        self.staged_bytes -= message.bytes();
        Some(message)
    }

    fn inboxes(&self) -> impl Iterator<Item = &Arc<Inbox>> {
        self.topics.iter().flat_map(BTreeMap::values).flat_map(|topic| topic.subscribers.values())
    }
}

fn count_receivers(topics: &[(Option<&Bytes>, &Topic)]) -> usize {
    topics.iter().map(|(_, topic)| topic.subscribers.len()).sum()
}

/// The channels of all databases.
pub(crate) struct Broker {
    databases: Vec<Mutex<Channels>>,
    /// The memory of the messages in all inboxes.
    queued_bytes: Arc<AtomicUsize>,
    /// The limit of `queued_bytes`. One inbox may have an eighth of it, and a database may stage a quarter.
    max_bytes: usize,
    delivery: Notify,
}

impl Broker {
    pub(crate) fn new(databases: usize, max_bytes: usize) -> Arc<Self> {
        let databases = (0..databases).map(|_| Mutex::default()).collect();
        Arc::new(Self { databases, queued_bytes: Arc::default(), max_bytes, delivery: Notify::new() })
    }

    pub(super) fn subscribe(
        &self,
        database: usize,
        kind: TopicKind,
        name: &Bytes,
        id: u64,
        inbox: Arc<Inbox>,
    ) {
        let topics = &mut self.databases[database].lock().topics[kind as usize];
        let topic = topics.entry(name.clone()).or_insert_with(|| Topic {
            pattern: (kind == TopicKind::Pattern).then(|| Pattern::new(name)),
            subscribers: BTreeMap::new(),
        });
        topic.subscribers.insert(id, inbox);
    }

    pub(super) fn unsubscribe(&self, database: usize, kind: TopicKind, name: &[u8], id: u64) {
        let topics = &mut self.databases[database].lock().topics[kind as usize];
        let Some(topic) = topics.get_mut(name) else { return };
        topic.subscribers.remove(&id);
        if topic.subscribers.is_empty() {
            topics.remove(name);
        }
    }

    /// Returns the names that have subscribers and start with `prefix`.
    pub(super) fn names(&self, database: usize, kind: TopicKind, prefix: &'static [u8]) -> Vec<Bytes> {
        let topics = &self.databases[database].lock().topics[kind as usize];
        let names = topics.range(Bytes::from_static(prefix)..).map(|(name, _)| name);
        names.take_while(|name| name.starts_with(prefix)).cloned().collect()
    }

    pub(super) fn subscriber_count(&self, database: usize, kind: TopicKind, name: &[u8]) -> usize {
        self.databases[database].lock().topics[kind as usize]
            .get(name)
            .map_or(0, |topic| topic.subscribers.len())
    }

    /// Gives a message its place in the order of delivery. Also returns the present number of its receivers.
    pub(super) fn stage(
        self: &Arc<Self>,
        database: usize,
        message: Message,
    ) -> Result<(StagedMessage, usize), CommandError> {
        let mut channels = self.databases[database].lock();
        if channels.staged_bytes > self.max_bytes / 4 {
            return Err(CommandError::BUFFERS_FULL);
        }
        let (number, receivers) = (channels.last_staged + 1, count_receivers(&channels.topics_of(&message)));
        channels.last_staged = number;
        channels.staged_bytes += message.bytes();
        channels.staged.insert(number, (message, false));
        Ok((StagedMessage { broker: self.clone(), database, number }, receivers))
    }

    /// Waits until the messages that are committed by now are in their inboxes. The caller must hold no staged message.
    pub(crate) async fn delivered(&self, database: usize) {
        let channels = &self.databases[database];
        let last = channels.lock().last_committed;
        loop {
            let delivery = self.delivery.notified();
            if channels.lock().staged.first_key_value().is_none_or(|(first, _)| *first > last) {
                return;
            }
            delivery.await;
        }
    }

    /// Delivers a message that depends on no write.
    pub(super) fn publish(&self, database: usize, message: Message) {
        self.deliver(&self.databases[database].lock(), message);
        self.drop_slowest();
    }

    /// Commits or discards a staged message, unless that has happened, and delivers those that waited for it.
    fn settle(&self, database: usize, number: u64, is_committed: bool) {
        let mut channels = self.databases[database].lock();
        let Some(staged) = channels.staged.get_mut(&number).filter(|staged| !staged.1) else { return };
        if is_committed {
            staged.1 = true;
            channels.last_committed = channels.last_committed.max(number);
        } else if let Some((message, _)) = channels.staged.remove(&number) {
            channels.staged_bytes -= message.bytes();
        }
        while let Some(message) = channels.next_committed() {
            self.deliver(&channels, message);
            drop(channels);
            self.drop_slowest();
            channels = self.databases[database].lock();
        }
        self.delivery.notify_waiters();
    }

    fn deliver(&self, channels: &Channels, message: Message) {
        let topics = channels.topics_of(&message);
        let shared = SharedMessage::new(message, count_receivers(&topics), self.queued_bytes.clone());
        for (pattern, topic) in topics {
            for inbox in topic.subscribers.values() {
                inbox.push(shared.clone(), pattern.cloned(), self.max_bytes / 8);
            }
        }
    }

    /// Disconnects the subscribers that are furthest behind, until the rest fit into the limit.
    fn drop_slowest(&self) {
        let is_full = || self.queued_bytes.load(Ordering::Relaxed) > self.max_bytes;
        if !is_full() {
            return;
        }
        let mut behind = Vec::new();
        for channels in &self.databases {
            behind.extend(channels.lock().inboxes().filter(|inbox| inbox.bytes() > 0).cloned());
        }
        behind.sort_by_cached_key(|inbox| inbox.bytes());
        behind.iter().rev().take_while(|_| is_full()).for_each(|inbox| inbox.overflow());
    }
}

/// A message whose transaction is not durable yet. It is discarded if it is dropped without a commit.
///
/// Later messages of the database wait for it, so it must not be held while waiting for a client.
pub(crate) struct StagedMessage {
    broker: Arc<Broker>,
    database: usize,
    number: u64,
}

impl StagedMessage {
    pub(crate) fn commit(&self) {
        self.broker.settle(self.database, self.number, true);
    }
}

impl Drop for StagedMessage {
    fn drop(&mut self) {
        self.broker.settle(self.database, self.number, false);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::protocol::ReplyWriter;

    fn message(channel: u64, payload: &str) -> Message {
        let (channel, payload) = (channel.to_string().into(), payload.to_owned().into());
        Message { kind: TopicKind::Channel, channel, payload }
    }

    fn subscriber(broker: &Broker, channel: u64) -> Arc<Inbox> {
        let inbox = Arc::<Inbox>::default();
        broker.subscribe(0, TopicKind::Channel, &channel.to_string().into(), channel, inbox.clone());
        inbox
    }

    #[test]
    fn only_committed_messages_arrive_in_the_order_of_their_decisions() {
        let broker = Broker::new(1, 1 << 20);
        let inbox = subscriber(&broker, 1);
        let [void, first, second] = ["V", "A", "B"].map(|text| broker.stage(0, message(1, text)).unwrap().0);
        second.commit();
        first.commit();
        assert_eq!((inbox.bytes(), broker.delivered(0).now_or_never()), (0, None));
        drop((second, void));
        assert!(broker.delivered(0).now_or_never().is_some());
        let mut reply = ReplyWriter::default();
        inbox.write_to(&mut reply, usize::MAX);
        assert_eq!(Vec::from_iter(reply.as_bytes().iter().copied().filter(u8::is_ascii_uppercase)), b"AB");
        assert_eq!(broker.queued_bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn at_the_total_limit_the_slowest_subscribers_are_dropped() {
        let broker = Broker::new(1, 100_000);
        let inboxes: Vec<_> = (0..20).map(|channel| subscriber(&broker, channel)).collect();
        broker.publish(0, message(0, "small"));
        for channel in 1..20 {
            broker.publish(0, message(channel, &"x".repeat(10_000)));
            assert!(broker.queued_bytes.load(Ordering::Relaxed) <= 100_000);
        }
        assert!(!inboxes[0].has_overflowed());
        assert_eq!(inboxes.iter().filter(|inbox| inbox.has_overflowed()).count(), 10);
    }
}
