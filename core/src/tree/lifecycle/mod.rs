//! Opening, recovering, backing up and deleting a tree, and its maintenance: trimming and tombstone removal.

pub(super) mod backup;
pub(super) mod closing;
pub(super) mod eviction;
pub(super) mod gc_metrics;
mod index_upkeep;
pub(super) mod open;
pub(super) mod reaping;
mod recovery;
mod replay;
mod replay_checks;
pub(super) mod replay_monitor;
mod replay_saver;
mod replay_start;
mod retention;
mod short_of_space;
mod storage_checks;
pub(super) mod value_copies;
