//! Repeats the writes of `INTENTS` that were appended without a sync, before any log is opened.

use std::path::Path;

use super::intent::Intent;
use super::intent_file::{self, INTENTS_FILE, make_durable};
use crate::disk::Disk;
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::small_map::SmallMap;
use crate::wal::FileWrite;

/// Gives the logs in the data directory `dir` the acknowledged batches that a power failure may have left only in the
/// intents. The next start does this too, so call it only to read the logs before that. No site may be running. Blocks.
///
/// # Errors
/// Returns `Unavailable` if the disk fails, and `Corrupt` if the intents cannot be decoded.
pub fn redo_intents(disk: &dyn Disk, dir: &Path) -> Result<(), Error> {
    let intents = intent_file::read(disk, &dir.join(INTENTS_FILE))?.unwrap_or_default();
    redo(disk, dir, &intents)
}

/// Makes the groups of `intents` durable that were appended without a sync. The logs in `dir` must not be open.
pub(super) fn redo(disk: &dyn Disk, dir: &Path, intents: &[Intent]) -> Result<(), Error> {
    let mut writes: SmallMap<&TreeName, Vec<FileWrite>> = SmallMap::new();
    for (tree, write) in intents.iter().filter_map(|intent| Some((&intent.tree, intent.redo.as_ref()?))) {
        writes.entry(tree).or_default().push(FileWrite { path: dir.join(&write.path), ..write.clone() });
    }
    // No log may get a part while another crash could still take the intents of its partners away.
    let mut is_durable = false;
    for (tree, writes) in writes {
        let mut groups = 0;
        let mut before_change = || {
            groups += 1;
            if std::mem::replace(&mut is_durable, true) { Ok(()) } else { make_durable(disk, dir) }
        };
        FileWrite::redo_all(&writes, disk, &mut before_change)
            .map_err(|error| cannot_complete(tree, &Error::new(ErrorKind::Unavailable, error.to_string())))?;
        if groups > 0 {
            tracing::info!(%tree, groups, "restored batches across trees that had not reached the log");
        }
    }
    Ok(())
}

/// Returns the error of a start that cannot give `tree` its parts.
pub(super) fn cannot_complete(tree: &TreeName, cause: &Error) -> Error {
    cause.reworded(format!(
        "cannot complete the last batches across trees in {tree}: {cause}; free some space or repair the disk, and \
         start again without deleting {INTENTS_FILE}"
    ))
}
