//! [`Meta`]: the metadata store of a site, which is either its own file or one that the program has given.

use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::meta::{MetaStore, RedbMeta};
use tidewire_core::tasks::Tasks;

/// The metadata store, and whether the cluster must close it.
pub(super) enum Meta {
    Given(Arc<dyn MetaStore>),
    Own(Arc<RedbMeta>),
}

impl Meta {
    /// Uses the given store, or opens the one at `path`.
    pub(super) async fn open(
        given: Option<Arc<dyn MetaStore>>,
        tasks: &Tasks,
        path: std::path::PathBuf,
    ) -> Result<Self, Error> {
        if let Some(given) = given {
            return Ok(Self::Given(given));
        }
        let opened = tasks.blocking(move || RedbMeta::open(&path)).await??;
        Ok(Self::Own(Arc::new(opened)))
    }

    pub(super) fn store(&self) -> Arc<dyn MetaStore> {
        match self {
            Self::Given(store) => store.clone(),
            Self::Own(store) => store.clone(),
        }
    }
}
