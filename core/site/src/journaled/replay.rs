//! [`Replay`], which brings a directory that equals a checkpoint up to the end of the journal.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;

use super::directory::{Directory, Effect, LocalDir};
use super::entry::Entry;
use super::metadata::{Metadata, apply_writes};

/// Applies journal entries to a data directory and its metadata. All calls block.
///
/// The directory must equal the checkpoint that the entries follow. Replaying the same entries again gives the same logs
/// and metadata.
pub struct Replay {
    directory: Directory,
    metadata: Metadata,
    /// The trees with entries for a log that does not exist. That is harmless only if a later entry removes the tree.
    without_log: BTreeSet<TreeName>,
}

impl std::fmt::Debug for Replay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replay").field("dir", &self.directory.dir).finish_non_exhaustive()
    }
}

impl Replay {
    /// Starts a replay from the checkpoint's files in `dir` and its `metadata`.
    pub fn new(dir: LocalDir, metadata: Metadata) -> Self {
        Self { directory: Directory::new(dir), metadata, without_log: BTreeSet::new() }
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// Returns `Corrupt` if the entry is invalid or does not continue the files, and `Unavailable` if the disk fails.
    pub fn apply(&mut self, entry: &Bytes) -> Result<(), Error> {
        let entry = Entry::decode(entry).map_err(|error| {
            Error::new(
                ErrorKind::Corrupt,
                format!("cannot decode an entry of the journal: {error}; restore a backup"),
            )
        })?;
        let effect = self.directory.apply(&entry, None)?;
        match entry {
            Entry::Metadata(writes) => apply_writes(&mut self.metadata, &writes),
            Entry::RemoveTree(tree) => _ = self.without_log.remove(&tree),
            Entry::Group { tree, .. } | Entry::Enroll { tree, .. } if effect == Effect::NoLog => {
                self.without_log.insert(tree);
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes the files durable, and returns the metadata.
    ///
    /// # Errors
    /// Returns `Corrupt` if the directory lacks a log that the journal continues, and `Unavailable` if the disk fails.
    pub fn finish(mut self) -> Result<Metadata, Error> {
        if let Some(tree) = self.without_log.first() {
            let message = format!(
                "the journal has writes for a log of tree {tree} that the checkpoint lacks; restore a backup"
            );
            return Err(Error::new(ErrorKind::Corrupt, message));
        }
        self.directory.sync()?;
        Ok(self.metadata)
    }
}
