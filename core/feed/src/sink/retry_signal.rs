//! [`RetrySignal`]: when one consumer reaches its destination again, all waiting consumers retry immediately.
//!
//! After a network outage, each consumer would otherwise retry on its own backoff, up to half a minute apart. Peers
//! that are already connected would then wait for writes that only the other links carry. The first consumer that
//! connects therefore signals the rest, which ends their waits and any hanging attempts. Each signal costs a consumer
//! one extra attempt, at most a few times per second.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::id::ClusterId;
use crate::latest::{Follower, Latest};

/// After one signal, others are ignored for this long.
const OLD_AFTER: Duration = Duration::from_millis(200);

/// Tells the consumers of a site that one of them has reached its destination. Clones share the same signal.
#[derive(Clone, Debug)]
pub struct RetrySignal {
    reached_at: Arc<Latest<Option<Instant>>>,
    reached_peer: Arc<Latest<Option<ClusterId>>>,
}

impl Default for RetrySignal {
    fn default() -> Self {
        Self { reached_at: Arc::new(Latest::new(None)), reached_peer: Arc::new(Latest::new(None)) }
    }
}

impl RetrySignal {
    /// Signals that a destination was reached.
    pub fn tell(&self) {
        self.signal(None);
    }

    /// Signals that a link with `peer` has opened.
    pub fn tell_of(&self, peer: &ClusterId) {
        self.signal(Some(peer.clone()));
    }

    fn signal(&self, peer: Option<ClusterId>) {
        let now = Instant::now();
        if self.reached_at.get().is_none_or(|last| now.duration_since(last) >= OLD_AFTER) {
            self.reached_peer.set(peer);
            self.reached_at.set(Some(now));
        }
    }

    /// Waits until a destination other than `peer` is reached after this call.
    ///
    /// The links of many trees to one peer open one after another, so one of them says nothing about a slower one.
    pub fn other_than(&self, peer: ClusterId) -> impl Future<Output = ()> + use<> {
        let mut reached = self.reached_peer.follow();
        async move {
            loop {
                reached.changed().await;
                if reached.get_and_mark_seen().is_none_or(|reached| reached != peer) {
                    return;
                }
            }
        }
    }

    /// Subscribes to future signals.
    pub fn follow(&self) -> Follower<Option<Instant>> {
        self.reached_at.follow()
    }
}
