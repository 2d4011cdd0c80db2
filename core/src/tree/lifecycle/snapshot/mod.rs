//! Snapshots: the state in a file, so that opening a tree replays only the end of the log.
//!
//! A snapshot covers one position of the log. It is fuzzy: the position is noted first, then the entries are read piece
//! by piece while writes go on, so some entries may be newer than the position. Replaying the log from the position
//! gives the exact state, because an older record never replaces a newer entry. Two snapshots are kept, and the log is
//! trimmed only below the older one, so a damaged snapshot costs nothing but time.
//!
//! [`Tree::snapshot`](crate::tree::Tree::snapshot) writes one, [`open`](crate::tree::Tree::open) reads the newest that is intact.

mod chunk;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod file;
mod footer;
mod header;
mod loading;
mod name;
mod schedule;
mod store;
mod taking;
mod writer;

#[cfg(test)]
mod format_tests;
#[cfg(test)]
mod packed_tests;
#[cfg(test)]
mod rig;
#[cfg(test)]
mod tests;

pub(crate) use chunk::{ChunkBuilder, EntryView};
#[cfg(any(test, feature = "test-util"))]
pub(crate) use decoders::DECODERS;
pub(crate) use file::{SnapshotFault, SnapshotFile};
pub(crate) use footer::{ChunkPlace, SnapshotFooter};
pub(crate) use header::SnapshotHeader;
pub(super) use loading::{PROGRESS_EVERY, load};
pub(crate) use name::SnapshotName;
pub(super) use schedule::keep_snapshots;
pub use store::SnapshotInfo;
pub(crate) use store::Snapshots;
pub use taking::SnapshotReport;
pub(crate) use taking::{cannot_write, read_some};
pub(crate) use writer::SnapshotWriter;
