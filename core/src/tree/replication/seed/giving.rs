//! [`SeedReader`]: streams the state of a tree to a site that needs writes which the local log no longer contains.
//!
//! The stream has the format of a snapshot file but is generated from memory: a header with the position, chunks of
//! entries, and a footer. The entries may be newer than the position. The receiver gets the remaining writes from the
//! log, starting at that position.

use crate::tree::{SEED_PIECE_BYTES, SeedPartners, SeedReader, Tree};
use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use crate::contract::LogView;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{ClusterId, Incarnation};
use crate::record::Interest;
use crate::tree::lifecycle::snapshot::{ChunkBuilder, ChunkPlace, SnapshotFooter, SnapshotHeader, read_some};
use crate::tree::store::ReapGuard;

/// An outgoing seed.
pub(in crate::tree) struct Giving {
    tree: Tree,
    epoch: u64,
    header: SnapshotHeader,
    footer: SnapshotFooter,
    /// The keys that the receiver holds.
    interest: Interest,
    dropped: Bytes,
    partners: SeedPartners,
    chunk: ChunkBuilder,
    /// Encoded bytes that are not handed out yet.
    made: BytesMut,
    /// The number of bytes generated so far.
    at: u64,
    after: Option<Bytes>,
    /// Whether the whole seed has been generated.
    whole: bool,
    _reading: ReapGuard,
}

impl Tree {
    /// Starts a seed at the current position, limited to the receiver's interest.
    pub(in crate::tree) fn give_seed(&self, interest: &Interest) -> Result<Giving, Error> {
        if !self.0.seeds.holes().is_empty() {
            // The seed would claim to cover local writes that this site has lost.
            let said = "this log was restored from an older copy and is waiting for a seed itself";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        let epoch = self.0.seeds.epoch();
        let (mut header, reading) = self.snapshot_header(0);
        let dropped = {
            // The seed does not cover dead letters: the receiver gets their records from the log.
            let state = self.0.applied.read();
            header.progress.frontier = state.parked().claimed(&header.progress.frontier);
            header.progress.watermarks = state.parked().covered(&header.progress.watermarks);
            // The seed covers dropped writes, so it has to list them.
            self.dropped_for(&state, interest).encode()
        };
        header.ranges.retain(|range| interest.overlaps(&range.from, &range.to));
        let mut giving = Giving {
            tree: self.clone(),
            epoch,
            footer: SnapshotFooter::new(header.covered),
            header,
            interest: interest.clone(),
            dropped,
            partners: self.seed_partners(),
            chunk: ChunkBuilder::default(),
            made: BytesMut::new(),
            at: 0,
            after: None,
            whole: false,
            _reading: reading,
        };
        giving.check()?;
        let first = giving.header.encode();
        giving.put(&first);
        Ok(giving)
    }
}

impl Giving {
    /// Checks that the data read so far may be sent. A state that is partly merged with another seed is inconsistent.
    fn check(&self) -> Result<(), Error> {
        let (seeds, interest) = (&self.tree.0.seeds, &self.interest);
        if !seeds.whole().is_some_and(|whole| whole.includes(interest)) {
            // The receiver deletes every key that the seed covers but lacks. Keys outside a narrowed interest are
            // removed only after this check has started to fail.
            let said = format!("this site does not have all of {interest}; seed from a site that does");
            return Err(Error::new(ErrorKind::Refused, said));
        }
        if self.tree.partners() != self.partners.trees {
            // The receiver would not know that the later rows contain parts of batches with a new partner.
            let said = "this tree has just shared its first batch with another tree; the seed starts over";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        if seeds.epoch() == self.epoch && !seeds.is_joining() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Unavailable, "this tree is importing a seed itself; try again shortly"))
    }

    fn put(&mut self, bytes: &[u8]) {
        self.at += bytes.len() as u64;
        self.made.extend_from_slice(bytes);
    }

    /// Makes one more chunk, or the footer.
    async fn make(&mut self) -> Result<(), Error> {
        self.check()?;
        let (applied, most) = (self.tree.0.applied.clone(), self.tree.0.limits.snapshot_chunk_bytes);
        let (mut chunk, mut after) = (std::mem::take(&mut self.chunk), self.after.take());
        let (incarnation, interest) = (self.header.incarnation, self.interest.clone());
        let index = self.footer.chunks.len();
        let filled = self.tree.0.tasks.blocking(move || {
            let mut more = true;
            while more && chunk.bytes() < most {
                (after, _) = read_some(&applied, &mut chunk, &interest, after.as_deref(), most / 4);
                more = after.is_some();
            }
            let (entries, raw) = (chunk.count(), chunk.bytes() as u64);
            let bytes = if entries > 0 { chunk.seal(incarnation, index) } else { Vec::new() };
            (bytes, entries, raw, after)
        });
        let (bytes, entries, raw, after) = filled.await?;
        self.after = after;
        if !bytes.is_empty() {
            self.footer.raw_bytes += raw;
            self.footer.entries += u64::from(entries);
            self.footer.chunks.push(ChunkPlace::of(self.at, entries, &bytes));
            self.put(&bytes);
        }
        if self.after.is_none() {
            self.footer.end = self.tree.0.applied.read().next_lsn();
            let footer = self.footer.encode(incarnation);
            self.put(&footer);
            self.whole = true;
        }
        Ok(())
    }
}

#[async_trait]
impl SeedReader for Giving {
    fn position(&self) -> Cursor {
        self.tree.cursor_at(self.header.covered)
    }

    fn origins(&self) -> Vec<(ClusterId, Incarnation)> {
        let own = (self.tree.0.identity.cluster.clone(), self.tree.0.identity.incarnation);
        let mut origins = LogView::origins(&self.tree);
        origins.push(own);
        origins
    }

    fn dropped(&self) -> Bytes {
        self.dropped.clone()
    }

    fn partners(&self) -> SeedPartners {
        self.partners.clone()
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let most = self.tree.0.limits.snapshot_chunk_bytes.min(SEED_PIECE_BYTES);
        while self.made.len() < most && !self.whole {
            self.make().await?;
        }
        // Rows that were read before another seed came in are not sent after it.
        self.check()?;
        let piece = self.made.split_to(self.made.len().min(most));
        Ok((!piece.is_empty()).then(|| piece.freeze()))
    }
}
