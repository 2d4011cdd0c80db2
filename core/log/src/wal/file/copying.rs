//! The files of a log as they are at one moment, for a backup.

use std::io;

use super::storage::FileStorage;
use crate::disk::OpenMode;
use crate::wal::CopiedFile;

impl FileStorage {
    /// The files that make the log as it is now: every group in them is durable. Nothing may be trimmed until they are copied,
    /// for a trimmed file is written over. Blocks.
    ///
    /// # Errors
    /// When a file cannot be opened.
    pub(super) fn copied_files(&self) -> io::Result<Vec<CopiedFile>> {
        let segments = self.segments.read().list.clone();
        let segments = segments.into_iter().map(|segment| CopiedFile {
            place: format!("wal/{}", segment.header.number.file_name()),
            bytes: if segment.sealed { segment.file_bytes } else { segment.end() },
            file: segment.file,
            is_fixed: true,
        });
        let mut files: Vec<CopiedFile> = segments.collect();
        // Behind the segments: the manifest names the origins of all of them.
        for name in ["MANIFEST", "TRIM"] {
            let path = self.dir.join(name);
            if self.disk.exists(&path)? {
                let file = self.disk.open(&path, OpenMode::Read)?;
                files.push(CopiedFile {
                    place: format!("wal/{name}"),
                    bytes: file.len()?,
                    file,
                    is_fixed: false,
                });
            }
        }
        Ok(files)
    }
}
