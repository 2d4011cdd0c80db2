//! The file-based log: a sequence of segment files, and a manifest with the log's identity.
//!
//! - `<dir>/MANIFEST` holds the incarnation, the names, the number of partitions and the known origins.
//! - `<dir>/TRIM` records where a trimmed log starts, and `<dir>/TRIM.tmp` holds the space for its next version.
//! - `<dir>/<sequence, 20 digits>.seg` files hold the groups.
//! - `<dir>/*.spare` files are trimmed segments that are kept for reuse.
//!
//! Each segment names the previous one and its valid length. A failed tail can therefore be cut off durably without
//! writing to its file again.

mod ahead;
mod append;
mod buffers;
mod copying;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod filling;
mod format;
mod index;
mod lost_files;
mod offline;
mod opening;
mod places;
mod reading;
mod recovery;
mod segments;
mod sizing;
mod source;
mod spare;
mod storage;
mod trimming;
mod unsynced;
mod writing;
mod zeros;

#[cfg(test)]
mod tests;

pub use ahead::LogReader;
pub use buffers::ReadBuffers;
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use offline::checkup::{Checkup, Damage, Lost, OriginRange, SegmentReport};
pub use offline::log_files::{CheckProgress, LogFiles};
pub use recovery::estimate::estimate_bytes_after;
pub use source::FileSource;
pub use storage::{FileStorage, OpenedLog};

pub use crate::wal::CopiedFile;
