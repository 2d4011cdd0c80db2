//! [`ValueUpkeep`]: the background task that decides when to spill, clean, check and remove.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::mover::ValueMover;
use super::state_lock::StateLock;
use super::{file_format, policy};
use crate::clock::HybridClock;
use crate::disk::OpenMode;
use crate::error::{Error, ErrorKind};
use crate::logging::{RetryLog, log_at};
use crate::tree::snapshot::{Snapshots, uncompressed_bytes};
use crate::tree::store::{FileUse, ValueDirectory, ValueFile};
use crate::tree::write::applied_state::AppliedState;
use crate::wal::{Mirror, Writer};

/// Overwrites and deletes are collected for this long before the task looks at their files.
const SETTLING_TIME: Duration = Duration::from_millis(100);
/// The pause after a failure, and between looks at a full disk or at scarce memory.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a tree with files checks that they still exist, and which of them are due to be read.
const PATROL_INTERVAL: Duration = Duration::from_mins(1);
/// The longest pause before values that failed with an I/O error are read again.
const MAX_REREAD_PAUSE: Duration = Duration::from_hours(1);

/// What one round leaves for the next.
struct RoundState {
    /// The bytes that cleaning has to free before the next spill. Otherwise fast writers would fill the disk.
    cleaning_debt: u64,
    /// Whether the reserved disk space is being used.
    is_space_low: bool,
    unchecked: Vec<Weak<ValueFile>>,
    /// The time of the last patrol on both clocks.
    patrolled: (Instant, u64),
    /// When values that failed with an I/O error were last read, and the pause until the next attempt.
    reread: Option<(Instant, Duration)>,
    newest_snapshot: Option<u64>,
}

/// Looks after the value files of an open tree.
pub(in crate::tree) struct ValueUpkeep {
    pub(in crate::tree) mover: Arc<ValueMover>,
    applied: Arc<AppliedState>,
    snapshots: Arc<Snapshots>,
    clock: Arc<HybridClock>,
    mirror: Option<Arc<dyn Mirror>>,
    /// Held while values move, on a thread that may block.
    rounds: Mutex<RoundState>,
    /// Whether the tree spills values, or still has files.
    pub(super) is_active: AtomicBool,
    /// The error of the last round.
    pub(super) failure: Mutex<Option<Error>>,
}

/// Resumes the log when the task ends or is aborted.
struct PauseGuard(Arc<ValueDirectory>);

impl Drop for PauseGuard {
    fn drop(&mut self) {
        self.0.pressure.set_writer(None);
    }
}

impl ValueUpkeep {
    pub(in crate::tree) fn new(
        mover: Arc<ValueMover>,
        (applied, snapshots): (&Arc<AppliedState>, &Arc<Snapshots>),
        clock: &Arc<HybridClock>,
        mirror: Option<Arc<dyn Mirror>>,
    ) -> Arc<Self> {
        let rounds = Mutex::new(RoundState {
            cleaning_debt: 0,
            is_space_low: false,
            unchecked: Vec::new(),
            patrolled: (Instant::now(), clock.wall_millis()),
            reread: None,
            newest_snapshot: snapshots.newest().map(|newest| newest.number),
        });
        let (applied, snapshots, clock) = (applied.clone(), snapshots.clone(), clock.clone());
        let (is_active, failure) = Default::default();
        Arc::new(Self { mover, applied, snapshots, clock, mirror, rounds, is_active, failure })
    }

    /// Starts the task, unless the tree keeps everything in memory.
    pub(in crate::tree) fn start(self: &Arc<Self>, name: String, writer: &Writer) {
        if !self.update_activity() {
            return;
        }
        let (upkeep, directory) = (self.clone(), &self.mover.directory);
        directory.pressure.set_writer(Some(writer.clone()));
        let guard = PauseGuard(directory.clone());
        directory.tasks.spawn(name, async move {
            upkeep.run().await;
            drop(guard);
        });
    }

    /// Ends the work permanently, and waits until no thread writes to the directory.
    pub(in crate::tree) async fn stop(self: &Arc<Self>) {
        self.mover.stop.cancel();
        let _shutting_down = self.exclusively(|_| Ok(())).await;
    }

    fn update_activity(&self) -> bool {
        let is_active = self.mover.limits.values_on_disk
            || self.applied.read().has_value_files()
            || !self.mover.dead.is_empty();
        self.is_active.store(is_active, Ordering::Release);
        is_active
    }

    async fn run(self: Arc<Self>) {
        let ValueDirectory { pressure, tasks, .. } = &*self.mover.directory;
        let mut snapshots = self.snapshots.generation.follow();
        let retries = RetryLog::default();
        while self.is_active.load(Ordering::Acquire) {
            snapshots.mark_seen();
            let upkeep = self.clone();
            let mut round = std::pin::pin!(tasks.blocking(move || upkeep.round()));
            let outcome = match timeout(self.mover.limits.commit_deadline(), &mut round).await {
                Ok(outcome) => outcome,
                Err(_) => {
                    // Writers must not wait indefinitely for a disk that hangs.
                    pressure.set_spill_failure(Some(
                        self.mover.failure("move values", io::ErrorKind::TimedOut.into()),
                    ));
                    round.await
                }
            };
            let outcome = outcome
                .inspect_err(|panic| pressure.set_spill_failure(Some(panic.clone())))
                .and_then(|round| round);
            if self.mover.stop.is_cancelled() {
                return;
            }
            *self.failure.lock() = outcome.clone().err();
            if let Some(error) = retries.error_of(outcome.as_ref()) {
                log_at!(retries.failed(), %error, "cannot maintain the value files; retrying");
            }
            let pause = outcome.unwrap_or(Some(RETRY_INTERVAL));
            if pause == Some(Duration::ZERO) {
                tokio::task::yield_now().await;
                continue;
            }
            let settled = async {
                pressure.changed.notified().await;
                sleep(SETTLING_TIME).await;
            };
            let can_spill = pressure.spill_failure().is_none();
            tokio::select! {
                biased;
                () = self.mover.stop.cancelled() => return,
                () = pressure.urgent.notified(), if can_spill => {}
                () = snapshots.changed() => {}
                () = settled, if can_spill => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
            }
        }
    }

    /// Runs blocking work between two rounds.
    pub(super) async fn exclusively<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let upkeep = self.clone();
        let run = move || {
            let _rounds = upkeep.rounds.lock();
            upkeep.mover.check_running()?;
            let outcome = work(&upkeep);
            upkeep.mover.directory.pressure.changed.notify_one();
            outcome
        };
        self.mover.directory.tasks.blocking(run).await?
    }

    /// Does one step of each kind of work that is due. A failure of one does not keep the others from freeing space.
    /// Returns the time until the next round, or `None` if only a change needs one. Blocks.
    fn round(&self) -> Result<Option<Duration>, Error> {
        let (mut rounds, pressure) = (self.rounds.lock(), &self.mover.directory.pressure);
        self.mover.check_running()?;
        self.mover.measure_memory();
        self.patrol(&mut rounds);
        let tidied = self.tidy(&mut rounds);
        let spilled = if rounds.cleaning_debt == 0 { self.spill_if_due() } else { Ok(0) };
        rounds.cleaning_debt += spilled.as_ref().unwrap_or(&0);
        let removed = self.remove_dead_files();
        rounds.is_space_low = self.check_free_space();
        self.request_snapshot(&mut rounds);
        self.update_activity();
        let (spilled, tidied, ()) = (spilled?, tidied?, removed?);
        Ok(if spilled > 0 || tidied {
            Some(Duration::ZERO)
        } else if pressure.disk_full().is_some() || pressure.can_release_memory() || rounds.reread.is_some() {
            Some(RETRY_INTERVAL)
        } else {
            self.applied.read().has_value_files().then_some(PATROL_INTERVAL)
        })
    }

    /// Returns the number of bytes written.
    pub(super) fn spill_if_due(&self) -> Result<u64, Error> {
        let buffered = self.applied.read().buffered_bytes();
        let spilled = self.mover.excess(buffered).map_or(Ok(0), |bytes| self.spill(bytes));
        self.mover.directory.pressure.set_spill_failure(spilled.clone().err());
        spilled
    }

    pub(super) fn spill(&self, bytes: u64) -> Result<u64, Error> {
        let written = self.mover.spill(&mut StateLock::Shared(&self.applied), bytes)?;
        self.mirror.iter().for_each(|mirror| mirror.value_file_finished());
        Ok(written)
    }

    fn clean(&self, files: &[Arc<ValueFile>]) -> Result<(), Error> {
        self.mover.clean(&mut StateLock::Shared(&self.applied), files)?;
        self.mirror.iter().for_each(|mirror| mirror.value_file_finished());
        Ok(())
    }

    /// Moves the readable values out of a file that has failed a check.
    pub(super) fn salvage(&self, file: &Arc<ValueFile>) -> Result<(), Error> {
        self.clean(std::slice::from_ref(file))?;
        file.set_salvaged();
        let lost = self.applied.read().value_file(file.info.number()).map_or(0, |used| used.live_values);
        if lost == 0 {
            return Ok(());
        }
        self.mirror.iter().for_each(|mirror| mirror.report_damage(file.corrupt("has damaged values")));
        // Without the note, a restart would make the tree look healthy until the next read or check.
        let ValueDirectory { disk, path, .. } = &*self.mover.directory;
        match disk
            .open(&self.mover.directory.damage_note(file.info), OpenMode::CreateNew)
            .and_then(|_| disk.sync_dir(path))
        {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(self.mover.failure("note a damaged file", error))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn files_in_use(&self) -> Vec<FileUse> {
        self.applied.read().value_files().iter().filter(|used| used.live_values > 0).cloned().collect()
    }

    /// Does the most urgent work on existing files, and returns whether there was any.
    fn tidy(&self, rounds: &mut RoundState) -> Result<bool, Error> {
        let (files, debt) = (self.files_in_use(), std::mem::take(&mut rounds.cleaning_debt));
        let pressure = &self.mover.directory.pressure;
        let can_return = |used: &&FileUse| {
            !pressure.spills && !used.file.has_failed() && used.live_bytes < pressure.spare_memory()
        };
        let to_clean = policy::files_to_clean(&files, self.mover.file_bytes(), rounds.is_space_low);
        // Cleaning takes space at once, and frees it only after snapshots, for which it must leave room.
        let may_clean =
            !rounds.is_space_low || self.mover.dead.bytes() <= self.mover.limits.value_reserve_bytes / 4;
        if let Some(used) = files.iter().find(|used| used.file.needs_salvage()) {
            self.salvage(&used.file)?;
        } else if let Some(used) = files.iter().find(can_return) {
            self.mover.restore(&mut StateLock::Shared(&self.applied), &used.file)?;
        } else if may_clean && !to_clean.is_empty() {
            self.clean(&to_clean.iter().map(|used| used.file.clone()).collect::<Vec<_>>())?;
            rounds.cleaning_debt = debt.saturating_sub(to_clean.into_iter().map(policy::dead_bytes).sum());
        } else if let Some(file) = rounds.unchecked.pop() {
            file.upgrade().iter().for_each(|file| file_format::check(file));
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Schedules the work that depends on time.
    fn patrol(&self, rounds: &mut RoundState) {
        let (files, now) = (self.files_in_use(), Instant::now());
        let doubtful: Vec<_> = files.iter().filter(|used| used.file.may_recover()).collect();
        rounds.reread = match rounds.reread {
            Some((last, pause)) if now < last + pause => Some((last, pause)),
            _ if doubtful.is_empty() => None,
            earlier => {
                doubtful.iter().for_each(|used| used.file.retry_salvage());
                Some((now, earlier.map_or(RETRY_INTERVAL, |(_, pause)| MAX_REREAD_PAUSE.min(pause * 2))))
            }
        };
        if now < rounds.patrolled.0 + PATROL_INTERVAL || !rounds.unchecked.is_empty() {
            return;
        }
        let span = (rounds.patrolled.1, self.clock.wall_millis());
        rounds.patrolled = (now, span.1);
        for FileUse { file, .. } in &files {
            file.check_name();
            if policy::is_check_due(file.info.id, span, self.mover.limits.value_check_interval) {
                rounds.unchecked.push(Arc::downgrade(file));
            }
        }
    }

    fn remove_dead_files(&self) -> Result<(), Error> {
        let ValueMover { dead, directory, .. } = &*self.mover;
        if self.applied.read().value_files().iter().any(|used| used.live_values == 0) {
            let files = self.applied.write().take_dead_files();
            files.iter().for_each(|file| dead.add(file));
        }
        dead.remove_unused(directory, &self.snapshots)
            .map_err(|error| self.mover.failure("remove value files", error))
    }

    /// Refuses new values while there is still room for the snapshots that release dead files. Returns whether space
    /// is that low.
    fn check_free_space(&self) -> bool {
        let ValueDirectory { disk, path, pressure, .. } = &*self.mover.directory;
        let needed = self
            .mover
            .limits
            .value_reserve_bytes
            .saturating_add(2 * uncompressed_bytes(&self.applied.read()));
        // The directory does not exist before the first spill.
        let free = path.ancestors().take(2).find_map(|dir| disk.available(dir).ok().flatten());
        let too_little = free.filter(|free| *free < needed);
        pressure.set_disk_full(too_little.filter(|_| pressure.spills).map(|free| {
            let message = format!(
                "the disk of {} is nearly full: {} MiB are free, and {} MiB are reserved for snapshots and cleaning, so \
                 new values are rejected; delete keys or streams, or enlarge the disk",
                path.display(),
                free >> 20,
                needed.div_ceil(1 << 20)
            );
            Error::new(ErrorKind::Unavailable, message).with_source(io::Error::from(io::ErrorKind::StorageFull))
        }));
        too_little.is_some()
    }

    /// Makes a snapshot due if that frees enough space, even in a tree without new writes.
    fn request_snapshot(&self, rounds: &mut RoundState) {
        let ValueMover { dead, limits, owed_snapshots, .. } = &*self.mover;
        let newest = self.snapshots.newest();
        let (number, mut owed) = (newest.map(|newest| newest.number), owed_snapshots.load(Ordering::Relaxed));
        if std::mem::replace(&mut rounds.newest_snapshot, number) != number {
            dead.count_snapshot();
            owed = owed.saturating_sub(1);
            owed_snapshots.store(owed, Ordering::Relaxed);
        }
        // Once all values are back in memory, snapshots without references let an older release open the tree again.
        let has_returned = !limits.values_on_disk && !self.applied.read().has_value_files();
        let tolerated_bytes = if has_returned || rounds.is_space_low {
            0
        } else {
            limits.value_garbage_bytes.max(newest.map_or(0, |newest| newest.bytes))
        };
        self.snapshots.request_after(number.filter(|_| owed > 0 || dead.need_snapshot(tolerated_bytes)));
    }
}
