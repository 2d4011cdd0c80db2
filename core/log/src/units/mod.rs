//! How people write a span of time and a number of bytes in settings: numbers with units.

mod amount;
mod duration;
mod size;

pub use duration::HumanDuration;
pub use size::ByteSize;
