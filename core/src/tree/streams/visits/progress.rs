//! Turns replicated checkpoints into stored renewals, for consumers whose visits cannot reach the stream's home.
//!
//! Unlike a checkpoint, a renewal outlasts its consumer. It also shows the consumer's site that the progress has arrived.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::error::Error;
use crate::logging::redacted;
use crate::tree::handle::Tree;
use crate::tree::streams::Stream;
use crate::tree::streams::records::StreamState;

/// The shortest time between two rounds, so that a busy consumer causes little work.
const PAUSE: Duration = Duration::from_secs(1);

/// The streams whose checkpoints have arrived from other sites since the last round.
#[derive(Debug, Default)]
pub(in crate::tree::streams) struct RemoteProgress {
    paths: Mutex<BTreeSet<String>>,
    arrived: Arc<Notify>,
}

impl RemoteProgress {
    pub(in crate::tree::streams) fn note(&self, path: &str) {
        let mut paths = self.paths.lock();
        if !paths.contains(path) {
            paths.insert(path.to_owned());
            self.arrived.notify_one();
        }
    }
}

/// Starts the task that stores the renewals. The check for expired streams covers failures, restarts and seeds.
pub(in crate::tree::streams) fn start_renewals(tree: &Tree) {
    let (weak, arrived) = (Arc::downgrade(&tree.0), tree.0.streams.remote_progress.arrived.clone());
    tree.0.tasks.spawn_until_stopped(format!("renewal of streams of {}", tree.0.identity.tree), async move {
        loop {
            arrived.notified().await;
            let Some(tree) = weak.upgrade().map(Tree) else { return };
            let paths = std::mem::take(&mut *tree.0.streams.remote_progress.paths.lock());
            for path in paths {
                tree.stream(path).renew_from_checkpoints().await;
                tokio::task::yield_now().await;
            }
            drop(tree);
            tokio::time::sleep(PAUSE).await;
        }
    });
}

impl Stream {
    /// On the home, renews the stream as of its newest checkpoint. After a failure, the checkpoint still keeps the stream.
    pub(in crate::tree::streams) async fn renew_from_checkpoints(&self) {
        if let Err(error) = self.store_consumed_time().boxed().await {
            tracing::debug!(
                error = redacted(error),
                "could not renew a stream for its consumers; will retry"
            );
        }
    }

    async fn store_consumed_time(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last() else { return Ok(()) };
        let Some(ttl_seconds) = now.options.ttl_seconds else { return Ok(()) };
        // On a restored home, this write would roll back the items that have not come back yet.
        if self.check_home(now).is_err() || self.needs_new_epoch(now) || self.is_over(now)? {
            return Ok(());
        }
        let consumed_ms = self.last_consumed_ms()?.min(self.tree.0.clock.shown_millis());
        if consumed_ms >= self.stored_state(now)?.touched_ms.saturating_add(ttl_seconds.saturating_mul(100)) {
            let renew = move |state: &mut StreamState| {
                state.touched_ms = state.touched_ms.max(consumed_ms);
                true
            };
            self.change(Some(now.epoch), renew).await?;
        }
        Ok(())
    }
}
