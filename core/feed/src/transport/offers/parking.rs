//! [`OfferedLinks`]: hands the links that one peer offers to the callers that want to dial it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::ACCEPTED;
use super::reversed::taken;
use crate::error::{LinkError, LinkErrorKind};
use crate::id::ClusterId;
use crate::latest::Latest;
use crate::transport::wire::{self, Frame, frame::Body};
use crate::transport::{Link, extend_timeout};

/// How long a caller waits while the peer offers no link at all.
const OFFER_WAIT: Duration = Duration::from_secs(5);

/// The offers of one peer. Only the newest is parked, because the line of an older one may be dead. Clones share their state.
#[derive(Clone)]
pub struct OfferedLinks {
    state: Arc<Mutex<Queue>>,
    changed: Arc<Latest<()>>,
    on_return: Arc<dyn Fn(&ClusterId) + Send + Sync>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The callers that are waiting, in the order in which they came.
    callers: VecDeque<oneshot::Sender<Link>>,
    /// The number of offers so far.
    offers: u64,
    /// Whether a caller has given up since the last offer.
    was_missed: bool,
    /// The message in the reply to each offer.
    message: Bytes,
    /// The newest offer, until it is read.
    heard: Option<HeardOffer>,
}

/// The details of its sender that an offer shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeardOffer {
    /// Its report. Release 0.6 sends none, and reads no message.
    pub report: Bytes,
    /// When the certificate that it has presented expires, in milliseconds since 1970.
    pub certificate_expires_ms: Option<u64>,
}

impl std::fmt::Debug for OfferedLinks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OfferedLinks").finish_non_exhaustive()
    }
}

impl OfferedLinks {
    /// `on_return` is called with the peer's name for its first offer after a caller has given up.
    pub fn new(on_return: impl Fn(&ClusterId) + Send + Sync + 'static) -> Self {
        Self { state: Arc::default(), changed: Arc::new(Latest::new(())), on_return: Arc::new(on_return) }
    }

    /// Sets the message for the peer. If that changes, its parked link ends, so that it calls again.
    pub fn set_message(&self, message: Bytes) {
        if std::mem::replace(&mut self.state.lock().message, message.clone()) != message {
            self.changed.set(());
        }
    }

    /// Returns the newest offer, unless an earlier call has.
    pub fn take_heard(&self) -> Option<HeardOffer> {
        self.state.lock().heard.take()
    }

    /// Accepts an offer of `peer`, and holds its link until a caller takes it, it ends, or a newer one replaces it. `is_permitted` is
    /// asked right before a caller gets the link, because the peer's settings may have changed.
    pub async fn park(
        &self,
        peer: &ClusterId,
        mut link: Link,
        report: Bytes,
        is_permitted: impl Fn(&Link) -> bool + Send,
    ) {
        link.receiver.admitted();
        let reads_message = !report.is_empty();
        let message = || if reads_message { self.state.lock().message.clone() } else { Bytes::new() };
        let expires_ms = link.receiver.identity().map(|identity| identity.expires_ms);
        let certificate_expires_ms = expires_ms.filter(|time| (1..u64::MAX).contains(time));
        self.state.lock().heard = Some(HeardOffer { report, certificate_expires_ms });
        let (capabilities, sent) = (vec![ACCEPTED.to_owned()], message());
        let welcome = wire::Welcome { capabilities, hub_message: sent.clone(), ..wire::Welcome::default() };
        if link.sender.send(Frame::new(0, Body::Welcome(welcome))).await.is_err() {
            return;
        }
        let (mut link, number, mut changes) = (taken(link), self.count_offer(peer), self.changed.follow());
        loop {
            changes.mark_seen();
            let is_replaced = self.state.lock().offers != number;
            if is_replaced || message() != sent || !is_permitted(&link) {
                return;
            }
            while let Some(caller) = self.next_caller() {
                match caller.send(link) {
                    Ok(()) => return,
                    Err(unwanted) => link = unwanted,
                }
            }
            tokio::select! { biased;
                // The peer sends nothing on a parked link, so anything but silence ends it.
                _ = link.receiver.receive() => return,
                () = changes.changed() => {}
            }
        }
    }

    fn next_caller(&self) -> Option<oneshot::Sender<Link>> {
        self.state.lock().callers.pop_front()
    }

    fn count_offer(&self, peer: &ClusterId) -> u64 {
        let mut state = self.state.lock();
        state.offers += 1;
        if std::mem::take(&mut state.was_missed) {
            (self.on_return)(peer);
        }
        self.changed.set(());
        state.offers
    }

    /// Returns a link to `peer`. The peer offers one after another, so a caller keeps waiting while those before it get theirs.
    ///
    /// # Errors
    /// Returns `Unreachable` if the peer offers no link for about five seconds.
    pub async fn take(&self, peer: &ClusterId, round_trip: Duration) -> Result<Link, LinkError> {
        let (caller, mut link) = oneshot::channel();
        let mut offers = {
            let mut state = self.state.lock();
            state.callers.retain(|caller| !caller.is_closed());
            state.callers.push_back(caller);
            state.offers
        };
        self.changed.set(());
        loop {
            if let Ok(Ok(link)) = timeout(extend_timeout(OFFER_WAIT, round_trip), &mut link).await {
                return Ok(link);
            }
            let mut state = self.state.lock();
            if std::mem::replace(&mut offers, state.offers) == state.offers {
                state.was_missed = true;
                let message = format!("waiting for {peer} to call, which needs dial = \"out\" for this site");
                return Err(LinkError::new(LinkErrorKind::Unreachable, message));
            }
        }
    }
}
