//! [`FencedDisk`], a view of a disk whose access can be revoked.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;

use super::contract::{DirLock, Disk, DiskFile, OpenMode};

/// A view of a disk whose access can be revoked.
///
/// This prevents a deleted tree from touching the files of a new tree with the same name. Open files remain usable,
/// which is harmless once they have been removed.
pub struct FencedDisk {
    inner: Arc<dyn Disk>,
    /// Held for reading by every call.
    closed: RwLock<bool>,
}

impl std::fmt::Debug for FencedDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FencedDisk").field("closed", &*self.closed.read()).finish_non_exhaustive()
    }
}

impl FencedDisk {
    /// Wraps `inner` and allows access to it.
    pub fn new(inner: Arc<dyn Disk>) -> Self {
        Self { inner, closed: RwLock::new(false) }
    }

    /// Blocks until all calls in progress have finished, and makes every later call fail.
    pub fn close(&self) {
        *self.closed.write() = true;
    }

    /// Returns `true` if [`close`](Self::close) was called and has finished.
    pub fn is_closed(&self) -> bool {
        self.closed.try_read().is_some_and(|closed| *closed)
    }

    fn through<T>(&self, call: impl FnOnce(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        let closed = self.closed.read();
        if *closed {
            return Err(io::Error::new(io::ErrorKind::NotFound, "these files were deleted"));
        }
        call(self.inner.as_ref())
    }
}

impl Disk for FencedDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.through(|disk| disk.create_dir_all(path))
    }

    fn keep_strangers_out(&self, dir: &Path) -> io::Result<bool> {
        self.through(|disk| disk.keep_strangers_out(dir))
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        self.through(|disk| disk.open(path, mode))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.through(|disk| disk.open_to_append(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.through(|disk| disk.list(dir))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.through(|disk| disk.exists(path))
    }

    fn is_symlink(&self, path: &Path) -> io::Result<bool> {
        self.through(|disk| disk.is_symlink(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.through(|disk| disk.rename(from, to))
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.through(|disk| disk.move_file(from, to))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.through(|disk| disk.hard_link(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.through(|disk| disk.remove(path))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.through(|disk| disk.remove_dir(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.through(|disk| disk.sync_dir(dir))
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.through(|disk| disk.lock(path))
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        self.through(|disk| disk.available(dir))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{MemDisk, conformance, remove_all, write_atomically};
    use crate::tasks::{Tasks, Threads};

    #[test]
    fn it_is_the_disk_that_it_was_given() {
        conformance(|| {
            let (disk, dir) = (MemDisk::new(), Path::new("/dir"));
            disk.create_dir_all(dir).expect("made");
            (Arc::new(FencedDisk::new(Arc::new(disk))), dir.to_owned())
        });
    }

    #[test]
    fn a_directory_goes_whole_and_its_former_holder_cannot_bring_anything_back() {
        let (disk, dir) = (MemDisk::new(), Path::new("/trees/t"));
        disk.create_dir_all(&dir.join("wal/empty")).expect("made");
        let fenced = FencedDisk::new(Arc::new(disk.clone()));
        write_atomically(&fenced, &dir.join("wal/MANIFEST"), b"old").expect("written");
        write_atomically(&fenced, &dir.join("SEED"), b"old").expect("written");
        fenced.close();
        let tasks = Tasks::new(Threads::Inline);
        remove_all(&disk, &tasks, dir).expect("removed");
        assert!(!disk.exists(dir).expect("asked"));
        remove_all(&disk, &tasks, dir).expect("it is gone already");
        disk.create_dir_all(dir).expect("made anew");
        assert!(write_atomically(&fenced, &dir.join("SEED"), b"old").is_err());
        assert_eq!(disk.crash(1).list(dir).expect("there"), [""; 0]);
    }
}
