//! Stores for sites and backups: S3, Azure Blob Storage, Google Cloud Storage, PostgreSQL and a local directory.
//!
//! ```
//! # use tidewire_connectors::stores::{StoreConfig, StoreType, open};
//! let mut config = StoreConfig::new(StoreType::Dir, "");
//! config.path = Some("/var/backups/tidewire".into());
//! assert_eq!(open(&config)?.location(), "file:///var/backups/tidewire");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[cfg(feature = "buckets")]
mod bucket;
mod config;
#[cfg(all(test, feature = "buckets", feature = "postgres"))]
mod tests;
mod validation;

use std::sync::Arc;

pub use config::{CredentialSource, StoreConfig, StoreType};
#[cfg(feature = "postgres")]
use tidewire_connectors_postgres::PostgresStore;
use tidewire_core::disk::RealDisk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::store::{DirStore, Store};

/// Whether requests to a bucket contain a token. Access keys only sign requests, and are never sent themselves.
///
/// This reads the credentials. If that fails, the store cannot be opened either.
pub fn sends_token(config: &StoreConfig) -> bool {
    #[cfg(feature = "buckets")]
    if bucket::has_token(config) {
        return true;
    }
    config.kind == StoreType::Gcs || config.credentials == Some(CredentialSource::Machine)
}

/// Creates the client for a store. This reads credentials and certificates, but sends no request.
///
/// # Errors
/// Returns `Invalid` if a setting is invalid, the credentials are missing, or this build lacks the type of store.
pub fn open(config: &StoreConfig) -> Result<Arc<dyn Store>, Error> {
    config.validate()?;
    let invalid = |message: String| Error::new(ErrorKind::Invalid, message);
    match config.kind {
        StoreType::Dir => {
            let root = std::path::absolute(config.path.clone().unwrap_or_default())
                .map_err(|error| invalid(format!("cannot resolve path: {error}")))?;
            // The components leave out a trailing slash, which would change the store's location.
            let root: std::path::PathBuf = root.components().collect();
            Ok(Arc::new(DirStore::new(Arc::new(RealDisk), Tasks::new(Threads::Spawn), root)))
        }
        #[cfg(feature = "buckets")]
        StoreType::S3 | StoreType::Azure | StoreType::Gcs => {
            Ok(Arc::new(bucket::BucketStore::new(config, bucket::Machine::current()).map_err(invalid)?))
        }
        #[cfg(feature = "postgres")]
        StoreType::Postgres => {
            let store = PostgresStore::with_durability(
                config.postgres_connection(),
                config.table.as_deref(),
                config.allow_fsync_off,
            );
            Ok(Arc::new(store.map_err(invalid)?))
        }
        #[cfg(not(all(feature = "buckets", feature = "postgres")))]
        kind => {
            let feature = if kind == StoreType::Postgres { "postgres" } else { "buckets" };
            Err(invalid(crate::missing_feature(&format!("stores of type {kind}"), feature)))
        }
    }
}
