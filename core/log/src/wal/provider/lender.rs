//! [`ThreadLender`], which limits how many threads of the runtime may wait for the disk at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the threads of a runtime that are lent to commits. Clones share the count.
#[derive(Clone, Debug)]
pub(in crate::wal) struct ThreadLender {
    pub(in crate::wal) limit: usize,
    lent: Arc<AtomicUsize>,
}

impl ThreadLender {
    pub(in crate::wal) fn new(limit: usize) -> Self {
        Self { limit, lent: Arc::default() }
    }

    /// Lends the calling thread, unless the limit is reached.
    pub(in crate::wal) fn lend(&self) -> Option<LentThread> {
        let thread = LentThread(self.lent.clone());
        (self.lent.fetch_add(1, Ordering::AcqRel) < self.limit).then_some(thread)
    }
}

/// The permission to block one thread of the runtime, until it is dropped.
#[derive(Debug)]
pub struct LentThread(Arc<AtomicUsize>);

impl Drop for LentThread {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
