//! [`DifferenceEncoder`]: replaces the rows of a seed that its receiver has by references. Does no I/O.

use std::collections::{BTreeMap, VecDeque};

use xxhash_rust::xxh3::xxh3_128;

use super::ranges::{MAX_RANGES, RangeCutter, RowRange};
use super::records::{ChunkPatch, RowRun, put_as_it_is};
use crate::id::Incarnation;
use crate::record::FormatError;
use crate::tree::ResumePoint;
use crate::tree::snapshot::{Chunk, ChunkBuilder};

/// A chunk whose last range continues in the next one.
struct WaitingChunk {
    sealed: Vec<u8>,
    rows: Chunk,
    count: u32,
    index: usize,
    point: Option<ResumePoint>,
}

/// The bytes to send for a part of the seed, and the place at which the seed can resume after them.
pub(in crate::tree) type EncodedPart = (Vec<u8>, Option<ResumePoint>);

pub(in crate::tree) struct DifferenceEncoder {
    incarnation: Incarnation,
    cutter: RangeCutter,
    /// The number of each of the receiver's ranges, by its sum.
    known: BTreeMap<u64, u32>,
    sums: u32,
    /// The number after that of the last range that has matched.
    next_range: u32,
    waiting: VecDeque<WaitingChunk>,
    /// The first rows of those chunks, as far as their ranges have ended.
    runs: VecDeque<RowRun>,
}

impl DifferenceEncoder {
    pub(in crate::tree) fn new(incarnation: Incarnation, range_bytes: u32) -> Self {
        let (cutter, waiting, runs) = (RangeCutter::new(range_bytes), VecDeque::new(), VecDeque::new());
        Self { incarnation, cutter, known: BTreeMap::new(), sums: 0, next_range: 0, waiting, runs }
    }

    /// Adds the receiver's next sums.
    pub(in crate::tree) fn add_sums(&mut self, sums: &[u8]) {
        for sum in sums.as_chunks().0.iter().take(MAX_RANGES - self.sums as usize) {
            self.known.insert(u64::from_le_bytes(*sum), self.sums);
            self.sums += 1;
        }
    }

    /// Encodes the header of the seed.
    pub(in crate::tree) fn header(bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        put_as_it_is(&mut out, bytes);
        out
    }

    /// Takes the next chunk, and encodes those whose ranges have all ended.
    pub(in crate::tree) fn chunk(
        &mut self,
        (sealed, index): (Vec<u8>, usize),
        point: Option<ResumePoint>,
    ) -> Result<Vec<EncodedPart>, FormatError> {
        let (mut rows, mut count) = (Chunk::default(), 0);
        rows.parse(&sealed, self.incarnation, index)?;
        for row in rows.entries() {
            let ended = self.cutter.add(&row?);
            self.decide(ended);
            count += 1;
        }
        self.waiting.push_back(WaitingChunk { sealed, rows, count, index, point });
        Ok(self.encode_decided())
    }

    /// Encodes the remaining chunks and the footer.
    pub(in crate::tree) fn finish(&mut self, footer: &[u8]) -> Vec<EncodedPart> {
        let last = self.cutter.finish();
        self.decide(last);
        let mut parts = self.encode_decided();
        debug_assert!(self.waiting.is_empty() && self.runs.is_empty());
        parts.push((Self::header(footer), None));
        parts
    }

    /// Decides where the receiver gets the rows of a range that has ended.
    fn decide(&mut self, ended: Option<RowRange>) {
        let Some(RowRange { sum, rows }) = ended else { return };
        // The receiver uses each of its rows at most once, in order.
        let range = self.known.get(&sum).copied().filter(|range| *range >= self.next_range);
        let continues = |last: &&mut RowRun| match range {
            Some(range) => last.range.is_some() && range == self.next_range,
            None => last.range.is_none(),
        };
        match self.runs.back_mut().filter(continues) {
            Some(last) => last.rows += rows,
            None => self.runs.push_back(RowRun { range, rows }),
        }
        self.next_range = range.map_or(self.next_range, |range| range + 1);
    }

    fn encode_decided(&mut self) -> Vec<EncodedPart> {
        let (mut decided, mut parts) = (self.runs.iter().map(|run| run.rows).sum::<u32>(), Vec::new());
        while let Some(chunk) = self.waiting.pop_front_if(|chunk| chunk.count <= decided) {
            decided -= chunk.count;
            parts.push((self.encode(&chunk), chunk.point));
        }
        parts
    }

    fn encode(&mut self, chunk: &WaitingChunk) -> Vec<u8> {
        let (mut runs, mut left, mut out) = (Vec::new(), chunk.count, Vec::new());
        while let Some(first) = self.runs.front_mut().filter(|_| left > 0) {
            let rows = first.rows.min(left);
            runs.push(RowRun { rows, ..*first });
            (first.rows, left) = (first.rows - rows, left - rows);
            self.runs.pop_front_if(|first| first.rows == 0);
        }
        if runs.iter().all(|run| run.range.is_none()) {
            put_as_it_is(&mut out, &chunk.sealed);
            return out;
        }
        let (mut rows, mut included) = (chunk.rows.entries().flatten(), ChunkBuilder::default());
        for run in &runs {
            let part = rows.by_ref().take(run.rows as usize);
            part.filter(|_| run.range.is_none()).for_each(|row| included.push(&row));
        }
        let included = (included.count() > 0).then(|| included.seal(self.incarnation, chunk.index));
        let patch = ChunkPatch {
            digest: xxh3_128(&chunk.sealed),
            incarnation: self.incarnation,
            index: u32::try_from(chunk.index).expect("a footer counts its chunks in 32 bits"),
            runs,
            included: included.unwrap_or_default().into(),
        };
        patch.put(&mut out);
        out
    }
}
