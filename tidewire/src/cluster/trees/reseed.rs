//! Reseeds trees from a peer's snapshot on request, and reports the progress.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{SeedWish, Tree};

use crate::cluster::handle::Cluster;

impl Cluster {
    /// Has a tree, or every tree that the peer exchanges, seeded from a peer: the peer sends a snapshot of it, which is
    /// joined with what is here by version, and then goes on with its log. Kept over restarts until it is done. Answers
    /// the trees.
    ///
    /// After a log was restored from an older copy, this brings back the writes that its peers have. Writes made on the
    /// copy since are written anew.
    ///
    /// # Errors
    /// `NotFound` for a peer or a tree that is not there; `Unavailable` when the order cannot be stored.
    pub async fn reseed(&self, peer: &str, tree: Option<&str>) -> Result<Vec<String>, Error> {
        let id = ClusterId::new(peer)?;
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
        let mut names = Vec::new();
        for tree in trees {
            tree.wish_for_seed(SeedWish { from: Some(id.clone()) }).await?;
            let name: &TreeName = &tree.identity().tree;
            self.0.links.restart_links(name);
            tracing::info!(tree = %name, peer = %id, "a snapshot is asked for");
            names.push(name.to_string());
        }
        Ok(names)
    }

    /// One reason for each tree that is being seeded, or is to be: what it shows is not yet what its peers have.
    pub(in crate::cluster) fn seeding(&self) -> Vec<String> {
        let reasons = self.trees().into_iter().filter_map(|tree| {
            let name = &tree.identity().tree;
            if let Some((peer, bytes)) = self.0.links.seed_of(name) {
                return Some(format!(
                    "tree {name}: reseeding, {bytes} bytes of a snapshot of {peer} have come"
                ));
            }
            tree.seed_wish().map(|wish| self.waits_for_seed(&tree, &wish))
        });
        self.catching_up().into_iter().chain(reasons).collect()
    }

    /// Why a tree still waits for a seed: the peer that is to give it, the peers that cannot, and the writes that
    /// givers lack themselves.
    fn waits_for_seed(&self, tree: &Tree, wish: &SeedWish) -> String {
        let name = &tree.identity().tree;
        let from = wish.from.as_ref().map_or_else(|| "a peer".to_owned(), ToString::to_string);
        let mut said = format!("tree {name}: reseeding, waits for {from} to send a snapshot");
        let (unfit, others) = self.0.links.unfit_givers(name);
        if !unfit.is_empty() {
            said += &format!("; {}", unfit.join("; "));
        }
        if !unfit.is_empty() && others == 0 {
            let held = tree.interest();
            said += &format!(
                "; no peer is left that could: add one that holds {held}, or let one of these hold them, or hold fewer keys here \
                 (interest of the tree)"
            );
        }
        let now = self.0.clock.wall_millis();
        for lack in tree.seed_lacks() {
            let seconds = now.saturating_sub(lack.since_ms) / 1_000;
            said += &format!("; for {seconds} s: {lack}");
        }
        said
    }
}
