//! Durations and byte sizes as they are written in settings: numbers with units.

mod amount;
mod duration;
mod size;

pub use duration::HumanDuration;
pub use size::ByteSize;
