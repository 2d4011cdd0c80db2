//! Values that have moved to files: the references that replace them, and how they are read.
//!
//! The floor `values` decides what moves, and writes and removes the files.

mod file;
mod handle;
mod index;
mod pressure;
mod reference;
mod scanner;

pub use file::{VALUES_DIR, ValueFileInfo};
pub(crate) use file::{ValueDirectory, ValueFile};
pub(crate) use handle::{DiskValue, HeldValue, StoredValue, ValueHandle};
pub(crate) use index::FileUse;
pub(super) use index::{FileTable, ValueIndex};
pub(crate) use pressure::memory_full;
pub(super) use reference::MIN_MOVABLE_BYTES;
pub(crate) use reference::{RECORD_HEAD_BYTES, REFERENCE_BYTES, ValueReference, is_movable, value_digest};
pub(crate) use scanner::ValueScanner;
