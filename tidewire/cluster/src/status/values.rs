//! [`ValueStatus`]: how much of a tree is in memory, and how much is in value files.

use serde::{Deserialize, Serialize};

use crate::config::ValueStorage;

/// The sizes of a tree that has `values = "disk"`, or that still has value files from that setting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct ValueStatus {
    /// The setting with which the tree was opened.
    pub setting: ValueStorage,
    /// The size of the keys, values and references in memory, without the overhead of each key.
    pub memory_bytes: u64,
    /// The part of `memory_bytes` that can move to disk.
    pub buffered_bytes: u64,
    /// The size of the value files.
    pub disk_bytes: u64,
    /// The part of `disk_bytes` that no key refers to any more.
    pub reclaimable_bytes: u64,
    /// The number of value files.
    pub files: u64,
    /// The number of values that are known to be unreadable.
    pub damaged_values: u64,
}
