//! Tells the sources of the type `trees` which trees are open, and retains the logs of those trees for them.

use std::sync::Arc;

use tidewire_core::cursors::SOURCE;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::tree::{CollectedTree, Tree};
use tidewire_source::matches_tree;

use super::Sources;
use crate::status::{HealthProblem, ProblemSubject, causes};

impl Sources {
    /// Lets the sources collect a tree that has just been connected.
    pub(in crate::cluster) async fn offer_tree(&self, tree: &Tree) -> Result<(), Error> {
        self.retain_log(tree).await?;
        self.open_trees.modify(|open| {
            open.retain(|known| known.identity().tree != tree.identity().tree);
            open.push(tree.clone());
        });
        Ok(())
    }

    /// Makes the configured sources the consumers of the logs that they collect, and releases the logs of all others.
    pub(in crate::cluster) async fn retain_collected_logs(&self) -> Result<(), Error> {
        for tree in self.open_trees.get() {
            self.retain_log(&tree).await?;
        }
        Ok(())
    }

    /// Returns a health problem for each source that collected into `tree` on a sealed site, and that no other site has.
    pub(in crate::cluster) fn abandoned(
        &self,
        tree: &Tree,
        is_sealed: &dyn Fn(&ClusterId) -> bool,
    ) -> Vec<HealthProblem> {
        let name = &tree.identity().tree;
        let Some(open) = self.trees.get(name.as_str()) else { return Vec::new() };
        let mut abandoned = open.source_host.abandoned_sources(is_sealed);
        abandoned.retain(|(source, _)| !self.of_tree(name).contains(source));
        let describe = |(source, site): (String, ClusterId)| {
            causes::delivery::SOURCE_ABANDONED
                .problem(ProblemSubject::of_tree(name).source(source), &[("site", &site)])
        };
        abandoned.into_iter().map(describe).collect()
    }

    async fn retain_log(&self, tree: &Tree) -> Result<(), Error> {
        // An isolated site runs no sources, but must keep what they need.
        if self.context.is_isolated {
            return Ok(());
        }
        let (name, config) = (&tree.identity().tree, self.context.config());
        let Ok(cursors) = self.trees.cursors(name) else { return Ok(()) };
        let mut wanted = Vec::new();
        for source in &config.sources {
            if !self.context.types.collected_by(source).is_some_and(|from| matches_tree(from, name.as_str()))
            {
                continue;
            }
            let consumer = format!("{SOURCE}{} of {}", source.name, source.tree);
            let (trees, source, name) = (Arc::downgrade(&self.trees), source.clone(), name.clone());
            let place = move || {
                let trees = trees.upgrade()?;
                CollectedTree::new(&trees.find(name.as_str())?, &trees.find(&source.tree)?, &source.name)
                    .needs_log_from()
            };
            cursors.register_derived(&consumer, Arc::new(place)).await?;
            wanted.push(consumer);
        }
        for (consumer, _) in cursors.stored() {
            if consumer.starts_with(SOURCE) && !wanted.contains(&consumer) {
                cursors.remove(&consumer).await?;
            }
        }
        Ok(())
    }
}
