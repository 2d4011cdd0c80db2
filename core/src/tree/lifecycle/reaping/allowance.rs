//! [`MemoryAllowance`]: lets a full site apply the writes of its peers, so that it can free its expired values.
//!
//! An expired value stays until the writes of all members have been applied up to its deadline. A site that refused
//! those writes because it is full would wait forever. The memory that reaping will free therefore does not count against
//! the limit for them, up to the ceiling of the [`MemoryBound`](crate::limits::MemoryBound).
//!
//! A peer's backlog may be larger than the allowance. The expired values in it count towards the allowance of the next
//! pass, so the site continues until its other data reaches the limit, or the total reaches the ceiling.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::pass::SLICES_PER_STEP;
use crate::error::Error;
use crate::latest::{Follower, Latest};
use crate::tree::Tree;

/// The memory that a tree may use above the limit for the writes of its peers.
#[derive(Debug)]
pub(super) struct MemoryAllowance {
    /// Whether values from a peer have found memory full since the last pass.
    is_wanted: AtomicBool,
    bytes: AtomicU64,
    /// Changes whenever values or a seed from a peer find memory full.
    shortages: Latest<()>,
}

impl Default for MemoryAllowance {
    fn default() -> Self {
        Self { is_wanted: AtomicBool::new(false), bytes: AtomicU64::new(0), shortages: Latest::new(()) }
    }
}

impl Tree {
    /// Returns a follower that wakes when values or a seed from a peer find memory full.
    pub(crate) fn memory_shortages(&self) -> Follower<()> {
        self.0.reaper.allowance.shortages.follow()
    }

    /// Wakes the collector, which may be able to free memory or to raise the allowance.
    pub(in crate::tree) fn note_memory_shortage(&self) {
        self.0.reaper.allowance.shortages.set(());
    }

    /// Returns the bytes by which writes and seeds from peers may exceed the memory limit.
    pub(in crate::tree) fn memory_allowance(&self) -> u64 {
        self.0.reaper.allowance.bytes.load(Ordering::Relaxed)
    }

    /// Returns whether `bytes` of values from a peer may be applied although memory is full.
    pub(in crate::tree) fn admits_above_limit(&self, bytes: u64) -> bool {
        self.0.reaper.allowance.is_wanted.store(true, Ordering::Relaxed);
        self.note_memory_shortage();
        let allowance = self.memory_allowance();
        allowance > 0 && bytes <= self.0.limits.memory.room_with(allowance)
    }

    /// Returns whether writes or a seed from a peer depend on the allowance that the next pass computes.
    pub(crate) fn wants_memory_allowance(&self) -> bool {
        let is_refused = self.0.reaper.allowance.is_wanted.load(Ordering::Relaxed);
        // Other trees keep the strict limit that their operators have planned for.
        let may_exceed = self.has_merge_feature() || self.0.limits.memory.covers_plain_trees();
        may_exceed && (is_refused || self.seeds().seed_memory_shortage().is_some())
    }

    /// Sets the allowance to the memory of what a pass had to leave behind. Scans the entries only if it is wanted.
    pub(super) async fn renew_memory_allowance(&self, expired_by: u64) -> Result<(), Error> {
        let allowance = &self.0.reaper.allowance;
        let is_wanted = self.wants_memory_allowance();
        allowance.is_wanted.store(false, Ordering::Relaxed);
        let may_find = is_wanted && {
            let state = self.0.applied.read();
            state.has_merged_values()
                || state.expires_between(0, expired_by)
                || state.graves(self.0.clock.wall_millis()).tombstones > 0
        };
        let (mut from, mut total) = (may_find.then_some(0), 0);
        while from.is_some() {
            let (applied, most) = (self.0.applied.clone(), self.0.limits.reap_slots);
            let step = self.0.tasks.blocking(move || {
                let (mut next, mut sum) = (from, total);
                for _ in 0..SLICES_PER_STEP {
                    let Some(at) = next else { break };
                    let (after, bytes) = applied.read().reclaimable_bytes(at, most, expired_by);
                    (next, sum) = (after, sum + bytes);
                }
                (next, sum)
            });
            (from, total) = step.await?;
            tokio::task::yield_now().await;
        }
        allowance.bytes.store(total, Ordering::Relaxed);
        Ok(())
    }
}
