//! [`Budget`]: limits the bytes buffered in one tree's applier, across all of its links.
//!
//! A page needs a permit to enter the inbox. The permit is released when the page's groups are durable or dropped. A
//! session with no buffered bytes may always send one page of any size, because records from other sessions may depend
//! on it.
//!
//! Bytes are counted per session, because a session delivers records after their dependencies: a waiting record never
//! depends on a later record of the same session. This is not true per origin, since several links may carry the same
//! origin. Nor is it true per peer, since the peer's next session may carry the origin that its previous session's
//! records are waiting for.
//!
//! A new session starts by resending the buffered pages. Duplicates take no space, so reconnecting adds little. If a
//! peer ignores its credit, its pages are no longer accepted once it alone has buffered more than the limit plus one
//! page of the maximum size. Memory use is therefore bounded by the limit plus two such pages per peer.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::id::{OriginTag, SessionNumber};
use tidewire_core::small_map::SmallMap;
use tokio::sync::Notify;

/// The minimum credit of a session that has no buffered bytes.
const FLOOR_BYTES: u64 = 1024 * 1024;

/// A peer, and one of its sessions.
pub(crate) type Account = (OriginTag, SessionNumber);

#[derive(Debug, Default)]
struct Used {
    total: u64,
    by: SmallMap<Account, u64>,
}

impl Used {
    fn of_peer(&self, peer: OriginTag) -> u64 {
        let sessions = (peer, SessionNumber::ZERO)..=(peer, SessionNumber::new(u64::MAX));
        self.by.range(sessions).map(|(_, bytes)| bytes).sum()
    }
}

#[derive(Debug)]
struct BudgetPool {
    bound: u64,
    largest_page: u64,
    used: Mutex<Used>,
    freed: Notify,
}

/// The limit on buffered bytes. Cheap to clone; clones share the limit.
#[derive(Clone, Debug)]
pub(crate) struct Budget(Arc<BudgetPool>);

impl Budget {
    pub(crate) fn new(bound: u64, largest_page: u64) -> Self {
        Self(Arc::new(BudgetPool { bound, largest_page, used: Mutex::default(), freed: Notify::new() }))
    }

    /// Whether a session may send a page beyond the bound.
    fn may_exceed(&self, used: &Used, account: Account) -> bool {
        used.by.get(&account).is_none_or(|own| *own == 0)
            && used.of_peer(account.0) <= self.0.bound.saturating_add(self.0.largest_page)
    }

    /// Reserves `bytes`, or returns `None` if the budget is exhausted.
    pub(crate) fn try_take(&self, account: Account, bytes: u64) -> Option<Permit> {
        let mut used = self.0.used.lock();
        if used.total.saturating_add(bytes) > self.0.bound && !self.may_exceed(&used, account) {
            return None;
        }
        used.total += bytes;
        *used.by.entry(account).or_default() += bytes;
        Some(Permit { budget: self.clone(), account, bytes })
    }

    /// Reserves `bytes`, waiting until they are available. Cancel-safe.
    pub(crate) async fn take(&self, account: Account, bytes: u64) -> Permit {
        loop {
            let mut freed = std::pin::pin!(self.0.freed.notified());
            freed.as_mut().enable();
            if let Some(permit) = self.try_take(account, bytes) {
                return permit;
            }
            freed.await;
        }
    }

    /// Returns the number of unacknowledged bytes that a session may have in flight.
    pub(crate) fn credit(&self, account: Account) -> u64 {
        let used = self.0.used.lock();
        let free = self.0.bound.saturating_sub(used.total);
        if self.may_exceed(&used, account) { free.max(FLOOR_BYTES.min(self.0.bound)) } else { free }
    }

    /// Returns the number of buffered bytes and the limit.
    pub(crate) fn total(&self) -> (u64, u64) {
        (self.0.used.lock().total, self.0.bound)
    }

    /// Returns the number of buffered bytes received from `peer`.
    pub(crate) fn used(&self, peer: OriginTag) -> u64 {
        self.0.used.lock().of_peer(peer)
    }
}

/// A reservation of bytes. Dropping it releases them.
#[derive(Debug)]
pub(crate) struct Permit {
    budget: Budget,
    account: Account,
    bytes: u64,
}

impl Permit {
    /// Splits off a permit for up to `bytes` of this one.
    pub(crate) fn split(&mut self, bytes: u64) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Self { budget: self.budget.clone(), account: self.account, bytes }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        {
            let mut used = self.budget.0.used.lock();
            used.total -= self.bytes;
            let own = used.by.entry(self.account).or_default();
            *own -= self.bytes;
            if *own == 0 {
                used.by.remove(&self.account);
            }
        }
        self.budget.0.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Account = (OriginTag::new(1), SessionNumber::new(1));
    const B: Account = (OriginTag::new(2), SessionNumber::new(2));

    #[test]
    fn f16_a_peer_of_which_nothing_waits_gets_in_at_the_bound() {
        let budget = Budget::new(100, 80);
        let mut held = budget.try_take(A, 100).unwrap();
        assert_eq!(budget.credit(A), 0);
        assert!(budget.try_take(A, 1).is_none());
        assert_eq!(budget.credit(B), 100);
        let other = budget.try_take(B, 80).unwrap();
        assert!(budget.try_take(B, 1).is_none());
        drop(held.split(90));
        assert_eq!((budget.credit(A), budget.used(A.0)), (10, 10));
        drop((held, other));
        assert_eq!((budget.credit(A), budget.credit(B)), (100, 100));
    }

    #[test]
    fn new_sessions_get_in_at_the_bound_but_not_without_end() {
        let (budget, session) = (Budget::new(100, 80), |number| (A.0, SessionNumber::new(number)));
        let _first = budget.try_take(A, 100).unwrap();
        assert_eq!((budget.credit(A), budget.credit(session(3))), (0, 100));
        let later: Vec<_> = (3..50).filter_map(|number| budget.try_take(session(number), 50)).collect();
        assert_eq!((later.len(), budget.used(A.0), budget.credit(session(50))), (2, 200, 0));
        assert!(budget.try_take(B, 80).is_some(), "other peers are not held up");
    }

    #[tokio::test]
    async fn a_waiting_page_gets_in_when_room_is_given_back() {
        let budget = Budget::new(10, 10);
        let first = budget.take(A, 10).await;
        let mut second = std::pin::pin!(budget.take(A, 5));
        assert!(futures::poll!(second.as_mut()).is_pending());
        drop(first);
        assert!(futures::poll!(second.as_mut()).is_ready());
    }
}
