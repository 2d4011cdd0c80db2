//! Lists the files of a data directory for a checkpoint, and notices files that another program has removed.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{DiskFile, OpenMode, read_whole};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Incarnation, TreeName};
use tidewire_core::wal::{TreeFile, WalStorage};

use super::directory::{Directory, LocalDir, io_error, tree_prefix};

/// The files of a tree that are replaced as a whole.
const SMALL_FILES: [&str; 4] =
    [TreeFile::Seed.path(), TreeFile::RunHistory.path(), "wal/MANIFEST", "wal/TRIM"];
const SEGMENT: &str = ".seg";
const SNAPSHOT: &str = ".snap";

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
    /// A segment or a snapshot. For the same path and log, the first `length` bytes never change.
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
            self.expected.extend(names.iter().map(|name| expectation(&format!("{prefix}{name}"))));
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
        // The coordinator removes a torn `INTENTS` by itself.
        let present = present.into_iter().filter(|path| path != INTENTS_FILE);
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
        for name in self.names(tree)?.into_iter().filter(|name| !name.ends_with(SEGMENT)) {
            let path = format!("{prefix}{name}");
            let contents = if name.ends_with(SNAPSHOT) {
                self.open_snapshot(&path, log)?
            } else {
                self.read_small(&path)?.map(Contents::Small)
            };
            files.extend(contents.map(|contents| CutFile { path, contents }));
        }
        Ok(())
    }

    /// Returns the trees that have a directory or an open log.
    fn trees(&self) -> Result<BTreeSet<TreeName>, Error> {
        let names = self.list_folder("trees")?;
        let on_disk = names.iter().filter_map(|name| TreeName::new(name.as_str()).ok());
        Ok(on_disk.chain(self.logs.keys().cloned()).collect())
    }

    /// Returns the small files, segments and finished snapshots of a tree, relative to its directory.
    fn names(&self, tree: &TreeName) -> Result<Vec<String>, Error> {
        let mut names = self.list_folder(&format!("trees/{tree}"))?;
        names.retain(|name| SMALL_FILES.contains(&name.as_str()));
        for (folder, ending) in [("wal", SEGMENT), ("snapshots", SNAPSHOT)] {
            let inside = self.list_folder(&format!("trees/{tree}/{folder}"))?;
            let paths = inside.iter().map(|name| format!("{folder}/{name}"));
            names.extend(paths.filter(|path| path.ends_with(ending) || SMALL_FILES.contains(&path.as_str())));
        }
        Ok(names)
    }

    fn list_folder(&self, relative: &str) -> Result<Vec<String>, Error> {
        Ok(self.if_present(relative, |path| self.dir.disk.list(path))?.unwrap_or_default())
    }

    fn read_small(&self, relative: &str) -> Result<Option<Bytes>, Error> {
        self.if_present(relative, |path| read_whole(self.dir.disk.as_ref(), path).map(Bytes::from))
    }

    /// Returns `None` if the tree has just removed the snapshot, which it does only with those that it no longer needs.
    fn open_snapshot(&self, relative: &str, log: Incarnation) -> Result<Option<Contents>, Error> {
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
