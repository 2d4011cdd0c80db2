//! Shared parts of random tests: their seeds and running time, damaged bytes, and the decoders that must survive them.
//! For tests and simulation, of this crate and of others.

mod decoder;
mod mutation;
mod seeds;

pub use decoder::Decoder;
pub use mutation::mutate;
pub use seeds::Seeds;
