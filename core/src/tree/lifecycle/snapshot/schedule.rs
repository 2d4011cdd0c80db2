//! Writes a snapshot when the log has grown enough since the last one.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::Error;
use crate::id::Lsn;
use crate::latest::Follower;
use crate::tree::Tree;
use crate::tree::handle::TreeInner;

/// The largest factor by which the pause between attempts grows after failures.
const MOST_PATIENCE: u32 = 64;

impl Tree {
    /// Returns a follower that is notified after each automatic snapshot.
    pub(crate) fn scheduled_snapshots(&self) -> Follower<()> {
        self.0.snapshots.scheduled.follow()
    }

    /// Returns for how long, and why, a snapshot that is due has been failing.
    #[doc(hidden)]
    pub fn snapshot_failure(&self) -> Option<(Duration, Error)> {
        self.0.snapshots.failing.lock().as_ref().map(|(since, error)| (since.elapsed(), error.clone()))
    }

    /// Returns whether the log written since the last snapshot is larger than both the limit and that snapshot. A
    /// replay then costs more than a new snapshot.
    fn snapshot_is_due(&self) -> bool {
        let last = self.last_snapshot();
        let since = last.map_or(Lsn::ZERO, |last| last.covered);
        let bound = self.0.limits.snapshot_log_bytes.max(last.map_or(0, |last| last.bytes));
        self.0.storage.bytes_after(since) > bound
    }
}

/// Writes snapshots as they become due, until the future or the tree is dropped. It checks only after writes have been
/// applied or an attempt has failed, so an idle tree costs nothing.
pub(in crate::tree) async fn keep_snapshots(
    tree: Weak<TreeInner>,
    mut moved: Follower<(Lsn, u64)>,
    pause: Duration,
) {
    let mut patience = 1;
    loop {
        moved.get();
        let Some(tree) = tree.upgrade().map(Tree) else { return };
        if tree.snapshot_is_due() {
            patience = match tree.snapshot().await {
                Ok(_) => {
                    tree.0.snapshots.scheduled.set(());
                    1
                }
                Err(error) => {
                    tracing::warn!(tree = %tree.0.identity.tree, %error, "snapshot failed and will be retried");
                    let mut failing = tree.0.snapshots.failing.lock();
                    let since = failing.take().map_or_else(Instant::now, |(since, _)| since);
                    *failing = Some((since, error));
                    MOST_PATIENCE.min(patience * 2)
                }
            };
        } else {
            *tree.0.snapshots.failing.lock() = None;
            patience = 1;
        }
        drop(tree);
        if patience == 1 {
            moved.changed().await;
        }
        tokio::time::sleep(pause * patience).await;
    }
}
