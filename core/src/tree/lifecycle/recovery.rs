//! [`TreeRecovery`]: rebuilds the state of a tree from the newest intact snapshot and the log after it.
//!
//! No fault is silently ignored. A damaged snapshot is logged and the previous one is tried. A snapshot of another log
//! is logged and skipped. Recovery fails if it would lose data, which is the case if the log begins after the position
//! that the snapshot covers, if it ends before the last write in the snapshot, or if there are snapshots but no log.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::replay::{Replay, ReplayPhase, Replayed, replayed_at};
use super::replay_checks::ReplayChecks;
use super::replay_monitor::{ReplayMonitor, ReplayProgress};
use super::replay_saver::ReplaySaver;
use super::replay_start::ReplayStart;
use crate::causal::Watermarks;
use crate::clock::HybridClock;
use crate::dead_letters::{Fate, TreeLetters};
use crate::disk::Disk;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::{Incarnation, Lsn};
use crate::limits::Limits;
use crate::record::Interest;
use crate::tasks::Tasks;
use crate::tree::replication::seed::{SeedBook, SeedFile, SeedRecord};
use crate::tree::snapshot::{SnapshotFile, Snapshots};
use crate::tree::store::State;
use crate::tree::values::ValueMover;
use crate::wal::{FoundLog, LogIdentity, LogSource, LogStart, Mirror, Visitor, WalStorage, WriterStart};

/// The result of recovery, from which a tree continues.
pub(super) struct RecoveredTree {
    pub(super) storage: Arc<dyn WalStorage>,
    pub(super) mirror: Option<Arc<dyn Mirror>>,
    /// The identity of the log.
    pub(super) identity: LogIdentity,
    pub(super) state: State,
    pub(super) checks: ReplayChecks,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) values: Arc<ValueMover>,
    pub(super) seeds: Arc<SeedBook>,
    pub(super) start: WriterStart,
}

/// The inputs of recovery.
pub(super) struct TreeRecovery {
    pub(super) disk: Arc<dyn Disk>,
    /// The tree's own directory.
    pub(super) dir: PathBuf,
    /// The source that finds and opens the log.
    pub(super) log: Arc<dyn LogSource>,
    /// Set if the site has several nodes.
    pub(super) mirror: Option<Arc<dyn Mirror>>,
    /// The identity to use if the log has to be created.
    pub(super) new: LogIdentity,
    pub(super) tasks: Tasks,
    pub(super) clock: Arc<HybridClock>,
    pub(super) letters: Option<Arc<TreeLetters>>,
    /// The keys to store.
    pub(super) interest: Interest,
    pub(super) limits: Limits,
    pub(super) values: Arc<ValueMover>,
    pub(super) monitor: ReplayMonitor,
}

impl TreeRecovery {
    /// Loads the snapshot and replays the log.
    ///
    /// # Errors
    /// Returns `Corrupt`, with recovery advice, if data is damaged or lost. Returns `Refused` if a setting that was
    /// fixed at creation has changed.
    pub(super) async fn run(self) -> Result<RecoveredTree, Error> {
        let mut may_resume = true;
        loop {
            if let Some(recovered) = Box::pin(self.attempt(may_resume)).await? {
                return Ok(recovered);
            }
            may_resume = false;
        }
    }

    /// Returns `None` if the replay resumed, but the resume point turned out to belong to another history of the log.
    async fn attempt(&self, may_resume: bool) -> Result<Option<RecoveredTree>, Error> {
        let progress = self.monitor.begin(&self.new.tree);
        let found = self.log.find(&self.new.tree).await?;
        if let Some(found) = &found {
            found.identity.check_pinned(&self.new)?;
        }
        let known = found.as_ref().map_or_else(|| self.new.clone(), |found| found.identity.clone());
        let (snapshots, files, seeds) = self.find_files(found.as_ref()).await?;
        let begin = self.load_start(&snapshots, files, &known, may_resume).await?;
        let seeds = self.settle_seeds(seeds, &snapshots, begin.base.number, known.incarnation).await?;
        let seeds = self.settle_interest(seeds, found.is_none(), known.incarnation).await?;
        let (from, end) = (begin.base.from, begin.base.end);
        if begin.phase == ReplayPhase::Applying && snapshots.resume_points.exist() {
            let snapshots = snapshots.clone();
            self.tasks.blocking(move || snapshots.resume_points.clear()).await?;
        }
        let Some((opened, Replayed { mut state, mut observed, checks, .. })) =
            self.replay(begin, known, &snapshots, progress).await?
        else {
            snapshots.resume_points.report_unusable(&"the log was cut or replaced");
            return Ok(None);
        };
        // After an interrupted seed, local writes depend on writes that this site lacks. The next snapshot has to record
        // that, because the instance floors need it when those local writes are no longer replayed.
        observed.join(&state.own_dependencies());
        check_that_nothing_is_lost(&self.location(), &opened, &snapshots, from, end)?;
        state.set_next_lsn(opened.next_lsn);
        let identity = opened.identity;
        let marks = state.progress().watermarks.origin(identity.cluster.tag());
        let start = WriterStart {
            lsn: opened.next_lsn,
            sequence: opened.next_group,
            offsets: marks.map(|marks| marks.iter().map(|(_, mark)| mark.next).collect()).unwrap_or_default(),
            observed,
        };
        let (pruned, first, base) = (snapshots.clone(), opened.storage.bounds().first, seeds.base);
        let values = self.values.clone();
        let prune = move || {
            pruned.drop_below(base.unwrap_or_default());
            pruned.drop_before(first);
            pruned.prune();
            values.finish_opening(&state).map(|()| state)
        };
        let state = self.tasks.blocking(prune).await??;
        let seeds = self.open_seed_book(seeds, &state.progress().watermarks, identity.incarnation).await?;
        Ok(Some(RecoveredTree {
            storage: opened.storage,
            mirror: self.mirror.clone(),
            identity,
            state,
            checks,
            snapshots,
            values: self.values.clone(),
            seeds,
            start,
        }))
    }

    /// Stores what a seed must cover if this start has widened the interest. That is known only after the replay.
    async fn open_seed_book(
        &self,
        mut record: SeedRecord,
        covered: &Watermarks,
        incarnation: Incarnation,
    ) -> Result<Arc<SeedBook>, Error> {
        let (file, stored) = (self.seed_file(incarnation), record.clone());
        record.require_coverage(covered);
        if record != stored {
            file.store(&record).await?;
        }
        Ok(Arc::new(self.tasks.blocking(move || SeedBook::new(file, record)).await?))
    }

    fn seed_file(&self, incarnation: Incarnation) -> SeedFile {
        SeedFile {
            disk: self.disk.clone(),
            dir: self.dir.clone(),
            tree: self.new.tree.clone(),
            incarnation,
            mirror: self.mirror.clone(),
            tasks: self.tasks.clone(),
        }
    }

    /// Returns the location of the log, for messages.
    fn location(&self) -> String {
        self.log.location(&self.new.tree)
    }

    /// Finds the snapshots and loads the seed record.
    async fn find_files(
        &self,
        found: Option<&FoundLog>,
    ) -> Result<(Arc<Snapshots>, Vec<SnapshotFile>, SeedRecord), Error> {
        let (disk, dir) = (self.disk.clone(), self.dir.clone());
        let known = found.map(|found| found.identity.incarnation);
        let (incarnation, is_there) =
            (known.unwrap_or(self.new.incarnation), found.is_some_and(|found| found.has_groups));
        let (location, values) = (self.location(), self.values.clone());
        let files = move || {
            let (snapshots, files) = Snapshots::find(disk.clone(), dir.join("snapshots"), incarnation)?;
            if !is_there && snapshots.found_any() {
                return Err(no_log(&location, &snapshots));
            }
            values.remove_leftovers(&snapshots);
            // If a crash prevented the log from being created, any other files of the tree are meaningless.
            let seeds = match known {
                Some(known) => SeedRecord::load(disk.as_ref(), &dir, known)?,
                None => SeedRecord::default(),
            };
            Ok::<_, StorageError>((Arc::new(snapshots), files, seeds))
        };
        Ok(self.tasks.blocking(files).await??)
    }

    /// Completes a pending seed if its snapshot is the one that was loaded, and abandons it otherwise. A snapshot from
    /// before the latest seed cannot be used, because the log does not contain the seeded rows.
    async fn settle_seeds(
        &self,
        mut record: SeedRecord,
        snapshots: &Arc<Snapshots>,
        number: Option<u64>,
        incarnation: Incarnation,
    ) -> Result<SeedRecord, Error> {
        let pending = record.pending.as_ref().map(|(pending, _)| *pending);
        if pending.is_some() && pending == number {
            record.settle();
        }
        let given_up = record.pending.take().map(|(pending, _)| pending);
        if given_up.is_some_and(|number| snapshots.unread() == Some(number)) {
            refuse_without_what_could_not_be_read(snapshots)?;
        }
        if let Some(base) = record.base.filter(|base| number.is_none_or(|number| number < *base)) {
            refuse_without_what_could_not_be_read(snapshots)?;
            let said = format!(
                "{}: cannot use snapshot {base}, which contains this tree's seed, or any later snapshot (see the \
                 log lines above); restore the tree's directory from a copy, or move it away and start once with \
                 `tidewire serve --rejoin`",
                snapshots.dir().display()
            );
            return Err(Error::new(ErrorKind::Corrupt, said));
        }
        if pending.is_none() {
            return Ok(record);
        }
        if let Some(number) = given_up {
            let snapshots = snapshots.clone();
            let removed = self.tasks.blocking(move || {
                snapshots.take_back(number).map_err(|error| {
                    let said = format!("{}: cannot remove snapshot {number}", snapshots.dir().display());
                    StorageError::new(StorageErrorKind::Io, said).with_source(error)
                })
            });
            // The record must keep naming the snapshot for as long as the store may have it.
            if let (true, Some(mirror)) = (removed.await??, &self.mirror) {
                mirror.store_snapshots().await?;
            }
        }
        self.seed_file(incarnation).store(&record).await?;
        let (snapshots, base) = (snapshots.clone(), record.base.unwrap_or_default());
        self.tasks.blocking(move || snapshots.drop_below(base)).await?;
        Ok(record)
    }

    /// Stores the new interest durably, before anything depends on it.
    async fn settle_interest(
        &self,
        mut record: SeedRecord,
        new: bool,
        incarnation: Incarnation,
    ) -> Result<SeedRecord, Error> {
        let before = record.held.clone();
        if !record.hold(&self.interest, new) {
            return Ok(record);
        }
        let (disk, dir, tree) = (self.disk.clone(), self.dir.clone(), self.new.tree.clone());
        let created = self.tasks.blocking(move || {
            disk.create_dir_all(&dir).map_err(|error| {
                let said = format!("cannot create {}", dir.display());
                StorageError::new(StorageErrorKind::Io, said).with_source(error)
            })
        });
        created.await??;
        self.seed_file(incarnation).store(&record).await?;
        if !new {
            let seeded = record.widening.is_some();
            tracing::info!(%tree, %before, now = %record.held, seeded, "the tree's interest has changed");
        }
        Ok(record)
    }

    /// Opens the log and applies the records after the starting point. Returns `None` if the log does not match the resume
    /// point.
    async fn replay(
        &self,
        begin: ReplayStart,
        known: LogIdentity,
        snapshots: &Arc<Snapshots>,
        mut progress: ReplayProgress,
    ) -> Result<Option<(LogStart, Replayed)>, Error> {
        let (base, at) = (begin.base, begin.state.next_lsn());
        // A replay that resumes also reads the last group that the resume point covers.
        let from =
            if begin.phase == ReplayPhase::Applying { at } else { Lsn::new(at.get().saturating_sub(1)) };
        let expected_bytes = self.log.estimate_replay_bytes(&self.new.tree, at).await;
        let cost = progress.start_log(at.since(base.from), expected_bytes);
        let abandoned = CancellationToken::new();
        let _abandon_on_drop = abandoned.clone().drop_guard();
        // Dead letters were skipped when they arrived, so the replay must skip them too.
        let mut state = begin.state;
        state.set_parked(self.letters.as_ref().map(|letters| letters.parked()).unwrap_or_default());
        let mut letters: Vec<_> = self.letters.iter().flat_map(|letters| letters.replayed()).collect();
        letters.sort_by_key(replayed_at);
        let later = letters.split_off(letters.partition_point(|letter| replayed_at(letter) <= at));
        state.reapply_letters(&letters);
        let replayed = Replayed {
            checks: ReplayChecks::new(&state, base.end),
            state,
            observed: begin.observed,
            own: self.new.cluster.tag(),
            known,
            clock: self.clock.clone(),
            values: self.values.clone(),
            phase: begin.phase,
            progress,
            saver: ReplaySaver {
                snapshots: snapshots.clone(),
                limits: self.limits.clone(),
                base_tag: base.tag,
                base_end: base.end,
                since: Instant::now(),
                cost,
                abandoned,
            },
            interrupt: self.monitor.interruption().clone(),
            letters: later.into(),
        };
        let (opened, mut replayed) = self.open_log(from, replayed).await?;
        match replayed.phase {
            ReplayPhase::Verifying { .. } => return Ok(None),
            ReplayPhase::Interrupted => return Err(Error::shutting_down()),
            ReplayPhase::Applying => replayed.progress.complete(),
        }
        let mut last = Vec::from(std::mem::take(&mut replayed.letters));
        for letter in &last {
            replayed.state.apply_letter(letter);
        }
        // A backup can contain a replay that came after the end of its log. The next snapshot will contain it.
        let end = replayed.state.next_lsn();
        last.retain(|letter| replayed_at(letter) > end);
        if let Some(letters) = self.letters.as_ref().filter(|_| !last.is_empty()) {
            letters.settle_all(&last, Fate::Replayed(end)).await?;
        }
        Ok(Some((opened, replayed)))
    }

    /// Opens the log, and passes its groups after `from` to `replayed`.
    async fn open_log(&self, from: Lsn, replayed: Replayed) -> Result<(LogStart, Replayed), Error> {
        // The provider takes ownership of the visitor and may call it on any thread.
        let replay = Arc::new(Mutex::new(Some(Replay::new(replayed, self.tasks.clone()))));
        let shown = replay.clone();
        let visit: Visitor =
            Box::new(move |group| shown.lock().iter_mut().for_each(|replay| replay.push(group)));
        let opened = self.log.open(self.new.clone(), from, visit).await?;
        let finish = move || replay.lock().take().and_then(Replay::finish);
        let replayed = self.tasks.blocking(finish).await?.ok_or_else(|| {
            let location = self.location();
            let said = format!("{location}: cannot replay the log; see the log lines above for the cause");
            Error::new(ErrorKind::Corrupt, said)
        })?;
        Ok((opened, replayed))
    }
}

fn no_log(location: &str, snapshots: &Snapshots) -> StorageError {
    StorageError::new(
        StorageErrorKind::Corrupt,
        format!(
            "{location} contains no log, but {} has snapshots: the log of this tree is missing; restore the \
             tree's directory from a copy, or move it away and start once with `tidewire serve --rejoin`",
            snapshots.dir().display()
        ),
    )
}

/// Fails if a snapshot could not be read because of an I/O error. The file may be intact, so nothing is lost yet.
fn refuse_without_what_could_not_be_read(snapshots: &Snapshots) -> Result<(), Error> {
    let Some(number) = snapshots.unread() else { return Ok(()) };
    let said = format!(
        "{}: cannot read this snapshot (see the log lines above), and writes would be missing without it; check \
         the disk and start again. If the file is still unreadable, restore the tree's directory from a copy, or \
         move it away and start once with `tidewire serve --rejoin`.",
        snapshots.path(number).display()
    );
    Err(Error::new(ErrorKind::Unavailable, said))
}

/// Checks that the log spans at least from the position that the snapshot covers to the last write in it.
fn check_that_nothing_is_lost(
    location: &str,
    opened: &LogStart,
    snapshots: &Snapshots,
    from: Lsn,
    end: Lsn,
) -> Result<(), Error> {
    let (first, next) = (opened.storage.bounds().first, opened.next_lsn);
    if first > from {
        refuse_without_what_could_not_be_read(snapshots)?;
        let said = format!(
            "{location}: the log begins at {first}, and no usable snapshot covers the earlier writes (see the log \
             lines above), so they are lost on this site; restore the tree's directory from a copy, or move it \
             away and start once with `tidewire serve --rejoin`"
        );
        return Err(Error::new(ErrorKind::Corrupt, said));
    }
    if next < end {
        let said = format!(
            "{location}: the log ends at {next}, but the newest snapshot contains writes up to {end}. The log was \
             truncated, or restored from an older copy than the snapshots. Restore both from the same copy, or \
             move the newest file out of snapshots/ to continue from the log alone. In that case the later \
             writes are lost on this site, and peers that have them will report that its log went back."
        );
        return Err(Error::new(ErrorKind::Corrupt, said));
    }
    Ok(())
}
