//! [`SeedScan`]: turns the state at one position into the chunks of a seed.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{Error, ErrorKind};
use crate::id::{Incarnation, Lsn};
use crate::record::{Fields, FormatError, Interest};
use crate::tree::Tree;
use crate::tree::snapshot::{CHUNK_HEADER_BYTES, ChunkBuilder};
use crate::tree::store::{EntryImage, ExactScan, HeldValue, ScanStatus, State, StoredValue, ValueScanner};
use crate::tree::write::applied_state::AppliedState;

/// The size of a scan's saved entries, in chunks, at which writers wait or the seed starts over. By default, 64 MiB.
const SAVED_CHUNKS: usize = 256;
/// The number of parts in which a chunk is read. The lock is released between parts so that groups can be applied.
const LOCKS_PER_CHUNK: usize = 4;
/// The size of the checksum at the end of a chunk.
const CHECKSUM_BYTES: u64 = 4;

/// An encoded chunk.
pub(in crate::tree) struct SealedRows {
    pub(in crate::tree) bytes: Vec<u8>,
    pub(in crate::tree) entries: u32,
    /// The size of the entries before compression.
    pub(in crate::tree) raw_bytes: u64,
}

impl SealedRows {
    /// Reads the header of a chunk. Returns the chunk without its bytes, and its length.
    pub(super) fn from_header(header: &[u8]) -> Result<(Self, u64), FormatError> {
        let mut fields = Fields::new("a chunk of a snapshot", header);
        let (_magic, body_bytes, raw_bytes, entries) =
            (fields.u32()?, fields.u32()?, fields.u32()?, fields.u32()?);
        let length = CHUNK_HEADER_BYTES as u64 + u64::from(body_bytes) + CHECKSUM_BYTES;
        Ok((Self { bytes: Vec::new(), entries, raw_bytes: raw_bytes.into() }, length))
    }
}

/// The scan of an outgoing seed.
pub(in crate::tree) struct SeedScan {
    applied: Arc<AppliedState>,
    pub(super) entries: ExactScan,
    pub(super) max_saved_bytes: usize,
    incarnation: Incarnation,
    chunk_bytes: usize,
    chunk: ChunkBuilder,
    /// The scanned entries that are not in a chunk yet, because a value has to be read from disk outside the lock.
    unread: VecDeque<EntryImage>,
    values: Box<ValueScanner>,
    /// The number of chunks so far.
    chunks: usize,
    /// Whether a value that cannot be read is left out, instead of ending the scan.
    skips_unreadable: bool,
}

impl SeedScan {
    /// Starts a scan of `state`, which is the locked state of `tree`.
    pub(in crate::tree) fn begin(tree: &Tree, state: &State, interest: &Interest) -> Self {
        let chunk_bytes = tree.0.limits.snapshot_chunk_bytes;
        let max_saved_bytes = chunk_bytes.saturating_mul(SAVED_CHUNKS);
        Self {
            applied: tree.0.applied.clone(),
            entries: state.begin_exact_scan(interest, max_saved_bytes),
            max_saved_bytes,
            incarnation: tree.0.identity.incarnation,
            chunk_bytes,
            chunk: ChunkBuilder::default(),
            unread: VecDeque::new(),
            values: Box::default(),
            chunks: 0,
            skips_unreadable: false,
        }
    }

    /// Leaves out the rows whose values cannot be read from disk. The result is no longer a seed.
    pub(in crate::tree) fn without_unreadable_values(self) -> Self {
        Self { skips_unreadable: true, ..self }
    }

    /// Returns the next chunk, or `None` after the last one. Blocks.
    pub(in crate::tree) fn next_chunk(&mut self) -> Result<Option<SealedRows>, Error> {
        let mut status = ScanStatus::Unfinished;
        while self.chunk.bytes() < self.chunk_bytes.max(1) {
            if let Some(entry) = self.unread.pop_front() {
                let value = match entry.value.map(|value| self.values.resolve(value)).transpose() {
                    Err(_) if self.skips_unreadable => continue,
                    value => value?,
                };
                self.chunk.push_image(&EntryImage { value: value.map(HeldValue::from), ..entry });
            } else if status == ScanStatus::Unfinished {
                status = self.scan_step();
            } else {
                break;
            }
        }
        if status == ScanStatus::Overrun {
            let message = "too many keys changed before the snapshot had been read, so it starts over; if this repeats, \
                           free disk space for twice the size of the tree on the sending site, or write less for a while";
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let (entries, raw_bytes) = (self.chunk.count(), self.chunk.bytes() as u64);
        if entries == 0 {
            return Ok(None);
        }
        let bytes = self.chunk.seal(self.incarnation, self.chunks);
        self.chunks += 1;
        Ok(Some(SealedRows { bytes, entries, raw_bytes }))
    }

    /// Takes the next few entries out of the state, under one lock.
    fn scan_step(&mut self) -> ScanStatus {
        // Sort new keys first, a few at a time. Sorting them all at once would stall writes.
        self.applied.settle();
        let (state, most) = (self.applied.read(), self.chunk_bytes / LOCKS_PER_CHUNK);
        state.continue_exact_scan(&self.entries, most, &mut |mut entry| {
            // A position in this log means nothing to the receiver, which has to rebuild the same bytes from its own rows.
            entry.lsn = Lsn::ZERO;
            if self.unread.is_empty() && !matches!(entry.value(), Some(StoredValue::OnDisk(_))) {
                self.chunk.push_entry(entry);
            } else {
                self.unread.push_back(EntryImage::of(entry));
            }
        })
    }
}
