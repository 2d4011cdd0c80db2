//! [`AppliedState`]: the state that the committer writes, and the progress that everything else reads beside it.
//!
//! Applying a large group takes milliseconds and locks the state; readers of keys wait for that. Every link and every
//! feed asks far more often how far the log is applied, on threads that must not block. So the progress is a value of
//! its own, [`PublishedProgress`]: written before the lock of the state is released, and read without that lock.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::observer::Observers;
use super::write_times::WriteTimes;
use crate::causal::VersionVector;
use crate::contract::Progress;
use crate::id::Lsn;
use crate::latest::Latest;
use crate::tree::replication::verify::{ComparisonPace, FindReplica};
use crate::tree::store::State;
use crate::wal::Log;

/// The most steps of sorting new keys before a walk: far more than the keys of any tree need, and an end when writers
/// add keys as fast as they are sorted.
const SETTLING_STEPS: usize = 1 << 17;

/// How far everything was applied when the state was last changed, all of one moment.
#[derive(Debug)]
pub(crate) struct PublishedProgress {
    /// The end of the applied log.
    pub(crate) next_lsn: Lsn,
    /// The progress that other clusters may rely on: it ends before the first dead letter.
    pub(crate) claimed: Progress,
    /// How far each origin is applied, dead letters passed over.
    pub(crate) frontier: VersionVector,
    /// Whether the next walk through the keys has many to sort first.
    pub(crate) unsettled: bool,
}

pub(crate) struct AppliedState {
    state: RwLock<State>,
    shown: Mutex<Arc<PublishedProgress>>,
    pub(crate) log: Log,
    pub(super) write_times: WriteTimes,
    /// The end of the applied log, and how often the frontier moved: wakes feeds and waiting reads.
    pub(crate) moved: Latest<(Lsn, u64)>,
    pub(crate) observers: Arc<Observers>,
    /// One digest at a time.
    pub(crate) digesting: Mutex<()>,
    /// One comparison at a time.
    pub(crate) comparing: ComparisonPace,
    /// The trees that it is compared with.
    pub(crate) replicas: Mutex<Option<FindReplica>>,
}

/// A write lock on the state. Dropping it publishes the new progress before it releases the state.
pub(crate) struct StateWriteGuard<'a> {
    state: RwLockWriteGuard<'a, State>,
    shown: &'a Mutex<Arc<PublishedProgress>>,
    /// Held by [`AppliedState::decide`]: readers of the progress block until this is dropped.
    unseen: Option<MutexGuard<'a, Arc<PublishedProgress>>>,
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
        }
    }
}

impl AppliedState {
    pub(crate) fn new(mut state: State, end: Lsn, log: Log) -> Self {
        state.begin_anew();
        Self {
            moved: Latest::new((end, 0)),
            shown: Mutex::new(Arc::new(state.shown())),
            state: RwLock::new(state),
            log,
            write_times: WriteTimes::default(),
            observers: Arc::default(),
            digesting: Mutex::default(),
            comparing: ComparisonPace::default(),
            replicas: Mutex::default(),
        }
    }

    /// How far everything is applied. Never waits for a group that is being applied.
    pub(crate) fn shown(&self) -> Arc<PublishedProgress> {
        self.shown.lock().clone()
    }

    /// The state. Waits for a group that is being applied.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    /// The state, to be changed.
    pub(crate) fn write(&self) -> StateWriteGuard<'_> {
        StateWriteGuard { state: self.state.write(), shown: &self.shown, unseen: None }
    }

    /// Changes the state; concurrent readers of the progress block until the change is visible.
    pub(crate) fn decide(&self) -> StateWriteGuard<'_> {
        let state = self.state.write();
        StateWriteGuard { state, shown: &self.shown, unseen: Some(self.shown.lock()) }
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
}
