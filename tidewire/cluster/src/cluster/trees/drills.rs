//! Keeps the writes of a restore drill from reaching the live sites.
//!
//! Before a tree is served in isolation, the site stores how many
//! writes of its own the tree has. The first write then marks the directory by exceeding that number, so no crash can
//! separate the two, and the write path needs no check.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::{LogView, Tree};

use super::lifecycle::TreeLifecycle;

impl TreeLifecycle {
    /// In isolation, stores the number of own writes of each tree that has none stored. Otherwise fails if a tree has
    /// more than that. Call it before the trees accept writes or are replicated.
    pub(in crate::cluster) async fn guard_against_drills(&self, trees: &[Tree]) -> Result<(), Error> {
        let (meta, mut changes) = (self.context.meta.clone(), Vec::new());
        let counts = meta.list(keys::DRILL.prefix()).await?;
        for tree in trees {
            let name = &tree.identity().tree;
            let (key, count) = (keys::DRILL.of(name), tree.tails().covered());
            match counts.iter().find(|(other, _)| *other == key) {
                None if self.context.is_isolated => changes.push(MetaChange::put(key, count.to_string())),
                Some((_, before)) if !self.context.is_isolated => {
                    if !String::from_utf8_lossy(before).parse().is_ok_and(|before: u64| count <= before) {
                        let message = format!(
                            "data_dir {} is the copy of a restore drill: tree {name} was written under --isolated, \
                             and a normal start would send those writes to peers and sinks; start it with --isolated, \
                             or restore the backup into a new directory",
                            self.context.directory.root.display()
                        );
                        return Err(Error::new(ErrorKind::Refused, message));
                    }
                    changes.push(MetaChange::delete(key));
                }
                _ => {}
            }
        }
        if !changes.is_empty() {
            meta.commit(changes).await?;
        }
        Ok(())
    }
}
