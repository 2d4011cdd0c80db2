//! [`Lease`], which says whether the owner may answer reads from its own memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tidewire_core::error::Error;
use tokio::time::timeout;

use super::term::{Resignation, Term, unavailable};

/// The state of a lease. Times are steady milliseconds.
#[derive(Debug)]
pub(super) struct LeaseTimer {
    /// The part of the lease that the owner uses. The last fifth allows for clocks that run at different rates.
    usable: u64,
    /// The time at which the last successful swap was first sent.
    renewed_at: AtomicU64,
    revoked: AtomicBool,
}

impl LeaseTimer {
    pub(super) fn new(lease_ms: u64, sent_at: u64) -> Self {
        let usable = lease_ms - lease_ms.div_ceil(5);
        Self { usable, renewed_at: AtomicU64::new(sent_at), revoked: AtomicBool::new(false) }
    }

    pub(super) fn renew(&self, sent_at: u64) {
        self.renewed_at.store(sent_at, Ordering::Release);
    }

    pub(super) fn revoke(&self) {
        self.revoked.store(true, Ordering::SeqCst);
    }

    pub(super) fn age(&self, now: u64) -> Duration {
        Duration::from_millis(now.saturating_sub(self.renewed_at.load(Ordering::Acquire)))
    }

    fn is_valid(&self, now: u64) -> bool {
        now < self.renewed_at.load(Ordering::Acquire).saturating_add(self.usable)
            && !self.revoked.load(Ordering::SeqCst)
    }
}

/// The owner's right to answer reads. While it is valid, no other node has accepted a write. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Lease(Arc<Term>);

impl Lease {
    pub(super) fn new(term: Arc<Term>) -> Self {
        Self(term)
    }

    /// Returns `true` if the lease is valid now. Takes no lock.
    ///
    /// Call this after reading the data, because the process can be paused between the check and the read.
    pub fn is_valid(&self) -> bool {
        self.0.lease.is_valid(self.0.config.wall.steady_millis())
    }

    /// Waits until the lease is valid, for at most the length of one lease. Cancel-safe.
    ///
    /// # Errors
    /// Returns `Unavailable` if the lease is not renewed in that time, or if the node resigns.
    pub async fn wait(&self) -> Result<(), Error> {
        if self.is_valid() {
            return Ok(());
        }
        let term = &self.0;
        let renewed = term.wait_for(&term.swapped, || self.is_valid().then_some(()));
        timeout(term.config.lease(), renewed).await.unwrap_or_else(|_| Err(expired(term)))
    }

    /// Ends the ownership. See [`Owner::resign`](super::Owner::resign).
    pub fn resign(&self, cause: Error) {
        self.0.end(Resignation::failed(cause));
    }

    /// Waits until the ownership ends. Cancel-safe.
    pub async fn resigned(&self) -> Resignation {
        self.0.resigned().await
    }

    /// Returns how the ownership ended, or `None` if it has not.
    pub fn resignation(&self) -> Option<Resignation> {
        self.0.resignation()
    }
}

/// Returns the error for a request that needs a swap which the store does not complete.
pub(super) fn expired(term: &Term) -> Error {
    let age = term.lease.age(term.config.wall.steady_millis());
    let cause = term.swap_health.error().map_or_else(String::new, |error| format!(" ({error})"));
    unavailable(format!(
        "node {} has not been able to renew its lease in the store {} for {:.1} s{cause}; check the store",
        term.config.node.node,
        term.current().place.name(),
        age.as_secs_f64()
    ))
}
