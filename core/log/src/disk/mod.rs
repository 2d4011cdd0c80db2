//! File access: the [`Disk`] trait, the real disk, and disks for tests.
//!
//! Calls are synchronous and positional, and take `&self`. Each method documents what survives a crash. File contents
//! are durable after [`DiskFile::sync_data`], file names after [`Disk::sync_dir`], and directories as soon as they are
//! created. The log, the snapshots and the small files in the data directory all use this module. Only the metadata
//! store opens its file directly.

#[cfg(test)]
mod append_tests;
mod atomic;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
mod contract;
#[cfg(any(test, feature = "test-util"))]
mod crash_images;
mod failure;
#[cfg(any(test, feature = "test-util"))]
mod faults;
#[cfg(any(test, feature = "test-util"))]
mod faulty_disk;
mod fenced_disk;
#[cfg(any(test, feature = "test-util"))]
mod mem_content;
#[cfg(any(test, feature = "test-util"))]
mod mem_disk;
#[cfg(any(test, feature = "test-util"))]
mod mem_file;
#[cfg(any(test, feature = "test-util"))]
mod mem_names;
mod real_disk;
mod removed;
#[cfg(test)]
mod tests;
mod tree_files;

pub use atomic::{read_whole, write_atomically};
#[cfg(any(test, feature = "test-util"))]
pub use conformance::conformance;
pub use contract::{DirLock, Disk, DiskFile, OpenMode};
#[cfg(any(test, feature = "test-util"))]
pub use crash_images::CrashImages;
pub use failure::DiskFailure;
#[cfg(any(test, feature = "test-util"))]
pub use faults::{DiskFaults, DiskOperation};
#[cfg(any(test, feature = "test-util"))]
pub use faulty_disk::FaultyDisk;
pub use fenced_disk::FencedDisk;
#[cfg(any(test, feature = "test-util"))]
pub use mem_disk::MemDisk;
pub use real_disk::RealDisk;
pub(crate) use removed::Removed;
pub use removed::remove_all;
pub use tree_files::TreeFileKind;
