//! [`Cutoff`], which cuts a machine off from all of its stores at a chosen request.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::store::{Latency, Store, StoreError, Swapped, Tag};

/// Counts the requests of one machine. The last one gets no response, and later ones are never sent.
#[derive(Clone, Default)]
pub(super) struct Cutoff {
    /// The requests that still succeed, and whether the one after them takes effect.
    plan: Arc<Mutex<Option<(u64, bool)>>>,
    reached: CancellationToken,
}

impl Cutoff {
    /// Runs `work` until the cut, and returns its output if it finished first. Point `2n` cuts before request `n`, and
    /// point `2n + 1` after that request has taken effect.
    pub(super) async fn run<T>(&self, point: u64, work: impl Future<Output = T>) -> Option<T> {
        *self.plan.lock() = Some((point / 2, point % 2 == 1));
        let output = self.reached.run_until_cancelled(Box::pin(work)).await;
        *self.plan.lock() = None;
        output.filter(|_| !self.reached.is_cancelled())
    }

    pub(super) fn wrap(&self, inner: impl Store) -> Arc<dyn Store> {
        Arc::new(CutStore { inner: Box::new(inner), cutoff: self.clone() })
    }

    async fn send<T>(&self, request: impl Future<Output = T>) -> T {
        let takes_effect = match &mut *self.plan.lock() {
            _ if self.reached.is_cancelled() => Some(false),
            Some((0, takes_effect)) => Some(*takes_effect),
            Some((left, _)) => {
                *left -= 1;
                None
            }
            None => None,
        };
        let Some(takes_effect) = takes_effect else { return request.await };
        if takes_effect {
            request.await;
        }
        self.reached.cancel();
        std::future::pending().await
    }
}

struct CutStore {
    inner: Box<dyn Store>,
    cutoff: Cutoff,
}

#[async_trait]
impl Store for CutStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.cutoff.send(self.inner.put(name, bytes)).await
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.cutoff.send(self.inner.swap(name, seen, bytes)).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.cutoff.send(self.inner.get(name)).await
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.cutoff.send(self.inner.get_many(names)).await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.cutoff.send(self.inner.delete(name)).await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        self.cutoff.send(self.inner.list(prefix, after)).await
    }

    fn location(&self) -> String {
        self.inner.location()
    }

    fn latency(&self) -> Latency {
        self.inner.latency()
    }
}
