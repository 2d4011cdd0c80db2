//! Resolves symbolic links, so that a command replaces the target of a link and not the link.

use std::io;
use std::path::{Path, PathBuf};

/// The number of links that Linux follows before it reports a loop.
const MAX_LINKS: usize = 40;

/// Follows `path` while it is a symbolic link. Unlike `canonicalize`, this works if the target does not exist yet.
pub(super) fn link_target(path: &Path) -> io::Result<PathBuf> {
    // Collecting the components drops a trailing slash, with which the system would follow the link itself.
    let mut path: PathBuf = std::path::absolute(path)?.components().collect();
    for _ in 0..MAX_LINKS {
        let Ok(target) = std::fs::read_link(&path) else { return Ok(path) };
        path.pop();
        path = path.join(target).components().collect();
    }
    Err(rustix::io::Errno::LOOP.into())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn relative_and_dangling_links_are_followed_and_a_loop_is_an_error() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        symlink("second", path("first")).expect("a link");
        symlink(path("missing/"), path("second")).expect("a link");
        symlink("loop", path("loop")).expect("a link");
        for name in ["first", "first/", "second", "missing"] {
            assert_eq!(link_target(&path(name)).expect(name), path("missing"));
        }
        link_target(&path("loop")).expect_err("it never ends");
    }
}
