//! Reseeds trees from a peer's snapshot on request, and reports the progress.

mod seed_files;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{PartialSeed, SeedWish, Tree};

use crate::cluster::handle::Cluster;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

/// The interval between checks of whether a requested seed has arrived.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Cluster {
    /// Requests a seed from `peer` for one tree, or for every tree that the peer sends here. Returns the trees' names.
    ///
    /// The peer sends a snapshot, which is merged with the local data by version, and then continues with its log. The
    /// request is kept across restarts until it is fulfilled.
    ///
    /// After a log was restored from an older copy, this recovers the writes that the peer has. Writes made on the copy
    /// since the restore are written again.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer or tree, `Corrupt` if one of the trees is damaged, and
    /// `Unavailable` if the request cannot be stored.
    pub async fn reseed(&self, peer: &str, tree: Option<&str>) -> Result<Vec<String>, Error> {
        self.reseed_boxed(peer, tree).await
    }

    #[inline(never)]
    fn reseed_boxed<'a>(
        &'a self,
        peer: &'a str,
        tree: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let id = ClusterId::new(peer)?;
            tree.map_or(Ok(()), |tree| self.0.check_intact(tree))?;
            if tree.is_none() {
                self.check_no_tree_is_skipped("reseed all trees")?;
            }
            let mut trees = Vec::new();
            for found in self.trees() {
                let name = &found.identity().tree;
                if self.0.links.brings(&id, name)? && tree.is_none_or(|tree| tree == name.as_str()) {
                    trees.push(found);
                }
            }
            if trees.is_empty() {
                let tree = tree.map_or_else(String::new, |tree| format!(" {tree}"));
                let said = format!("there is no tree{tree} here that {id} writes to");
                return Err(Error::new(ErrorKind::NotFound, said));
            }
            self.request_comparisons(&trees).await?;
            let mut names = Vec::new();
            for tree in trees {
                tree.wish_for_seed(SeedWish { from: Some(id.clone()) }).await?;
                tree.confirm_seed_from(&id);
                let name: &TreeName = &tree.identity().tree;
                self.0.links.restart_links(name);
                self.reconnect_after_seed(name.clone());
                tracing::info!(tree = %name, peer = %id, "requested a snapshot");
                names.push(name.to_string());
            }
            Ok(names)
        })
    }

    /// Makes the tree's shippers retry as soon as its seed has arrived. One that has failed with `LogWentBack` retries
    /// slowly, and would keep advising a reseed in the meantime.
    fn reconnect_after_seed(&self, name: TreeName) {
        let (inner, mut rounds) = (Arc::downgrade(&self.0), self.0.tasks.background_loop(CHECK_INTERVAL));
        self.0.tasks.spawn("reconnect after a seed", async move {
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                if cluster.find_tree(name.as_str()).is_none_or(|tree| tree.seed_wish().is_none()) {
                    return cluster.0.links.greet_again(&name);
                }
            }
        });
    }

    /// Returns a health problem for each tree that is receiving or awaiting a seed, and so lags behind its peers.
    pub(in crate::cluster) fn seeding(&self) -> Vec<HealthProblem> {
        let problems = self.trees().into_iter().filter_map(|tree| {
            let name = &tree.identity().tree;
            let state = match self.0.links.seed_of(name) {
                Some((peer, bytes)) => {
                    format!("tree {name}: reseeding, received {bytes} bytes of a snapshot from {peer}")
                }
                None => self.waits_for_seed(&tree, &tree.seed_wish()?),
            };
            let description = match tree.seed_memory_shortage() {
                Some(shortage) => format!("{state}; {shortage}"),
                None => state,
            };
            Some(HealthProblem::new(problem_kinds::RESEEDING, ProblemSubject::of_tree(name), description))
        });
        problems.collect()
    }

    /// Explains why a tree still waits for a seed: the requested peer, the peers that cannot provide one, and the
    /// writes that the providers lack themselves.
    fn waits_for_seed(&self, tree: &Tree, wish: &SeedWish) -> String {
        let name = &tree.identity().tree;
        let from = wish.from.as_ref().map_or_else(|| "a peer".to_owned(), ToString::to_string);
        let mut said = format!("tree {name}: reseeding, waiting for {from} to send a snapshot");
        if let Some(PartialSeed { sender, point }) = tree.partial_seed() {
            said += &format!("; {} bytes from {sender} are stored, and its transfer can resume", point.bytes);
        }
        let (unfit, others) = self.0.links.unfit_givers(name);
        if unfit.is_empty() {
            said += "; if none arrives, check the links in `tidewire peers list`, or ask another peer with \
                     `tidewire peers reseed PEER`; a peer that is catching up after a restore sends none, and \
                     `tidewire status` there says how to continue";
        } else {
            said += &format!("; {}", unfit.join("; "));
        }
        let has_no_giver = !unfit.is_empty() && others == 0;
        if has_no_giver && self.catching_up().is_some() {
            said += "; no remaining peer can send one, and widening a peer's interest does not help, because this \
                     site cannot send it the added keys before it has caught up";
        } else if has_no_giver {
            let held = tree.interest();
            said += &format!(
                "; no remaining peer can send one: add a peer that holds {held}, widen the interest of one of \
                 these peers, or narrow this tree's interest"
            );
        }
        if others == 0 && self.catching_up().is_some() {
            said += "; if this tree's `interest` was widened after the backup, set it to its earlier value and reload \
                     the configuration to continue without the added keys";
        }
        let now = self.0.clock.wall_millis();
        for lack in tree.seed_lacks() {
            let seconds = now.saturating_sub(lack.since_ms) / 1_000;
            said += &format!("; for {seconds} s: {}", tree.explain_lack(&lack));
        }
        said
    }
}
