//! [`LogFiles::cut`], which truncates a damaged log before the damage at an operator's request.
//!
//! The removed data is kept in the log's directory, under file names that the log ignores.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use super::checkup::Damage;
use super::log_files::LogFiles;
use crate::disk::OpenMode;
use crate::error::{StorageError, StorageErrorKind};
use crate::wal::file::format::segment_header::{HEADER_BYTES, SegmentNumber};
use crate::wal::file::recovery::read_all;

const ENDING: &str = ".cut";

impl LogFiles {
    /// Truncates the log at the damage that [`check`](Self::check) found, and returns the paths of the files that were
    /// set aside.
    ///
    /// If a crash interrupts this call, the log is still damaged and can be cut again.
    ///
    /// # Errors
    /// Returns `Unsupported` if nothing of the log would remain, and `Io` if a file cannot be written.
    pub fn cut(&self, damage: &Damage) -> Result<Vec<PathBuf>, StorageError> {
        let walk = self.walk()?;
        let numbers: Vec<SegmentNumber> = walk.segments.iter().map(|(header, _)| header.number).collect();
        let kept = numbers.iter().take_while(|number| **number != damage.segment).count();
        let inside = kept < numbers.len();
        if kept == 0 && (!inside || damage.at <= HEADER_BYTES as u64) {
            let said = format!(
                "{}: nothing would be left of this log; restore the tree's directory from a backup, or \
                 move it away and start once with `tidewire serve --rejoin`",
                self.dir.display()
            );
            return Err(StorageError::new(StorageErrorKind::Unsupported, said));
        }
        let shortened = inside && damage.at > HEADER_BYTES as u64;
        let first_gone = kept + usize::from(shortened);
        // The newest goes first: at every moment the rest is a log with the same damage.
        let mut gone: Vec<SegmentNumber> = numbers[first_gone.min(numbers.len())..].to_vec();
        gone.extend(&walk.beyond);
        gone.sort_unstable();
        let mut aside = Vec::new();
        for number in gone.into_iter().rev() {
            let path = self.recovery().path(number);
            let beside = self.beside(&path)?;
            self.disk.rename(&path, &beside).map_err(|error| failed(&path, error))?;
            aside.push(beside);
        }
        self.disk.sync_dir(&self.dir).map_err(|error| failed(&self.dir, error))?;
        if shortened {
            let path = self.recovery().path(damage.segment);
            aside.push(self.shorten(&path, damage.at).map_err(|error| failed(&path, error))?);
        }
        Ok(aside)
    }

    /// Saves a copy of a file, and then truncates it.
    fn shorten(&self, path: &Path, at: u64) -> io::Result<PathBuf> {
        let file = self.disk.open(path, OpenMode::Write)?;
        let bytes = read_all(file.as_ref(), file.len()?)?;
        let beside = self.beside(path).map_err(io::Error::other)?;
        let copy = self.disk.open(&beside, OpenMode::CreateNew)?;
        copy.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
        copy.sync_data()?;
        self.disk.sync_dir(&self.dir)?;
        file.set_len(at)?;
        file.sync_data()?;
        Ok(beside)
    }

    /// Returns an unused name in the same directory for a copy of the file.
    fn beside(&self, path: &Path) -> Result<PathBuf, StorageError> {
        for count in 0..1_000_u32 {
            let mut name = path.as_os_str().to_owned();
            name.push(if count == 0 { ENDING.to_owned() } else { format!("{ENDING}{count}") });
            let beside = PathBuf::from(name);
            if !self.disk.exists(&beside).map_err(|error| failed(path, error))? {
                return Ok(beside);
            }
        }
        let said = format!(
            "{}: 1000 copies of this file have already been set aside; move them out of the directory",
            path.display()
        );
        Err(StorageError::new(StorageErrorKind::Unsupported, said))
    }
}

fn failed(path: &Path, error: io::Error) -> StorageError {
    let said = format!("cannot set aside or truncate {}; no data has been lost", path.display());
    StorageError::new(StorageErrorKind::Io, said).with_source(error)
}
