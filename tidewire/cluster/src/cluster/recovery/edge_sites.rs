//! The parts of a hub's recovery that concern its edge sites, any of which may be switched off for days.
//!
//! - The tree of an edge site waits for that site, and holds up nothing else.
//! - A shared tree waits briefly for its readers. They cannot send it back unasked, so if one has later writes, an operator
//!   fetches them or gives them up. A reader that returns with such writes afterwards replaces its copy.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::Tree;

use super::Recovery;
use super::catch_up::STARTED;
use crate::cluster::peers::links::Links;
use crate::config::members::Members;
use crate::config::{Dial, Peer, TreeConfig};
use crate::status::HealthProblem;

/// How long a restored hub gives its edge sites to call.
pub(super) const CALLING_TIME: Duration = Duration::from_secs(30);
/// The pause between two attempts to ask absent edge sites about their trees.
const ASKING_PAUSE: Duration = Duration::from_secs(2);

/// Returns whether a tree belongs to an edge site among `peers`.
pub(super) fn is_edge_tree<'p>(mut peers: impl Iterator<Item = &'p Peer>, tree: &str) -> bool {
    TreeName::new(tree).is_ok_and(|tree| peers.any(|peer| peer.dial == Dial::In && peer.brings(&tree)))
}

impl Links {
    pub(super) fn is_edge_tree(&self, tree: &str) -> bool {
        let roll = &self.state.lock().roll;
        TreeName::new(tree)
            .is_ok_and(|name| is_edge_tree(roll.active_in(&name).map(|(_, peer, _)| peer), tree))
    }
}

impl Recovery {
    /// Ends the restore for the site, and for all trees but those of edge sites that are still `waiting`.
    pub(super) async fn narrow_to_edge_trees(&self, waiting: BTreeSet<String>) -> Result<(), Error> {
        let _closed = self.trees.opening.lock().await;
        let mut lost = self.recovery_status.lost.lock().clone();
        if lost.edge_trees == waiting || !lost.narrow_to(&waiting) {
            return Ok(());
        }
        self.context.meta.commit(vec![MetaChange::put(keys::RESTORED.key(), lost.mark(STARTED))]).await?;
        self.recovery_status.lost.lock().narrow_to(&waiting);
        Ok(())
    }

    /// Gives up the later writes of a tree that only its readers have.
    pub(super) fn accept_lost_writes(&self, problem: &HealthProblem) -> bool {
        let Some(tree) = self.trees.tree_of(problem) else { return false };
        tree.seeds().accept_lost_writes();
        self.links.changes.set(());
        true
    }

    /// Reconnects to the readers of a tree whose later writes were given up, so that their copies are replaced at once.
    pub(super) fn replace_copies_of_readers(&self, tree: &Tree) {
        if tree.seeds().has_accepted_lost_writes() {
            self.links.greet_again(&tree.identity().tree);
        }
    }

    /// Withdraws the request that an interrupted fetch has left behind, unless a peer can answer it.
    pub(super) async fn forget_interrupted_fetch(&self, tree: &Tree) {
        if tree.seed_wish().is_some() && self.links.has_only_readers(&tree.identity().tree) {
            tree.seeds().give_up_seed().await;
        }
    }

    /// Starts the task that creates the trees of edge sites that did not answer at the start, once they do.
    pub(super) fn add_late_trees(self: &Arc<Self>) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(ASKING_PAUSE));
        self.context.tasks.spawn_until_stopped("trees of absent edge sites", async move {
            while let Some(recovery) = rounds.next_round_with(&weak).await {
                let trees = recovery.recovery_status.lost.lock().unanswered.clone();
                if trees.is_empty() {
                    return;
                }
                join_all(trees.into_iter().map(|tree| recovery.add_late_tree(tree))).await;
            }
        });
    }

    async fn add_late_tree(self: &Arc<Self>, settings: TreeConfig) {
        let name = settings.name.clone();
        let added = async {
            if !self.is_wanted(&name) {
                return Ok(());
            }
            let answers =
                self.ask_all(&settings, &self.active_peers(&Members::default()).await?, None).await?;
            if answers.log.is_none() && !answers.waits.is_empty() {
                return Ok(());
            }
            let _one = self.context.lock_settings().await?;
            if self.is_wanted(&name) {
                let is_rejoining = match answers.log {
                    Some(log) => self.begin_rejoin(&settings, log, true).await?,
                    None => false,
                };
                self.lifecycle.create(settings, is_rejoining).await?;
            }
            Ok::<_, Error>(())
        };
        if let Err(error) = added.await {
            tracing::debug!(tree = name, %error, "cannot add the tree of an edge site; retrying");
        }
        if !self.is_wanted(&name) {
            self.recovery_status.lost.lock().unanswered.retain(|tree| tree.name != name);
        }
    }

    /// Returns whether a tree is still missing, and its edge site is still a peer.
    fn is_wanted(&self, tree: &str) -> bool {
        self.trees.find(tree).is_none()
            && self.trees.deleted_at(tree).is_none()
            && self.links.is_edge_tree(tree)
    }
}
