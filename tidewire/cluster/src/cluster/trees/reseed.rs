//! Reseeds trees from a peer's snapshot on request, and reports the progress.

mod seed_files;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{PartialSeed, SeedWish, Tree};

use super::verification::Repairs;
use crate::cluster::handle::Cluster;
use crate::status::causes::trees as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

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
        self.repairs().reseed_boxed(peer, tree).await
    }
}

impl<'a> Repairs<'a> {
    #[inline(never)]
    fn reseed_boxed(self, peer: &'a str, tree: Option<&'a str>) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let id = ClusterId::new(peer)?;
            tree.map_or(Ok(()), |tree| self.cluster.0.trees.check_intact(tree))?;
            if tree.is_none() {
                self.cluster.0.trees.check_no_tree_is_skipped("reseed all trees")?;
            }
            let mut trees = Vec::new();
            for found in self.cluster.trees() {
                let name = &found.identity().tree;
                if self.links.brings(&id, name)? && tree.is_none_or(|tree| tree == name.as_str()) {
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
                tree.seeds().confirm_seed_from(&id);
                let name: &TreeName = &tree.identity().tree;
                self.links.restart_links(name);
                self.reconnect_after_seed(name.clone());
                tracing::info!(tree = %name, peer = %id, "requested a snapshot");
                names.push(name.to_string());
            }
            Ok(names)
        })
    }

    /// Makes the tree's shippers retry as soon as its seed has arrived. One that has failed with `LogWentBack` retries
    /// slowly, and would keep advising a reseed in the meantime.
    fn reconnect_after_seed(self, name: TreeName) {
        let (inner, mut rounds) =
            (Arc::downgrade(&self.cluster.0), self.cluster.0.context.tasks.background_loop(CHECK_INTERVAL));
        self.cluster.0.context.tasks.spawn("reconnect after a seed", async move {
            while let Some(cluster) = rounds.next_round_with(&inner).await.map(Cluster) {
                if cluster.find_tree(name.as_str()).is_none_or(|tree| tree.seed_wish().is_none()) {
                    return cluster.0.links.greet_again(&name);
                }
            }
        });
    }

    /// Returns a health problem for each tree that is receiving or awaiting a seed, and so lags behind its peers.
    pub(in crate::cluster) fn seeding(self) -> Vec<HealthProblem> {
        let problems = self.cluster.trees().into_iter().filter_map(|tree| {
            let name = &tree.identity().tree;
            let shortage =
                tree.seeds().seed_memory_shortage().map_or_else(String::new, |text| format!("; {text}"));
            let Some((peer, bytes)) = self.links.seed_of(name) else {
                let wish = tree.seed_wish()?;
                return Some(self.waits_for_seed(&tree, &wish, shortage));
            };
            let facts: Facts<'_> = &[("peer", &peer), ("bytes", &bytes), ("details", &shortage)];
            Some(causes::SEED_ARRIVING.problem(ProblemSubject::of_tree(name), facts))
        });
        problems.collect()
    }

    /// Explains why a tree still waits for a seed: the requested peer, the peers that cannot provide one, and the
    /// writes that the providers lack themselves.
    fn waits_for_seed(self, tree: &Tree, wish: &SeedWish, mut details: String) -> HealthProblem {
        let name = &tree.identity().tree;
        let peer = wish.from.as_ref().map_or_else(|| "a peer".to_owned(), ToString::to_string);
        if let Some(PartialSeed { sender, point }) = tree.seeds().partial_seed() {
            details +=
                &format!("; {} bytes from {sender} are stored, and its transfer can resume", point.bytes);
        }
        let (unfit, others) = self.links.unfit_givers(name);
        details.extend(unfit.iter().flat_map(|reason| ["; ", reason]));
        let now = self.cluster.0.context.clock.wall_millis();
        for lack in tree.seed_lacks() {
            let seconds = now.saturating_sub(lack.since_ms) / 1_000;
            details += &format!("; for {seconds} s: {}", tree.seeds().explain_lack(&lack));
        }
        let cause = match others {
            0 if self.cluster.0.recovery_status.catching_up().is_some() => {
                &causes::SEED_UNAVAILABLE_AFTER_RESTORE
            }
            0 if !unfit.is_empty() => &causes::SEED_UNAVAILABLE,
            _ => &causes::SEED_AWAITED,
        };
        let facts: Facts<'_> = &[("peer", &peer), ("details", &details), ("interest", &tree.interest())];
        cause.problem(ProblemSubject::of_tree(name), facts)
    }
}
