//! [`Patience`], which makes every error of a store temporary once a node has worked with its settings.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;

use super::contract::{Latency, NamedStore, Store, Swapped, Tag};
use super::error::{StoreError, StoreErrorKind};

/// Decides whether a rejected request shows a mistake in the settings, or a problem that may pass.
///
/// A node that is starting should exit on wrong credentials. For one that has been working, the same answer comes from
/// a changed policy, an expired token or a proxy, and exiting would end all nodes at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patience(Arc<AtomicBool>);

impl Patience {
    /// Returns the same store, whose errors become temporary after [`begin`](Self::begin).
    pub(crate) fn wrap(&self, named: &NamedStore) -> NamedStore {
        let store = Arc::new(PatientStore { inner: named.store.clone(), patience: self.clone() });
        NamedStore { name: named.name.clone(), store }
    }

    /// Records that the node has found its site.
    pub(crate) fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn soften<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.map_err(|error| match error.kind() {
            StoreErrorKind::Denied | StoreErrorKind::Invalid if self.0.load(Ordering::Relaxed) => {
                StoreError::new(StoreErrorKind::Unavailable, error.to_string())
            }
            _ => error,
        })
    }
}

struct PatientStore {
    inner: Arc<dyn Store>,
    patience: Patience,
}

#[async_trait]
impl Store for PatientStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.patience.soften(self.inner.put(name, bytes).await)
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        self.patience.soften(self.inner.put_then_peek(name, bytes, other).await)
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.patience.soften(self.inner.swap(name, seen, bytes).await)
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.patience.soften(self.inner.get(name).await)
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.patience.soften(self.inner.get_many(names).await)
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.patience.soften(self.inner.delete(name).await)
    }

    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        self.patience.soften(self.inner.delete_many(names).await)
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        self.patience.soften(self.inner.list(prefix, after).await)
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        // This error never ends a node, and the caller needs its kind.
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
