//! Finds the reasons why a tree lacks data that other sites have, so that a scan or a dump does not look complete.

use tidewire_core::tree::{Access, GateReason, LogView, Tree};

use crate::cluster::Cluster;

impl Cluster {
    /// Returns the names of those reasons, as listed in `docs/reference/http.md`. Ordinary replication lag is not among them.
    /// Every page of a scan asks, so this looks only at the one tree.
    #[doc(hidden)]
    pub fn gaps_of(&self, tree: &Tree) -> Vec<&'static str> {
        let (name, links) = (&tree.identity().tree, &self.0.links);
        let (is_restoring, first_catch_up) =
            (LogView::is_catching_up(tree), self.0.first_catch_up.first_catch_up_gap(tree));
        let site_tree = self.0.trees.get(name.as_str());
        let refusal = site_tree.as_ref().and_then(|site_tree| site_tree.refusal());
        let is_log_behind = refusal.is_some_and(|it| it.gate_reason(tree).0 == GateReason::LogBehind);
        // A dump passes a closed gate, and relies on a reason from here.
        let is_closed = !tree.admits(Access::Read) && !is_restoring && !is_log_behind;
        let first_catch_up = if is_closed { Some("catching_up") } else { first_catch_up };
        let gaps = [
            ("restoring", is_restoring && !self.0.context.is_isolated),
            ("log_went_back", !is_restoring && (is_log_behind || links.has_lost_writes(name))),
            ("log_shortened", site_tree.is_some_and(|site_tree| site_tree.is_log_shortened())),
            ("reseeding", tree.seed_wish().is_some() || links.seed_of(name).is_some()),
            ("backlog", first_catch_up.is_none() && links.has_backlog(name)),
            ("partially_seeded", tree.partially_seeded().is_some()),
            ("dead_letters", !tree.dead_letters().is_empty()),
        ];
        gaps.into_iter().filter_map(|(name, applies)| applies.then_some(name)).chain(first_catch_up).collect()
    }
}
