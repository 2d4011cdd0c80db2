//! [`Inbox`]: the messages that wait for one subscriber. All subscribers share one copy of each message.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Waker;

use bytes::Bytes;
use futures::task::AtomicWaker;
use parking_lot::Mutex;

use super::TopicKind;
use crate::protocol::ReplyWriter;

/// The memory that a message, or its place in an inbox, takes in addition to the channel and the payload.
const OVERHEAD_BYTES: usize = 96;
/// The most places that an empty inbox keeps.
const KEPT_PLACES: usize = 16;

/// A published message.
pub(super) struct Message {
    pub(super) kind: TopicKind,
    pub(super) channel: Bytes,
    pub(super) payload: Bytes,
}

impl Message {
    pub(super) fn bytes(&self) -> usize {
        self.channel.len() + self.payload.len() + OVERHEAD_BYTES
    }
}

/// A message that counts towards the total of all inboxes until the last one has released it.
pub(super) struct SharedMessage {
    message: Message,
    counted: usize,
    total: Arc<AtomicUsize>,
}

impl SharedMessage {
    pub(super) fn new(message: Message, receivers: usize, total: Arc<AtomicUsize>) -> Arc<Self> {
        let counted = message.bytes() + receivers * OVERHEAD_BYTES;
        total.fetch_add(counted, Ordering::Relaxed);
        Arc::new(Self { message, counted, total })
    }
}

impl Drop for SharedMessage {
    fn drop(&mut self) {
        self.total.fetch_sub(self.counted, Ordering::Relaxed);
    }
}

#[derive(Default)]
struct MessageQueue {
    /// Each message, with the pattern that it has matched.
    messages: VecDeque<(Arc<SharedMessage>, Option<Bytes>)>,
    bytes: usize,
    has_overflowed: bool,
}

/// The queue of one subscriber.
#[derive(Default)]
pub(crate) struct Inbox {
    queue: Mutex<MessageQueue>,
    waker: AtomicWaker,
}

impl Inbox {
    /// Adds a message, or overflows if more than `max_bytes` are waiting already.
    pub(super) fn push(&self, shared: Arc<SharedMessage>, pattern: Option<Bytes>, max_bytes: usize) {
        let mut queue = self.queue.lock();
        if queue.has_overflowed || queue.bytes > max_bytes {
            drop(queue);
            return self.overflow();
        }
        queue.bytes += shared.message.bytes() + pattern.as_ref().map_or(0, Bytes::len);
        queue.messages.push_back((shared, pattern));
        self.waker.wake();
    }

    /// Drops all present and future messages. The connection closes, so its client never sees a gap.
    pub(super) fn overflow(&self) {
        *self.queue.lock() = MessageQueue { has_overflowed: true, ..MessageQueue::default() };
        self.waker.wake();
    }

    pub(crate) fn has_overflowed(&self) -> bool {
        self.queue.lock().has_overflowed
    }

    /// Returns the size of the waiting messages.
    pub(crate) fn bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Wakes a task at the next message or overflow.
    pub(crate) fn wake_on_change(&self, waker: &Waker) {
        self.waker.register(waker);
    }

    /// Moves about `wanted` bytes of messages into the replies, or all if there are fewer. Returns their size.
    pub(crate) fn write_to(&self, reply: &mut ReplyWriter, wanted: usize) -> usize {
        let (mut queue, mut written) = (self.queue.lock(), 0);
        while written < wanted {
            let Some((shared, pattern)) = queue.messages.pop_front() else { break };
            let message = &shared.message;
            written += message.bytes() + pattern.as_ref().map_or(0, Bytes::len);
            reply.begin();
            reply.push(3 + usize::from(pattern.is_some()));
            match pattern {
                Some(pattern) => {
                    reply.bulk("pmessage");
                    reply.bulk(pattern);
                }
                None if message.kind == TopicKind::Shard => reply.bulk("smessage"),
                None => reply.bulk("message"),
            }
            reply.bulk(&message.channel);
            reply.bulk(&message.payload);
            reply.begin();
        }
        queue.bytes -= written;
        if queue.messages.is_empty() {
            queue.messages.shrink_to(KEPT_PLACES);
        }
        written
    }
}
