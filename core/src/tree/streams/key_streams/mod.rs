//! Key streams, whose items are ordinary keys of the tree with consecutive numbers at the end of their names.
//!
//! Only the epochs and the state of such a stream are stored. Every site finds the items by looking the keys up, so it
//! does not need the home to follow new keys. The home merely records how far the numbers have been consecutive. Once
//! the tombstone of a key is reaped, that record is what tells a removed item from one that was never written.
//!
//! The stored state describes a closed stream without items, which is what version 0.2 sees.

mod bounds;
mod handle;
mod overwrites;
mod registry;
mod replay;
mod source;
#[cfg(test)]
mod tests;
mod upkeep;

pub(super) use registry::KeyStreams;
pub(in crate::tree) use replay::ReplayedKeyStreams;
pub use source::KeySource;
pub use upkeep::KeyGap;
pub(in crate::tree) use upkeep::key_stream_ends;
pub(super) use upkeep::start_key_streams;
