//! [`SourceContext`]: the tree as one run of a source sees it.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::latest::Latest;
use tidewire_core::tree::TreeIdentity;

use crate::batch::{BatchLimits, SourceBatch};
use crate::error::SourceError;
use crate::progress::{Confirmed, SourceReporter};

/// The value of a key, as returned by [`SourceContext::get`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredValue {
    /// The value.
    pub value: Bytes,
    /// Whether this source wrote the value with [`SourceBatch::put_tracked`], and nothing has written the key since.
    /// This survives restarts and takeovers.
    pub is_own: bool,
}

#[async_trait]
pub(crate) trait Destination: Send + Sync {
    async fn write(&self, batch: SourceBatch) -> Result<(), SourceError>;
    async fn flush(&self) -> Result<(), SourceError>;
    async fn get(&self, key: &[u8]) -> Result<Option<StoredValue>, SourceError>;
    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64, SourceError>;
}

/// The tree as one run of a [`Source`](crate::Source) sees it.
///
/// If the tree cannot take writes for a while, for example because memory is full, the methods wait. If a write fails,
/// no later batch is stored, and the runtime ends the run.
pub struct SourceContext {
    name: String,
    identity: TreeIdentity,
    position: Option<Bytes>,
    limits: BatchLimits,
    confirmed: Arc<Latest<Option<Bytes>>>,
    reporter: SourceReporter,
    destination: Box<dyn Destination>,
}

impl SourceContext {
    /// Returns the name of the source.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the names of the tree and of this site.
    pub fn identity(&self) -> &TreeIdentity {
        &self.identity
    }

    /// Returns the position that was stored when this run started, or `None` on the first run and after a reset.
    pub fn position(&self) -> Option<Bytes> {
        self.position.clone()
    }

    /// Returns the limits of a batch.
    pub fn limits(&self) -> BatchLimits {
        self.limits
    }

    /// Returns a handle that follows the position that may be confirmed to the other system.
    pub fn confirmed(&self) -> Confirmed {
        Confirmed::new(self.confirmed.clone())
    }

    /// Returns a handle for reporting the phase and the lag.
    pub fn reporter(&self) -> SourceReporter {
        self.reporter.clone()
    }

    /// Queues a batch, and waits only if the queue is full. Batches are stored in order, and those that are queued
    /// together share a sync. If the future is dropped before it completes, the batch is not queued.
    ///
    /// The wait can be long. If the other system needs keepalives, send them concurrently.
    ///
    /// # Errors
    /// Fails if the batch exceeds the [limits](Self::limits) or has a key that the tree does not accept.
    pub async fn write(&mut self, batch: SourceBatch) -> Result<(), SourceError> {
        self.destination.write(batch).await
    }

    /// Waits until all queued batches are durable and visible on this site. Cancel-safe.
    ///
    /// # Errors
    /// Fails if one of them could not be stored.
    pub async fn flush(&mut self) -> Result<(), SourceError> {
        self.destination.flush().await
    }

    /// Returns the value of a key, including the effect of queued batches. A counter or collection has no value.
    ///
    /// # Errors
    /// Fails if the tree cannot be read.
    pub async fn get(&self, key: &[u8]) -> Result<Option<StoredValue>, SourceError> {
        self.destination.get(key).await
    }

    /// Deletes all keys that start with `prefix`, after the queued batches, and returns their number. An empty prefix
    /// is not allowed.
    ///
    /// The keys are removed by a series of range deletes, which keep the position and are marked as
    /// [partial](SourceBatch::mark_partial). Write a batch with a new position afterwards. After a crash before that
    /// batch, the source resumes from the old position and must call this again.
    ///
    /// # Errors
    /// Fails like [`flush`](Self::flush).
    pub async fn delete_prefix(&mut self, prefix: &[u8]) -> Result<u64, SourceError> {
        self.destination.delete_prefix(prefix).await
    }
}
