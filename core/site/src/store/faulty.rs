//! [`FaultyStore`], one node's unreliable view of a shared store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::sync::oneshot;

use super::contract::{Latency, Store, Swapped, Tag};
use super::error::StoreError;
use super::faults::{Fault, RequestPlan, StoreFaults};
use super::request::RequestKind;

/// Wraps a store and injects faults into its requests. It behaves correctly until [`faults`](Self::faults) is used.
///
/// Give each node its own `FaultyStore` around one shared store. As on a real network, a request that has been sent
/// reaches the store even if its caller, or the `FaultyStore` itself, is dropped in the meantime.
#[derive(Clone)]
pub struct FaultyStore {
    inner: Arc<dyn Store>,
    faults: StoreFaults,
    in_flight: Tasks,
}

impl std::fmt::Debug for FaultyStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("FaultyStore").field(&self.inner.location()).finish()
    }
}

impl FaultyStore {
    /// Wraps `inner`. All random decisions follow from `seed`.
    pub fn new(inner: Arc<dyn Store>, seed: u64) -> Self {
        Self { inner, faults: StoreFaults::new(seed), in_flight: Tasks::new(Threads::Inline) }
    }

    /// Returns the handle that controls the faults.
    pub fn faults(&self) -> StoreFaults {
        self.faults.clone()
    }

    async fn send<T: Send + 'static>(
        &self,
        kind: RequestKind,
        name: &str,
        request: impl FnOnce(Arc<dyn Store>, String) -> BoxFuture<'static, Result<T, StoreError>> + Send,
    ) -> Result<T, StoreError> {
        let RequestPlan { outbound, inbound, fault, hold, error } = self.faults.plan(kind, name);
        let request = request(self.inner.clone(), name.to_owned());
        let extra = match fault {
            None if hold.is_none() && (outbound + inbound).is_zero() => return request.await,
            Some(Fault::Hang) => return std::future::pending().await,
            Some(Fault::Before) => {
                pause(outbound + inbound).await;
                return Err(error);
            }
            Some(Fault::Late(extra) | Fault::Slow(extra)) => extra,
            Some(Fault::After) | None => Duration::ZERO,
        };
        let (sender, response) = oneshot::channel();
        // The task keeps its own set alive, because dropping the set would abort it.
        let keep_alive = self.in_flight.clone();
        self.in_flight.spawn("store request", async move {
            if let Some(hold) = hold {
                let _released = hold.await;
            }
            pause(outbound + extra).await;
            let _caller_gone = sender.send(request.await);
            drop(keep_alive);
        });
        if matches!(fault, Some(Fault::Late(_))) {
            pause(outbound + inbound).await;
            return Err(error);
        }
        let response = response.await;
        pause(inbound).await;
        response.ok().filter(|_| fault != Some(Fault::After)).unwrap_or(Err(error))
    }
}

async fn pause(duration: Duration) {
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

#[async_trait]
impl Store for FaultyStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.send(RequestKind::Put, name, |store, name| {
            Box::pin(async move { store.put(&name, bytes).await })
        })
        .await
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        self.put(name, bytes).await?;
        if self.faults.peeks() { Ok(self.get(other).await?.map(|(bytes, _)| bytes)) } else { Ok(None) }
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        let ignores_conditions = self.faults.ignores_conditions();
        self.send(RequestKind::Swap, name, |store, name| {
            Box::pin(async move {
                let seen =
                    if ignores_conditions { store.get(&name).await?.map(|(_, tag)| tag) } else { seen };
                store.swap(&name, seen, bytes).await
            })
        })
        .await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.send(RequestKind::Get, name, |store, name| Box::pin(async move { store.get(&name).await })).await
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        // A fault that is planned for any of the names affects the whole request.
        let (joined, names) = (names.join(" "), names.to_vec());
        self.send(RequestKind::Get, &joined, |store, _| Box::pin(async move { store.get_many(&names).await }))
            .await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.faults.note_deleted(name);
        self.send(RequestKind::Delete, name, |store, name| Box::pin(async move { store.delete(&name).await }))
            .await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        let start = after.to_owned();
        let actual = self.send(RequestKind::List, prefix, |store, prefix| {
            Box::pin(async move { store.list(&prefix, &start).await })
        });
        Ok(self.faults.distort(actual.await?, prefix, after))
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        self.inner.replicates_asynchronously().await
    }

    async fn synchronous_standbys(&self) -> Result<Option<String>, StoreError> {
        self.inner.synchronous_standbys().await
    }

    fn location(&self) -> String {
        self.inner.location()
    }

    fn latency(&self) -> Latency {
        self.inner.latency()
    }
}
