//! Limits the number and lifetime of accepted connections on which no peer has been admitted.
//!
//! A connection is pending until a session admits one of its links, regardless of what it sends, and becomes pending
//! again when its last admitted link ends. When there are too many, one is closed, so that idle or refused
//! clients cannot lock a peer out. The older half is spared, or a thousand peers that call at once would push each other
//! out before any had finished its handshake.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::transport::PeerIdentity;
use tokio::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

use super::config::{HELLO_DEADLINE, MAX_STRANGERS};

/// Refused connections that are further apart than this are unrelated. A peer retries about every 30 s.
const SERIES_GAP: Duration = Duration::from_secs(45);

#[derive(Debug, Default)]
struct Register {
    next: u64,
    waiting: BTreeMap<u64, Weak<Visitor>>,
    refused: u64,
    last_refused: Option<Instant>,
    retries: RetryLog,
}

/// The pending connections of one listener.
#[derive(Debug, Default)]
pub(super) struct PendingConnections(Mutex<Register>);

impl PendingConnections {
    /// Registers a newly accepted connection. Cancelling `kill` closes it.
    pub(super) fn admit(self: &Arc<Self>, remote: SocketAddr, kill: CancellationToken) -> Arc<Visitor> {
        let visitor = Arc::new(Visitor {
            pending: self.clone(),
            remote,
            kill,
            identity: OnceLock::new(),
            standing: Mutex::default(),
        });
        let number = self.enter(&visitor);
        visitor.standing.lock().pending = Some((number, Instant::now()));
        visitor
    }

    /// Returns the number of pending connections.
    pub(super) fn len(&self) -> usize {
        self.0.lock().waiting.len()
    }

    fn enter(&self, visitor: &Arc<Visitor>) -> u64 {
        let mut displaced = None;
        let number = {
            let mut register = self.0.lock();
            if register.waiting.len() >= MAX_STRANGERS {
                let middle = register.waiting.keys().nth(MAX_STRANGERS / 2).copied();
                displaced = middle.and_then(|number| register.waiting.remove(&number)?.upgrade());
            }
            register.next += 1;
            let number = register.next;
            register.waiting.insert(number, Arc::downgrade(visitor));
            number
        };
        if let Some(displaced) = displaced {
            displaced.kill.cancel();
        }
        number
    }

    fn leave(&self, number: u64) {
        self.0.lock().waiting.remove(&number);
    }

    /// Counts a pending connection that was turned away, and warns if that keeps happening.
    pub(super) fn refused(&self, remote: SocketAddr, reason: &str) {
        tracing::debug!(%remote, reason, "rejected a connection that sent no Hello");
        let mut register = self.0.lock();
        register.refused += 1;
        if register.last_refused.replace(Instant::now()).is_some_and(|last| last.elapsed() > SERIES_GAP) {
            register.retries.succeeded();
        }
        log_at!(
            register.retries.failed_with_grace(SERIES_GAP),
            %remote,
            reason,
            count = register.refused,
            "the replication port rejected connections that sent no Hello"
        );
    }
}

#[derive(Debug, Default)]
struct ConnectionProgress {
    /// The number in the register and the time of entry, while the connection is pending.
    pending: Option<(u64, Instant)>,
    /// The number of streams that have sent a `Hello`, admitted or not.
    links: usize,
    /// The number of admitted streams.
    admitted: usize,
    hello_pending: bool,
    said_hello: bool,
    /// Why no request could be read.
    failure: Option<String>,
    was_admitted: bool,
    gone: bool,
}

/// One accepted connection.
#[derive(Debug)]
pub(super) struct Visitor {
    pending: Arc<PendingConnections>,
    pub(super) remote: SocketAddr,
    /// Ends the connection.
    pub(super) kill: CancellationToken,
    /// The names in its certificate.
    identity: OnceLock<PeerIdentity>,
    standing: Mutex<ConnectionProgress>,
}

impl Visitor {
    /// Records the identity from the client's verified certificate.
    pub(super) fn has_proven(&self, identity: PeerIdentity) {
        // There is one handshake.
        let _ = self.identity.set(identity);
    }

    /// Records the first I/O error, unless the caller has merely disconnected.
    pub(super) fn fails(&self, error: &std::io::Error) {
        use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        if !matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) {
            self.standing.lock().failure.get_or_insert_with(|| error.to_string());
        }
    }

    /// Returns when to check the connection again, or `None` if its deadline has passed.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let now = Instant::now();
        let standing = self.standing.lock();
        match standing.pending {
            // There is no deadline while a session is deciding whether to admit a link.
            Some((_, since)) if standing.links == 0 => {
                Some(since + HELLO_DEADLINE).filter(|deadline| *deadline > now)
            }
            _ => Some(now + HELLO_DEADLINE),
        }
    }

    /// Whether a peer was ever admitted on this connection. If so, the byte budget does not apply.
    pub(super) fn was_admitted(&self) -> bool {
        self.standing.lock().was_admitted
    }

    /// Whether another stream may wait for its `Hello`: only one on a connection without a link.
    pub(super) fn may_say_hello(&self) -> bool {
        let mut standing = self.standing.lock();
        let allowed = standing.links > 0 || !standing.hello_pending;
        standing.hello_pending |= allowed && standing.links == 0;
        allowed
    }

    /// Records that a stream has sent a `Hello`. It counts as a link until the result is dropped.
    pub(super) fn said_hello(self: &Arc<Self>) -> Presence {
        let mut standing = self.standing.lock();
        standing.links += 1;
        standing.said_hello = true;
        standing.hello_pending = false;
        Presence { visitor: self.clone(), admitted: AtomicBool::new(false) }
    }

    /// Records an admitted link. The connection is not pending until the last such link has ended.
    fn link_admitted(&self) {
        let pending = {
            let mut standing = self.standing.lock();
            standing.admitted += 1;
            standing.was_admitted = true;
            standing.pending.take()
        };
        if let Some((number, _)) = pending {
            self.pending.leave(number);
        }
    }

    /// A stream was turned away before it had a link.
    pub(super) fn turned_away(&self, reason: &str) {
        self.standing.lock().hello_pending = false;
        // A peer abandons its attempt whenever it has a reason to dial again.
        tracing::debug!(remote = %self.remote, reason, "rejected a stream that sent no Hello");
    }

    fn link_ended(self: &Arc<Self>, admitted: bool) {
        let last = {
            let mut standing = self.standing.lock();
            standing.links -= 1;
            standing.admitted -= usize::from(admitted);
            admitted && standing.admitted == 0 && !standing.gone
        };
        if last {
            let number = self.pending.enter(self);
            self.standing.lock().pending = Some((number, Instant::now()));
        }
    }

    /// The connection is gone.
    pub(super) fn gone(&self) {
        let (pending, said_hello, failure) = {
            let mut standing = self.standing.lock();
            standing.gone = true;
            (standing.pending.take(), standing.said_hello, standing.failure.take())
        };
        if let Some((number, _)) = pending {
            self.pending.leave(number);
        }
        match failure {
            _ if said_hello => {}
            Some(reason) => self.pending.refused(self.remote, &reason),
            // Load balancers check a port in this way, and a peer may stop while it connects.
            None => tracing::debug!(remote = %self.remote, "a connection ended without a Hello"),
        }
    }
}

/// One link of a connection; dropped with it.
pub(super) struct Presence {
    visitor: Arc<Visitor>,
    admitted: AtomicBool,
}

impl Presence {
    /// The names in the caller's certificate.
    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.visitor.identity.get()
    }

    /// Whether a session has admitted the link.
    pub(super) fn is_admitted(&self) -> bool {
        self.admitted.load(Ordering::Relaxed)
    }

    /// Records that the link was admitted. Idempotent.
    pub(super) fn admitted(&self) {
        if !self.admitted.load(Ordering::Relaxed) && !self.admitted.swap(true, Ordering::Relaxed) {
            self.visitor.link_admitted();
        }
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.visitor.link_ended(*self.admitted.get_mut());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(pending: &Arc<PendingConnections>) -> Arc<Visitor> {
        pending.admit(([127, 0, 0, 1], 1).into(), CancellationToken::new())
    }

    #[tokio::test(start_paused = true)]
    async fn at_the_bound_the_oldest_of_the_younger_half_goes_and_the_known_stay() {
        let pending = Arc::new(PendingConnections::default());
        let known = admit(&pending);
        let presence = known.said_hello();
        presence.admitted();
        presence.admitted();
        let all: Vec<_> = (0..=MAX_STRANGERS).map(|_| admit(&pending)).collect();
        assert_eq!(pending.len(), MAX_STRANGERS);
        let closed = || (0..all.len()).filter(|index| all[*index].kill.is_cancelled()).collect::<Vec<_>>();
        assert_eq!(closed(), [MAX_STRANGERS / 2]);
        drop(presence);
        assert_eq!(pending.len(), MAX_STRANGERS, "one without a link is pending again");
        assert_eq!(closed(), [MAX_STRANGERS / 2, MAX_STRANGERS / 2 + 1]);
        assert!(!known.kill.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn some_of_a_thousand_callers_at_once_get_the_time_for_their_handshakes() {
        let pending = Arc::new(PendingConnections::default());
        let all: Vec<_> = (0..1_000).map(|_| admit(&pending)).collect();
        assert!(all[..MAX_STRANGERS / 2].iter().all(|visitor| !visitor.kill.is_cancelled()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pending_connection_has_five_seconds_and_one_hello_at_a_time() {
        let pending = Arc::new(PendingConnections::default());
        let visitor = admit(&pending);
        assert_eq!(visitor.deadline(), Some(Instant::now() + HELLO_DEADLINE));
        assert!(visitor.may_say_hello() && !visitor.may_say_hello());
        tokio::time::advance(HELLO_DEADLINE).await;
        assert_eq!(visitor.deadline(), None);
        let presence = visitor.said_hello();
        assert!(visitor.deadline().is_some() && visitor.may_say_hello() && visitor.may_say_hello());
        presence.admitted();
        drop(presence);
        assert_eq!(visitor.deadline(), Some(Instant::now() + HELLO_DEADLINE));
        visitor.gone();
        assert_eq!(pending.len(), 0);
        let late = visitor.said_hello();
        drop(late);
        assert_eq!(pending.len(), 0, "what is gone does not come back");
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_hello_changes_neither_the_place_nor_the_time_of_a_connection() {
        let pending = Arc::new(PendingConnections::default());
        let _older: Vec<_> = (0..MAX_STRANGERS / 2).map(|_| admit(&pending)).collect();
        let refused = admit(&pending);
        let links = [refused.said_hello(), refused.said_hello()];
        assert!(pending.len() == MAX_STRANGERS / 2 + 1 && !refused.was_admitted());
        let _younger: Vec<_> = (1..MAX_STRANGERS / 2).map(|_| admit(&pending)).collect();
        tokio::time::advance(HELLO_DEADLINE / 2).await;
        drop(links);
        assert_eq!(refused.deadline(), Some(Instant::now() + HELLO_DEADLINE / 2), "from when it came");
        assert!(!refused.kill.is_cancelled());
        let peer = admit(&pending);
        assert!(refused.kill.is_cancelled() && pending.len() == MAX_STRANGERS, "it has kept its place");
        peer.said_hello().admitted();
        assert!(peer.was_admitted() && !peer.kill.is_cancelled());
    }
}
