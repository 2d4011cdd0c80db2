//! The files of a tree as they are at one moment, for a backup: a snapshot, the log, and the record of seeds. And what keeps a
//! restored copy from writing, and its readers from missing something.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::contract::RestoredTree;
use crate::disk::{Disk, OpenMode};
use crate::error::{Error, ErrorKind, StorageError};
use crate::id::{Hlc, Incarnation, Lsn};
use crate::record::Mutation;
use crate::tree::handle::Tree;
use crate::tree::replication::seed::SeedRecord;
use crate::wal::{Conditional, CopiedFile};

/// Settles the files of a tree that were copied into a directory, before the tree is opened. `end` is where its log ends, which
/// is of this incarnation; `now_ms` is the time of day in milliseconds since 1970. Blocks.
///
/// A reader may keep a cursor of the history that was lost, and the log grows past it with other changes. So the restore
/// counts as a seed, each anew: a reader that comes with a cursor from before it gets the state first.
///
/// # Errors
/// When the files cannot be read, or the record of seeds cannot be written.
pub fn settle_restored(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    incarnation: Incarnation,
    end: Lsn,
    now_ms: u64,
) -> Result<RestoredTree, StorageError> {
    let mut record = SeedRecord::load(disk.as_ref(), dir, incarnation)?;
    let before = record.number();
    // Higher than before, also by a clock that went back.
    record.restored_ms = now_ms.max(before.get() + 1);
    record.store(disk.as_ref(), dir, incarnation)?;
    Ok(RestoredTree { end, seeds: (before, record.number()) })
}

impl Tree {
    /// The files from which the tree opens as it is now. Writes a snapshot first if the newest one is old. Nothing may be trimmed
    /// until they are copied.
    ///
    /// # Errors
    /// `Unavailable` while the tree is seeded, and when a file cannot be written or read. `Refused` for a log that is not in
    /// files.
    #[doc(hidden)]
    pub async fn files(&self) -> Result<Vec<CopiedFile>, Error> {
        let era = self.era()?;
        let behind = self.last_snapshot().map(|last| self.0.storage.bytes_after(last.covered));
        if behind.is_none_or(|bytes| bytes > self.0.limits.snapshot_stop_bytes) {
            self.snapshot().await?;
        }
        let tree = self.clone();
        let files = self.0.tasks.blocking(move || tree.open_files()).await?.map_err(|error| {
            let said = format!("the files of tree {} cannot be read", self.0.identity.tree);
            Error::new(ErrorKind::Unavailable, said).with_source(error)
        })?;
        self.check_era(&era)?;
        files.ok_or_else(|| {
            let tree = &self.0.identity.tree;
            let said = format!(
                "the log of tree {tree} is not in files: back it up where it is kept, together with data_dir"
            );
            Error::new(ErrorKind::Refused, said)
        })
    }

    /// None if the log is not in files.
    fn open_files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        let open = |path: &Path, place: String, is_fixed| {
            let file = self.0.seeds.disk().open(path, OpenMode::Read)?;
            Ok::<_, io::Error>(CopiedFile { place, bytes: file.len()?, file, is_fixed })
        };
        let mut files = Vec::new();
        if let Some(last) = self.last_snapshot() {
            let path = self.0.snapshots.path(last.number);
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            files.push(open(&path, format!("snapshots/{name}"), true)?);
        }
        // The log reaches at least as far as the snapshot, because it is looked at later.
        let Some(log) = self.0.storage.files()? else { return Ok(None) };
        files.extend(log);
        let seeds = self.0.seeds.dir().join("SEED");
        if self.0.seeds.disk().exists(&seeds)? {
            files.push(open(&seeds, "SEED".to_owned(), false)?);
        }
        Ok(Some(files))
    }

    /// Takes no writes of callers from now on, and says why; None: takes them again. What peers send is applied all the same.
    #[doc(hidden)]
    pub fn refuse_writes(&self, why: Option<String>) {
        self.0.seeds.refuse_writes(why);
    }

    /// Checks that this cluster may write, for callers or by itself.
    pub(in crate::tree) fn check_writable(&self) -> Result<(), Error> {
        self.0.seeds.check_writable()
    }

    /// Writes to the log what belongs to streams and consumers, unless writes are refused.
    pub(in crate::tree) async fn append(&self, mutations: &[Mutation]) -> Result<Hlc, Error> {
        self.check_writable()?;
        self.0.writer.append(mutations).await
    }

    /// As [`append`](Self::append), if what is found allows it.
    pub(in crate::tree) async fn append_if(&self, write: &Conditional) -> Result<Hlc, Error> {
        self.check_writable()?;
        self.0.writer.append_if(write).await
    }
}
