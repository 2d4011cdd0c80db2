//! [`PartialSeedStore`]: the file `seed/RESUME`, which says how much of a staged seed can be kept after a break.
//!
//! The file only saves time. If it is missing or damaged, or does not match the staged bytes, the seed starts over. It is
//! therefore overwritten in place, and left out of backups and of the journal of a site with several nodes. See
//! `docs/internals/format.md` for the layout.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{BufMut, Bytes};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::footer::checksum_before;
use crate::disk::{Disk, DiskFile, OpenMode, read_whole};
use crate::id::ClusterId;
use crate::record::{Fields, checksum};
use crate::tree::snapshot::SnapshotName;
use crate::tree::{PartialSeed, ResumePoint};

const NAME: &str = "RESUME";
const MAGIC: &[u8; 4] = b"TWU1";

/// The resumable part of the seed that a tree is receiving. The methods that take a disk block.
#[derive(Debug)]
pub(in crate::tree) struct PartialSeedStore {
    dir: PathBuf,
    /// The stored seed, and when it last grew or was loaded.
    current: Mutex<Option<(PartialSeed, Instant)>>,
    /// Whether the seed must not resume, although a session may still be adding to it.
    is_abandoned: AtomicBool,
    /// Held while `RESUME` is written or removed.
    writing: Mutex<()>,
    /// Whether a task is watching for the seed to become useless.
    pub(super) is_watched: AtomicBool,
}

impl PartialSeedStore {
    /// Creates the store for the tree in `tree_dir`, without reading anything.
    pub(in crate::tree) fn new(tree_dir: &Path) -> Self {
        Self {
            dir: tree_dir.join("seed"),
            current: Mutex::default(),
            is_abandoned: AtomicBool::new(false),
            writing: Mutex::default(),
            is_watched: AtomicBool::new(false),
        }
    }

    /// Returns the directory of the staged seed.
    pub(in crate::tree) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the path of the staged bytes.
    pub(in crate::tree) fn seed_path(&self) -> PathBuf {
        self.dir.join(SnapshotName::new(0).file())
    }

    /// Returns the stored seed, and for how long it has not grown.
    pub(in crate::tree) fn get(&self) -> Option<(PartialSeed, Duration)> {
        let stored = self.current.lock().as_ref().map(|(seed, since)| (seed.clone(), since.elapsed()));
        stored.filter(|_| !self.is_abandoned.load(Ordering::SeqCst))
    }

    /// Keeps the current seed from resuming, including the parts of it that are stored later. Returns what was stored.
    pub(in crate::tree) fn abandon(&self) -> Option<PartialSeed> {
        let stored = self.get();
        self.is_abandoned.store(true, Ordering::SeqCst);
        stored.map(|(seed, _)| seed)
    }

    /// Keeps an [abandoned](Self::abandon) seed from resuming after a crash, even if a session is still adding to it.
    pub(in crate::tree) fn remove_resume_point(&self, disk: &dyn Disk) -> io::Result<()> {
        let (_writing, path) = (self.writing.lock(), self.dir.join(NAME));
        self.current.lock().take();
        if disk.exists(&path)? {
            disk.remove(&path)?;
        }
        // An earlier removal may not be durable yet.
        if disk.exists(&self.dir)? { disk.sync_dir(&self.dir) } else { Ok(()) }
    }

    /// Loads the seed that an earlier run left, if it is intact.
    pub(in crate::tree) fn load(&self, disk: &dyn Disk) {
        let intact = || {
            let (seed, last_checksum) = decode(&read_whole(disk, &self.dir.join(NAME)).ok()?)?;
            // An older release replaces the staged bytes without knowing about this file.
            let staged = disk.open(&self.seed_path(), OpenMode::Read).ok()?;
            (checksum_before(staged.as_ref(), seed.point.bytes).ok()? == last_checksum).then_some(seed)
        };
        *self.current.lock() = intact().map(|seed| (seed, Instant::now()));
    }

    /// Records that `staged` is durable up to the resume point of `seed`.
    pub(in crate::tree) fn store(
        &self,
        disk: &dyn Disk,
        staged: &dyn DiskFile,
        seed: PartialSeed,
    ) -> io::Result<()> {
        let _writing = self.writing.lock();
        if self.is_abandoned.load(Ordering::SeqCst) {
            return Ok(());
        }
        let bytes = encode(&seed, checksum_before(staged, seed.point.bytes).map_err(io::Error::other)?);
        let (path, is_new) = (self.dir.join(NAME), self.current.lock().is_none());
        let file = disk.open(&path, if is_new { OpenMode::CreateNew } else { OpenMode::Write })?;
        file.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
        file.sync_data()?;
        if is_new {
            disk.sync_dir(&self.dir)?;
            self.dir.parent().map_or(Ok(()), |tree_dir| disk.sync_dir(tree_dir))?;
        }
        *self.current.lock() = Some((seed, Instant::now()));
        Ok(())
    }

    /// Returns whether any file of a seed exists.
    pub(in crate::tree) fn has_files(&self, disk: &dyn Disk) -> bool {
        self.paths().iter().any(|path| disk.exists(path).unwrap_or(false))
    }

    /// Removes the staged seed. It is never resumed in this run, even if its files cannot be removed.
    pub(in crate::tree) fn remove(&self, disk: &dyn Disk) -> io::Result<()> {
        let _writing = self.writing.lock();
        let was_resumable = self.current.lock().take().is_some();
        self.is_abandoned.store(false, Ordering::SeqCst);
        for path in self.paths() {
            if disk.exists(&path)? {
                disk.remove(&path)?;
            }
        }
        if was_resumable { disk.sync_dir(&self.dir) } else { Ok(()) }
    }

    fn paths(&self) -> [PathBuf; 2] {
        [self.dir.join(NAME), self.seed_path()]
    }
}

fn encode(seed: &PartialSeed, last_checksum: u32) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.put_u64_le(seed.point.bytes);
    bytes.put_u32_le(last_checksum);
    for string in [seed.sender.as_str().as_bytes(), &seed.point.token[..]] {
        bytes.put_u32_le(u32::try_from(string.len()).expect("names and tokens are short"));
        bytes.put_slice(string);
    }
    let crc = checksum(0, &[&bytes]);
    bytes.put_u32_le(crc);
    bytes
}

/// Ignores bytes after the checksum, which are left over from longer contents.
fn decode(bytes: &[u8]) -> Option<(PartialSeed, u32)> {
    let mut fields = Fields::new(NAME, bytes.strip_prefix(MAGIC)?);
    let (size, last_checksum) = (fields.u64().ok()?, fields.u32().ok()?);
    let (sender, token) = (fields.string().ok()?, fields.string().ok()?);
    let body = &bytes[..bytes.len() - fields.rest().len()];
    if fields.u32().ok()? != checksum(0, &[body]) {
        return None;
    }
    let sender = ClusterId::new(std::str::from_utf8(sender).ok()?).ok()?;
    let point = ResumePoint { bytes: size, token: Bytes::copy_from_slice(token) };
    Some((PartialSeed { sender, point }, last_checksum))
}
