//! [`Staging`]: a seed that is being received, kept in a file until it is complete.

use crate::tree::{Imported, PartialSeed, ResumePoint, SeedPartners, SeedScope, SeedWish, Staging, Tree};
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::Seeds;
use super::difference::Rebuilder;
use super::resume::footer::complete_footer;
use crate::dead_letters::DroppedWrites;
use crate::disk::{DiskFile, OpenMode};
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::ClusterId;
use crate::limits::{DiskSpace, Limits};
use crate::record::Interest;
use crate::tree::snapshot::SnapshotHeader;

/// The number of received bytes to buffer before writing and syncing them.
const SLICE_BYTES: usize = 1024 * 1024;
/// A seed that can resume is also written after this many chunks, if they are smaller than a slice together.
const SLICE_CHUNKS: usize = 16;
/// The bytes that one piece of a seed by difference stands for are written together, unless they are more than this.
const REBUILT_BYTES: usize = 8 * SLICE_BYTES;
/// How long the sender of an interrupted seed has to reconnect before another site may replace the seed. The time grows
/// by a second for each MiB that would be lost.
const SHORTEST_GRACE: Duration = Duration::from_secs(5);
const LONGEST_GRACE: Duration = Duration::from_secs(120);

/// Returns the disk space that a seed must leave free: the site's reserve, and some room for other writes.
pub(super) fn room_left(limits: &Limits) -> u64 {
    limits.disk.reserved() + 8 * DiskSpace::unit_of(limits)
}

pub(super) struct TreeStaging {
    tree: Tree,
    file: Arc<dyn DiskFile>,
    /// Bytes that are written.
    at: u64,
    slice: Vec<u8>,
    sender: ClusterId,
    /// The size of the seed when this session began.
    resumed_at: u64,
    /// The latest resume point, until it is stored.
    point: Option<ResumePoint>,
    /// The interest of the tree when the seed started.
    interest: Interest,
    /// Whether the header has been checked, or is too long to be checked early.
    looked: bool,
    /// The writes that the sender covers but never had.
    dropped: DroppedWrites,
    partners: SeedPartners,
    scope: SeedScope,
    /// When the transfer began.
    began: Instant,
    /// Whether the tree was already requesting a seed before this one began.
    was_requested: bool,
    /// Set for a seed by difference.
    rebuilder: Option<Rebuilder>,
    one: OwnedMutexGuard<()>,
}

impl Tree {
    /// Returns the pending request for a seed, which applies even if the peers' logs are complete.
    #[doc(hidden)]
    pub fn seed_wish(&self) -> Option<SeedWish> {
        self.0.seeds.wish()
    }

    /// Returns whether a seed is being received.
    #[doc(hidden)]
    pub fn is_being_seeded(&self) -> bool {
        self.0.seeds.is_staging()
    }

    /// Durably requests a seed, even if the tree could catch up from its peers' logs. An interrupted seed is
    /// discarded, because it may be older than the reason for the request.
    ///
    /// # Errors
    /// Fails if the request cannot be stored.
    #[doc(hidden)]
    pub async fn wish_for_seed(&self, wish: SeedWish) -> Result<(), Error> {
        self.seeds().wish_for_seed_boxed(wish).await
    }

    /// Durably cancels a seed that was requested from this specific peer.
    ///
    /// Call this only when no seed from that peer can arrive anymore.
    ///
    /// # Errors
    /// Fails if the change cannot be stored.
    #[doc(hidden)]
    pub async fn withdraw_seed(&self, giver: &ClusterId) -> Result<(), Error> {
        let giver = giver.clone();
        self.0.seeds.change(move |record| record.withdraw(&giver)).await
    }
}

impl<'a> Seeds<'a> {
    #[inline(never)]
    fn wish_for_seed_boxed(self, wish: SeedWish) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let seeds = self.book.clone();
            let may_have_files = seeds.has_leftovers || seeds.is_staging() || seeds.wish().is_some();
            self.discard_partial_seed("a new snapshot was requested").await;
            if may_have_files {
                let removed = self.tasks.blocking(move || seeds.partial.remove_resume_point(seeds.disk()));
                removed.await?.map_err(|error| {
                    let message =
                        format!("cannot discard the interrupted seed in {}", self.seed_dir().display());
                    StorageError::new(StorageErrorKind::Io, message).with_source(error)
                })?;
            }
            self.book.change(move |record| record.wish = Some(wish)).await
        })
    }

    /// Withdraws the request for a seed that no peer will answer, unless the seed is arriving.
    pub async fn give_up_seed(self) {
        if let Ok(_one) = self.book.staging.try_lock() {
            self.clear_seed(true).await;
        }
    }

    /// Notes that an operator has given up the later writes that only the tree's readers have.
    pub fn accept_lost_writes(self) {
        self.tree.0.has_accepted_lost_writes.store(true, Ordering::Release);
    }

    /// Returns whether that has happened since the tree was opened.
    pub fn has_accepted_lost_writes(self) -> bool {
        self.tree.0.has_accepted_lost_writes.load(Ordering::Acquire)
    }

    pub(super) fn seed_dir(self) -> PathBuf {
        self.book.partial.dir().to_owned()
    }

    /// Starts receiving a seed. The tree then keeps requesting a seed until one completes, even after a crash.
    ///
    /// Continues the partial seed from `sender` unless `token` is empty.
    pub(in crate::tree) async fn stage_seed(
        self,
        sender: &ClusterId,
        token: &[u8],
    ) -> Result<Box<dyn Staging>, Error> {
        self.check_memory_wait()?;
        let Ok(one) = self.book.staging.clone().try_lock_owned() else {
            return Err(Error::new(
                ErrorKind::Busy,
                "another site is already seeding this tree; try again when it has finished",
            ));
        };
        let resumed_at = self.staging_offset(sender, token)?;
        let (began, was_requested) = (Instant::now(), self.tree.seed_wish().is_some());
        let (seeds, dir) = (self.book.clone(), self.seed_dir());
        let requested = seeds.change(|record| {
            record.wish.get_or_insert(SeedWish { from: None });
        });
        requested.await?;
        let opened = self.tasks.blocking(move || {
            let io = |error: std::io::Error| {
                let said = format!("cannot create a file for a seed in {}", dir.display());
                StorageError::new(StorageErrorKind::Io, said).with_source(error)
            };
            let (disk, path) = (seeds.disk(), seeds.partial.seed_path());
            if resumed_at > 0 {
                let reopened = disk
                    .open(&path, OpenMode::Write)
                    .and_then(|file| file.set_len(resumed_at).map(|()| file));
                // Otherwise every later attempt would fail in the same way.
                return reopened.inspect_err(|_| drop(seeds.partial.remove(disk))).map_err(io);
            }
            disk.create_dir_all(&dir).map_err(io)?;
            seeds.partial.remove(disk).map_err(io)?;
            disk.open(&path, OpenMode::CreateNew).map_err(io)
        });
        let file = opened.await??;
        let (tree, interest) = (self.tree.clone(), self.tree.interest());
        let (slice, dropped) = (Vec::new(), DroppedWrites::default());
        Ok(Box::new(TreeStaging {
            tree,
            file,
            at: resumed_at,
            sender: sender.clone(),
            resumed_at,
            point: None,
            slice,
            interest,
            looked: resumed_at > 0,
            dropped,
            partners: SeedPartners::default(),
            scope: SeedScope::Whole,
            began,
            was_requested,
            rebuilder: None,
            one,
        }))
    }

    /// Returns the offset at which a seed from `sender` is written: 0, or the end of the partial seed that it resumes.
    fn staging_offset(self, sender: &ClusterId, token: &[u8]) -> Result<u64, Error> {
        let partial = self.book.partial.get().filter(|_| self.tree.seed_wish().is_some());
        if !token.is_empty() {
            let resumed = partial.filter(|(seed, _)| seed.sender == *sender && seed.point.token == token);
            let message = "the interrupted seed was discarded in the meantime; it starts over";
            return resumed
                .map(|(seed, _)| seed.point.bytes)
                .ok_or_else(|| Error::new(ErrorKind::Unavailable, message));
        }
        let Some((seed, idle)) = partial.filter(|(seed, _)| seed.sender != *sender) else {
            return Ok(0);
        };
        let grace = (SHORTEST_GRACE + Duration::from_secs(seed.point.bytes >> 20)).min(LONGEST_GRACE);
        let is_requested = self.tree.seed_wish().is_some_and(|wish| wish.from.as_ref() == Some(sender));
        if idle >= grace || is_requested {
            return Ok(0);
        }
        let (first, seconds) = (seed.sender, grace.saturating_sub(idle).as_secs() + 1);
        let message = format!("this tree is waiting another {seconds} s for {first} to resume its seed");
        Err(Error::new(ErrorKind::Busy, message))
    }

    /// Removes the file of a seed that was merged or refused. With `withdraws`, also stops requesting a seed from any
    /// peer.
    async fn clear_seed(self, withdraws: bool) {
        let seeds = self.book.clone();
        // Neither failure does harm: the next seed replaces the file, and ends the request.
        let _kept = self.tasks.blocking(move || seeds.partial.remove(seeds.disk())).await;
        if withdraws {
            let withdrawn = self.book.change(|record| {
                let is_needed = record.widening.is_some() || !record.holes.is_empty();
                record.wish.take_if(|wish| wish.from.is_none() && !is_needed);
            });
            let _kept = withdrawn.await;
        }
    }
}

impl TreeStaging {
    /// Checks the header as soon as it has arrived, which detects most problems early.
    fn look(&mut self) -> Result<(), Error> {
        if self.looked {
            return Ok(());
        }
        let header =
            SnapshotHeader::front(&self.slice).map_err(|fault| self.tree.seeds().unusable(&fault.into()))?;
        self.looked = header.is_some() || self.slice.len() >= SLICE_BYTES;
        let (Some(header), seeds) = (header, self.tree.seeds()) else { return Ok(()) };
        seeds.check_header(&header)?;
        seeds.check_scope(&self.scope, &header.progress, &header.observed)
    }

    /// Makes the next seed a whole one, which needs neither equal chunks nor room for a basis.
    fn give_up_difference(&self, error: &Error) {
        self.tree.0.seeds.needs_whole.fetch_or(!error.is_shutting_down(), Ordering::Relaxed);
    }

    async fn flush_if_due(&mut self) -> Result<(), Error> {
        let chunks_bytes = self.tree.0.limits.snapshot_chunk_bytes.saturating_mul(SLICE_CHUNKS);
        let can_resume = self.looked && self.point.is_some();
        let is_full = self.slice.len() >= SLICE_BYTES || can_resume && self.slice.len() >= chunks_bytes;
        if is_full { self.flush().await } else { Ok(()) }
    }

    /// Writes the buffered bytes, and then the resume point. A failure discards the seed, which frees its disk space.
    async fn flush(&mut self) -> Result<(), Error> {
        let written = self.write_slice().await;
        match &written {
            Err(error) if !error.is_shutting_down() => self.tree.seeds().clear_seed(false).await,
            _ if self.tree.0.seeds.partial.get().is_some() => self.tree.seeds().watch_partial_seed(),
            _ => {}
        }
        written
    }

    /// Makes the footer of a resumed seed list the chunks of all sessions.
    async fn complete(&self) -> Result<(), Error> {
        let (file, resumed_at) = (self.file.clone(), self.resumed_at);
        let completed =
            self.tree.0.tasks.blocking(move || complete_footer(file.as_ref(), resumed_at)).await?;
        let Err(fault) = completed else { return Ok(()) };
        self.tree.seeds().clear_seed(false).await;
        Err(self.tree.seeds().unusable(&fault))
    }

    async fn write_slice(&mut self) -> Result<(), Error> {
        let (slice, at, file) = (std::mem::take(&mut self.slice), self.at, self.file.clone());
        self.at += slice.len() as u64;
        let point =
            self.point.take_if(|point| point.bytes <= self.at).filter(|point| point.bytes > self.resumed_at);
        let partial = point.map(|point| PartialSeed { sender: self.sender.clone(), point });
        let (seeds, dir) = (self.tree.0.seeds.clone(), self.tree.seeds().seed_dir());
        // The merge writes the rows once more, so a seed that is too large stops before all of it has been sent.
        let limits = &self.tree.0.limits;
        let room_left = room_left(limits) + self.at.saturating_sub(self.tree.bytes_of_entries());
        let written = self.tree.0.tasks.blocking(move || {
            let free = seeds.disk().available(&dir).ok().flatten();
            if let Some(free) = free.filter(|free| *free < slice.len() as u64 + room_left) {
                let said = format!(
                    "not enough space for a seed in {}: only {free} bytes are free, and the log needs space too",
                    dir.display()
                );
                return Err(StorageError::new(StorageErrorKind::Full, said));
            }
            let written = file.write_all_at(&mut [IoSlice::new(&slice)], at).and_then(|()| file.sync_data());
            let store = |seed| seeds.partial.store(seeds.disk(), file.as_ref(), seed);
            written.and_then(|()| partial.map_or(Ok(()), store)).map_err(
                |error| {
                    let said = format!("cannot write a seed to {}", dir.display());
                    StorageError::new(StorageErrorKind::Io, said).with_source(error)
                },
            )
        });
        Ok(written.await??)
    }
}

#[async_trait]
impl Staging for TreeStaging {
    async fn write(&mut self, piece: Bytes) -> Result<(), Error> {
        let Some(mut rebuilder) = self.rebuilder.take() else {
            self.slice.extend_from_slice(&piece);
            self.look()?;
            return self.flush_if_due().await;
        };
        rebuilder.receive(&piece);
        while let Some(bytes) = rebuilder.next().await.inspect_err(|error| self.give_up_difference(error))? {
            self.slice.extend_from_slice(&bytes);
            self.look()?;
            if self.slice.len() >= REBUILT_BYTES {
                self.flush().await.inspect_err(|error| self.give_up_difference(error))?;
            }
        }
        self.rebuilder = Some(rebuilder);
        self.flush_if_due().await.inspect_err(|error| self.give_up_difference(error))
    }

    async fn begin_difference(&mut self, range_bytes: u32) {
        self.rebuilder = Some(Rebuilder::begin(&self.tree, range_bytes).await);
    }

    async fn next_sums(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(rebuilder) = &mut self.rebuilder else { return Ok(None) };
        rebuilder.next_sums().await.inspect_err(|error| self.give_up_difference(error))
    }

    fn note_resume_point(&mut self, point: ResumePoint) {
        if (1..=ResumePoint::MAX_TOKEN_BYTES).contains(&point.token.len()) {
            self.point = Some(point);
        }
    }

    async fn suspend(&mut self) {
        // The seed starts over if this fails.
        let is_kept = if self.point.is_some() { self.flush().await.is_ok() } else { true };
        if is_kept && self.tree.0.seeds.partial.get().is_none() {
            self.tree.seeds().clear_seed(false).await;
        }
    }

    fn dropped(&mut self, list: Bytes) -> Result<(), Error> {
        let said = "cannot decode the seed's list of dropped writes";
        self.dropped = DroppedWrites::decode(&list).ok_or_else(|| Error::new(ErrorKind::Corrupt, said))?;
        Ok(())
    }

    fn partners(&mut self, partners: SeedPartners) {
        self.partners = partners;
    }

    fn set_scope(&mut self, scope: SeedScope) {
        self.scope = scope;
    }

    fn bytes(&self) -> u64 {
        self.at + self.slice.len() as u64
    }

    async fn import(mut self: Box<Self>) -> Result<Imported, Error> {
        // The merge needs the space of the basis.
        let is_difference = self.rebuilder.take().is_some();
        self.flush().await.inspect_err(|error| {
            if is_difference {
                self.give_up_difference(error);
            }
        })?;
        if self.resumed_at > 0 {
            self.complete().await?;
        }
        let Self { tree, at, one, interest, dropped, partners, scope, began, was_requested, .. } = *self;
        if interest != tree.interest() {
            let said = "the tree's interest changed during the seed; it will be requested again";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        // The merge must finish even if the caller is dropped, because a partial merge is inconsistent.
        let (tasks, name) = (tree.0.tasks.clone(), format!("seed of {}", tree.0.identity.tree));
        let merge = async move {
            let imported = tree.seeds().import_seed(at, dropped, (&partners, scope), began).await;
            tree.0.seeds.import_reads.store(0, Ordering::Relaxed);
            tree.0.seeds.needs_whole.fetch_and(imported.is_err(), Ordering::Relaxed);
            // Peers offer seeds to a full site unasked. If one does not help, the site can still continue from the log.
            let is_unhelpful =
                imported.as_ref().is_err_and(Error::is_memory_full) && tree.check_memory(0).is_err();
            if !imported.as_ref().is_err_and(Error::is_shutting_down) {
                tree.seeds().clear_seed(is_unhelpful && !was_requested).await;
            }
            drop(one);
            imported
        };
        tasks.finish(name, merge).await
    }
}
