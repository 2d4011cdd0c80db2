//! Reseeds trees from a peer's snapshot on request, and reports the progress.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{PartialSeed, SeedWish, Tree};

use super::verification::Repairs;
use crate::status::causes::trees as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

/// The interval between checks of whether a requested seed has arrived.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Repairs {
    #[inline(never)]
    pub(in crate::cluster) fn reseed<'a>(
        self: &'a Arc<Self>,
        peer: &'a str,
        tree: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let id = ClusterId::new(peer)?;
            tree.map_or(Ok(()), |tree| self.trees.check_intact(tree))?;
            if tree.is_none() {
                self.trees.check_no_tree_is_skipped("reseed all trees")?;
            }
            if let Some(found) = tree.and_then(|tree| self.trees.find(tree))
                && self.links.needs_fetch(&found, &id)
            {
                let name = found.identity().tree.to_string();
                return self.fetch_from_edge_site(found, id).await.map(|()| vec![name]);
            }
            let mut trees = Vec::new();
            for found in self.trees.all() {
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
                tree.seeds().require_whole_seed();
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
    fn reconnect_after_seed(self: &Arc<Self>, name: TreeName) {
        let (weak, mut rounds) = (Arc::downgrade(self), self.context.tasks.background_loop(CHECK_INTERVAL));
        self.context.tasks.spawn("reconnect after a seed", async move {
            while let Some(repairs) = rounds.next_round_with(&weak).await {
                if repairs.trees.find(name.as_str()).is_none_or(|tree| tree.seed_wish().is_none()) {
                    return repairs.links.greet_again(&name);
                }
            }
        });
    }

    /// Returns a health problem for each tree that is receiving or awaiting a seed, and so lags behind its peers.
    pub(in crate::cluster) fn seeding(&self) -> Vec<HealthProblem> {
        let problems = self.trees.all().into_iter().filter_map(|tree| {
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
    fn waits_for_seed(&self, tree: &Tree, wish: &SeedWish, mut details: String) -> HealthProblem {
        let name = &tree.identity().tree;
        let peer = wish.from.as_ref().map_or_else(|| "a peer".to_owned(), ToString::to_string);
        if let Some(PartialSeed { sender, point }) = tree.seeds().partial_seed() {
            details +=
                &format!("; {} bytes from {sender} are stored, and its transfer can resume", point.bytes);
        }
        let (unfit, others) = self.links.unfit_givers(name);
        details.extend(unfit.iter().flat_map(|reason| ["; ", reason]));
        let now = self.context.clock.wall_millis();
        for lack in tree.seed_lacks() {
            let seconds = now.saturating_sub(lack.since_ms) / 1_000;
            details += &format!("; for {seconds} s: {}", tree.seeds().explain_lack(&lack));
        }
        let cause = match others {
            0 if self.recovery_status.catching_up().is_some() => &causes::SEED_UNAVAILABLE_AFTER_RESTORE,
            0 if !unfit.is_empty() => &causes::SEED_UNAVAILABLE,
            _ => &causes::SEED_AWAITED,
        };
        let facts: Facts<'_> = &[("peer", &peer), ("details", &details), ("interest", &tree.interest())];
        cause.problem(ProblemSubject::of_tree(name), facts)
    }
}
