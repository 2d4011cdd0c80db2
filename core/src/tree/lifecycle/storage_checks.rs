//! Lets a site check that a tree's files are in place and that its log makes progress, and halt the tree if not.

use std::path::PathBuf;
use std::time::Duration;

use crate::disk::Disk;
use crate::error::Error;
use crate::id::Lsn;
use crate::tree::handle::Tree;
use crate::tree::snapshot::SnapshotName;

impl Tree {
    /// Returns a file or directory that the next start needs and that another program has removed or replaced. `disk`
    /// is the disk of the tree. Blocks.
    #[doc(hidden)]
    pub fn lost_file(&self, disk: &dyn Disk) -> Option<PathBuf> {
        self.0.storage.lost_file().or_else(|| self.lost_snapshots(disk))
    }

    /// Returns the directory of the snapshots if none is left although the log alone cannot restore the tree.
    fn lost_snapshots(&self, disk: &dyn Disk) -> Option<PathBuf> {
        let snapshots = &self.0.snapshots;
        let newest = snapshots.newest().filter(|_| self.bounds().first > Lsn::ZERO)?;
        if disk.exists(&snapshots.path(newest.number)).ok()? {
            return None;
        }
        // An older snapshot is enough, and a newer one may have replaced this one in the meantime.
        let dir = snapshots.dir();
        let names = if disk.exists(dir).ok()? { disk.list(dir).ok()? } else { Vec::new() };
        names.iter().all(|name| name == SnapshotName::RUN_HISTORY).then(|| dir.to_owned())
    }

    /// Rejects all later writes, local and replicated, with `cause`. Reads keep working.
    #[doc(hidden)]
    pub fn halt(&self, cause: Error) {
        self.0.writer.halt(cause.needing_operator());
    }

    /// Returns for how long, and why, no write has succeeded, if writers have been trying for at least `after`.
    #[doc(hidden)]
    pub fn write_stall(&self, after: Duration) -> Option<(Duration, Error)> {
        self.0.writer.stall(after)
    }
}
