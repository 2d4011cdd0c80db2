//! [`Latest`], a shared value that wakes its followers in the order in which they started waiting.
//!
//! Tokio's `watch` wakes its receivers in a random order that cannot be seeded, which would make simulations
//! unrepeatable.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Debug)]
struct FollowedValue<T> {
    value: Mutex<(u64, T)>,
    changed: Notify,
    /// Tasks that wait, or were woken and have not run since.
    waiting: AtomicUsize,
}

/// A task that waits, until it runs again or is dropped.
struct Waiter<'a>(&'a AtomicUsize);

impl<'a> Waiter<'a> {
    fn on(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::AcqRel);
        Self(count)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The sending side of a shared value that tasks can follow.
#[derive(Debug)]
pub struct Latest<T>(Arc<FollowedValue<T>>);

impl<T: Clone> Latest<T> {
    /// Creates a shared value with the initial `value`.
    pub fn new(value: T) -> Self {
        Self(Arc::new(FollowedValue {
            value: Mutex::new((0, value)),
            changed: Notify::new(),
            waiting: AtomicUsize::new(0),
        }))
    }

    /// Returns a clone of the current value.
    pub fn get(&self) -> T {
        self.0.value.lock().1.clone()
    }

    /// Returns `true` if a task is waiting for the next value, or has been woken and has not run yet.
    pub fn is_awaited(&self) -> bool {
        self.0.waiting.load(Ordering::Acquire) > 0
    }

    /// Changes the value in place and wakes all waiting tasks.
    pub fn modify(&self, change: impl FnOnce(&mut T)) {
        {
            let mut now = self.0.value.lock();
            now.0 += 1;
            change(&mut now.1);
        }
        self.0.changed.notify_waiters();
    }

    /// Replaces the value and wakes all waiting tasks.
    pub fn set(&self, value: T) {
        self.modify(|now| *now = value);
    }

    /// Returns a follower that waits for changes made after this call.
    pub fn follow(&self) -> Follower<T> {
        Follower { shared: self.0.clone(), seen: self.0.value.lock().0 }
    }
}

/// The receiving side of a [`Latest`], for use by one task.
///
/// [`changed`](Self::changed) no longer returns for an update that has been marked as seen. So mark the value only in the
/// code that acts on it, and before acting. Use [`peek`](Self::peek) everywhere else.
#[derive(Debug)]
pub struct Follower<T> {
    shared: Arc<FollowedValue<T>>,
    seen: u64,
}

impl<T: Clone> Follower<T> {
    /// Returns a clone of the current value, and leaves a pending update for [`changed`](Self::changed) to report.
    pub fn peek(&self) -> T {
        self.shared.value.lock().1.clone()
    }

    /// Marks the current value as seen.
    pub fn mark_seen(&mut self) {
        self.seen = self.shared.value.lock().0;
    }

    /// The same as [`get_and_mark_seen`](Self::get_and_mark_seen), whose name says that it is more than a read.
    pub fn get(&mut self) -> T {
        self.get_and_mark_seen()
    }

    /// Returns a clone of the current value and marks it as seen.
    pub fn get_and_mark_seen(&mut self) -> T {
        let now = self.shared.value.lock();
        self.seen = now.0;
        now.1.clone()
    }

    /// Waits until the value has been updated since it was last seen. Cancel-safe.
    pub async fn changed(&self) {
        loop {
            let mut changed = std::pin::pin!(self.shared.changed.notified());
            changed.as_mut().enable();
            if self.shared.value.lock().0 != self.seen {
                return;
            }
            let waiting = Waiter::on(&self.shared.waiting);
            changed.await;
            drop(waiting);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tasks::{Tasks, Threads};
    use futures::FutureExt;

    use super::*;

    #[test]
    fn an_update_stays_pending_until_it_is_marked_as_seen() {
        let latest = Latest::new(0);
        let mut follower = latest.follow();
        latest.set(1);
        assert_eq!(follower.peek(), 1);
        assert!(follower.changed().now_or_never().is_some());
        follower.mark_seen();
        assert!(follower.changed().now_or_never().is_none());
    }

    #[tokio::test(flavor = "current_thread")]
    async fn followers_see_the_last_value_once_and_wake_in_the_order_in_which_they_waited() {
        let latest = Latest::new(0);
        let woken = Arc::new(Mutex::new(Vec::new()));
        let tasks = Tasks::new(Threads::Inline);
        for number in 0..50 {
            let (mut follower, woken) = (latest.follow(), woken.clone());
            tasks.spawn("follow", async move {
                follower.changed().await;
                assert_eq!(follower.get_and_mark_seen(), 2);
                assert!(follower.changed().now_or_never().is_none());
                woken.lock().push(number);
            });
        }
        assert!(!latest.is_awaited());
        tokio::task::yield_now().await;
        assert!(latest.is_awaited());
        latest.set(1);
        latest.set(2);
        assert!(latest.is_awaited(), "they have yet to run");
        tasks.join().await;
        assert!(!latest.is_awaited());
        assert_eq!(*woken.lock(), (0..50).collect::<Vec<_>>());
        assert_eq!(tasks.panics(), Vec::<String>::new());
    }
}
