//! [`StorageOutcome`], which decides once whether an append or a repair became durable or was abandoned.
//!
//! A writer abandons a request after its deadline, and a provider reports that the group is durable. If both happen at
//! once, exactly one wins, and both sides see the same result. The outcome also serves as a cancellation signal. A
//! provider may watch it to stop early, and otherwise learns of the cancellation when it reports the group as durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use tokio::sync::Notify;

const OPEN: u8 = 0;
const LANDED: u8 = 1;
const GIVEN_UP: u8 = 2;

#[derive(Debug, Default)]
struct Decision {
    state: AtomicU8,
    absent: AtomicBool,
    told: Notify,
}

/// The outcome of one append or one repair, shared by all clones.
#[derive(Clone, Debug, Default)]
pub struct StorageOutcome(Arc<Decision>);

impl StorageOutcome {
    /// Marks the request as durable. Returns `false` if it was already abandoned, in which case it must stay invisible.
    pub fn land(&self) -> bool {
        self.decide(LANDED)
    }

    /// Abandons the request, so that it never becomes visible. Returns `false` if it was already marked as durable.
    pub fn give_up(&self) -> bool {
        let given_up = self.decide(GIVEN_UP);
        if given_up {
            self.0.told.notify_waiters();
        }
        given_up
    }

    /// Returns `true` if the request was abandoned.
    pub fn is_given_up(&self) -> bool {
        self.0.state.load(Ordering::Acquire) == GIVEN_UP
    }

    /// Records that no disk holds the complete group, so a restart cannot find it. Call this before completing the
    /// request.
    pub fn mark_absent(&self) {
        self.0.absent.store(true, Ordering::Release);
    }

    /// Returns `true` if [`mark_absent`](Self::mark_absent) was called.
    pub fn is_absent(&self) -> bool {
        self.0.absent.load(Ordering::Acquire)
    }

    /// Waits until the request is abandoned, which may never happen. Cancel-safe.
    pub async fn given_up(&self) {
        loop {
            let told = self.0.told.notified();
            tokio::pin!(told);
            told.as_mut().enable();
            if self.is_given_up() {
                return;
            }
            told.await;
        }
    }

    fn decide(&self, wanted: u8) -> bool {
        match self.0.state.compare_exchange(OPEN, wanted, Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) => true,
            Err(decided) => decided == wanted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_decision_stands_and_saying_it_again_is_harmless() {
        let (landed, given_up) = (StorageOutcome::default(), StorageOutcome::default());
        assert!(landed.land() && landed.land() && !landed.give_up() && !landed.is_given_up());
        assert!(given_up.give_up() && given_up.give_up() && !given_up.land() && given_up.is_given_up());
    }

    #[tokio::test]
    async fn whoever_watches_is_told_before_and_after_the_moment() {
        let outcome = StorageOutcome::default();
        let watched = outcome.clone();
        tokio::join!(watched.given_up(), async { assert!(outcome.give_up()) });
        watched.given_up().await;
    }
}
