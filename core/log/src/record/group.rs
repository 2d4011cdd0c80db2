//! [`Group`], the records that one write and one sync make durable atomically.

use super::block::Block;
use super::frame::Frame;
use crate::id::{GroupSequence, Lsn};

/// A block and its position in the local log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FramedBlock {
    /// The position of the block in the log.
    pub frame: Frame,
    /// The committed block.
    pub block: Block,
}

impl FramedBlock {
    /// Returns the number of records in the block, excluding skipped ones.
    pub fn records(&self) -> u64 {
        u64::from(self.block.count()) - u64::from(self.frame.skip)
    }

    /// Returns the LSN after the block's last record.
    pub fn next_lsn(&self) -> Lsn {
        self.frame.first_lsn.advanced(self.records())
    }
}

/// A sequence of blocks that a log makes durable atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    blocks: Vec<FramedBlock>,
    stored_bytes: u64,
}

impl Group {
    /// Creates a group from its blocks, in order.
    ///
    /// # Panics
    /// Panics if `blocks` is empty.
    pub fn new(blocks: Vec<FramedBlock>) -> Self {
        assert!(!blocks.is_empty(), "a group has at least one block");
        let stored_bytes =
            blocks.iter().map(|framed| (super::FRAME_BYTES + framed.block.bytes().len()) as u64).sum();
        Self { blocks, stored_bytes }
    }

    /// Returns the sequence number of the group.
    pub fn sequence(&self) -> GroupSequence {
        self.blocks[0].frame.sequence
    }

    /// Returns the LSN of the first record.
    pub fn first_lsn(&self) -> Lsn {
        self.blocks[0].frame.first_lsn
    }

    /// Returns the LSN after the last record.
    pub fn next_lsn(&self) -> Lsn {
        self.blocks[self.blocks.len() - 1].next_lsn()
    }

    /// Returns the blocks in order.
    pub fn blocks(&self) -> &[FramedBlock] {
        &self.blocks
    }

    /// Returns the size of the group in the log in bytes, including frames.
    pub fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    /// Returns the number of records, excluding skipped ones.
    pub fn records(&self) -> u64 {
        self.blocks.iter().map(FramedBlock::records).sum()
    }
}
