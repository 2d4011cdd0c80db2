//! [`Pool`]: the outgoing connections to one URL, and the decision whether a link joins one, opens one or waits.
//!
//! A connection is *fresh* until the remote side has admitted its first link. No other link may join it before that,
//! because the remote side still treats it as pending. Waiting links therefore count on the free seats of the fresh
//! connections, and open another only if those are too few: eight links that start together share one connection, and
//! 1,000 open 125.
//!
//! Handshakes that share a slow line can all miss their deadline where one alone would succeed. So a pool starts with
//! one fresh connection at a time, allows one more for each that is answered, and returns to one after a failure.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_core::error::LinkError;
use tokio::time::Instant;
use tonic::transport::Channel;

use super::config::{FIRST_ANSWER, HELLO_DEADLINE, MAX_FRESH_CONNECTIONS, MAX_STREAMS};
use super::dialer::TlsLease;

/// A channel, with its lease if it uses TLS.
pub(super) type Dialled = (Channel, Option<Arc<TlsLease>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    /// The remote side has not answered the first link yet.
    Fresh,
    /// The remote side has admitted a link, so other links may join.
    Known,
    /// A link on it broke, or the first was refused. No more links may join.
    Left,
}

#[derive(Debug)]
struct Connection {
    dialled: Dialled,
    state: ConnectionState,
    links: usize,
    dialled_at: Instant,
    /// When the response headers of its first stream arrived.
    reached_at: Option<Instant>,
}

impl Connection {
    fn free_seats(&self) -> usize {
        let (free, (_, lease)) = (MAX_STREAMS as usize - self.links, &self.dialled);
        if free > 0 && lease.as_ref().is_some_and(|lease| lease.is_over()) { 0 } else { free }
    }

    /// Returns when links stop waiting for this fresh connection, whose first link may never send a `Hello`, and when it
    /// stops counting towards [`MAX_FRESH_CONNECTIONS`]. Neither time comes before the remote side has been reached.
    fn deadlines(&self, now: Instant) -> (Instant, Instant) {
        let reached_at = self.reached_at.unwrap_or(now);
        let patience = FIRST_ANSWER + reached_at.duration_since(self.dialled_at) * 2;
        (reached_at + patience.min(HELLO_DEADLINE), reached_at + HELLO_DEADLINE)
    }
}

/// The next step of the link that has waited longest.
#[derive(Debug)]
pub(super) enum Choice {
    /// It joins the connection with this number.
    Join(u64),
    Fail(LinkError),
    Open,
    /// It asks again at this time, or when the pool changes.
    WaitUntil(Instant),
}

/// The connections to one URL, by number.
#[derive(Debug, Default)]
pub(super) struct Pool {
    connections: BTreeMap<u64, Connection>,
    last_number: u64,
    /// The number of links that wait for a seat.
    pub(super) waiting: usize,
    /// The number of fresh connections that were answered since a link last broke.
    answers: usize,
    /// The number of fresh connections that could not be made.
    failures: u64,
    last_failure: Option<LinkError>,
}

impl Pool {
    pub(super) fn connections(&self) -> usize {
        self.connections.len()
    }

    pub(super) fn failures(&self) -> u64 {
        self.failures
    }

    /// Decides for the first waiting link, which began to wait after `earlier_failures` failures.
    pub(super) fn choose(&self, earlier_failures: u64, now: Instant) -> Choice {
        debug_assert!(self.waiting > 0, "the link that asks counts as waiting");
        let in_state =
            |state: ConnectionState| self.connections.iter().filter(move |(_, each)| each.state == state);
        if let Some((number, _)) = in_state(ConnectionState::Known).find(|(_, each)| each.free_seats() > 0) {
            return Choice::Join(*number);
        }
        if let Some(error) = &self.last_failure
            && self.failures > earlier_failures
        {
            return Choice::Fail(error.clone());
        }
        let (mut fresh, mut awaited, mut seats, mut next_check) = (0, 0, 0, now + HELLO_DEADLINE);
        for (_, connection) in in_state(ConnectionState::Fresh) {
            let ((awaited_until, counted_until), free) = (connection.deadlines(now), connection.free_seats());
            if now >= counted_until {
                continue;
            }
            fresh += 1;
            let is_awaited = now < awaited_until && free > 0;
            if is_awaited {
                awaited += 1;
                seats += free;
            }
            next_check = next_check.min(if is_awaited { awaited_until } else { counted_until });
        }
        debug_assert!(fresh <= MAX_FRESH_CONNECTIONS, "{fresh} fresh connections");
        if self.waiting > seats && awaited <= self.answers && fresh < MAX_FRESH_CONNECTIONS {
            Choice::Open
        } else {
            Choice::WaitUntil(next_check)
        }
    }

    /// Adds a fresh connection, which the caller must join. Returns its number.
    pub(super) fn open(&mut self, dialled: Dialled, now: Instant) -> u64 {
        let state = ConnectionState::Fresh;
        let connection = Connection { dialled, state, links: 0, dialled_at: now, reached_at: None };
        self.last_number += 1;
        self.connections.insert(self.last_number, connection);
        self.last_number
    }

    fn connection(&mut self, number: u64) -> &mut Connection {
        self.connections.get_mut(&number).expect("a connection stays until its last link has left")
    }

    /// Takes a seat on a connection.
    pub(super) fn join(&mut self, number: u64) -> Dialled {
        let connection = self.connection(number);
        debug_assert!(connection.links == 0 || connection.state == ConnectionState::Known);
        debug_assert!(connection.links < MAX_STREAMS as usize);
        connection.links += 1;
        connection.dialled.clone()
    }

    /// Gives up a seat. A connection closes with its last link.
    pub(super) fn leave(&mut self, number: u64) {
        let connection = self.connection(number);
        connection.links -= 1;
        if connection.links == 0 {
            self.connections.remove(&number);
        }
    }

    /// Records that the response headers of a stream have arrived.
    pub(super) fn reached(&mut self, number: u64, now: Instant) {
        self.connection(number).reached_at.get_or_insert(now);
    }

    /// Records the remote side's first frame on a link. Even a refusal shows that the line carries a handshake in time.
    pub(super) fn answered(&mut self, number: u64, is_admitted: bool) {
        let connection = self.connection(number);
        if connection.state == ConnectionState::Fresh {
            connection.state = if is_admitted { ConnectionState::Known } else { ConnectionState::Left };
            self.answers += 1;
        }
    }

    /// Records that a link broke, and perhaps its connection.
    pub(super) fn broke(&mut self, number: u64) {
        self.connection(number).state = ConnectionState::Left;
        self.answers = 0;
    }

    /// Records that a stream could not be opened. If its connection was fresh, the waiting links share the error.
    pub(super) fn failed(&mut self, number: u64, error: &LinkError) {
        if self.connection(number).state == ConnectionState::Fresh {
            self.failures += 1;
            self.last_failure = Some(error.clone());
        }
        self.broke(number);
    }
}
