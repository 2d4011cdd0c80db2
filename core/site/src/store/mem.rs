//! [`MemStore`], a store in memory for tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use super::contract::{Latency, Store, Swapped, Tag};
use super::error::StoreError;
use super::request::{validate_name, validate_prefix};

/// A store in memory that responds at once. Clones share the same objects.
///
/// As on S3, an object's tag is a checksum of its bytes.
#[derive(Clone, Debug)]
pub struct MemStore {
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    location: String,
    latency: Latency,
}

impl Default for MemStore {
    fn default() -> Self {
        Self::new()
    }
}

impl MemStore {
    /// Creates an empty store at the location `mem://store`.
    pub fn new() -> Self {
        Self::at("mem://store")
    }

    /// Creates an empty store that reports the given location.
    pub fn at(location: impl Into<String>) -> Self {
        Self { objects: Arc::default(), location: location.into(), latency: Latency::Bucket }
    }

    /// Sets the latency class that the store reports. The default is [`Latency::Bucket`].
    #[must_use]
    pub fn with_latency(self, latency: Latency) -> Self {
        Self { latency, ..self }
    }

    /// Returns the sorted names of all objects.
    pub fn names(&self) -> Vec<String> {
        self.objects.lock().keys().cloned().collect()
    }

    /// Returns the bytes of an object.
    pub fn peek(&self, name: &str) -> Option<Bytes> {
        self.objects.lock().get(name).cloned()
    }

    /// Creates or replaces an object, for example to damage it.
    pub fn insert(&self, name: &str, bytes: impl Into<Bytes>) {
        self.objects.lock().insert(name.to_owned(), bytes.into());
    }

    /// Removes an object, and returns its bytes.
    pub fn remove(&self, name: &str) -> Option<Bytes> {
        self.objects.lock().remove(name)
    }

    /// Returns an independent copy of the store, with the same location.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        Self { objects: Arc::new(Mutex::new(self.objects.lock().clone())), ..self.clone() }
    }

    /// Replaces all objects with those of another store.
    pub fn restore(&self, source: &Self) {
        let objects = source.objects.lock().clone();
        *self.objects.lock() = objects;
    }
}

#[async_trait]
impl Store for MemStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        validate_name(name)?;
        self.insert(name, bytes);
        Ok(())
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        validate_name(name)?;
        let mut objects = self.objects.lock();
        if objects.get(name).map(|current| Tag::checksum(current)) != seen {
            return Ok(Swapped::Refused);
        }
        let tag = Tag::checksum(&bytes);
        objects.insert(name.to_owned(), bytes);
        Ok(Swapped::Written(tag))
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        validate_name(name)?;
        Ok(self.peek(name).map(|bytes| (bytes.clone(), Tag::checksum(&bytes))))
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        validate_name(name)?;
        self.remove(name);
        Ok(())
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        validate_prefix(prefix)?;
        let objects = self.objects.lock();
        Ok(objects.keys().filter(|name| name.starts_with(prefix) && name.as_str() > after).cloned().collect())
    }

    fn location(&self) -> String {
        self.location.clone()
    }

    fn latency(&self) -> Latency {
        self.latency
    }
}
