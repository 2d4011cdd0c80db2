//! Watches the free space of a site's disks, trims the logs as soon as it is tight, and reports what holds them.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::Disk;
use tidewire_core::error::Error;
use tidewire_core::gc::{self, PassOptions};
use tidewire_core::limits::{DiskNeeds, DiskSpace, Limits};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::tree::Tree;
use tokio::time::sleep;

use super::gc::LogRetention;
use super::log_outlook::{LogOutlook, describe_largest};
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

fn mebibytes(bytes: u64) -> u64 {
    bytes >> 20
}

/// Returns a directory on the volume `id`. A tree may just have been deleted, and one whose log is elsewhere may not have a
/// directory yet.
fn existing_dir<'a>(disk: &dyn Disk, id: Option<u64>, dirs: &'a [PathBuf]) -> Option<&'a Path> {
    dirs.iter().flat_map(|dir| dir.ancestors().take(2)).find(|dir| id.is_none() || disk.volume(dir) == id)
}

/// A file system that holds trees. Usually there is only that of the data directory, but a tree can be a link to another.
#[derive(Clone)]
pub(in crate::cluster) struct Volume {
    id: Option<u64>,
    space: Arc<DiskSpace>,
    reserve_file: Option<Arc<ReserveFile>>,
}

impl LogRetention {
    /// Returns the limits for a tree in `dir`, and starts to watch its volume if no other tree is on it.
    pub(super) async fn limits_on_volume(self: &Arc<Self>, dir: &Path) -> Result<Limits, Error> {
        let site = &self.context;
        // The logs of a node use the limits of the node.
        if site.node.is_some() || site.is_isolated {
            return Ok(self.context.limits.clone());
        }
        let (disk, root, dir) = (site.disk.clone(), site.directory.root.clone(), dir.to_owned());
        let identify = move || {
            dir.ancestors()
                .take(2)
                .find_map(|dir| disk.volume(dir))
                .filter(|id| Some(*id) != disk.volume(&root))
        };
        let Some(id) = site.tasks.blocking(identify).await? else { return Ok(self.context.limits.clone()) };
        let mut volumes = self.volumes.lock();
        let volume = match volumes.iter().find(|volume| volume.id == Some(id)) {
            Some(known) => known.clone(),
            None => {
                let volume = Volume { id: Some(id), space: Arc::default(), reserve_file: None };
                volumes.push(volume.clone());
                self.watch(volume.clone());
                volume
            }
        };
        Ok(Limits { disk: volume.space, ..self.context.limits.clone() })
    }

    /// Starts to watch the volume of the data directory, and measures all volumes before the first write.
    pub(in crate::cluster) async fn watch_disk_space(self: &Arc<Self>) -> Result<(), Error> {
        let site = &self.context;
        let dir = &site.directory.root;
        // A node's directory holds only what its store has too, and a standby is its way out.
        let reserve_file = site
            .node
            .is_none()
            .then(|| Arc::new(ReserveFile::new(site.disk.clone(), dir, &self.context.limits)));
        let own = Volume { id: None, space: self.context.limits.disk.clone(), reserve_file };
        self.volumes.lock().insert(0, own.clone());
        self.watch(own);
        let volumes = self.volumes.lock().clone();
        for volume in &volumes {
            self.measure(volume, false).await?;
        }
        Ok(())
    }

    fn watch(self: &Arc<Self>, volume: Volume) {
        let site = &self.context;
        let weak = Arc::downgrade(self);
        site.tasks.spawn_until_stopped("disk space", async move {
            let (retries, mut logged) = (RetryLog::default(), None);
            loop {
                tokio::select! { biased;
                    () = volume.space.tightened() => {}
                    () = sleep(if volume.space.is_tight() { TIGHT_INTERVAL } else { INTERVAL }) => {}
                }
                let Some(retention) = weak.upgrade() else { return };
                let freed = retention.free(&volume).await;
                retention.log_change(&volume, &mut logged);
                drop(retention);
                let pause = retries.error_of(freed).map_or(PAUSE, |error| {
                    log_at!(retries.failed(), %error, "cannot trim a log to free disk space; retrying");
                    INTERVAL
                });
                sleep(pause).await;
            }
        });
    }

    /// Logs that a volume has become low or full, or has recovered. `logged` is whether it was full at the last line.
    fn log_change(&self, volume: &Volume, logged: &mut Option<bool>) {
        let is_full = volume.space.is_full();
        let problem = self.problem_of(volume, is_full);
        let state = problem.as_ref().map(|_| is_full);
        if std::mem::replace(logged, state) == state {
            return;
        }
        match problem {
            Some(problem) if is_full => tracing::error!(%problem, "the disk is too full for writes"),
            Some(problem) => tracing::warn!(%problem, "the disk is running out of space"),
            None => {
                let dir = self.dirs_on(volume).into_iter().next().unwrap_or_default();
                tracing::info!(dir = %dir.display(), "the disk has enough space again");
            }
        }
    }

    fn trees_on(&self, volume: &Volume) -> impl Iterator<Item = Tree> {
        self.trees.all().into_iter().filter(|tree| Arc::ptr_eq(tree.disk_space(), &volume.space))
    }

    /// Returns the site's directories on the volume.
    fn dirs_on(&self, volume: &Volume) -> Vec<PathBuf> {
        let directory = &self.context.directory;
        match volume.id {
            None => vec![directory.root.clone()],
            Some(_) => {
                self.trees_on(volume).map(|tree| directory.tree(tree.identity().tree.as_str())).collect()
            }
        }
    }

    fn has_log_in_files(&self, tree: &Tree) -> bool {
        self.trees.provider_of(tree.identity().tree.as_str()).is_none()
    }

    async fn measure(&self, volume: &Volume, has_freed: bool) -> Result<(), Error> {
        let (mut needs, trees) = (DiskNeeds::default(), Vec::from_iter(self.trees_on(volume)));
        for tree in &trees {
            let (snapshot, uncovered) = tree.snapshot_needs();
            needs.snapshot = needs.snapshot.max(snapshot);
            needs.uncovered_snapshot = needs.uncovered_snapshot.max(uncovered);
            needs.logs += if self.has_log_in_files(tree) { tree.bounds().retained_bytes } else { 0 };
        }
        let (disk, limits) = (self.context.disk.clone(), self.context.limits.clone());
        let (Volume { id, space, reserve_file }, dirs) = (volume.clone(), self.dirs_on(volume));
        let measure = move || {
            let capacity = existing_dir(disk.as_ref(), id, &dirs).and_then(|dir| disk.capacity(dir));
            needs.margin = capacity.map_or(0, |capacity| (capacity / 10).min(LARGEST_MARGIN));
            space.watch(move || disk.available(existing_dir(disk.as_ref(), id, &dirs)?).ok().flatten());
            reserve_file.iter().for_each(|file| file.verify(&space, has_freed));
            space.update(needs, &limits);
            if let Some(file) = reserve_file {
                file.restore(&space);
                trees.iter().filter(|_| space.free().is_some()).for_each(Tree::prepare_first_snapshot);
            }
        };
        self.context.tasks.blocking(measure).await
    }

    /// Removes the reserve file if the disk is completely full.
    async fn release_reserve(&self, volume: &Volume) -> Result<(), Error> {
        let (Some(file), free) = (volume.reserve_file.clone(), volume.space.free()) else { return Ok(()) };
        if self.context.tasks.blocking(move || file.release_if_needed(free)).await? {
            self.measure(volume, true).await?;
        }
        Ok(())
    }

    /// Collects the logs that can release space. They take turns, because the reserve has room for one snapshot.
    async fn free(&self, volume: &Volume) -> Result<(), Error> {
        self.measure(volume, false).await?;
        let (space, mut outlooks, mut outcome) = (&volume.space, self.outlooks(volume), Ok(()));
        // The reserve file stays until something cannot work without its space.
        let has_failed =
            |outlook: &LogOutlook| outlook.log.tree.failure().is_some_and(|error| error.is_disk_full());
        if space.take_refused_metadata() || outlooks.iter().any(has_failed) {
            self.release_reserve(volume).await?;
        }
        // It has room for only one snapshot.
        outlooks.sort_by_key(|outlook| Reverse(outlook.freed_bytes));
        let awaits_operator =
            |outlook: &LogOutlook| outlook.freed_bytes > 0 && self.is_collector_off(&outlook.log.tree);
        let mut needs_reserve = outlooks.iter().any(awaits_operator);
        for LogOutlook { log, freed_bytes, covered_bytes, .. } in outlooks {
            // Until writes stop, snapshots have to free about as much as they write.
            let may_snapshot = freed_bytes > covered_bytes
                && (space.is_full() || freed_bytes >= log.tree.snapshot_needs().0);
            if self.is_collector_off(&log.tree) || !space.is_tight() || !may_snapshot && covered_bytes == 0 {
                continue;
            }
            let _turn = log.collecting.lock().await;
            let mut was_lent = false;
            if let Some(file) = volume.reserve_file.clone().filter(|_| space.is_full()) {
                let space = space.clone();
                was_lent = self.context.tasks.blocking(move || file.lend(&space)).await?;
            }
            let options = PassOptions { dry_run: false, may_snapshot, wal_retention: log.bounds.age() };
            let first = log.tree.bounds().first;
            let collected = gc::collect(&log.tree, &log.registry, options).await;
            space.take_lent_file();
            // A pass that lacked room for a snapshot may have made that room.
            let has_trimmed = log.tree.bounds().first > first;
            if !has_trimmed {
                // If another program has taken the last space during this pass, the file stays for the next one.
                needs_reserve |= was_lent && collected.is_err();
                outcome = outcome.and(collected.map(drop));
            }
            self.measure(volume, has_trimmed).await?;
        }
        // The next pass, which may be an operator's, then has free space.
        if needs_reserve {
            self.release_reserve(volume).await?;
        }
        outcome
    }

    /// Examines the logs on the disk, unless there is plenty of space.
    fn outlooks(&self, volume: &Volume) -> Vec<LogOutlook> {
        if !volume.space.is_tight() {
            return Vec::new();
        }
        let local = self.trees_on(volume).filter(|tree| self.has_log_in_files(tree));
        local
            .filter_map(|tree| self.trees.consumers_of(tree.identity().tree.as_str()))
            .map(LogOutlook::of)
            .collect()
    }

    /// Returns a problem for each volume on which writes are refused if `is_full` is set, and otherwise for each on which
    /// they will be unless somebody acts.
    pub(in crate::cluster) fn disk_problems(&self, is_full: bool) -> Vec<HealthProblem> {
        let volumes = self.volumes.lock().clone();
        let selected = volumes.iter().filter(|volume| volume.space.is_full() == is_full);
        selected.filter_map(|volume| self.problem_of(volume, is_full)).collect()
    }

    fn problem_of(&self, volume: &Volume, is_full: bool) -> Option<HealthProblem> {
        let (space, outlooks) = (&volume.space, self.outlooks(volume));
        let (free, reserved) = (space.free().filter(|_| space.is_tight())?, space.reserved());
        let (uncollected, collected): (Vec<_>, Vec<_>) =
            outlooks.iter().partition(|outlook| self.is_collector_off(&outlook.log.tree));
        let freed_soon: u64 = collected.iter().map(|outlook| outlook.freed_bytes).sum();
        let uncollected_bytes: u64 = uncollected.iter().map(|outlook| outlook.freed_bytes).sum();
        let held: u64 = outlooks.iter().map(|outlook| outlook.held_bytes).sum();
        // The log that stays has taken three quarters of its room, or something else has left little.
        let wanted_room = ((held + uncollected_bytes) / 3).max(space.margin());
        if !is_full && free + freed_soon >= reserved + wanted_room {
            return None;
        }
        let held_logs = outlooks.iter().filter_map(LogOutlook::held);
        let kept_logs = held_logs.chain(uncollected.into_iter().map(LogOutlook::uncollected));
        // Nobody should give up a peer for the sake of a few bytes.
        let unit = DiskSpace::unit_of(&self.context.limits);
        let (holder, release) = describe_largest(kept_logs, unit.max(reserved / 8)).unwrap_or_else(|| {
            let release =
                if free < 2 * unit { "remove other files" } else { "remove other files or delete keys" };
            ("nothing holds the log".to_owned(), release.to_owned())
        });
        let disk = match volume.id {
            None => "the disk".to_owned(),
            Some(_) => format!("the disk of {}", self.dirs_on(volume).first()?.display()),
        };
        let facts: Facts<'_> = &[
            ("disk", &disk),
            ("free", &mebibytes(free)),
            ("reserved", &reserved.div_ceil(1 << 20)),
            ("holder", &holder),
            ("release", &release),
        ];
        let cause = if is_full { &causes::site::DISK_FULL } else { &causes::site::DISK_LOW };
        let subject = match volume.id {
            None => ProblemSubject::site(),
            Some(_) => ProblemSubject::of_tree(&self.trees_on(volume).next()?.identity().tree),
        };
        Some(cause.problem(subject, facts))
    }

    pub(in crate::cluster) fn show_disk_space(&self) {
        let (series, space) = (DiskSeries::new(&self.context.metrics, []), &self.context.limits.disk);
        series.free.set(space.free());
        series.reserved.set(space.free().map(|_| space.reserved()));
    }
}
