//! [`Outcome`] and [`Effects`]: the result that a worker reports for an item, and the writes committed with it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::tree::merged::MergeOperation;
use crate::tree::write::batch::Batch;

/// The result of processing an item.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The item is done and is never delivered again.
    Ack,
    /// The item was not processed and is delivered again. This does not count as an attempt. A handler then waits
    /// for 100 ms, which doubles up to 1 s until it completes an item.
    Release,
    /// The attempt failed, and the item is delivered again after a delay. After five failures, the consumer pauses.
    Retry {
        /// A human-readable reason for the failure.
        error: String,
        /// The delay before the next attempt. With `None`, it is 1 s, then 2 s, and doubles up to one minute.
        after: Option<Duration>,
    },
    /// The item can never be processed. The consumer skips it and lists it with this reason. It stays in its stream.
    DeadLetter(String),
}

impl Outcome {
    /// Returns [`Outcome::Retry`] with the default delay.
    pub fn failed(error: impl Into<String>) -> Self {
        Self::Retry { error: error.into(), after: None }
    }
}

/// The writes that a handler commits atomically with the acknowledgement of its item. Cheap to clone.
///
/// The writes are discarded unless the handler returns `Ok` or [`Outcome::Ack`].
#[derive(Clone, Debug, Default)]
pub struct Effects(Arc<Mutex<Batch>>);

impl Effects {
    /// Sets a key of the consumer's tree.
    pub fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.0.lock().put(key, value);
    }

    /// Deletes a key.
    pub fn delete(&self, key: impl Into<Bytes>) {
        self.0.lock().delete(key);
    }

    /// Adds to a counter, exactly once for the item.
    pub fn increment(&self, key: impl Into<Bytes>, by: i64) {
        self.0.lock().increment(key, by);
    }

    /// Applies an operation to a counter, a collection or a deadline.
    pub fn merge(&self, key: impl Into<Bytes>, operation: MergeOperation) {
        self.0.lock().merge(key, operation);
    }

    /// Appends an item to a stream of the same tree.
    pub fn append(&self, path: impl Into<String>, item: impl Into<Bytes>) {
        self.0.lock().append(path, item);
    }

    /// Gives access to the underlying [`Batch`], for example to add conditions.
    pub fn with(&self, change: impl FnOnce(&mut Batch)) {
        change(&mut self.0.lock());
    }

    /// Takes the collected writes.
    pub(super) fn take(&self) -> Batch {
        let mut batch = std::mem::take(&mut *self.0.lock());
        batch.drop_overwritten();
        batch
    }
}
