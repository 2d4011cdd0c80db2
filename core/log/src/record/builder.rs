//! [`BlockBuilder`], which encodes records into one buffer and prepends the header when the block is sealed.
//!
//! The buffer starts with space for the largest expected header, so that sealing does not copy the records.

use bytes::Bytes;

use super::block::{Block, DEP_BYTES, FIXED_BYTES, FLAG_DEPS, MAGIC, RUN_BYTES, Records, VERSION};
use super::checksum::checksum;
use super::mutation::Mutation;
use super::view::{self, RecordView};
use crate::causal::VersionVector;
use crate::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::limits::{MAX_KNOWN_CLUSTERS, MAX_PARTITIONS};

#[derive(Clone, Copy, Default)]
struct OffsetRun {
    count: u32,
    first: Offset,
}

/// A builder for a block of records from one origin, in HLC order.
pub struct BlockBuilder {
    origin: OriginTag,
    buffer: Vec<u8>,
    start: usize,
    count: u32,
    first_hlc: Hlc,
    last_hlc: Hlc,
    runs: Vec<OffsetRun>,
}

impl std::fmt::Debug for BlockBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockBuilder").field("count", &self.count).field("bytes", &self.bytes()).finish()
    }
}

impl BlockBuilder {
    /// Creates an empty builder with capacity for about `bytes` bytes of records and `deps` dependencies.
    pub fn new(origin: OriginTag, partitions: u16, deps: usize, bytes: usize) -> Self {
        let runs = usize::from(partitions.min(MAX_PARTITIONS)) * RUN_BYTES;
        let start = FIXED_BYTES + 2 + runs + 2 + deps * DEP_BYTES;
        let mut buffer = Vec::with_capacity(start + bytes + 4);
        buffer.resize(start, 0);
        Self {
            origin,
            buffer,
            start,
            count: 0,
            first_hlc: Hlc::ZERO,
            last_hlc: Hlc::ZERO,
            runs: vec![OffsetRun::default(); usize::from(partitions)],
        }
    }

    /// Appends the record of a mutation.
    ///
    /// # Panics
    /// Panics if `hlc` is lower than the previous HLC, or if the offsets of a partition are not consecutive.
    pub fn push(
        &mut self,
        mutation: &Mutation,
        partition: PartitionId,
        offset: Offset,
        hlc: Hlc,
        in_batch: bool,
    ) {
        self.push_record(&RecordView { partition, hlc, in_batch, ..mutation.view() }, offset);
    }

    /// Like [`push`](Self::push), for a record that borrows its keys and value.
    pub fn push_record(&mut self, record: &RecordView<'_>, offset: Offset) {
        let RecordView { partition, hlc, .. } = *record;
        assert!(hlc >= self.last_hlc, "within a block HLCs do not fall");
        let run = &mut self.runs[partition.index()];
        if run.count == 0 {
            run.first = offset;
        }
        assert_eq!(run.first.advanced(u64::from(run.count)), offset, "within a block offsets are dense");
        run.count += 1;
        if self.count == 0 {
            self.first_hlc = hlc;
        }
        self.count += 1;
        self.last_hlc = hlc;
        view::encode(&mut self.buffer, record);
    }

    /// Returns the size of the records so far in bytes.
    pub fn bytes(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// Returns the number of records.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns `true` if no record has been added.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the records so far, in order.
    pub fn records(&self) -> Records<'_> {
        Records::of(&self.buffer[self.start..])
    }

    /// Finishes the block. `deps` are the writes that its writers may have seen, and this log's `incarnation` seeds the
    /// checksum.
    pub fn seal(self, deps: &VersionVector, incarnation: Incarnation) -> Block {
        assert!(deps.len() <= MAX_KNOWN_CLUSTERS, "peers over the limit are refused when they are added");
        let mut header = Vec::with_capacity(self.start + deps.len() * 16);
        let flags = if deps.is_empty() { 0 } else { FLAG_DEPS };
        header.extend_from_slice(&MAGIC.to_le_bytes());
        header.extend_from_slice(&VERSION.to_le_bytes());
        header.extend_from_slice(&flags.to_le_bytes());
        header.extend_from_slice(&self.origin.get().to_le_bytes());
        header.extend_from_slice(&[0; 4]);
        header.extend_from_slice(&self.count.to_le_bytes());
        header.extend_from_slice(&self.first_hlc.get().to_le_bytes());
        header.extend_from_slice(&self.last_hlc.get().to_le_bytes());
        let present = self.runs.iter().filter(|run| run.count > 0).count();
        header.extend_from_slice(
            &u16::try_from(present).expect("partitions are counted in 16 bits").to_le_bytes(),
        );
        for (partition, run) in (0_u16..).zip(&self.runs).filter(|(_, run)| run.count > 0) {
            header.extend_from_slice(&partition.to_le_bytes());
            header.extend_from_slice(&run.count.to_le_bytes());
            header.extend_from_slice(&run.first.get().to_le_bytes());
        }
        if !deps.is_empty() {
            header.extend_from_slice(&u16::try_from(deps.len()).expect("at most 256").to_le_bytes());
            for (origin, hlc) in deps.iter() {
                header.extend_from_slice(&origin.get().to_le_bytes());
                header.extend_from_slice(&hlc.get().to_le_bytes());
            }
        }
        let length = header.len() + self.bytes() + 4;
        let length = u32::try_from(length).expect("a block is bounded by max_record_bytes");
        header[16..20].copy_from_slice(&length.to_le_bytes());
        self.finish(&header, incarnation)
    }

    fn finish(mut self, header: &[u8], incarnation: Incarnation) -> Block {
        if header.len() > self.start {
            // Only a dependency vector outgrows the room; then the records move once.
            let missing = header.len() - self.start;
            self.buffer.splice(0..0, std::iter::repeat_n(0, missing));
            self.start = header.len();
        }
        let block_at = self.start - header.len();
        self.buffer[block_at..self.start].copy_from_slice(header);
        let crc = checksum(incarnation.get(), &[&self.buffer[block_at..]]);
        self.buffer.extend_from_slice(&crc.to_le_bytes());
        // The cache of recent groups counts lengths, not capacities, so a short block must not keep a full-size buffer.
        if self.buffer.len() < self.buffer.capacity() / 2 {
            self.buffer.shrink_to_fit();
        }
        Block::parse(Bytes::from(self.buffer).slice(block_at..)).expect("a block that was just sealed parses")
    }
}
