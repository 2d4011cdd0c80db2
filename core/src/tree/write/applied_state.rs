//! [`AppliedState`]: the state that the committer writes, and the progress that it publishes to other components.
//!
//! Applying a large group takes milliseconds and locks the state, so reads of keys have to wait. Links and feeds check
//! how far the log is applied much more often, and they run on threads that must not block. The progress is therefore a
//! separate value, [`PublishedProgress`]. It is written before the state lock is released, and read without that lock.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::observer::Observers;
use super::write_times::WriteTimes;
use crate::causal::VersionVector;
use crate::contract::Progress;
use crate::contract::{Feature, FeatureSet};
use crate::id::Lsn;
use crate::latest::Latest;
use crate::tree::store::{PageSurvey, State};
use crate::wal::Log;

/// The maximum number of steps spent on sorting new keys before a walk. No tree needs this many, but the limit ends the
/// loop if writers add keys as fast as they are sorted.
const SETTLING_STEPS: usize = 1 << 17;
/// The same for the steps that look for dead keys, which is enough for 30 million of them.
const SURVEY_STEPS: usize = 1 << 12;
/// How long the first attempt to lock several states waits for each. The time doubles up to the second value.
const LOCK_PATIENCE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_secs(1));

/// A consistent copy of the progress, taken when the state was last changed.
#[derive(Debug)]
pub(crate) struct PublishedProgress {
    /// The end of the applied log.
    pub(crate) next_lsn: Lsn,
    /// The progress that other clusters may rely on: it ends before the first dead letter.
    pub(crate) claimed: Progress,
    /// How far each origin is applied, counting dead letters as applied.
    pub(crate) frontier: VersionVector,
    /// Whether the next walk through the keys has many to sort first.
    pub(crate) unsettled: bool,
    /// An estimate of the memory that the live entries occupy.
    pub(crate) live_bytes: u64,
    /// An estimate of the memory that keeping values on disk would free.
    pub(crate) movable_bytes: u64,
}

pub(crate) struct AppliedState {
    state: RwLock<State>,
    shown: Mutex<Arc<PublishedProgress>>,
    /// Whether the tree has the feature `merge`. It is set before the first merged value is visible.
    pub(crate) has_merge: AtomicBool,
    /// The bits of the other features. `merge` has its own flag, which the log reads.
    features: AtomicU32,
    pub(crate) log: Log,
    pub(super) write_times: WriteTimes,
    /// The end of the applied log, and the number of times that the frontier moved. Wakes feeds and waiting reads.
    pub(crate) moved: Latest<(Lsn, u64)>,
    pub(crate) observers: Arc<Observers>,
    /// A change to the state that is not in the log, and that waits for the next round of conditional writes.
    pub(crate) before_round: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    /// One digest at a time.
    pub(crate) digesting: Mutex<()>,
}

/// A write lock on the state. Dropping it publishes the new progress before it releases the state.
pub(crate) struct StateWriteGuard<'a> {
    state: RwLockWriteGuard<'a, State>,
    shown: &'a Mutex<Arc<PublishedProgress>>,
    has_merge: &'a AtomicBool,
    features: &'a AtomicU32,
    /// Held by [`AppliedState::decide`]: readers of the progress block until this is dropped.
    unseen: Option<MutexGuard<'a, Arc<PublishedProgress>>>,
}

impl StateWriteGuard<'_> {
    /// Makes readers of the progress block until this guard has published the new one.
    pub(crate) fn withhold_progress(&mut self) {
        let shown = self.shown;
        self.unseen.get_or_insert_with(|| shown.lock());
    }
}

impl Deref for StateWriteGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for StateWriteGuard<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

impl Drop for StateWriteGuard<'_> {
    fn drop(&mut self) {
        if self.state.has_merged_values() {
            self.features.fetch_or(self.state.merged_features().0, Ordering::Release);
            self.has_merge.store(true, Ordering::Release);
        }
        self.state.publish_values();
        let now = Arc::new(self.state.shown());
        *self.unseen.take().unwrap_or_else(|| self.shown.lock()) = now;
    }
}

impl State {
    fn shown(&self) -> PublishedProgress {
        PublishedProgress {
            next_lsn: self.next_lsn(),
            claimed: self.claimed(),
            frontier: self.progress().frontier.clone(),
            unsettled: self.is_unsettled(),
            live_bytes: self.live_bytes(),
            movable_bytes: self.movable_bytes(),
        }
    }
}

impl AppliedState {
    pub(crate) fn new(mut state: State, end: Lsn, log: Log) -> Self {
        state.begin_anew();
        state.publish_values();
        Self {
            moved: Latest::new((end, 0)),
            shown: Mutex::new(Arc::new(state.shown())),
            has_merge: AtomicBool::new(state.has_merged_values()),
            features: AtomicU32::new(state.merged_features().0),
            state: RwLock::new(state),
            log,
            write_times: WriteTimes::default(),
            observers: Arc::default(),
            before_round: Mutex::default(),
            digesting: Mutex::default(),
        }
    }

    /// Returns the features of the tree.
    pub(crate) fn features(&self) -> FeatureSet {
        let others = FeatureSet(self.features.load(Ordering::Acquire));
        if self.has_merge.load(Ordering::Acquire) { others.with(Feature::Merge) } else { others }
    }

    /// Adds a feature that has been stored.
    pub(crate) fn add_feature(&self, feature: Feature) {
        if feature == Feature::Merge {
            self.has_merge.store(true, Ordering::Release);
        } else {
            self.features.fetch_or(FeatureSet::default().with(feature).0, Ordering::Release);
        }
    }

    /// How far everything is applied. Never waits for a group that is being applied.
    pub(crate) fn shown(&self) -> Arc<PublishedProgress> {
        self.shown.lock().clone()
    }

    /// Locks the state for reading. Blocks while a group is being applied.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    /// Locks the state for writing.
    pub(crate) fn write(&self) -> StateWriteGuard<'_> {
        self.guard(self.state.write())
    }

    fn guard<'a>(&'a self, state: RwLockWriteGuard<'a, State>) -> StateWriteGuard<'a> {
        StateWriteGuard {
            state,
            shown: &self.shown,
            has_merge: &self.has_merge,
            features: &self.features,
            unseen: None,
        }
    }

    /// Locks several states for reading.
    pub(crate) fn read_all<'a>(states: &[&'a Self]) -> Vec<RwLockReadGuard<'a, State>> {
        Self::lock_all(states, |applied, patience| applied.state.try_read_for(patience))
    }

    /// Locks several states for writing.
    pub(crate) fn write_all<'a>(states: &[&'a Self]) -> Vec<StateWriteGuard<'a>> {
        Self::lock_all(states, |applied, patience| {
            Some(applied.guard(applied.state.try_write_for(patience)?))
        })
    }

    /// Releases all states and starts over if one stays locked, because its reader may be waiting for another one. Read
    /// locks need that too, because a waiting writer keeps new readers out.
    fn lock_all<'a, G>(states: &[&'a Self], lock: impl Fn(&'a Self, Duration) -> Option<G>) -> Vec<G> {
        let mut patience = LOCK_PATIENCE.0;
        loop {
            if let Some(guards) = states.iter().copied().map(|applied| lock(applied, patience)).collect() {
                return guards;
            }
            patience = LOCK_PATIENCE.1.min(patience * 2);
        }
    }

    /// Changes the state; concurrent readers of the progress block until the change is visible.
    pub(crate) fn decide(&self) -> StateWriteGuard<'_> {
        let state = self.state.write();
        StateWriteGuard {
            state,
            shown: &self.shown,
            has_merge: &self.has_merge,
            features: &self.features,
            unseen: Some(self.shown.lock()),
        }
    }

    /// Makes the change that waits for a round, if there is one. It is complete when this returns, even if another
    /// thread had started it.
    pub(crate) fn run_before_round(&self) {
        let mut waiting = self.before_round.lock();
        if let Some(change) = waiting.take() {
            change();
        }
    }

    /// Sorts new keys in small steps, and releases the state between them. A walk through the keys afterwards has
    /// little left to sort under its lock.
    pub(crate) fn settle(&self) {
        for _ in 0..SETTLING_STEPS {
            if !self.read().settle_some() {
                return;
            }
        }
    }

    /// Does the slow parts of a scan in steps, between which writes can be applied.
    pub(crate) fn prepare_scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limits: (usize, usize),
        now: impl Fn() -> u64,
    ) {
        self.settle();
        let mut page = PageSurvey::new(prefix, after, limits);
        for _ in 0..SURVEY_STEPS {
            // With an earlier time, it could not jump over the expired keys that another scan has found meanwhile.
            if !self.read().survey_some(&mut page, now()) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;
    use crate::tree::tests::Site;

    #[tokio::test(start_paused = true)]
    async fn a_state_is_not_held_while_another_stays_locked() {
        let one = Site::new("a", 1).open(Arc::new(MemDisk::new())).await.expect("opens");
        let other = Site::new("b", 2).open(Arc::new(MemDisk::new())).await.expect("opens");
        let (first, second) = (&*one.0.applied, &*other.0.applied);
        let locked = second.write();
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| AppliedState::read_all(&[first, second]).len());
            while !first.state.is_locked() {
                std::thread::yield_now();
            }
            let was_released = first.state.try_write_for(Duration::from_secs(20)).is_some();
            drop(locked);
            assert!(was_released);
            assert_eq!(reader.join().expect("ends"), 2);
        });
    }
}
