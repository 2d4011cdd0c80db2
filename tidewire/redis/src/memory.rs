//! [`MemoryBudget`]: the limit on the buffers of all connections together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The size up to which a buffer is not counted. Small commands therefore never touch the shared counter, and keep
/// working while large ones have used up the budget.
pub(crate) const FREE_BYTES: usize = 20 * 1024;

/// The bytes that large buffers may use in total.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    limit: usize,
    used: AtomicUsize,
}

impl MemoryBudget {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, used: AtomicUsize::new(0) })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns an empty share for one buffer.
    pub(crate) fn share(self: &Arc<Self>) -> MemoryShare {
        MemoryShare { budget: self.clone(), counted: 0 }
    }
}

/// The part of the budget that one buffer uses. It is released on drop.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    budget: Arc<MemoryBudget>,
    counted: usize,
}

impl MemoryShare {
    /// Sets the size of the buffer. Returns `false`, and changes nothing, if the budget does not allow the growth.
    pub(crate) fn try_resize(&mut self, bytes: usize) -> bool {
        self.resize_within(bytes, self.budget.limit)
    }

    /// Sets the size of a buffer that exists already, even if that exceeds the budget.
    pub(crate) fn resize(&mut self, bytes: usize) {
        self.resize_within(bytes, usize::MAX);
    }

    /// Whether the buffer is large enough to count towards the budget.
    pub(crate) fn is_counted(&self) -> bool {
        self.counted > 0
    }

    fn resize_within(&mut self, bytes: usize, limit: usize) -> bool {
        let (counted, used) = (bytes.saturating_sub(FREE_BYTES), &self.budget.used);
        if counted > self.counted {
            let grow = |used: usize| used.checked_add(counted - self.counted).filter(|total| *total <= limit);
            if used.try_update(Ordering::Relaxed, Ordering::Relaxed, grow).is_err() {
                return false;
            }
        } else if counted < self.counted {
            used.fetch_sub(self.counted - counted, Ordering::Relaxed);
        }
        self.counted = counted;
        true
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.resize(0);
    }
}
