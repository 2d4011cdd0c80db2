//! The clock's ceiling, which the owner keeps in the descriptor.
//!
//! The clock asks for a new ceiling about once a second, and a swap on a bucket is slow. Each renewal of the lease
//! therefore stores a ceiling that covers the requests expected before the next one, and those return immediately.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::clock::CeilingStore;
use tidewire_core::error::{Error, MetaError, MetaErrorKind};
use tidewire_core::id::Hlc;
use tokio::time::timeout;

use super::lease::expired;
use super::swapper::Change;
use super::term::Term;

/// How far ahead of the wall clock the clock's requests are, in milliseconds. A wrong value only causes extra swaps.
const REQUEST_LEAD: u64 = 2_000;
/// How far the wall clock may be ahead of the time that the last request implies, in milliseconds.
const WALL_TOLERANCE: u64 = 5_000;
/// The lead of a peer's clock that the ceiling allows for, in milliseconds. It is the default of the accepted skew.
const PEER_LEAD: u64 = 30_000;

/// Decides which ceiling to store. Ceilings are raw clock readings, and times are milliseconds.
#[derive(Debug)]
pub(super) struct CeilingPlan {
    /// The clock's last request, and the steady time at which it was made.
    requested: u64,
    requested_at: u64,
    /// The last request that was granted. The clock issues no reading above it.
    granted: u64,
    /// Set when the owner stops serving. Nothing is granted after that.
    frozen: bool,
}

impl CeilingPlan {
    pub(super) fn new(stored: u64, steady: u64) -> Self {
        Self { requested: stored, requested_at: steady, granted: stored, frozen: false }
    }

    pub(super) fn requested(&self) -> u64 {
        self.requested
    }

    pub(super) fn freeze(&mut self) {
        self.frozen = true;
    }

    /// Returns the ceiling for a swap, which should last for `headroom`.
    pub(super) fn next(&self, wall: u64, steady: u64, headroom: u64) -> u64 {
        // The clock of a new site has issued nothing. Any ceiling would look like a last write in 1970 to the next owner.
        if self.requested == 0 {
            return 0;
        }
        let requested = Hlc::new(self.requested).millis();
        let implied = requested.saturating_add(steady.saturating_sub(self.requested_at));
        // The clock has checked its last request against peers, but nothing has checked the wall clock. If that jumps
        // ahead by a year, a ceiling that followed it would put the next owner's writes a year into the future.
        let by_wall = wall.saturating_add(REQUEST_LEAD).min(implied.saturating_add(WALL_TOLERANCE));
        // A clock that is slightly ahead follows a peer with a faster clock, and keeps advancing. One that is far ahead
        // stands still until the wall clock catches up.
        let by_peers = implied.min(wall.saturating_add(PEER_LEAD));
        let expected = requested.max(by_wall).max(by_peers);
        Hlc::from_millis(expected.saturating_add(headroom)).get().max(self.requested)
    }

    /// Returns the ceiling for a release. It drops the unused headroom, so that repeated handovers do not push the
    /// clock ahead. A ceiling below the wall clock would gain nothing.
    pub(super) fn last(&self, stored: u64, wall: u64) -> u64 {
        self.granted.max(Hlc::from_millis(wall).get().min(stored))
    }

    /// Grants `ceiling` if the descriptor's ceiling `stored` covers it.
    fn grant(&mut self, ceiling: u64, stored: u64) -> bool {
        let is_granted = !self.frozen && ceiling <= stored;
        if is_granted {
            // Only a clock that closes asks for less than before, and it issues no further readings.
            self.granted = ceiling;
        }
        is_granted
    }
}

/// The [`CeilingStore`] of an owner. It serves one clock at a time.
pub(super) struct DescriptorCeiling(pub(super) Arc<Term>);

#[async_trait]
impl CeilingStore for DescriptorCeiling {
    async fn load(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::new(self.0.ceiling.lock().granted))
    }

    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError> {
        let term = &self.0;
        let steady = term.config.wall.steady_millis();
        {
            let mut plan = term.ceiling.lock();
            (plan.requested, plan.requested_at) = (ceiling.get(), steady);
        }
        let granted = term.wait_for(&term.swapped, || {
            let stored = term.current().descriptor.ceiling;
            let is_granted = term.ceiling.lock().grant(ceiling.get(), stored);
            if !is_granted {
                term.wake_swapper.notify_one();
            }
            is_granted.then_some(())
        });
        // Writers call this one after another. The limit counts from the last renewal, so that during an outage they do
        // not each wait in turn.
        let limit = (2 * term.config.lease()).saturating_sub(term.lease.age(steady));
        let outcome = timeout(limit, granted).await.unwrap_or_else(|_| Err(expired(term)));
        outcome.map_err(|error| meta_error(term, &error))
    }

    async fn load_accepted(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::new(self.0.current().descriptor.accepted))
    }

    async fn store_accepted(&self, accepted: Hlc) -> Result<(), MetaError> {
        let outcome = self.0.change(Change::Accept(accepted.get())).await;
        outcome.map(drop).map_err(|error| meta_error(&self.0, &error))
    }
}

fn meta_error(term: &Term, error: &Error) -> MetaError {
    let kind = if term.resignation().is_some() { MetaErrorKind::Closed } else { MetaErrorKind::Io };
    MetaError::new(kind, error.to_string())
}
