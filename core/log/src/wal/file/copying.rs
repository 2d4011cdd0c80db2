//! Lists the files of a log at one point in time, for a backup.

use std::io;

use super::storage::FileStorage;
use crate::disk::OpenMode;
use crate::wal::CopiedFile;

impl FileStorage {
    /// Returns the files that currently make up the log. Every group in them is committed. The log must not be trimmed
    /// until they are copied, because trimmed files are overwritten. Blocks.
    ///
    /// # Errors
    /// Fails if a file cannot be opened.
    pub(super) fn copied_files(&self) -> io::Result<Vec<CopiedFile>> {
        let segments = self.segments.read().list.clone();
        let segments = segments.into_iter().map(|segment| CopiedFile {
            place: format!("wal/{}", segment.header.number.file_name()),
            bytes: if segment.sealed { segment.file_bytes } else { segment.end() },
            file: segment.file,
            is_fixed: true,
        });
        let mut files: Vec<CopiedFile> = segments.collect();
        // Open these after the segments, so that the manifest names every origin in them.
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
