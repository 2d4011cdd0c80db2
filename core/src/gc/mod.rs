//! Garbage collection: which part of a log can be trimmed, which consumer holds it, and when tombstones are removed
//! from the state.
//!
//! [`Retention`] decides from stored positions and nothing else. [`collect`] makes one pass: it stores the positions
//! that consumers have reported, asks the tree for snapshots if only the tree's own recovery holds the log back, trims,
//! and reports who holds the rest. [`Keeper`] makes passes at the pace of a [`Schedule`]; a caller can also ask for
//! one.

mod bounds;
mod counting;
mod keeper;
mod pass;
mod pressure;
mod report;
mod retention;
mod schedule;

#[cfg(test)]
mod tests;

pub use bounds::LogBounds;
pub use keeper::Keeper;
pub use pass::{PassOptions, collect};
pub use pressure::Pressure;
pub use report::{ConsumerReport, GcReport};
pub use retention::{Claim, ConsumerClaim, Holder, Retention};
pub use schedule::{PassOutcome, Schedule};

#[doc(hidden)]
pub use retention::ConsumerClaim as Standing;
