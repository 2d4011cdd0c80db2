//! Connects the engine to the journal: its logs, its metadata and its small files.
//!
//! On the owner, every durable change becomes a journal entry, and reaches the data directory only after the store has
//! confirmed it. The directory therefore equals a prefix of the journal, apart from snapshots and trims, which only
//! checkpoints carry. A [`Cut`] captures that state for a checkpoint, and [`Replay`] applies later entries to a restored
//! copy with the same code as the owner.
//!
//! Groups are not synced to the local disk, because the store already has them. After a crash, the directory must be
//! restored from the checkpoint before it is used.

mod applier;
mod cut;
mod directory;
mod entry;
mod handle;
mod listing;
mod metadata;
mod mirror;
mod queue;
mod replay;
mod source;
mod storage;

#[cfg(test)]
mod tests;

pub use cut::Cut;
pub use directory::LocalDir;
pub(crate) use directory::LogEnds;
pub use handle::Journaled;
pub use listing::{Contents, CutFile, list_files};
pub use metadata::Metadata;
pub use replay::Replay;
