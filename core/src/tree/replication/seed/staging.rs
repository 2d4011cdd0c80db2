//! [`Staging`]: a seed that is being received, kept in a file until it is complete.

use crate::tree::{Imported, SeedPartners, SeedWish, Staging, Tree};
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::dead_letters::DroppedWrites;
use crate::disk::{DiskFile, OpenMode};
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::ClusterId;
use crate::record::Interest;
use crate::tree::lifecycle::snapshot::{SnapshotHeader, SnapshotName};

/// The number of received bytes to buffer before writing and syncing them.
const SLICE_BYTES: usize = 1024 * 1024;
/// The disk space that a seed must leave free for the log.
const ROOM_LEFT: u64 = 32 * 1024 * 1024;

pub(super) struct TreeStaging {
    tree: Tree,
    file: Arc<dyn DiskFile>,
    /// Bytes that are written.
    at: u64,
    slice: Vec<u8>,
    /// The interest of the tree when the seed started.
    interest: Interest,
    /// Whether the header has been checked, or is too long to be checked early.
    looked: bool,
    /// The writes that the sender covers but never had.
    dropped: DroppedWrites,
    partners: SeedPartners,
    /// When the transfer began.
    began: Instant,
    /// Whether the tree was already requesting a seed before this one began.
    was_requested: bool,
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

    /// Durably requests a seed, even if the tree could catch up from its peers' logs.
    ///
    /// # Errors
    /// Fails if the request cannot be stored.
    #[doc(hidden)]
    pub async fn wish_for_seed(&self, wish: SeedWish) -> Result<(), Error> {
        self.0.seeds.change(move |record| record.wish = Some(wish)).await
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

    pub(super) fn seed_dir(&self) -> PathBuf {
        self.0.seeds.dir().join("seed")
    }

    /// Starts receiving a seed. The tree then keeps requesting a seed until one completes, even after a crash.
    pub(in crate::tree) async fn stage_seed(&self) -> Result<Box<dyn Staging>, Error> {
        self.check_memory_wait()?;
        let Ok(one) = self.0.seeds.staging.clone().try_lock_owned() else {
            return Err(Error::new(
                ErrorKind::Busy,
                "another site is already seeding this tree; try again when it has finished",
            ));
        };
        let (began, was_requested) = (Instant::now(), self.seed_wish().is_some());
        let (seeds, dir) = (self.0.seeds.clone(), self.seed_dir());
        let requested = seeds.change(|record| {
            record.wish.get_or_insert(SeedWish { from: None });
        });
        requested.await?;
        let opened = self.0.tasks.blocking(move || {
            let io = |error: std::io::Error| {
                let said = format!("cannot create a file for a seed in {}", dir.display());
                StorageError::new(StorageErrorKind::Io, said).with_source(error)
            };
            let path = dir.join(SnapshotName::new(0).file());
            seeds.disk().create_dir_all(&dir).map_err(io)?;
            if seeds.disk().exists(&path).map_err(io)? {
                seeds.disk().remove(&path).map_err(io)?;
            }
            seeds.disk().open(&path, OpenMode::CreateNew).map_err(io)
        });
        let file = opened.await??;
        let (tree, interest) = (self.clone(), self.interest());
        let (slice, dropped) = (Vec::new(), DroppedWrites::default());
        Ok(Box::new(TreeStaging {
            tree,
            file,
            at: 0,
            slice,
            interest,
            looked: false,
            dropped,
            partners: SeedPartners::default(),
            began,
            was_requested,
            one,
        }))
    }

    /// Removes the file of a seed that was merged or refused. With `withdraws`, also stops requesting a seed from any
    /// peer.
    async fn clear_seed(&self, withdraws: bool) {
        let (seeds, path) = (self.0.seeds.clone(), self.seed_dir().join(SnapshotName::new(0).file()));
        // Neither failure does harm: the next seed replaces the file, and ends the request.
        let _kept = self.0.tasks.blocking(move || seeds.disk().remove(&path)).await;
        if withdraws {
            let withdrawn = self.0.seeds.change(|record| {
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
        let header = SnapshotHeader::front(&self.slice).map_err(|fault| self.tree.unusable(&fault.into()))?;
        self.looked = header.is_some() || self.slice.len() >= SLICE_BYTES;
        header.map_or(Ok(()), |header| self.tree.check_header(&header))
    }

    async fn flush(&mut self) -> Result<(), Error> {
        let (slice, at, file) = (std::mem::take(&mut self.slice), self.at, self.file.clone());
        self.at += slice.len() as u64;
        let (seeds, dir) = (self.tree.0.seeds.clone(), self.tree.seed_dir());
        let written = self.tree.0.tasks.blocking(move || {
            let free = seeds.disk().available(&dir).ok().flatten();
            if let Some(free) = free.filter(|free| *free < slice.len() as u64 + ROOM_LEFT) {
                let said = format!(
                    "not enough space for a seed in {}: only {free} bytes are free, and the log needs space too",
                    dir.display()
                );
                return Err(StorageError::new(StorageErrorKind::Full, said));
            }
            file.write_all_at(&mut [IoSlice::new(&slice)], at).and_then(|()| file.sync_data()).map_err(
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
        self.slice.extend_from_slice(&piece);
        self.look()?;
        if self.slice.len() >= SLICE_BYTES { self.flush().await } else { Ok(()) }
    }

    fn dropped(&mut self, list: Bytes) -> Result<(), Error> {
        let said = "cannot decode the seed's list of dropped writes";
        self.dropped = DroppedWrites::decode(&list).ok_or_else(|| Error::new(ErrorKind::Corrupt, said))?;
        Ok(())
    }

    fn partners(&mut self, partners: SeedPartners) {
        self.partners = partners;
    }

    fn bytes(&self) -> u64 {
        self.at + self.slice.len() as u64
    }

    async fn import(mut self: Box<Self>) -> Result<Imported, Error> {
        self.flush().await?;
        let Self { tree, at, one, interest, dropped, partners, began, was_requested, .. } = *self;
        if interest != tree.interest() {
            let said = "the tree's interest changed during the seed; it will be requested again";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        // The merge must finish even if the caller is dropped, because a partial merge is inconsistent.
        let (tasks, name) = (tree.0.tasks.clone(), format!("seed of {}", tree.0.identity.tree));
        let merge = async move {
            let imported = tree.import_seed(at, dropped, &partners, began).await;
            // Peers offer seeds to a full site unasked. If one does not help, the site can still continue from the log.
            let is_unhelpful =
                imported.as_ref().is_err_and(Error::is_memory_full) && tree.check_memory(0).is_err();
            tree.clear_seed(is_unhelpful && !was_requested).await;
            drop(one);
            imported
        };
        tasks.finish(name, merge).await
    }
}
