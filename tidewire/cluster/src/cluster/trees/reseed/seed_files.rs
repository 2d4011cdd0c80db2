//! Removes the files of interrupted seeds whose receivers will not ask for the rest.

use tidewire_core::id::{ClusterId, OriginTag};

use crate::cluster::trees::verification::Repairs;
use crate::status::{Direction, PeerStatus};

impl Repairs<'_> {
    /// Releases the seeds of the peers that are gone, and of those that get pages again, for example because another
    /// site has seeded them.
    pub(in crate::cluster) fn release_unneeded_seeds(self, links: &[PeerStatus]) {
        for tree in self.cluster.trees() {
            let may_resume = |link: &PeerStatus, receiver: OriginTag| {
                link.direction == Direction::Send
                    && link.tree == tree.identity().tree.as_str()
                    && ClusterId::new(&link.id).is_ok_and(|peer| peer.tag() == receiver)
                    && !link.state.is_flowing()
            };
            tree.seeds().release_seeds(&|receiver| !links.iter().any(|link| may_resume(link, receiver)));
        }
    }
}
