//! [`Connections`]: the outgoing TCP connections of this site, each shared by several links to the same URL.
//!
//! HTTP/2 interleaves the streams of a connection frame by frame. Each stream has its own window, and the connection's
//! window is the sum of them. Trees therefore share a connection fairly, and one that is not being read does not block
//! the others. When a connection is full, another is opened. A connection closes with its last link.
//!
//! A link joins a connection only after the remote side has admitted another link on it, because the remote side treats
//! the connection as pending until then. A link that is opened in the meantime waits up to a second, and then opens its
//! own connection.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_core::transport::PeerIdentity;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Duration, Instant, timeout_at};
use tonic::transport::Channel;

use super::config::MAX_STREAMS;
use super::tls_dialer::TlsLease;

/// How long a link waits for the first response on a connection that another link has opened.
const FIRST_ANSWER: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    /// The remote side has not admitted a link yet.
    Fresh,
    /// The remote side has admitted a link, so other links may join.
    Known,
    /// A link on it broke, or ended before any was admitted. No more links may join.
    Left,
}

#[derive(Debug)]
struct Connection {
    channel: Channel,
    /// Set if the connection uses TLS.
    lease: Option<Arc<TlsLease>>,
    seats: Arc<Semaphore>,
    state: Mutex<ConnectionState>,
    changed: Notify,
}

impl Connection {
    fn turn(&self, from: Option<ConnectionState>, to: ConnectionState) {
        {
            let mut state = self.state.lock();
            if from.is_some_and(|from| *state != from) {
                return;
            }
            *state = to;
        }
        self.changed.notify_waiters();
    }

    fn is_outdated(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.is_over())
    }

    fn seat(self: &Arc<Self>) -> Option<Seat> {
        let permit = self.seats.clone().try_acquire_owned().ok()?;
        Some(Seat {
            connection: self.clone(),
            answered: AtomicBool::new(false),
            taken_at: Instant::now(),
            _permit: permit,
        })
    }

    /// Waits until it is not fresh any more.
    async fn settled(&self) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if *self.state.lock() != ConnectionState::Fresh {
                return;
            }
            changed.await;
        }
    }
}

/// A link's place on a connection.
pub(super) struct Seat {
    connection: Arc<Connection>,
    /// The remote side has sent a frame.
    answered: AtomicBool,
    taken_at: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Seat {
    /// The connection, to open a stream on it.
    pub(super) fn channel(&self) -> Channel {
        self.connection.channel.clone()
    }

    /// The names in the server's certificate.
    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.connection.lease.as_ref()?.identity()
    }

    /// Whether links should move to a new connection.
    pub(super) fn is_outdated(&self) -> bool {
        self.connection.is_outdated()
    }

    /// Records that the remote side has responded, even if with a refusal.
    pub(super) fn answered(&self) {
        self.answered.store(true, Ordering::Relaxed);
    }

    /// Records that the remote side has admitted the link.
    pub(super) fn heard(&self) {
        self.connection.turn(Some(ConnectionState::Fresh), ConnectionState::Known);
    }

    /// The link broke, and perhaps the connection.
    pub(super) fn broke(&self) {
        self.connection.turn(None, ConnectionState::Left);
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        // The link was dropped after a long wait without a response, so the connection may be dead.
        if !*self.answered.get_mut() && self.taken_at.elapsed() >= FIRST_ANSWER {
            self.broke();
        }
        self.connection.turn(Some(ConnectionState::Fresh), ConnectionState::Left);
    }
}

/// The connection that a link can use.
enum Found {
    Seat(Seat),
    Fresh(Arc<Connection>),
    Nothing,
}

/// The connections of one transport. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<String, Vec<Weak<Connection>>>>>);

impl Connections {
    /// Reserves a place on a connection to `url`. Calls `dial` if no existing connection can be used.
    pub(super) async fn seat(
        &self,
        url: &str,
        dial: impl FnOnce() -> (Channel, Option<Arc<TlsLease>>),
    ) -> Seat {
        let deadline = Instant::now() + FIRST_ANSWER;
        while let Found::Fresh(connection) = match self.find(url) {
            Found::Seat(seat) => return seat,
            found => found,
        } {
            if timeout_at(deadline, connection.settled()).await.is_err() {
                break;
            }
        }
        let (channel, lease) = dial();
        let connection = Arc::new(Connection {
            channel,
            lease,
            seats: Arc::new(Semaphore::new(MAX_STREAMS as usize)),
            state: Mutex::new(ConnectionState::Fresh),
            changed: Notify::new(),
        });
        self.0.lock().entry(url.to_owned()).or_default().push(Arc::downgrade(&connection));
        connection.seat().expect("a new connection has room")
    }

    fn find(&self, url: &str) -> Found {
        let mut all = self.0.lock();
        all.retain(|_, connections| {
            connections.retain(|connection| connection.strong_count() > 0);
            !connections.is_empty()
        });
        let open = all.get(url).into_iter().flatten().filter_map(Weak::upgrade);
        let open: Vec<_> = open.filter(|connection| !connection.is_outdated()).collect();
        let is = |state| move |connection: &&Arc<Connection>| *connection.state.lock() == state;
        if let Some(seat) = open.iter().filter(is(ConnectionState::Known)).find_map(Connection::seat) {
            return Found::Seat(seat);
        }
        open.iter()
            .find(is(ConnectionState::Fresh))
            .map_or(Found::Nothing, |fresh| Found::Fresh(fresh.clone()))
    }

    /// How many connections there are.
    pub(super) fn open(&self) -> usize {
        self.0.lock().values().flatten().filter(|connection| connection.strong_count() > 0).count()
    }
}
