//! The log in files: segments that are written one after the other, and a manifest with the identity of the log.
//!
//! `<dir>/MANIFEST` holds incarnation, names, partitions and known origins; `<dir>/TRIM` says where a trimmed log begins;
//! `<dir>/<sequence, 20 digits>.seg` hold the groups; `<dir>/*.spare` are files of trimmed segments, to become the next ones.
//! A new segment names the one before it and how much of that is valid, so a tail that failed is cut durably without
//! touching its file again.

mod ahead;
mod append;
mod buffers;
mod copying;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod filling;
mod format;
mod index;
mod offline;
mod opening;
mod places;
mod reading;
mod recovery;
mod segments;
mod source;
mod spare;
mod storage;
mod trimming;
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
pub use source::FileSource;
pub use storage::{FileStorage, OpenedLog};

pub use crate::wal::CopiedFile;

/// The name of [`LogIdentity`](crate::wal::LogIdentity) in earlier versions.
#[doc(hidden)]
pub use crate::wal::LogIdentity as Manifest;
