//! Utilities for randomized tests and simulation in this and other crates: seeds and run time, byte mutation,
//! decoders to fuzz, a clock, and waiting for a condition.

mod clock;
mod decoder;
mod mutation;
mod seeds;
mod waiting;

pub use clock::TestClock;
pub use decoder::Decoder;
pub use mutation::mutate;
pub use seeds::Seeds;
pub use waiting::eventually;
