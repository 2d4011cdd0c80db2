//! Checks that the files of an open log are still where the next start will look for them.

use std::path::PathBuf;

use super::format::trim_point::TrimPoint;
use super::storage::FileStorage;
use crate::wal::LogIdentity;

/// The number of older segments that one call checks, so that its cost does not grow with the log.
pub(super) const SEGMENTS_PER_CHECK: usize = 64;

impl FileStorage {
    /// Returns the first file that was removed, moved, replaced or truncated. Blocks.
    ///
    /// The newest segment is checked every time, and the older ones in turns. A file that cannot be checked does not
    /// count, because the error may be temporary.
    pub(super) fn find_lost_file(&self) -> Option<PathBuf> {
        // A trim renames and removes segments itself.
        let _no_trim = self.trimming.lock();
        let (segments, is_trimmed) = {
            let segments = self.segments.read();
            let (count, mut next) = (segments.list.len(), self.next_checked.lock());
            let older = count.saturating_sub(1);
            let start = if *next < older { *next } else { 0 };
            *next = older.min(start + SEGMENTS_PER_CHECK);
            let due = (start..*next).chain(older..count).map(|index| &segments.list[index]);
            let files = due.map(|segment| (segment.header.number, segment.file.clone(), segment.end()));
            (files.collect::<Vec<_>>(), segments.trim.is_some())
        };
        let mut small_files = std::iter::once(LogIdentity::path(&self.dir))
            .chain(is_trimmed.then(|| TrimPoint::path(&self.dir)));
        small_files.find(|path| matches!(self.disk.exists(path), Ok(false))).or_else(|| {
            segments.into_iter().find_map(|(number, file, end)| {
                let path = self.dir.join(number.file_name());
                let is_lost = matches!(file.is_at(&path), Ok(false)) || file.len().is_ok_and(|len| len < end);
                is_lost.then_some(path)
            })
        })
    }
}
