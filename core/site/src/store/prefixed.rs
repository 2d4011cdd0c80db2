//! [`PrefixedStore`], a view of one folder of a store.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::contract::{Latency, Store, Swapped, Tag};
use super::error::StoreError;

/// A store whose objects are kept in one folder of another store.
#[derive(Clone)]
pub struct PrefixedStore {
    inner: Arc<dyn Store>,
    /// Empty, or ends with `/`.
    prefix: String,
}

impl std::fmt::Debug for PrefixedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PrefixedStore").field(&self.location()).finish()
    }
}

impl PrefixedStore {
    /// Creates a view of `folder`, such as `eu` or `backups/eu`. Slashes around the folder's name are ignored.
    pub fn new(inner: Arc<dyn Store>, folder: &str) -> Self {
        let folder = folder.trim_matches('/');
        Self { inner, prefix: if folder.is_empty() { String::new() } else { format!("{folder}/") } }
    }

    fn full_name(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

#[async_trait]
impl Store for PrefixedStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.inner.put(&self.full_name(name), bytes).await
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        self.inner.put_then_peek(&self.full_name(name), bytes, &self.full_name(other)).await
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.inner.swap(&self.full_name(name), seen, bytes).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.inner.get(&self.full_name(name)).await
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.inner.get_many(&names.iter().map(|name| self.full_name(name)).collect::<Vec<_>>()).await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.inner.delete(&self.full_name(name)).await
    }

    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        self.inner.delete_many(&names.iter().map(|name| self.full_name(name)).collect::<Vec<_>>()).await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        let after = if after.is_empty() { String::new() } else { self.full_name(after) };
        let names = self.inner.list(&self.full_name(prefix), &after).await?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(&self.prefix)).map(str::to_owned).collect())
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        self.inner.replicates_asynchronously().await
    }

    async fn synchronous_standbys(&self) -> Result<Option<String>, StoreError> {
        self.inner.synchronous_standbys().await
    }

    fn location(&self) -> String {
        match self.prefix.strip_suffix('/') {
            Some(folder) => format!("{}/{folder}", self.inner.location()),
            None => self.inner.location(),
        }
    }

    fn latency(&self) -> Latency {
        self.inner.latency()
    }
}
