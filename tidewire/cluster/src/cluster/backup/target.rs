//! [`RestoreTarget`]: the directory into which a backup is restored.
//!
//! An existing directory is filled in place, because it may be a mount point or the only place that its user can write
//! to. A marker file keeps a node from starting on it until it is complete. A new directory is filled under a temporary
//! name and then renamed.
#![expect(clippy::disallowed_methods, reason = "a restore always works on the real disk")]

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use tidewire_core::disk::{DirLock, Disk, OpenMode};
use tidewire_core::error::{Error, ErrorKind};

use crate::cluster::directory::RESTORING;

/// The entries that a restore creates, except for the lock and the marker.
const RESTORED_ENTRIES: [&str; 3] = ["VERSION", "meta.redb", "trees"];

/// A locked directory that is ready to receive the files of a backup.
pub(super) struct RestoreTarget<'a> {
    disk: &'a dyn Disk,
    /// The directory that receives the files.
    pub(super) dir: PathBuf,
    /// The data directory. It differs from `dir` if it does not exist yet.
    data_dir: PathBuf,
    _lock: DirLock,
}

/// Returns the error for a failed write to the data directory.
pub(super) fn unwritable(data_dir: &Path, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{} cannot be written", data_dir.display())).with_source(error)
}

impl<'a> RestoreTarget<'a> {
    /// Checks and locks the directory, and removes the remains of an interrupted restore.
    pub(super) fn prepare(disk: &'a dyn Disk, data_dir: &Path) -> Result<Self, Error> {
        let failed = |error| unwritable(data_dir, error);
        let data_dir = std::path::absolute(data_dir).map_err(failed)?;
        let in_place = disk.exists(&data_dir).map_err(failed)?;
        let mut dir = data_dir.clone();
        if in_place {
            demand_unused(disk, &dir)?;
        } else {
            let mut name = dir.file_name().unwrap_or_default().to_owned();
            name.push(".restoring");
            dir.set_file_name(name);
            disk.create_dir_all(&dir).map_err(failed)?;
        }
        let lock = disk.lock(&dir.join("LOCK")).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                let message =
                    format!("{} is in use by a node or another restore; stop it first", dir.display());
                Error::new(ErrorKind::Conflict, message)
            }
            _ => failed(error),
        })?;
        if in_place {
            // A node or another restore may have used it before it was locked.
            demand_unused(disk, &dir)?;
        }
        // This fails on a volume that belongs to another user. The node warns about that when it starts.
        let _restricted = disk.keep_strangers_out(&dir);
        let target = Self { disk, dir, data_dir, _lock: lock };
        target.set_marker().and_then(|()| target.remove_entries()).map_err(failed)?;
        Ok(target)
    }

    /// Turns the directory into a data directory that a node accepts.
    pub(super) fn commit(&self) -> io::Result<()> {
        self.disk.sync_dir(&self.dir)?;
        self.disk.remove(&self.dir.join(RESTORING))?;
        self.disk.sync_dir(&self.dir)?;
        if self.dir != self.data_dir {
            self.disk.rename(&self.dir, &self.data_dir)?;
            self.disk.sync_dir(self.data_dir.parent().unwrap_or(Path::new("/")))?;
        }
        Ok(())
    }

    /// Frees the space that a failed restore has used. In an existing directory the marker stays, so that a node does not
    /// start there with no data.
    pub(super) fn abandon(self) {
        // The next restore removes whatever is left.
        let _removed = if self.dir == self.data_dir {
            self.set_marker().and_then(|()| self.remove_entries())
        } else {
            fs::remove_dir_all(&self.dir)
        };
    }

    fn set_marker(&self) -> io::Result<()> {
        let marker = self.dir.join(RESTORING);
        if !self.disk.exists(&marker)? {
            self.disk.open(&marker, OpenMode::CreateNew)?;
        }
        self.disk.sync_dir(&self.dir)
    }

    fn remove_entries(&self) -> io::Result<()> {
        for path in RESTORED_ENTRIES.map(|name| self.dir.join(name)) {
            match fs::symlink_metadata(&path) {
                Ok(entry) if entry.is_dir() => fs::remove_dir_all(&path)?,
                Ok(_) => fs::remove_file(&path)?,
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Checks that a directory contains no data. File systems, volume drivers and home directories bring `lost+found` and
/// hidden entries with them, and those are left alone.
fn demand_unused(disk: &dyn Disk, dir: &Path) -> Result<(), Error> {
    let names = disk.list(dir).map_err(|error| unwritable(dir, error))?;
    let was_interrupted = names.iter().any(|name| name == RESTORING);
    let is_harmless = |name: &str| {
        name.starts_with('.')
            || ["lost+found", "LOCK", crate::cluster::reserve_file::RESERVE_FILE, RESTORING].contains(&name)
            || was_interrupted && RESTORED_ENTRIES.contains(&name)
    };
    let Some(name) = names.iter().find(|name| !is_harmless(name)) else { return Ok(()) };
    let message = format!(
        "{} is not empty: it contains {name}; move its contents away, or restore the backup into a new directory",
        dir.display()
    );
    Err(Error::new(ErrorKind::Conflict, message))
}
