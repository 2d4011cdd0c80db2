//! [`Port`]: a handle that lets other tasks end a running session.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidewire_core::id::{ClusterId, Incarnation, OriginTag, SessionNumber};
use tidewire_core::transport::extend_timeout;
use tokio::sync::watch;

use crate::admission::budget::Account;
use crate::protocol::refusal::Refusal;

/// How a session ends from this side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Cleanly, with a reason.
    Goodbye(&'static str),
    /// Something was refused.
    Refused(Refusal),
}

/// The handle of a session.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) number: SessionNumber,
    pub(crate) peer: ClusterId,
    origins: OnceLock<BTreeMap<OriginTag, (ClusterId, Incarnation)>>,
    /// Which epoch of the tree the session belongs to.
    epoch: AtomicU64,
    round_trip: OnceLock<Duration>,
    ending: watch::Sender<Option<Ending>>,
}

impl Port {
    pub(crate) fn new(number: SessionNumber, peer: ClusterId) -> Self {
        Self {
            number,
            peer,
            origins: OnceLock::new(),
            epoch: AtomicU64::new(0),
            round_trip: OnceLock::new(),
            ending: watch::Sender::new(None),
        }
    }

    /// Returns the budget account for the session's buffered bytes.
    pub(crate) fn account(&self) -> Account {
        (self.peer.tag(), self.number)
    }

    /// Sets the origins that the link carries.
    pub(crate) fn carry(&self, origins: BTreeMap<OriginTag, (ClusterId, Incarnation)>) {
        // Only the first call has an effect. A new session gets a new port.
        let _first = self.origins.set(origins);
    }

    /// Sets the round trip of the session's link.
    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip.get_or_init(|| round_trip);
    }

    /// Returns the round trip of the session's link.
    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip.get().copied().unwrap_or_default()
    }

    /// Returns `timeout`, extended for that round trip.
    pub(crate) fn extended(&self, timeout: Duration) -> Duration {
        extend_timeout(timeout, self.round_trip())
    }

    /// Sets the epoch of the tree in which the session was admitted.
    pub(crate) fn stands_behind(&self, epoch: u64) {
        self.epoch.store(epoch, Ordering::Relaxed);
    }

    /// Whether the session belongs to this epoch of the tree. A new epoch drops the waiting groups and may change the
    /// keys that peers filter for, so the run of an older session has a gap.
    pub(crate) fn is_of(&self, epoch: u64) -> bool {
        self.epoch.load(Ordering::Relaxed) == epoch
    }

    /// The origins that the link carries, by tag; none until they are known.
    pub(crate) fn origins(&self) -> impl Iterator<Item = OriginTag> + '_ {
        self.origins.get().into_iter().flatten().map(|(origin, _)| *origin)
    }

    /// Whether the link carries an origin's records.
    pub(crate) fn carries(&self, origin: OriginTag) -> bool {
        self.origins.get().is_some_and(|origins| origins.contains_key(&origin))
    }

    /// Ends the session. Only the first reason is kept. The session's messages that are still in the inbox are ignored.
    pub(crate) fn end(&self, ending: Ending) {
        self.ending.send_if_modified(|now| {
            let first = now.is_none();
            if first {
                *now = Some(ending);
            }
            first
        });
    }

    /// Whether it has ended from this side.
    pub(crate) fn has_ended(&self) -> bool {
        self.ending.borrow().is_some()
    }

    /// Waits until it is ended from this side. Cancel-safe.
    pub(crate) async fn ended(&self) -> Ending {
        let mut ending = self.ending.subscribe();
        let ended = ending.wait_for(Option::is_some).await.map(|ending| ending.clone());
        ended.ok().flatten().expect("the sender lives as long as the port, and the value was waited for")
    }
}
