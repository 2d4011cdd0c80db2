//! [`Spool`]: the file that holds the chunks of an outgoing seed, or the basis of an incoming one. See
//! `docs/internals/format.md` for the layout.
//!
//! It only saves memory and time. It is left out of backups and of the store of a site with several nodes, and without it
//! the seed starts over.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BufMut;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::scan::SealedRows;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Error, ErrorKind};
use crate::id::{Lsn, OriginTag};
use crate::latest::Latest;
use crate::record::Fields;
use crate::tasks::Tasks;
use crate::tree::snapshot::{CHUNK_HEADER_BYTES, SnapshotFault, read_exactly};

const MAGIC: &[u8; 4] = b"TWO1";
const HEAD_BYTES: usize = 28;
/// Follows the last chunk. Without it, a truncated file would look like a seed in which the remaining keys are deleted.
pub(super) const END: &[u8; CHUNK_HEADER_BYTES] = b"TWOE\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

/// What a spool says about its seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree) struct SpoolHead {
    pub(in crate::tree) receiver: Option<OriginTag>,
    pub(in crate::tree) position: Lsn,
    /// The seed's fingerprint, which includes the keys that the receiver may read.
    pub(in crate::tree) fingerprint: u64,
}

impl SpoolHead {
    fn encode(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        for word in [self.receiver.map_or(0, OriginTag::get), self.position.get(), self.fingerprint] {
            bytes.put_u64_le(word);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new("a spool", bytes.strip_prefix(MAGIC)?);
        let (receiver, position, fingerprint) = (fields.u64().ok()?, fields.u64().ok()?, fields.u64().ok()?);
        let receiver = (receiver != 0).then(|| OriginTag::new(receiver));
        Some(Self { receiver, position: Lsn::new(position), fingerprint })
    }
}

/// The start of a chunk in a spool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree) struct SpoolPlace {
    /// The number in the name of the file.
    pub(in crate::tree) number: u64,
    pub(in crate::tree) offset: u64,
}

/// An open spool, which may still be growing.
pub(super) struct Spool {
    number: u64,
    pub(super) head: SpoolHead,
    pub(super) file: Arc<dyn DiskFile>,
    /// The end of the last whole chunk, or the reason why no more will be written.
    pub(super) written: Latest<Result<u64, Error>>,
    /// Tells the spool's task to remove the file.
    pub(super) discarded: CancellationToken,
    readers: AtomicUsize,
    read_at: Mutex<Instant>,
}

impl Spool {
    fn new(number: u64, head: SpoolHead, file: Arc<dyn DiskFile>, written: u64) -> Arc<Self> {
        let (written, discarded) = (Latest::new(Ok(written)), CancellationToken::new());
        let (readers, read_at) = (AtomicUsize::new(0), Mutex::new(Instant::now()));
        Arc::new(Self { number, head, file, written, discarded, readers, read_at })
    }

    /// Makes readers fail with `reason`, unless they already have one, and has the file removed.
    pub(super) fn discard(&self, reason: &str) {
        self.written.modify(|written| {
            if written.is_ok() {
                *written =
                    Err(Error::new(ErrorKind::Unavailable, format!("the snapshot starts over: {reason}")));
            }
        });
        self.discarded.cancel();
    }

    /// Returns when the spool was last read, or `None` if it is being sent.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        (self.readers.load(Ordering::SeqCst) == 0).then(|| *self.read_at.lock())
    }

    /// Reads the chunk at `offset`, or returns `None` at the end of the seed. Blocks.
    fn read(&self, offset: u64, written: u64) -> Result<Option<SealedRows>, SnapshotFault> {
        let header = read_exactly(self.file.as_ref(), offset, CHUNK_HEADER_BYTES, written)?;
        if header == END {
            return Ok(None);
        }
        let (rows, length) = SealedRows::from_header(&header)?;
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        Ok(Some(SealedRows { bytes: read_exactly(self.file.as_ref(), offset, length, written)?, ..rows }))
    }
}

/// Reads the chunks of a spool in order. Dropping it discards the spool, unless that is [kept](Self::set_kept).
pub(in crate::tree) struct SpoolReader {
    spool: Arc<Spool>,
    offset: u64,
    is_kept: bool,
}

impl SpoolReader {
    pub(super) fn new(spool: Arc<Spool>) -> Self {
        spool.readers.fetch_add(1, Ordering::SeqCst);
        Self { spool, offset: HEAD_BYTES as u64, is_kept: false }
    }

    /// Sets whether the spool is kept for a later session.
    pub(in crate::tree) fn set_kept(&mut self, is_kept: bool) {
        self.is_kept = is_kept;
    }

    /// Returns the place of the next chunk.
    pub(in crate::tree) fn place(&self) -> SpoolPlace {
        SpoolPlace { number: self.spool.number, offset: self.offset }
    }

    /// Returns the next chunk once it is written, or `None` after the last one.
    pub(in crate::tree) async fn next(&mut self, tasks: &Tasks) -> Result<Option<SealedRows>, Error> {
        let (mut follower, stop, offset) = (self.spool.written.follow(), tasks.stop_token(), self.offset);
        let written = loop {
            let written = follower.get_and_mark_seen()?;
            if written > offset {
                break written;
            }
            stop.run_until_cancelled(follower.changed()).await.ok_or_else(Error::shutting_down)?;
        };
        let spool = self.spool.clone();
        let read = tasks.blocking(move || spool.read(offset, written)).await?;
        self.pass(read)
    }

    /// Returns the chunk at an offset that [`place`](Self::place) has given before. Blocks.
    pub(in crate::tree) fn read_again(&mut self, offset: u64) -> Result<Option<SealedRows>, Error> {
        self.offset = offset;
        self.pass(self.spool.read(self.offset, self.spool.written.get()?))
    }

    /// Moves past the chunk that was just read.
    fn pass(&mut self, read: Result<Option<SealedRows>, SnapshotFault>) -> Result<Option<SealedRows>, Error> {
        let rows = read.map_err(|fault| {
            self.spool.discard("its file cannot be read");
            let message = "the snapshot starts over, because its temporary file is unusable";
            Error::new(ErrorKind::Unavailable, message).with_source(fault)
        })?;
        self.offset += rows.as_ref().map_or(0, |rows| rows.bytes.len() as u64);
        Ok(rows)
    }
}

impl Drop for SpoolReader {
    fn drop(&mut self) {
        *self.spool.read_at.lock() = Instant::now();
        self.spool.readers.fetch_sub(1, Ordering::SeqCst);
        if !self.is_kept {
            self.spool.discard("it cannot resume");
        }
    }
}

/// The spools of a tree. The methods that take a disk block.
pub(in crate::tree) struct Spools {
    pub(super) dir: PathBuf,
    pub(super) open: Mutex<Vec<Arc<Spool>>>,
    /// The unfinished or damaged files that an earlier run left.
    pub(super) leftovers: Mutex<Vec<PathBuf>>,
    /// The number of spools that were started in this run.
    pub(super) started: AtomicU64,
    /// Set after a failure of the disk, so that the next seed does without a spool.
    pub(super) has_failed: AtomicBool,
}

impl Spools {
    /// Opens the spools that an earlier run left in `dir`.
    pub(in crate::tree) fn load(disk: &dyn Disk, dir: &Path) -> Self {
        let (mut open, mut leftovers) = (Vec::new(), Vec::new());
        for name in disk.list(dir).unwrap_or_default() {
            let Some((digits, ending @ ("snap" | "snap.tmp"))) = name.split_once('.') else { continue };
            // The number 0 belongs to the seed that this tree is receiving.
            let Some(number) = digits.parse::<u64>().ok().filter(|number| *number > 0) else { continue };
            let path = dir.join(&name);
            match (ending == "snap").then(|| reopen(disk, &path, number)).flatten() {
                Some(spool) => open.push(spool),
                None => leftovers.push(path),
            }
        }
        Self {
            dir: dir.to_owned(),
            open: Mutex::new(open),
            leftovers: Mutex::new(leftovers),
            started: AtomicU64::new(0),
            has_failed: AtomicBool::new(false),
        }
    }

    /// Returns a reader that continues at `place`, if that spool exists and holds the described seed.
    pub(in crate::tree) fn resume(
        &self,
        place: SpoolPlace,
        position: Lsn,
        fingerprint: u64,
    ) -> Option<SpoolReader> {
        let spool = self.open.lock().iter().find(|spool| spool.number == place.number)?.clone();
        let is_same = (spool.head.position, spool.head.fingerprint) == (position, fingerprint);
        let is_within =
            spool.written.get().is_ok_and(|written| (HEAD_BYTES as u64..=written).contains(&place.offset));
        (is_same && is_within).then(|| {
            let mut reader = SpoolReader::new(spool);
            (reader.offset, reader.is_kept) = (place.offset, true);
            reader
        })
    }

    /// Discards the spools that have not been read for `idle`, if `is_done` selects their receiver.
    pub(super) fn release(&self, idle: Duration, is_done: impl Fn(OriginTag) -> bool) {
        let open = self.open.lock();
        let unused =
            open.iter().filter(|spool| spool.idle_since().is_some_and(|since| since.elapsed() >= idle));
        let done = unused.filter(|spool| spool.head.receiver.is_some_and(&is_done));
        done.for_each(|spool| spool.discard("its receiver no longer needs it"));
    }

    /// Returns the path of a spool while it is being written, and its path once it is complete.
    fn paths(&self, number: u64) -> [PathBuf; 2] {
        ["snap.tmp", "snap"].map(|ending| self.dir.join(format!("{number:020}.{ending}")))
    }

    /// Creates a spool without chunks. The caller adds it to the open ones.
    pub(super) fn create(&self, disk: &dyn Disk, number: u64, head: SpoolHead) -> io::Result<Arc<Spool>> {
        let [path, _] = self.paths(number);
        disk.create_dir_all(&self.dir)?;
        let file = disk.open(&path, OpenMode::CreateNew)?;
        file.write_all_at(&mut [IoSlice::new(&head.encode())], 0)
            .inspect_err(|_| drop(disk.remove(&path)))?;
        Ok(Spool::new(number, head, file, HEAD_BYTES as u64))
    }

    /// Makes a spool that has all its chunks survive a restart.
    pub(super) fn complete(&self, disk: &dyn Disk, spool: &Spool) -> io::Result<()> {
        let [unfinished, complete] = self.paths(spool.number);
        spool.file.sync_data()?;
        disk.rename(&unfinished, &complete)?;
        disk.sync_dir(&self.dir)
    }

    /// Removes the file of a spool, and frees its space even if a reader still has it open.
    pub(super) fn remove(&self, disk: &dyn Disk, spool: &Spool) -> io::Result<()> {
        for path in self.paths(spool.number) {
            if disk.exists(&path)? {
                disk.remove(&path)?;
            }
        }
        // A copy of the data directory may share the file through a hard link.
        if spool.file.has_name()? { Ok(()) } else { spool.file.set_len(0) }
    }
}

/// Opens a complete spool, or returns `None` if it is damaged.
fn reopen(disk: &dyn Disk, path: &Path, number: u64) -> Option<Arc<Spool>> {
    let file = disk.open(path, OpenMode::Write).ok()?;
    let size = file.len().ok()?;
    let head = SpoolHead::decode(&read_exactly(file.as_ref(), 0, HEAD_BYTES, size).ok()?)?;
    let end = read_exactly(file.as_ref(), size.checked_sub(END.len() as u64)?, END.len(), size).ok()?;
    (end == END).then(|| Spool::new(number, head, file, size))
}
