//! [`Keeper`]: runs garbage collection for one log on a schedule.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use tokio::time::sleep;

use super::bounds::LogBounds;
use super::counting::show_zeros;
use super::pass::{PassOptions, collect};
use super::pressure::Pressure;
use super::report::GcReport;
use super::retention::Holder;
use super::schedule::{PassOutcome, Schedule};
use crate::cursors::Registry;
use crate::latest::Latest;
use crate::limits::Limits;
use crate::logging::{RetryLog, log_at};
use crate::random::Random;
use crate::tree::Tree;

/// Runs garbage collection passes over one log.
pub struct Keeper {
    /// The tree whose log is collected.
    pub tree: Tree,
    /// The consumers of the log: peers, sinks and named readers.
    pub registry: Arc<Registry>,
    /// Held during a pass, so that only one pass runs at a time.
    pub turn: Arc<tokio::sync::Mutex<()>>,
    /// The alarm that is raised when the log exceeds its size limit.
    pub pressure: Arc<Pressure>,
    /// The limits that determine the interval between passes.
    pub limits: Limits,
    /// The current age and size limits. A change triggers a pass.
    pub bounds: Arc<Latest<LogBounds>>,
    /// Randomizes the delay before the first pass.
    pub random: Random,
}

impl std::fmt::Debug for Keeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Keeper").field("tree", &self.tree).finish_non_exhaustive()
    }
}

impl Keeper {
    /// Runs passes until the future is dropped. Only waits while automatic passes are turned off.
    pub async fn run(self) {
        let (mut bounds, mut reloads) = (self.bounds.follow(), self.limits.follow());
        show_zeros(&self.tree);
        loop {
            bounds.mark_seen();
            reloads.mark_seen();
            if let Some(pace) = self.pace() {
                self.run_at(pace).await;
                continue;
            }
            self.tree.gc_metrics().interval.set(Some(0));
            tokio::select! {
                biased;
                () = bounds.changed() => {}
                () = reloads.changed() => {}
            }
        }
    }

    /// Returns the shortest and the longest interval between passes, or `None` if passes are turned off.
    fn pace(&self) -> Option<(Duration, Duration)> {
        self.bounds.get().pass_interval(&self.limits).map(|floor| (floor, self.limits.gc_ceiling()))
    }

    /// Runs passes until the settings call for another pace.
    async fn run_at(&self, pace: (Duration, Duration)) {
        let (floor, ceiling) = pace;
        let mut schedule = Schedule::between(floor, ceiling);
        let mut wait = schedule.first(&self.random);
        let (mut bounds, mut reloads) = (self.bounds.follow(), self.limits.follow());
        let mut snapshots = self.tree.scheduled_snapshots();
        let mut shortages = self.tree.memory_shortages();
        let mut excesses = self.pressure.excesses();
        let (retries, alarms) = (RetryLog::default(), RetryLog::default());
        loop {
            self.tree.gc_metrics().interval.set(Some(wait.as_secs()));
            // A snapshot frees segments, so it cuts short the long interval of an idle log.
            let freed = join(snapshots.changed(), sleep(floor));
            // So does a peer that waits for memory, which only a pass can provide.
            let needed = join(shortages.changed(), sleep(floor));
            // And so does a log that has outgrown one of its limits.
            let exceeded = join(excesses.changed(), sleep(floor));
            // Change events can fill a disk within the shortest interval, also on sites that only receive them.
            let carried = async {
                snapshots.changed().await;
                if !self.tree.carries_blocks() {
                    std::future::pending::<()>().await;
                }
            };
            let mut is_requested = false;
            let repaced = async {
                while self.pace() == Some(pace) {
                    reloads.changed().await;
                    reloads.mark_seen();
                }
            };
            tokio::select! {
                biased;
                () = repaced => return,
                () = self.tree.collector().requested.notified() => is_requested = true,
                () = carried => {}
                () = sleep(wait) => {}
                () = bounds.changed() => bounds.mark_seen(),
                ((), ()) = freed => {}
                ((), ()) = needed => {}
                ((), ()) = exceeded => {}
                () = self.tree.needs_early_reaping() => {}
            }
            if self.pace() != Some(pace) {
                return;
            }
            snapshots.mark_seen();
            shortages.mark_seen();
            excesses.mark_seen();
            wait = schedule.after(self.pass(is_requested, &retries, &alarms).await);
        }
    }

    async fn pass(&self, is_requested: bool, retries: &RetryLog, alarms: &RetryLog) -> PassOutcome {
        let _one = self.turn.lock().await;
        let bounds = self.bounds.get();
        let bound = bounds.wal_max_bytes;
        let urgent = self.pressure.look(self.tree.bounds().retained_bytes, bound) || is_requested;
        // Snapshots are expensive, so a pass takes them only to bring the log back within a limit.
        let may_snapshot = urgent
            || bounds.age().is_some_and(|age| self.tree.has_aged_segments_after(self.tree.checkpoint(), age));
        let options = PassOptions { dry_run: false, may_snapshot, wal_retention: bounds.age() };
        let awaits_peer = self.tree.wants_memory_allowance() || self.tree.awaits_late_extensions();
        let report = match collect(&self.tree, &self.registry, options).await {
            Ok(report) => report,
            Err(error) => {
                let tree = &self.tree.identity().tree;
                log_at!(retries.failed(), %tree, %error, "log collection failed and will be retried");
                return PassOutcome { trimmed: false, blocked: true };
            }
        };
        retries.succeeded();
        *self.tree.collector().holder.lock() = Some(report.held_by().to_owned());
        let urgent = self.pressure.look(report.after.retained_bytes, bound);
        if urgent {
            alarm(&report, bound, alarms);
        } else {
            alarms.succeeded();
        }
        let waits = matches!(report.holder, Holder::Consumer(_)) && report.held_bytes > 0;
        let (gone, left) = (report.reaping.gone.total(), report.reaping.left.total());
        let blocked = urgent || waits || left > 0 || report.reaping.has_open_removals || awaits_peer;
        PassOutcome { trimmed: report.trimmed_records > 0 || gone > 0, blocked }
    }
}

fn alarm(report: &GcReport, wal_max_bytes: u64, alarms: &RetryLog) {
    let retained = report.after.retained_bytes;
    log_at!(
        alarms.failed_with_grace(Duration::ZERO),
        tree = %report.tree,
        retained,
        wal_max_bytes,
        held_by = report.held_by(),
        held = report.held_bytes,
        "the log is larger than wal_max_bytes; fix or remove the consumer that prevents trimming"
    );
}
