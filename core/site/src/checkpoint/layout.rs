//! The paths of a data directory that checkpoints cover.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{Disk, OpenMode, TreeFileKind, remove_all};
use tidewire_core::id::{Incarnation, TreeName};

use super::list::CheckpointList;
use crate::journaled::{Contents, CutFile, LocalDir};

/// The file of a checkpoint that holds the metadata.
pub(crate) const META: &str = "META";
/// The directory that holds the trees.
pub(crate) const TREES: &str = "trees";

/// Classifies the file of a tree by its path relative to the data directory.
fn kind_of(path: &str) -> Option<TreeFileKind> {
    let (tree, inside) = path.strip_prefix(TREES)?.strip_prefix('/')?.split_once('/')?;
    TreeFileKind::of(inside).filter(|_| TreeName::new(tree).is_ok())
}

/// Returns whether the file only ever grows, as segments, snapshots and value files do.
pub(super) fn is_append_only(path: &str) -> bool {
    kind_of(path).is_some_and(TreeFileKind::is_append_only)
}

/// Returns whether a checkpoint may contain a file with this path.
pub(super) fn is_checkpoint_path(path: &str) -> bool {
    path == META || path == INTENTS_FILE || kind_of(path).is_some_and(TreeFileKind::is_in_checkpoints)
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
    let is_unlisted = |name: &String| is_checkpoint_path(name) && !list.files.contains_key(name);
    remove_durably(disk, &dir.root, names_in(disk, &dir.root)?.iter().filter(|name| is_unlisted(name)))?;
    for tree in tree_names(dir)? {
        let tree_dir = dir.root.join(TREES).join(&tree);
        if listed_trees.contains(&tree) {
            let mut files = TreeFileKind::list(disk, &tree_dir)?;
            files.retain(|(path, _)| !list.files.contains_key(&format!("{TREES}/{tree}/{path}")));
            remove_from_tree(disk, &tree_dir, files)?;
        } else if !names_in(disk, &tree_dir)?.is_empty() {
            remove_all(disk, &dir.tasks, &tree_dir)?;
        }
    }
    Ok(())
}

/// Removes the unlisted files of a tree. Resume points stay, unless they may name a value file that is removed.
fn remove_from_tree(disk: &dyn Disk, dir: &Path, files: Vec<(String, TreeFileKind)>) -> io::Result<()> {
    let (values, mut others): (Vec<_>, Vec<_>) =
        files.into_iter().partition(|(_, kind)| *kind == TreeFileKind::Values);
    others.retain(|(_, kind)| match kind {
        TreeFileKind::LogProvider => false,
        TreeFileKind::ResumePoint => !values.is_empty(),
        _ => true,
    });
    [others, values]
        .iter()
        .try_for_each(|files| remove_durably(disk, dir, files.iter().map(|(path, _)| path)))
}

fn remove_durably<'a>(
    disk: &dyn Disk,
    dir: &Path,
    paths: impl Iterator<Item = &'a String>,
) -> io::Result<()> {
    let mut folders = BTreeSet::new();
    for path in paths.map(|path| dir.join(path)) {
        disk.remove(&path)?;
        folders.extend(path.parent().map(Path::to_owned));
    }
    folders.iter().try_for_each(|folder| disk.sync_dir(folder))
}

/// Opens the snapshots, value files and finished segments of a directory that a server may be using. Blocks.
///
/// A segment may be trimmed and overwritten at any time, so the bytes read from these files must be verified later.
pub(crate) fn immutable_files(dir: &LocalDir) -> io::Result<Vec<CutFile>> {
    let mut files = Vec::new();
    for tree in tree_names(dir)? {
        let mut names = TreeFileKind::list(dir.disk.as_ref(), &dir.root.join(TREES).join(&tree))?;
        names.retain(|(_, kind)| kind.is_append_only());
        // The last segment is still being written.
        if let Some(last) = names.iter().rposition(|(_, kind)| *kind == TreeFileKind::Segment) {
            names.remove(last);
        }
        for path in names.iter().map(|(name, _)| format!("{TREES}/{tree}/{name}")) {
            let file = match dir.disk.open(&dir.root.join(&path), OpenMode::Read) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened?,
            };
            let (length, log) = (file.len()?, Incarnation::new(0));
            files.push(CutFile { path, contents: Contents::AppendOnly { file, length, log } });
        }
    }
    Ok(files)
}
