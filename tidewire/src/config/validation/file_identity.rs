//! Compares paths by the file that they lead to, following links. The file does not have to exist yet.

use std::ffi::OsString;
use std::fs::{canonicalize, metadata, read_link};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// Links to links are followed so often; the system stops there, too.
const MAX_LINKS: usize = 40;

/// Where a path leads: the deepest file or directory that exists, and the names below it that do not exist yet. Equal for
/// every spelling of a path: relative, through symbolic links, or a hard link.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileIdentity {
    device: u64,
    inode: u64,
    missing: PathBuf,
}

impl FileIdentity {
    /// None when the disk cannot tell.
    pub(super) fn of(path: &Path) -> Option<Self> {
        let (there, missing) = split(path, MAX_LINKS)?;
        let there = metadata(there).ok()?;
        Some(Self { device: there.dev(), inode: there.ino(), missing })
    }
}

/// The name in a directory through which a path leads into it, also by links; None if it leads elsewhere or the disk cannot
/// tell.
pub(super) fn inside(path: &Path, dir: &Path) -> Option<OsString> {
    let real = |path: &Path| {
        let (there, missing) = split(path, MAX_LINKS)?;
        Some(canonicalize(there).ok()?.join(missing))
    };
    let (path, dir) = (real(path)?, real(dir)?);
    let name = path.strip_prefix(dir).ok()?.components().next()?;
    Some(name.as_os_str().to_owned())
}

/// The part of a path that exists, with links followed as far as the rest needs it, and the names below it that do not.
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
        missing.pop(); // `..` behind a directory that does not exist yet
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
