//! The paths of a data directory that checkpoints cover.

use std::io;
use std::path::Path;

use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{Disk, OpenMode, remove_all};
use tidewire_core::id::{Incarnation, TreeName};

use super::list::CheckpointList;
use crate::journaled::{Contents, CutFile, LocalDir};

/// The file of a checkpoint that holds the metadata.
pub(crate) const META: &str = "META";
/// The directory that holds the trees.
pub(crate) const TREES: &str = "trees";
/// The directories of a tree, as prefixes of a file's name.
const TREE_FOLDERS: [&str; 4] = ["", "wal/", "snapshots/", "seed/"];

/// Returns whether the file only ever grows, as segments and snapshots do.
pub(super) fn is_append_only(path: &str) -> bool {
    path.ends_with(".seg") || path.ends_with(".snap")
}

/// Returns whether a checkpoint may contain a file with this path.
pub(super) fn is_checkpoint_path(path: &str) -> bool {
    match path.split('/').collect::<Vec<_>>()[..] {
        [name] => name == META || name == INTENTS_FILE,
        [TREES, tree, name] | [TREES, tree, "wal" | "snapshots", name] => {
            TreeName::new(tree).is_ok() && is_tree_file(name)
        }
        _ => false,
    }
}

/// Returns whether Tidewire gives this name to a file of a tree.
fn is_tree_file(name: &str) -> bool {
    let name = name.strip_suffix(".tmp").unwrap_or(name);
    match name.split_once('.') {
        Some((number, "seg" | "snap" | "spare" | "filled.spare" | "filling")) => {
            number.len() == 20 && number.bytes().all(|byte| byte.is_ascii_digit())
        }
        _ => ["MANIFEST", "TRIM", "SEED"].contains(&name),
    }
}

/// Lists a directory, which may be missing.
fn names_in(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<String>> {
    match disk.list(dir) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        listed => listed,
    }
}

/// Lists the trees that have a directory. Blocks.
pub(crate) fn tree_names(dir: &LocalDir) -> io::Result<Vec<String>> {
    let mut names = names_in(dir.disk.as_ref(), &dir.root.join(TREES))?;
    names.retain(|name| TreeName::new(name).is_ok());
    Ok(names)
}

/// Durably removes the trees and the files that `list` does not contain. Unknown files outside removed trees stay. Blocks.
pub(super) fn remove_unlisted(dir: &LocalDir, list: &CheckpointList) -> io::Result<()> {
    let (disk, listed_trees) = (dir.disk.as_ref(), list.trees());
    remove_in(dir, "", list)?;
    for tree in tree_names(dir)? {
        let tree_dir = dir.root.join(TREES).join(&tree);
        if listed_trees.contains(&tree) {
            for folder in TREE_FOLDERS {
                remove_in(dir, &format!("{TREES}/{tree}/{folder}"), list)?;
            }
        } else if !names_in(disk, &tree_dir)?.is_empty() {
            remove_all(disk, &dir.tasks, &tree_dir)?;
        }
    }
    Ok(())
}

fn remove_in(dir: &LocalDir, prefix: &str, list: &CheckpointList) -> io::Result<()> {
    let folder = dir.root.join(prefix);
    let is_ours = |name: &str| if prefix.is_empty() { is_checkpoint_path(name) } else { is_tree_file(name) };
    let mut names = names_in(dir.disk.as_ref(), &folder)?;
    names.retain(|name| is_ours(name) && !list.files.contains_key(&format!("{prefix}{name}")));
    names.iter().try_for_each(|name| dir.disk.remove(&folder.join(name)))?;
    if names.is_empty() { Ok(()) } else { dir.disk.sync_dir(&folder) }
}

/// Opens the snapshots and the finished segments of a directory that a server may be using. Blocks.
///
/// A segment may be trimmed and overwritten at any time, so the bytes read from these files must be verified later.
pub(crate) fn immutable_files(dir: &LocalDir) -> io::Result<Vec<CutFile>> {
    let mut files = Vec::new();
    for tree in tree_names(dir)? {
        for folder in ["snapshots", "wal"] {
            let prefix = format!("{TREES}/{tree}/{folder}");
            let mut names = names_in(dir.disk.as_ref(), &dir.root.join(&prefix))?;
            names.retain(|name| is_tree_file(name) && is_append_only(name));
            if folder == "wal" {
                // The last segment is still being written.
                names.pop();
            }
            for path in names.iter().map(|name| format!("{prefix}/{name}")) {
                let file = match dir.disk.open(&dir.root.join(&path), OpenMode::Read) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    opened => opened?,
                };
                let (length, log) = (file.len()?, Incarnation::new(0));
                files.push(CutFile { path, contents: Contents::AppendOnly { file, length, log } });
            }
        }
    }
    Ok(files)
}
