//! [`Connections`]: the outgoing TCP connections of this site, each shared by several links to the same URL.
//!
//! HTTP/2 interleaves the streams of a connection frame by frame. Each stream has its own window, and the connection's
//! window is the sum of them. Trees therefore share a connection fairly, and one that is not being read does not block
//! the others. When a connection is full, another is opened. A connection closes with its last link.
//!
//! The links to a URL get their seats in the order of their arrival. Only the first in line watches the URL's [`Pool`],
//! so a change wakes one task, however many are waiting.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_core::error::LinkError;
use tidewire_core::transport::PeerIdentity;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;

use super::config::FIRST_ANSWER;
use super::dialer::TlsLease;
use super::pool::{Choice, Dialled, Pool};

/// The pool of one URL, and the line of links that wait for it.
#[derive(Debug, Default)]
struct SeatQueue {
    pool: Mutex<Pool>,
    /// Held by the first link in line. Tokio grants it in the order of the requests.
    turn: tokio::sync::Mutex<()>,
    changed: Notify,
}

impl SeatQueue {
    /// Changes the pool, and lets the first link in line decide again.
    fn change<T>(&self, change: impl FnOnce(&mut Pool) -> T) -> T {
        let result = change(&mut self.pool.lock());
        self.changed.notify_one();
        result
    }
}

/// Counts a link as waiting until it is dropped, so that a cancelled dial claims no seat.
struct WaitingLink<'a> {
    queue: &'a Arc<SeatQueue>,
    earlier_failures: u64,
}

impl<'a> WaitingLink<'a> {
    fn new(queue: &'a Arc<SeatQueue>) -> Self {
        let earlier_failures = queue.change(|pool| {
            pool.waiting += 1;
            pool.failures()
        });
        Self { queue, earlier_failures }
    }

    /// Waits for a seat. The caller holds the turn.
    async fn seat(self, dial: impl FnOnce() -> Dialled) -> Result<Seat, LinkError> {
        loop {
            let next_check = {
                let (mut pool, now) = (self.queue.pool.lock(), Instant::now());
                match pool.choose(self.earlier_failures, now) {
                    Choice::Join(number) => return Ok(Seat::take(self.queue, &mut pool, number)),
                    Choice::Fail(error) => return Err(error),
                    Choice::Open => {
                        let number = pool.open(dial(), now);
                        return Ok(Seat::take(self.queue, &mut pool, number));
                    }
                    Choice::WaitUntil(next_check) => next_check,
                }
            };
            let _elapsed = timeout_at(next_check, self.queue.changed.notified()).await;
        }
    }
}

impl Drop for WaitingLink<'_> {
    fn drop(&mut self) {
        self.queue.pool.lock().waiting -= 1;
    }
}

/// A link's place on a connection.
pub(super) struct Seat {
    queue: Arc<SeatQueue>,
    /// The number of the connection in the pool.
    number: u64,
    channel: Channel,
    /// Set if the connection uses TLS.
    lease: Option<Arc<TlsLease>>,
    /// The remote side has sent a frame.
    answered: AtomicBool,
    taken_at: Instant,
}

impl Seat {
    fn take(queue: &Arc<SeatQueue>, pool: &mut Pool, number: u64) -> Self {
        let ((channel, lease), answered) = (pool.join(number), AtomicBool::new(false));
        Self { queue: queue.clone(), number, channel, lease, answered, taken_at: Instant::now() }
    }

    /// The connection, to open a stream on it.
    pub(super) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// The names in the server's certificate.
    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.lease.as_ref()?.identity()
    }

    /// Whether links should move to a new connection.
    pub(super) fn is_outdated(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.is_over())
    }

    /// Records that the stream is open.
    pub(super) fn reached(&self) {
        self.queue.change(|pool| pool.reached(self.number, Instant::now()));
    }

    /// Records that the stream could not be opened.
    pub(super) fn failed(&self, error: &LinkError) {
        self.queue.change(|pool| pool.failed(self.number, error));
    }

    /// Records a frame from the remote side. The first one shows whether it has admitted the link.
    pub(super) fn answered(&self, is_admitted: bool) {
        if !self.answered.swap(true, Ordering::Relaxed) {
            self.queue.change(|pool| pool.answered(self.number, is_admitted));
        }
    }

    /// The link broke, and perhaps the connection.
    pub(super) fn broke(&self) {
        self.queue.change(|pool| pool.broke(self.number));
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        // The link was dropped after a long wait without a response, so the connection may be dead.
        if !*self.answered.get_mut() && self.taken_at.elapsed() >= FIRST_ANSWER {
            self.broke();
        }
        self.queue.change(|pool| pool.leave(self.number));
    }
}

/// The connections of one transport. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<String, Weak<SeatQueue>>>>);

impl Connections {
    /// Waits for a place on a connection to `url`, and calls `dial` if that has to be a new one. Cancel-safe.
    ///
    /// # Errors
    /// Returns the error of another link's new connection to `url`, if that fails in the meantime.
    pub(super) async fn seat(&self, url: &str, dial: impl FnOnce() -> Dialled) -> Result<Seat, LinkError> {
        let queue = self.queue(url);
        let link = WaitingLink::new(&queue);
        let _turn = queue.turn.lock().await;
        link.seat(dial).await
    }

    fn queue(&self, url: &str) -> Arc<SeatQueue> {
        let mut queues = self.0.lock();
        queues.get(url).and_then(Weak::upgrade).unwrap_or_else(|| {
            let queue = Arc::<SeatQueue>::default();
            queues.retain(|_, queue| queue.strong_count() > 0);
            queues.insert(url.to_owned(), Arc::downgrade(&queue));
            queue
        })
    }

    /// How many connections there are.
    pub(super) fn open(&self) -> usize {
        self.0.lock().values().filter_map(Weak::upgrade).map(|queue| queue.pool.lock().connections()).sum()
    }
}

#[cfg(test)]
#[path = "connections_tests.rs"]
mod tests;
