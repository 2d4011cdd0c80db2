//! Utilities for randomized tests and simulation in this and other crates: seeds and run time, byte mutation, and
//! decoders to fuzz.

mod decoder;
mod mutation;
mod seeds;

pub use decoder::Decoder;
pub use mutation::mutate;
pub use seeds::Seeds;
