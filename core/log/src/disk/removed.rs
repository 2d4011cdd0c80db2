//! [`Removed`], which frees the space of large removed files in steps.
//!
//! A file system mounted with `discard` blocks every sync on the disk while it frees a large file. We measured 50 ms
//! for 64 MiB, for every segment of a trim. To avoid this, the name is removed immediately and the blocks are freed a
//! few at a time. Each step is followed by a pause that is longer than the step.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::contract::{Disk, DiskFile, OpenMode};
use super::tree_files::{TREE_FOLDERS, TreeFileKind};
use crate::tasks::{Tasks, Threads};

/// The number of bytes freed in one step.
const STEP_BYTES: u64 = 1024 * 1024;
/// The length of a pause, as a multiple of the preceding step.
const PAUSE: u32 = 3;

/// Removed files that still occupy space. Their readers must expect them to shrink.
pub(crate) struct Removed<'a> {
    disk: &'a dyn Disk,
    tasks: &'a Tasks,
    files: Vec<Arc<dyn DiskFile>>,
}

impl<'a> Removed<'a> {
    pub(crate) fn new(disk: &'a dyn Disk, tasks: &'a Tasks) -> Self {
        Self { disk, tasks, files: Vec::new() }
    }

    /// Removes the name of a file. Blocks.
    pub(crate) fn remove(&mut self, path: &Path) -> io::Result<()> {
        // A simulation, or a caller without a runtime, has no background threads, so the file is freed at once.
        let in_steps = self.tasks.threads() == Threads::Spawn && Handle::try_current().is_ok();
        let file = if in_steps { self.disk.open(path, OpenMode::Write).ok() } else { None };
        self.disk.remove(path)?;
        // If `path` was a symbolic link, or one of several hard links, the file still belongs to someone else.
        let orphan = file.filter(|file| matches!(file.has_name(), Ok(false)));
        self.files.extend(orphan.filter(|file| file.len().is_ok_and(|len| len > STEP_BYTES)));
        Ok(())
    }

    /// Frees their space in the background. When the tasks are stopped, the rest is freed at once.
    pub(crate) fn give_back(self) {
        if self.files.is_empty() {
            return;
        }
        let (files, stop, tasks) = (self.files, self.tasks.stop_token(), self.tasks.clone());
        self.tasks.spawn("give room back", async move {
            'files: for file in &files {
                loop {
                    let (step, began) = (file.clone(), Instant::now());
                    if !matches!(tasks.blocking(move || shorten(step.as_ref())).await, Ok(Ok(true))) {
                        break;
                    }
                    tokio::select! {
                        biased;
                        () = stop.cancelled() => break 'files,
                        () = sleep(began.elapsed() * PAUSE) => {}
                    }
                }
            }
            // Closing the files frees the rest, which blocks.
            let _closed = tasks.blocking(move || drop(files)).await;
        });
    }
}

/// Removes a directory and its contents, if it exists.
///
/// A mount point is emptied and stays. A symbolic link is removed, and its target is left alone. The exception is a link
/// that stands in for `dir` or for one of a tree's subdirectories: the tree's own files are removed from its target.
///
/// This call blocks, but the space of large files is freed in steps in the background.
///
/// # Errors
/// Fails if an entry cannot be removed. Calling it again resumes a failed or interrupted removal.
pub fn remove_all(disk: &dyn Disk, tasks: &Tasks, dir: &Path) -> io::Result<()> {
    if !disk.exists(dir)? {
        return Ok(());
    }
    let mut removed = Removed::new(disk, tasks);
    let gone = remove_below(disk, &mut removed, dir, false);
    removed.give_back();
    gone?;
    disk.sync_dir(dir.parent().unwrap_or(Path::new("")))
}

/// Returns the kind of a file with this name in any directory of a tree.
fn kind_of_name(name: &str) -> Option<TreeFileKind> {
    let in_folder = |folder: &&str| TreeFileKind::of(&format!("{folder}/{name}"));
    TreeFileKind::of(name).or_else(|| TREE_FOLDERS.iter().find_map(in_folder))
}

/// Returns whether `dir` is gone. It stays if it is or contains a mount point, or holds files that are not the tree's.
///
/// `is_outside` is set once a link has been followed. Other data may be stored there, so only known names are removed.
fn remove_below(
    disk: &dyn Disk,
    removed: &mut Removed<'_>,
    dir: &Path,
    is_outside: bool,
) -> io::Result<bool> {
    let is_link = disk.is_symlink(dir)?;
    let (is_outside, mut is_empty) = (is_outside || is_link, true);
    for name in disk.list(dir)? {
        let path = dir.join(&name);
        let (is_subdirectory, kind) = (TREE_FOLDERS.contains(&name.as_str()), kind_of_name(&name));
        // `lost+found` belongs to the file system, and only root can open it.
        if name == "lost+found" || is_outside && !is_subdirectory && kind.is_none() {
            is_empty = false;
        } else if (is_subdirectory || !disk.is_symlink(&path)?) && disk.list(&path).is_ok() {
            is_empty &= remove_below(disk, removed, &path, is_outside)?;
        } else if is_outside && is_subdirectory {
            // Someone else's file that happens to have the name of a subdirectory.
            is_empty = false;
        } else if kind == Some(TreeFileKind::Values) {
            // Readers may still hold values of this file, so it must not shrink. Closing it frees its space.
            disk.remove(&path)?;
        } else {
            removed.remove(&path)?;
        }
    }
    disk.sync_dir(dir)?;
    if is_link {
        return disk.remove(dir).map(|()| true);
    }
    if !is_empty {
        return Ok(false);
    }
    match disk.remove_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Ok(false),
        result => result.map(|()| true),
    }
}

/// Whether anything is left to shorten.
fn shorten(file: &dyn DiskFile) -> io::Result<bool> {
    let left = file.len()?.saturating_sub(STEP_BYTES);
    file.set_len(left)?;
    Ok(left > 0)
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::time::Duration;

    use super::*;
    use crate::disk::{MemDisk, RealDisk};

    const LARGE: usize = 5 * STEP_BYTES as usize / 2;

    fn large(disk: &MemDisk) -> (&'static Path, Arc<dyn DiskFile>) {
        let path = Path::new("large");
        let file = disk.open(path, OpenMode::CreateNew).expect("created");
        file.write_all_at(&mut [IoSlice::new(&vec![7; LARGE])], 0).expect("written");
        (path, file)
    }

    #[tokio::test]
    async fn a_large_file_loses_its_name_at_once_and_its_room_afterwards() {
        let (disk, tasks) = (MemDisk::new(), Tasks::new(Threads::Spawn));
        let (path, file) = large(&disk);
        let mut removed = Removed::new(&disk, &tasks);
        removed.remove(path).expect("removed");
        assert!(!disk.exists(path).expect("asked"));
        assert_eq!(file.len().expect("measured"), LARGE as u64);
        removed.give_back();
        for _ in 0..5_000 {
            if file.len().expect("measured") == 0 {
                break;
            }
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(file.len().expect("measured"), 0);
        tasks.join().await;
    }

    #[tokio::test]
    async fn a_value_file_of_a_deleted_tree_stays_whole_for_its_readers() {
        let (disk, tasks) = (MemDisk::new(), Tasks::new(Threads::Spawn));
        let path = Path::new("/tree/values/00112233aabbccdd.val");
        disk.create_dir_all(Path::new("/tree/values")).expect("created");
        disk.open(path, OpenMode::CreateNew).and_then(|file| file.set_len(LARGE as u64)).expect("written");
        let mut removed = Removed::new(&disk, &tasks);
        assert!(remove_below(&disk, &mut removed, Path::new("/tree"), false).expect("removed"));
        assert!(removed.files.is_empty(), "the file would be truncated");
    }

    #[test]
    fn a_step_takes_no_more_than_its_bytes_and_the_last_says_so() {
        let (_, file) = large(&MemDisk::new());
        for left in [3 * STEP_BYTES / 2, STEP_BYTES / 2, 0] {
            assert_eq!(shorten(file.as_ref()).expect("shortened"), left > 0);
            assert_eq!(file.len().expect("measured"), left);
        }
    }

    #[tokio::test]
    async fn in_a_simulation_everything_goes_at_once() {
        let (disk, tasks) = (MemDisk::new(), Tasks::new(Threads::Inline));
        let (path, _file) = large(&disk);
        let mut removed = Removed::new(&disk, &tasks);
        removed.remove(path).expect("removed");
        assert!(removed.files.is_empty() && !disk.exists(path).expect("asked"));
    }

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "only the real disk has links")]
    async fn links_in_a_tree_never_lead_to_the_loss_of_other_files() {
        let root = tempfile::tempdir().expect("a directory");
        let at = |path: &str| root.path().join(path);
        let own = [
            "logs/00000000000000000001.seg",
            "logs/MANIFEST",
            "volume/SEED.tmp",
            "volume/LOG_PROVIDER",
            "volume/values/00112233aabbccdd.val",
            "volume/resume/00117704279814504449.snap",
        ];
        let others = ["backup/MANIFEST", "large", "logs/notes", "volume/photos/cat", "volume/seed"];
        for path in own.into_iter().chain(others).chain(["plain/stray/file"]).map(at) {
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            std::fs::write(path, vec![7; LARGE]).expect("written");
        }
        for (link, target) in [
            ("linked", "volume"),
            ("volume/wal", "logs"),
            ("plain/old", "backup"),
            ("plain/stray/deep", "backup"),
            ("plain/loop", "plain"),
            ("plain/file", "large"),
            ("plain/dangling", "missing"),
        ] {
            std::os::unix::fs::symlink(at(target), at(link)).expect("linked");
        }
        std::fs::hard_link(at("large"), at("plain/hard")).expect("linked");

        let tasks = Tasks::new(Threads::Spawn);
        let mut removed = Removed::new(&RealDisk, &tasks);
        for tree in ["linked", "plain"] {
            assert!(remove_below(&RealDisk, &mut removed, &at(tree), false).expect(tree), "{tree}");
        }
        // Do at once what would happen in the background.
        removed.files.iter().for_each(|file| file.set_len(0).expect("truncated"));
        assert_eq!(RealDisk.list(root.path()).expect("listed"), ["backup", "large", "logs", "volume"]);
        assert!(own.iter().all(|path| !at(path).exists()) && !at("volume/wal").is_symlink());
        for path in others {
            assert_eq!(std::fs::metadata(at(path)).expect(path).len(), LARGE as u64, "{path}");
        }
    }
}
