//! [`Spare`], the file of a trimmed segment that is kept for reuse. Overwriting it is faster than growing a file, and
//! needs no additional disk space.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::segment_header::SegmentNumber;
use crate::disk::{Disk, DiskFile, OpenMode};

/// The number of spares that a log may keep regardless of its write rate.
pub(super) const FEW_SPARES: usize = 4;

const ENDING: &str = ".spare";

/// A file to be written over.
#[derive(Clone)]
pub(super) struct Spare {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) bytes: u64,
}

impl Spare {
    /// Where the file of a segment lies once it is a spare.
    pub(super) fn path_of(dir: &Path, number: SegmentNumber) -> PathBuf {
        dir.join(format!("{:020}{ENDING}", number.0))
    }

    /// The spares of a directory, oldest first.
    pub(super) fn find(disk: &dyn Disk, dir: &Path, names: &[String]) -> std::io::Result<Vec<Self>> {
        let spares = names.iter().filter(|name| name.ends_with(ENDING));
        spares
            .map(|name| {
                let path = dir.join(name);
                let file = disk.open(&path, OpenMode::Write)?;
                let bytes = file.len()?;
                Ok(Self { path, file, bytes })
            })
            .collect()
    }
}
