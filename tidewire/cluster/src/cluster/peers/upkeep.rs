//! The periodic work of [`Links`]: retries, reports to other sites, and the release of seeds that nobody will resume.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::{ClusterId, OriginTag, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Tree, UnstableWrites};

use super::links::Links;
use crate::status::{Direction, PeerStatus};

const UPKEEP_EVERY: Duration = Duration::from_secs(5);

impl Links {
    pub(in crate::cluster) fn start_upkeep(self: &Arc<Self>) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(UPKEEP_EVERY));
        self.context.tasks.spawn_until_stopped("upkeep of links", async move {
            while let Some(links) = rounds.next_round_with(&weak).await {
                let statuses = links.status();
                links.retry_created_trees(&statuses);
                links.report_links(&statuses);
                links.report_mailbox_delays();
                links.release_unneeded_seeds(&statuses);
                links.note_peers_without_trees();
            }
        });
        // This loop writes to the metadata, which must not hold up the other.
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(UPKEEP_EVERY));
        self.context.tasks.spawn_until_stopped("held logs and last contacts", async move {
            while let Some(links) = rounds.next_round_with(&weak).await {
                // The next round tries again. Until then, a restart only delays a warning.
                let _best_effort = links.note_held_logs(&links.held_writes()).await;
                let _best_effort = links.store_last_contacts().await;
                let _best_effort = links.store_edge_records().await;
            }
        });
    }

    /// Tells each applier which peers do not have its tree. Such a peer never connects, so only the shippers find out.
    fn note_peers_without_trees(&self) {
        let state = self.state.lock();
        let mut peers = SmallMap::<&TreeName, BTreeSet<OriginTag>>::new();
        for ((peer, tree), shipper) in &state.shippers {
            if shipper.failure().is_some_and(|failure| failure.is_tree_missing()) {
                peers.entry(tree).or_default().insert(peer.tag());
            }
        }
        for (tree, enrolled) in &state.trees {
            enrolled.applier.set_peers_without_tree(peers.remove(tree).unwrap_or_default());
        }
    }

    /// Releases the seeds of the peers that are gone, and of those that get pages again, for example because another
    /// site has seeded them.
    fn release_unneeded_seeds(&self, links: &[PeerStatus]) {
        for tree in self.trees.all() {
            let may_resume = |link: &PeerStatus, receiver: OriginTag| {
                link.direction == Direction::Send
                    && link.tree == tree.identity().tree.as_str()
                    && ClusterId::new(&link.id).is_ok_and(|peer| peer.tag() == receiver)
                    && !link.state.is_flowing()
            };
            tree.seeds().release_seeds(&|receiver| !links.iter().any(|link| may_resume(link, receiver)));
        }
    }

    /// Returns the writes that logs without an age limit keep for other sites.
    pub(in crate::cluster) fn held_writes(&self) -> Vec<(Tree, UnstableWrites)> {
        let mut held = Vec::new();
        for tree in self.trees.all() {
            let consumers = self.trees.consumers_of(tree.identity().tree.as_str());
            if consumers.is_some_and(|consumers| consumers.bounds.age().is_none()) {
                let kept = tree
                    .stability()
                    .unstable_writes()
                    .into_iter()
                    .filter(|writes| writes.from < tree.bounds().next);
                held.extend(kept.map(|writes| (tree.clone(), writes)));
            }
        }
        held
    }
}
