//! [`Outcome`] and [`Effects`]: what a holder says of an item, and what it writes with that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::tree::write::batch::Batch;

/// What became of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// It is done, and never comes again.
    Ack,
    /// It was not touched, and comes again. That does not count as an attempt.
    Release,
    /// It failed, and comes again after a while; without one after 1 s, then 2 s, and so on up to a minute. After five failures the
    /// consumer pauses.
    Retry {
        /// Why, for people.
        error: String,
        /// After how long.
        after: Option<Duration>,
    },
    /// It can never be done. It is passed over and listed, with this reason, and stays in its stream.
    DeadLetter(String),
}

impl Outcome {
    /// It failed.
    pub fn failed(error: impl Into<String>) -> Self {
        Self::Retry { error: error.into(), after: None }
    }
}

/// What a handler writes together with the end of its item: all of it or nothing. Cheap to clone.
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

    /// Appends an item to a stream of the same tree.
    pub fn append(&self, path: impl Into<String>, item: impl Into<Bytes>) {
        self.0.lock().append(path, item);
    }

    /// Everything else that a batch can do.
    pub fn with(&self, change: impl FnOnce(&mut Batch)) {
        change(&mut self.0.lock());
    }

    /// What was asked for.
    pub(super) fn take(&self) -> Batch {
        std::mem::take(&mut self.0.lock())
    }
}
