//! Deletes expired streams in the background, so that their memory is freed even if they are never accessed again.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::catalog::StreamCatalog;
use super::handle::{Stream, StreamOptions};
use super::key_streams::start_key_streams;
use super::rules::start_rules;
use super::visits::{start_renewals, start_storing_visits};
use crate::error::Error;
use crate::logging::{log_at, redacted};
use crate::opaque::Opaque;
use crate::tasks::BackgroundLoop;
use crate::tree::handle::{Tree, TreeInner};

/// The interval between two checks.
const PAUSE: Duration = Duration::from_secs(60);

/// Starts the background tasks if the tree already had streams when it was opened.
pub(in crate::tree) fn resume_upkeep(tree: &Tree) {
    if tree.0.applied.read().has_streams() && tree.0.streams.is_first_use() {
        start_upkeep(tree);
    }
}

/// Starts the tasks that renew and expire streams, apply the retention rules and follow key streams.
pub(super) fn start_upkeep(tree: &Tree) {
    start_rules(tree);
    start_renewals(tree);
    start_storing_visits(tree);
    start_key_streams(tree);
    let expiry = watch(Arc::downgrade(&tree.0), tree.0.tasks.background_loop(PAUSE));
    tree.0.tasks.spawn_until_stopped(format!("expiry of streams of {}", tree.0.identity.tree), expiry);
}

async fn watch(tree: Weak<Opaque<TreeInner>>, mut rounds: BackgroundLoop) {
    let mut is_listed = false;
    while let Some(tree) = rounds.next_round_with(&tree).await.map(Tree) {
        tree.0.streams.missed_visits.retry_and_store(&tree).await;
        if tree.check_writable().is_err() {
            continue;
        }
        if !is_listed {
            look_around(&tree).await;
            is_listed = true;
        }
        let mut failure = None;
        let released = std::mem::take(&mut *tree.0.streams.released.lock());
        for path in released {
            if let Err(error) = tree.stream(&*path).clear().await {
                failure = Some(error);
                tree.0.streams.released.lock().insert(path);
            }
        }
        // Take the set and reinsert the streams that can still expire, so that streams created meanwhile are not lost.
        let expiring = std::mem::take(&mut *tree.0.streams.expiring.lock());
        for path in expiring {
            let stream = tree.stream(&*path);
            stream.renew_from_checkpoints().await;
            match stream.expire().await {
                Ok(false) => continue,
                Ok(true) => {}
                Err(error) => failure = Some(error),
            }
            tree.0.streams.expiring.lock().insert(path);
        }
        match failure {
            Some(error) => log_at!(
                rounds.log_level(), tree = %tree.0.identity.tree, error = redacted(error),
                "could not remove a deleted or expired stream; will retry"
            ),
            None => rounds.succeeded(),
        }
    }
}

/// Finds the streams that can expire or are half loaded, and ends deletions that a crash has interrupted.
async fn look_around(tree: &Tree) {
    for path in StreamCatalog::of(tree).paths("", None) {
        let stream = tree.stream(path);
        if let Err(error) = stream.clear().await {
            tracing::warn!(
                tree = %tree.0.identity.tree, error = redacted(&error),
                "could not remove the items of a deleted stream"
            );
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
