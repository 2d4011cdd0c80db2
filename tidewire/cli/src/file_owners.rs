//! Keeps a data directory usable for the server's user after root has written to it, and finds the files that are not.

use std::collections::BTreeSet;
use std::ffi::{CStr, OsStr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self, Access, AtFlags, CWD, Dir, Gid, Mode, OFlags, Stat, Uid};
use rustix::io::Errno;
use rustix::path::Arg;
use rustix::process::{getegid, geteuid};
use tidewire_cluster::terminal::CommandFailure;

/// This is deeper than any file of a site, and ends a loop of links.
const MAX_DEPTH: usize = 8;

/// Gives the files that root writes during its lifetime to the owner of the data directory, or for a new one to the owner
/// of the directory above it. Root's other files stay its own. For any other user, this does nothing.
#[derive(Debug)]
#[must_use = "the files change hands when this is dropped"]
pub struct OwnerHandover {
    /// The data directory, or the highest directory that has to be created for it.
    top: PathBuf,
    owner: Option<(Uid, Gid)>,
    /// Whether the owner is only that of the directory above.
    is_new: bool,
    /// The identities of the files that root had there before.
    earlier: BTreeSet<[i128; 3]>,
}

impl OwnerHandover {
    /// Call this before anything is written.
    pub fn begin(data_dir: &Path) -> Self {
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        let top = data_dir.ancestors().take_while(|dir| !dir.exists()).last().unwrap_or(&data_dir);
        let existing = top.ancestors().find_map(|dir| dir.metadata().ok());
        let existing = existing.filter(|dir| geteuid().is_root() && dir.uid() != 0);
        let owner = existing.map(|dir| (Uid::from_raw(dir.uid()), Gid::from_raw(dir.gid())));
        let mut earlier = BTreeSet::new();
        if let Some((user, _)) = owner {
            visit_all(top, user, &mut |_, name, _, stat| {
                // A command that was killed leaves its lock file, which the next one uses without changing it.
                if stat.st_uid == 0 && name != c"LOCK" {
                    earlier.insert(identity(stat));
                }
            });
        }
        Self { top: top.to_owned(), owner, is_new: !top.exists(), earlier }
    }

    /// Returns what to run if the files may belong to the wrong user, because nothing tells which one runs the server.
    pub(crate) fn advice(&self) -> Option<String> {
        let owner = match self.owner {
            None if geteuid().is_root() => "root",
            Some(_) if self.is_new => "the owner of the directory above them",
            _ => return None,
        };
        Some(format!(
            "The files belong to {owner}. If the server runs as another user, such as tidewire, run `{}`.",
            chown_command("tidewire:", &self.top)
        ))
    }
}

impl Drop for OwnerHandover {
    fn drop(&mut self) {
        let Some((user, group)) = self.owner else { return };
        let mut failure = None;
        visit_all(&self.top, user, &mut |dir, name, _, stat| {
            if stat.st_uid == 0 && !self.earlier.contains(&identity(stat)) {
                let changed = fs::chownat(dir, name, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW);
                failure = failure.or(changed.err());
            }
        });
        if let Some(error) = failure {
            let command = chown_command(&format!("{}:{}", user.as_raw(), group.as_raw()), &self.top);
            let warning = format!("warning: some files still belong to root: {error}; run `{command}`");
            CommandFailure::usage(warning).report();
        }
    }
}

/// Names a file of the site that this user cannot open because another one owns it, and says what to run.
pub fn describe_foreign_file(data_dir: &Path) -> Option<String> {
    let (data_dir, user) = (std::path::absolute(data_dir).ok()?, geteuid());
    let is_denied = |path: &Path| {
        fs::access(path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS)
            && !path.metadata().is_ok_and(|file| file.uid() == user.as_raw())
    };
    // The directories above are not the server's to take over.
    data_dir.metadata().ok()?;
    let entries = ["LOCK", "VERSION", "meta.redb", "INTENTS", "trees"].map(|name| data_dir.join(name));
    let mut denied = [&data_dir].into_iter().chain(&entries).find(|path| is_denied(path)).cloned();
    visit_all(&data_dir.join("trees"), user, &mut |_, _, path, _| {
        if denied.is_none() && is_denied(path) {
            denied = Some(path.to_owned());
        }
    });
    let denied = denied?;
    // A tree may be a link to another disk, which `chown -R` would not follow.
    let top = denied.ancestors().find(|dir| *dir == data_dir || dir.is_symlink())?;
    let command = chown_command(&format!("{}:{}", user.as_raw(), getegid().as_raw()), top);
    Some(format!(
        "{} belongs to another user, so the server cannot use it; run `{command}`",
        denied.display()
    ))
}

fn chown_command(owner: &str, dir: &Path) -> String {
    let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned()).display().to_string();
    let is_plain = dir.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    let dir = if is_plain { dir } else { format!("'{}'", dir.replace('\'', r"'\''")) };
    format!("sudo chown -R {owner} {dir}")
}

/// Returns a value that changes when the file is written or replaced.
fn identity(stat: &Stat) -> [i128; 3] {
    [stat.st_ino.into(), stat.st_ctime.into(), stat.st_ctime_nsec.into()]
}

/// Receives an open directory, and the name, path and status of an entry in it.
type Visitor<'a> = dyn FnMut(BorrowedFd<'_>, &CStr, &Path, &Stat) + 'a;

/// Visits the directory `top` and everything below it, except what belongs to the file system.
///
/// `user` controls these directories, and could point a link at files of the system. The walk therefore holds each
/// directory open, and follows a link only to a directory of that user.
fn visit_all(top: &Path, user: Uid, visit: &mut Visitor<'_>) {
    let Some((dir, stat)) = open_directory(CWD, top, user) else { return };
    visit(dir.as_fd(), c".", top, &stat);
    visit_entries(&dir, top, (user, MAX_DEPTH), visit);
}

fn visit_entries(dir: &OwnedFd, path: &Path, (user, depth): (Uid, usize), visit: &mut Visitor<'_>) {
    for entry in Dir::read_from(dir).into_iter().flatten().map_while(Result::ok) {
        let name = entry.file_name();
        if name.to_bytes().starts_with(b".") || name == c"lost+found" {
            continue;
        }
        let Ok(stat) = fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) else { continue };
        let path = path.join(OsStr::from_bytes(name.to_bytes()));
        visit(dir.as_fd(), name, &path, &stat);
        if let Some((below, _)) = open_directory(dir.as_fd(), name, user).filter(|_| depth > 0) {
            visit_entries(&below, &path, (user, depth - 1), visit);
        }
    }
}

fn open_directory(parent: BorrowedFd<'_>, name: impl Arg + Copy, user: Uid) -> Option<(OwnedFd, Stat)> {
    let open = |flags: OFlags| {
        let dir =
            fs::openat(parent, name, flags | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()).ok()?;
        fs::fstat(&dir).ok().map(|stat| (dir, stat))
    };
    open(OFlags::NOFOLLOW).or_else(|| open(OFlags::RDONLY).filter(|(_, stat)| stat.st_uid == user.as_raw()))
}
