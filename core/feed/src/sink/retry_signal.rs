//! [`RetrySignal`]: when one consumer reaches its destination again, all waiting consumers retry immediately.
//!
//! After a network outage, each consumer would otherwise retry on its own backoff, up to half a minute apart. Peers
//! that are already connected would then wait for writes that only the other links carry. The first consumer that
//! connects therefore signals the rest, which ends their waits and any hanging attempts. Each signal costs a consumer
//! one extra attempt, at most a few times per second.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::latest::{Follower, Latest};

/// After one signal, others are ignored for this long.
const OLD_AFTER: Duration = Duration::from_millis(200);

/// Tells the consumers of a site that one of them has reached its destination. Clones share the same signal.
#[derive(Clone, Debug)]
pub struct RetrySignal(Arc<Latest<Option<Instant>>>);

impl Default for RetrySignal {
    fn default() -> Self {
        Self(Arc::new(Latest::new(None)))
    }
}

impl RetrySignal {
    /// Signals that a destination was reached.
    pub fn tell(&self) {
        let now = Instant::now();
        if self.0.get().is_none_or(|last| now.duration_since(last) >= OLD_AFTER) {
            self.0.set(Some(now));
        }
    }

    /// Subscribes to future signals.
    pub fn follow(&self) -> Follower<Option<Instant>> {
        self.0.follow()
    }
}
