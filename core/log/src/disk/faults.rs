//! [`DiskFaults`]: the faults that a [`FaultyDisk`](super::FaultyDisk) injects.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::io::Errno;

use crate::random::Random;
use crate::small_map::SmallMap;

/// The operations that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskOperation {
    /// Opening a file, and locking one.
    Open,
    /// Reading a file, and listing a directory.
    Read,
    /// Writing and resizing. A failing write stores part of its data first.
    Write,
    /// Syncing a file.
    Sync,
    /// Syncing a directory.
    SyncDir,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
}

/// A handle that controls the faults of a disk while it is in use.
///
/// Nothing fails until a fault is configured. Clones share their state, and can be passed to the disk of a restarted
/// process.
#[derive(Clone)]
pub struct DiskFaults(Arc<(Mutex<DiskPlan>, Condvar)>);

type Meanwhile = Box<dyn FnOnce() + Send>;

struct DiskPlan {
    random: Random,
    counts: SmallMap<DiskOperation, u64>,
    scripted: BTreeSet<(DiskOperation, u64)>,
    meanwhile: SmallMap<(DiskOperation, u64), Meanwhile>,
    always: BTreeSet<DiskOperation>,
    chances: SmallMap<DiskOperation, f64>,
    full: bool,
    hung: bool,
}

impl DiskFaults {
    /// Creates a handle with no faults. The seed determines random faults, and how much data a failing write stores.
    pub fn from_seed(seed: u64) -> Self {
        let plan = DiskPlan {
            random: Random::from_seed(seed),
            counts: SmallMap::new(),
            scripted: BTreeSet::new(),
            meanwhile: SmallMap::new(),
            always: BTreeSet::new(),
            chances: SmallMap::new(),
            full: false,
            hung: false,
        };
        Self(Arc::new((Mutex::new(plan), Condvar::new())))
    }

    /// Makes the `nth` upcoming operation of this kind fail with an I/O error. An `nth` of 1 is the next operation.
    pub fn fail_nth(&self, operation: DiskOperation, nth: u64) {
        let mut plan = self.0.0.lock();
        let at = plan.counts.get(&operation).copied().unwrap_or(0) + nth;
        plan.scripted.insert((operation, at));
    }

    /// Runs `meanwhile` just before the `nth` upcoming operation of this kind, to simulate another user of the disk.
    /// The operation then proceeds. An `nth` of 1 is the next operation.
    pub fn before_nth(&self, operation: DiskOperation, nth: u64, meanwhile: impl FnOnce() + Send + 'static) {
        let mut plan = self.0.0.lock();
        let at = plan.counts.get(&operation).copied().unwrap_or(0) + nth;
        plan.meanwhile.insert((operation, at), Box::new(meanwhile));
    }

    /// Makes every operation of this kind fail.
    pub fn fail_all(&self, operation: DiskOperation) {
        self.0.0.lock().always.insert(operation);
    }

    /// Makes operations of this kind fail with probability `chance`, from 0 to 1.
    pub fn fail_randomly(&self, operation: DiskOperation, chance: f64) {
        self.0.0.lock().chances.insert(operation, chance);
    }

    /// Simulates a full disk. Creating files and all writes, including overwrites, fail with `StorageFull`.
    pub fn fill(&self) {
        self.0.0.lock().full = true;
    }

    /// Makes writes and syncs block their thread. Do not use this in a simulation, which has only one thread.
    pub fn hang(&self) {
        self.0.0.lock().hung = true;
    }

    /// Clears all faults and resumes blocked operations.
    pub fn heal(&self) {
        let mut plan = self.0.0.lock();
        plan.scripted.clear();
        plan.meanwhile.clear();
        plan.always.clear();
        plan.chances.clear();
        plan.full = false;
        plan.hung = false;
        self.0.1.notify_all();
    }

    /// Returns the number of operations of this kind so far.
    pub fn count(&self, operation: DiskOperation) -> u64 {
        self.0.0.lock().counts.get(&operation).copied().unwrap_or(0)
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.0.lock().full
    }

    /// Returns how many of the bytes of a failing write are stored.
    pub(super) fn part_of(&self, bytes: usize) -> usize {
        self.0.0.lock().random.below(bytes as u64) as usize
    }

    /// Counts an operation and returns its injected error, if any. `grows` means that the operation needs space.
    pub(super) fn admit(&self, operation: DiskOperation, grows: bool) -> io::Result<()> {
        let (plan, released) = &*self.0;
        let mut plan = plan.lock();
        let count = plan.counts.entry(operation).or_insert(0);
        *count += 1;
        let at = (operation, *count);
        if let Some(meanwhile) = plan.meanwhile.remove(&at) {
            MutexGuard::unlocked(&mut plan, meanwhile);
        }
        while plan.hung && matches!(operation, DiskOperation::Write | DiskOperation::Sync) {
            released.wait(&mut plan);
        }
        if plan.full && grows {
            return Err(Errno::NOSPC.into());
        }
        let chance = plan.chances.get(&operation).copied().unwrap_or(0.0);
        let scripted = plan.scripted.remove(&at) || plan.always.contains(&operation);
        if scripted || chance > 0.0 && plan.random.chance(chance) {
            return Err(Errno::IO.into());
        }
        Ok(())
    }
}
