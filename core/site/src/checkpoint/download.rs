//! [`Download`], which makes a directory equal to a checkpoint, reusing the bytes that it already has.

use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::disk::{DiskFile, OpenMode};
use tidewire_core::error::{Error, ErrorKind};

use super::layout::{is_append_only, remove_unlisted};
use super::list::{CheckpointList, ListedFile, Piece};
use super::local_file::{disk_error, fingerprint, read_piece};
use super::pieces::{PARALLEL_PIECES, PieceStore};
use super::stored_file::{forget_stored, load_stored, record_stored};
use crate::journaled::LocalDir;

/// The inputs of a download. It may be dropped at any point, and the next one resumes it.
pub(crate) struct Download<'a> {
    pub(crate) dir: &'a LocalDir,
    pub(crate) store: &'a PieceStore,
    pub(crate) list: &'a Arc<CheckpointList>,
    /// The disk space that must remain free.
    pub(crate) reserve_bytes: u64,
    /// Whether the last segment of each log is read even if `STORED` lists it. Set this before the logs are opened, which
    /// would take damage in their last group for an interrupted write and discard that group.
    pub(crate) verifies_log_ends: bool,
    /// Receives the number of bytes that are still missing.
    pub(crate) progress: &'a (dyn Fn(u64) + Send + Sync),
}

/// The work that one file needs.
struct FileWork {
    path: String,
    length: u64,
    /// The number of bytes by which the file grows.
    growth: u64,
    /// The pieces that the file lacks, with their positions.
    missing: Vec<(u64, Piece)>,
}

impl Download<'_> {
    /// Runs the download, and returns the number of bytes fetched. All files are durable afterwards.
    ///
    /// Fails with `Corrupt` if a piece is missing or damaged, and with `Unavailable` if the store or the disk fails.
    ///
    /// A missing piece usually means that the owner has stored a newer checkpoint. The other files are still downloaded
    /// and recorded, because a standby that started over each time might never catch up with a busy owner.
    pub(crate) async fn run(&self) -> Result<u64, Error> {
        let work = self.survey().await?;
        let missing = work.iter().flat_map(|file| &file.missing);
        let missing_bytes: u64 = missing.map(|(_, piece)| piece.length).sum();
        (self.progress)(missing_bytes);
        let growth: u64 = work.iter().map(|file| file.growth).sum();
        check_room(self.dir, growth.saturating_add(self.reserve_bytes)).await?;

        let jobs = work.iter().enumerate();
        let jobs: Vec<_> =
            jobs.flat_map(|(file, work)| (0..work.missing.len()).map(move |at| (file, at))).collect();
        let (work, mut left) = (&work, missing_bytes);
        let (mut complete, mut first_loss) = (self.list.as_ref().clone(), None);
        let mut fetches = stream::iter(jobs)
            .map(|(file, at)| self.store.get_piece(&work[file].missing[at].1, &work[file].path))
            .buffered(PARALLEL_PIECES);
        for FileWork { path, length, missing, .. } in work {
            let file = self.on_disk("create", path, open_or_create).await?;
            for &(offset, ref piece) in missing {
                let bytes = match fetches.next().await.expect("each piece is fetched") {
                    Err(error) if error.kind() == ErrorKind::Corrupt => {
                        complete.files.remove(path);
                        first_loss.get_or_insert(error);
                        continue;
                    }
                    fetched => fetched?,
                };
                let file = file.clone();
                let write =
                    move |_: &LocalDir, _: &Path| file.write_all_at(&mut [IoSlice::new(&bytes)], offset);
                self.on_disk("write", path, write).await?;
                left -= piece.length;
                (self.progress)(left);
            }
            let length = *length;
            self.on_disk("sync", path, move |dir, path| finish(dir, path, file.as_ref(), length)).await?;
        }
        self.on_disk("update STORED in", "", move |dir, _| record_stored(dir, &complete)).await?;
        first_loss.map_or(Ok(missing_bytes), Err)
    }

    /// Removes the files that the checkpoint lacks, and finds the missing pieces.
    async fn survey(&self) -> Result<Vec<FileWork>, Error> {
        let list = self.list.clone();
        let stored = self.on_disk("clean up", "", move |dir, _| {
            let stored = load_stored(dir);
            remove_unlisted(dir, &list)?;
            Ok(stored)
        });
        let (mut stored, mut work, mut overwrites_stored) = (stored.await?, Vec::new(), false);
        for (path, wanted) in &self.list.files {
            let mut known = stored.files.remove(path).unwrap_or_default();
            let (name, wanted, known_length) = (path.clone(), wanted.clone(), known.length());
            if self.verifies_log_ends && self.list.is_last_segment(path) {
                known = ListedFile::default();
            }
            let file = self.on_disk("read", path, move |dir, _| compare(dir, name, &wanted, &known)).await?;
            let first_missing = file.as_ref().and_then(|file| file.missing.first());
            overwrites_stored |= first_missing.is_some_and(|(offset, _)| *offset < known_length);
            work.extend(file);
        }
        if overwrites_stored {
            self.on_disk("update STORED in", "", |dir, _| forget_stored(dir)).await?;
        }
        Ok(work)
    }

    /// Runs blocking `work` on the file at the relative `path`.
    async fn on_disk<T: Send + 'static>(
        &self,
        action: &'static str,
        path: &str,
        work: impl FnOnce(&LocalDir, &Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let dir = self.dir.clone();
        let path: PathBuf = if path.is_empty() { dir.root.clone() } else { dir.root.join(path) };
        let work = move || work(&dir, &path).map_err(|error| disk_error(action, &path, error));
        self.dir.tasks.blocking(work).await?
    }
}

/// Checks that a download would get the doubtful pieces of `list`, from the local files or else from the store.
///
/// Small files are always compared, because an owner replaces them. A segment or a snapshot that still exists keeps the
/// bytes that were uploaded from it, so its pieces count as doubtful only if `unlisted` names them.
pub(crate) async fn check_obtainable(
    dir: &LocalDir,
    store: &PieceStore,
    list: Arc<CheckpointList>,
    unlisted: BTreeSet<String>,
    last_own_epoch: u64,
) -> Result<(), Error> {
    let (disk, root, place) = (dir.disk.clone(), dir.root.clone(), store.place.clone());
    let find_absent = move || {
        let mut absent = Vec::new();
        for (path, listed) in &list.files {
            let file = disk.open(&root.join(path), OpenMode::Read).ok();
            let may_have_changed = file.is_none() || !is_append_only(path);
            for (offset, piece) in listed.placed_pieces() {
                let is_own = place.epoch_of(&piece.object).is_some_and(|epoch| epoch <= last_own_epoch);
                let is_local = || {
                    file.as_ref()
                        .is_some_and(|file| matches!(read_piece(file.as_ref(), offset, piece), Ok(Some(_))))
                };
                if (is_own && may_have_changed || unlisted.contains(&piece.object)) && !is_local() {
                    absent.push((path.clone(), piece.clone()));
                }
            }
        }
        absent
    };
    let fetch =
        |(path, piece): (String, Piece)| async move { store.get_piece(&piece, &path).await.map(drop) };
    let absent = dir.tasks.blocking(find_absent).await?;
    stream::iter(absent).map(fetch).buffered(PARALLEL_PIECES).try_collect().await
}

/// Fails unless the disk has `needed` bytes free.
pub(crate) async fn check_room(dir: &LocalDir, needed: u64) -> Result<(), Error> {
    let (disk, root) = (dir.disk.clone(), dir.root.clone());
    let free = dir.tasks.blocking(move || disk.available(&root)).await?;
    let free = free.map_err(|error| disk_error("check the free space in", &dir.root, error))?;
    let Some(free) = free.filter(|free| *free < needed) else { return Ok(()) };
    let message = format!(
        "not enough disk space in {}: {needed} bytes are needed and {free} are free; free some space or enlarge \
         the disk",
        dir.root.display()
    );
    Err(Error::new(ErrorKind::Unavailable, message))
}

/// Compares a local file with the one in the checkpoint. `known` is its entry in `STORED`. Returns `None` if the file is
/// equal and known to be durable.
fn compare(
    dir: &LocalDir,
    path: String,
    wanted: &ListedFile,
    known: &ListedFile,
) -> io::Result<Option<FileWork>> {
    let length = wanted.length();
    let mut missing: Vec<_> = wanted.placed_pieces().map(|(at, piece)| (at, piece.clone())).collect();
    let file = match dir.disk.open(&dir.root.join(&path), OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(Some(FileWork { path, length, growth: length, missing }));
        }
        opened => opened?,
    };
    // An owner may have replaced the file since `STORED` was written, by removing a tree and creating it again.
    let is_known = !known.pieces.is_empty()
        && fingerprint(file.as_ref(), known.length()).is_ok_and(|found| found == Some(known.fingerprint));
    let is_same = |(ours, theirs): &(&Piece, &Piece)| ours.checksum == theirs.checksum;
    let synced =
        if is_known { known.pieces.iter().zip(&wanted.pieces).take_while(is_same).count() } else { 0 };
    let local_length = file.len()?;
    let needs_sync = is_append_only(&path) && synced < missing.len();
    missing.drain(..synced);
    // A part that cannot be read is fetched again, like one that is damaged.
    missing.retain(|(offset, piece)| {
        offset + piece.length > local_length
            || !matches!(read_piece(file.as_ref(), *offset, piece), Ok(Some(_)))
    });
    let is_done = missing.is_empty() && local_length == length && !needs_sync;
    Ok((!is_done).then(|| FileWork { path, length, growth: length.saturating_sub(local_length), missing }))
}

fn open_or_create(dir: &LocalDir, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
    if dir.disk.exists(path)? {
        return dir.disk.open(path, OpenMode::Write);
    }
    dir.disk.create_dir_all(path.parent().unwrap_or(&dir.root))?;
    dir.disk.open(path, OpenMode::CreateNew)
}

/// Truncates a file that has grown past the checkpoint, and makes the file durable.
fn finish(dir: &LocalDir, path: &Path, file: &dyn DiskFile, length: u64) -> io::Result<()> {
    if file.len()? != length {
        file.set_len(length)?;
    }
    file.sync_data()?;
    dir.disk.sync_dir(path.parent().unwrap_or(&dir.root))
}
