//! [`TreeRecovery`]: rebuilds the state of a tree from its disk: the newest intact snapshot, then the log above it.
//!
//! No fault is ignored in silence. A damaged snapshot is logged, and the one before it is tried; one of another log is
//! logged and ignored. But a tree is never opened with less than it held: neither when the log begins above what the
//! snapshot covers, nor when it ends below what the snapshot holds, nor without a log where there are snapshots.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::replay::{Replay, Replayed};
use super::snapshot::{SnapshotFile, Snapshots, load};
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::dead_letters::TreeLetters;
use crate::disk::Disk;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::{Incarnation, Lsn};
use crate::record::Interest;
use crate::tasks::Tasks;
use crate::tree::replication::seed::{SeedBook, SeedRecord};
use crate::tree::store::State;
use crate::wal::{FoundLog, LogIdentity, LogSource, LogStart, Visitor, WalStorage, WriterStart};

/// The result of recovery, from which a tree continues.
pub(super) struct RecoveredTree {
    pub(super) storage: Arc<dyn WalStorage>,
    /// The identity of the log.
    pub(super) identity: LogIdentity,
    pub(super) state: State,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) seeds: Arc<SeedBook>,
    pub(super) start: WriterStart,
}

/// The inputs of recovery.
pub(super) struct TreeRecovery {
    pub(super) disk: Arc<dyn Disk>,
    /// The tree's own directory.
    pub(super) dir: PathBuf,
    /// Where the log is.
    pub(super) log: Arc<dyn LogSource>,
    /// The identity of a new log.
    pub(super) new: LogIdentity,
    pub(super) tasks: Tasks,
    pub(super) clock: Arc<HybridClock>,
    pub(super) letters: Option<Arc<TreeLetters>>,
    /// Which keys are to be held.
    pub(super) interest: Interest,
}

/// Where a replay begins.
struct Begin {
    state: State,
    observed: VersionVector,
    /// Which snapshot it begins with.
    number: Option<u64>,
    /// What the log must still have: from here, and up to there.
    from: Lsn,
    end: Lsn,
}

impl TreeRecovery {
    /// Reads everything.
    ///
    /// # Errors
    /// `Corrupt` for damage and loss, with the way out; `Refused` when something that is pinned has changed.
    pub(super) async fn run(self) -> Result<RecoveredTree, Error> {
        let found = self.log.find(&self.new.tree).await?;
        if let Some(found) = &found {
            found.identity.check_pinned(&self.new)?;
        }
        let known = found.as_ref().map_or_else(|| self.new.clone(), |found| found.identity.clone());
        let (snapshots, files, seeds) = self.find_files(found.as_ref()).await?;
        let begin = self.begin(&snapshots, files, &known).await?;
        let seeds = self.settle_seeds(seeds, &snapshots, begin.number, known.incarnation).await?;
        let seeds = self.settle_interest(seeds, found.is_none(), known.incarnation).await?;
        let (from, end) = (begin.from, begin.end);
        let (opened, mut state, observed) = self.replay(begin, known).await?;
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
        let prune = move || {
            pruned.drop_below(base.unwrap_or_default());
            pruned.drop_before(first);
            pruned.prune();
        };
        self.tasks.blocking(prune).await?;
        let seeds = Arc::new(
            SeedBook::new(self.disk, self.dir, identity.incarnation, seeds)
                .owing(&state.progress().watermarks),
        );
        Ok(RecoveredTree { storage: opened.storage, identity, state, snapshots, seeds, start })
    }

    /// Where the log is, for people.
    fn location(&self) -> String {
        self.log.location(&self.new.tree)
    }

    /// The files beside the log: snapshots, and the record of seeds.
    async fn find_files(
        &self,
        found: Option<&FoundLog>,
    ) -> Result<(Arc<Snapshots>, Vec<SnapshotFile>, SeedRecord), Error> {
        let (disk, dir) = (self.disk.clone(), self.dir.clone());
        let known = found.map(|found| found.identity.incarnation);
        let (incarnation, is_there) =
            (known.unwrap_or(self.new.incarnation), found.is_some_and(|found| found.has_groups));
        let location = self.location();
        let files = move || {
            let (snapshots, files) = Snapshots::find(disk.clone(), dir.join("snapshots"), incarnation)?;
            if !is_there && snapshots.found_any() {
                return Err(no_log(&location, &snapshots));
            }
            // Files of a tree whose log was never created, because of a crash, belong to nothing.
            let seeds = match known {
                Some(known) => SeedRecord::load(disk.as_ref(), &dir, known)?,
                None => SeedRecord::default(),
            };
            Ok::<_, StorageError>((Arc::new(snapshots), files, seeds))
        };
        Ok(self.tasks.blocking(files).await??)
    }

    /// The state of the newest snapshot that can be used, or an empty one.
    async fn begin(
        &self,
        snapshots: &Snapshots,
        files: Vec<SnapshotFile>,
        known: &LogIdentity,
    ) -> Result<Begin, Error> {
        let own = self.new.cluster.tag();
        for file in files.into_iter().map(Arc::new) {
            match load(&file, own, known.partitions, &self.interest, &self.tasks).await? {
                Ok(state) => {
                    let header = &file.header;
                    self.clock.observe(header.clock);
                    tracing::info!(
                        path = %snapshots.path(header.number).display(),
                        covered = %header.covered,
                        entries = file.footer.entries,
                        "snapshot loaded"
                    );
                    return Ok(Begin {
                        state,
                        observed: header.observed.clone(),
                        number: Some(header.number),
                        from: header.covered,
                        end: file.footer.end,
                    });
                }
                Err(fault) => snapshots.pass_over(&file, &fault),
            }
        }
        let mut state = State::new(own, self.new.partitions);
        state.set_interest(self.interest.clone());
        Ok(Begin { state, observed: VersionVector::default(), number: None, from: Lsn::ZERO, end: Lsn::ZERO })
    }

    /// Completes a seed whose snapshot is what the tree begins with, and gives up one that is not. What lies before the
    /// last seed is no beginning: the log does not lead from there to here.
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
                "{}: snapshot {base} holds what this tree was seeded with, and neither it nor a later one can be used (the log lines above name those that were tried): put the directory of this tree back from a copy, or remove it whole and let the peers seed it",
                snapshots.dir().display()
            );
            return Err(Error::new(ErrorKind::Corrupt, said));
        }
        if pending.is_none() {
            return Ok(record);
        }
        let (snapshots, disk, dir) = (snapshots.clone(), self.disk.clone(), self.dir.clone());
        let stored = self.tasks.blocking(move || {
            if let Some(number) = given_up {
                snapshots.take_back(number).map_err(|error| {
                    let said = format!("{}: snapshot {number} cannot be removed", snapshots.dir().display());
                    StorageError::new(StorageErrorKind::Io, said).with_source(error)
                })?;
            }
            record.store(disk.as_ref(), &dir, incarnation)?;
            snapshots.drop_below(record.base.unwrap_or_default());
            Ok::<_, StorageError>(record)
        });
        Ok(stored.await??)
    }

    /// Takes over which keys are held from now on; durable before anything follows from it.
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
        let stored = self.tasks.blocking(move || {
            disk.create_dir_all(&dir).map_err(|error| {
                let said = format!("{} cannot be made", dir.display());
                StorageError::new(StorageErrorKind::Io, said).with_source(error)
            })?;
            record.store(disk.as_ref(), &dir, incarnation)?;
            Ok::<_, StorageError>(record)
        });
        let record = stored.await??;
        if !new {
            let seeded = record.widening.is_some();
            tracing::warn!(%tree, %before, now = %record.held, seeded, "other keys are held than before");
        }
        Ok(record)
    }

    /// Opens the log, and applies what lies above the beginning.
    async fn replay(
        &self,
        begin: Begin,
        known: LogIdentity,
    ) -> Result<(LogStart, State, VersionVector), Error> {
        // Records that were left out on arrival are left out again.
        let mut state = begin.state;
        state.set_parked(self.letters.as_ref().map(|letters| letters.parked()).unwrap_or_default());
        let replayed = Replayed {
            state,
            observed: begin.observed,
            own: self.new.cluster.tag(),
            known,
            clock: self.clock.clone(),
            location: self.location(),
            from: begin.from,
            told: Instant::now(),
        };
        // The provider may show groups on any thread, and owns what it shows them to.
        let replay = Arc::new(Mutex::new(Some(Replay::new(replayed, self.tasks.clone()))));
        let shown = replay.clone();
        let visit: Visitor =
            Box::new(move |group| shown.lock().iter_mut().for_each(|replay| replay.push(group)));
        let opened = self.log.open(self.new.clone(), begin.from, visit).await?;
        let finish = move || replay.lock().take().and_then(Replay::finish);
        let mut replayed = self.tasks.blocking(finish).await?.ok_or_else(|| {
            let location = self.location();
            let said = format!("{location}: applying the log came to a stop; the log lines above say why");
            Error::new(ErrorKind::Corrupt, said)
        })?;
        for letter in self.letters.iter().flat_map(|letters| letters.replayed()) {
            replayed.state.apply_letter(&letter);
        }
        Ok((opened, replayed.state, replayed.observed))
    }
}

fn no_log(location: &str, snapshots: &Snapshots) -> StorageError {
    StorageError::new(
        StorageErrorKind::Corrupt,
        format!(
            "{location} holds no log, but {} has snapshots: the log of this tree is gone; put the directory of this tree back from a copy, or remove it whole and let the peers send their writes again",
            snapshots.dir().display()
        ),
    )
}

/// Files that the system could not read may be intact: nothing is lost yet, so opening the tree fails instead of going
/// on without them.
fn refuse_without_what_could_not_be_read(snapshots: &Snapshots) -> Result<(), Error> {
    let Some(number) = snapshots.unread() else { return Ok(()) };
    let said = format!(
        "{}: the system could not read it (the log lines above say why), and without it writes are missing: look after the disk, then start again; if it stays unreadable, put the directory of this tree back from a copy, or remove it whole and let the peers send their writes again",
        snapshots.path(number).display()
    );
    Err(Error::new(ErrorKind::Unavailable, said))
}

/// The log must reach from what the snapshot covers to what it holds, and further.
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
            "{location}: the log begins at {first}, and no snapshot that reaches up to there can be used (the log lines above name those that were tried): writes are lost here; put the directory of this tree back from a copy, or remove it and let the peers send their writes again"
        );
        return Err(Error::new(ErrorKind::Corrupt, said));
    }
    if next < end {
        let said = format!(
            "{location}: the log ends at {next}, and the newest snapshot holds writes up to {end}: the log has lost its end, or was put back from an older copy than the snapshots; put back both from one copy, or move the newest file of snapshots/ away to go on with what the log holds: then those writes are lost here, and peers that have them will say that this cluster has gone back"
        );
        return Err(Error::new(ErrorKind::Corrupt, said));
    }
    Ok(())
}
