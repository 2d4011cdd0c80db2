//! [`SnapshotWriter`]: writes one snapshot to a file. Its methods block. Dropping it early leaves a temporary file.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::chunk::ChunkBuilder;
use super::footer::{ChunkPlace, SnapshotFooter};
use super::header::{SnapshotHeader, VERSION_WITH_REFERENCES};
use super::name::SnapshotName;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::id::{Incarnation, Lsn};

/// Writes the chunks of a snapshot one after the other.
pub(crate) struct SnapshotWriter {
    disk: Arc<dyn Disk>,
    file: Arc<dyn DiskFile>,
    dir: PathBuf,
    name: SnapshotName,
    incarnation: Incarnation,
    /// The uncompressed size at which a chunk is closed.
    chunk_bytes: usize,
    /// The file offset at which `slice` will be written.
    at: u64,
    slice: Vec<u8>,
    /// Replaces the header if any entry turns out to be a reference.
    header_with_references: Vec<u8>,
    chunk: ChunkBuilder,
    footer: SnapshotFooter,
    /// Whether the file has older contents, which may go beyond the snapshot.
    is_reused: bool,
}

impl SnapshotWriter {
    /// Begins a file under a temporary name.
    pub(in crate::tree) fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        header: &SnapshotHeader,
        chunk_bytes: usize,
    ) -> io::Result<Self> {
        disk.create_dir_all(dir)?;
        let name = SnapshotName::new(header.number);
        let temporary = dir.join(name.temporary());
        if disk.exists(&temporary)? {
            disk.remove(&temporary)?;
        }
        let file = disk.open(&temporary, OpenMode::CreateNew)?;
        let footer = SnapshotFooter::new(header.covered);
        Ok(Self {
            disk,
            file,
            dir: dir.to_owned(),
            name,
            incarnation: header.incarnation,
            chunk_bytes,
            at: 0,
            slice: header.encode(),
            header_with_references: header.encode_as(VERSION_WITH_REFERENCES),
            chunk: ChunkBuilder::default(),
            footer,
            is_reused: false,
        })
    }

    /// Moves the file at `path` here, and writes over it instead of taking new blocks. Call it before the first write.
    pub(super) fn reuse(&mut self, path: &Path) -> io::Result<()> {
        let temporary = self.dir.join(self.name.temporary());
        self.disk.move_file(path, &temporary)?;
        // If the old name came back after a crash, the site would write over the snapshot.
        self.disk.sync_dir(path.parent().unwrap_or(Path::new("")))?;
        (self.file, self.is_reused) = (self.disk.open(&temporary, OpenMode::Write)?, true);
        Ok(())
    }

    /// The chunk that is being filled. Call [`settle`](Self::settle) after adding to it.
    pub(in crate::tree) fn chunk(&mut self) -> &mut ChunkBuilder {
        &mut self.chunk
    }

    /// Returns the uncompressed size at which a chunk is closed.
    pub(in crate::tree) fn chunk_bytes(&self) -> usize {
        self.chunk_bytes
    }

    pub(super) fn written_bytes(&self) -> u64 {
        self.at
    }

    /// Closes the chunk if it is full.
    pub(in crate::tree) fn settle(&mut self) {
        if self.chunk.bytes() >= self.chunk_bytes {
            self.seal();
        }
    }

    fn seal(&mut self) {
        let entries = self.chunk.count();
        self.footer.entries += u64::from(entries);
        self.footer.raw_bytes += self.chunk.bytes() as u64;
        let bytes = self.chunk.seal(self.incarnation, self.footer.chunks.len());
        self.footer.chunks.push(ChunkPlace::of(self.at + self.slice.len() as u64, entries, &bytes));
        self.slice.extend_from_slice(&bytes);
    }

    /// Writes and syncs the closed chunks. A single large sync at the end would stall the commits of the log.
    pub(in crate::tree) fn write(&mut self) -> io::Result<()> {
        if self.slice.is_empty() {
            return Ok(());
        }
        self.file.write_all_at(&mut [IoSlice::new(&self.slice)], self.at)?;
        self.file.sync_data()?;
        self.at += self.slice.len() as u64;
        self.slice.clear();
        Ok(())
    }

    /// Writes the footer and durably renames the file to its final name. Returns the footer and the file size.
    pub(in crate::tree) fn finish(
        mut self,
        end: Lsn,
        superseded: Vec<Range<Lsn>>,
    ) -> io::Result<(SnapshotFooter, u64)> {
        if self.chunk.count() > 0 {
            self.seal();
        }
        self.footer.end = end;
        self.footer.superseded = superseded;
        self.footer.value_files = self.chunk.value_files();
        if !self.footer.value_files.is_empty() {
            self.write()?;
            self.file.write_all_at(&mut [IoSlice::new(&self.header_with_references)], 0)?;
        }
        let footer = self.footer.encode(self.incarnation);
        self.slice.extend_from_slice(&footer);
        self.write()?;
        if self.is_reused {
            self.file.set_len(self.at)?;
            self.file.sync_data()?;
        }
        self.disk.rename(&self.dir.join(self.name.temporary()), &self.dir.join(self.name.file()))?;
        self.disk.sync_dir(&self.dir)?;
        Ok((self.footer, self.at))
    }
}
