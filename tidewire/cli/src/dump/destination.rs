//! [`Destination`]: the file that a dump writes. An existing file keeps its contents until the dump is complete.
#![expect(clippy::disallowed_methods, reason = "the command line has no Disk")]

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::symlinks::link_target;

/// An open destination.
pub(super) enum Destination {
    /// A pipe, a device or an inherited descriptor, which receives the lines as they are produced.
    Direct(File),
    /// A temporary file next to the target, which is renamed when it is complete.
    Renamed { temporary: NamedTempFile, target: PathBuf },
    /// An existing file that cannot be replaced by a rename. The complete temporary file is copied into it.
    Copied { temporary: NamedTempFile, target: File },
}

/// Returns whether `path` is another name for standard output, such as `/dev/stdout`.
pub(super) fn is_standard_output(path: &Path) -> bool {
    let output = io::stdout().as_fd().try_clone_to_owned().and_then(|output| File::from(output).metadata());
    let identity = |file: io::Result<Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
    identity(output).is_some_and(|output| Some(output) == identity(fs::metadata(path)))
}

/// Returns whether `path` is a regular file that is not empty.
pub(super) fn has_contents(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0)
}

impl Destination {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let existing = fs::metadata(path).ok();
        let is_descriptor = path.starts_with("/dev/fd") || path.starts_with("/proc/self/fd");
        if existing.as_ref().is_some_and(|file| !file.is_file() || is_descriptor) {
            return Ok(Self::Direct(File::create(path)?));
        }
        let target = link_target(path)?;
        let sibling = NamedTempFile::new_in(target.parent().unwrap_or(Path::new("/")));
        let Some(existing) = existing else { return Ok(Self::Renamed { temporary: sibling?, target }) };
        // A rename needs a writable directory, and would separate the file from its other names or change its owner.
        let can_rename = existing.nlink() == 1
            && sibling.as_ref().is_ok_and(|sibling| copy_rights(&existing, sibling.as_file()).is_ok());
        if !can_rename && let Ok(target) = OpenOptions::new().write(true).open(&target) {
            let temporary = sibling.or_else(|_| in_temporary_directory())?;
            return Ok(Self::Copied { temporary, target });
        }
        Ok(Self::Renamed { temporary: sibling?, target })
    }

    /// Returns the file that receives the lines.
    pub(super) fn file(&mut self) -> &mut File {
        match self {
            Self::Direct(file) => file,
            Self::Copied { temporary, .. } | Self::Renamed { temporary, .. } => temporary.as_file_mut(),
        }
    }

    /// Makes the complete dump durable under its final name.
    pub(super) fn finish(self) -> io::Result<()> {
        match self {
            Self::Direct(_) => Ok(()),
            Self::Copied { temporary, mut target } => overwrite(temporary, &mut target),
            Self::Renamed { temporary, target } => {
                temporary.as_file().sync_all()?;
                let Err(refused) = temporary.persist(&target) else { return sync_parent(&target) };
                // The target may be a mount point, as a single file in a container is.
                let mut target = OpenOptions::new().write(true).open(&target).map_err(|_| refused.error)?;
                overwrite(refused.file, &mut target)
            }
        }
    }
}

fn copy_rights(from: &Metadata, to: &File) -> io::Result<()> {
    let own = to.metadata()?;
    if (own.uid(), own.gid()) != (from.uid(), from.gid()) {
        fchown(to, Some(from.uid()), Some(from.gid()))?;
    }
    to.set_permissions(from.permissions())
}

fn in_temporary_directory() -> io::Result<NamedTempFile> {
    NamedTempFile::new().map_err(|error| {
        let message = format!(
            "no temporary file can be created in its directory or in {} ({error}); set TMPDIR, or redirect the \
             output of `tidewire dump TREE -`",
            std::env::temp_dir().display()
        );
        io::Error::new(error.kind(), message)
    })
}

/// Copies a complete dump into `target`. If that fails, the temporary file is kept.
///
/// The part beyond the old length is written first, so a full disk fails the copy while the old contents are intact.
fn overwrite(mut from: NamedTempFile, target: &mut File) -> io::Result<()> {
    let mut copy = || {
        let (old_length, length) = (target.metadata()?.len(), from.as_file().metadata()?.len());
        let mut copy_part = |start: u64, end: u64| {
            from.seek(SeekFrom::Start(start))?;
            target.seek(SeekFrom::Start(start))?;
            io::copy(&mut from.as_file().take(end.saturating_sub(start)), target)?;
            target.sync_all()
        };
        if let Err(error) = copy_part(old_length, length) {
            _ = target.set_len(old_length);
            return Err(error);
        }
        copy_part(0, old_length)?;
        target.set_len(length)?;
        target.sync_all()
    };
    let Err(error) = copy() else { return Ok(()) };
    let (_, kept) = from.keep()?;
    Err(io::Error::new(error.kind(), format!("{error}; the complete dump is in {}", kept.display())))
}

/// Makes a rename durable. A directory that may be written but not read cannot be synced.
fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().and_then(|parent| File::open(parent).ok()).map_or(Ok(()), |parent| parent.sync_all())
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn started(path: &Path, text: &str) -> Destination {
        let mut destination = Destination::open(path).expect("opened");
        destination.file().write_all(text.as_bytes()).expect("written");
        destination
    }

    #[test]
    fn a_dump_that_cannot_be_copied_into_its_file_is_kept() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut temporary = NamedTempFile::new_in(folder.path()).expect("a file");
        temporary.write_all(b"complete").expect("written");
        let path = temporary.path().to_owned();
        let mut read_only = File::open("/dev/null").expect("opened");
        let error = overwrite(temporary, &mut read_only).expect_err("it cannot be written");
        assert!(error.to_string().contains(&*path.to_string_lossy()), "{error}");
        assert_eq!(fs::read_to_string(path).expect("kept"), "complete");
    }

    #[test]
    fn a_file_that_cannot_grow_keeps_the_former_dump() {
        use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};

        for (new, expected) in [("a longer dump", "former"), ("new", "new")] {
            let folder = tempfile::tempdir().expect("a folder");
            let mut temporary = NamedTempFile::new_in(folder.path()).expect("a file");
            temporary.write_all(new.as_bytes()).expect("written");
            let mut target = File::from(memfd_create("dump", MemfdFlags::ALLOW_SEALING).expect("a file"));
            target.write_all(b"former").expect("written");
            fcntl_add_seals(&target, SealFlags::GROW).expect("sealed");
            assert_eq!(overwrite(temporary, &mut target).is_ok(), new == expected);
            target.rewind().expect("rewound");
            assert_eq!(io::read_to_string(target).expect("text"), expected);
        }
    }

    #[test]
    fn links_and_permissions_survive_and_an_unfinished_dump_changes_nothing() {
        let folder = tempfile::tempdir().expect("a folder");
        let [file, link, other] = ["file", "link", "other"].map(|name| folder.path().join(name));
        let text = |path: &Path| fs::read_to_string(path).expect("readable");
        symlink("file", &link).expect("a link");
        started(&link, "first").finish().expect("finished");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).expect("changed");
        started(&link, "second").finish().expect("finished");
        assert_eq!(fs::metadata(&file).expect("there").mode() & 0o777, 0o644);
        fs::hard_link(&file, &other).expect("a link");
        drop(started(&link, "unfinished"));
        assert_eq!(text(&other), "second");
        started(&link, "third").finish().expect("finished");
        assert_eq!([text(&file), text(&other)], ["third"; 2]);
        assert!(link.is_symlink() && fs::read_dir(folder.path()).expect("listed").count() == 3);
    }
}
