//! Finds the writes of sealed sites that a peer has and this site lacks. No relay brings them, because the seal refuses them.

use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::Tree;

use super::driver::Retirements;
use super::obstacle::writes;
use super::survey::writes_of;
use crate::status::causes::retirements as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

/// The writes of one sealed origin that a tree lacks.
pub(in crate::cluster) struct SealedGap {
    pub(in crate::cluster) tree: TreeName,
    pub(in crate::cluster) origin: ClusterId,
    /// The peer that has the most of them.
    peer: ClusterId,
    missing: u64,
}

impl SealedGap {
    pub(in crate::cluster) fn problem(&self, waited: Duration) -> HealthProblem {
        let Self { tree, origin, peer, missing } = self;
        let subject = ProblemSubject::of_tree(tree).origin(origin);
        let facts: Facts<'_> = &[("peer", &peer), ("writes", &writes(*missing))];
        causes::SEALED_WRITES_MISSING.problem(subject, facts).lasting(waited)
    }
}

impl Retirements {
    /// Returns the gaps of all trees. Retired sites are left out, because a retirement reports its own gaps and knows
    /// which of them were accepted.
    pub(in crate::cluster) fn sealed_gaps(&self) -> Vec<SealedGap> {
        let sealed: Vec<ClusterId> = self.links.state.lock().roll.sealed().cloned().collect();
        let mut gaps = Vec::new();
        for origin in sealed.iter().filter(|site| self.recovery_status.succession(site).is_none()) {
            gaps.extend(self.trees.all().iter().filter_map(|tree| self.sealed_gap(tree, origin)));
        }
        gaps
    }

    fn sealed_gap(&self, tree: &Tree, origin: &ClusterId) -> Option<SealedGap> {
        let (name, links) = (&tree.identity().tree, &self.links);
        let server = links.server()?;
        let (peer, most) =
            server.peer_holdings(name, origin.tag()).into_iter().max_by_key(|(_, count)| *count)?;
        let missing = most.saturating_sub(writes_of(tree, origin).0);
        if missing == 0 || links.seed_of(name).is_some() {
            return None;
        }
        // The settings may keep these writes away even without the seal.
        let is_expected =
            links.brings(origin, name).unwrap_or_else(|_| server.expects_writes(name, origin.tag()));
        is_expected.then(|| SealedGap { tree: name.clone(), origin: origin.clone(), peer, missing })
    }
}
