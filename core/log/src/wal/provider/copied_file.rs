//! [`CopiedFile`], a file of a tree at one point in time, for a backup.

use std::sync::Arc;

use crate::disk::DiskFile;

/// A file to copy into a backup.
#[derive(Clone)]
pub struct CopiedFile {
    /// The path relative to the tree's directory, separated by slashes.
    pub place: String,
    /// The open file. The handle remains valid if another file takes its name.
    pub file: Arc<dyn DiskFile>,
    /// The number of bytes to copy. The file may be longer.
    pub bytes: u64,
    /// Whether a file with this path and length always has the same contents.
    pub is_fixed: bool,
}

impl std::fmt::Debug for CopiedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CopiedFile")
            .field("place", &self.place)
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}
