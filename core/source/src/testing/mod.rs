//! Tools for testing a source: a tree in memory to run it against, the conformance suite, and a source in memory.

mod blocks;
pub mod conformance;
pub(crate) mod memory;
mod rig;

pub use blocks::{BlockSink, write_block};
pub use memory::MemoryUpstream;
pub use rig::SourceRig;
