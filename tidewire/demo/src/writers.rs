//! [`Writers`]: the clients of one site, which issue its share of the workload at a steady pace.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::local::Probes;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep, sleep_until};

use super::workload::{PACE, Write};

/// Concurrent writers for each site, so that one slow write does not delay the others.
const WRITERS: usize = 16;
/// The pause before a failed write is retried.
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// The writers of one site. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct Writers {
    /// Empty while the site is down.
    tree: Arc<Mutex<Option<Tree>>>,
    accepted: Arc<AtomicU64>,
}

impl Writers {
    /// Sets the tree to write to. Without one, the writers wait.
    pub(super) fn set_tree(&self, tree: Option<Tree>) {
        *self.tree.lock() = tree;
    }

    /// How many writes the site has accepted.
    pub(super) fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Issues the writes in the background, and retries each one until it is accepted or the tasks stop.
    pub(super) fn start(&self, tasks: &Tasks, probes: &Probes, work: Vec<Write>) {
        let start = Instant::now();
        let mut shares: Vec<Vec<(Instant, Write)>> = (0..WRITERS).map(|_| Vec::new()).collect();
        for (at, write) in (0_u32..).zip(work) {
            shares[at as usize % WRITERS].push((start + PACE * at, write));
        }
        for share in shares {
            let (writers, probes, stop) = (self.clone(), probes.clone(), tasks.stop_token());
            tasks.spawn("write", async move {
                for (due, write) in share {
                    sleep_until(due).await;
                    while !writers.issue(&probes, &write).await {
                        if stop.is_cancelled() {
                            return;
                        }
                        sleep(RETRY_AFTER).await;
                    }
                    writers.accepted.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
    }

    /// Issues one write. Returns false if the site is down or did not accept it.
    async fn issue(&self, probes: &Probes, write: &Write) -> bool {
        let Some(tree) = self.tree.lock().clone() else { return false };
        let result = match write {
            Write::Set(key, value) => tree.put(key.clone(), value.clone()).await.map(|_| ()),
            Write::Delete(key) => tree.delete(key.clone()).await.map(|_| ()),
            Write::Probe(key, value) => probes.write(&tree, key, value.clone()).await,
        };
        result.is_ok()
    }
}
