//! [`WalFaults`]: the faults that a [`FaultyStorage`](crate::wal::FaultyStorage) injects.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

use super::completion::Completion;
use crate::error::StorageErrorKind;
use crate::random::Random;
use crate::record::Group;
use crate::small_map::SmallMap;

/// A kind of call to a log provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WalCall {
    /// A call of `append`.
    Append,
    /// A call of `reconcile`.
    Reconcile,
    /// A call of `read`, `read_filtered` or `read_partition`, or one read by a `reader`.
    Read,
    /// A call of `trim`.
    Trim,
    /// A call of `enroll`.
    Enroll,
}

/// A fault to inject into a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalFault {
    /// The call fails without any effect.
    Fail(StorageErrorKind),
    /// The call does not complete, even if the caller abandons it, until hanging calls are released.
    Hang,
    /// The call hangs and blocks the calling thread. Do not use this in a simulation, which has only one thread.
    Block,
    /// The call is delayed by this duration.
    Late(Duration),
    /// An append takes effect immediately, but its result is delayed by this duration.
    AnswerLate(Duration),
    /// The provider panics.
    Panic,
}

/// A call that hangs.
pub(super) enum Hanging {
    Append(Arc<Group>, Completion),
    Reconcile(Completion),
}

#[derive(Default)]
struct WalPlan {
    counts: SmallMap<WalCall, u64>,
    scripted: SmallMap<(WalCall, u64), WalFault>,
    always: SmallMap<WalCall, WalFault>,
    chances: SmallMap<WalCall, f64>,
    latency: (Duration, Duration),
    hanging: Vec<Hanging>,
    /// Raised by every release.
    releases: u64,
}

struct FaultScript {
    plan: Mutex<WalPlan>,
    random: Random,
    blocked: Condvar,
    waiting: Notify,
}

/// A handle that controls the faults of a log provider while it is in use. Nothing fails until a fault is configured.
/// Clones share their state.
#[derive(Clone)]
pub struct WalFaults(Arc<FaultScript>);

impl WalFaults {
    /// Creates a handle with no faults. The seed determines random faults and latencies.
    pub fn from_seed(seed: u64) -> Self {
        Self(Arc::new(FaultScript {
            plan: Mutex::default(),
            random: Random::from_seed(seed),
            blocked: Condvar::new(),
            waiting: Notify::new(),
        }))
    }

    /// Injects `fault` into the `nth` upcoming call of this kind. An `nth` of 1 is the next call.
    pub fn order(&self, call: WalCall, nth: u64, fault: WalFault) {
        let mut plan = self.0.plan.lock();
        let at = plan.counts.get(&call).copied().unwrap_or(0) + nth;
        plan.scripted.insert((call, at), fault);
    }

    /// Injects `fault` into every call of this kind.
    pub fn always(&self, call: WalCall, fault: WalFault) {
        self.0.plan.lock().always.insert(call, fault);
    }

    /// Injects a random fault into calls of this kind with probability `chance`, from 0 to 1. Half of the affected
    /// calls fail, and the rest hang or respond late.
    pub fn by_chance(&self, call: WalCall, chance: f64) {
        self.0.plan.lock().chances.insert(call, chance);
    }

    /// Delays every append by a random time from `least` to `most` before it reaches the provider.
    pub fn latency(&self, least: Duration, most: Duration) {
        self.0.plan.lock().latency = (least, most);
    }

    /// Returns the number of calls of this kind so far.
    pub fn count(&self, call: WalCall) -> u64 {
        self.0.plan.lock().counts.get(&call).copied().unwrap_or(0)
    }

    /// Returns the number of hanging appends and reconciles.
    pub fn hanging(&self) -> usize {
        self.0.plan.lock().hanging.len()
    }

    /// Clears all faults except latency. Hanging calls keep hanging until [`FaultyStorage::release`] is called.
    ///
    /// [`FaultyStorage::release`]: crate::wal::FaultyStorage::release
    pub fn heal(&self) {
        let mut plan = self.0.plan.lock();
        plan.scripted.clear();
        plan.always.clear();
        plan.chances.clear();
    }

    /// Counts a call and says what goes wrong with it.
    pub(super) fn next(&self, call: WalCall) -> Option<WalFault> {
        let mut plan = self.0.plan.lock();
        let count = plan.counts.entry(call).or_insert(0);
        *count += 1;
        let at = (call, *count);
        let chance = plan.chances.get(&call).copied().unwrap_or(0.0);
        let by_chance = || {
            let kinds = [
                WalFault::Fail(StorageErrorKind::Io),
                WalFault::Fail(StorageErrorKind::Full),
                WalFault::Hang,
                WalFault::AnswerLate(Duration::from_millis(self.0.random.below(1_000))),
            ];
            let unlucky = chance > 0.0 && self.0.random.chance(chance);
            unlucky.then(|| kinds[usize::try_from(self.0.random.below(4)).unwrap_or(0)])
        };
        plan.scripted.remove(&at).or_else(|| plan.always.get(&call).copied()).or_else(by_chance)
    }

    /// How long an append takes.
    pub(super) fn delay(&self) -> Duration {
        let (least, most) = self.0.plan.lock().latency;
        let spread = u64::try_from(most.saturating_sub(least).as_micros()).unwrap_or(u64::MAX);
        least + Duration::from_micros(self.0.random.below(spread.saturating_add(1)))
    }

    pub(super) fn hang(&self, call: Hanging) {
        self.0.plan.lock().hanging.push(call);
    }

    /// Blocks the thread until the next release.
    pub(super) fn block(&self) {
        let mut plan = self.0.plan.lock();
        let before = plan.releases;
        while plan.releases == before {
            self.0.blocked.wait(&mut plan);
        }
    }

    /// Waits until the next release.
    pub(super) async fn wait(&self) {
        self.0.waiting.notified().await;
    }

    /// Wakes the waiting calls, and returns the hanging ones for the caller to resume.
    pub(super) fn release(&self) -> Vec<Hanging> {
        let mut plan = self.0.plan.lock();
        plan.releases += 1;
        self.0.blocked.notify_all();
        self.0.waiting.notify_waiters();
        std::mem::take(&mut plan.hanging)
    }
}
