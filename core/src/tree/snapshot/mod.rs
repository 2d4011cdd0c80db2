//! Snapshots save the state of a tree in a file, so that opening the tree replays only the end of the log.
//!
//! A snapshot covers the log up to one position. It is fuzzy: the position is recorded first, and the entries are then
//! read in pieces while writes continue, so some entries may be newer than the position. Replaying the log from that
//! position gives the exact state, because an older record never replaces a newer entry. Two snapshots are kept and the
//! log is trimmed only below the older one, so a damaged snapshot only makes startup slower.
//!
//! [`Tree::snapshot`](crate::tree::Tree::snapshot) writes a snapshot, and [`open`](crate::tree::Tree::open) loads the
//! newest intact one.

mod chunk;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod file;
mod footer;
mod footprint;
mod header;
mod loading;
mod name;
mod resume_point;
mod schedule;
mod store;
mod taking;
mod writer;

#[cfg(test)]
mod footprint_tests;
#[cfg(test)]
mod format_tests;
#[cfg(test)]
mod packed_tests;
#[cfg(test)]
mod resume_tests;
#[cfg(test)]
mod rig;
#[cfg(test)]
mod schedule_tests;
#[cfg(test)]
mod tests;

pub(in crate::tree) use chunk::{Chunk, HEADER_BYTES as CHUNK_HEADER_BYTES};
pub(crate) use chunk::{ChunkBuilder, EntryView};
#[cfg(any(test, feature = "test-util"))]
pub(crate) use decoders::DECODERS;
pub(in crate::tree) use file::read as read_exactly;
pub use file::snapshot_value_files;
pub(crate) use file::{SnapshotFault, SnapshotFile};
pub(in crate::tree) use footer::TAIL_BYTES;
pub(crate) use footer::{ChunkPlace, SnapshotFooter};
pub(in crate::tree) use header::PREFIX_BYTES;
pub(crate) use header::SnapshotHeader;
pub(super) use loading::{PROGRESS_EVERY, ValueLoader, load};
pub(crate) use name::SnapshotName;
pub(super) use resume_point::{base_tag, group_tag};
pub use schedule::SnapshotTriggers;
pub(super) use schedule::keep_snapshots;
pub use store::SnapshotInfo;
pub(crate) use store::Snapshots;
pub use taking::SnapshotReport;
pub(crate) use taking::cannot_write;
pub(super) use taking::{ENTRY_BYTES, uncompressed_bytes};
pub(crate) use writer::SnapshotWriter;
