//! [`TreeFileKind`]: the one list of the files in a tree's directory. Deletion and checkpoints follow it.

use std::io;
use std::path::Path;

use super::contract::Disk;

/// The directories inside a tree's directory.
pub(super) const TREE_FOLDERS: [&str; 5] = ["wal", "snapshots", "seed", "resume", "values"];

/// The role of a file in a tree's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TreeFileKind {
    /// A small file that is replaced as a whole: the seed record, or the manifest or trim point of the log.
    Record,
    /// The run history, which is also replaced as a whole. A tree can open without it.
    RunHistory,
    /// A segment of the log.
    Segment,
    /// A finished snapshot.
    Snapshot,
    /// A finished value file.
    Values,
    /// The saved progress of a long replay.
    ResumePoint,
    /// The name of the provider that stores the log somewhere else.
    LogProvider,
    /// An unfinished file, a spare segment, a seed in transit, or the note that a value file is damaged.
    Temporary,
}

impl TreeFileKind {
    /// Classifies a path relative to the tree's directory, separated by slashes. Returns `None` for a file that
    /// Tidewire has not created.
    pub fn of(path: &str) -> Option<Self> {
        if path == "snapshots/18446744073709551615.snap.tmp" {
            return Some(Self::RunHistory);
        }
        match path.strip_suffix(".tmp") {
            Some(finished) => Self::of_finished(finished).map(|_| Self::Temporary),
            None => Self::of_finished(path),
        }
    }

    fn of_finished(path: &str) -> Option<Self> {
        let (folder, name) = path.split_once('/').unwrap_or(("", path));
        let Some((stem, ending)) = name.split_once('.') else {
            return match path {
                "SEED" | "wal/MANIFEST" | "wal/TRIM" => Some(Self::Record),
                "LOG_PROVIDER" => Some(Self::LogProvider),
                "seed/RESUME" => Some(Self::Temporary),
                _ => None,
            };
        };
        let (digits, radix) = if folder == "values" { (16, 16) } else { (20, 10) };
        if stem.len() != digits || !stem.chars().all(|digit| digit.is_digit(radix)) {
            return None;
        }
        match (folder, ending) {
            ("wal", "seg") => Some(Self::Segment),
            ("snapshots", "snap") => Some(Self::Snapshot),
            ("values", "val") => Some(Self::Values),
            ("resume", "snap") => Some(Self::ResumePoint),
            ("wal", "spare" | "filled.spare" | "filling") | ("seed", "snap") | ("values", "bad") => {
                Some(Self::Temporary)
            }
            _ => None,
        }
    }

    /// Returns whether the bytes that such a file has never change.
    pub fn is_append_only(self) -> bool {
        matches!(self, Self::Segment | Self::Snapshot | Self::Values)
    }

    /// Returns whether another node needs such a file to take the site over.
    pub fn is_in_checkpoints(self) -> bool {
        self.is_append_only() || matches!(self, Self::Record | Self::RunHistory)
    }

    /// Lists the files of the tree in `dir` with their kinds. The paths are relative, as in [`of`](Self::of). Blocks.
    ///
    /// # Errors
    /// Fails if a directory exists, but cannot be listed.
    pub fn list(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<(String, Self)>> {
        let names_in = |dir: &Path| match disk.list(dir) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(Vec::new())
            }
            listed => listed,
        };
        let mut paths = names_in(dir)?;
        for folder in TREE_FOLDERS {
            if paths.iter().any(|name| name == folder) {
                paths.extend(names_in(&dir.join(folder))?.iter().map(|name| format!("{folder}/{name}")));
            }
        }
        Ok(paths.into_iter().filter_map(|path| Self::of(&path).map(|kind| (path, kind))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_only_in_its_own_folder() {
        for (path, kind) in [
            ("values/00112233aabbccdd.val", Some(TreeFileKind::Values)),
            ("values/00112233aabbccdd.val.tmp", Some(TreeFileKind::Temporary)),
            ("seed/00000000000000000000.snap", Some(TreeFileKind::Temporary)),
            ("wal/00112233aabbccdd.val", None),
            ("values/notes.val", None),
            ("values/../00112233aabbc.val", None),
            ("MANIFEST", None),
        ] {
            assert_eq!(TreeFileKind::of(path), kind, "{path}");
        }
    }
}
