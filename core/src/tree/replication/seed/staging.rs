//! [`Staging`]: a seed that is being received, kept in a file until it is complete.

use crate::tree::{Imported, SeedWish, Staging, Tree};
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use crate::dead_letters::DroppedWrites;
use crate::disk::{DiskFile, OpenMode};
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::ClusterId;
use crate::record::Interest;
use crate::tree::lifecycle::snapshot::{SnapshotHeader, SnapshotName};

/// Bytes after which what came is written and synced.
const SLICE_BYTES: usize = 1024 * 1024;
/// Bytes of the disk that a seed leaves free at least: the log needs room too.
const ROOM_LEFT: u64 = 32 * 1024 * 1024;

pub(super) struct TreeStaging {
    tree: Tree,
    file: Arc<dyn DiskFile>,
    /// Bytes that are written.
    at: u64,
    slice: Vec<u8>,
    /// Which keys were held when it began.
    interest: Interest,
    /// What it begins with was looked at, or is too long for that.
    looked: bool,
    /// What the giver covers and never had.
    dropped: DroppedWrites,
    one: OwnedMutexGuard<()>,
}

impl Tree {
    /// The seed that this tree wants, whatever its givers' logs hold.
    #[doc(hidden)]
    pub fn seed_wish(&self) -> Option<SeedWish> {
        self.0.seeds.wish()
    }

    /// Whether a seed is coming in.
    #[doc(hidden)]
    pub fn is_being_seeded(&self) -> bool {
        self.0.seeds.is_staging()
    }

    /// Asks for a seed, durably, whether or not the givers' logs would do.
    ///
    /// # Errors
    /// When it cannot be stored.
    #[doc(hidden)]
    pub async fn wish_for_seed(&self, wish: SeedWish) -> Result<(), Error> {
        let seeds = self.0.seeds.clone();
        Ok(self.0.tasks.blocking(move || seeds.change(|record| record.wish = Some(wish))).await??)
    }

    /// Cancels, durably, the seed that was ordered from this giver alone. Call it once no seed of the giver can arrive
    /// any more.
    ///
    /// # Errors
    /// When it cannot be stored.
    #[doc(hidden)]
    pub async fn withdraw_seed(&self, giver: &ClusterId) -> Result<(), Error> {
        let (seeds, giver) = (self.0.seeds.clone(), giver.clone());
        Ok(self.0.tasks.blocking(move || seeds.change(|record| record.withdraw(&giver))).await??)
    }

    pub(super) fn seed_dir(&self) -> PathBuf {
        self.0.seeds.dir.join("seed")
    }

    /// Begins to take a seed. From here on it is wanted until one is finished, also after a crash.
    pub(in crate::tree) async fn stage_seed(&self) -> Result<Box<dyn Staging>, Error> {
        self.check_memory(0)?;
        let Ok(one) = self.0.seeds.staging.clone().try_lock_owned() else {
            return Err(Error::new(
                ErrorKind::Busy,
                "another cluster seeds this tree now; the log is enough then, or ask again",
            ));
        };
        let (seeds, dir) = (self.0.seeds.clone(), self.seed_dir());
        let opened = self.0.tasks.blocking(move || {
            let io = |error: std::io::Error| {
                let said = format!("{} takes no seed", dir.display());
                StorageError::new(StorageErrorKind::Io, said).with_source(error)
            };
            seeds.change(|record| {
                record.wish.get_or_insert(SeedWish { from: None });
            })?;
            let path = dir.join(SnapshotName::new(0).file());
            seeds.disk.create_dir_all(&dir).map_err(io)?;
            if seeds.disk.exists(&path).map_err(io)? {
                seeds.disk.remove(&path).map_err(io)?;
            }
            seeds.disk.open(&path, OpenMode::CreateNew).map_err(io)
        });
        let file = opened.await??;
        let (tree, interest) = (self.clone(), self.interest());
        let (slice, dropped) = (Vec::new(), DroppedWrites::default());
        Ok(Box::new(TreeStaging { tree, file, at: 0, slice, interest, looked: false, dropped, one }))
    }
}

impl TreeStaging {
    /// Looks at what the seed begins with as soon as that has come: most of what can be wrong shows there.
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
            let free = seeds.disk.available(&dir).ok().flatten();
            if let Some(free) = free.filter(|free| *free < slice.len() as u64 + ROOM_LEFT) {
                let said = format!(
                    "{} has no room for a seed: {free} bytes are free, and the log needs some; make room",
                    dir.display()
                );
                return Err(StorageError::new(StorageErrorKind::Full, said));
            }
            file.write_all_at(&mut [IoSlice::new(&slice)], at).and_then(|()| file.sync_data()).map_err(
                |error| {
                    let said = format!("a seed cannot be kept in {}", dir.display());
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
        let said = "what a seed says of dropped writes cannot be read";
        self.dropped = DroppedWrites::decode(&list).ok_or_else(|| Error::new(ErrorKind::Corrupt, said))?;
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.at + self.slice.len() as u64
    }

    async fn import(mut self: Box<Self>) -> Result<Imported, Error> {
        self.flush().await?;
        let Self { tree, at, one, interest, dropped, .. } = *self;
        if interest != tree.interest() {
            let said = "other keys are held here than when this seed began: it is asked for again";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        // The merge runs to its end even if the caller is gone: half of it would match no history.
        let (tasks, name) = (tree.0.tasks.clone(), format!("seed of {}", tree.0.identity.tree));
        let merge = async move {
            let imported = tree.import_seed(at, dropped).await;
            drop(one);
            imported
        };
        tasks.finish(name, merge).await
    }
}
