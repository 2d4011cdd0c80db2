//! [`Opening`]: opens or creates the log in a directory, as a [`FileStorage`].

use std::path::Path;
use std::sync::Arc;

use super::format::segment_header::SegmentNumber;
use super::format::trim_point::TrimPoint;
use super::index::SegmentIndex;
use super::recovery::{LogRecovery, Visitor};
use super::segments::Segments;
use super::storage::{FileStorage, OpenedLog, failed};
use crate::disk::{Disk, OpenMode};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::Lsn;
use crate::limits::Limits;
use crate::tasks::Tasks;
use crate::wal::LogIdentity;

/// The inputs of opening a log.
#[derive(Debug)]
pub(crate) struct Opening {
    /// The MANIFEST of the directory, if it has one.
    pub(crate) found: Option<LogIdentity>,
    /// The manifest for a new log.
    pub(crate) new: LogIdentity,
    pub(crate) limits: Limits,
    /// Groups that end here or below are not shown.
    pub(crate) from: Lsn,
}

impl Opening {
    /// Opens the log, or creates it, and shows every group that reaches beyond the position, in order. Blocks.
    ///
    /// # Errors
    /// As [`FileStorage::open`].
    pub(crate) fn run(
        self,
        disk: Arc<dyn Disk>,
        dir: &Path,
        tasks: Tasks,
        visit: Visitor<'_>,
    ) -> Result<OpenedLog, StorageError> {
        disk.create_dir_all(dir).map_err(|error| failed(dir.display(), error))?;
        let Self { found, new, limits, from } = self;
        let fresh = new.clone();
        let mut manifest = match found {
            Some(manifest) => {
                manifest.check_pinned(&new)?;
                manifest
            }
            None => {
                Self::refuse_segments_without_manifest(disk.as_ref(), dir)?;
                new.store(disk.as_ref(), dir)?;
                new
            }
        };
        let trim = TrimPoint::load(disk.as_ref(), dir, manifest.incarnation)?;
        // The last process may have been killed before a new or removed name was durable. Everything below relies on
        // the names as they are now, so they are made durable first.
        disk.sync_dir(dir).map_err(|error| failed(dir.display(), error))?;
        let recovery = LogRecovery {
            disk: disk.as_ref(),
            dir,
            manifest: &manifest,
            trim: trim.as_ref(),
            from,
            mode: OpenMode::Write,
            index_interval_bytes: limits.index_interval_bytes,
        };
        let found = recovery.run(visit)?;
        if let Some(last) = found.segments.last() {
            // The last group may also have been written but not synced. Once it has been replayed, it must not
            // disappear.
            let path = recovery.path(last.header.number);
            last.file.sync_data().map_err(|error| failed(path.display(), error))?;
        }
        if found.segments.is_empty() && manifest.incarnation != fresh.incarnation {
            // Either creation was interrupted or the segments are lost. The log gets a new incarnation, so that peers
            // who know the old one detect the change.
            tracing::warn!(dir = %dir.display(), "the log has no segments; starting over with a new incarnation");
            fresh.store(disk.as_ref(), dir)?;
            manifest = fresh;
        }
        let next_lsn = found.segments.last().map_or(Lsn::ZERO, SegmentIndex::next_lsn);
        let segments = Segments::recovered(found, trim);
        let storage = FileStorage::assemble((disk, dir), manifest, limits, tasks, segments);
        storage.remove_dead();
        if storage.segments.read().list.is_empty() {
            let epoch = storage.segments.read().epoch;
            storage.add_segment(epoch)?;
        }
        let next_group = storage.segments.read().next_group;
        Ok(OpenedLog { storage, next_lsn, next_group })
    }

    fn refuse_segments_without_manifest(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let names = disk.list(dir).map_err(|error| failed(dir.display(), error))?;
        if names.iter().any(|name| SegmentNumber::from_file_name(name).is_some()) {
            return Err(StorageError::new(
                StorageErrorKind::Corrupt,
                format!(
                    "{} contains segments but no MANIFEST; restore this tree's directory from a backup",
                    dir.display()
                ),
            ));
        }
        Ok(())
    }
}
