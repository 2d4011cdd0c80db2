//! [`PopQueues`]: the order in which blocked clients are served.
//!
//! A client may pop from a key only once all clients before it have been served. It counts as served as soon as its pop
//! is decided, so the next client need not wait for the disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// A database, whether the clients wait for a list instead of a sorted set, and a key.
pub(super) type QueueName = (usize, bool, Bytes);

#[derive(Default)]
struct Waiter {
    is_served: AtomicBool,
    turn: Notify,
}

/// The blocked clients of each key, in order of arrival.
#[derive(Default)]
pub(crate) struct PopQueues(Mutex<BTreeMap<QueueName, VecDeque<Arc<Waiter>>>>);

fn next_in(queue: &VecDeque<Arc<Waiter>>) -> Option<&Arc<Waiter>> {
    queue.iter().find(|waiter| !waiter.is_served.load(Ordering::Acquire))
}

/// A client's place in the queues of its keys. Dropping it lets the next clients move up.
pub(super) struct Place {
    queues: Arc<PopQueues>,
    names: Vec<QueueName>,
    waiter: Arc<Waiter>,
}

impl Place {
    pub(super) fn take(queues: Arc<PopQueues>, names: Vec<QueueName>) -> Self {
        let waiter = Arc::<Waiter>::default();
        let mut by_name = queues.0.lock();
        names.iter().for_each(|name| by_name.entry(name.clone()).or_default().push_back(waiter.clone()));
        drop(by_name);
        Self { queues, names, waiter }
    }

    /// Whether the client may pop from its key with this index.
    pub(super) fn is_next(&self, index: usize) -> bool {
        let by_name = self.queues.0.lock();
        by_name.get(&self.names[index]).and_then(next_in).is_some_and(|next| Arc::ptr_eq(next, &self.waiter))
    }

    /// Waits until the client may have become the next one for a key. Cancel-safe.
    pub(super) async fn moved_up(&self) {
        self.waiter.turn.notified().await;
    }

    /// Takes back [`serve`](Self::serve), because the pop is decided again.
    pub(super) fn wait_again(&self) {
        self.waiter.is_served.store(false, Ordering::Release);
    }

    /// Marks the client as served, and wakes those that are next.
    pub(super) fn serve(&self) {
        self.waiter.is_served.store(true, Ordering::Release);
        let by_name = self.queues.0.lock();
        let next = self.names.iter().filter_map(|name| by_name.get(name).and_then(next_in));
        next.for_each(|waiter| waiter.turn.notify_one());
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.serve();
        let mut by_name = self.queues.0.lock();
        for name in &self.names {
            let Some(queue) = by_name.get_mut(name) else { continue };
            queue.retain(|waiter| !Arc::ptr_eq(waiter, &self.waiter));
            if queue.is_empty() {
                by_name.remove(name);
            }
        }
    }
}
