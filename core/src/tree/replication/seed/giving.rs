//! [`SeedReader`]: streams the state of a tree to a site that needs writes which the local log no longer contains.
//!
//! The stream has the format of a snapshot file: a header with the position, chunks of entries, and a footer. Unlike
//! in a snapshot, the entries are exactly those at the position, so they include all keys of a batch or none. The receiver
//! gets the later writes from the log.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::tree::{ResumePoint, SEED_PIECE_BYTES, SeedPartners, SeedPin, SeedReader, Tree};
use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use xxhash_rust::xxh3::Xxh3;

use super::Seeds;
use super::difference::DifferenceEncoder;
use super::outgoing::{SealedRows, SeedScan, SpoolHead, SpoolReader};
use super::resume::pins::TombstonePin;
use super::resume::token::{ResumeToken, SeedBasis};
use crate::causal::{OriginMarks, Watermark};
use crate::contract::LogView;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{ClusterId, Hlc, Incarnation, OriginTag, PartitionId};
use crate::record::Interest;
use crate::tree::replication::kept_letters::KeptLetters;
use crate::tree::snapshot::{ChunkPlace, SnapshotFooter};
use crate::tree::store::{RangeImage, ReapGuard};

/// The most chunks that one piece stands for. Without differences, the first piece would otherwise be the last.
const CHUNKS_PER_PIECE: usize = 16;

/// Where the next chunk comes from.
enum Rows {
    /// The scan, for which no spool has been tried yet.
    New(SeedScan),
    Spooled(SpoolReader),
    /// The scan, because the disk has no room for a spool.
    Direct(SeedScan),
}

/// An outgoing seed.
pub(in crate::tree) struct Giving {
    tree: Tree,
    epoch: u64,
    basis: SeedBasis,
    /// The footer, which lists only the chunks of this session.
    footer: SnapshotFooter,
    /// The number of bytes and of chunks that earlier sessions have delivered.
    resumed: (u64, usize),
    /// The ends of the chunks in `made`, and of those that were handed out since the caller last asked. Each has the
    /// number of bytes that this session had put out by then.
    points: VecDeque<(u64, ResumePoint)>,
    pin: Arc<TombstonePin>,
    /// The keys that the receiver holds.
    interest: Interest,
    dropped: Bytes,
    partners: SeedPartners,
    receiver: Option<OriginTag>,
    /// This site's newest own write when the seed started.
    newest_write: (PartitionId, Watermark),
    /// `None` while a chunk is being read, and after that has failed.
    rows: Option<Rows>,
    /// Encoded bytes that are not handed out yet.
    made: BytesMut,
    /// The number of bytes that this session has put into `made`.
    put_out: u64,
    /// The number of bytes of the whole seed that have been generated so far.
    at: u64,
    /// Set for a seed by difference, except while it encodes a chunk.
    difference: Option<Box<DifferenceEncoder>>,
    /// Whether the whole seed has been generated.
    whole: bool,
    _reading: ReapGuard,
}

impl Seeds<'_> {
    /// Starts a seed at the current position, limited to the receiver's interest.
    ///
    /// `own` has the receiver's origin and its watermarks for its own writes.
    pub(in crate::tree) fn give_seed(
        self,
        interest: &Interest,
        own: Option<(OriginTag, &OriginMarks)>,
    ) -> Result<Giving, Error> {
        if !self.book.holes().is_empty() {
            // The seed would claim to cover local writes that this site has lost.
            let said = "this log was restored from an older copy and is waiting for a seed itself";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        let epoch = self.book.epoch();
        let kept = own
            .map(|(origin, marks)| KeptLetters::of(self.tree, origin, marks, interest))
            .unwrap_or_default();
        let (mut header, (reading, scan)) = self.tree.snapshot_header_with(0, |state| {
            (state.begin_reading(), SeedScan::begin(self.tree, state, interest))
        });
        let newest_write = self.tree.own_marks().iter().max_by_key(|(_, mark)| mark.hlc);
        let dropped = {
            // The seed does not cover dead letters: the receiver gets their records from the log.
            let state = self.applied.read();
            let parked = state.parked().without(&kept.letters);
            header.progress.frontier = parked.claimed(&header.progress.frontier);
            header.progress.watermarks = parked.covered(&header.progress.watermarks);
            // The seed covers dropped writes, so it has to list them.
            self.with_gaps(kept.added_to(self.tree.letters().dropped_for(&state, interest)), &state, interest)
                .encode()
        };
        // The bounds of a deleted range may be keys that the receiver must not see.
        let clipped = header.ranges.iter().filter_map(|range| {
            interest.clip(&range.from, &range.to).map(|(from, to)| RangeImage { from, to, ..range.clone() })
        });
        header.ranges = clipped.collect();
        let partners = self.tree.partners().seed_partners();
        let basis = SeedBasis {
            fingerprint: self.seed_fingerprint(interest, &dropped, &partners),
            position: header.covered,
            reaped: header.progress.reaped,
            covered: header
                .progress
                .watermarks
                .iter()
                .map(|(origin, marks)| (origin, marks.covered()))
                .collect(),
        };
        let mut giving = Giving {
            tree: self.tree.clone(),
            epoch,
            footer: SnapshotFooter::new(header.covered),
            basis,
            resumed: (0, 0),
            points: VecDeque::new(),
            pin: self.book.pins.add(header.covered),
            interest: interest.clone(),
            dropped,
            partners,
            receiver: None,
            newest_write: newest_write.unwrap_or((PartitionId::ZERO, Watermark::default())),
            rows: Some(Rows::New(scan)),
            made: BytesMut::new(),
            put_out: 0,
            at: 0,
            difference: None,
            whole: false,
            _reading: reading,
        };
        giving.check()?;
        giving.put((header.encode(), None));
        giving.at = giving.put_out;
        Ok(giving)
    }

    /// Hashes what all sessions of one seed must agree on. The seed number changes whenever the state changes without
    /// a log record, for example by a seed, a restore or a replayed dead letter.
    fn seed_fingerprint(self, interest: &Interest, dropped: &Bytes, partners: &SeedPartners) -> u64 {
        let mut words = vec![self.identity.incarnation.get(), self.book.joined().get()];
        words.push(partners.trees.len() as u64);
        words.extend(partners.trees.iter().map(|tree| tree.get()));
        words.extend(partners.partially_seeded.iter().flat_map(|(origin, hlc)| [origin.get(), hlc.get()]));
        let mut hash = Xxh3::new();
        for word in words {
            hash.update(&word.to_le_bytes());
        }
        for string in interest.prefixes().iter().chain([dropped]) {
            hash.update(&(string.len() as u64).to_le_bytes());
            hash.update(string);
        }
        hash.digest()
    }
}

impl Giving {
    pub(super) fn basis(&self) -> &SeedBasis {
        &self.basis
    }

    /// Turns a seed that has not been read yet into the rest of an earlier one. Its own header is never sent.
    pub(super) fn resumed_at(mut self, token: ResumeToken, spool: SpoolReader) -> Self {
        (self.made, self.put_out) = (BytesMut::new(), 0);
        self.pin = self.tree.0.seeds.pins.add(token.basis.position);
        (self.at, self.newest_write, self.rows) =
            (token.bytes, token.newest_write, Some(Rows::Spooled(spool)));
        (self.basis, self.resumed) = (token.basis, (token.bytes, token.chunks as usize));
        self
    }

    /// Returns the place after the chunk that was just read, if the seed can resume there.
    fn resume_point(&self) -> Option<ResumePoint> {
        let Some(Rows::Spooled(spool)) = &self.rows else { return None };
        let chunks = u32::try_from(self.resumed.1 + self.footer.chunks.len()).ok()?;
        let (newest_write, spool) = (self.newest_write, spool.place());
        let token = ResumeToken { basis: self.basis.clone(), bytes: self.at, chunks, newest_write, spool };
        self.pin.renew();
        Some(ResumePoint { bytes: self.at, token: token.encode() })
    }

    /// Removes the resume points within the bytes that have been handed out, and returns the last one.
    fn passed_point(&mut self) -> Option<ResumePoint> {
        let handed_out = self.put_out - self.made.len() as u64;
        let passed = self.points.partition_point(|(end, _)| *end <= handed_out);
        self.points.drain(..passed).next_back().map(|(_, point)| point)
    }

    /// Checks that the data read so far may be sent. A state that is partly merged with another seed is inconsistent.
    fn check(&self) -> Result<(), Error> {
        let (seeds, interest) = (&self.tree.0.seeds, &self.interest);
        if !seeds.whole().is_some_and(|whole| whole.includes(interest)) {
            // The receiver deletes every key that the seed covers but lacks. Keys outside a narrowed interest are
            // removed only after this check has started to fail.
            let said = format!("this site does not have all of {interest}; seed from a site that does");
            return Err(Error::new(ErrorKind::Refused, said));
        }
        if self.tree.partners().trees() != self.partners.trees {
            // The receiver would not know that the later rows contain parts of batches with a new partner.
            let said = "this tree has just shared its first batch with another tree; the seed starts over";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        if seeds.epoch() == self.epoch && !seeds.is_joining() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Unavailable, "this tree is importing a seed itself; try again shortly"))
    }

    /// Adds bytes to send, with the place at which the seed can resume after them.
    fn put(&mut self, (bytes, point): (Vec<u8>, Option<ResumePoint>)) {
        self.put_out += bytes.len() as u64;
        self.made.extend_from_slice(&bytes);
        self.points.extend(point.map(|point| (self.put_out, point)));
    }

    /// Starts to write a new scan to a spool, if the disk has room for one.
    async fn start_rows(&mut self) -> Result<(), Error> {
        let Some(Rows::New(scan)) = self.rows.take_if(|rows| matches!(rows, Rows::New(_))) else {
            return Ok(());
        };
        // Otherwise each attempt would send everything up to the damaged value before it fails.
        for (_, value) in self.tree.comparisons().damaged_values(&self.interest).await? {
            value.fetch().await?;
        }
        let SeedBasis { position, fingerprint, .. } = self.basis;
        let head = SpoolHead { receiver: self.receiver, position, fingerprint };
        // So far, only the header has been generated.
        let spooled = self.tree.seeds().spool(scan, head, &self.made).await;
        self.rows = Some(spooled.map_or_else(Rows::Direct, Rows::Spooled));
        Ok(())
    }

    /// Returns the next chunk, or `None` after the last one.
    async fn next_chunk(&mut self) -> Result<Option<SealedRows>, Error> {
        self.start_rows().await?;
        let tasks = &self.tree.0.tasks;
        let (rows, chunk) = match self.rows.take() {
            Some(Rows::Spooled(mut spool)) => {
                let chunk = spool.next(tasks).await?;
                (Rows::Spooled(spool), chunk)
            }
            Some(Rows::Direct(mut scan)) => {
                tasks.blocking(move || scan.next_chunk().map(|chunk| (Rows::Direct(scan), chunk))).await??
            }
            Some(Rows::New(_)) | None => {
                return Err(Error::new(ErrorKind::Unavailable, "the seed has failed; start another one"));
            }
        };
        self.rows = Some(rows);
        Ok(chunk)
    }

    /// Makes one more chunk, or the footer.
    async fn make(&mut self) -> Result<(), Error> {
        self.check()?;
        let parts = if let Some(SealedRows { bytes, entries, raw_bytes }) = self.next_chunk().await? {
            let index = self.resumed.1 + self.footer.chunks.len();
            self.footer.raw_bytes += raw_bytes;
            self.footer.entries += u64::from(entries);
            self.footer.chunks.push(ChunkPlace::of(self.at, entries, &bytes));
            self.at = self.at.saturating_add(bytes.len() as u64);
            let point = self.resume_point();
            match self.difference.take() {
                Some(encoder) => self.encode_difference(encoder, (bytes, index), point).await?,
                None => vec![(bytes, point)],
            }
        } else {
            // Ending at the position tells the receiver that no row is newer.
            self.footer.end = self.basis.position;
            let footer = self.footer.encode(self.tree.0.identity.incarnation);
            self.whole = true;
            match &mut self.difference {
                Some(encoder) => encoder.finish(&footer),
                None => vec![(footer, None)],
            }
        };
        parts.into_iter().for_each(|part| self.put(part));
        Ok(())
    }

    async fn encode_difference(
        &mut self,
        mut encoder: Box<DifferenceEncoder>,
        chunk: (Vec<u8>, usize),
        point: Option<ResumePoint>,
    ) -> Result<Vec<(Vec<u8>, Option<ResumePoint>)>, Error> {
        let (parts, encoder) =
            self.tree.0.tasks.blocking(move || (encoder.chunk(chunk, point), encoder)).await?;
        self.difference = Some(encoder);
        parts.map_err(|fault| {
            self.discard();
            let message = "the snapshot starts over, because its temporary file is unusable";
            Error::new(ErrorKind::Unavailable, message).with_source(fault)
        })
    }
}

#[async_trait]
impl SeedReader for Giving {
    fn position(&self) -> Cursor {
        self.tree.cursor_at(self.basis.position)
    }

    fn resumed_bytes(&self) -> u64 {
        self.resumed.0
    }

    fn take_resume_point(&mut self) -> Option<ResumePoint> {
        let point = self.passed_point()?;
        if let Some(Rows::Spooled(spool)) = &mut self.rows {
            spool.set_kept(true);
        }
        Some(point)
    }

    fn set_receiver(&mut self, receiver: OriginTag) {
        self.receiver = Some(receiver);
    }

    fn discard(&mut self) {
        if let Some(Rows::Spooled(spool)) = &mut self.rows {
            spool.set_kept(false);
        }
    }

    fn pin(&self) -> Option<SeedPin> {
        Some(self.pin.clone())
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

    fn finished_at(&self) -> Hlc {
        if self.partners.trees.is_empty() { Hlc::ZERO } else { Hlc::new(self.tree.0.clock.last().get() + 1) }
    }

    async fn begin_difference(&mut self, range_bytes: u32) -> Result<(), Error> {
        // The scan must not wait for the sums, because it saves every entry that changes meanwhile.
        self.start_rows().await?;
        let header = DifferenceEncoder::header(&self.made.split());
        self.put((header, None));
        self.difference =
            Some(Box::new(DifferenceEncoder::new(self.tree.0.identity.incarnation, range_bytes)));
        Ok(())
    }

    fn add_sums(&mut self, sums: &[u8]) {
        self.difference.iter_mut().for_each(|encoder| encoder.add_sums(sums));
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let most = self.tree.0.limits.snapshot_chunk_bytes.min(SEED_PIECE_BYTES);
        // Drop the points that the caller has not asked for.
        self.passed_point();
        let mut chunks = 0;
        while (self.made.len() < most || matches!(self.rows, Some(Rows::New(_))))
            && (chunks < CHUNKS_PER_PIECE || self.made.is_empty())
            && !self.whole
        {
            self.make().await?;
            chunks += 1;
        }
        // Rows that were read before another seed came in are not sent after it.
        self.check()?;
        let piece = self.made.split_to(self.made.len().min(most));
        Ok((!piece.is_empty()).then(|| piece.freeze()))
    }
}
