//! [`BucketStore`]: a store on S3, Azure Blob Storage or Google Cloud Storage, built on the `object_store` crate.

mod client;
mod credentials;
mod failure;
mod transport;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use parking_lot::Mutex;
use tidewire_site::store::{Store, StoreError, StoreErrorKind, Swapped, Tag, validate_name, validate_prefix};

use self::failure::Failure;
pub(super) use self::transport::Transport;
use super::config::{CredentialSource, StoreConfig, StoreType};

pub(super) struct BucketStore {
    config: StoreConfig,
    /// The folder in the bucket. Empty, or ends with `/`.
    root: String,
    transport: Transport,
    /// Replaced when the credentials are read again.
    client: Mutex<Arc<dyn ObjectStore>>,
}

impl BucketStore {
    pub(super) fn new(config: &StoreConfig) -> Result<Self, String> {
        let folder = config.bucket_url()?.folder;
        let root = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let transport = Transport::new(&client::endpoint(config)?, config)?;
        let client = Mutex::new(client::build(config, &transport)?);
        Ok(Self { config: config.clone(), root, transport, client })
    }

    fn client(&self) -> Arc<dyn ObjectStore> {
        self.client.lock().clone()
    }

    fn path(&self, name: &str) -> Result<Path, StoreError> {
        validate_name(name)?;
        Ok(Path::from(format!("{}{name}", self.root)))
    }

    /// Google Cloud Storage compares generations, and the others compare entity tags.
    fn tag(&self, name: &str, e_tag: Option<String>, version: Option<String>) -> Result<Tag, StoreError> {
        let tag = if self.config.kind == StoreType::Gcs { version } else { e_tag };
        tag.map(Tag).ok_or_else(|| {
            let message = format!("{} did not report the version of {name}", self.location());
            StoreError::new(StoreErrorKind::Invalid, message)
        })
    }

    fn error(&self, action: &str, name: &str, error: &object_store::Error) -> StoreError {
        let failure = Failure::of(error);
        let mut message = format!("cannot {action} {}/{name}: {failure}", self.location());
        if failure.kind() == StoreErrorKind::Denied && self.config.credentials == Some(CredentialSource::File)
        {
            // The credentials may have been rotated. If so, the caller's next attempt uses the new ones.
            match client::build(&self.config, &self.transport) {
                Ok(client) => *self.client.lock() = client,
                Err(problem) => message = format!("{message}; {problem}"),
            }
        }
        StoreError::new(failure.kind(), message)
    }
}

#[async_trait]
impl Store for BucketStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        let result = self.client().put(&self.path(name)?, bytes.into()).await;
        result.map(drop).map_err(|error| self.error("write", name, &error))
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        let mode = seen.map_or(PutMode::Create, |Tag(tag)| {
            PutMode::Update(UpdateVersion { e_tag: Some(tag.clone()), version: Some(tag) })
        });
        match self.client().put_opts(&self.path(name)?, bytes.into(), mode.into()).await {
            Ok(written) => self.tag(name, written.e_tag, written.version).map(Swapped::Written),
            Err(error) if Failure::of(&error).is_failed_condition() => Ok(Swapped::Refused),
            Err(error) => Err(self.error("write", name, &error)),
        }
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        let object = match self.client().get(&self.path(name)?).await {
            Ok(object) => object,
            Err(error) if Failure::of(&error).is_missing_object() => return Ok(None),
            Err(error) => return Err(self.error("read", name, &error)),
        };
        let tag = self.tag(name, object.meta.e_tag.clone(), object.meta.version.clone())?;
        let bytes = object.bytes().await.map_err(|error| self.error("read", name, &error))?;
        Ok(Some((bytes, tag)))
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        match self.client().delete(&self.path(name)?).await {
            // Azure deletes in batches, and reports a missing object inside a successful response.
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) if Failure::of(&error).is_missing_object() => Ok(()),
            Err(error) => Err(self.error("delete", name, &error)),
        }
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        validate_prefix(prefix)?;
        let folder = Path::from(format!("{}{prefix}", self.root));
        // The offset only saves requests. Not every Azure server supports it, so the names are filtered here too.
        let offset = self
            .path(after)
            .ok()
            .filter(|_| self.config.kind != StoreType::Azure && after.starts_with(prefix));
        let mut objects = match offset {
            Some(offset) => self.client().list_with_offset(Some(&folder), &offset),
            None => self.client().list(Some(&folder)),
        };
        let mut names = Vec::new();
        while let Some(object) =
            objects.try_next().await.map_err(|error| self.error("list", prefix, &error))?
        {
            let name = object.location.as_ref().strip_prefix(&self.root);
            names.extend(name.filter(|name| *name > after && validate_name(name).is_ok()).map(str::to_owned));
        }
        // S3 Express lists in no particular order.
        names.sort_unstable();
        Ok(names)
    }

    fn location(&self) -> String {
        self.config.url.trim_end_matches('/').to_owned()
    }
}
