//! [`StoredValue`]: a value in memory with a durable copy under one metadata key.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::contract::{MetaChange, MetaStore};
use super::family::{DamageRule, KeyFamily};
use crate::error::{Error, ErrorKind};

/// The encoding of a stored value. An absent key stands for the default.
pub trait Codec: Clone + Default + PartialEq {
    /// Returns the bytes to store.
    fn encode(&self) -> Bytes;

    /// Returns `None` if the bytes are damaged.
    fn decode(bytes: &[u8]) -> Option<Self>;

    /// Returns the change that stores this value under `key`. An empty encoding removes the key.
    fn change(&self, key: &str) -> MetaChange {
        let bytes = self.encode();
        if bytes.is_empty() { MetaChange::delete(key) } else { MetaChange::put(key, bytes) }
    }
}

/// A value whose changes reach the metadata store in order. Until it is loaded, it exists only in memory.
///
/// Use [`update`](Self::update) if changes must be durable before they are visible. Otherwise, make them through
/// [`lock`](Self::lock) and call [`flush`](Self::flush). Do not mix the two, because an update replaces the whole value.
#[derive(Default)]
pub struct StoredValue<T> {
    location: OnceLock<(Arc<dyn MetaStore>, String)>,
    current: Mutex<T>,
    /// What the store has, or `None` after a commit with an unknown outcome. The lock is held until a commit returns.
    stored: tokio::sync::Mutex<Option<T>>,
}

impl<T> std::fmt::Debug for StoredValue<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredValue").finish_non_exhaustive()
    }
}

impl<T: Codec> StoredValue<T> {
    /// Reads the value of `key`, and stores later changes there. Call it once. A damaged value becomes the default. If
    /// the key's family reports damage, the result is then the key, for the caller to report.
    ///
    /// # Errors
    /// Fails if the store cannot be read, and returns `Corrupt` for damage that the key's family refuses.
    pub async fn load(&self, meta: Arc<dyn MetaStore>, key: String) -> Result<Option<String>, Error> {
        let value = meta.get(&key).await?.map_or_else(|| Some(T::default()), |bytes| T::decode(&bytes));
        let mut damaged = None;
        if value.is_none() {
            match KeyFamily::find(&key).map(|family| family.damage) {
                Some(DamageRule::Report) => damaged = Some(key.clone()),
                Some(DamageRule::Reset) => tracing::info!(entry = key, "reset a damaged metadata entry"),
                _ => {
                    let message =
                        format!("the metadata entry {key} is damaged; restore this site from a backup");
                    return Err(Error::new(ErrorKind::Corrupt, message));
                }
            }
        }
        let (mut stored, value) = (self.stored.lock().await, value.unwrap_or_default());
        (*stored, *self.lock()) = (Some(value.clone()), value);
        self.location.get_or_init(|| (meta, key));
        Ok(damaged)
    }

    /// Locks the value in memory.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.current.lock()
    }

    /// Returns a copy of the value in memory.
    pub fn get(&self) -> T {
        self.lock().clone()
    }

    /// Stores a change and then makes it visible. Returns whether anything changed.
    ///
    /// # Errors
    /// Fails if the change cannot be stored. The value in memory is then unchanged.
    pub async fn update(&self, change: impl FnOnce(&mut T)) -> Result<bool, Error> {
        let (mut stored, mut value) = (self.stored.lock().await, self.get());
        change(&mut value);
        if value == *self.lock() {
            return Ok(false);
        }
        self.commit(&mut stored, &value, Vec::new()).await?;
        *self.lock() = value;
        Ok(true)
    }

    /// Stores the value if it has changed, in one transaction with `others`.
    ///
    /// # Errors
    /// Fails if the transaction fails. The next call stores the value again.
    pub async fn flush(&self, others: Vec<MetaChange>) -> Result<(), Error> {
        let mut stored = self.stored.lock().await;
        self.commit(&mut stored, &self.get(), others).await
    }

    async fn commit(&self, stored: &mut Option<T>, value: &T, mut all: Vec<MetaChange>) -> Result<(), Error> {
        let Some((meta, key)) = self.location.get() else { return Ok(()) };
        if stored.as_ref() != Some(value) || !all.is_empty() {
            all.push(value.change(key));
            // A commit that fails or is cancelled may still take effect.
            *stored = None;
            meta.commit(all).await?;
            *stored = Some(value.clone());
        }
        Ok(())
    }
}
