//! [`StoredCeiling`]: the clock's ceiling, kept in a metadata store.

use std::sync::Arc;

use async_trait::async_trait;

use super::contract::{MetaChange, MetaStore};
use super::keys;
use crate::clock::CeilingStore;
use crate::error::{MetaError, MetaErrorKind};
use crate::id::Hlc;

const KEY: &str = keys::CLOCK_CEILING.key();
const IDLE: &str = keys::CLOCK_IDLE.key();
const ACCEPTED: &str = keys::CLOCK_ACCEPTED.key();

/// A [`CeilingStore`] backed by a metadata store.
///
/// The ceiling is stored under `clock/ceiling`, the last ceiling of an idle site also under `clock/idle`, and the highest
/// reading confirmed by an operator under `clock/accepted`. Each is eight bytes, little-endian.
pub struct StoredCeiling(Arc<dyn MetaStore>);

impl StoredCeiling {
    /// Creates a ceiling store on top of `store`.
    pub fn new(store: Arc<dyn MetaStore>) -> Self {
        Self(store)
    }

    async fn read(&self, key: &str) -> Result<Hlc, MetaError> {
        let Some(value) = self.0.get(key).await? else { return Ok(Hlc::ZERO) };
        let bytes = value.as_ref().try_into().map_err(|_| {
            MetaError::new(
                MetaErrorKind::Corrupt,
                format!("{key} has {} bytes instead of 8; restore the metadata from a backup", value.len()),
            )
        })?;
        Ok(Hlc::new(u64::from_le_bytes(bytes)))
    }

    async fn write(&self, key: &str, hlc: Hlc) -> Result<(), MetaError> {
        self.0.commit(vec![put(key, hlc)]).await
    }
}

fn put(key: &str, hlc: Hlc) -> MetaChange {
    MetaChange::put(key, hlc.get().to_le_bytes().to_vec())
}

#[async_trait]
impl CeilingStore for StoredCeiling {
    async fn load(&self) -> Result<Hlc, MetaError> {
        self.read(KEY).await
    }

    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError> {
        self.write(KEY, ceiling).await
    }

    async fn store_idle(&self, ceiling: Hlc) -> Result<bool, MetaError> {
        self.0.commit(vec![put(KEY, ceiling), put(IDLE, ceiling)]).await.map(|()| true)
    }

    async fn load_idle(&self) -> Result<Hlc, MetaError> {
        self.read(IDLE).await
    }

    async fn load_accepted(&self) -> Result<Hlc, MetaError> {
        self.read(ACCEPTED).await
    }

    async fn store_accepted(&self, accepted: Hlc) -> Result<(), MetaError> {
        self.write(ACCEPTED, accepted).await
    }
}
