//! The encoding of committed writes: mutations, records, blocks and frames.
//!
//! A block is immutable once written, and has the same bytes on every disk and link. Its header and the headers of its
//! records can be read without reading the values. A frame gives the position of a block in one log, and never leaves
//! that log. See `docs/internals/format.md` for the byte layout.

mod block;
mod buffer;
mod builder;
mod checksum;
mod confinement;
mod coverage;
mod cross_tree;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod error;
mod fields;
mod frame;
mod group;
mod interest;
mod merge;
#[doc(hidden)]
pub mod merged;
mod mutation;
mod ready;
mod view;

#[cfg(test)]
mod cross_tree_tests;
#[cfg(test)]
mod tests;

pub use block::FILTERED_RECORD_BYTES;
pub use block::FIXED_BYTES as BLOCK_HEADER_BYTES;
pub use block::{Block, Checked, PartitionRun, Records, Runs};
pub use builder::BlockBuilder;
pub use checksum::checksum;
pub use coverage::Coverage;
pub use cross_tree::{CrossTree, TreeTags};
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
#[cfg(any(test, feature = "test-util"))]
pub use decoders::sample_blocks;
pub use error::FormatError;
pub use frame::{FRAME_BYTES, Frame};
pub use group::{FramedBlock, Group};
pub use interest::{Interest, InterestError, Kept};
pub use merge::MergeMode;
pub use mutation::{Kind, Mutation};
pub use ready::ReadyGroup;
pub use view::{RECORD_HEADER_BYTES, RecordView};

pub use {
    buffer::RecordBuffer,
    cross_tree::{SAGA_KEYS, is_saga_key},
    fields::Fields,
};
