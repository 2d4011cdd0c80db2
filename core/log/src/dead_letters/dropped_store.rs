//! [`DroppedStore`], the durable list of a tree's dropped writes.

use std::sync::Arc;

use bytes::Bytes;

use super::dropped::DroppedWrites;
use crate::error::Error;
use crate::meta::{Codec, MetaStore, StoredValue};

/// The dropped writes of a tree, stored as one value.
#[derive(Debug)]
pub struct DroppedStore(StoredValue<DroppedWrites>);

impl Codec for DroppedWrites {
    fn encode(&self) -> Bytes {
        self.encode()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes)
    }
}

impl DroppedStore {
    pub(super) async fn open(meta: Arc<dyn MetaStore>, key: String) -> Result<Self, Error> {
        let list = StoredValue::default();
        list.load(meta, key).await?;
        Ok(Self(list))
    }

    /// Returns a copy of the current list.
    pub fn get(&self) -> DroppedWrites {
        self.0.get()
    }

    /// Applies `change` to the list and stores the result durably.
    ///
    /// # Errors
    /// Fails if the list cannot be stored. The list is then unchanged.
    pub async fn change(&self, change: impl FnOnce(&mut DroppedWrites)) -> Result<(), Error> {
        let updated = self.0.update(|list| {
            change(list);
            list.shrink();
        });
        updated.await.map(drop)
    }
}
