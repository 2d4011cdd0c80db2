//! Keeps track of the trees that cannot be opened because their files are damaged.
//!
//! Such a tree stays closed until the next start, or until it is deleted. Nothing may take it for a tree that does not
//! exist: requests for it fail, peers keep their writes for it, and parts of batches wait for it.
//!
//! A node of a site in a store does not run without a tree, because its checkpoints would omit it.
//!
//! Code that looks a tree up, or that has to cover all trees, must ask the table about damage too.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tidewire_core::disk::{Disk, OpenMode};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::keys;
use tidewire_core::tree::Feature;

use super::lifecycle::TreeLifecycle;
use crate::status::causes::trees as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

impl TreeLifecycle {
    /// Passes on the result of reading a tree's files, and records the tree as damaged if they are.
    pub(super) async fn note_damage<T>(&self, tree: &TreeName, result: Result<T, Error>) -> Result<T, Error> {
        let cause = match result {
            Err(error) if self.context.node.is_none() => error,
            result => return result,
        };
        if !self.shows_damage(tree, &cause).await? {
            return Err(cause);
        }
        let features = self.context.meta.get(&keys::FEATURES.of(tree)).await?.unwrap_or_default();
        let may_have_sagas = String::from_utf8_lossy(&features)
            .split_whitespace()
            .any(|name| name == Feature::CrossTree.name());
        self.context.coordinator.set_aside(tree).await?;
        tracing::error!(%tree, error = %cause, "a tree is damaged; it is not served, and its files are kept");
        let damage = Error::new(
            ErrorKind::Corrupt,
            format!("tree {tree} is damaged on {}: {cause}", self.context.id()),
        );
        self.trees.set_damaged(tree.as_str(), damage.clone(), may_have_sagas);
        self.context.tree_metrics.replay_monitor().forget(tree.as_str());
        self.announce_damage();
        Err(damage)
    }

    /// Returns whether the failure to open a tree is due to its own files, and not to a full disk or the metadata.
    async fn shows_damage(&self, tree: &TreeName, error: &Error) -> Result<bool, Error> {
        // Once the site runs, the caller can try again after an I/O error.
        let is_starting = self.links.server().is_none();
        if error.kind() != ErrorKind::Unavailable || error.is_shutting_down() || !is_starting {
            return Ok(error.kind() == ErrorKind::Corrupt);
        }
        let (disk, dir) = (self.context.disk.clone(), self.context.directory.tree(tree.as_str()));
        self.context.tasks.blocking(move || has_unreadable_file(disk.as_ref(), &dir)).await
    }

    /// Tells the receiving side of replication which trees are damaged.
    pub(in crate::cluster) fn announce_damage(&self) {
        let damaged = self.trees.damaged_trees();
        let names: BTreeSet<TreeName> = damaged.keys().filter_map(|name| TreeName::new(name).ok()).collect();
        self.context.partners.set_damaged_trees(&names);
        if let Some(server) = self.links.server() {
            server.set_damaged_trees(names);
        }
    }

    /// Returns a health problem for each damaged tree.
    pub(in crate::cluster) fn damage_problems(&self) -> Vec<HealthProblem> {
        let describe = |(tree, damage): (String, Error)| {
            let dir = self.context.directory.tree(&tree).display().to_string();
            let facts: Facts<'_> = &[("error", &damage), ("dir", &dir)];
            causes::DAMAGED.problem(ProblemSubject::of_tree(&tree), facts)
        };
        self.trees.damaged_trees().into_iter().map(describe).collect()
    }
}

/// Reads the files that a tree needs in order to open, and returns whether that fails for one of them. Blocks.
fn has_unreadable_file(disk: &dyn Disk, dir: &Path) -> bool {
    let mut paths = Vec::from(["SEED", "wal/MANIFEST", "wal/TRIM"].map(|name| dir.join(name)));
    for (folder, extension) in [(dir.join("wal"), ".seg"), (dir.join("snapshots"), ".snap")] {
        let names = disk.list(&folder).unwrap_or_default();
        paths.extend(names.iter().filter(|name| name.ends_with(extension)).map(|name| folder.join(name)));
    }
    paths.iter().any(|path| is_unreadable(disk, path))
}

fn is_unreadable(disk: &dyn Disk, path: &Path) -> bool {
    let file = match disk.open(path, OpenMode::Read) {
        Ok(file) => file,
        // Other errors, such as too many open files, say nothing about this one.
        Err(error) => return error.kind() == io::ErrorKind::PermissionDenied,
    };
    let (mut buffer, mut offset) = (vec![0; 1 << 16], 0);
    loop {
        match file.read_at(&mut buffer, offset) {
            Ok(0) => return false,
            Ok(read) => offset += read as u64,
            Err(_) => return true,
        }
    }
}
