//! [`LastBatches`]: notices half of a batch across trees after `INTENTS` was lost.
//!
//! The surviving part names the other trees, and each is checked when it opens. Until then, the check is stored with the
//! end of the log that has the part.

use std::collections::BTreeSet;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Hlc, Lsn, TreeName, TreeTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;

use super::LogEnds;
use crate::cluster::site_tree::SiteTree;
use crate::cluster::site_tree::log_end::{LogEndState, parse_pair};

/// The local batches across trees after the stored ends. They are whole unless `INTENTS` was lost in a crash.
#[derive(Default)]
pub(in crate::cluster) struct LastBatches {
    /// The newest local write of each tree when it was first opened, before it could write anything.
    newest_writes: SmallMap<TreeTag, Hlc>,
    /// The trees whose logs have been read.
    searched: BTreeSet<TreeTag>,
    /// For each tree that has yet to be checked, the trees that have a batch with it, and the HLC of the last one.
    expected: SmallMap<TreeTag, Vec<(TreeTag, Hlc)>>,
}

impl LastBatches {
    pub(in crate::cluster) fn note_opened(&mut self, tree: TreeTag, newest_write: Hlc) {
        self.newest_writes.entry(tree).or_insert(newest_write);
    }

    /// Appends the unchecked batches to the encoded end of a log, because the next run reads only what follows that end.
    pub(in crate::cluster) fn encode_with(&self, name: &TreeName, end: String) -> String {
        let mut lines = vec![end];
        for (partner, batches) in &self.expected {
            let last = batches.iter().filter(|(tree, _)| *tree == name.tag()).map(|(_, hlc)| hlc.get()).max();
            lines.extend(last.map(|hlc| format!("{}:{hlc}\n", partner.get())));
        }
        lines.concat()
    }

    /// Adds the unchecked batches that were stored with the end of a log.
    pub(in crate::cluster) fn load(&mut self, tree: TreeTag, stored: &[u8]) {
        for (partner, hlc) in String::from_utf8_lossy(stored).lines().skip(4).filter_map(parse_pair) {
            self.expected.entry(TreeTag::new(partner)).or_default().push((tree, Hlc::new(hlc)));
        }
    }

    /// Checks a tree against the batches that have been found since its last check.
    fn lacks_part(&mut self, tree: &Tree) -> bool {
        let tag = tree.identity().tree.tag();
        let newest = self.newest_writes.get(&tag).copied().unwrap_or(Hlc::MAX);
        // A tree stores its partners before it gets a part. One that was created again since the batch has none.
        let is_missing = |(partner, hlc): &(TreeTag, Hlc)| {
            (newest < *hlc || tree.history().is_between_runs(*hlc))
                && tree.partners().trees().contains(partner)
        };
        self.expected.remove(&tag).unwrap_or_default().iter().any(is_missing)
    }
}

async fn note_split_batch(tree: &Tree) {
    tree.partners().note_lone_part(tree.identity().origin(), tree.identity().tree.tag(), Hlc::MAX);
    // A full disk must not prevent the start. The note is reported in any case, and is stored later.
    let _stored = tree.partners().store_lone_parts().await;
}

impl LogEnds {
    /// Finds the batches across trees after the stored end of a tree that is being opened for the first time in this run.
    pub(in crate::cluster) async fn read_last_batches(
        &self,
        tree: &Tree,
        end: &LogEndState,
    ) -> Result<(), Error> {
        let name = &tree.identity().tree;
        let is_searched = self.last_batches.lock().searched.contains(&name.tag());
        if !is_searched
            && self.context.node.is_none()
            && tree.has_cross_tree_feature()
            && end.shortened.is_none()
        {
            let stored = end.stored.flatten();
            match Box::pin(tree.partners().last_own_batches(stored.map_or(Lsn::new(0), |stored| stored.lsn)))
                .await
            {
                Ok(batches) => {
                    for (partner, hlc) in batches {
                        self.last_batches.lock().expected.entry(partner).or_default().push((name.tag(), hlc));
                    }
                }
                // The tree has opened without these records, and another start could not read them either.
                Err(error) if error.kind() == ErrorKind::Corrupt => note_split_batch(tree).await,
                Err(error) => return Err(error),
            }
        }
        self.last_batches.lock().searched.insert(name.tag());
        Ok(())
    }

    /// Reports the open trees that lack their parts of those batches.
    pub(in crate::cluster) async fn check_last_batches(&self) {
        if self.last_batches.lock().expected.is_empty() {
            return;
        }
        for site_tree in self.trees.open() {
            let tree = &site_tree.tree;
            let tag = tree.identity().tree.tag();
            let Some(checked) = self.last_batches.lock().expected.get(&tag).cloned() else { continue };
            let lacks_part = self.last_batches.lock().lacks_part(tree);
            if lacks_part && !site_tree.is_log_shortened() {
                note_split_batch(tree).await;
            }
            // The next round stores these ends again, without the checked batches.
            let _one = self.storing.lock().await;
            let is_checked =
                |partner: &SiteTree| checked.iter().any(|(other, _)| *other == partner.name().tag());
            for partner in self.trees.open_where(is_checked) {
                partner.log_end.lock().stored = None;
            }
        }
    }
}
