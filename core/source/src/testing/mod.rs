//! Tools for testing a source: a tree in memory to run it against, the conformance suite, and a source in memory.

pub mod conformance;
pub(crate) mod memory;
mod rig;

pub use memory::MemoryUpstream;
pub use rig::SourceRig;
