//! Tests of real trees on the journal, with checkpoints that are kept in memory.

mod batches;
mod checkpoints;
mod entries;
mod failures;
mod leases;
mod metadata;
mod rig;
mod takeovers;
