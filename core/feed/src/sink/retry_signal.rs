//! [`RetrySignal`]: when one consumer reaches its destination again, all others that wait to retry do so at once.
//!
//! After a network cut each consumer would retry on its own backoff, up to half a minute apart. Peers that are
//! connected already would then wait for writes that only come through the others. So the first consumer that connects
//! signals the rest, which ends their waits, and attempts that hang. That costs each of them one more attempt, a few times
//! a second at most.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::latest::{Follower, Latest};

/// After one signal, others are ignored for this long.
const OLD_AFTER: Duration = Duration::from_millis(200);

/// Tells the consumers of a cluster that one of them got through. Clones are the same.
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

    /// Follows the signals from now on.
    pub fn follow(&self) -> Follower<Option<Instant>> {
        self.0.follow()
    }
}
