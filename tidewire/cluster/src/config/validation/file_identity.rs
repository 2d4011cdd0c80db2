//! Compares paths by the file that they lead to, following links. The file does not have to exist yet.

use std::ffi::OsString;
use std::fs::{canonicalize, metadata, read_link};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The maximum length of a chain of symbolic links. The operating system has the same limit.
const MAX_LINKS: usize = 40;

/// Identifies the target of a path by its deepest existing file or directory, plus the components that do not exist
/// yet. It is equal for all paths to one file, whether they are relative or use symbolic or hard links.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::config) struct FileIdentity {
    device: u64,
    inode: u64,
    missing: PathBuf,
}

impl FileIdentity {
    /// Returns `None` if the file system cannot resolve the path.
    pub(in crate::config) fn of(path: &Path) -> Option<Self> {
        let (there, missing) = split(path, MAX_LINKS)?;
        let there = metadata(there).ok()?;
        Some(Self { device: there.dev(), inode: there.ino(), missing })
    }
}

/// Returns the entry of `dir` that contains `path`, following links. Returns `None` if the path is outside `dir` or
/// cannot be resolved.
pub(super) fn inside(path: &Path, dir: &Path) -> Option<OsString> {
    let real = |path: &Path| {
        let (there, missing) = split(path, MAX_LINKS)?;
        Some(canonicalize(there).ok()?.join(missing))
    };
    let (path, dir) = (real(path)?, real(dir)?);
    let name = path.strip_prefix(dir).ok()?.components().next()?;
    Some(name.as_os_str().to_owned())
}

/// Splits a path into the part that exists and the components that do not, following dangling links.
fn split(path: &Path, links: usize) -> Option<(PathBuf, PathBuf)> {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    if metadata(path).is_ok() {
        return Some((path.to_owned(), PathBuf::new()));
    }
    let above = path.parent()?;
    if let Ok(target) = read_link(path) {
        return split(&above.join(target), links.checked_sub(1)?);
    }
    let (there, mut missing) = split(above, links)?;
    if let Component::Normal(name) = path.components().next_back()? {
        missing.push(name);
    } else {
        missing.pop(); // `..` after a directory that does not exist yet
    }
    Some((there, missing))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_file_is_known_by_every_spelling_of_its_path() {
        let dir = tempfile::tempdir().expect("a directory");
        let at = |path: &str| dir.path().join(path);
        let place = |path: &str| FileIdentity::of(&at(path)).expect("the disk can tell");
        symlink(dir.path(), at("here")).expect("linked");
        symlink("new.jsonl", at("dangling")).expect("linked");
        symlink("loop", at("loop")).expect("linked");
        for other in ["./new.jsonl", "here/new.jsonl", "here/here/new.jsonl", "x/../new.jsonl", "dangling"] {
            assert_eq!(place(other), place("new.jsonl"), "{other}");
        }
        assert_ne!(place("other.jsonl"), place("new.jsonl"));
        assert_ne!(place("x/new.jsonl"), place("new.jsonl"));
        assert_eq!(FileIdentity::of(&at("loop")), None);
        let old = tempfile::NamedTempFile::new_in(dir.path()).expect("a file");
        std::fs::hard_link(old.path(), at("hard")).expect("linked");
        assert_eq!(FileIdentity::of(old.path()), Some(place("hard")));
        assert_eq!(
            FileIdentity::of(Path::new("new.jsonl")),
            FileIdentity::of(&std::env::current_dir().expect("one").join("new.jsonl"))
        );
    }
}
