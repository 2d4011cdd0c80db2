//! Batches across trees on a site. The coordinator in `tidewire_core::cross_tree` commits them.
//!
//! `batch` has the public method, `lifecycle` fits the coordinator into starts, backups and deletions, and `status`
//! reports what batches wait for.

mod batch;
mod lifecycle;
mod status;

pub(super) use status::long_partial_seed;
