//! [`LogFiles::shrink`], which frees the disk space that a log can do without.

use super::log_files::{LogFiles, Read};
use crate::disk::OpenMode;
use crate::error::StorageError;
use crate::wal::file::index::SegmentIndex;
use crate::wal::file::storage::failed;

impl LogFiles {
    /// Removes the spare files. Then removes whatever follows the last group of each finished segment, until the disk
    /// has `wanted` bytes free. A segment without its footer is slower to open.
    ///
    /// # Errors
    /// Fails if a segment is missing, or a file cannot be read or changed.
    pub fn shrink(&self, wanted: u64) -> Result<(), StorageError> {
        let (recovery, io) = (self.recovery(), |error| failed(self.dir.display(), error));
        let chain = recovery.find_chain()?;
        for spare in chain.spares {
            self.disk.remove(&spare.path).map_err(io)?;
        }
        self.disk.sync_dir(&self.dir).map_err(io)?;
        let ends = chain.segments.iter().skip(1).filter_map(|(next, _)| next.before);
        for ((header, file), (_, end)) in chain.segments.iter().zip(ends) {
            if self.disk.available(&self.dir).map_err(io)?.is_none_or(|free| free >= wanted) {
                break;
            }
            let mut segment = SegmentIndex::new(*header, file.clone(), file.len().map_err(io)?);
            // A damaged segment that a snapshot covers does no harm as long as it has its footer.
            if segment.file_bytes > end
                && matches!(self.read_segment(&mut segment, Some(end), &mut |_| {})?, Read::Whole)
            {
                let file = self.disk.open(&recovery.path(header.number), OpenMode::Write).map_err(io)?;
                file.set_len(end).and_then(|()| file.sync_data()).map_err(io)?;
            }
        }
        Ok(())
    }
}
