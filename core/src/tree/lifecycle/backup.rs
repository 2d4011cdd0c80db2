//! Backup and restore of a tree.
//!
//! A backup copies a consistent set of files: a snapshot with its value files, the log and the seed record. After a restore,
//! this module keeps the copy from accepting writes too early and keeps its readers from missing changes.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;

use crate::contract::RestoredTree;
use crate::disk::{Disk, OpenMode};
use crate::error::{Error, ErrorKind, StorageError};
use crate::id::{Hlc, Incarnation, Lsn};
use crate::record::Mutation;
use crate::tree::gate::Access;
use crate::tree::handle::Tree;
use crate::tree::replication::seed::SeedRecord;
use crate::tree::replication::verify::Era;
use crate::tree::snapshot::Snapshots;
use crate::tree::{VALUES_DIR, snapshot_value_files};
use crate::wal::{Conditional, CopiedFile, TreeFile};

/// Prepares the restored files of a tree, before the tree is opened. Blocks the calling thread.
///
/// `incarnation` and `end` identify the restored log and its end. `now_ms` is the current time in milliseconds since
/// the Unix epoch.
///
/// A reader may have a cursor into the history that was lost, and the log will grow past that cursor with different
/// changes. Each restore therefore counts as a new seed, so a reader with an earlier cursor first receives snapshot
/// rows.
///
/// # Errors
/// Fails if the files cannot be read or the seed record cannot be written.
pub fn settle_restored(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    incarnation: Incarnation,
    end: Lsn,
    now_ms: u64,
) -> Result<RestoredTree, StorageError> {
    let mut record = SeedRecord::load(disk.as_ref(), dir, incarnation)?;
    let before = record.number();
    // The number must increase, even if the clock has gone backward.
    record.restored_ms = now_ms.max(before.get() + 1);
    record.store(disk.as_ref(), dir, incarnation)?;
    Ok(RestoredTree { end, seeds: (before, record.number()) })
}

/// Removes the snapshots of a closed tree that contain writes from `end` on, which is where its log ends. Blocks.
///
/// Only a node of a site in a store can have such snapshots, after a power failure, because it does not sync its logs.
///
/// # Errors
/// Fails if the snapshots cannot be listed or removed.
pub fn discard_snapshots_past(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    incarnation: Incarnation,
    end: Lsn,
) -> Result<(), Error> {
    let (snapshots, files) = Snapshots::find(disk.clone(), dir.join("snapshots"), incarnation)?;
    for file in files.iter().filter(|file| file.footer.end > end) {
        let path = snapshots.path(file.name.number());
        disk.remove(&path).and_then(|()| disk.sync_dir(snapshots.dir())).map_err(|error| {
            Error::new(ErrorKind::Unavailable, format!("cannot remove {}", path.display())).with_source(error)
        })?;
    }
    Ok(())
}

/// A tree that has a recent snapshot, and whose files are about to be copied.
#[derive(Debug)]
pub struct TreeBackup {
    tree: Tree,
    era: Era,
}

impl TreeBackup {
    /// Returns the files needed to open the tree in its current state. Only opens them, so it is quick.
    ///
    /// # Errors
    /// Fails like [`Tree::files`].
    pub async fn files(&self) -> Result<Vec<CopiedFile>, Error> {
        self.files_boxed().await
    }

    #[inline(never)]
    fn files_boxed(&self) -> BoxFuture<'_, Result<Vec<CopiedFile>, Error>> {
        Box::pin(async move {
            let tree = self.tree.clone();
            let files = self.tree.0.tasks.blocking(move || tree.open_current_files()).await??;
            self.check_not_seeded()?;
            files.ok_or_else(|| self.tree.log_is_not_in_files())
        })
    }

    /// Checks that the tree has changed only through its log since the backup began.
    ///
    /// # Errors
    /// Returns `Unavailable` if the tree was seeded or its interest changed.
    pub fn check_not_seeded(&self) -> Result<(), Error> {
        self.tree.comparisons().check_era(&self.era)
    }
}

impl Tree {
    /// Returns the files needed to open the tree in its current state.
    ///
    /// Writes a snapshot first if the newest one is too old. The caller must prevent trimming until the files have been
    /// copied.
    ///
    /// # Errors
    /// Returns `Unavailable` while the tree is being seeded or if a file cannot be read or written, and `Refused` if
    /// the log is not stored in files.
    #[doc(hidden)]
    pub async fn files(&self) -> Result<Vec<CopiedFile>, Error> {
        self.begin_backup().await?.files().await
    }

    /// Checks that a backup can copy the log, without writing anything.
    ///
    /// # Errors
    /// Returns `Refused` if the log is not stored in files.
    #[doc(hidden)]
    pub async fn check_log_is_in_files(&self) -> Result<(), Error> {
        let tree = self.clone();
        // Files that cannot be opened are reported when they are copied.
        let has_none = self.0.tasks.blocking(move || matches!(tree.0.storage.files(), Ok(None))).await?;
        if has_none { Err(self.log_is_not_in_files()) } else { Ok(()) }
    }

    fn log_is_not_in_files(&self) -> Error {
        let message = format!(
            "the log of tree {} is not stored in files; back it up in its own storage, together with data_dir",
            self.0.identity.tree
        );
        Error::new(ErrorKind::Refused, message)
    }

    /// Does the slow part of [`files`](Self::files), so that the files of several trees can then be listed together.
    ///
    /// # Errors
    /// Returns `Unavailable` while the tree is being seeded or if the snapshot cannot be written.
    #[doc(hidden)]
    pub async fn begin_backup(&self) -> Result<TreeBackup, Error> {
        self.begin_backup_boxed().await
    }

    #[inline(never)]
    fn begin_backup_boxed(&self) -> BoxFuture<'_, Result<TreeBackup, Error>> {
        Box::pin(async move {
            let era = self.comparisons().era()?;
            let behind = self.last_snapshot().map(|last| self.0.storage.bytes_after(last.covered));
            // The last snapshot may name a damaged file whose values have been repaired or moved since.
            if behind.is_none_or(|bytes| bytes > self.0.limits.snapshot_stop_bytes)
                || self.has_failed_value_files()
            {
                self.snapshot().await?;
            }
            Ok(TreeBackup { tree: self.clone(), era })
        })
    }

    /// Opens the files to copy, and starts over if newer snapshots have replaced them in the meantime.
    fn open_current_files(&self) -> Result<Option<Vec<CopiedFile>>, Error> {
        loop {
            let last = self.last_snapshot();
            match self.open_files() {
                Err(_) if self.last_snapshot() != last => {}
                opened => {
                    return opened.map_err(|error| {
                        let is_damage = error.kind() == io::ErrorKind::InvalidData;
                        let kind = if is_damage { ErrorKind::Corrupt } else { ErrorKind::Unavailable };
                        Error::new(kind, format!("cannot read the files of tree {}", self.0.identity.tree))
                            .with_source(error)
                    });
                }
            }
        }
    }

    /// Opens the value files that a snapshot names. They stay readable even if the tree removes them.
    fn open_value_files(&self, snapshot: &CopiedFile) -> io::Result<Vec<CopiedFile>> {
        let mut files = Vec::new();
        for named in snapshot_value_files(snapshot.file.as_ref())? {
            let place = format!("{VALUES_DIR}/{}", named.name());
            let path = self.0.seeds.dir().join(&place);
            match self.0.seeds.disk().open(&path, OpenMode::Read) {
                Ok(file) if file.len()? >= named.bytes => {
                    files.push(CopiedFile { place, file, bytes: named.bytes, is_fixed: true });
                }
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {
                    self.suspect_value_file(named.id);
                    let message = format!(
                        "{} is missing or truncated; try again once `tidewire status` shows no damage",
                        path.display()
                    );
                    return Err(io::Error::new(io::ErrorKind::InvalidData, message));
                }
            }
        }
        Ok(files)
    }

    /// Opens the files to copy. Returns `None` if the log is not stored in files.
    fn open_files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        let open = |path: &Path, place: String, is_fixed| {
            let file = self.0.seeds.disk().open(path, OpenMode::Read)?;
            Ok::<_, io::Error>(CopiedFile { place, bytes: file.len()?, file, is_fixed })
        };
        let mut files = Vec::new();
        if let Some(last) = self.last_snapshot() {
            let path = self.0.snapshots.path(last.number);
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let snapshot = open(&path, format!("snapshots/{name}"), true)?;
            if self.has_values_on_disk() {
                files = self.open_value_files(&snapshot)?;
            }
            files.push(snapshot);
        }
        // The log is listed after the snapshot, so it reaches at least as far.
        let Some(log) = self.0.storage.files()? else { return Ok(None) };
        files.extend(log);
        let seeds = self.0.seeds.dir().join(TreeFile::Seed.path());
        if self.0.seeds.disk().exists(&seeds)? {
            files.push(open(&seeds, TreeFile::Seed.path().to_owned(), false)?);
        }
        Ok(Some(files))
    }

    /// Sets whether this site was restored and may still lack some of its own writes. While it does, it closes no new
    /// timestamps, because the missing writes are older than its clock.
    #[doc(hidden)]
    pub fn set_catching_up(&self, is_catching_up: bool) {
        self.0.seeds.catching_up.store(is_catching_up, Ordering::SeqCst);
    }

    /// Returns the highest timestamp that a restored site may close, or `None` if it is not catching up.
    pub(in crate::tree) fn closed_limit(&self) -> Option<Hlc> {
        let is_catching_up = self.0.seeds.catching_up.load(Ordering::SeqCst);
        is_catching_up.then(|| self.0.applied.shown().claimed.frontier.get(self.0.identity.origin()))
    }

    /// Returns an HLC up to which every write of this site is applied, or zero if none can be given now.
    pub(in crate::tree) async fn local_closed(&self) -> Hlc {
        match self.closed_limit() {
            Some(limit) => limit,
            None => self.0.writer.local_promise().await.unwrap_or(Hlc::ZERO),
        }
    }

    /// Checks that this site may write, either for a client or on its own behalf.
    pub(in crate::tree) fn check_writable(&self) -> Result<(), Error> {
        self.check_open_for_writes()?;
        self.0.seeds.check_writable()?;
        self.check_disk(crate::limits::DiskUse::Removal, 0)
    }

    /// Appends the mutations of streams and consumers to the log, unless writes are being rejected.
    pub(in crate::tree) async fn append(&self, mutations: &[Mutation]) -> Result<Hlc, Error> {
        self.admit(Access::Write).await?;
        self.check_writable()?;
        self.0.writer.append(mutations).await
    }

    /// Like [`append`](Self::append), but only if the conditions of the write hold.
    pub(in crate::tree) async fn append_if(&self, write: &Conditional) -> Result<Hlc, Error> {
        self.admit(Access::Write).await?;
        self.check_writable()?;
        let written = self.append_between_merges(write).await;
        self.checked_write(written).await
    }
}
