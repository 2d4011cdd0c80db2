//! [`CopiedFile`]: a file of a tree as it is at one moment, for a backup.

use std::sync::Arc;

use crate::disk::DiskFile;

/// A file that is to be copied.
#[derive(Clone)]
pub struct CopiedFile {
    /// Its place below the directory of its tree, with slashes.
    pub place: String,
    /// The file. It stays the same one when another takes its name.
    pub file: Arc<dyn DiskFile>,
    /// So many bytes of it count; more may follow.
    pub bytes: u64,
    /// Whether the file of this place and length always has these bytes.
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
