//! [`MemDisk`], an in-memory disk that tracks which data and names are durable, to simulate crashes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::contract::{DirLock, Disk, DiskFile, OpenMode};
use super::failure::DiskFailure;
use super::mem_file::{MemFile, MemHandle, MemVitals};
use super::mem_names::{Files, NameChange, Names};

/// An in-memory disk that can simulate crashes. Clones share the disk and belong to the same simulated process.
///
/// The disk tracks live and durable data separately. [`crash`](Self::crash) and [`kill`](Self::kill) end the process
/// and return the disk that the next process sees. After that, every call on the old disk, its clones and its files
/// fails.
///
/// # Examples
/// ```
/// use std::path::Path;
/// # use tidewire_core_log::disk::{Disk, MemDisk, read_whole, write_atomically};
///
/// let disk = MemDisk::new();
/// let path = Path::new("/state");
/// write_atomically(&disk, path, b"synced")?;
///
/// let restarted = disk.crash(7);
/// assert_eq!(read_whole(&restarted, path)?, b"synced");
/// assert!(disk.exists(path).is_err());
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone)]
pub struct MemDisk(Arc<DiskShared>);

struct DiskShared {
    vitals: Arc<MemVitals>,
    names: Mutex<Names>,
}

impl Default for MemDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl MemDisk {
    /// Creates an empty disk with no quota.
    pub fn new() -> Self {
        Self::over(Names::default(), Arc::new(Self::vitals(u64::MAX)))
    }

    /// Limits the total size of all files. Writes beyond the quota fail with `StorageFull`, and [`u64::MAX`] removes
    /// it. A removed file counts until its directory is synced.
    pub fn set_quota(&self, bytes: u64) {
        self.0.vitals.quota.store(bytes, Ordering::SeqCst);
    }

    /// Reports this much more free space than the quota leaves, until the next crash, as a real file system does.
    pub fn overstate_free_space(&self, bytes: u64) {
        self.0.vitals.forbidden.store(bytes, Ordering::SeqCst);
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        self.0.vitals.used.load(Ordering::SeqCst)
    }

    /// Simulates a power loss and returns the disk as it is afterwards. The seed determines which unsynced 512-byte
    /// sectors, lengths and names survive.
    #[must_use = "this disk is dead from here on"]
    pub fn crash(&self, seed: u64) -> Self {
        let next = self.kill();
        next.0.names.lock().crash(&mut fastrand::Rng::with_seed(seed));
        next
    }

    /// Simulates a killed process and returns the disk as it is afterwards. No data is lost, and unsynced data remains
    /// unsynced.
    #[must_use = "this disk is dead from here on"]
    pub fn kill(&self) -> Self {
        self.0.vitals.dead.store(true, Ordering::SeqCst);
        self.copy()
    }

    /// Returns an independent copy of the disk, without its locks. The copy is a consistent backup if there are no
    /// concurrent writes.
    #[must_use]
    pub fn copy(&self) -> Self {
        let names = self.0.names.lock();
        let vitals = Arc::new(Self::vitals(self.0.vitals.quota.load(Ordering::SeqCst)));
        let mut copies = BTreeMap::new();
        let mut file_of = |file: &Arc<MemFile>| {
            let copy = || MemFile::new(file.id, file.content.lock().clone(), vitals.clone());
            copies.entry(file.id).or_insert_with(copy).clone()
        };
        let mut files_of = |files: &Files| -> Files {
            files.iter().map(|(path, file)| (path.clone(), file_of(file))).collect()
        };
        let (live, durable) = (files_of(&names.live), files_of(&names.durable));
        let pending = names.pending.iter().cloned().map(|change| change.map(&mut file_of)).collect();
        let copied = Names {
            dirs: names.dirs.clone(),
            live,
            durable,
            pending,
            locked: BTreeSet::new(),
            held: BTreeSet::new(),
            next_id: names.next_id,
        };
        Self::over(copied, vitals)
    }

    /// Simulates a failed sync of a file. Its unsynced sectors revert to their previous contents, and the next sync
    /// succeeds without them.
    pub fn lose_unsynced(&self, path: &Path) {
        if let Some(file) = self.0.names.lock().live.get(path) {
            file.content.lock().lose_unsynced();
        }
    }

    /// Whether a path names the file of this number.
    pub(super) fn names(&self, path: &Path, id: u64) -> io::Result<bool> {
        self.with("look up", path, |names| Ok(names.live.get(path).is_some_and(|file| file.id == id)))
    }

    /// Whether any path names the file of this number.
    pub(super) fn has_name(&self, id: u64) -> bool {
        self.0.names.lock().live.values().any(|file| file.id == id)
    }

    /// Releases the append lock on the file with this id.
    pub(super) fn release(&self, id: u64) {
        self.0.names.lock().held.remove(&id);
    }

    fn over(names: Names, vitals: Arc<MemVitals>) -> Self {
        Self(Arc::new(DiskShared { vitals, names: Mutex::new(names) }))
    }

    fn vitals(quota: u64) -> MemVitals {
        MemVitals {
            dead: AtomicBool::new(false),
            quota: AtomicU64::new(quota),
            used: AtomicU64::new(0),
            forbidden: AtomicU64::new(0),
        }
    }

    fn with<T>(
        &self,
        operation: &'static str,
        path: &Path,
        run: impl FnOnce(&mut Names) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut names = self.0.names.lock();
        self.0
            .vitals
            .check()
            .and_then(|()| run(&mut names))
            .map_err(|error| DiskFailure::wrap(operation, path, error))
    }
}

impl Disk for MemDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.with("create directory", path, |names| {
            let chain: Vec<&Path> = path.ancestors().filter(|dir| names.dir(dir).is_err()).collect();
            if path.ancestors().any(|dir| names.live.contains_key(dir)) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            names.dirs.extend(chain.into_iter().map(Path::to_owned));
            Ok(())
        })
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.with("open", path, |names| match mode {
            OpenMode::Read | OpenMode::Write => names.file(path),
            OpenMode::CreateNew => names.create(path, &self.0.vitals),
        })?;
        let writable = mode != OpenMode::Read;
        Ok(Arc::new(MemHandle { file, path: path.to_owned(), writable, disk: self.clone(), held: false }))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.with("open", path, |names| {
            let file = names.file(path).or_else(|_| names.create(path, &self.0.vitals))?;
            if names.held.insert(file.id) { Ok(file) } else { Err(io::ErrorKind::WouldBlock.into()) }
        })?;
        Ok(Arc::new(MemHandle {
            file,
            path: path.to_owned(),
            writable: true,
            disk: self.clone(),
            held: true,
        }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.with("list", dir, |names| {
            names.dir(dir)?;
            let below = |path: &&PathBuf| path.starts_with(dir);
            let files = names.live.range(dir.to_owned()..).map(|(path, _)| path).take_while(below);
            let dirs = names.dirs.range(dir.to_owned()..).take_while(below);
            let mut found: Vec<String> = files
                .chain(dirs)
                .filter(|path| path.parent() == Some(dir))
                .filter_map(|path| path.file_name())
                .map(|name| name.to_string_lossy().into_owned())
                .collect();
            found.sort_unstable();
            Ok(found)
        })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.with("look up", path, |names| Ok(names.live.contains_key(path) || names.dir(path).is_ok()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.with("rename", from, |names| {
            if from.parent() != to.parent() || names.dirs.contains(to) {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            let file = names.file(from)?;
            if from != to {
                names.change(NameChange::Rename(from.to_owned(), to.to_owned(), file));
            }
            Ok(())
        })
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.with("rename", from, |names| {
            let file = names.file(from)?;
            names.dir(to.parent().unwrap_or(Path::new("")))?;
            names.change(NameChange::Remove(from.to_owned()));
            names.change(NameChange::Create(to.to_owned(), file));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.with("remove", path, |names| {
            names.file(path)?;
            names.change(NameChange::Remove(path.to_owned()));
            Ok(())
        })
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.with("remove directory", dir, |names| {
            names.dir(dir)?;
            let mut all = names.live.keys().chain(&names.dirs);
            if all.any(|path| path.parent() == Some(dir)) {
                return Err(io::ErrorKind::DirectoryNotEmpty.into());
            }
            names.dirs.remove(dir);
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.with("sync directory", dir, |names| {
            names.dir(dir)?;
            for change in std::mem::take(&mut names.pending) {
                if change.path().parent() == Some(dir) {
                    change.apply(&mut names.durable);
                } else {
                    names.pending.push(change);
                }
            }
            Ok(())
        })
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.with("lock", path, |names| {
            if names.locked.contains(path) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            if !names.live.contains_key(path) {
                names.create(path, &self.0.vitals)?;
            }
            names.locked.insert(path.to_owned());
            Ok(DirLock::new(path, HeldLock { disk: self.clone(), path: path.to_owned() }))
        })
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        self.with("query the free space of", dir, |_| {
            let bounded = self.0.vitals.quota.load(Ordering::SeqCst) != u64::MAX;
            Ok(bounded.then(|| self.0.vitals.free() + self.0.vitals.forbidden.load(Ordering::SeqCst)))
        })
    }
}

struct HeldLock {
    disk: MemDisk,
    path: PathBuf,
}

impl Drop for HeldLock {
    fn drop(&mut self) {
        self.disk.0.names.lock().locked.remove(&self.path);
    }
}
