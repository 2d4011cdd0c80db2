//! Batches across trees on a site. The coordinator in `tidewire_core::cross_tree` commits them.
//!
//! `batch` has the public method, `lifecycle` fits the coordinator into starts, backups and deletions, and `status`
//! reports what batches wait for. `log_ends` finds those that a crash has split.

mod batch;

mod lifecycle;
mod status;


pub(super) use status::{SplitBatches, long_partial_seed};
