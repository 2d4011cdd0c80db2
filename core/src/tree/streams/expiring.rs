//! Deletes expired streams in the background, so that their memory is freed even if they are never accessed again.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::handle::{Stream, StreamOptions};
use crate::error::Error;
use crate::opaque::Opaque;
use crate::tree::handle::{Tree, TreeInner};

/// The interval between two checks.
const PAUSE: Duration = Duration::from_secs(60);

impl Tree {
    /// Starts the expiry task if the tree already had streams when it was opened.
    pub(in crate::tree) fn watch_expiry_again(&self) {
        if self.0.applied.read().has_streams() && self.0.streams.is_first_use() {
            self.watch_expiry();
        }
    }

    /// Starts the tasks that delete expired streams and apply the retention rules.
    pub(super) fn watch_expiry(&self) {
        self.keep_rules();
        self.watch_key_streams();
        let (tree, stop) = (Arc::downgrade(&self.0), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("expiry of streams of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = watch(tree) => {}
            }
        });
    }
}

async fn watch(tree: Weak<Opaque<TreeInner>>) {
    let mut is_listed = false;
    loop {
        tokio::time::sleep(PAUSE).await;
        let Some(tree) = tree.upgrade().map(Tree) else { return };
        if tree.check_writable().is_err() {
            continue;
        }
        if !is_listed {
            look_around(&tree).await;
            is_listed = true;
        }
        let released = std::mem::take(&mut *tree.0.streams.released.lock());
        for path in released {
            if let Err(error) = tree.stream(&*path).clear().await {
                tracing::warn!(
                    tree = %tree.0.identity.tree, %error,
                    "could not remove the items of a deleted stream; will retry"
                );
                tree.0.streams.released.lock().insert(path);
            }
        }
        // Take the set and reinsert the streams that can still expire, so that streams created meanwhile are not lost.
        let expiring = std::mem::take(&mut *tree.0.streams.expiring.lock());
        for path in expiring {
            let stream = tree.stream(&*path);
            match stream.expire().await {
                Ok(false) => continue,
                Ok(true) => {}
                Err(error) => {
                    tracing::warn!(
                        tree = %tree.0.identity.tree, %error,
                        "could not delete an expired stream; will retry"
                    );
                }
            }
            tree.0.streams.expiring.lock().insert(path);
        }
    }
}

/// Finds the streams that can expire or are half loaded, and ends deletions that a crash has interrupted.
async fn look_around(tree: &Tree) {
    let mut after = None;
    while let Some(path) = tree.next_path("", after.as_deref()) {
        let stream = tree.stream(&path);
        if let Err(error) = stream.clear().await {
            tracing::warn!(tree = %tree.0.identity.tree, %error, "could not remove the items of a deleted stream");
        }
        if stream
            .chain()
            .is_ok_and(|chain| chain.stretches.last().is_some_and(|now| can_expire(&now.options)))
        {
            tree.0.streams.expiring.lock().insert(stream.path.clone());
        }
        stream.find_unfinished_load();
        if let Err(error) = stream.cancel_trim_without_rule().await {
            tracing::debug!(%error, "cannot cancel the announced trim of a stream");
        }
        after = Some(path);
        tokio::task::yield_now().await;
    }
}

pub(super) fn can_expire(options: &StreamOptions) -> bool {
    options.ttl_seconds.is_some() || options.expires_at_ms.is_some()
}

impl Stream {
    /// Deletes the stream if it has expired. Returns whether it can still expire.
    async fn expire(&self) -> Result<bool, Error> {
        self.delete_expired().await?;
        Ok(self.chain()?.stretches.last().is_some_and(|now| can_expire(&now.options)))
    }
}
