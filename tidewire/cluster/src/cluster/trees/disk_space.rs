//! Watches the free space of a site's disk, trims the logs as soon as it is tight, and reports what holds them.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::cursors::{PEER, READER, SINK};
use tidewire_core::error::Error;
use tidewire_core::gc::{self, Holder, PassOptions};
use tidewire_core::limits::{DiskNeeds, DiskSpace};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::tree::LogView;
use tokio::time::sleep;

use super::gc::LogRetention;
use crate::cluster::handle::Cluster;
use crate::cluster::peers::links::LogConsumers;
use crate::cluster::reserve_file::ReserveFile;
use crate::metrics::DiskSeries;
use crate::status::{Facts, HealthProblem, ProblemSubject, causes};

/// How soon a site notices that another program has filled the disk. Its own writes measure the space as they go.
const INTERVAL: Duration = Duration::from_secs(5);
/// How soon it notices that a log is no longer held, while space is tight.
const TIGHT_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest pause between two rounds.
const PAUSE: Duration = Duration::from_millis(100);
/// Space is low if less than a tenth of the disk is left above the reserve, but never with this much.
const LARGEST_MARGIN: u64 = 1024 * 1024 * 1024;

/// How much of a log could be trimmed now, and who holds the rest.
struct LogOutlook {
    log: LogConsumers,
    holder: Holder,
    held_bytes: u64,
    /// The bytes that a pass frees with new snapshots, and those that it frees without.
    freed_bytes: u64,
    covered_bytes: u64,
}

impl LogOutlook {
    /// Returns the command that releases the log, with the situation that calls for it.
    fn release(&self) -> Option<String> {
        let tree = &self.log.tree.identity().tree;
        let consumer = match &self.holder {
            Holder::Consumer(consumer) => consumer,
            Holder::DeadLetters => {
                return Some(format!("replay or drop those that `tidewire dead-letters list {tree}` shows"));
            }
            _ => return None,
        };
        if let Some(sink) = consumer.strip_prefix(SINK) {
            return Some(format!("let the sink catch up, or give it up with `tidewire sinks remove {sink}`"));
        }
        if let Some(reader) = consumer.strip_prefix(READER) {
            return Some(format!(
                "let the reader catch up, or give it up with `tidewire readers remove {reader} --tree {tree}`"
            ));
        }
        let site = consumer.strip_prefix(PEER).or_else(|| consumer.strip_prefix("site "))?;
        Some(format!("let {site} catch up, or run `tidewire peers retire {site}` if it is lost"))
    }
}

fn mebibytes(bytes: u64) -> u64 {
    bytes >> 20
}

impl LogRetention<'_> {
    /// Measures the disk, and starts the task that keeps doing so.
    pub(in crate::cluster) async fn watch_disk_space(self) -> Result<(), Error> {
        let site = &self.cluster.0;
        let (disk, root) = (site.disk.clone(), site.directory.root.clone());
        // A node's directory holds only what its store has too, and a standby is its way out.
        let file =
            site.tenure.is_none().then(|| Arc::new(ReserveFile::new(disk.clone(), &root, self.limits)));
        self.limits.disk.watch(move || disk.available(&root).ok().flatten());
        self.measure_disk(file.clone()).await?;
        let (inner, space) = (Arc::downgrade(site), self.limits.disk.clone());
        site.tasks.spawn_until_stopped("disk space", async move {
            let retries = RetryLog::default();
            loop {
                tokio::select! { biased;
                    () = space.tightened() => {}
                    () = sleep(if space.is_tight() { TIGHT_INTERVAL } else { INTERVAL }) => {}
                }
                let Some(cluster) = inner.upgrade().map(Cluster) else { return };
                let freed = cluster.retention().free_disk(file.clone()).await;
                drop(cluster);
                let pause = retries.error_of(freed).map_or(PAUSE, |error| {
                    log_at!(retries.failed(), %error, "cannot trim a log to free disk space; retrying");
                    INTERVAL
                });
                sleep(pause).await;
            }
        });
        Ok(())
    }

    async fn measure_disk(self, file: Option<Arc<ReserveFile>>) -> Result<(), Error> {
        let (site, mut needs) = (&self.cluster.0, DiskNeeds::default());
        for tree in self.cluster.trees() {
            let (snapshot, uncovered) = tree.snapshot_needs();
            needs.snapshot = needs.snapshot.max(snapshot);
            needs.uncovered_snapshot = needs.uncovered_snapshot.max(uncovered);
            if site.logs.provider_of(tree.identity().tree.as_str()).is_none() {
                needs.logs += tree.bounds().retained_bytes;
            }
        }
        let (disk, root, limits) = (site.disk.clone(), site.directory.root.clone(), self.limits.clone());
        let measure = move || {
            needs.margin = disk.capacity(&root).map_or(0, |capacity| (capacity / 10).min(LARGEST_MARGIN));
            limits.disk.update(needs, &limits);
            if file.is_some_and(|file| file.tend(&limits.disk)) {
                limits.disk.update(needs, &limits);
            }
        };
        site.tasks.blocking(measure).await
    }

    /// Collects the logs that can release space. They take turns, because the reserve has room for one snapshot.
    async fn free_disk(self, file: Option<Arc<ReserveFile>>) -> Result<(), Error> {
        self.measure_disk(file.clone()).await?;
        let (space, mut outcome) = (&self.limits.disk, Ok(()));
        for LogOutlook { log, freed_bytes, covered_bytes, .. } in self.outlooks() {
            // Until writes stop, snapshots have to free about as much as they write.
            let may_snapshot = freed_bytes > covered_bytes
                && (space.is_full() || freed_bytes >= log.tree.snapshot_needs().0);
            if self.is_collector_off(&log.tree) || !space.is_tight() || !may_snapshot && covered_bytes == 0 {
                continue;
            }
            let _turn = log.collecting.lock().await;
            let options = PassOptions { dry_run: false, may_snapshot, wal_retention: log.bounds.age() };
            let first = log.tree.bounds().first;
            let collected = gc::collect(&log.tree, &log.registry, options).await;
            // A pass that lacked room for a snapshot may have made that room.
            if log.tree.bounds().first == first {
                outcome = outcome.and(collected.map(drop));
            }
            self.measure_disk(file.clone()).await?;
        }
        outcome
    }

    /// Examines the logs on the disk, unless there is plenty of space.
    fn outlooks(self) -> Vec<LogOutlook> {
        if !self.limits.disk.is_tight() {
            return Vec::new();
        }
        let examine = |log: LogConsumers| {
            let (tree, physical_bytes) = (&log.tree, log.tree.bounds().physical_bytes);
            let wanted = gc::wanted_retention(tree, log.registry.consumers(), log.bounds.age());
            let freed = |lsn| physical_bytes.saturating_sub(tree.bounds_after_trim(lsn).physical_bytes);
            let (freed_bytes, covered_bytes) =
                (freed(wanted.keep), freed(wanted.keep.min(tree.checkpoint())));
            let held_bytes = tree.bytes_after(wanted.keep);
            LogOutlook { holder: wanted.holder, held_bytes, freed_bytes, covered_bytes, log }
        };
        let names = self.cluster.trees().into_iter().map(|tree| tree.identity().tree.clone());
        let local = names.filter(|name| self.cluster.0.logs.provider_of(name.as_str()).is_none());
        local.filter_map(|name| self.links.consumers_of(name.as_str())).map(examine).collect()
    }

    /// Returns a problem if writes are refused for lack of space, or will be unless somebody acts.
    pub(in crate::cluster) fn disk_problem(self) -> Option<HealthProblem> {
        let (space, outlooks) = (&self.limits.disk, self.outlooks());
        let (free, reserved) = (space.free().filter(|_| space.is_tight())?, space.reserved());
        let (uncollected, collected): (Vec<_>, Vec<_>) =
            outlooks.iter().partition(|outlook| self.is_collector_off(&outlook.log.tree));
        let freed_soon: u64 = collected.iter().map(|outlook| outlook.freed_bytes).sum();
        let uncollected_bytes: u64 = uncollected.iter().map(|outlook| outlook.freed_bytes).sum();
        let held: u64 = outlooks.iter().map(|outlook| outlook.held_bytes).sum();
        // The log that stays has taken three quarters of its room, or something else has left little.
        let wanted_room = ((held + uncollected_bytes) / 3).max(space.margin());
        if !space.is_full() && free + freed_soon >= reserved + wanted_room {
            return None;
        }
        let held_logs = outlooks.iter().filter_map(|outlook| {
            let holder = if let Holder::Consumer(name) = &outlook.holder { name } else { "dead letters" };
            Some((outlook.held_bytes, outlook, format!("is kept for {holder}"), outlook.release()?))
        });
        let uncollected_logs = uncollected.into_iter().map(|outlook| {
            let release = format!("run `tidewire gc {}`", outlook.log.tree.identity().tree);
            (outlook.freed_bytes, outlook, "is kept because gc_interval is 0s".to_owned(), release)
        });
        // Nobody should give up a peer for the sake of a few bytes.
        let least = DiskSpace::unit_of(self.limits).max(reserved / 8);
        let largest = held_logs.chain(uncollected_logs).filter(|log| log.0 >= least).max_by_key(|log| log.0);
        let (holder, release) = match largest {
            Some((bytes, outlook, reason, release)) => {
                let tree = &outlook.log.tree.identity().tree;
                (format!("{} MiB of the log of tree {tree} {reason}", mebibytes(bytes)), release)
            }
            None => ("nothing holds the log".to_owned(), "remove other files or delete keys".to_owned()),
        };
        let facts: Facts<'_> = &[
            ("free", &mebibytes(free)),
            ("reserved", &reserved.div_ceil(1 << 20)),
            ("holder", &holder),
            ("release", &release),
        ];
        let cause = if space.is_full() { &causes::site::DISK_FULL } else { &causes::site::DISK_LOW };
        Some(cause.problem(ProblemSubject::site(), facts))
    }

    pub(in crate::cluster) fn show_disk_space(self) {
        let (series, space) = (DiskSeries::new(&self.cluster.0.metrics, []), &self.limits.disk);
        series.free.set(space.free());
        series.reserved.set(space.free().map(|_| space.reserved()));
    }
}
