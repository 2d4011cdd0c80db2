//! [`WorkerActivity`]: finds the consumers whose workers are active but complete no item.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::handle::{Consumer, ConsumerState};
use super::pending::Next;
use super::registry::Consumers;
use crate::error::{Error, ErrorKind};

/// A consumer that has completed an item this recently is not examined.
const EXAMINED_AFTER: Duration = Duration::from_secs(5);
/// A worker that has released an item counts as active for this long, because it usually claims the item again.
const RETURNS_WITHIN: Duration = Duration::from_secs(15);
/// A consumer is no longer tracked after this long without a lease. It exceeds the longest lease.
const ABANDONED_AFTER: Duration = Duration::from_mins(11);

/// A worker whose call could not be forwarded counts as active for this long. It exceeds the time limit of a call.
const RETRIES_WITHIN: Duration = Duration::from_secs(30);

/// The first and the last activity of workers since a consumer last completed an item.
#[derive(Clone, Copy, Debug)]
struct Activity {
    first: Instant,
    last: Instant,
}

/// The consumers that have had a worker since they last completed an item. Idle consumers have no entry.
#[derive(Debug, Default)]
pub(super) struct WorkerActivity(Mutex<BTreeMap<Arc<str>, Activity>>);

impl WorkerActivity {
    /// Records that a worker has acquired or renewed a consumer's lease.
    pub(super) fn leased(&self, name: &Arc<str>) {
        let now = Instant::now();
        self.0.lock().entry(name.clone()).or_insert(Activity { first: now, last: now }).last = now;
    }

    /// Returns whether a consumer has had a worker since it last completed an item.
    pub(super) fn is_tracked(&self, name: &str) -> bool {
        self.0.lock().contains_key(name)
    }

    /// Returns how long a consumer has had a worker without completing an item.
    pub(super) fn time_without_progress(&self, name: &str) -> Option<Duration> {
        self.0.lock().get(name).map(|activity| activity.first.elapsed())
    }

    /// Records that a consumer has completed an item, or has none to complete.
    pub(super) fn clear(&self, name: &str) {
        self.0.lock().remove(name);
    }
}

/// The consumers whose workers on this site cannot reach the home or write keys there, with the latest error.
#[derive(Debug, Default)]
pub(super) struct ForwardingFailures(Mutex<BTreeMap<Arc<str>, (Activity, String)>>);

impl ForwardingFailures {
    /// Records the result of a worker's call to the consumer's home.
    pub(super) fn note(&self, name: &Arc<str>, error: Option<&Error>) {
        let (mut failures, now) = (self.0.lock(), Instant::now());
        let earlier = failures.remove(name).filter(|(activity, _)| activity.last.elapsed() < RETRIES_WITHIN);
        if let Some(error) = error.filter(|error| error.kind() == ErrorKind::Unavailable) {
            let first = earlier.map_or(now, |(activity, _)| activity.first);
            failures.insert(name.clone(), (Activity { first, last: now }, error.to_string()));
        }
    }

    /// Returns the name, the time since the first failure and the error of each consumer whose workers keep trying.
    fn current(&self) -> Vec<(String, Duration, String)> {
        let mut failures = self.0.lock();
        failures.retain(|_, (activity, _)| activity.last.elapsed() < RETRIES_WITHIN);
        failures
            .iter()
            .map(|(name, (activity, error))| (name.to_string(), activity.first.elapsed(), error.clone()))
            .collect()
    }
}

impl Consumers {
    /// Returns the consumers whose workers have completed no pending item for `after`. `open` returns the consumer with
    /// a name.
    pub(super) fn stalled(
        &self,
        after: Duration,
        open: impl Fn(&str) -> Consumer,
    ) -> Vec<(String, Duration, ConsumerState)> {
        let mut tracked = self.activity.0.lock().clone();
        tracked.retain(|_, activity| activity.first.elapsed() >= EXAMINED_AFTER);
        let stalled = tracked.into_iter().filter_map(|(name, activity)| {
            let (state, waited) = (open(&name).busy_state(activity)?, activity.first.elapsed());
            (waited >= after).then(|| (name.to_string(), waited, state))
        });
        let mut stalled: Vec<_> = stalled.collect();
        // In a shared consumer, the progress of other streams must not hide a worker that hangs.
        let names = self.active.names().unwrap_or_else(|| self.existing.lock().keys().cloned().collect());
        for name in &names {
            let slot = self.existing.lock().get(name).cloned();
            if slot.is_none_or(|slot| slot.leases.lock().is_empty()) {
                continue;
            }
            let consumer = open(name);
            let slowest = consumer.own_record().ok().and_then(|(record, _)| consumer.slowest_lease(&record));
            if let Some((_, worker, waited)) = slowest.filter(|(.., waited)| *waited >= after) {
                stalled.retain(|(other, ..)| **other != **name);
                stalled.push((name.to_string(), waited, ConsumerState::Leased(worker)));
            }
        }
        stalled
    }

    /// Returns the consumers whose background work or forwarded calls have been failing for `after`.
    pub(super) fn failing_for(
        &self,
        after: Duration,
        open: impl Fn(&str) -> Consumer,
    ) -> Vec<(String, Duration, String)> {
        let mut failing = self.unforwarded.current();
        failing.retain(|(name, ..)| {
            let consumer = open(name);
            let has_work =
                || consumer.describe().ok().flatten().is_some_and(|it| it.state != ConsumerState::Idle);
            (consumer.remote_home().is_some() || !consumer.tree.home().accepts_writes()) && has_work()
        });
        failing.extend(self.unprepared.current());
        for (name, (since, error)) in &*self.failing.lock() {
            failing.push((name.to_string(), since.elapsed(), error.clone()));
        }
        failing.retain(|(_, waited, _)| *waited >= after);
        failing
    }
}

impl Consumer {
    /// Returns the state if a worker is busy with a pending item, or has disappeared with it. Otherwise updates or removes
    /// the consumer's entry.
    fn busy_state(&self, activity: Activity) -> Option<ConsumerState> {
        let (tracked, inactive) = (&self.tree.0.consumers.activity, activity.last.elapsed());
        let current = self.own_record().and_then(|(record, _)| {
            let (state, has_item) =
                (self.state(&record)?, !matches!(self.next(&record, None)?, Next::Nothing));
            let vanished = if state == ConsumerState::Waking { self.vanished_worker(record) } else { None };
            Ok((vanished.map_or(state, ConsumerState::Leased), has_item))
        });
        match current {
            Ok((state @ (ConsumerState::Leased(_) | ConsumerState::BackingOff { .. }), true)) => {
                return Some(state);
            }
            Ok((ConsumerState::Waking, true)) if inactive < ABANDONED_AFTER => {
                return (inactive < RETURNS_WITHIN).then_some(ConsumerState::Waking);
            }
            // The worker holds the lease and waits for items, so its time starts again.
            Ok((ConsumerState::Leased(_), false)) => {
                tracked.clear(&self.name);
                tracked.leased(&self.name);
            }
            _ => tracked.clear(&self.name),
        }
        None
    }
}
