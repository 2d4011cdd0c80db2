//! The write path of [`FileStorage`], which appends groups to the last segment and starts new segments.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::append::write_unsynced;
use super::format::footer::encode_footer;
use super::format::segment_header::{SegmentHeader, SegmentNumber};
use super::index::SegmentIndex;
use super::segments::Segments;
use super::spare::Spare;
use super::storage::{FileStorage, failed};
use super::zeros::write_zeros;
use crate::disk::{DiskFile, OpenMode};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{GroupSequence, Lsn};
use crate::limits::DiskUse;
use crate::record::{Group, Kind};
use crate::wal::{Completion, RedoStorage};

const FIRST: &str = "open made the first segment";

/// Where a group is written.
struct Place {
    epoch: u64,
    file: Arc<dyn DiskFile>,
    at: u64,
    seed: u64,
    /// The range to prefill before writing the group.
    zeros: Option<Range<u64>>,
}

pub(super) fn given_up() -> StorageError {
    StorageError::new(StorageErrorKind::Deadline, "the write completed after it had been abandoned")
}

impl FileStorage {
    /// Durably starts a new segment after the last one. Fails if a repair has ended `epoch` meanwhile.
    pub(super) fn add_segment(&self, epoch: u64) -> Result<(), StorageError> {
        // The new header states the length of the last segment, so all of that must be durable.
        self.sync()?;
        let (header, spare) = {
            let mut segments = self.segments.write();
            if segments.epoch != epoch {
                return Err(given_up());
            }
            let number = segments.next_number;
            // A file that cannot be finished keeps its number; it holds no group, and recovery passes over it.
            segments.next_number = SegmentNumber(number.0 + 1);
            let spare = segments.spares.pop();
            let last = segments.list.last();
            let header = SegmentHeader {
                incarnation: self.manifest().incarnation,
                number,
                first_lsn: last.map_or(Lsn::ZERO, SegmentIndex::next_lsn),
                first_group: segments.next_group,
                before: last.map(|last| (last.header.number, last.end())),
                recycled: spare.is_some(),
            };
            (header, spare)
        };
        let path = self.dir.join(header.number.file_name());
        let bytes = spare.as_ref().map_or(0, |spare| spare.bytes);
        let made = match spare {
            Some(spare) => self.reuse(&spare, &path, &header),
            None => self.create(&path, &header),
        };
        let file = made.map_err(|error| failed(format!("{} cannot be created", path.display()), error))?;
        let mut segments = self.segments.write();
        if segments.epoch != epoch {
            // A repair has continued the log without this segment, so it is not part of the chain.
            return Err(given_up());
        }
        let mut segment = SegmentIndex::new(header, file, bytes);
        segment.file_bytes = bytes.max(segment.end());
        segments.push(segment);
        segments.begun += 1;
        Ok(())
    }

    fn create(&self, path: &Path, header: &SegmentHeader) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.disk.open(path, OpenMode::CreateNew)?;
        let made = file
            .write_all_at(&mut [IoSlice::new(&header.encode())], 0)
            .and_then(|()| file.sync_data())
            .and_then(|()| self.disk.sync_dir(&self.dir));
        if made.is_err() && self.disk.remove(path).is_err() {
            tracing::warn!(path = %path.display(), "cannot remove an incomplete segment file");
        }
        made.map(|()| file)
    }

    /// Makes a segment out of a spare. Under the new name it is never seen without the new header.
    fn reuse(&self, spare: &Spare, path: &Path, header: &SegmentHeader) -> io::Result<Arc<dyn DiskFile>> {
        let made = spare
            .file
            .write_all_at(&mut [IoSlice::new(&header.encode())], 0)
            .and_then(|()| spare.file.sync_data())
            .and_then(|()| self.disk.rename(&spare.path, path))
            .and_then(|()| self.disk.sync_dir(&self.dir));
        // One of the two names is there; neither may be used again.
        if made.is_err() && self.disk.remove(&spare.path).is_err() && self.disk.remove(path).is_err() {
            tracing::warn!(path = %spare.path.display(), "cannot remove an unusable spare segment file");
        }
        made.map(|()| spare.file.clone())
    }

    /// Writes the footer of a complete segment without a sync. If a crash loses it, recovery scans the groups.
    fn seal(&self, number: SegmentNumber) {
        let segment = {
            let segments = self.segments.read();
            match segments.find(number) {
                Some(at) => segments.list[at].clone(),
                None => return,
            }
        };
        let footer = encode_footer(&segment.contents, segment.header.seed());
        if let Err(error) = segment.file.write_all_at(&mut [IoSlice::new(&footer)], segment.end()) {
            tracing::warn!(
                segment = number.0,
                %error,
                "cannot write a segment's footer; the next start scans the whole segment"
            );
            return;
        }
        let mut segments = self.segments.write();
        if let Some(at) = segments.find(number) {
            segments.sealed(at, segment.end() + footer.len() as u64);
        }
    }

    /// Appends a group and makes it durable. The group becomes readable only if `done` has not been abandoned.
    pub(super) fn write(&self, group: &Group, done: &Completion) -> Result<(), StorageError> {
        let place = self
            .check_room(group)
            .and_then(|()| self.place(group))
            .inspect_err(|_| done.fate().mark_absent())?;
        let zeros = place.zeros.filter(|zeros| self.has_room_for(zeros)).unwrap_or_default();
        write_zeros(place.file.as_ref(), zeros.start, zeros.end)
            .inspect_err(|_| done.fate().mark_absent())
            .map_err(|error| self.write_failure(error))?;
        let write = || write_unsynced(place.file.as_ref(), group, place.at, place.seed);
        self.write_and_sync(&place.file, write).map_err(|error| {
            // A disk that is full takes a part of it: the file ends before the group does.
            let end = place.at + group.stored_bytes();
            if place.file.len().is_ok_and(|length| length < end) {
                done.fate().mark_absent();
            }
            self.write_failure(error)
        })?;
        self.make_readable(group, done, place.epoch, zeros.end)
    }

    /// Keeps a burst out of the reserve. Its writes were all accepted before the first of them took any space.
    fn check_room(&self, group: &Group) -> Result<(), StorageError> {
        let (space, bytes) = (&self.limits.disk, group.stored_bytes());
        let is_refused = bytes >= space.step()
            && space.refuses(DiskUse::Accepted, bytes).is_some()
            && (group.blocks().iter())
                .any(|framed| framed.block.records().flatten().any(|record| record.kind == Kind::Set));
        if is_refused { Err(self.write_failure(io::ErrorKind::StorageFull.into())) } else { Ok(()) }
    }

    /// Appends a group that is already durable elsewhere, without a sync. It becomes readable only if `done` has not been
    /// abandoned. After a power failure, the files must be restored from that other copy. Blocks.
    ///
    /// # Errors
    /// Fails if the group is out of order, cannot be written, or was abandoned. Append nothing more in that case.
    pub fn append_copy(&self, group: &Group, done: &Completion) -> Result<(), StorageError> {
        let place = self.place(group)?;
        write_unsynced(place.file.as_ref(), group, place.at, place.seed)
            .map_err(|error| self.write_failure(error))?;
        self.make_readable(group, done, place.epoch, 0)
    }

    pub(super) fn write_failure(&self, error: io::Error) -> StorageError {
        failed(format!("cannot write the log in {}", self.dir.display()), error)
    }

    /// Returns the number of the group that must be appended next.
    pub fn next_group(&self) -> GroupSequence {
        self.segments.read().next_group
    }

    /// Adds a written group to the index. `filled` is the end of the zeros that were written with it.
    pub(super) fn make_readable(
        &self,
        group: &Group,
        done: &Completion,
        epoch: u64,
        filled: u64,
    ) -> Result<(), StorageError> {
        let mut segments = self.segments.write();
        if segments.epoch != epoch || !done.land() {
            return Err(given_up());
        }
        segments.next_group = group.sequence().next();
        let last = segments.list.last_mut().expect(FIRST);
        last.push(group, self.limits.index_interval_bytes);
        last.file_bytes = last.file_bytes.max(filled);
        Ok(())
    }

    /// Returns whether `group` has to start a new segment.
    pub(super) fn is_full(&self, segments: &Segments, last: &SegmentIndex, group: &Group) -> bool {
        last.bytes() > 0 && last.end() + group.stored_bytes() > self.segment_bytes(segments, last)
    }

    /// Where a group belongs, in a new segment if the last one is full.
    fn place(&self, group: &Group) -> Result<Place, StorageError> {
        let (epoch, full) = {
            let segments = self.segments.read();
            if segments.next_group != group.sequence() {
                let said = format!(
                    "received group {} where group {} was expected",
                    group.sequence(),
                    segments.next_group
                );
                return Err(StorageError::new(StorageErrorKind::Io, said));
            }
            let last = segments.list.last().expect(FIRST);
            (segments.epoch, self.is_full(&segments, last, group).then_some(last.header.number))
        };
        if let Some(full) = full {
            self.add_segment(epoch)?;
            self.seal(full);
            self.prepare_next_trim();
            // The tree prepares for its first snapshot too.
            if full == SegmentNumber(1) {
                self.limits.disk.wake_watcher();
            }
        }
        let mut segments = self.segments.write();
        if segments.epoch != epoch {
            return Err(given_up());
        }
        let zeros = self.fill_for(&mut segments, group.stored_bytes());
        let last = segments.list.last().expect(FIRST);
        Ok(Place { epoch, file: last.file.clone(), at: last.end(), seed: last.header.seed(), zeros })
    }

    /// Continues in a new segment. Nothing is added to the previous one, not even its footer, because the failed
    /// write may still complete.
    pub(super) fn cut(&self) -> Result<(), StorageError> {
        let epoch = {
            let mut segments = self.segments.write();
            segments.epoch += 1;
            segments.epoch
        };
        self.add_segment(epoch)
    }
}
