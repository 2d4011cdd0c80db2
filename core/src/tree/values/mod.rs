//! Moves values between memory and value files, so that a tree can be larger than memory.
//!
//! *Spilling* writes the oldest values in memory to a new file. *Cleaning* does the same for the live values of files
//! that are mostly dead, small or damaged. Both select slots, copy their values, make the file durable, and only then
//! install references. The log and the snapshots are complete at every step, so a crash leaves at most an unused file.

mod file_format;
mod methods;
mod mover;
mod opening;
mod policy;
mod removal;
mod selection;
mod state_lock;
mod upkeep;

#[cfg(test)]
mod tests;

pub use methods::ValueUsage;
pub(super) use mover::ValueMover;
pub(super) use upkeep::ValueUpkeep;
