//! [`ResumePoints`]: the saved progress of a replay, from which an interrupted start continues.
//!
//! A resume point has the format of a snapshot, but it is only a cache. It is written before recovery has checked or
//! synced the log, so it never replaces one of the two snapshots, never lets the log be trimmed, and is left out of
//! backups and stores. It names the snapshot that its replay began with (its *base*), the tree's interest, and the last group
//! that was applied. Recovery uses it only if all three still match, so a stale file does no harm.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::file::SnapshotFile;
use super::header::SnapshotHeader;
use super::name::SnapshotName;
use super::taking::{CHUNKS_PER_STEP, uncompressed_bytes};
use super::writer::SnapshotWriter;
use crate::disk::Disk;
use crate::id::{Incarnation, Lsn};
use crate::record::{Group, Interest};
use crate::tree::store::State;

/// Identifies a base snapshot, or the lack of one, and the keys that the replay keeps. A resume point stores this in place
/// of its time of writing.
pub(in crate::tree) fn base_tag(base: Option<&SnapshotHeader>, interest: &Interest) -> u64 {
    let snapshot = base.map_or(0, |base| (base.written_ms << 16) | (base.number.wrapping_add(1) & 0xffff));
    // A replay with a narrower interest has dropped keys that the snapshot and the log still contain.
    snapshot ^ interest.prefixes().iter().fold(0, |hash, prefix| xxh3_64_with_seed(prefix, hash))
}

/// Identifies a group among those that could end at its position. A resume point stores this in place of its number.
pub(in crate::tree) fn group_tag(group: &Group) -> u64 {
    group.blocks().last().map_or(0, |framed| framed.block.last_hlc().get())
}

/// The directory with the resume point of a tree. It has two for a moment while one replaces the other.
pub(crate) struct ResumePoints {
    disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    /// Whether the directory may contain files.
    has_files: AtomicBool,
}

impl ResumePoints {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        Self { disk, dir, has_files: AtomicBool::new(false) }
    }

    /// Returns the resume points of a log, the most advanced first. Blocks.
    pub(in crate::tree) fn find(&self, incarnation: Incarnation) -> Vec<SnapshotFile> {
        let names = self.names();
        self.has_files.store(!names.is_empty(), Ordering::Relaxed);
        let open = |name| {
            let opened = SnapshotFile::open(self.disk.as_ref(), &self.dir, name);
            opened.inspect_err(|fault| self.report_unusable(fault)).ok()
        };
        let mut files: Vec<_> =
            names.iter().filter_map(|name| SnapshotName::of_file(name)).filter_map(open).collect();
        files.retain(|file| file.header.incarnation == incarnation);
        files.sort_by_key(|file| std::cmp::Reverse(file.header.covered));
        files
    }

    pub(in crate::tree) fn report_unusable(&self, reason: &dyn std::fmt::Display) {
        let dir = self.dir.display();
        tracing::warn!(%dir, %reason, "cannot use the saved progress of a replay; replaying from the snapshot");
    }

    pub(in crate::tree) fn exist(&self) -> bool {
        self.has_files.load(Ordering::Relaxed)
    }

    /// Durably saves `state`, whose entries all have positions below `end`, and removes the previous resume point. Stops
    /// early if `abandoned` is cancelled. Blocks.
    pub(in crate::tree) fn save(
        &self,
        state: &State,
        (header, end): (&SnapshotHeader, Lsn),
        chunk_bytes: usize,
        abandoned: &CancellationToken,
    ) -> io::Result<()> {
        let free = self.dir.parent().and_then(|tree_dir| self.disk.available(tree_dir).ok().flatten());
        // The file stays until the next snapshot, so it must leave room for that and for new writes.
        if free.is_some_and(|free| free / 2 < uncompressed_bytes(state)) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let name = SnapshotName::new(header.number);
        let saved = SnapshotWriter::create(self.disk.clone(), &self.dir, header, chunk_bytes)
            .and_then(|writer| write_entries(state, writer, abandoned))
            .and_then(|writer| writer.finish(end, state.superseded()));
        if saved.is_ok() {
            self.has_files.store(true, Ordering::Relaxed);
            self.remove_if(|other| other != name.file());
        } else {
            self.remove_if(|other| other == name.temporary());
        }
        saved.map(drop)
    }

    /// Removes all resume points. Blocks.
    pub(in crate::tree) fn clear(&self) {
        if self.has_files.swap(false, Ordering::Relaxed) {
            self.remove_if(|_| true);
        }
    }

    fn names(&self) -> Vec<String> {
        if !self.disk.exists(&self.dir).unwrap_or(false) {
            return Vec::new();
        }
        self.disk.list(&self.dir).unwrap_or_default()
    }

    /// Removals are not synced, because a file that reappears is checked like any other.
    fn remove_if(&self, is_obsolete: impl Fn(&str) -> bool) {
        for name in self.names().into_iter().filter(|name| is_obsolete(name)) {
            let path = self.dir.join(name);
            if let Err(error) = self.disk.remove(&path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove an obsolete snapshot");
            }
        }
    }
}

fn write_entries(
    state: &State,
    mut writer: SnapshotWriter,
    abandoned: &CancellationToken,
) -> io::Result<SnapshotWriter> {
    let check =
        || if abandoned.is_cancelled() { Err(io::Error::other("the start was abandoned")) } else { Ok(()) };
    let (mut outcome, mut unwritten) = (Ok(()), 0);
    state.walk(
        |_| false,
        |entry| {
            writer.chunk().push_entry(entry);
            writer.settle();
            unwritten += entry.resident_bytes();
            if unwritten >= writer.chunk_bytes() * CHUNKS_PER_STEP {
                unwritten = 0;
                outcome = check().and_then(|()| writer.write());
            }
            outcome.is_ok()
        },
    );
    outcome.and_then(|()| check()).map(|()| writer)
}
