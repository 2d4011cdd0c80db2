//! [`Rebuilder`]: sums the rows that a receiver has, and rebuilds the whole seed from them and the sender's records.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_128;

use super::ranges::{MAX_RANGES, RangeCutter, RowRange};
use super::records::{ChunkPatch, DifferenceRecord, MAX_BYTES};
use crate::error::{Error, ErrorKind};
use crate::id::{Incarnation, Lsn};
use crate::record::FormatError;
use crate::tasks::Tasks;
use crate::tree::Tree;
use crate::tree::replication::seed::outgoing::{SealedRows, SeedScan, SpoolHead, SpoolReader};
use crate::tree::snapshot::{Chunk, ChunkBuilder};

/// The number of chunks whose sums are sent together.
const CHUNKS_PER_STEP: usize = 16;

/// The error is temporary, because the next seed is whole.
fn mismatch(cause: FormatError) -> Error {
    let message = format!("a seed by difference cannot be rebuilt: {cause}; a whole one will be requested");
    Error::new(ErrorKind::Unavailable, message)
}

/// The receiver's own rows at one position. The sums and the reused rows both come from this file, so later writes
/// cannot make them disagree.
struct Basis {
    file: SpoolReader,
    incarnation: Incarnation,
    /// `None` once all rows are summed.
    cutter: Option<RangeCutter>,
    /// The number of the first row of each range, and of the row after the last range.
    starts: Vec<u64>,
    /// The offset of each chunk in the file, and the numbers of its rows.
    chunks: Vec<(u64, Range<u64>)>,
    /// The chunk that was read last, and the numbers of its rows once the sums are complete.
    chunk: Chunk,
    chunk_rows: Range<u64>,
    /// The number of the first row that has been neither used nor passed over.
    next_row: u64,
}

impl Basis {
    fn note(starts: &mut Vec<u64>, ended: Option<RowRange>, sums: &mut Vec<u8>) {
        if let Some(RowRange { sum, rows }) = ended.filter(|_| starts.len() <= MAX_RANGES) {
            starts.push(starts.last().unwrap_or(&0) + u64::from(rows));
            sums.put_u64_le(sum);
        }
    }

    /// Appends the sums of the ranges that end in the next chunk. Blocks.
    fn sum(&mut self, offset: u64, sealed: &SealedRows, sums: &mut Vec<u8>) -> Result<(), FormatError> {
        self.chunk.parse(&sealed.bytes, self.incarnation, self.chunks.len())?;
        let first_row = self.chunks.last().map_or(0, |(_, rows)| rows.end);
        self.chunks.push((offset, first_row..first_row + u64::from(sealed.entries)));
        for row in self.chunk.entries() {
            let row = row?;
            Self::note(&mut self.starts, self.cutter.as_mut().and_then(|cutter| cutter.add(&row)), sums);
        }
        Ok(())
    }

    fn end_sums(&mut self, sums: &mut Vec<u8>) {
        Self::note(&mut self.starts, self.cutter.take().and_then(|mut cutter| cutter.finish()), sums);
    }

    /// Adds `rows` rows to `rebuilt`, from the start of `range` or from the first unused row after it. Blocks.
    fn copy(&mut self, range: u32, rows: u32, rebuilt: &mut ChunkBuilder) -> Result<(), Error> {
        let beyond = || mismatch(FormatError::Field("it refers to rows that this site does not have"));
        self.next_row = self.next_row.max(*self.starts.get(range as usize).ok_or_else(beyond)?);
        let end = self.next_row + u64::from(rows);
        while self.next_row < end {
            if !self.chunk_rows.contains(&self.next_row) {
                let index = self.chunks.partition_point(|(_, rows)| rows.end <= self.next_row);
                let (offset, rows) = self.chunks.get(index).ok_or_else(beyond)?.clone();
                let sealed = self.file.read_again(offset)?.ok_or_else(beyond)?;
                self.chunk.parse(&sealed.bytes, self.incarnation, index).map_err(mismatch)?;
                self.chunk_rows = rows;
            }
            let wanted = self.next_row..end.min(self.chunk_rows.end);
            let numbered = self
                .chunk_rows
                .clone()
                .zip(self.chunk.entries())
                .take_while(|(number, _)| *number < wanted.end);
            for (_, row) in numbered.filter(|(number, _)| *number >= wanted.start) {
                rebuilt.push(&row.map_err(mismatch)?);
            }
            self.next_row = wanted.end;
            if rebuilt.bytes() > MAX_BYTES {
                return Err(mismatch(FormatError::Field("a chunk is too large")));
            }
        }
        Ok(())
    }

    /// Returns the chunk that a patch describes. Blocks.
    fn apply(&mut self, patch: &ChunkPatch) -> Result<Bytes, Error> {
        let (mut included, mut rebuilt, index) =
            (Chunk::default(), ChunkBuilder::default(), patch.index as usize);
        if !patch.included.is_empty() {
            included.parse(&patch.included, patch.incarnation, index).map_err(mismatch)?;
        }
        let mut included = included.entries();
        for run in &patch.runs {
            if let Some(range) = run.range {
                self.copy(range, run.rows, &mut rebuilt)?;
                continue;
            }
            for row in included.by_ref().take(run.rows as usize) {
                rebuilt.push(&row.map_err(mismatch)?);
            }
        }
        let sealed = rebuilt.seal(patch.incarnation, index);
        if xxh3_128(&sealed) != patch.digest {
            return Err(mismatch(FormatError::Field("a chunk does not match the sender's digest")));
        }
        Ok(sealed.into())
    }
}

/// Turns the pieces of a seed by difference into those of the whole seed.
pub(in crate::tree) struct Rebuilder {
    tasks: Tasks,
    /// `None` if the disk has no room for it, and after an error.
    basis: Option<Box<Basis>>,
    /// The bytes that are not a whole record yet.
    received: BytesMut,
}

impl Rebuilder {
    /// Starts to write the rows that the tree has now into a file.
    pub(in crate::tree) async fn begin(tree: &Tree, range_bytes: u32) -> Self {
        let (identity, interest) = (&tree.0.identity, tree.interest());
        let scan = SeedScan::begin(tree, &tree.0.applied.read(), &interest).without_unreadable_values();
        // No seed resumes from this file, so after a crash it is removed like one whose log was trimmed.
        let head = SpoolHead { receiver: Some(identity.origin()), position: Lsn::ZERO, fingerprint: 0 };
        let file = tree.seeds().spool(scan, head, &tree.0.clock.wall_millis().to_le_bytes()).await.ok();
        let basis = file.map(|file| Basis {
            file,
            incarnation: identity.incarnation,
            cutter: Some(RangeCutter::new(range_bytes)),
            starts: vec![0],
            chunk: Chunk::default(),
            chunks: Vec::new(),
            chunk_rows: 0..0,
            next_row: 0,
        });
        Self { tasks: tree.0.tasks.clone(), basis: basis.map(Box::new), received: BytesMut::new() }
    }

    /// Returns the next sums, or `None` after the last ones. Not cancel-safe.
    pub(in crate::tree) async fn next_sums(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(mut basis) = self.basis.take_if(|basis| basis.cutter.is_some()) else { return Ok(None) };
        let mut chunks = Vec::new();
        while chunks.len() < CHUNKS_PER_STEP
            && let offset = basis.file.place().offset
            && let Some(chunk) = basis.file.next(&self.tasks).await?
        {
            chunks.push((offset, chunk));
        }
        let summed = self.tasks.blocking(move || {
            let mut sums = Vec::new();
            chunks.iter().try_for_each(|(offset, sealed)| basis.sum(*offset, sealed, &mut sums))?;
            if chunks.len() < CHUNKS_PER_STEP {
                basis.end_sums(&mut sums);
            }
            Ok((basis, sums))
        });
        let (basis, sums) = summed.await?.map_err(mismatch)?;
        self.basis = Some(basis);
        Ok(Some(sums.into()))
    }

    pub(in crate::tree) fn receive(&mut self, piece: &[u8]) {
        self.received.extend_from_slice(piece);
    }

    /// Returns the next bytes of the whole seed, or `None` until more has been received. Not cancel-safe.
    pub(in crate::tree) async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let patch = match DifferenceRecord::take(&mut self.received).map_err(mismatch)? {
            Some(DifferenceRecord::Patch(patch)) => patch,
            Some(DifferenceRecord::AsItIs(bytes)) => return Ok(Some(bytes)),
            None => return Ok(None),
        };
        let basis = self.basis.take_if(|basis| basis.cutter.is_none());
        let mut basis =
            basis.ok_or_else(|| mismatch(FormatError::Field("it refers to sums that were not sent")))?;
        let (chunk, basis) = self.tasks.blocking(move || (basis.apply(&patch), basis)).await?;
        self.basis = Some(basis);
        chunk.map(Some)
    }
}
