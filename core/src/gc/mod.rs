//! Garbage collection: trims the log of a tree and removes tombstones from its state.
//!
//! In this module, a *consumer* is anything that has a stored position in the log: a peer, a sink or a named reader.
//!
//! [`Retention`] decides how much of the log to keep, using only stored positions. [`collect`] runs one pass. It stores
//! the positions that consumers have reported, takes snapshots if only the tree's own recovery still needs the log,
//! trims the log, and reports what prevents further trimming. [`Keeper`] runs passes on a [`Schedule`], and callers can
//! also run a pass on demand.

mod bounds;
mod counting;
mod keeper;
mod pass;
mod pressure;
mod report;
mod retention;
mod schedule;
mod unstable;

#[cfg(test)]
mod tests;

pub use bounds::LogBounds;
pub use keeper::Keeper;
pub use pass::{PassOptions, collect, wanted_retention};
pub use pressure::{ExceededLimits, Pressure};
pub use report::{ConsumerReport, GcInputs, GcReport};
pub use retention::{Claim, ConsumerClaim, Holder, Retention};
pub use schedule::{PassOutcome, Schedule};
