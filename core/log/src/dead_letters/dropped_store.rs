//! [`DroppedStore`]: the list of dropped writes of a tree, durably.

use std::sync::Arc;

use parking_lot::Mutex;

use super::dropped::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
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
    pub(super) async fn open(meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<Self, Error> {
        let key = format!("dropped/{tree}");
        let stored = meta.get(&key).await?.unwrap_or_default();
        let damaged = || Error::new(ErrorKind::Corrupt, format!("the list {key} cannot be read"));
        let held = DroppedWrites::decode(&stored).ok_or_else(damaged)?;
        Ok(Self { meta, key, held: Mutex::new(held), one: tokio::sync::Mutex::default() })
    }

    /// The list as it is now.
    pub fn get(&self) -> DroppedWrites {
        self.held.lock().clone()
    }

    /// Changes the list; durable when it returns, or unchanged.
    ///
    /// # Errors
    /// When it cannot be stored.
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
