//! [`RevocableDisk`], a view of a disk that can be taken away from its users, together with the files that they opened.
//!
//! Blocking work cannot be cancelled. Without this view, a slow write of a cluster that has stopped, or of a download
//! that was dropped, could land in files that have been rebuilt or opened again since.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use tidewire_core::disk::{DirLock, Disk, DiskFile, OpenMode};

/// Whether access was revoked. Every call that changes the disk holds it for reading.
#[derive(Clone, Default)]
struct Gate(Arc<RwLock<bool>>);

impl Gate {
    fn pass<T>(&self, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let is_revoked = self.0.read();
        if *is_revoked {
            return Err(io::Error::other("the site has stopped here, and its data directory is closed"));
        }
        call()
    }
}

/// A view of a disk through which nothing can be changed after [`revoke`](Self::revoke).
pub struct RevocableDisk {
    inner: Arc<dyn Disk>,
    /// The lock file that is held on behalf of the view's users.
    held_lock: PathBuf,
    gate: Gate,
}

struct RevocableFile {
    inner: Arc<dyn DiskFile>,
    gate: Gate,
}

impl RevocableDisk {
    /// Wraps `inner`. The caller holds the lock at `held_lock`.
    pub fn new(inner: Arc<dyn Disk>, held_lock: PathBuf) -> Self {
        Self { inner, held_lock, gate: Gate::default() }
    }

    /// Blocks until the changes in progress have finished, and makes all later ones fail.
    pub fn revoke(&self) {
        *self.gate.0.write() = true;
    }

    fn wrap(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(RevocableFile { inner, gate: self.gate.clone() })
    }
}

impl Disk for RevocableDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.create_dir_all(path))
    }

    fn keep_strangers_out(&self, dir: &Path) -> io::Result<bool> {
        self.gate.pass(|| self.inner.keep_strangers_out(dir))
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let open = || self.inner.open(path, mode);
        let opened = if mode == OpenMode::Read { open() } else { self.gate.pass(open) };
        opened.map(|file| self.wrap(file))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.gate.pass(|| self.inner.open_to_append(path)).map(|file| self.wrap(file))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn is_symlink(&self, path: &Path) -> io::Result<bool> {
        self.inner.is_symlink(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.rename(from, to))
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.move_file(from, to))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.hard_link(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.remove(path))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.gate.pass(|| self.inner.remove_dir(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.gate
            .pass(|| if path == self.held_lock { Ok(DirLock::new(path, ())) } else { self.inner.lock(path) })
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        self.inner.available(dir)
    }

    fn volume(&self, dir: &Path) -> Option<u64> {
        self.inner.volume(dir)
    }

    fn capacity(&self, dir: &Path) -> Option<u64> {
        self.inner.capacity(dir)
    }
}

impl DiskFile for RevocableFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> bool {
        self.inner.read_cached_at(buf, offset)
    }

    fn write_all_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.gate.pass(|| self.inner.write_all_at(bufs, offset))
    }

    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        self.gate.pass(|| self.inner.append(bytes))
    }

    fn is_at(&self, path: &Path) -> io::Result<bool> {
        self.inner.is_at(path)
    }

    fn has_name(&self) -> io::Result<bool> {
        self.inner.has_name()
    }

    fn share_rights(&self, path: &Path) -> io::Result<()> {
        self.inner.share_rights(path)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.gate.pass(|| self.inner.set_len(len))
    }
}
