//! [`BucketStore`]: a store on S3, Azure Blob Storage or Google Cloud Storage, built on the `object_store` crate.

mod client;
mod credentials;
mod dialer;
mod failure;
mod machine;
mod rewrites;
mod tokens;
mod transport;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, PutResult, UpdateVersion};
use parking_lot::Mutex;
use tidewire_site::store::{Store, StoreError, StoreErrorKind, Swapped, Tag, validate_name, validate_prefix};

use self::client::Clients;
pub(super) use self::credentials::has_token;
use self::failure::Failure;
pub(super) use self::machine::Machine;
use self::rewrites::RecentWrites;
pub(super) use self::transport::Transport;
use super::config::{CredentialSource, StoreConfig, StoreType};

pub(super) struct BucketStore {
    config: StoreConfig,
    /// The folder in the bucket. Empty, or ends with `/`.
    root: String,
    transport: Transport,
    machine: Machine,
    /// Replaced when the credentials are read again.
    clients: Mutex<Clients>,
    /// Set once the bucket has rejected a write without a checksum, and accepted it with one.
    needs_checksum: AtomicBool,
    recent_writes: RecentWrites,
}

impl BucketStore {
    pub(super) fn new(config: &StoreConfig, machine: Machine) -> Result<Self, String> {
        let folder = config.bucket_url()?.folder;
        let root = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let transport = Transport::new(&client::endpoint(config)?, config, &machine)?;
        Ok(Self {
            config: config.clone(),
            root,
            clients: Mutex::new(client::build(config, &transport, &machine)?),
            transport,
            machine,
            needs_checksum: AtomicBool::new(false),
            recent_writes: RecentWrites::default(),
        })
    }

    fn client(&self) -> Arc<dyn ObjectStore> {
        self.clients.lock().plain.clone()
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

    /// Writes an object. A bucket with Object Lock rejects a write without a checksum, which is then repeated with one.
    async fn write(&self, path: &Path, bytes: &Bytes, mode: &PutMode) -> Result<PutResult, Failure> {
        let put = |client: Arc<dyn ObjectStore>| async move {
            let written = client.put_opts(path, bytes.clone().into(), mode.clone().into()).await;
            written.map_err(|error| Failure::of(&error))
        };
        let Some(with_checksum) = self.clients.lock().with_checksum.clone() else {
            return put(self.client()).await;
        };
        if self.needs_checksum.load(Ordering::Relaxed) {
            return put(with_checksum).await;
        }
        let rejection = match put(self.client()).await {
            Err(failure) if failure.may_need_checksum() => failure,
            result => return result,
        };
        match put(with_checksum).await {
            Err(failure) if failure.may_need_checksum() => Err(rejection),
            result => {
                self.needs_checksum.fetch_or(result.is_ok(), Ordering::Relaxed);
                result
            }
        }
    }

    fn error(&self, action: &str, name: &str, failure: &Failure) -> StoreError {
        let message = format!("cannot {action} {}/{name}: {failure}", self.location());
        if failure.kind() != StoreErrorKind::Denied {
            return StoreError::new(failure.kind(), message);
        }
        let renewal_failure = self.clients.lock().renewal_failure.lock().clone();
        if let (Failure::Response { .. }, Some(cause)) = (failure, renewal_failure) {
            let message = format!("{message}; the token may have expired, and cannot be renewed: {cause}");
            return StoreError::new(cause.kind(), message);
        }
        if self.config.credentials == Some(CredentialSource::File) {
            // The credentials may have been rotated. If so, the caller's next attempt uses the new ones.
            match client::build(&self.config, &self.transport, &self.machine) {
                Ok(clients) => *self.clients.lock() = clients,
                Err(problem) => return StoreError::new(failure.kind(), format!("{message}; {problem}")),
            }
        }
        StoreError::new(failure.kind(), message)
    }
}

#[async_trait]
impl Store for BucketStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        let (path, mode) = (self.path(name)?, PutMode::Overwrite);
        let result = self.recent_writes.send(name, || self.write(&path, &bytes, &mode)).await;
        result.map(drop).map_err(|failure| self.error("write", name, &failure))
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        let path = self.path(name)?;
        let mode = seen.map_or(PutMode::Create, |Tag(tag)| {
            PutMode::Update(UpdateVersion { e_tag: Some(tag.clone()), version: Some(tag) })
        });
        match self.recent_writes.send(name, || self.write(&path, &bytes, &mode)).await {
            Ok(written) => self.tag(name, written.e_tag, written.version).map(Swapped::Written),
            Err(failure) if failure.is_failed_condition() => Ok(Swapped::Refused),
            Err(failure) => Err(self.error("write", name, &failure)),
        }
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        let object = match self.client().get(&self.path(name)?).await {
            Ok(object) => object,
            Err(error) if Failure::of(&error).is_missing_object() => return Ok(None),
            Err(error) => return Err(self.error("read", name, &Failure::of(&error))),
        };
        let tag = self.tag(name, object.meta.e_tag.clone(), object.meta.version.clone())?;
        let bytes = object.bytes().await.map_err(|error| self.error("read", name, &Failure::of(&error)))?;
        Ok(Some((bytes, tag)))
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        let path = self.path(name)?;
        let delete = || async {
            match self.client().delete(&path).await {
                // Azure deletes in batches, and reports a missing object inside a successful response.
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) if Failure::of(&error).is_missing_object() => Ok(()),
                Err(error) => Err(Failure::of(&error)),
            }
        };
        self.recent_writes.send(name, delete).await.map_err(|failure| self.error("delete", name, &failure))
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
            objects.try_next().await.map_err(|error| self.error("list", prefix, &Failure::of(&error)))?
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
