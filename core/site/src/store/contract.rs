//! The [`Store`] trait, and the guarantees that its implementations give.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;

use super::error::StoreError;

/// The number of objects that [`Store::get_many`] reads by default.
const CONCURRENT_GETS: usize = 64;

/// Identifies one version of an object, like an HTTP entity tag. Only the store that issued it can interpret it.
///
/// A store may derive the tag from the object's bytes, so writing the same bytes again can give the same tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag(pub String);

impl Tag {
    /// Derives a tag from an object's bytes, for stores that have no versions of their own.
    pub fn checksum(bytes: &[u8]) -> Self {
        Self(format!("{:032x}", xxhash_rust::xxh3::xxh3_128(bytes)))
    }
}

/// The result of [`Store::swap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Swapped {
    /// The object was written, and now has this tag.
    Written(Tag),
    /// The condition did not hold, so this request wrote nothing.
    Refused,
}

/// Durable storage for named objects, shared by several machines: a bucket or a database table.
///
/// A name is a relative path whose parts are separated by `/` and consist of ASCII letters, digits, `-`, `_` and `.`.
/// No name may be the folder of another name.
/// A write is atomic, and durable when it returns. A write that fails or is dropped may still take effect, even much
/// later. Implementations do not retry, because only the caller knows whether that is safe.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// Creates or replaces an object.
    ///
    /// # Errors
    /// After an error, the object may or may not have been written.
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError>;

    /// Like [`put`](Self::put), but may also return the contents of the small object `other`. Override this if the store
    /// can do both in one round trip. If it returns `None`, as the default does, the caller reads `other` separately.
    ///
    /// The read must behave like a [`get`](Self::get) that begins after the write is durable and visible to all clients.
    /// An earlier read, for example in the same transaction, can lose acknowledged writes during a takeover.
    ///
    /// # Errors
    /// After an error, the object may or may not have been written.
    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        let _ = other;
        self.put(name, bytes).await.map(|()| None)
    }

    /// Writes an object only if its tag is `seen`, or, if `seen` is `None`, only if it does not exist.
    ///
    /// Of several concurrent calls with the same condition, at most one writes. Some S3 servers ignore `seen` if
    /// the object has been deleted, so never delete an object that is replaced in this way, and
    /// never `put` it at the same time.
    ///
    /// # Errors
    /// After an error, the object may or may not have been written.
    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError>;

    /// Reads an object, or returns `None` if it does not exist. Sees every write that returned before the call.
    ///
    /// # Errors
    /// After an error, it is unknown whether the object exists.
    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError>;

    /// Reads several objects, each like [`get`](Self::get). Override this if the store can do so in one request.
    ///
    /// The results are in the order of `names`. They may end early to limit their size, but include at least the first
    /// name. The caller asks again for the rest.
    ///
    /// # Errors
    /// After an error, it is unknown whether the objects exist.
    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let mut objects = Vec::new();
        for result in join_all(names.iter().take(CONCURRENT_GETS).map(|name| self.get(name))).await {
            match result {
                Ok(found) => objects.push(found.map(|(bytes, _)| bytes)),
                Err(error) if objects.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        Ok(objects)
    }

    /// Deletes an object if it exists.
    ///
    /// # Errors
    /// After an error, the object may or may not have been deleted.
    async fn delete(&self, name: &str) -> Result<(), StoreError>;

    /// Deletes several objects. Override this if the store can do so in one request.
    ///
    /// # Errors
    /// After an error, any of the objects may or may not have been deleted.
    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        // Every delete runs to its end, so that one object that cannot be deleted does not keep the others.
        join_all(names.iter().map(|name| self.delete(name))).await.into_iter().collect()
    }

    /// Returns the sorted names that start with `prefix` and are greater than `after`. The prefix is empty or ends
    /// with `/`.
    ///
    /// The result may lag behind recent writes and deletes.
    ///
    /// # Errors
    /// Fails if the store cannot be reached.
    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError>;

    /// Returns whether the store has replicas but waits for none of them, so that a failover can lose writes.
    ///
    /// The owner of a site asks once a minute, and only uses the result for a notice.
    ///
    /// # Errors
    /// After `Unavailable`, the previous result still applies. Any other error means that the store cannot tell.
    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Describes the replicas that each write waits for, which `stores check` prints. The text is empty if there are
    /// none. The default, `None`, means that the store cannot tell.
    ///
    /// # Errors
    /// Fails if the store cannot be reached.
    async fn synchronous_standbys(&self) -> Result<Option<String>, StoreError> {
        Ok(None)
    }

    /// Returns the place where the objects are kept, such as `s3://bucket/prefix`.
    ///
    /// It contains no secrets, and does not depend on the address through which a machine reaches the store.
    fn location(&self) -> String;

    /// Returns how the store performs, which determines the defaults of its users.
    fn latency(&self) -> Latency {
        Latency::Bucket
    }
}

/// The class of a store's latency and cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latency {
    /// Requests take tens of milliseconds and cost money, and an object may be replaced only once a second.
    Bucket,
    /// Requests take about a millisecond and are not charged for.
    Database,
}

/// A store with its name in the configuration.
#[derive(Clone)]
pub struct NamedStore {
    /// The `NAME` in `[stores.NAME]`.
    pub name: String,
    /// The store.
    pub store: Arc<dyn Store>,
}

impl std::fmt::Debug for NamedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.name, self.store.location())
    }
}
