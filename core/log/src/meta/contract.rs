//! The [`MetaStore`] trait, and the guarantees that its implementations give.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::MetaError;
use crate::health::FindingRegister;

/// One operation in a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaChange {
    /// Sets a key.
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: Bytes,
    },
    /// Removes a key if it exists.
    Delete {
        /// The key.
        key: String,
    },
    /// Aborts the transaction unless the key has this value when the transaction starts.
    Expect {
        /// The key.
        key: String,
        /// The expected value, or `None` if the key must not exist.
        value: Option<Bytes>,
    },
}

impl FindingRegister {
    /// Returns the change that stores the register under `key`.
    pub fn change(&self, key: String) -> MetaChange {
        let stored = self.encode();
        if stored.is_empty() { MetaChange::delete(key) } else { MetaChange::put(key, stored) }
    }
}

impl MetaChange {
    /// Creates an operation that sets a key.
    pub fn put(key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        Self::Put { key: key.into(), value: value.into() }
    }

    /// Creates an operation that removes a key if it exists.
    pub fn delete(key: impl Into<String>) -> Self {
        Self::Delete { key: key.into() }
    }

    /// Creates an operation that aborts the transaction unless the key has `value` when the transaction starts.
    pub fn expect(key: impl Into<String>, value: Option<Bytes>) -> Self {
        Self::Expect { key: key.into(), value }
    }
}

/// A durable, transactional map from short keys to small values.
///
/// Many tasks may call it concurrently. Transactions are serialized, and a read sees every transaction that returned
/// before the read started. The store is designed for kilobytes per second, so callers with more changes should batch
/// them.
///
/// # Examples
/// ```
/// # use tidewire_core_log::meta::{MetaChange, MetaStore, RedbMeta};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let dir = tempfile::tempdir()?;
/// let store = RedbMeta::open(&dir.path().join("meta.redb"))?;
///
/// // Set the key only if it does not exist yet.
/// let claim = || vec![MetaChange::expect("owner", None), MetaChange::put("owner", "eu-west")];
/// store.commit(claim()).await?;
/// assert!(store.commit(claim()).await.is_err());
/// assert_eq!(store.get("owner").await?, Some("eu-west".into()));
/// # Ok(())
/// # }
/// ```
#[async_trait]
pub trait MetaStore: Send + Sync + 'static {
    /// Returns the value of `key`, or `None` if the key does not exist.
    ///
    /// # Errors
    /// After `Io` or `Corrupt`, the value is unknown. Do not treat the key as absent.
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError>;

    /// Returns all keys that start with `prefix` and their values, sorted bytewise by key.
    ///
    /// # Errors
    /// Fails like [`get`](Self::get).
    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError>;

    /// Applies `changes` in order, atomically and durably.
    ///
    /// Expectations are checked first, regardless of their position in the list. If the future is dropped, the
    /// transaction may or may not be applied.
    ///
    /// # Errors
    /// Returns `Conflict` if an expectation was not met, in which case nothing was written. After `Io`, the transaction
    /// was written completely or not at all; read its keys to find out.
    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError>;
}
