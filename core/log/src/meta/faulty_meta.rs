//! [`FaultyMeta`], which adds fault injection to any metadata store.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::contract::{MetaChange, MetaStore};
use crate::error::{MetaError, MetaErrorKind};

/// A store that forwards calls to another store and injects the configured faults. Clones share the store and the
/// faults.
#[derive(Clone)]
pub struct FaultyMeta {
    inner: Arc<dyn MetaStore>,
    plan: Arc<Mutex<MetaPlan>>,
    hung: Arc<watch::Sender<bool>>,
}

#[derive(Default)]
struct MetaPlan {
    next: u64,
    commits: u64,
    /// The number of transactions that succeed before all later ones fail.
    left: Option<u64>,
    all: bool,
}

impl FaultyMeta {
    /// Wraps `inner`, with no faults configured.
    pub fn new(inner: Arc<dyn MetaStore>) -> Self {
        Self { inner, plan: Arc::default(), hung: Arc::new(watch::Sender::new(false)) }
    }

    /// Makes the next `calls` calls fail without any effect.
    pub fn fail_next(&self, calls: u64) {
        self.plan.lock().next = calls;
    }

    /// Makes the next `commits` transactions fail without any effect. Reads still succeed.
    pub fn fail_next_commits(&self, commits: u64) {
        self.plan.lock().commits = commits;
    }

    /// Lets `commits` more transactions succeed, and makes all later ones fail without any effect. Reads still succeed.
    pub fn fail_commits_after(&self, commits: u64) {
        self.plan.lock().left = Some(commits);
    }

    /// Makes all calls fail without any effect.
    pub fn fail_all(&self) {
        self.plan.lock().all = true;
    }

    /// Makes all calls wait before they take effect, until [`heal`](Self::heal) is called.
    pub fn hang(&self) {
        self.hung.send_replace(true);
    }

    /// Clears all faults and resumes waiting calls.
    pub fn heal(&self) {
        *self.plan.lock() = MetaPlan::default();
        self.hung.send_replace(false);
    }

    async fn admit(&self, commits: bool) -> Result<(), MetaError> {
        // The sender lives as long as this store, so the wait ends with healing only.
        let _ = self.hung.subscribe().wait_for(|hung| !hung).await;
        let mut plan = self.plan.lock();
        let counted = if plan.next > 0 {
            plan.next -= 1;
            true
        } else if commits && plan.commits > 0 {
            plan.commits -= 1;
            true
        } else {
            false
        };
        let is_over = commits && plan.left == Some(0);
        if commits {
            plan.left = plan.left.map(|left| left.saturating_sub(1));
        }
        if counted || is_over || plan.all {
            return Err(MetaError::new(
                MetaErrorKind::Io,
                "the metadata store failed because of an injected fault",
            ));
        }
        Ok(())
    }
}

#[async_trait]
impl MetaStore for FaultyMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.admit(false).await?;
        self.inner.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.admit(false).await?;
        self.inner.list(prefix).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.admit(true).await?;
        self.inner.commit(changes).await
    }
}
