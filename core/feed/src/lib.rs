//! Everything that reads the log of a tree: the [`feed`], the [`cursors`] of its readers, the [`sink`]s that deliver
//! changes to other systems, and the [`transport`] between sites.
//!
//! This crate knows a tree only through the traits in [`contract`]. Programs use these modules through `tidewire-core`,
//! which re-exports them.

pub mod contract;
pub mod cursors;
pub mod feed;
pub mod reports;
pub mod sink;
pub mod transport;

#[cfg(any(test, feature = "test-util"))]
use tidewire_core_log::testing;
use tidewire_core_log::{
    backoff, causal, clock, dead_letters, error, health, id, latest, limits, logging, meta, metrics,
    ownership, random, record, small_map, tasks, units, wal,
};
