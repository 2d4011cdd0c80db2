//! Lists the files of a data directory for a checkpoint, and notices files that another program has removed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{DiskFile, OpenMode, TreeFileKind, read_whole};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Incarnation, TreeName};
use tidewire_core::tree::{VALUES_DIR, snapshot_value_files};
use tidewire_core::wal::WalStorage;

use super::directory::{Directory, LocalDir, io_error, tree_prefix};

const SEGMENT: &str = ".seg";
const SNAPSHOT: &str = ".snap";
const VALUES: &str = ".val";
/// How often the files of a tree are listed before a checkpoint gives up, because its snapshots keep being replaced.
const LISTING_ATTEMPTS: usize = 4;

/// A file that belongs in a checkpoint.
#[derive(Clone, Debug)]
pub struct CutFile {
    /// The path relative to the data directory, separated by slashes.
    pub path: String,
    /// The contents at the time of the cut.
    pub contents: Contents,
}

/// The contents of a [`CutFile`].
#[derive(Clone)]
pub enum Contents {
    /// A small file, which may be replaced as a whole.
    Small(Bytes),
    /// A segment, a snapshot or a value file. For the same path and log, the first `length` bytes never change.
    AppendOnly {
        /// The open file. It may not have been synced.
        file: Arc<dyn DiskFile>,
        /// The number of bytes that belong in the checkpoint. The file may be longer.
        length: u64,
        /// The incarnation of the tree's log, which changes if the tree is deleted and created again.
        log: Incarnation,
    },
}

impl std::fmt::Debug for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Small(bytes) => write!(f, "Small({} bytes)", bytes.len()),
            Self::AppendOnly { length, log, .. } => write!(f, "AppendOnly({length} bytes of log {log})"),
        }
    }
}

/// Lists the files of a data directory that no process is using, sorted by path. Blocks.
///
/// Like a start, this discards an incomplete write at the end of each log.
///
/// # Errors
/// Returns `Corrupt` if a log is damaged, and `Unavailable` if a file cannot be read.
pub fn list_files(dir: &LocalDir) -> Result<Vec<CutFile>, Error> {
    Directory::new(dir.clone()).list()
}

/// Returns what a later listing must still contain, given that `path` exists now. Segments and snapshots come and go,
/// but the last one of a tree stays.
pub(super) fn expectation(path: &str) -> String {
    match (path.rsplit_once('/'), [SEGMENT, SNAPSHOT].into_iter().find(|ending| path.ends_with(ending))) {
        (Some((folder, _)), Some(ending)) => format!("{folder}/*{ending}"),
        _ => path.to_owned(),
    }
}

pub(super) fn lost(path: &Path) -> Error {
    let message = format!(
        "{} was removed, replaced or truncated by another program; the node restores its files from the store",
        path.display()
    );
    Error::new(ErrorKind::Corrupt, message)
}

impl Directory {
    /// Records the files that exist now, so that a later listing fails if they are lost.
    pub(super) fn expect_present_files(&mut self) -> Result<(), Error> {
        for tree in self.trees()? {
            let (prefix, names) = (tree_prefix(&tree), self.names(&tree)?);
            let names = names.iter().filter(|(_, kind)| *kind != TreeFileKind::Values);
            self.expected.extend(names.map(|(name, _)| expectation(&format!("{prefix}{name}"))));
        }
        Ok(())
    }

    /// Lists the files, sorted by path. No log may be opened or trimmed during the call.
    ///
    /// Fails with `Corrupt` if a file was lost, because a checkpoint without it would remove it from the store too.
    pub(super) fn list(&mut self) -> Result<Vec<CutFile>, Error> {
        let intents = match self.unsaved_intents.clone() {
            Some(intents) => Some(intents),
            None => self.read_small(INTENTS_FILE)?,
        };
        let intents =
            intents.map(|bytes| CutFile { path: INTENTS_FILE.to_owned(), contents: Contents::Small(bytes) });
        let mut files = Vec::from_iter(intents);
        for tree in self.trees()? {
            self.list_tree(&tree, &mut files)?;
        }
        files.sort_by(|one, other| one.path.cmp(&other.path));
        let present: BTreeSet<String> = files.iter().map(|file| expectation(&file.path)).collect();
        if let Some(missing) = self.expected.difference(&present).next() {
            return Err(lost(&self.dir.root.join(missing)));
        }
        // The coordinator removes a torn `INTENTS` by itself. Value files are expected as long as a snapshot names them.
        let present = present.into_iter().filter(|path| path != INTENTS_FILE && !path.ends_with(VALUES));
        let (snapshots, mut others): (BTreeSet<_>, BTreeSet<_>) =
            present.partition(|path| path.ends_with(SNAPSHOT));
        self.listed_snapshots = snapshots;
        self.expected.append(&mut others);
        Ok(files)
    }

    /// Records that the store has the files of the last listing.
    pub(super) fn expect_listed_snapshots(&mut self) {
        self.expected.append(&mut self.listed_snapshots);
    }

    fn list_tree(&mut self, tree: &TreeName, files: &mut Vec<CutFile>) -> Result<(), Error> {
        let (prefix, mut log) = (tree_prefix(tree), Incarnation::new(0));
        if let Some(storage) = self.log(tree)? {
            if let Some(path) = storage.lost_file() {
                return Err(lost(&path));
            }
            log = storage.manifest().incarnation;
            let listed =
                storage.files().map_err(|error| io_error("read", &self.dir.log_path(tree), error))?;
            files.extend(listed.into_iter().flatten().filter(|file| file.is_fixed).map(|segment| CutFile {
                path: format!("{prefix}{}", segment.place),
                contents: Contents::AppendOnly { file: segment.file, length: segment.bytes, log },
            }));
        }
        for _ in 0..LISTING_ATTEMPTS {
            let listed = self.open_beside_log(tree, log)?;
            if self.has_named_values(&prefix, &listed)? {
                files.extend(listed.into_iter().map(|(path, contents)| CutFile { path, contents }));
                return Ok(());
            }
        }
        Err(Error::new(
            ErrorKind::Unavailable,
            format!("the snapshots of tree {tree} changed while they were listed"),
        ))
    }

    /// Opens the files of a tree other than its segments. They include the value files that no snapshot names yet.
    fn open_beside_log(
        &self,
        tree: &TreeName,
        log: Incarnation,
    ) -> Result<BTreeMap<String, Contents>, Error> {
        let mut files = BTreeMap::new();
        for (name, kind) in self.names(tree)?.into_iter().filter(|(_, kind)| *kind != TreeFileKind::Segment) {
            let path = format!("{}{name}", tree_prefix(tree));
            let contents = if kind.is_append_only() {
                self.open_finished(&path, log)?
            } else {
                self.read_small(&path)?.map(Contents::Small)
            };
            files.extend(contents.map(|contents| (path, contents)));
        }
        Ok(files)
    }

    /// Returns whether `files` include every value file that their snapshots name. They may not if the tree has replaced
    /// a snapshot during the listing. The tree removes a snapshot before its value files, so if it remains, they are lost.
    fn has_named_values(&self, prefix: &str, files: &BTreeMap<String, Contents>) -> Result<bool, Error> {
        let exists = |path: &Path| self.dir.disk.exists(path).map_err(|error| io_error("read", path, error));
        for (path, contents) in files.iter().filter(|(path, _)| path.ends_with(SNAPSHOT)) {
            let (Contents::AppendOnly { file, .. }, snapshot) = (contents, self.dir.root.join(path)) else {
                continue;
            };
            let named = match snapshot_value_files(file.as_ref()) {
                // The tree removes no value file while a snapshot is unreadable.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => continue,
                named => named.map_err(|error| io_error("read", &snapshot, error))?,
            };
            let mut paths = named.into_iter().map(|file| format!("{prefix}{VALUES_DIR}/{}", file.name()));
            if let Some(absent) =
                paths.find(|path| !files.contains_key(path)).map(|path| self.dir.root.join(path))
            {
                return if !exists(&absent)? && exists(&snapshot)? { Err(lost(&absent)) } else { Ok(false) };
            }
        }
        Ok(true)
    }

    /// Returns the trees that have a directory or an open log.
    fn trees(&self) -> Result<BTreeSet<TreeName>, Error> {
        let names = self.list_folder("trees")?;
        let on_disk = names.iter().filter_map(|name| TreeName::new(name.as_str()).ok());
        Ok(on_disk.chain(self.logs.keys().cloned()).collect())
    }

    /// Returns the files of a tree that belong in a checkpoint, relative to its directory.
    fn names(&self, tree: &TreeName) -> Result<Vec<(String, TreeFileKind)>, Error> {
        let dir = self.dir.root.join("trees").join(tree.as_str());
        let names = TreeFileKind::list(self.dir.disk.as_ref(), &dir)
            .map_err(|error| io_error("read", &dir, error))?;
        Ok(names.into_iter().filter(|(_, kind)| kind.is_in_checkpoints()).collect())
    }

    fn list_folder(&self, relative: &str) -> Result<Vec<String>, Error> {
        Ok(self.if_present(relative, |path| self.dir.disk.list(path))?.unwrap_or_default())
    }

    fn read_small(&self, relative: &str) -> Result<Option<Bytes>, Error> {
        self.if_present(relative, |path| read_whole(self.dir.disk.as_ref(), path).map(Bytes::from))
    }

    /// Returns `None` if the tree has just removed the file, which it does only with those that it no longer needs.
    fn open_finished(&self, relative: &str, log: Incarnation) -> Result<Option<Contents>, Error> {
        self.if_present(relative, |path| {
            let file = self.dir.disk.open(path, OpenMode::Read)?;
            Ok(Contents::AppendOnly { length: file.len()?, file, log })
        })
    }

    fn if_present<T>(
        &self,
        relative: &str,
        read: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<Option<T>, Error> {
        let path = self.dir.root.join(relative);
        match read(&path) {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error("read", &path, error)),
        }
    }
}
