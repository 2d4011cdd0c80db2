//! [`Directory`], which applies journal entries to the files of a data directory. All of its calls block.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{Disk, FencedDisk, remove_all, write_atomically};
use tidewire_core::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use tidewire_core::id::{Incarnation, Lsn, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::record::Group;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::file::{FileStorage, OpenedLog};
use tidewire_core::wal::{Completion, FoundLog, LogIdentity, WalStorage};

use super::entry::Entry;

/// A position after the end of every log. Opening a log from there replays nothing.
const END: Lsn = Lsn::new(u64::MAX);

/// The incarnation and the end of each tree's log.
pub(crate) type LogEnds = BTreeMap<String, (u64, u64)>;

/// A node's data directory, with the components that access it.
#[derive(Clone)]
pub struct LocalDir {
    /// The disk that holds the directory.
    pub disk: Arc<dyn Disk>,
    /// The path of the directory.
    pub root: PathBuf,
    /// The limits of the logs.
    pub limits: Limits,
    /// The node's tasks, which outlive its cluster.
    pub tasks: Tasks,
}

impl std::fmt::Debug for LocalDir {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalDir").field("root", &self.root).finish_non_exhaustive()
    }
}

impl LocalDir {
    pub(super) fn log_path(&self, tree: &TreeName) -> PathBuf {
        self.root.join(tree_prefix(tree)).join("wal")
    }

    /// Returns the disk space that groups leave free for the headers and footers of segments, and for small files.
    pub(super) fn spare_bytes(&self) -> u64 {
        self.limits.segment_bytes_min()
    }

    pub(super) fn find_log(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        let (disk, path) = (self.disk.as_ref(), self.log_path(tree));
        let Some(identity) = LogIdentity::load(disk, &path)? else { return Ok(None) };
        Ok(Some(FoundLog { identity, has_groups: LogIdentity::has_segments(disk, &path)? }))
    }

    /// Opens or creates a log, and calls `visit` for each group that ends after `from`.
    pub(super) fn open_log(
        &self,
        new: LogIdentity,
        from: Lsn,
        visit: &mut dyn FnMut(&Arc<Group>),
    ) -> Result<OpenLog, StorageError> {
        let (fence, path) = (Arc::new(FencedDisk::new(self.disk.clone())), self.log_path(&new.tree));
        // Prefilling a segment only speeds up syncs, and these logs have none.
        let limits = Limits { fill_below_bytes: 0, ..self.limits.clone() };
        let OpenedLog { storage, next_lsn, .. } =
            FileStorage::open(fence.clone(), &path, new, limits, self.tasks.clone(), from, visit)?;
        Ok(OpenLog { storage, verified: Arc::new(Mutex::new(from.min(next_lsn))), fence })
    }
}

/// Returns the path of a tree's directory relative to the data directory, with a trailing slash.
pub(super) fn tree_prefix(tree: &TreeName) -> String {
    format!("trees/{tree}/")
}

pub(super) fn io_error(action: &str, path: &Path, error: io::Error) -> Error {
    StorageError::new(StorageErrorKind::Io, format!("cannot {action} {}", path.display()))
        .with_source(error)
        .into()
}

/// An open log. Once this is dropped, other handles of the log can no longer trim it or change its directory.
pub(super) struct OpenLog {
    pub(super) storage: Arc<FileStorage>,
    /// The position from which the next checkpoint verifies the log. The store has intact copies of earlier groups.
    pub(super) verified: Arc<Mutex<Lsn>>,
    fence: Arc<FencedDisk>,
}

impl Drop for OpenLog {
    fn drop(&mut self) {
        self.fence.close();
    }
}

/// The effect of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Applied,
    /// The log already has the group.
    Duplicate,
    /// The entry belongs to a log that does not exist.
    NoLog,
}

/// The files of a data directory.
pub(super) struct Directory {
    pub(super) dir: LocalDir,
    pub(super) logs: SmallMap<TreeName, OpenLog>,
    /// The latest intents, if the file does not have them. Only a start reads the file, so a batch need not write it.
    pub(super) unsaved_intents: Option<Bytes>,
    /// The files that must exist, in the form of [`expectation`](super::listing::expectation).
    pub(super) expected: BTreeSet<String>,
    /// The snapshots of the last listing, in the same form. They must exist only once the store has them, because a seed
    /// that cannot be stored removes its snapshot.
    pub(super) listed_snapshots: BTreeSet<String>,
    /// Whether a checkpoint may be reading files through open handles.
    pub(super) is_being_copied: bool,
}

impl Directory {
    pub(super) fn new(dir: LocalDir) -> Self {
        Self {
            dir,
            logs: SmallMap::new(),
            unsaved_intents: None,
            expected: BTreeSet::new(),
            listed_snapshots: BTreeSet::new(),
            is_being_copied: false,
        }
    }

    /// Applies an entry other than metadata. A group becomes readable only if `done` has not been abandoned.
    pub(super) fn apply(&mut self, entry: &Entry, done: Option<&Completion>) -> Result<Effect, Error> {
        match entry {
            Entry::Group { tree, log, group } => return self.append(tree, *log, group, done),
            Entry::Metadata(_) => {}
            Entry::CreateLog(identity) => self.create_log(identity)?,
            Entry::Enroll { tree, log, origin, incarnation } => {
                let Some(storage) = self.log_with(tree, *log)? else { return Ok(Effect::NoLog) };
                if !storage.manifest().origins.contains_key(&origin.tag()) {
                    storage.enroll_blocking(origin.clone(), *incarnation)?;
                }
            }
            Entry::RemoveTree(tree) => self.remove_tree(tree)?,
            Entry::File { tree, file, contents } => {
                self.replace(format!("{}{}", tree_prefix(tree), file.path()), contents.as_ref())?;
            }
            Entry::Intents(contents) => {
                self.unsaved_intents.clone_from(contents);
                if contents.is_none() {
                    self.replace(INTENTS_FILE.to_owned(), None)?;
                }
            }
        }
        Ok(Effect::Applied)
    }

    /// Makes everything durable that was applied.
    pub(super) fn sync(&mut self) -> Result<(), Error> {
        if let Some(intents) = self.unsaved_intents.take() {
            self.replace(INTENTS_FILE.to_owned(), Some(&intents))?;
        }
        for (tree, log) in &self.logs {
            let failed = |error| io_error("sync the log in", &self.dir.log_path(tree), error);
            let files = log.storage.files().map_err(failed)?.unwrap_or_default();
            for segment in files.iter().filter(|file| file.is_fixed) {
                segment.file.sync_data().map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Returns the log of a tree, and opens it if necessary.
    pub(super) fn log(&mut self, tree: &TreeName) -> Result<Option<Arc<FileStorage>>, Error> {
        if !self.logs.contains_key(tree)
            && let Some(found) = self.dir.find_log(tree)?.filter(|found| found.has_groups)
        {
            let identity = LogIdentity { tree: tree.clone(), ..found.identity };
            self.logs.insert(tree.clone(), self.dir.open_log(identity, END, &mut |_| {})?);
        }
        Ok(self.logs.get(tree).map(|log| log.storage.clone()))
    }

    fn log_with(&mut self, tree: &TreeName, log: Incarnation) -> Result<Option<Arc<FileStorage>>, Error> {
        Ok(self.log(tree)?.filter(|storage| storage.manifest().incarnation == log))
    }

    fn append(
        &mut self,
        tree: &TreeName,
        log: Incarnation,
        group: &Group,
        done: Option<&Completion>,
    ) -> Result<Effect, Error> {
        let Some(storage) = self.log_with(tree, log)? else { return Ok(Effect::NoLog) };
        let next = storage.next_group();
        if group.sequence() < next {
            return Ok(Effect::Duplicate);
        }
        if group.sequence() > next {
            let message = format!(
                "the journal continues the log of tree {tree} with group {}, but group {next} is missing",
                group.sequence()
            );
            return Err(Error::new(ErrorKind::Corrupt, message));
        }
        match done {
            Some(done) => storage.append_copy(group, done)?,
            None => {
                let done = Completion::new(drop);
                storage.append_copy(group, &done)?;
                done.complete(Ok(()));
            }
        }
        Ok(Effect::Applied)
    }

    fn create_log(&mut self, identity: &LogIdentity) -> Result<(), Error> {
        if !self.dir.find_log(&identity.tree)?.is_some_and(|found| found.has_groups) {
            let log = self.dir.open_log(identity.clone(), END, &mut |_| {})?;
            self.logs.insert(identity.tree.clone(), log);
        }
        Ok(())
    }

    fn remove_tree(&mut self, tree: &TreeName) -> Result<(), Error> {
        let prefix = tree_prefix(tree);
        self.logs.remove(tree);
        self.expected.retain(|path| !path.starts_with(&prefix));
        self.listed_snapshots.retain(|path| !path.starts_with(&prefix));
        // With threads, removed files are truncated step by step, which would spoil the handles of a checkpoint.
        let tasks = if self.is_being_copied { Tasks::new(Threads::Inline) } else { self.dir.tasks.clone() };
        let path = self.dir.root.join("trees").join(tree.as_str());
        remove_all(self.dir.disk.as_ref(), &tasks, &path).map_err(|error| io_error("remove", &path, error))
    }

    /// Durably replaces or removes the file at a relative path.
    fn replace(&mut self, relative: String, contents: Option<&Bytes>) -> Result<(), Error> {
        let (disk, path) = (self.dir.disk.as_ref(), self.dir.root.join(&relative));
        let parent = path.parent().unwrap_or(&self.dir.root);
        let Some(contents) = contents else {
            self.expected.remove(&relative);
            let removed = match disk.remove(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed.and_then(|()| disk.sync_dir(parent)),
            };
            return removed.map_err(|error| io_error("remove", &path, error));
        };
        let written = disk.create_dir_all(parent).and_then(|()| write_atomically(disk, &path, contents));
        self.expected.insert(relative);
        written.map_err(|error| io_error("write", &path, error))
    }
}
