//! [`MergeContext`]: the settings and flags that transactions depend on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;

use super::home_gate::HomeGate;
use super::instance_floors::InstanceFloors;
use super::key_watch::KeyWatchers;
use super::seed_status::SeedStatus;
use crate::contract::TreeIdentity;
use crate::id::{Hlc, OriginTag};
use crate::limits::{DiskSpace, Limits, MemoryBound};
use crate::metrics::series::Counter;

/// The size limit of a transaction's records, as a multiple of a batch.
const WRITE_FACTOR: usize = 6;
/// The most that this factor allows. Peers refuse a page of more than 32 MiB.
const MAX_WRITE_BYTES: usize = 24 * 1024 * 1024;

/// The parts of a tree that its transactions need in addition to the state.
pub(in crate::tree) struct MergeContext {
    pub(super) identity: TreeIdentity,
    pub(super) origin: OriginTag,
    pub(super) max_record_bytes: usize,
    pub(super) max_batch_bytes: usize,
    pub(super) max_write_bytes: usize,
    pub(super) memory: Arc<MemoryBound>,
    pub(in crate::tree) disk: Arc<DiskSpace>,
    pub(super) seeds: Arc<SeedStatus>,
    pub(in crate::tree) home: HomeGate,
    /// The number of random numbers that read-only views have drawn.
    pub(super) draws: AtomicU64,
    /// Counts the values that transactions and views have read from disk while writers had to wait.
    pub(super) blocking_reads: Counter,
    /// Whether the site has declared peers for the tree. A tree without any does not turn on the feature `deadlines`.
    pub(super) has_peers: AtomicBool,
    pub(in crate::tree) watchers: KeyWatchers,
    pub(in crate::tree) instances: InstanceFloors,
    /// The time at which the tree was opened, or a site was last sealed.
    pub(in crate::tree) last_seal: Mutex<Hlc>,
    /// A key whose deadline was written in a form that does not merge. The next applied group turns it into a note.
    /// Locked after the state.
    pub(in crate::tree) unmerged_deadline: Mutex<Option<Vec<u8>>>,
}

impl MergeContext {
    pub(in crate::tree) fn new(
        identity: TreeIdentity,
        limits: &Limits,
        seeds: Arc<SeedStatus>,
        opened: Hlc,
        blocking_reads: Counter,
    ) -> Self {
        let max_batch_bytes = limits.pending_bytes.max(limits.max_record_bytes);
        Self {
            origin: identity.origin(),
            home: HomeGate::new(identity.tree.clone()),
            identity,
            max_record_bytes: limits.max_record_bytes,
            max_batch_bytes,
            max_write_bytes: max_batch_bytes.saturating_mul(WRITE_FACTOR).min(MAX_WRITE_BYTES),
            memory: limits.memory.clone(),
            disk: limits.disk.clone(),
            seeds,
            blocking_reads,
            draws: AtomicU64::new(0),
            has_peers: AtomicBool::new(false),
            watchers: KeyWatchers::default(),
            instances: InstanceFloors::new(opened),
            last_seal: Mutex::new(opened),
            unmerged_deadline: Mutex::default(),
        }
    }
}
