//! Removes the old segments of a [`FileStorage`], or keeps their files for new segments.

use super::format::trim_point::TrimPoint;
use super::index::SegmentIndex;
use super::spare::{FEW_SPARES, Spare};
use super::storage::{FileStorage, failed};
use crate::disk::Removed;
use crate::error::StorageError;
use crate::id::{Hlc, Lsn};
use crate::limits::DiskSpace;
use crate::wal::provider::storage::Bounds;

impl FileStorage {
    /// Returns the bounds that the log would have after a trim, including the files that it would keep as spares.
    pub fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        let segments = self.segments.read();
        let count = segments.below(before);
        let (next_bytes, largest) =
            (self.next_segment_bytes(&segments, count), self.largest_spare(&segments));
        let old = segments.spares.iter().map(|spare| spare.bytes);
        let new = segments.list[..count].iter().filter(|segment| is_reusable(segment, next_bytes));
        let spares = old.chain(new.map(|segment| segment.file_bytes)).filter(|bytes| *bytes <= largest);
        let kept = kept_spares(spares, segments.wanted_spares(count > 0), segments.free_bytes);
        let bounds = segments.bounds_from(count);
        Bounds { physical_bytes: bounds.physical_bytes + kept.sum::<u64>(), ..bounds }
    }

    /// Returns the start of the first segment that contains a record at or above `hlc`, or the end of the log if there
    /// is none.
    pub fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        let segments = self.segments.read();
        let young = segments.list.iter().find(|segment| segment.contents.last_hlc >= hlc);
        young.map_or_else(
            || segments.list.last().map_or(Lsn::ZERO, SegmentIndex::next_lsn),
            |segment| segment.header.first_lsn,
        )
    }

    /// Returns the HLC of the first index entry at or after `lsn`, or the highest HLC of its segment if there is no
    /// such entry.
    pub fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        let segments = self.segments.read();
        let at = segments.list.partition_point(|segment| segment.next_lsn() <= lsn);
        let contents = &segments.list[at..].iter().find(|segment| segment.bytes() > 0)?.contents;
        let mark = contents.marks.get(contents.marks.partition_point(|mark| mark.lsn < lsn));
        Some(mark.map_or(contents.last_hlc, |mark| mark.hlc))
    }

    /// Does the work of [`WalStorage::trim`](crate::wal::WalStorage::trim) on the calling thread.
    ///
    /// # Errors
    /// Fails if the new start cannot be made durable.
    pub fn trim_blocking(&self, before: Lsn) -> Result<(), StorageError> {
        let trimmed = self.trim_alone(before);
        self.prepare_next_trim();
        trimmed
    }

    /// Takes the space that the next trim needs, if the log has a segment to trim and its disk can fill up.
    pub(super) fn prepare_next_trim(&self) {
        // A commit must not wait for a trim. The next segment or trim tries again.
        let Some(_alone) = self.trimming.try_lock() else { return };
        if self.limits.disk.free().is_some() && self.segments.read().list.len() > 1 {
            // Without it, a trim needs free space.
            let _ =
                TrimPoint::prepare(self.disk.as_ref(), &self.dir, DiskSpace::room_for_a_trim(&self.limits));
        }
    }

    fn trim_alone(&self, before: Lsn) -> Result<(), StorageError> {
        let _alone = self.trimming.lock();
        let largest = self.largest_spare(&self.segments.read());
        let mut gone = self.forget(before).inspect_err(|_| {
            // The disk may be full, so free the spares.
            self.shed_spares(0, largest);
            self.remove_dead();
        })?;
        let forgets = !gone.is_empty();
        // The blocks that this trim frees may not be available to the next one.
        if self.limits.disk.is_full() {
            gone.pop_if(|segment| self.keep_for_next_trim(segment));
        }
        for segment in gone {
            self.let_go(segment);
        }
        let wanted = self.segments.write().count_trim(forgets);
        if !self.shed_spares(wanted, largest) && !forgets {
            return Ok(());
        }
        self.remove_dead();
        // Until then a crash brings the names back; opening removes them.
        if let Err(error) = self.disk.sync_dir(&self.dir) {
            tracing::warn!(
                dir = %self.dir.display(),
                %error,
                "cannot sync the log directory; trimmed files may reappear after a crash"
            );
        }
        Ok(())
    }

    /// Moves the trim point, and takes the segments below it out of the log.
    fn forget(&self, before: Lsn) -> Result<Vec<SegmentIndex>, StorageError> {
        let point = {
            let segments = self.segments.read();
            let count = segments.below(before);
            if count == 0 {
                return Ok(Vec::new());
            }
            let (gone, stay) = segments.list.split_at(count);
            let extents = gone.iter().map(|segment| &segment.contents.extents);
            TrimPoint::advanced(segments.trim.as_ref(), &stay[0].header, extents)
        };
        point.store(self.disk.as_ref(), &self.dir).map_err(|error| {
            let path = TrimPoint::path(&self.dir);
            failed(format!("{} cannot be written, so nothing is trimmed", path.display()), error)
        })?;
        let mut segments = self.segments.write();
        let count = segments.list.partition_point(|segment| segment.header.number < point.segment);
        segments.trim = Some(point);
        let gone: Vec<SegmentIndex> = segments.list.drain(..count).collect();
        segments.trimmed.0 += gone.iter().map(|segment| segment.contents.records).sum::<u64>();
        segments.trimmed.1 += gone.iter().map(SegmentIndex::bytes).sum::<u64>();
        Ok(gone)
    }

    /// Turns a trimmed segment into the space for the next trim point, and returns whether its name is gone.
    fn keep_for_next_trim(&self, segment: &SegmentIndex) -> bool {
        let path = self.dir.join(segment.header.number.file_name());
        // An abandoned write may still reach a file that has no footer.
        let is_kept = segment.sealed && self.disk.rename(&path, &TrimPoint::prepared_path(&self.dir)).is_ok();
        if is_kept {
            // After a failure, the file stays larger until the next trim.
            let _ = segment.file.set_len(DiskSpace::room_for_a_trim(&self.limits).min(segment.file_bytes));
        }
        is_kept
    }

    /// Makes a spare of a segment's file, or has it removed.
    fn let_go(&self, segment: SegmentIndex) {
        let path = self.dir.join(segment.header.number.file_name());
        let next = self.next_segment_bytes(&self.segments.read(), 0);
        let usable = is_reusable(&segment, next);
        let spare = Spare {
            path: Spare::path_of(&self.dir, segment.header.number),
            file: segment.file,
            bytes: segment.file_bytes,
        };
        let kept = usable && self.disk.rename(&path, &spare.path).is_ok();
        let mut segments = self.segments.write();
        if kept {
            segments.spares.push(spare);
        } else {
            segments.dead.push((path, segment.file_bytes));
        }
    }

    /// Schedules surplus spares and those above `largest` bytes for removal, and returns `true` if there were any.
    fn shed_spares(&self, wanted: usize, largest: u64) -> bool {
        let free = self.disk.available(&self.dir).ok().flatten().unwrap_or(u64::MAX);
        let mut segments = self.segments.write();
        segments.free_bytes = free;
        let mut shed: Vec<Spare> = segments.spares.extract_if(.., |spare| spare.bytes > largest).collect();
        let kept = kept_spares(segments.spares.iter().map(|spare| spare.bytes), wanted, free);
        let excess = segments.spares.len() - kept.count();
        shed.extend(segments.spares.drain(..excess));
        let has_shed = !shed.is_empty();
        segments.dead.extend(shed.into_iter().map(|spare| (spare.path, spare.bytes)));
        has_shed
    }

    /// Removes files that are not part of the log any more. Files that cannot be removed now are tried again with the
    /// next trim, and when the log is opened.
    pub(super) fn remove_dead(&self) {
        let dead = std::mem::take(&mut self.segments.write().dead);
        let (mut left, mut removed) = (Vec::new(), Removed::new(self.disk.as_ref(), &self.tasks));
        for (path, bytes) in dead {
            if let Err(error) = removed.remove(&path) {
                tracing::warn!(
                    path = %path.display(),
                    %error,
                    "cannot remove an obsolete log file; retrying at the next trim"
                );
                left.push((path, bytes));
            }
        }
        // A concurrent read of a removed segment may fail, as it would if the file were reused.
        removed.give_back();
        self.segments.write().dead.extend(left);
    }
}

/// Returns whether the file of a trimmed segment can become a spare, if the next segment has `next_bytes`.
fn is_reusable(segment: &SegmentIndex, next_bytes: u64) -> bool {
    // An abandoned write may still reach a file that has no footer, so such a file is not reused.
    segment.sealed && segment.file_bytes * 2 >= next_bytes
}

/// Returns the sizes of the spares to keep, given those of all spares from the oldest on. Beyond a few, spares never
/// take more than a quarter of the free space.
fn kept_spares(
    sizes: impl DoubleEndedIterator<Item = u64>,
    wanted: usize,
    free_bytes: u64,
) -> impl Iterator<Item = u64> {
    let (mut count, mut bytes) = (0, 0);
    sizes.rev().take_while(move |size| {
        (count, bytes) = (count + 1, bytes + size);
        count <= FEW_SPARES || count <= wanted && bytes <= free_bytes / 4
    })
}
