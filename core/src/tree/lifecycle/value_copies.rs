//! Checks value files without an open tree: while a backup or a checkpoint copies them, and in a stopped server.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

use crate::disk::{Disk, OpenMode, TreeFileKind};
use crate::tree::{VALUES_DIR, ValueFileInfo, snapshot_value_files};

/// The number of bytes that are read at a time.
const READ_BYTES: usize = 256 * 1024;

/// Compares the bytes of a value file with its name, which is their checksum.
pub struct ValueFileCheck {
    id: u64,
    hasher: Box<Xxh3>,
}

impl std::fmt::Debug for ValueFileCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ValueFileCheck").field("id", &self.id).finish_non_exhaustive()
    }
}

impl ValueFileCheck {
    /// Starts to check the file at `path`, which is separated by slashes. Returns `None` unless it is a value file.
    pub fn of(path: &str) -> Option<Self> {
        Some(Self { id: ValueFileInfo::id_of(path.rsplit('/').next()?)?, hasher: Box::default() })
    }

    /// Returns the id of the file.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Adds the next bytes of the file.
    pub fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    /// Returns whether the bytes so far are the whole, intact file.
    pub fn is_intact(&self) -> bool {
        self.hasher.digest() == self.id
    }
}

/// Reads the value files that the snapshots of the closed tree in `dir` name. Returns each path, with a description of
/// its damage if it has any. Blocks.
///
/// # Errors
/// Fails if the directory or a snapshot cannot be read.
pub fn check_value_files(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<(PathBuf, Option<String>)>> {
    let mut names = BTreeSet::new();
    for (path, _) in TreeFileKind::list(disk, dir)?.iter().filter(|(_, kind)| *kind == TreeFileKind::Snapshot)
    {
        match snapshot_value_files(disk.open(&dir.join(path), OpenMode::Read)?.as_ref()) {
            // A start skips such a snapshot too.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
            named => names.extend(named?.into_iter().map(|file| file.name())),
        }
    }
    let checked = names.iter().filter_map(|name| {
        let path = dir.join(VALUES_DIR).join(name);
        let damage = match is_intact(disk, &path, ValueFileCheck::of(name)?) {
            Ok(is_intact) => (!is_intact).then(|| "its checksum is wrong".to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Some("it is missing".to_owned()),
            Err(error) => Some(error.to_string()),
        };
        Some((path, damage))
    });
    Ok(checked.collect())
}

fn is_intact(disk: &dyn Disk, path: &Path, mut check: ValueFileCheck) -> io::Result<bool> {
    let (file, mut buffer, mut offset) = (disk.open(path, OpenMode::Read)?, vec![0; READ_BYTES], 0);
    loop {
        let read = file.read_at(&mut buffer, offset)?;
        if read == 0 {
            return Ok(check.is_intact());
        }
        check.update(&buffer[..read]);
        offset += read as u64;
    }
}
