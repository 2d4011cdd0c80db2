//! [`PopQueues`]: the order in which blocked clients are served.
//!
//! A client may pop from a key only once all clients before it have been served. It counts as served as soon as its pop
//! is decided, so the next client need not wait for the disk.
//!
//! Redis serves blocked clients before it runs the next command. Here they pop in their own tasks, so a connection that
//! has written to their key keeps a [`Handover`], and waits for them before its next command.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::tree::{Transaction, Tree, ValueType};
use tokio::sync::Notify;

use crate::commands::Command;
use crate::protocol::Args;

/// The longest time that a connection waits for blocked clients to take its elements.
const HANDOVER_LIMIT: Duration = Duration::from_secs(1);

/// A database, whether the clients wait for a list instead of a sorted set, and a key.
pub(super) type QueueName = (usize, bool, Bytes);

#[derive(Default)]
struct Waiter {
    /// The number of clients that blocked before this one.
    number: u64,
    /// The list that the client moves its element to.
    destination: Option<Bytes>,
    is_served: AtomicBool,
    turn: Notify,
}

/// The blocked clients of each key, in order of arrival.
#[derive(Default)]
pub(crate) struct PopQueues {
    by_name: Mutex<BTreeMap<QueueName, VecDeque<Arc<Waiter>>>>,
    /// Lets writes skip the lock while no client is blocked.
    is_used: AtomicBool,
    arrivals: AtomicU64,
    departure: Notify,
}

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
    pub(super) fn take(queues: Arc<PopQueues>, names: Vec<QueueName>, destination: Option<Bytes>) -> Self {
        let mut by_name = queues.by_name.lock();
        let number = queues.arrivals.fetch_add(1, Ordering::Relaxed);
        let waiter = Arc::new(Waiter { number, destination, ..Waiter::default() });
        queues.is_used.store(true, Ordering::Release);
        names.iter().for_each(|name| by_name.entry(name.clone()).or_default().push_back(waiter.clone()));
        drop(by_name);
        Self { queues, names, waiter }
    }

    /// Whether the client may pop from its key with this index.
    pub(super) fn is_next(&self, index: usize) -> bool {
        let by_name = self.queues.by_name.lock();
        by_name.get(&self.names[index]).and_then(next_in).is_some_and(|next| Arc::ptr_eq(next, &self.waiter))
    }

    /// Whether the client may pop from any of its keys.
    pub(super) fn is_next_anywhere(&self) -> bool {
        (0..self.names.len()).any(|index| self.is_next(index))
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
        let by_name = self.queues.by_name.lock();
        let next = self.names.iter().filter_map(|name| by_name.get(name).and_then(next_in));
        next.for_each(|waiter| waiter.turn.notify_one());
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.serve();
        let mut by_name = self.queues.by_name.lock();
        for name in &self.names {
            let Some(queue) = by_name.get_mut(name) else { continue };
            queue.retain(|waiter| !Arc::ptr_eq(waiter, &self.waiter));
            if queue.is_empty() {
                by_name.remove(name);
            }
        }
        self.queues.is_used.store(!by_name.is_empty(), Ordering::Release);
        self.queues.departure.notify_waiters();
    }
}

/// The queues whose keys a connection has written to, each with the number of its last client at that time.
#[derive(Default)]
pub(crate) struct Handover(BTreeMap<QueueName, u64>);

impl Handover {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes the clients that wait for the keys of a write, and for the lists that those clients move elements to.
    pub(crate) fn note(&mut self, queues: &PopQueues, database: usize, command: &Command, args: Args<'_>) {
        if !queues.is_used.load(Ordering::Acquire) {
            return;
        }
        for key in command.keys.keys(args).map(Bytes::copy_from_slice) {
            let by_name = queues.by_name.lock();
            let mut names = vec![(database, true, key.clone()), (database, false, key)];
            while let Some(name) = names.pop() {
                let Some(queue) = by_name.get(&name) else { continue };
                // A queue that is noted already is not followed again, because moves can form a cycle.
                if let Some(last) = queue.back()
                    && self.0.insert(name, last.number) != Some(last.number)
                {
                    let destinations = queue.iter().filter_map(|waiter| waiter.destination.clone());
                    names.extend(destinations.map(|list| (database, true, list)));
                }
            }
        }
    }

    /// Waits until the noted clients have been served, or nothing is left for them.
    pub(crate) async fn finish(self, queues: &PopQueues, tree: &Tree) {
        let is_pending = |view: &Transaction<'_>| {
            let by_name = queues.by_name.lock();
            self.0.iter().any(|(name, last)| {
                let wanted = if name.1 { ValueType::List } else { ValueType::SortedSet };
                by_name.get(name).and_then(VecDeque::front).is_some_and(|first| first.number <= *last)
                    && view.info(&name.2).is_some_and(|info| info.value_type == wanted)
            })
        };
        let watch = tree.watch_keys(self.0.keys().map(|name| name.2.clone()).collect());
        let served = async {
            loop {
                let departure = queues.departure.notified();
                if !tree.local_view(|view| is_pending(view)) {
                    return;
                }
                tokio::select! { biased;
                    () = departure => {}
                    () = watch.changed() => {}
                }
            }
        };
        let _timed_out = tokio::time::timeout(HANDOVER_LIMIT, served).await;
    }
}
