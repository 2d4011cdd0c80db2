//! [`RealDisk`], the file system of the operating system.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, IoSlice, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::FlockOperation;
use rustix::io::Errno;

use super::contract::{DirLock, Disk, DiskFile, OpenMode};
use super::failure::DiskFailure;

/// Most slices that one call of the system takes (`IOV_MAX` of Linux).
const MAX_SLICES: usize = 1024;

/// A [`Disk`] backed by the operating system. This is the only part of the library that uses `std::fs`.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

#[expect(clippy::disallowed_methods, reason = "this is the one door to the files of the system")]
impl Disk for RealDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let missing: Vec<&Path> = path.ancestors().take_while(|above| !spell(above).exists()).collect();
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(spell(path))
            .map_err(|error| DiskFailure::wrap("create directory", path, error))?;
        // From the top, so that no directory is durable in one that is not.
        missing.into_iter().rev().filter_map(Path::parent).try_for_each(|above| self.sync_dir(above))
    }

    fn keep_strangers_out(&self, dir: &Path) -> io::Result<bool> {
        let failed = |error| DiskFailure::wrap("restrict the permissions of", dir, error);
        let mut rights = fs::metadata(spell(dir)).map_err(failed)?.permissions();
        if rights.mode() & 0o007 == 0 {
            return Ok(false);
        }
        rights.set_mode(rights.mode() & !0o007);
        fs::set_permissions(spell(dir), rights).map_err(failed)?;
        Ok(true)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true).write(mode != OpenMode::Read).create_new(mode == OpenMode::CreateNew);
        let file = options.open(path).map_err(|error| DiskFailure::wrap("open", path, error))?;
        Ok(Arc::new(RealFile { file, path: path.to_owned() }))
    }

    fn open_to_append(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let open = || {
            let file = OpenOptions::new().read(true).append(true).create(true).mode(0o640).open(path)?;
            if !file.metadata()?.is_file() {
                return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
            }
            match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
                // Some network file systems do not support locks. Rely on append mode alone there.
                Ok(()) | Err(Errno::NOTSUP | Errno::NOLCK) => Ok(file),
                Err(error) => Err(error.into()),
            }
        };
        let file = open().map_err(|error| DiskFailure::wrap("open", path, error))?;
        Ok(Arc::new(RealFile { file, path: path.to_owned() }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let names = || {
            let mut names = Vec::new();
            for entry in fs::read_dir(spell(dir))? {
                let name = entry?.file_name();
                names.push(name.into_string().map_err(|name| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("name is not UTF-8: {}", name.display()),
                    )
                })?);
            }
            names.sort_unstable();
            Ok(names)
        };
        names().map_err(|error: io::Error| DiskFailure::wrap("list", dir, error))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        spell(path).try_exists().map_err(|error| DiskFailure::wrap("look up", path, error))
    }

    fn is_symlink(&self, path: &Path) -> io::Result<bool> {
        match fs::symlink_metadata(spell(path)) {
            Ok(entry) => Ok(entry.is_symlink()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(DiskFailure::wrap("look up", path, error)),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.parent() != to.parent() {
            return Err(DiskFailure::wrap("rename", from, io::Error::from(io::ErrorKind::InvalidInput)));
        }
        self.move_file(from, to)
    }

    fn move_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to).map_err(|error| DiskFailure::wrap("rename", from, error))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to).map_err(|error| DiskFailure::wrap("link", from, error))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path).map_err(|error| DiskFailure::wrap("remove", path, error))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        fs::remove_dir(dir).map_err(|error| DiskFailure::wrap("remove directory", dir, error))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(spell(dir))
            .and_then(|dir| dir.sync_all())
            .map_err(|error| DiskFailure::wrap("sync directory", dir, error))
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(path)
            .map_err(|error| DiskFailure::wrap("open", path, error))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| DiskFailure::wrap("lock", path, error))?;
        Ok(DirLock::new(path, file))
    }

    fn available(&self, dir: &Path) -> io::Result<Option<u64>> {
        let stat = rustix::fs::statvfs(spell(dir))
            .map_err(|error| DiskFailure::wrap("query the free space of", dir, error))?;
        // Some network file systems report no size at all, and zero free bytes.
        Ok((stat.f_blocks > 0).then(|| stat.f_bavail.saturating_mul(stat.f_frsize)))
    }

    fn volume(&self, dir: &Path) -> Option<u64> {
        std::fs::metadata(spell(dir)).ok().map(|dir| std::os::unix::fs::MetadataExt::dev(&dir))
    }

    fn capacity(&self, dir: &Path) -> Option<u64> {
        rustix::fs::statvfs(spell(dir)).ok().map(|stat| stat.f_blocks.saturating_mul(stat.f_frsize))
    }
}

/// Maps the empty path, which is the parent of a bare file name, to the current directory.
fn spell(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

struct RealFile {
    file: File,
    path: PathBuf,
}

impl RealFile {
    fn failed(&self, operation: &'static str, error: impl Into<io::Error>) -> io::Error {
        DiskFailure::wrap(operation, &self.path, error)
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        crate::heap::count_shared_bytes(buf.len());
        let mut done = 0;
        while done < buf.len() {
            match self.file.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed("read", error)),
            }
        }
        Ok(done)
    }

    #[cfg(target_os = "linux")]
    fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> bool {
        let (length, flags) = (buf.len(), rustix::io::ReadWriteFlags::NOWAIT);
        rustix::io::preadv2(&self.file, &mut [io::IoSliceMut::new(buf)], offset, flags) == Ok(length)
    }

    fn write_all_at(&self, mut bufs: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
        IoSlice::advance_slices(&mut bufs, 0);
        while !bufs.is_empty() {
            match rustix::io::pwritev(&self.file, &bufs[..bufs.len().min(MAX_SLICES)], offset) {
                Ok(0) => return Err(self.failed("write", io::Error::from(io::ErrorKind::WriteZero))),
                Ok(written) => {
                    offset += written as u64;
                    IoSlice::advance_slices(&mut bufs, written);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(self.failed("write", error)),
            }
        }
        Ok(())
    }

    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let append = || {
            let mut file = &self.file;
            // In append mode, the kernel seeks to the end again on each write and leaves the position after the new
            // bytes.
            file.seek(SeekFrom::End(0))?;
            file.write_all(bytes)?;
            file.stream_position()
        };
        append().map_err(|error| self.failed("write", error))
    }

    fn is_at(&self, path: &Path) -> io::Result<bool> {
        let held = self.file.metadata().map_err(|error| self.failed("look up", error))?;
        match fs::metadata(path) {
            Ok(named) => Ok((named.dev(), named.ino()) == (held.dev(), held.ino())),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(false)
            }
            Err(error) => Err(DiskFailure::wrap("look up", path, error)),
        }
    }

    fn has_name(&self) -> io::Result<bool> {
        self.file.metadata().map(|meta| meta.nlink() > 0).map_err(|error| self.failed("look up", error))
    }

    fn share_rights(&self, path: &Path) -> io::Result<()> {
        let share = || fs::set_permissions(path, self.file.metadata()?.permissions());
        share().map_err(|error| DiskFailure::wrap("set the permissions of", path, error))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data().map_err(|error| self.failed("sync", error))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.metadata().map(|meta| meta.len()).map_err(|error| self.failed("get the length of", error))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len).map_err(|error| self.failed("resize", error))
    }
}
