//! Writes a snapshot when that frees enough disk space, or when the log has grown enough or enough time has passed since
//! the last one.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::Instant;

use super::footprint::{Footprint, StoredCopy};
use super::store::SnapshotInfo;
use super::taking::uncompressed_bytes;
use crate::error::Error;
use crate::id::Lsn;
use crate::latest::Follower;
use crate::limits::{DEFAULT_SNAPSHOT_LOG_BYTES, SNAPSHOT_MIN_AGE};
use crate::logging::{RetryLog, log_at};
use crate::opaque::Opaque;
use crate::tree::Tree;
use crate::tree::handle::TreeInner;

/// The largest factor by which the pause between attempts grows after failures.
const MOST_PATIENCE: u32 = 64;

/// The settings for automatic snapshots that one tree overrides. `None` uses the value in the tree's limits, and zero
/// turns a trigger off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotTriggers {
    /// The time after a snapshot at which the next one is written, if the tree has changed.
    pub interval: Option<Duration>,
    /// The number of records since the last snapshot that triggers the next one.
    pub records: Option<u64>,
}

/// Measures the age of a tree's newest snapshot, or the time since the tree was opened if it has none.
struct SnapshotAge {
    number: Option<u64>,
    first_seen: Instant,
}

impl SnapshotAge {
    /// The wall clock counts the time before a restart, and the monotonic clock keeps counting if that one is set back.
    fn measure(&mut self, tree: &Tree) -> Duration {
        let last = tree.last_snapshot();
        let number = last.map(|last| last.number);
        if number != self.number {
            *self = Self { number, first_seen: Instant::now() };
        }
        let millis = last.map_or(0, |last| tree.0.clock.wall_millis().saturating_sub(last.written_ms));
        self.first_seen.elapsed().max(Duration::from_millis(millis))
    }
}

impl Tree {
    /// Replaces the tree's own settings for automatic snapshots.
    #[doc(hidden)]
    pub fn set_snapshot_triggers(&self, triggers: SnapshotTriggers) {
        if self.0.snapshots.triggers.get() != triggers {
            self.0.snapshots.triggers.set(triggers);
        }
    }

    /// Returns a follower that is notified after each automatic snapshot.
    pub(crate) fn scheduled_snapshots(&self) -> Follower<()> {
        self.0.snapshots.scheduled.follow()
    }

    /// Returns for how long, and why, a snapshot that is due has been failing.
    #[doc(hidden)]
    pub fn snapshot_failure(&self) -> Option<(Duration, Error)> {
        self.0.snapshots.failing.lock().as_ref().map(|(since, error)| (since.elapsed(), error.clone()))
    }

    /// Schedules a snapshot if it would free enough disk space. Call this after a change that is not a write, such as
    /// the removal of tombstones.
    pub(crate) fn snapshot_if_wasteful(&self) {
        if self.wastes_disk() {
            self.0.snapshots.wasteful.set(());
        }
    }

    /// Returns whether the default trigger applies, and snapshots would free enough disk space.
    fn wastes_disk(&self) -> bool {
        if self.0.limits.snapshot_log_bytes != DEFAULT_SNAPSHOT_LOG_BYTES {
            return false;
        }
        let copy = |snapshot: Option<SnapshotInfo>| StoredCopy {
            entries: snapshot.map_or(0, |snapshot| snapshot.entries),
            snapshot_bytes: snapshot.map_or(0, |snapshot| snapshot.bytes),
            log_bytes: self.0.storage.bytes_after(snapshot.map_or(Lsn::ZERO, |snapshot| snapshot.covered)),
        };
        // The log is measured first, so that new keys that arrive meanwhile do not count as waste.
        let (newer, older) = (copy(self.last_snapshot()), copy(self.0.snapshots.older()));
        let state = self.0.applied.read();
        let data_bytes = uncompressed_bytes(&state) + state.spilled_bytes();
        Footprint { entries: state.len() as u64, data_bytes, newer, older }.is_wasteful()
    }

    /// Returns the time until the next snapshot is due, or `None` if that takes more writes. `age` is that of the last one.
    fn next_snapshot_in(&self, age: Duration) -> Option<Duration> {
        let (limits, triggers) = (&self.0.limits, self.0.snapshots.triggers.get());
        let last = self.last_snapshot();
        let since = last.map_or(Lsn::ZERO, |last| last.covered);
        let records = self.applied_end().since(since);
        // Once the log is larger than the last snapshot, a replay costs more than a new snapshot.
        let max_bytes = limits.snapshot_log_bytes.max(last.map_or(0, |last| last.bytes));
        let max_records = triggers.records.unwrap_or_else(|| limits.snapshot_records());
        if self.0.storage.bytes_after(since) > max_bytes
            || (max_records > 0 && records >= max_records)
            // The last replay was long, and its saved progress takes up disk space until there is a snapshot.
            || self.0.snapshots.resume_points.exist()
            || last.is_some_and(|last| self.0.snapshots.outdated.get() == Some(last.number))
        {
            return Some(Duration::ZERO);
        }
        let interval = triggers.interval.unwrap_or_else(|| limits.snapshot_interval());
        let by_time = (records > 0 && !interval.is_zero()).then_some(interval);
        let by_size = self.wastes_disk().then_some(SNAPSHOT_MIN_AGE);
        by_time.into_iter().chain(by_size).min().map(|due_at| due_at.saturating_sub(age))
    }
}

/// Writes snapshots as they become due, until the future or the tree is dropped. A tree without new writes sets no timer,
/// so it costs nothing.
pub(in crate::tree) async fn keep_snapshots(
    tree: Weak<Opaque<TreeInner>>,
    mut moved: Follower<(Lsn, u64)>,
    pause: Duration,
) {
    let followers = tree.upgrade().map(|tree| {
        let snapshots = &tree.snapshots;
        (
            snapshots.triggers.follow(),
            tree.limits.follow(),
            snapshots.outdated.follow(),
            snapshots.wasteful.follow(),
        )
    });
    let Some((mut triggers, mut reloads, mut requests, mut waste)) = followers else { return };
    let mut age = SnapshotAge { number: None, first_seen: Instant::now() };
    let retries = RetryLog::default();
    let mut patience = 1;
    loop {
        moved.mark_seen();
        triggers.mark_seen();
        reloads.mark_seen();
        requests.mark_seen();
        waste.mark_seen();
        let Some(tree) = tree.upgrade().map(Tree) else { return };
        let due_in = tree.next_snapshot_in(age.measure(&tree));
        if due_in == Some(Duration::ZERO) {
            patience = match tree.snapshot().await {
                Ok(_) => {
                    retries.succeeded();
                    tree.0.snapshots.scheduled.set(());
                    // The older snapshot may have to be replaced too.
                    tree.snapshot_if_wasteful();
                    1
                }
                Err(error) => {
                    log_at!(
                        retries.failed(), tree = %tree.0.identity.tree, %error,
                        "snapshot failed and will be retried"
                    );
                    let mut failing = tree.0.snapshots.failing.lock();
                    let since = failing.take().map_or_else(Instant::now, |(since, _)| since);
                    *failing = Some((since, error));
                    MOST_PATIENCE.min(patience * 2)
                }
            };
        } else {
            *tree.0.snapshots.failing.lock() = None;
            patience = 1;
        }
        drop(tree);
        if patience == 1 {
            // The pause below is part of the wait.
            let timer = due_in.filter(|due_in| !due_in.is_zero()).map(|due_in| due_in.saturating_sub(pause));
            tokio::select! {
                biased;
                () = moved.changed() => {}
                () = triggers.changed() => {}
                () = reloads.changed() => {}
                () = requests.changed() => {}
                () = waste.changed() => {}
                () = tokio::time::sleep(timer.unwrap_or_default()), if timer.is_some() => {}
            }
        }
        tokio::time::sleep(pause * patience).await;
    }
}
