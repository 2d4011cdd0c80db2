//! [`DroppedStore`], the durable list of a tree's dropped writes.

use std::sync::Arc;

use parking_lot::Mutex;

use super::dropped::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::meta::{MetaChange, MetaStore};

/// The dropped writes of a tree, stored as one value.
#[doc(hidden)]
pub struct DroppedStore {
    meta: Arc<dyn MetaStore>,
    key: String,
    held: Mutex<DroppedWrites>,
    one: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for DroppedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DroppedStore").field("key", &self.key).finish_non_exhaustive()
    }
}

impl DroppedStore {
    pub(super) async fn open(meta: Arc<dyn MetaStore>, key: String) -> Result<Self, Error> {
        let stored = meta.get(&key).await?.unwrap_or_default();
        let damaged =
            || Error::new(ErrorKind::Corrupt, format!("cannot decode the list of dropped writes {key}"));
        let held = DroppedWrites::decode(&stored).ok_or_else(damaged)?;
        Ok(Self { meta, key, held: Mutex::new(held), one: tokio::sync::Mutex::default() })
    }

    /// Returns a copy of the current list.
    pub fn get(&self) -> DroppedWrites {
        self.held.lock().clone()
    }

    /// Applies `change` to the list and stores the result durably.
    ///
    /// # Errors
    /// Fails if the list cannot be stored. The list is then unchanged.
    pub async fn change(&self, change: impl FnOnce(&mut DroppedWrites)) -> Result<(), Error> {
        let _one = self.one.lock().await;
        let before = self.get();
        let mut after = before.clone();
        change(&mut after);
        after.shrink();
        if after == before {
            return Ok(());
        }
        let stored = match after.encode() {
            bytes if bytes.is_empty() => MetaChange::delete(self.key.clone()),
            bytes => MetaChange::put(self.key.clone(), bytes),
        };
        self.meta.commit(vec![stored]).await?;
        *self.held.lock() = after;
        Ok(())
    }
}
