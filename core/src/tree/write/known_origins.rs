//! [`KnownOrigins`]: the identity of a tree's log, with the origins that occur in it.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::error::StorageError;
use crate::id::{ClusterId, Incarnation};
use crate::wal::{LogIdentity, WalStorage};

/// The log identity that all parts of the tree share. An origin is added after the log has stored it, and before the
/// first block of that origin is appended.
pub(crate) struct KnownOrigins(RwLock<Arc<LogIdentity>>);

impl KnownOrigins {
    pub(crate) fn new(identity: LogIdentity) -> Self {
        Self(RwLock::new(Arc::new(identity)))
    }

    pub(crate) fn get(&self) -> Arc<LogIdentity> {
        self.0.read().clone()
    }

    /// Stores an origin in the log, then adds it to the identity. If the future is dropped, the origin may be stored
    /// only in the log. The call must then be repeated, which is safe.
    ///
    /// # Errors
    /// Fails like [`enroll`](WalStorage::enroll).
    pub(crate) async fn add(
        &self,
        log: &dyn WalStorage,
        origin: &ClusterId,
        incarnation: Incarnation,
    ) -> Result<(), StorageError> {
        log.enroll(origin, incarnation).await?;
        let mut identity = self.0.write();
        Arc::make_mut(&mut identity).origins.insert(origin.tag(), (origin.clone(), incarnation));
        Ok(())
    }
}
