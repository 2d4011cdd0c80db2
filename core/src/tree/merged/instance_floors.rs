//! [`InstanceFloors`]: decides whether an increment may continue one of this site's totals or must begin a new instance.
//!
//! Continuing a total is safe only if this site knows all that has happened to it. Suppose that the total is 5 here, and
//! that an increment of 2 writes 7:
//!
//! - If this site is an older copy and had already written 9, then 7 replaces 9 and four increments are lost.
//! - If another site has removed the 5, sees from this site's dependencies that the removal has arrived, and reaps it,
//!   then the counter reads 7 instead of 2. Dependencies can be ahead of the state, because they pass over dead letters
//!   and cover a seed before it is merged.
//!
//! A new instance is always correct, and costs a few dozen bytes until the counter is deleted.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::id::Hlc;

/// The HLCs up to which instances must not be continued, for each reason.
#[derive(Debug)]
pub(in crate::tree) struct InstanceFloors {
    pub(in crate::tree) opened: Hlc,
    /// Applies until all peers have confirmed that this is the newest copy.
    unconfirmed: AtomicU64,
    confirming: Mutex<()>,
    /// Stays in force after the dead letter is settled, because it may have been dropped.
    parked: AtomicU64,
    /// Stays in force after the seed is merged, because the dependencies may still be ahead of the state. The rows of a
    /// seed can be newer than its position, and an earlier seed that failed can have been newer than this one.
    seeding: AtomicU64,
}

impl InstanceFloors {
    /// `opened` is the last reading of the clock before the tree was opened.
    pub(in crate::tree) fn new(opened: Hlc) -> Self {
        Self {
            opened,
            unconfirmed: AtomicU64::new(opened.get()),
            confirming: Mutex::default(),
            parked: AtomicU64::new(0),
            seeding: AtomicU64::new(0),
        }
    }

    /// Returns an HLC such that increments may continue only the instances that began after it.
    pub(in crate::tree) fn floor(&self) -> Hlc {
        let floors =
            [&self.unconfirmed, &self.parked, &self.seeding].map(|floor| floor.load(Ordering::SeqCst));
        Hlc::new(floors.into_iter().fold(0, u64::max))
    }

    /// Ends the instances that began up to `now`, because a seed may remove them.
    pub(in crate::tree) fn await_seed(&self, now: Hlc) {
        self.seeding.fetch_max(now.get(), Ordering::SeqCst);
    }

    /// Ends the instances that began up to `now`, because a dead letter may remove them.
    pub(in crate::tree) fn await_letter(&self, now: Hlc) {
        self.parked.fetch_max(now.get(), Ordering::SeqCst);
    }

    /// Allows or forbids continuing the instances from before the opening. `is_newest_copy` runs under a lock, so that
    /// the latest answer wins.
    pub(in crate::tree) fn confirm(&self, is_newest_copy: impl FnOnce() -> bool) {
        let _one = self.confirming.lock();
        let floor = if is_newest_copy() { Hlc::ZERO } else { self.opened };
        self.unconfirmed.store(floor.get(), Ordering::SeqCst);
    }
}
