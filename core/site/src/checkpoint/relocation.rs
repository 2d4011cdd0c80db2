//! [`Relocation`], which copies the pieces of checkpoints to another store.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::disk::OpenMode;
use tidewire_core::error::{Error, ErrorKind};

use super::list::{CheckpointList, Piece};
use super::local_file::read_piece;
use super::pieces::{PARALLEL_PIECES, PieceStore};
use crate::journaled::LocalDir;

/// Copies pieces to another store while the owner keeps serving and storing checkpoints.
pub(crate) struct Relocation {
    dir: LocalDir,
    source: PieceStore,
    target: PieceStore,
    /// The epoch in the names of the copies.
    epoch: u64,
    /// The copy of each piece, by the name of the original.
    copies: BTreeMap<String, Piece>,
}

impl Relocation {
    pub(crate) fn new(dir: LocalDir, source: PieceStore, target: PieceStore, epoch: u64) -> Self {
        Self { dir, source, target, epoch, copies: BTreeMap::new() }
    }

    /// Copies the pieces of `list` that have no copy yet, and returns the number of bytes copied.
    pub(crate) async fn copy(&mut self, list: &CheckpointList) -> Result<u64, Error> {
        let mut jobs = Vec::new();
        for (path, file) in &list.files {
            let new = file.placed_pieces().filter(|(_, piece)| !self.copies.contains_key(&piece.object));
            jobs.extend(new.map(|(offset, piece)| (path.clone(), offset, piece.clone())));
        }
        let copies = stream::iter(jobs).map(|(path, offset, piece)| self.copy_piece(path, offset, piece));
        let copies: Vec<_> = copies.buffered(PARALLEL_PIECES).try_collect().await?;
        let copied_bytes = copies.iter().flatten().map(|(_, copy)| copy.length).sum();
        self.copies.extend(copies.into_iter().flatten());
        Ok(copied_bytes)
    }

    /// Returns the files of `list` that were copied completely, with the names of the copies.
    pub(crate) fn translate(&self, list: &CheckpointList) -> CheckpointList {
        let mut translated = list.clone();
        translated.files.retain(|_, file| {
            let copies = file.pieces.iter().map(|piece| self.copies.get(&piece.object).cloned());
            copies.collect::<Option<Vec<_>>>().map(|copies| file.pieces = copies).is_some()
        });
        translated
    }

    /// Copies a piece from the local file, which is cheaper, or else from the source. Returns `None` if neither has it,
    /// which happens when its file has been trimmed or replaced in the meantime.
    async fn copy_piece(
        &self,
        path: String,
        offset: u64,
        piece: Piece,
    ) -> Result<Option<(String, Piece)>, Error> {
        let (disk, local_path, wanted) = (self.dir.disk.clone(), self.dir.root.join(&path), piece.clone());
        let local = self.dir.tasks.blocking(move || {
            let file = disk.open(&local_path, OpenMode::Read).ok()?;
            read_piece(file.as_ref(), offset, &wanted).ok()?
        });
        let bytes = match local.await? {
            Some(bytes) => Bytes::from(bytes),
            None => match self.source.get_piece(&piece, &path).await {
                Err(error) if error.kind() == ErrorKind::Corrupt => return Ok(None),
                fetched => fetched?,
            },
        };
        let copy = self.target.put_piece(self.epoch, bytes, piece.checksum).await?;
        Ok(Some((piece.object, copy)))
    }
}
