//! [`Removed`]: frees large removed files in steps.
//!
//! A file system that reports free blocks to its disk (mounted with `discard`) blocks every sync on that disk while it
//! frees a large file: 50 ms for 64 MiB were measured, for every segment of a trim. So the name is removed at once, and
//! the blocks a few at a time, with a pause after each step that is longer than the step.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::contract::{Disk, DiskFile, OpenMode};
use crate::tasks::{Tasks, Threads};

/// Bytes that go at once.
const STEP_BYTES: u64 = 1024 * 1024;
/// A pause is so many times as long as the step before it.
const PAUSE: u32 = 3;

/// Files without a name that still occupy room. A reader of one must expect it to end early.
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
        // In a simulation, and without a runtime, there is nowhere to do the rest: all of it goes at once.
        let in_steps = self.tasks.threads() == Threads::Spawn && Handle::try_current().is_ok();
        let file = if in_steps { self.disk.open(path, OpenMode::Write).ok() } else { None };
        self.disk.remove(path)?;
        self.files.extend(file.filter(|file| file.len().is_ok_and(|len| len > STEP_BYTES)));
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

/// Removes a directory with everything in it, if it is there; the room of large files is given back in steps. Blocks.
/// Repeating it finishes what was cut short.
///
/// # Errors
/// When something cannot be removed: what is left is removed by another call.
pub fn remove_all(disk: &dyn Disk, tasks: &Tasks, dir: &Path) -> io::Result<()> {
    if !disk.exists(dir)? {
        return Ok(());
    }
    let mut removed = Removed::new(disk, tasks);
    let gone = remove_below(disk, &mut removed, dir);
    removed.give_back();
    gone?;
    disk.sync_dir(dir.parent().unwrap_or(Path::new("")))
}

fn remove_below(disk: &dyn Disk, removed: &mut Removed<'_>, dir: &Path) -> io::Result<()> {
    for name in disk.list(dir)? {
        let path = dir.join(name);
        // A file has nothing to list.
        if disk.list(&path).is_ok() {
            remove_below(disk, removed, &path)?;
        } else {
            removed.remove(&path)?;
        }
    }
    disk.sync_dir(dir)?;
    disk.remove_dir(dir)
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
    use crate::disk::MemDisk;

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
}
