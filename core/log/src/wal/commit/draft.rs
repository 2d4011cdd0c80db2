//! [`DraftGroup`]: the group of a closed log, encoded before it is appended.
//!
//! The owner of the log can then store the group's exact bytes first, after which the log needs no sync of its own. A
//! draft changes nothing in the writer, so it can simply be dropped.

use std::sync::Arc;

use super::closing::{ClosedLog, LogPart};
use super::writer::WriterShared;
use crate::id::Offset;
use crate::record::Group;
use crate::wal::{FileWrite, RedoStorage};

/// The next group of a closed log. It is valid until the log gets a group or opens.
pub struct DraftGroup {
    shared: Arc<WriterShared>,
    storage: Arc<dyn RedoStorage>,
    group: Arc<Group>,
    /// The next offset of each partition after the group.
    offsets: Vec<Offset>,
}

impl ClosedLog {
    /// Encodes `part` as the next group. Returns `None` if the log's provider syncs every group itself.
    pub fn draft(&self, part: &LogPart) -> Option<DraftGroup> {
        let (shared, storage) = (self.shared.clone(), self.shared.storage.redo_storage()?);
        let mut state = shared.state.lock();
        let before = state.offsets.clone();
        state.push_part(part, &shared.clock);
        let pending = state.take_pending();
        let group = state.encode(pending, &shared);
        let offsets = std::mem::replace(&mut state.offsets, before);
        drop(state);
        Some(DraftGroup { shared, storage, group, offsets })
    }
}

impl DraftGroup {
    /// Returns the provider, whose [`sync`](RedoStorage::sync) makes the appended group durable in the log.
    pub fn storage(&self) -> &Arc<dyn RedoStorage> {
        &self.storage
    }

    /// Returns the write that appends the group, or `None` if it has to be appended in the ordinary way. Blocks.
    pub fn plan(&self) -> Option<FileWrite> {
        self.storage.plan(&self.group)
    }

    /// Appends the group without a sync, in place of [`ClosedLog::start_append`]. `write` must be its plan, and must be
    /// durable elsewhere. Returns `false` and does nothing if the log accepts no group. Blocks.
    pub fn append_unsynced(self, write: &FileWrite) -> bool {
        let mut state = self.shared.state.lock();
        if state.obstacle().is_some() {
            return false;
        }
        state.offsets.iter_mut().zip(self.offsets).for_each(|(next, after)| *next = after.max(*next));
        let done = state.send_off_draft(&self.shared, self.group.clone());
        drop(state);
        self.storage.append_unsynced(&self.group, write, done);
        true
    }
}
