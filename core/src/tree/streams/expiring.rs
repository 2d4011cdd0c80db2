//! Deletes the streams whose time is over, so that their items leave memory though nobody asks for them any more.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::handle::{Stream, StreamOptions};
use crate::error::Error;
use crate::tree::handle::{Tree, TreeInner};

/// Between two looks.
const PAUSE: Duration = Duration::from_secs(60);

impl Tree {
    /// Looks after those that were there before the tree was opened.
    pub(in crate::tree) fn watch_expiry_again(&self) {
        if self.0.applied.read().has_streams() && self.0.streams.is_first_use() {
            self.watch_expiry();
        }
    }

    /// Looks after them from now on.
    pub(super) fn watch_expiry(&self) {
        self.keep_rules();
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

async fn watch(tree: Weak<TreeInner>) {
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
                tracing::warn!(tree = %tree.0.identity.tree, %error, "a deleted stream is not cleared yet");
                tree.0.streams.released.lock().insert(path);
            }
        }
        // Whatever can still expire comes back: one that is created meanwhile is not overlooked.
        let expiring = std::mem::take(&mut *tree.0.streams.expiring.lock());
        for path in expiring {
            let stream = tree.stream(&*path);
            match stream.expire().await {
                Ok(false) => continue,
                Ok(true) => {}
                Err(error) => {
                    tracing::warn!(tree = %tree.0.identity.tree, %error, "a stream whose time is over is not deleted yet");
                }
            }
            tree.0.streams.expiring.lock().insert(path);
        }
    }
}

/// Finds the streams that can expire, and ends deletions that a crash has interrupted.
async fn look_around(tree: &Tree) {
    let mut after = None;
    while let Some(path) = tree.next_path("", after.as_deref()) {
        let stream = tree.stream(&path);
        if let Err(error) = stream.clear().await {
            tracing::warn!(tree = %tree.0.identity.tree, %error, "a deleted stream is not cleared yet");
        }
        if stream
            .chain()
            .is_ok_and(|chain| chain.stretches.last().is_some_and(|now| can_expire(&now.options)))
        {
            tree.0.streams.expiring.lock().insert(stream.path.clone());
        }
        after = Some(path);
        tokio::task::yield_now().await;
    }
}

pub(super) fn can_expire(options: &StreamOptions) -> bool {
    options.ttl_seconds.is_some() || options.expires_at_ms.is_some()
}

impl Stream {
    /// Deletes it if its time is over. Answers whether it can still expire.
    async fn expire(&self) -> Result<bool, Error> {
        self.delete_expired().await?;
        Ok(self.chain()?.stretches.last().is_some_and(|now| can_expire(&now.options)))
    }
}
