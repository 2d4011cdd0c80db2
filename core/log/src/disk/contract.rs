//! The [`Disk`] and [`DiskFile`] traits, and the guarantees that their implementations give.

use std::fmt;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The mode in which to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Creates a file for reading and writing. The file must not exist yet.
    CreateNew,
}

/// A file system with explicit durability guarantees.
///
/// Every error must preserve the kind of the underlying failure, and name the operation and the path. Calls may block,
/// but must not wait for another process.
///
/// # Examples
/// ```
/// # use tidewire_core_log::disk::{Disk, RealDisk, read_whole, write_atomically};
/// let dir = tempfile::tempdir()?;
/// let path = dir.path().join("state");
/// write_atomically(&RealDisk, &path, b"ready")?;
///
/// assert_eq!(RealDisk.list(dir.path())?, ["state"]);
/// assert_eq!(read_whole(&RealDisk, &path)?, b"ready");
/// # Ok::<(), std::io::Error>(())
/// ```
pub trait Disk: Send + Sync + 'static {
    /// Durably creates a directory and any missing parents.
    ///
    /// # Errors
    /// Fails if a directory cannot be created, or if a file has its name.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Removes all permissions that users other than the owner and the group have on a directory. Returns `true` if
    /// there were any. Use it only on directories that belong to this program alone.
    ///
    /// # Errors
    /// Fails if the permissions cannot be changed, for example because another user owns the directory.
    fn keep_strangers_out(&self, _dir: &Path) -> io::Result<bool> {
        Ok(false)
    }

    /// Opens a file.
    ///
    /// The handle remains valid if the file is renamed or removed. The name of a new file becomes durable when
    /// [`sync_dir`](Self::sync_dir) is called on its directory.
    ///
    /// # Errors
    /// Returns `NotFound` if the file or its directory is missing, and `AlreadyExists` if a file to be created exists.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens or creates a file for [`append`](DiskFile::append), and locks it until the handle is dropped or the
    /// process ends.
    ///
    /// Other processes can still read, move, truncate and remove the file. A new file is readable only by its owner and
    /// group. The default, for disks without file locks, opens the file for writing.
    ///
    /// # Errors
    /// Returns `WouldBlock` if this or another process holds the lock, and `InvalidInput` if the path is a device or a
    /// pipe.
    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        match self.open(path, OpenMode::Write) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.open(path, OpenMode::CreateNew),
            opened => opened,
        }
    }

    /// Returns the sorted names of the files and directories in `dir`.
    ///
    /// # Errors
    /// Returns `NotFound` if the directory does not exist.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Returns `true` if a file or directory exists at `path`.
    ///
    /// # Errors
    /// Fails if the path cannot be checked.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Returns `true` if `path` itself is a symbolic link. The default, for disks without links, returns `false`.
    ///
    /// # Errors
    /// Fails if the path cannot be checked.
    fn is_symlink(&self, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }

    /// Atomically renames a file within its directory, replacing any file that has the new name. A crash before
    /// [`sync_dir`](Self::sync_dir) may undo the rename.
    ///
    /// # Errors
    /// Returns `NotFound` if the file does not exist, and `InvalidInput` if the directories differ.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Like [`rename`](Self::rename), into another directory. Both directories have to be synced.
    ///
    /// # Errors
    /// Fails if `to` is on another file system.
    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Gives the file `from` the further name `to`, which may be in another directory. The name becomes durable with
    /// [`sync_dir`](Self::sync_dir).
    ///
    /// # Errors
    /// Fails if `to` exists or is on another file system. The default, for disks without links, returns `Unsupported`.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Removes a file. A crash before [`sync_dir`](Self::sync_dir) may undo the removal.
    ///
    /// # Errors
    /// Returns `NotFound` if the file does not exist.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes an empty directory. The default does nothing.
    ///
    /// # Errors
    /// Fails if the directory is not empty or does not exist.
    fn remove_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    /// Makes the creations, renames and removals in a directory durable. This does not sync the contents of its files.
    ///
    /// # Errors
    /// After a failure, it is unknown which changes are durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Locks the file at `path`, creating it if necessary. The lock lasts until the returned guard is dropped or the
    /// process ends, and the file remains afterwards.
    ///
    /// # Errors
    /// Returns `WouldBlock` if this or another process holds the lock.
    fn lock(&self, path: &Path) -> io::Result<DirLock>;

    /// Returns the free space for files in `dir` in bytes, or `None` if it is unknown.
    ///
    /// # Errors
    /// Fails if the disk cannot be queried.
    fn available(&self, dir: &Path) -> io::Result<Option<u64>>;

    /// Returns the size in bytes of the file system that holds `dir`. The default, `None`, means that it is unknown.
    fn capacity(&self, _dir: &Path) -> Option<u64> {
        None
    }

    /// Returns a number that identifies the file system that holds `dir`. The default, `None`, means that it is unknown.
    fn volume(&self, _dir: &Path) -> Option<u64> {
        None
    }
}

/// An open file. Offsets count bytes from the start of the file, and concurrent calls do not interfere with each other.
pub trait DiskFile: Send + Sync {
    /// Reads into `buf` at `offset` and returns the number of bytes read. A read is short only at the end of the file.
    ///
    /// # Errors
    /// After a failure, the contents of `buf` are unspecified.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Fills all of `buf` from `offset` if that needs no wait for the device, and returns whether it did.
    ///
    /// After `false`, the contents of `buf` are unspecified, and [`read_at`](Self::read_at) gives the data or the error.
    /// The default always returns `false`.
    fn read_cached_at(&self, _buf: &mut [u8], _offset: u64) -> bool {
        false
    }

    /// Writes all slices consecutively at `offset`, extending the file if necessary.
    ///
    /// A hole reads as zeros, and `bufs` is consumed. The data is durable after [`sync_data`](Self::sync_data). A crash
    /// before that may preserve any part of it.
    ///
    /// # Errors
    /// Returns `StorageFull` if the disk is full. After any failure, part of the data may have been written.
    fn write_all_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;

    /// Appends `bytes` to the file and returns the offset after them. Calls must not overlap.
    ///
    /// On a handle from [`Disk::open_to_append`], this never overwrites data, even if another process truncates or
    /// extends the file at the same time.
    ///
    /// # Errors
    /// Fails like [`write_all_at`](Self::write_all_at).
    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let end = self.len()?;
        self.write_all_at(&mut [IoSlice::new(bytes)], end)?;
        Ok(end + bytes.len() as u64)
    }

    /// Returns `true` if `path` refers to this file, and `false` if the file was moved, removed or replaced. The
    /// default, for disks that no other program uses, returns `true`.
    ///
    /// # Errors
    /// Fails if the file or the path cannot be checked.
    fn is_at(&self, _path: &Path) -> io::Result<bool> {
        Ok(true)
    }

    /// Returns `true` if any path refers to this file. That holds after a move, but not after the file is removed or
    /// replaced. The default returns `true`.
    ///
    /// # Errors
    /// Fails if the file cannot be checked.
    fn has_name(&self) -> io::Result<bool> {
        Ok(true)
    }

    /// Copies the permissions of this file to the file at `path`. The default, for disks without users, does nothing.
    ///
    /// # Errors
    /// Fails if the permissions cannot be changed, for example because another user owns that file.
    fn share_rights(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    /// Makes the current contents and length of the file durable.
    ///
    /// # Errors
    /// After a failure, all writes since the last successful sync may be lost, even if they can still be read and a
    /// later sync succeeds. Never recover from a failure by simply syncing again.
    fn sync_data(&self) -> io::Result<()>;

    /// Returns the length of the file in bytes.
    ///
    /// # Errors
    /// Fails if the disk cannot be queried.
    fn len(&self) -> io::Result<u64>;

    /// Returns `true` if the file is empty.
    ///
    /// # Errors
    /// Fails like [`len`](Self::len).
    fn is_empty(&self) -> io::Result<bool> {
        self.len().map(|len| len == 0)
    }

    /// Truncates the file or extends it with zeros. The change is durable after [`sync_data`](Self::sync_data).
    ///
    /// # Errors
    /// Returns `StorageFull` if the disk is full.
    fn set_len(&self, len: u64) -> io::Result<()>;
}

/// A guard for a lock file. Dropping it releases the lock.
pub struct DirLock {
    path: PathBuf,
    _held: Box<dyn Send + Sync>,
}

impl DirLock {
    /// Creates a guard that keeps `held` alive until it is dropped. Intended for implementations of [`Disk`].
    pub fn new(path: &Path, held: impl Send + Sync + 'static) -> Self {
        Self { path: path.to_owned(), _held: Box::new(held) }
    }
}

impl fmt::Debug for DirLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DirLock").field(&self.path).finish()
    }
}
