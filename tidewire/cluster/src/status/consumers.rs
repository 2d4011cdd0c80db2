//! [`UnattendedConsumerStatus`]: a consumer whose items wait without a worker.

use serde::{Deserialize, Serialize};
use tidewire_core::tree::Tree;

/// The number of such consumers that the status lists for one tree.
const LISTED: usize = 100;

/// A consumer that has pending items but no worker.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct UnattendedConsumerStatus {
    /// The consumer's name.
    pub name: String,
    /// The number of pending items, counted in at most 1,000 streams.
    pub pending_items: u64,
    /// The last worker that held a lease, if there was one.
    pub last_worker: Option<String>,
    /// The time when that worker left, in milliseconds since 1970.
    pub worker_left_ms: Option<u64>,
}

impl UnattendedConsumerStatus {
    /// Lists the consumers of a tree that wait for a worker and whose home is this site.
    pub(crate) fn of_tree(tree: &Tree) -> Vec<Self> {
        let infos = tree.consumers_without_worker(LISTED).into_iter();
        let statuses = infos.map(|info| Self {
            name: info.name,
            pending_items: info.items_without_worker,
            last_worker: info.last_worker,
            worker_left_ms: info.worker_left_ms,
        });
        statuses.collect()
    }
}
