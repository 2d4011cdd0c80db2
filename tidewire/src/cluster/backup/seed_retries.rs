//! [`SeedRetries`]: spaces out the seeds of a restored tree whose later writes are only on peers that cannot seed it.
//!
//! Any other peer then answers the request. That helps if it has got the writes through a relay, so the request is
//! repeated. Usually it does not help, and each attempt copies the whole tree and makes its readers start over.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::id::TreeName;
use tokio::time::Instant;

const FIRST_DELAY: Duration = Duration::from_secs(15);
const LONGEST_DELAY: Duration = Duration::from_mins(10);

/// For each tree, the time of its last attempt and the delay until the next one.
#[derive(Default)]
pub(super) struct SeedRetries(BTreeMap<TreeName, (Instant, Duration)>);

impl SeedRetries {
    /// Returns whether an attempt is due, and counts it if so.
    pub(super) fn try_attempt(&mut self, tree: &TreeName) -> bool {
        let delay = match self.0.get(tree) {
            Some((last, delay)) if last.elapsed() < *delay => return false,
            Some((_, delay)) => LONGEST_DELAY.min(*delay * 2),
            None => FIRST_DELAY,
        };
        self.0.insert(tree.clone(), (Instant::now(), delay));
        true
    }
}
