//! [`CrashImages`], a test disk that copies itself before each change, so that a test can simulate a crash at every
//! step.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::contract::{DirLock, Disk, DiskFile, OpenMode};
use super::mem_disk::MemDisk;

/// Produces the value that is stored with each image.
type Note<T> = Arc<dyn Fn() -> T + Send + Sync>;

/// An in-memory disk that records an image of itself before each change.
///
/// A change is a write, a sync, a resize, the creation, renaming or removal of a file, or a directory sync. Each image
/// is an independent disk. Call [`MemDisk::crash`] on it with several seeds to test which unsynced data may survive.
pub struct CrashImages<T> {
    inner: Arc<dyn Disk>,
    shared: Arc<ImageStore<T>>,
}

struct ImageStore<T> {
    disk: MemDisk,
    on: AtomicBool,
    note: Note<T>,
    taken: Mutex<Vec<(MemDisk, T)>>,
}

impl<T: Send + 'static> CrashImages<T> {
    /// Wraps `disk`. No images are taken until [`record`](Self::record) is called. The result of `note` is stored with
    /// each image.
    pub fn new(disk: &MemDisk, note: impl Fn() -> T + Send + Sync + 'static) -> Self {
        Self::over(Arc::new(disk.clone()), disk, note)
    }

    /// Like [`new`](Self::new), but forwards calls to `inner`, which must be backed by `disk`. For example, `inner` may
    /// inject faults.
    pub fn over(inner: Arc<dyn Disk>, disk: &MemDisk, note: impl Fn() -> T + Send + Sync + 'static) -> Self {
        let (disk, on) = (disk.clone(), AtomicBool::new(false));
        let shared = ImageStore { disk, on, note: Arc::new(note), taken: Mutex::default() };
        Self { inner, shared: Arc::new(shared) }
    }

    /// Starts or stops recording images.
    pub fn record(&self, on: bool) {
        self.shared.on.store(on, Ordering::SeqCst);
    }

    /// Returns the images recorded since the last call. While recording is on, the last one shows the current state.
    pub fn take(&self) -> Vec<(MemDisk, T)> {
        self.shared.changes();
        std::mem::take(&mut self.shared.taken.lock())
    }
}

impl<T> ImageStore<T> {
    fn changes(&self) {
        if self.on.load(Ordering::SeqCst) {
            let image = (self.disk.copy(), (self.note)());
            self.taken.lock().push(image);
        }
    }
}

impl<T: Send + 'static> Disk for CrashImages<T> {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.inner.create_dir_all(path)
    }

    fn keep_strangers_out(&self, dir: &Path) -> io::Result<bool> {
        self.inner.keep_strangers_out(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        if mode == OpenMode::CreateNew {
            self.shared.changes();
        }
        let inner = self.inner.open(path, mode)?;
        Ok(Arc::new(File { inner, shared: self.shared.clone() }))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.shared.changes();
        let inner = self.inner.open_to_append(path)?;
        Ok(Arc::new(File { inner, shared: self.shared.clone() }))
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
        self.shared.changes();
        self.inner.rename(from, to)
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.shared.changes();
        self.inner.move_file(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.shared.changes();
        self.inner.remove(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.shared.changes();
        self.inner.remove_dir(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.shared.changes();
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.inner.lock(path)
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        self.inner.available(dir)
    }
}

struct File<T> {
    inner: Arc<dyn DiskFile>,
    shared: Arc<ImageStore<T>>,
}

impl<T: Send + 'static> DiskFile for File<T> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn write_all_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.shared.changes();
        self.inner.write_all_at(bufs, offset)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        self.shared.changes();
        self.inner.append(bytes)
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
        self.shared.changes();
        self.inner.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.shared.changes();
        self.inner.set_len(len)
    }
}
