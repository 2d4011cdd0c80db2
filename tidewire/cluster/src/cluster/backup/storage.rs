//! The traits through which backups are read and written, so that directories and stores share the rest of the code.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::Error;

use super::list::{BackupFile, BackupList, FileNumber};

/// The most bytes of a file that are in memory at once. It is also the size of the objects in a store, so changing it
/// changes the format.
pub(super) const PIECE_BYTES: u64 = 8 << 20;

/// A part of a file.
#[derive(Clone, Copy, Debug)]
pub struct Piece {
    pub(super) offset: u64,
    pub(super) length: usize,
    pub(super) is_last: bool,
}

/// Splits a file of `bytes` bytes into pieces. An empty file has one empty piece.
pub(super) fn pieces(bytes: u64) -> impl Iterator<Item = Piece> {
    (0..bytes.div_ceil(PIECE_BYTES).max(1)).map(move |index| {
        let offset = index * PIECE_BYTES;
        let rest = bytes - offset;
        let length = usize::try_from(rest.min(PIECE_BYTES)).unwrap_or(usize::MAX);
        Piece { offset, length, is_last: rest <= PIECE_BYTES }
    })
}

/// A place from which one backup can be read.
#[async_trait]
pub trait BackupSource: Send + Sync {
    /// Returns the path or URL of the backup.
    fn location(&self) -> String;

    /// Returns the path or URL of one of its files.
    fn file_location(&self, number: FileNumber) -> String;

    /// Returns the text of the list, or `None` if there is no complete backup.
    async fn read_list(&self) -> Result<Option<String>, Error>;

    /// Returns a piece, or `None` if it is missing. The result has the wrong length if the file has.
    async fn read_piece(&self, number: FileNumber, piece: Piece) -> Result<Option<Bytes>, Error>;
}

/// A place to which one backup is written. A value serves a single attempt.
#[async_trait]
pub(super) trait BackupDestination: BackupSource {
    /// Prepares the place, and returns the text of the list that the new backup will replace.
    async fn begin(&mut self) -> Result<Option<String>, Error>;

    /// Returns the files of another backup of `site` that this one can share. A store has none.
    async fn shareable_files(&mut self, _site: &str) -> Vec<BackupFile> {
        Vec::new()
    }

    /// Adds one of those files without copying it, and returns its number in this backup. Does not verify it.
    async fn share_file(&mut self, _number: FileNumber) -> Option<FileNumber> {
        None
    }

    /// Returns a number that no other file has.
    fn new_number(&mut self) -> FileNumber;

    /// Writes the next piece of a new file.
    async fn write_piece(&mut self, number: FileNumber, piece: Piece, bytes: Bytes) -> Result<(), Error>;

    /// Atomically replaces the list that `begin` returned, and then removes the files that are no longer needed.
    async fn commit(&mut self, list: &BackupList) -> Result<(), Error>;

    /// Removes the new files after a failure, unless a list may name them. The next backup removes any that remain.
    async fn discard(&mut self);

    /// Returns the names of the backups in the same place, complete or not. A name may be repeated.
    async fn neighbour_names(&self) -> Result<Vec<String>, Error>;

    /// Removes the backup. The list goes first, so an interruption leaves nothing that looks complete.
    async fn remove(&self) -> Result<(), Error>;
}
