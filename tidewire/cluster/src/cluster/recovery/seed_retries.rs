//! [`SeedRetries`]: spaces out the seeds of a restored tree that are unlikely to bring its later writes back.
//!
//! If those writes are only on peers that cannot seed the tree, any other peer answers the request. That helps if it has
//! got the writes through a relay. If they are dead letters, a seed helps once an operator has replayed or dropped them.
//! So the request is repeated. Usually it does not help, and each attempt copies the whole tree and makes its readers
//! start over.

use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::small_map::SmallMap;
use tokio::time::Instant;

const FIRST_DELAY: Duration = Duration::from_secs(15);
const LONGEST_DELAY: Duration = Duration::from_mins(10);

/// The seeds that the trees of a restored site have requested.
#[derive(Default)]
pub(super) struct SeedRetries {
    /// For each tree, the time of its last retry and the delay until the next one.
    delays: SmallMap<TreeName, (Instant, Duration)>,
    /// When each peer was last asked, and how many of its own writes the tree had then.
    requests: SmallMap<(TreeName, ClusterId), (Instant, u64)>,
}

impl SeedRetries {
    /// Notes that a tree with `writes` own writes asks `peer` for a seed.
    pub(super) fn note_request(&mut self, tree: &TreeName, peer: &ClusterId, writes: u64) {
        self.requests.insert((tree.clone(), peer.clone()), (Instant::now(), writes));
    }

    /// Returns when `peer` was last asked, if the tree has recovered no write since then.
    pub(super) fn asked_in_vain(&self, tree: &TreeName, peer: &ClusterId, writes: u64) -> Option<Instant> {
        let (at, before) = self.requests.get(&(tree.clone(), peer.clone()))?;
        (*before == writes).then_some(*at)
    }

    /// Returns whether an attempt is due, and counts it if so.
    pub(super) fn try_attempt(&mut self, tree: &TreeName) -> bool {
        let delay = match self.delays.get(tree) {
            Some((last, delay)) if last.elapsed() < *delay => return false,
            Some((_, delay)) => LONGEST_DELAY.min(*delay * 2),
            None => FIRST_DELAY,
        };
        self.delays.insert(tree.clone(), (Instant::now(), delay));
        true
    }
}
