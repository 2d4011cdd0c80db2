//! [`FaultyDisk`], which adds fault injection to any disk.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::contract::{DirLock, Disk, DiskFile, OpenMode};
use super::failure::DiskFailure;
use super::faults::{DiskFaults, DiskOperation};
use super::mem_disk::MemDisk;

/// A disk that forwards calls to another disk and injects the configured faults.
pub struct FaultyDisk {
    inner: Arc<dyn Disk>,
    memory: Option<MemDisk>,
    faults: DiskFaults,
}

impl FaultyDisk {
    /// Wraps any disk. A failed sync leaves the data unchanged.
    pub fn new(inner: Arc<dyn Disk>, faults: DiskFaults) -> Self {
        Self { inner, memory: None, faults }
    }

    /// Wraps an in-memory disk. A failed sync loses the unsynced data, as described in [`MemDisk::lose_unsynced`].
    pub fn over_memory(inner: MemDisk, faults: DiskFaults) -> Self {
        Self { inner: Arc::new(inner.clone()), memory: Some(inner), faults }
    }

    fn file(&self, path: &Path, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        let (memory, faults) = (self.memory.clone(), self.faults.clone());
        Arc::new(FaultyFile { inner, path: path.to_owned(), memory, faults })
    }

    fn admit(&self, operation: DiskOperation, what: &'static str, path: &Path) -> io::Result<()> {
        self.faults.admit(operation, false).map_err(|error| DiskFailure::wrap(what, path, error))
    }
}

impl Disk for FaultyDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.inner.create_dir_all(path)
    }

    fn keep_strangers_out(&self, dir: &Path) -> io::Result<bool> {
        self.inner.keep_strangers_out(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        self.faults
            .admit(DiskOperation::Open, mode == OpenMode::CreateNew)
            .map_err(|error| DiskFailure::wrap("open", path, error))?;
        Ok(self.file(path, self.inner.open(path, mode)?))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.admit(DiskOperation::Open, "open", path)?;
        Ok(self.file(path, self.inner.open_to_append(path)?))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.admit(DiskOperation::Read, "list", dir)?;
        self.inner.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn is_symlink(&self, path: &Path) -> io::Result<bool> {
        self.inner.is_symlink(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.admit(DiskOperation::Rename, "rename", from)?;
        self.inner.rename(from, to)
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.admit(DiskOperation::Rename, "rename", from)?;
        self.inner.move_file(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.admit(DiskOperation::Remove, "remove", path)?;
        self.inner.remove(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.admit(DiskOperation::Remove, "remove directory", dir)?;
        self.inner.remove_dir(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.admit(DiskOperation::SyncDir, "sync directory", dir)?;
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.admit(DiskOperation::Open, "lock", path)?;
        self.inner.lock(path)
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        if self.faults.is_full() { Ok(Some(0)) } else { self.inner.available(dir) }
    }
}

struct FaultyFile {
    inner: Arc<dyn DiskFile>,
    path: PathBuf,
    memory: Option<MemDisk>,
    faults: DiskFaults,
}

impl DiskFile for FaultyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.faults
            .admit(DiskOperation::Read, false)
            .map_err(|error| DiskFailure::wrap("read", &self.path, error))?;
        self.inner.read_at(buf, offset)
    }

    fn write_all_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let Err(error) = self.faults.admit(DiskOperation::Write, true) else {
            return self.inner.write_all_at(bufs, offset);
        };
        let mut left = self.faults.part_of(bufs.iter().map(|slice| slice.len()).sum());
        let mut part: Vec<IoSlice<'_>> = Vec::new();
        for slice in bufs.iter() {
            let taken = slice.len().min(left);
            part.push(IoSlice::new(&slice[..taken]));
            left -= taken;
        }
        self.inner.write_all_at(&mut part, offset)?;
        Err(DiskFailure::wrap("write", &self.path, error))
    }

    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let Err(error) = self.faults.admit(DiskOperation::Write, true) else {
            return self.inner.append(bytes);
        };
        self.inner.append(&bytes[..self.faults.part_of(bytes.len())])?;
        Err(DiskFailure::wrap("write", &self.path, error))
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
        let Err(error) = self.faults.admit(DiskOperation::Sync, false) else {
            return self.inner.sync_data();
        };
        if let Some(memory) = &self.memory {
            memory.lose_unsynced(&self.path);
        }
        Err(DiskFailure::wrap("sync", &self.path, error))
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.faults
            .admit(DiskOperation::Write, true)
            .map_err(|error| DiskFailure::wrap("resize", &self.path, error))?;
        self.inner.set_len(len)
    }
}
