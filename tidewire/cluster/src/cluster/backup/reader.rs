//! Reads the list and the files of a backup, and verifies their checksums.

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use xxhash_rust::xxh3::Xxh3;

use super::list::{BackupFile, BackupList, LIST};
use super::storage::{BackupSource, pieces};

fn damaged(location: &str, what: &str) -> Error {
    Error::new(ErrorKind::Corrupt, format!("{location}: {what}"))
}

impl BackupList {
    /// Reads the list of a backup.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no complete backup, and `Corrupt` if the list is damaged.
    pub(super) async fn read(backup: &dyn BackupSource) -> Result<Self, Error> {
        let location = backup.location();
        let Some(text) = backup.read_list().await? else {
            let message = format!("{location}: no complete backup found: {LIST} does not exist");
            return Err(Error::new(ErrorKind::NotFound, message));
        };
        Self::decode(&text).map_err(|what| damaged(&format!("{location}/{LIST}"), &what))
    }
}

/// Reads all files of a backup, verifies their checksums, and returns the list.
///
/// # Errors
/// Returns `Corrupt` with the name of the first file that is damaged or missing.
pub async fn check(backup: &dyn BackupSource) -> Result<BackupList, Error> {
    let list = BackupList::read(backup).await?;
    for file in &list.files {
        if let Err(error) = check_file(backup, file).await {
            return Err(unless_replaced(backup, Some(&list), error).await);
        }
    }
    Ok(list)
}

/// Returns `error`, unless the files that seem damaged were removed by a backup that has replaced `list`.
pub(super) async fn unless_replaced(
    backup: &dyn BackupSource,
    list: Option<&BackupList>,
    error: Error,
) -> Error {
    if error.kind() == ErrorKind::Corrupt
        && BackupList::read(backup).await.is_ok_and(|now| Some(&now) != list)
    {
        let message =
            format!("{}: another process replaced this backup in the meantime; try again", backup.location());
        return Error::new(ErrorKind::Conflict, message);
    }
    error
}

/// Reads one file of a backup and verifies its checksum.
pub(super) async fn check_file(backup: &dyn BackupSource, file: &BackupFile) -> Result<(), Error> {
    read_file(backup, file, |_, _| Ok(())).await
}

/// Passes each piece of a file to `take`, with its offset. The checksum is verified only at the end.
pub(super) async fn read_file(
    backup: &dyn BackupSource,
    file: &BackupFile,
    mut take: impl FnMut(&[u8], u64) -> Result<(), Error> + Send,
) -> Result<(), Error> {
    const WRONG: &str = "is damaged in this backup: its checksum or length is wrong";
    let fault = |what: &str| damaged(&backup.file_location(file.number), &format!("{} {what}", file.place));
    let mut hasher = Box::new(Xxh3::new());
    for piece in pieces(file.bytes) {
        let bytes = backup.read_piece(file.number, piece).await?;
        let bytes = bytes.ok_or_else(|| fault("is missing from this backup"))?;
        if bytes.len() != piece.length {
            return Err(fault(WRONG));
        }
        hasher.update(&bytes);
        take(&bytes, piece.offset)?;
    }
    if hasher.digest128() == file.sum { Ok(()) } else { Err(fault(WRONG)) }
}

/// Reads the metadata entries of a backup.
pub(super) async fn read_meta(
    backup: &dyn BackupSource,
    list: &BackupList,
) -> Result<Vec<(String, Bytes)>, Error> {
    let file = list.files.iter().find(|file| file.place == "META");
    let file = file.ok_or_else(|| damaged(&backup.location(), "the backup lists no metadata file"))?;
    decode_meta(&read_small_file(backup, file).await?)
        .ok_or_else(|| damaged(&backup.file_location(file.number), "the metadata is truncated"))
}

/// Reads a file of a backup into memory.
pub(super) async fn read_small_file(backup: &dyn BackupSource, file: &BackupFile) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let collect = |piece: &[u8], _: u64| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    read_file(backup, file, collect).await?;
    Ok(bytes)
}

fn decode_meta(mut bytes: &[u8]) -> Option<Vec<(String, Bytes)>> {
    let mut part = || {
        let (length, rest) = bytes.split_first_chunk()?;
        let (part, rest) = rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
        bytes = rest;
        Some(Bytes::copy_from_slice(part))
    };
    let mut parts = Vec::new();
    while let Some(key) = part() {
        parts.push((String::from_utf8(key.to_vec()).ok()?, part()?));
    }
    bytes.is_empty().then_some(parts)
}
