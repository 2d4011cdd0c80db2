//! [`DeadFiles`]: the value files that no entry refers to, and their removal.
//!
//! A dead file stays while it has a handle, or while a snapshot or resume point on disk names it. The writer of a
//! snapshot keeps its handles until the snapshot has its name. Removal looks at the handles first and at the snapshots
//! afterwards, so it sees one or the other, and needs no lock.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::file_format::UNFINISHED;
use crate::disk::OpenMode;
use crate::tree::snapshot::Snapshots;
use crate::tree::store::{FileUse, ValueDirectory, ValueFile, ValueFileInfo};

/// One snapshot may be in progress when a file dies, and two more replace it. Further ones cannot release the file.
const RELEASING_SNAPSHOTS: u8 = 3;

#[derive(Default)]
struct DeadFile {
    handles: Weak<ValueFile>,
    has_failed: bool,
    /// The [generation](Snapshots::generation) of the snapshots that were last found to need the file.
    needed_by: Option<u64>,
    /// The number of snapshots since the file died.
    snapshots: u8,
}

/// The files that wait for their removal.
#[derive(Default)]
pub(super) struct DeadFiles(Mutex<BTreeMap<ValueFileInfo, DeadFile>>);

impl DeadFiles {
    pub(super) fn add(&self, file: &Arc<ValueFile>) {
        let dead =
            DeadFile { handles: Arc::downgrade(file), has_failed: file.has_failed(), ..DeadFile::default() };
        self.0.lock().insert(file.info, dead);
    }

    /// Starts over with the files in the directory that are not `in_use`, and removes unfinished ones. Blocks.
    pub(super) fn find(&self, directory: &ValueDirectory, in_use: &[FileUse]) -> io::Result<()> {
        let ValueDirectory { disk, path, .. } = directory;
        self.0.lock().clear();
        if !disk.exists(path)? {
            return Ok(());
        }
        let mut in_use: Vec<_> = in_use.iter().map(|used| used.file.info.id).collect();
        in_use.sort_unstable();
        for name in disk.list(path)? {
            if name.ends_with(UNFINISHED) {
                disk.remove(&path.join(name))?;
            } else if let Some(id) =
                ValueFileInfo::id_of(&name).filter(|id| in_use.binary_search(id).is_err())
            {
                let bytes = disk.open(&path.join(name), OpenMode::Read)?.len()?;
                self.0.lock().insert(ValueFileInfo { id, bytes }, DeadFile::default());
            }
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(super) fn has_number(&self, number: u32) -> bool {
        self.0.lock().keys().any(|info| info.number() == number)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.lock().keys().map(|info| info.bytes).sum()
    }

    /// Notes that a file is damaged. Backups fail for as long as the newest snapshot names it.
    pub(super) fn fail(&self, id: u64) {
        self.0
            .lock()
            .iter_mut()
            .filter(|(info, _)| info.id == id)
            .for_each(|(_, dead)| dead.has_failed = true);
    }

    pub(super) fn count_snapshot(&self) {
        self.0.lock().values_mut().for_each(|dead| dead.snapshots = dead.snapshots.saturating_add(1));
    }

    /// Returns whether new snapshots would release a damaged file, or more than `tolerated_bytes`.
    pub(super) fn need_snapshot(&self, tolerated_bytes: u64) -> bool {
        let files = self.0.lock();
        let recent = || files.iter().filter(|(_, dead)| dead.snapshots < RELEASING_SNAPSHOTS);
        let named = recent().filter(|(_, dead)| dead.needed_by.is_some());
        named.map(|(info, _)| info.bytes).sum::<u64>() > tolerated_bytes
            || recent().any(|(_, dead)| dead.has_failed)
    }

    /// Removes the files that nothing needs. They are never truncated, because a backup may have them open. Blocks.
    pub(super) fn remove_unused(&self, directory: &ValueDirectory, snapshots: &Snapshots) -> io::Result<()> {
        let generation = Some(snapshots.generation.get());
        let is_candidate = |dead: &DeadFile| dead.handles.strong_count() == 0 && dead.needed_by != generation;
        let candidates: Vec<_> =
            self.0.lock().iter().filter(|(_, dead)| is_candidate(dead)).map(|(info, _)| *info).collect();
        if candidates.is_empty() {
            return Ok(());
        }
        let (named, mut has_removed) = (snapshots.named_value_files()?, false);
        for info in candidates {
            if named.as_ref().is_none_or(|named| named.contains(&info.id)) {
                self.0.lock().entry(info).and_modify(|dead| dead.needed_by = generation);
                continue;
            }
            let note = directory.damage_note(info);
            if directory.disk.exists(&note)? {
                directory.disk.remove(&note)?;
            }
            match directory.disk.remove(&directory.path.join(info.name())) {
                Ok(()) => has_removed = true,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
            self.0.lock().remove(&info);
        }
        if has_removed {
            // Cleaning may have waited for this space.
            directory.pressure.changed.notify_one();
            directory.disk.sync_dir(&directory.path)?;
        }
        Ok(())
    }
}
