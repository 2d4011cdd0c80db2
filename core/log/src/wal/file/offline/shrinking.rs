//! [`LogFiles::shrink`], which frees the disk space that a log can do without.

use std::io;

use super::log_files::LogFiles;
use crate::disk::OpenMode;
use crate::error::StorageError;
use crate::wal::file::recovery::chain::SegmentChain;
use crate::wal::file::storage::failed;

impl LogFiles {
    /// Frees space until the disk has `wanted` bytes, or only the groups are left. Removes spare files first, and then
    /// whatever follows the last group of each finished segment. A segment without its footer is slower to open.
    ///
    /// # Errors
    /// Fails if the log is damaged, or a file cannot be changed.
    #[doc(hidden)]
    pub fn shrink(&self, wanted: u64) -> Result<(), StorageError> {
        let chain = self.recovery().find_chain()?;
        self.shrink_chain(chain, wanted).map_err(|error| failed(self.dir.display(), error))
    }

    fn shrink_chain(&self, chain: SegmentChain, wanted: u64) -> io::Result<()> {
        let is_short =
            || Ok::<_, io::Error>(self.disk.available(&self.dir)?.is_some_and(|free| free < wanted));
        let spares: Vec<_> = chain.spares.into_iter().map(|spare| spare.path).collect();
        for path in spares {
            self.disk.remove(&path)?;
        }
        self.disk.sync_dir(&self.dir)?;
        for (number, end) in chain.segments.iter().skip(1).filter_map(|(header, _)| header.before) {
            if !is_short()? {
                break;
            }
            let file = self.disk.open(&self.recovery().path(number), OpenMode::Write)?;
            if file.len()? > end {
                file.set_len(end)?;
                file.sync_data()?;
            }
        }
        Ok(())
    }
}
