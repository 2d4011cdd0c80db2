//! [`Upload`], which stores the parts of files that earlier checkpoints lack.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::disk::DiskFile;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::ValueFileCheck;
use xxhash_rust::xxh3::xxh3_128;

use super::list::{CheckpointList, ListedFile, MAX_PIECE_BYTES, Piece};
use super::local_file::{disk_error, fingerprint, read_piece, read_range};
use super::pieces::{PARALLEL_PIECES, PieceStore};
use super::tuning::Tuning;
use crate::journaled::{Contents, CutFile};

/// How far the pieces of earlier uploads can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    /// They are the start of the local file with the same path and log. A difference means that the file is damaged.
    SameFiles,
    /// They may be outdated, so each is compared with the local file.
    Nothing,
}

/// The settings of an upload.
pub(crate) struct Upload<'a> {
    pub(crate) store: &'a PieceStore,
    /// The epoch in the names of new pieces.
    pub(crate) epoch: u64,
    pub(crate) trust: Trust,
    pub(crate) tuning: &'a Tuning,
    pub(crate) tasks: &'a Tasks,
}

/// The bytes of a file to upload.
#[derive(Clone)]
enum Source {
    Memory(Bytes),
    File(Arc<dyn DiskFile>),
}

/// A file, the pieces that can be kept, and the length that it must reach.
struct FilePlan {
    path: String,
    source: Source,
    kept: ListedFile,
    length: u64,
    /// Where the merged pieces end, if there are any. A piece ends there too, so that a standby finds the merged pieces
    /// in its own file and need not download them.
    merged_end: Option<u64>,
}

/// A piece to upload.
struct PieceJob {
    /// The index of the file's plan.
    file: usize,
    offset: u64,
    length: u64,
}

impl Upload<'_> {
    /// Makes `list` describe exactly `files`, reusing the pieces that it has. Returns the number of bytes uploaded.
    ///
    /// After a failure, `list` also has the files that were finished, so that the next attempt can reuse them.
    /// Fails with `Corrupt` if a local file has lost bytes that were uploaded from it, or a value file is damaged.
    pub(crate) async fn run(&self, files: &[CutFile], list: &mut CheckpointList) -> Result<u64, Error> {
        let mut plans = Vec::with_capacity(files.len());
        for file in files {
            let (path, contents) = (file.path.clone(), file.contents.clone());
            let (earlier, trust, tuning) = (list.files.get(&path).cloned(), self.trust, self.tuning.clone());
            let planned = move || plan(path, contents, earlier.unwrap_or_default(), trust, &tuning);
            plans.push(self.tasks.blocking(planned).await??);
        }
        let jobs = self.jobs(&plans);
        let uploaded_bytes = jobs.iter().map(|job| job.length).sum();
        let mut listed: Vec<ListedFile> = plans.iter().map(|plan| plan.kept.clone()).collect();
        let plans = &plans;
        let mut uploads = stream::iter(jobs).map(|job| self.upload(plans, job)).buffered(PARALLEL_PIECES);
        let mut check = None;
        while let Some((index, piece, bytes)) = uploads.try_next().await? {
            if listed[index].pieces.is_empty() {
                check = ValueFileCheck::of(&plans[index].path);
            }
            check.iter_mut().for_each(|check| check.update(&bytes));
            listed[index].pieces.push(piece);
            if listed[index].length() == plans[index].length {
                // Once the log is trimmed, the store has no other copy of these values.
                if check.take().is_some_and(|check| !check.is_intact()) {
                    return Err(damaged(&plans[index].path));
                }
                list.files.insert(plans[index].path.clone(), listed[index].clone());
            }
        }
        list.files = plans.iter().map(|plan| plan.path.clone()).zip(listed).collect();
        Ok(uploaded_bytes)
    }

    fn jobs(&self, plans: &[FilePlan]) -> Vec<PieceJob> {
        let (mut jobs, piece_bytes) = (Vec::new(), piece_bytes(self.tuning));
        for (file, plan) in plans.iter().enumerate() {
            let mut offset = plan.kept.length();
            for end in plan.merged_end.into_iter().chain([plan.length]) {
                while offset < end {
                    let length = piece_bytes.min(end - offset);
                    jobs.push(PieceJob { file, offset, length });
                    offset += length;
                }
            }
        }
        jobs
    }

    async fn upload(&self, plans: &[FilePlan], job: PieceJob) -> Result<(usize, Piece, Bytes), Error> {
        let (path, source) = (&plans[job.file].path, plans[job.file].source.clone());
        let read = self.tasks.blocking(move || {
            let bytes = source.read(job.offset, job.length)?;
            io::Result::Ok(bytes.map(|bytes| (xxh3_128(&bytes), bytes)))
        });
        let read = read.await?.map_err(|error| disk_error("read", Path::new(path), error))?;
        let (checksum, bytes) = read.ok_or_else(|| damaged(path))?;
        Ok((job.file, self.store.put_piece(self.epoch, bytes.clone(), checksum).await?, bytes))
    }
}

impl Source {
    fn read(&self, offset: u64, length: u64) -> io::Result<Option<Bytes>> {
        match self {
            Self::Memory(bytes) => {
                let range = usize::try_from(offset).ok().zip(usize::try_from(offset + length).ok());
                let range = range.filter(|(_, end)| *end <= bytes.len());
                Ok(range.map(|(start, end)| bytes.slice(start..end)))
            }
            Self::File(file) => Ok(read_range(file.as_ref(), offset, length)?.map(Bytes::from)),
        }
    }

    /// Returns the leading pieces of `earlier` that are equal to the first `length` bytes of this file.
    fn matching_pieces(&self, length: u64, earlier: &ListedFile) -> io::Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        for (offset, piece) in earlier.placed_pieces() {
            let fits = offset + piece.length <= length;
            if !fits || !self.read(offset, piece.length)?.is_some_and(|bytes| piece.matches(&bytes)) {
                break;
            }
            pieces.push(piece.clone());
        }
        Ok(pieces)
    }
}

fn piece_bytes(tuning: &Tuning) -> u64 {
    tuning.piece_bytes.clamp(1, MAX_PIECE_BYTES)
}

fn damaged(path: &str) -> Error {
    Error::new(
        ErrorKind::Corrupt,
        format!("the local file {path} is damaged: bytes have changed or are missing"),
    )
}

/// Decides which of the `earlier` pieces of a file can be kept. Blocks.
fn plan(
    path: String,
    contents: Contents,
    earlier: ListedFile,
    trust: Trust,
    tuning: &Tuning,
) -> Result<FilePlan, Error> {
    let unreadable = |error| disk_error("read", Path::new(&path), error);
    let (file, length, log) = match contents {
        Contents::Small(bytes) => {
            let (length, source) = (bytes.len() as u64, Source::Memory(bytes));
            let pieces = source.matching_pieces(length, &earlier).map_err(unreadable)?;
            let mut kept = ListedFile { pieces, ..ListedFile::default() };
            // Keep only full pieces of a file that has grown, so that short ones do not accumulate.
            if kept.length() < length {
                kept.pieces.pop_if(|piece| piece.length < piece_bytes(tuning));
            }
            return Ok(FilePlan { path, source, kept, length, merged_end: None });
        }
        Contents::AppendOnly { file, length, log } => (file, length, log.get()),
    };
    let source = Source::File(file.clone());
    let (mut pieces, length, merged_end) = if trust == Trust::Nothing {
        (source.matching_pieces(length, &earlier).map_err(unreadable)?, length, None)
    } else if earlier.log != log || earlier.pieces.is_empty() {
        (Vec::new(), length, None)
    } else {
        let stored_length = earlier.length();
        let kept = continued_pieces(file.as_ref(), &earlier, length, tuning).map_err(unreadable)?;
        let kept = kept.ok_or_else(|| damaged(&path))?;
        let merged_end = (kept.len() < earlier.pieces.len()).then_some(stored_length);
        (kept, length.max(stored_length), merged_end)
    };
    if ValueFileCheck::of(&path).is_some()
        && (length != earlier.length() || pieces != earlier.pieces || length == 0)
    {
        // A value file is checked while it is uploaded, which requires all of its bytes.
        pieces.clear();
        if length == 0 {
            return Err(damaged(&path));
        }
    }
    let fingerprint =
        fingerprint(file.as_ref(), length).map_err(unreadable)?.ok_or_else(|| damaged(&path))?;
    Ok(FilePlan { path, source, kept: ListedFile { log, fingerprint, pieces }, length, merged_end })
}

/// Returns the pieces to keep of a file that has grown to `length`, or `None` if its stored part has changed.
fn continued_pieces(
    file: &dyn DiskFile,
    earlier: &ListedFile,
    length: u64,
    tuning: &Tuning,
) -> io::Result<Option<Vec<Piece>>> {
    if fingerprint(file, earlier.length())? != Some(earlier.fingerprint) {
        return Ok(None);
    }
    let is_short = |piece: &Piece| piece.length < piece_bytes(tuning);
    let short_pieces = earlier.pieces.iter().filter(|piece| is_short(piece)).count();
    if length <= earlier.length() || short_pieces < tuning.short_pieces {
        return Ok(Some(earlier.pieces.clone()));
    }
    // The merged pieces are read from the local file and replace the stored ones, so check that they are equal.
    let kept = earlier.pieces.iter().take_while(|piece| !is_short(piece)).count();
    for (offset, piece) in earlier.placed_pieces().skip(kept) {
        if read_piece(file, offset, piece)?.is_none() {
            return Ok(None);
        }
    }
    Ok(Some(earlier.pieces[..kept].to_vec()))
}
