//! [`RarelySet`], an optional value that every write checks and that is almost always absent.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

/// A shared `Option` that takes no lock to read while it is `None`. Even a read lock writes to memory, which makes the
/// cores of concurrent writers wait for each other.
#[derive(Debug)]
pub struct RarelySet<T> {
    is_set: AtomicBool,
    value: Mutex<Option<T>>,
}

impl<T: Clone> RarelySet<T> {
    /// Creates the shared value.
    pub fn new(value: Option<T>) -> Self {
        Self { is_set: AtomicBool::new(value.is_some()), value: Mutex::new(value) }
    }

    /// Returns a clone of the value.
    #[inline]
    pub fn get(&self) -> Option<T> {
        if self.is_set.load(Ordering::SeqCst) { self.value.lock().clone() } else { None }
    }

    /// Replaces the value. Any read that starts after this returns sees the new one.
    pub fn set(&self, value: Option<T>) {
        let mut current = self.value.lock();
        self.is_set.store(value.is_some(), Ordering::SeqCst);
        *current = value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_returns_the_last_value_and_needs_no_lock_without_one() {
        let shared = RarelySet::new(Some(1));
        assert_eq!(shared.get(), Some(1));
        shared.set(None);
        let locked = shared.value.lock();
        assert_eq!(shared.get(), None);
        drop(locked);
        shared.set(Some(2));
        assert_eq!(shared.get(), Some(2));
    }
}
