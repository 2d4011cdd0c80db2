//! [`Snapshots`]: manages the snapshot files of a tree, and determines how much of the log they need.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::file::{SnapshotFault, SnapshotFile, snapshot_value_files};
use super::footer::SnapshotFooter;
use super::header::SnapshotHeader;
use super::name::SnapshotName;
use super::resume_point::ResumePoints;
use super::schedule::SnapshotTriggers;
use super::writer::SnapshotWriter;
use crate::disk::{Disk, OpenMode};
use crate::error::{Error, StorageError, StorageErrorKind};
use crate::id::{Incarnation, Lsn};
use crate::latest::Latest;

/// The number of snapshots to keep.
const KEPT: usize = 2;

/// Information about a usable snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The number of the snapshot. Later snapshots have higher numbers.
    pub number: u64,
    /// The position from which the log is replayed after loading this snapshot.
    pub covered: Lsn,
    /// The end of the log when the snapshot was finished. All of its entries have lower positions.
    pub end: Lsn,
    /// The number of entries, including tombstones.
    pub entries: u64,
    /// The size of the file in bytes.
    pub bytes: u64,
    /// The time at which the snapshot was started, in milliseconds since the Unix epoch.
    pub written_ms: u64,
}

impl SnapshotInfo {
    pub(in crate::tree) fn of(header: &SnapshotHeader, footer: &SnapshotFooter, bytes: u64) -> Self {
        Self {
            number: header.number,
            covered: header.covered,
            end: footer.end,
            entries: footer.entries,
            bytes,
            written_ms: header.written_ms,
        }
    }
}

#[derive(Debug, Default)]
struct KeptSnapshots {
    /// The usable ones, oldest first.
    usable: Vec<SnapshotInfo>,
    /// The damaged or unreadable snapshots. They are removed once two newer ones exist.
    damaged: Vec<SnapshotName>,
    /// A finished snapshot that does not count, because the site's store has not confirmed it.
    unconfirmed: Option<SnapshotName>,
    /// The newest snapshot that failed with an I/O error. Its contents may be intact.
    unread: Option<SnapshotName>,
    /// The snapshot that was read back and allows trimming by itself, because the disk has no room for a second.
    relied_on: Option<u64>,
    /// The number of the next one.
    next: u64,
}

/// The snapshots of one tree.
pub(crate) struct Snapshots {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    found_any: bool,
    kept: Mutex<KeptSnapshots>,
    /// Held while a snapshot is written.
    pub(in crate::tree) writing: tokio::sync::Mutex<()>,
    pub(in crate::tree) resume_points: ResumePoints,
    /// The tree's own settings for automatic snapshots.
    pub(super) triggers: Latest<SnapshotTriggers>,
    /// Changes with each automatic snapshot.
    pub(super) scheduled: Latest<()>,
    /// Increases after snapshots were added or removed.
    pub(in crate::tree) generation: Latest<u64>,
    /// While the snapshot with this number is the newest, another one is due.
    pub(super) outdated: Latest<Option<u64>>,
    /// Changes when a snapshot that frees disk space has become due without a write.
    pub(super) wasteful: Latest<()>,
    /// When the snapshot that is due first failed, and the last error.
    pub(super) failing: Mutex<Option<(Instant, Error)>>,
}

impl Snapshots {
    /// Finds the snapshots of a log and removes unfinished files left by a crash. Also returns the usable files, newest
    /// first. Damaged snapshots and snapshots of another log are logged and skipped. Blocks.
    pub(in crate::tree) fn find(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        incarnation: Incarnation,
    ) -> Result<(Self, Vec<SnapshotFile>), StorageError> {
        let listed = if disk.exists(&dir).map_err(|error| unreadable(&dir, error))? {
            disk.list(&dir).map_err(|error| unreadable(&dir, error))?
        } else {
            Vec::new()
        };
        let mut kept = KeptSnapshots::default();
        let mut files = Vec::new();
        for name in listed.iter().filter_map(|name| SnapshotName::of_file(name)) {
            kept.next = name.number().saturating_add(1);
            match SnapshotFile::open(disk.as_ref(), &dir, name) {
                Ok(file) if file.header.incarnation == incarnation => {
                    kept.usable.push(SnapshotInfo::of(&file.header, &file.footer, file.bytes));
                    files.push(file);
                }
                Ok(_) => tracing::warn!(
                    path = %dir.join(name.file()).display(),
                    "ignoring a snapshot from before the log was recreated; remove the file"
                ),
                Err(fault) => kept.pass_over(&dir, name, &fault),
            }
        }
        files.reverse();
        let found_any = listed.iter().any(|name| SnapshotName::of_file(name).is_some());
        let (kept, writing) = (Mutex::new(kept), tokio::sync::Mutex::default());
        let snapshots = Self {
            resume_points: ResumePoints::new(disk.clone(), dir.with_file_name("resume")),
            triggers: Latest::new(SnapshotTriggers::default()),
            disk,
            dir,
            found_any,
            kept,
            writing,
            generation: Latest::new(0),
            outdated: Latest::new(None),
            scheduled: Latest::new(()),
            wasteful: Latest::new(()),
            failing: Mutex::default(),
        };
        snapshots.remove_all(listed.iter().filter(|name| SnapshotName::is_temporary(name)).cloned());
        Ok((snapshots, files))
    }

    /// Marks a snapshot that seemed usable as unusable.
    pub(in crate::tree) fn pass_over(&self, file: &SnapshotFile, fault: &SnapshotFault) {
        let mut kept = self.kept.lock();
        kept.usable.retain(|info| info.number != file.name.number());
        kept.pass_over(&self.dir, file.name, fault);
    }

    /// Returns the newest snapshot that failed with an I/O error and may be intact.
    pub(in crate::tree) fn unread(&self) -> Option<u64> {
        self.kept.lock().unread.map(SnapshotName::number)
    }

    /// Returns whether any snapshot file, usable or not, existed at startup.
    pub(in crate::tree) fn found_any(&self) -> bool {
        self.found_any
    }

    /// The path of a snapshot.
    pub(in crate::tree) fn path(&self, number: u64) -> PathBuf {
        self.dir.join(SnapshotName::new(number).file())
    }

    /// Returns the directory of the snapshots.
    pub(in crate::tree) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest usable one.
    pub(in crate::tree) fn newest(&self) -> Option<SnapshotInfo> {
        self.kept.lock().usable.last().copied()
    }

    /// Returns the number of usable snapshots.
    pub(in crate::tree) fn count(&self) -> usize {
        self.kept.lock().usable.len()
    }

    /// Returns the older of the two kept snapshots, or the only one if the tree [relies on](Self::rely_on) it.
    pub(super) fn older(&self) -> Option<SnapshotInfo> {
        let kept = self.kept.lock();
        let relied_on = kept.usable.last().filter(|newest| kept.relied_on == Some(newest.number));
        kept.usable.iter().rev().nth(KEPT - 1).or(relied_on).copied()
    }

    /// Returns the position below which recovery does not need the log, or zero if there is no older snapshot.
    /// Even if the newest snapshot is damaged, the previous one and the log from this position give the complete state.
    pub(in crate::tree) fn checkpoint(&self) -> Lsn {
        self.older().map_or(Lsn::ZERO, |older| older.covered)
    }

    /// Opens a finished snapshot. Blocks.
    pub(in crate::tree) fn open(&self, number: u64) -> Result<SnapshotFile, SnapshotFault> {
        SnapshotFile::open(self.disk.as_ref(), &self.dir, SnapshotName::new(number))
    }

    /// Reads a snapshot completely and, if it is intact, removes the earlier ones. Blocks.
    pub(super) fn keep_only(&self, number: u64) -> Result<(), StorageError> {
        let read =
            |file: SnapshotFile| (0..file.chunks()).try_for_each(|at| file.read(at..at + 1, |_| Ok(())));
        self.open(number).and_then(read).map_err(|fault| {
            let message = format!("cannot read {} back", self.path(number).display());
            StorageError::new(StorageErrorKind::Io, message).with_source(fault)
        })?;
        self.drop_below(number);
        Ok(())
    }

    /// Makes the only snapshot the checkpoint.
    pub(super) fn rely_on(&self, number: u64) {
        self.kept.lock().relied_on = Some(number);
    }

    /// Allocates the number of the next snapshot. Numbers are never reused.
    pub(in crate::tree) fn next_number(&self) -> u64 {
        let mut kept = self.kept.lock();
        let number = kept.next;
        kept.next += 1;
        number
    }

    /// Begins a file. Blocks.
    pub(in crate::tree) fn begin(
        &self,
        header: &SnapshotHeader,
        chunk_bytes: usize,
    ) -> io::Result<SnapshotWriter> {
        SnapshotWriter::create(self.disk.clone(), &self.dir, header, chunk_bytes)
    }

    /// Creates the directory ahead of the first snapshot, because that takes a block too. Blocks.
    pub(in crate::tree) fn create_dir(&self) -> io::Result<()> {
        self.disk.create_dir_all(&self.dir)
    }

    /// Records a finished snapshot that waits for the site's store. Removes the previous one if that was never confirmed.
    /// Blocks.
    pub(super) fn set_unconfirmed(&self, number: u64) {
        let abandoned = self.kept.lock().unconfirmed.replace(SnapshotName::new(number));
        self.remove_all(abandoned.map(SnapshotName::file));
    }

    /// Keeps the next snapshot from removing the unconfirmed one.
    pub(super) fn confirm(&self) {
        self.kept.lock().unconfirmed = None;
    }

    /// Registers a durable snapshot and removes the obsolete ones. Blocks.
    pub(in crate::tree) fn add(&self, info: SnapshotInfo) {
        self.kept.lock().usable.push(info);
        *self.failing.lock() = None;
        self.resume_points.clear();
        self.prune();
    }

    /// Removes all but the newest two, and the damaged ones that are older than these. Blocks.
    pub(in crate::tree) fn prune(&self) {
        let superfluous: Vec<String> = {
            let mut kept = self.kept.lock();
            let excess = kept.usable.len().saturating_sub(KEPT);
            let mut names: Vec<SnapshotName> =
                kept.usable.drain(..excess).map(|info| SnapshotName::new(info.number)).collect();
            if let [older, _] = kept.usable[..] {
                names.extend(kept.damaged.extract_if(.., |name| name.number() < older.number));
            }
            names.into_iter().map(SnapshotName::file).collect()
        };
        self.remove_all(superfluous);
    }

    /// Removes the snapshots that cover less than `log`, the first position of the log. They were already due for
    /// removal, and must not take the place of a usable snapshot. Blocks.
    pub(in crate::tree) fn drop_before(&self, log: Lsn) {
        let older: Vec<SnapshotInfo> =
            self.kept.lock().usable.extract_if(.., |info| info.covered < log).collect();
        self.remove_all(older.into_iter().map(|info| SnapshotName::new(info.number).file()));
    }

    /// Removes the temporary file of an unfinished snapshot. Blocks.
    pub(in crate::tree) fn discard(&self, number: u64) {
        let temporary = SnapshotName::new(number).temporary();
        if self.disk.exists(&self.dir.join(&temporary)).unwrap_or(true) {
            self.remove_all([temporary]);
        }
    }

    /// Removes the snapshots with lower numbers, from which the log cannot rebuild the current state. Blocks.
    pub(in crate::tree) fn drop_below(&self, number: u64) {
        let lower: Vec<String> = {
            let mut kept = self.kept.lock();
            let all = kept.usable.iter().map(|info| SnapshotName::new(info.number));
            let all = all.chain(kept.damaged.iter().copied()).filter(|name| name.number() < number);
            let lower = all.map(SnapshotName::file).collect();
            kept.usable.retain(|info| info.number >= number);
            kept.damaged.retain(|name| name.number() >= number);
            lower
        };
        self.remove_all(lower);
    }

    /// Removes one snapshot, finished or begun; durable when it returns. Returns whether a file existed. Blocks.
    pub(in crate::tree) fn take_back(&self, number: u64) -> io::Result<bool> {
        let name = SnapshotName::new(number);
        if !self.disk.exists(&self.dir)? {
            return Ok(false);
        }
        self.kept.lock().usable.retain(|info| info.number != number);
        let mut existed = false;
        for path in [name.temporary(), name.file()].map(|file| self.dir.join(file)) {
            if self.disk.exists(&path)? {
                self.disk.remove(&path)?;
                existed = true;
            }
        }
        self.generation.modify(|generation| *generation += 1);
        self.disk.sync_dir(&self.dir).map(|()| existed)
    }

    /// Removes files and logs any failure. A file that remains is found again at the next start.
    fn remove_all(&self, names: impl IntoIterator<Item = String>) {
        let mut removed = false;
        for name in names {
            let path = self.dir.join(name);
            match self.disk.remove(&path) {
                Ok(()) => removed = true,
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "cannot remove an obsolete snapshot")
                }
            }
        }
        self.generation.modify(|generation| *generation += 1);
        if removed && let Err(error) = self.disk.sync_dir(&self.dir) {
            tracing::warn!(
                dir = %self.dir.display(),
                %error,
                "cannot sync the directory; removed snapshots may reappear after a crash"
            );
        }
    }

    /// Makes a snapshot due unless there is a newer one than `number`. `None` withdraws the request.
    pub(in crate::tree) fn request_after(&self, number: Option<u64>) {
        if self.outdated.get() != number {
            self.outdated.set(number);
        }
    }

    /// Returns the ids of the value files that any snapshot or resume point on disk names, usable or not. Returns `None`
    /// if one of them is too damaged to tell. Blocks.
    pub(in crate::tree) fn named_value_files(&self) -> io::Result<Option<BTreeSet<u64>>> {
        let mut named = BTreeSet::new();
        for dir in [&self.dir, &self.resume_points.dir] {
            if !self.disk.exists(dir)? {
                continue;
            }
            for name in self.disk.list(dir)?.iter().filter(|name| SnapshotName::of_file(name).is_some()) {
                let path = dir.join(name);
                match self
                    .disk
                    .open(&path, OpenMode::Read)
                    .and_then(|file| snapshot_value_files(file.as_ref()))
                {
                    Ok(files) => named.extend(files.iter().map(|file| file.id)),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                        tracing::warn!(path = %path.display(), %error, "keeping all value files while this snapshot is unreadable");
                        return Ok(None);
                    }
                    Err(error) => return Err(error),
                }
            }
            // A snapshot that was found to be gone must not reappear after a crash, without its value files.
            self.disk.sync_dir(dir)?;
        }
        Ok(Some(named))
    }

    /// Returns the free space on the snapshots' disk, if it is known. Blocks.
    pub(in crate::tree) fn available(&self) -> Option<u64> {
        self.disk.available(self.dir.parent()?).ok().flatten()
    }
}

impl KeptSnapshots {
    fn pass_over(&mut self, dir: &Path, name: SnapshotName, fault: &SnapshotFault) {
        let path = dir.join(name.file());
        let source = std::error::Error::source(fault).map(ToString::to_string);
        tracing::error!(path = %path.display(), %fault, source, "cannot use a snapshot; trying the previous one");
        if let SnapshotFault::Io(_) = fault {
            self.unread = self.unread.max(Some(name));
        }
        // Snapshots of a newer program are left alone.
        if !fault.is_newer() {
            self.damaged.push(name);
        }
    }
}

fn unreadable(dir: &Path, error: io::Error) -> StorageError {
    StorageError::new(StorageErrorKind::Io, format!("cannot list {}", dir.display())).with_source(error)
}
