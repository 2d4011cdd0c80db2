//! [`ProtocolConfig`], and the protocol's limits and intervals.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::WallClock;
use tidewire_core::limits::{Limits, MemoryBound};
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;

use super::descriptor::NodeInfo;
use crate::store::{Latency, NamedStore};

/// A slot is sent without lingering once it has this size. Only a single larger entry makes a slot exceed it.
pub(super) const SLOT_BYTES: usize = 4 * 1024 * 1024;
/// The number of slots that may be sent but unconfirmed. Several slots hide the latency of a bucket.
///
/// This is part of the format: a takeover concludes from slot `n + SLOTS_IN_FLIGHT` that slot `n` was confirmed.
pub(super) const SLOTS_IN_FLIGHT: usize = 4;
/// The total size of the entries between submission and application. It is four times what can be in flight.
pub(super) const JOURNAL_MEMORY_BYTES: usize = 64 * 1024 * 1024;
/// The largest entry. Its length must fit the 32 bits that a slot has for it.
pub(super) const MAX_ENTRY_BYTES: usize = 1024 * 1024 * 1024;
/// The most slots that a takeover reads concurrently from a bucket. In any store, it looks this far for a gap.
pub(super) const READ_AHEAD_SLOTS: usize = 64;
/// The number of slots that a takeover requests from a database at once. The store limits the bytes that it returns.
pub(super) const SLOTS_PER_QUERY: u64 = 256;
/// The most by which a claim raises the epoch. The step is random, because after a rollback of the store two owners
/// would otherwise get the same epoch and overwrite each other's slots.
pub(super) const MAX_EPOCH_STEP: u64 = 1 << 16;
/// The longest time between two polls of a standby. On S3, this costs about $2 a month.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The settings and the environment of one node.
#[derive(Clone)]
pub struct ProtocolConfig {
    /// The node, as the descriptor shows it while it is the owner.
    pub node: NodeInfo,
    /// The minimum time between two slots that are not full. `None` means 100 ms on a bucket and zero on a database.
    pub linger: Option<Duration>,
    /// The site's limits. The owner resigns if the store takes longer than `commit_deadline` to confirm a slot or a
    /// change of the descriptor.
    pub limits: Limits,
    /// All stores that the node has settings for. It needs them to follow a cluster that has moved.
    pub stores: Vec<NamedStore>,
    /// The machine's clock. Leases use only its steady time.
    pub wall: Arc<dyn WallClock>,
    /// The source of change ids.
    pub random: Random,
    /// The set in which an owner runs its two tasks. The owner resigns when the set is stopped.
    pub tasks: Tasks,
}

impl std::fmt::Debug for ProtocolConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProtocolConfig").field("node", &self.node).finish_non_exhaustive()
    }
}

impl ProtocolConfig {
    pub(super) fn deadline(&self) -> Duration {
        self.limits.commit_deadline()
    }

    pub(super) fn lease(&self) -> Duration {
        Duration::from_millis(self.node.lease_ms)
    }

    /// Returns the time between two renewals of the lease.
    pub(super) fn renewal_interval(&self, latency: Latency) -> Duration {
        (self.lease() / 4).max(swap_gap(latency))
    }

    pub(super) fn poll_interval(&self) -> Duration {
        (self.lease() / 4).clamp(Duration::from_millis(10), POLL_INTERVAL)
    }

    pub(super) fn pace_on(&self, latency: Latency) -> Pace {
        let (linger, is_serial) = match latency {
            Latency::Bucket => (Duration::from_millis(100), false),
            Latency::Database => (Duration::ZERO, true),
        };
        Pace { linger: self.linger.unwrap_or(linger), is_serial, deadline: self.deadline() }
    }
}

/// When a slot may be sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// The minimum time since the previous slot was sent, for a slot that is not full.
    pub(super) linger: Duration,
    /// Whether all earlier slots have to be stored first. This is group commit: a database spends most of its time on
    /// each transaction's fixed costs, so one large slot is faster than several small ones side by side.
    pub(super) is_serial: bool,
    /// The time within which a slot that was sent has to be confirmed.
    pub(super) deadline: Duration,
}

/// Returns how many slots to read concurrently from a bucket, so that full ones take at most an eighth of the memory limit.
/// Under a very small limit, it is still [`SLOTS_IN_FLIGHT`].
pub(super) fn concurrent_reads(memory: &MemoryBound) -> usize {
    match memory.most() {
        0 => READ_AHEAD_SLOTS,
        most => {
            (most / 8 / SLOT_BYTES as u64).clamp(SLOTS_IN_FLIGHT as u64, READ_AHEAD_SLOTS as u64) as usize
        }
    }
}

/// Returns the shortest lease that an owner can renew in time on a store of this class.
pub fn min_lease(latency: Latency) -> Duration {
    match latency {
        Latency::Bucket => Duration::from_secs(2),
        Latency::Database => Duration::from_millis(100),
    }
}

/// Returns the minimum time between two routine swaps. GCS throttles an object that is replaced more often.
pub(super) fn swap_gap(latency: Latency) -> Duration {
    match latency {
        Latency::Bucket => Duration::from_secs(1),
        Latency::Database => Duration::ZERO,
    }
}

/// Converts a duration to milliseconds, saturating.
pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
