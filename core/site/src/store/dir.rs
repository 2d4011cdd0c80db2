//! [`DirStore`], a store in a local directory.

use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::disk::{Disk, OpenMode, read_whole};
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tokio::time::Instant;

use super::contract::{Latency, Store, Swapped, Tag};
use super::error::{StoreError, StoreErrorKind};
use super::request::{validate_name, validate_prefix};

/// The file that swaps lock. Like temporary files, it has a `~` in its name, which no object can have.
const LOCK_FILE: &str = "~lock";
/// How long a swap waits for the lock, which is normally held for microseconds.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// A store that keeps each object in a file. Several processes on one machine can share it.
///
/// The directory is created by the first write. An object's tag is a checksum of its bytes.
#[derive(Clone)]
pub struct DirStore {
    disk: Arc<dyn Disk>,
    tasks: Tasks,
    root: PathBuf,
    /// Names temporary files, so it must differ between processes.
    random: Random,
}

impl std::fmt::Debug for DirStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DirStore").field(&self.root).finish()
    }
}

impl DirStore {
    /// Creates a store in `root`. File operations run as blocking work of `tasks`.
    pub fn new(disk: Arc<dyn Disk>, tasks: Tasks, root: impl Into<PathBuf>) -> Self {
        Self { disk, tasks, root: root.into(), random: Random::from_os() }
    }

    async fn run<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Self, &Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (store, path) = (self.clone(), self.root.join(name));
        let result = self.tasks.blocking(move || work(&store, &path)).await;
        result.map_err(|error| StoreError::new(StoreErrorKind::Unavailable, error.to_string()))?.map_err(
            |error| {
                let kind = match error.kind() {
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StoreErrorKind::Full,
                    io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                        StoreErrorKind::Denied
                    }
                    io::ErrorKind::NotADirectory | io::ErrorKind::IsADirectory => StoreErrorKind::Invalid,
                    _ => StoreErrorKind::Unavailable,
                };
                StoreError::new(kind, error.to_string())
            },
        )
    }

    /// Writes a temporary file next to `path`, and calls `publish` with its path. `publish` returns whether it renamed
    /// the file.
    fn write(
        &self,
        path: &Path,
        bytes: &[u8],
        publish: impl FnOnce(&Path) -> io::Result<bool>,
    ) -> io::Result<bool> {
        let folder = self.folder_of(path);
        self.disk.create_dir_all(folder)?;
        let temporary = folder.join(format!("~{:016x}", self.random.next_u64()));
        let file = self.disk.open(&temporary, OpenMode::CreateNew)?;
        let written = file.write_all_at(&mut [IoSlice::new(bytes)], 0).and_then(|()| file.sync_data());
        let published = written.and_then(|()| publish(&temporary));
        if matches!(published, Ok(true)) {
            self.disk.sync_dir(folder)?;
        } else {
            // Listings ignore a temporary file that cannot be removed.
            let _ = self.disk.remove(&temporary);
        }
        published
    }

    /// Returns `None` if another swap holds the lock.
    fn try_swap(&self, path: &Path, seen: Option<&Tag>, bytes: &[u8]) -> io::Result<Option<Swapped>> {
        let written = self.write(path, bytes, |temporary| {
            let _lock = self.disk.lock(&self.root.join(LOCK_FILE))?;
            let current = if_found(read_whole(&*self.disk, path))?;
            if current.as_deref().map(Tag::checksum).as_ref() != seen {
                return Ok(false);
            }
            self.disk.rename(temporary, path).map(|()| true)
        });
        match written {
            Ok(true) => Ok(Some(Swapped::Written(Tag::checksum(bytes)))),
            Ok(false) => Ok(Some(Swapped::Refused)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes as many of the files as possible, and returns the first error.
    fn remove_all(&self, paths: &[PathBuf]) -> io::Result<()> {
        let (mut folders, mut result) = (BTreeSet::new(), Ok(()));
        for path in paths {
            match if_found(self.disk.remove(path)) {
                Ok(Some(())) => _ = folders.insert(self.folder_of(path)),
                Ok(None) => {}
                Err(error) => result = result.and(Err(error)),
            }
        }
        for folder in folders {
            result = result.and(self.disk.sync_dir(folder));
        }
        result
    }

    fn folder_of<'a>(&'a self, path: &'a Path) -> &'a Path {
        path.parent().unwrap_or(&self.root)
    }

    /// Adds the names of all objects below the folder `prefix`, which has the given entries.
    fn collect_names(&self, prefix: &str, entries: Vec<String>, names: &mut Vec<String>) -> io::Result<()> {
        for entry in entries.into_iter().filter(|entry| validate_name(entry).is_ok()) {
            let name = format!("{prefix}{entry}");
            let path = self.root.join(&name);
            match self.disk.list(&path) {
                Ok(entries) => self.collect_names(&format!("{name}/"), entries, names)?,
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::NotADirectory | io::ErrorKind::NotFound) =>
                {
                    names.extend(self.disk.exists(&path)?.then_some(name));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[async_trait]
impl Store for DirStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        validate_name(name)?;
        self.run(name, move |store, path| {
            store.write(path, &bytes, |temporary| store.disk.rename(temporary, path).map(|()| true)).map(drop)
        })
        .await
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        validate_name(name)?;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        while Instant::now() < deadline {
            let (seen, bytes) = (seen.clone(), bytes.clone());
            match self.run(name, move |store, path| store.try_swap(path, seen.as_ref(), &bytes)).await? {
                Some(swapped) => return Ok(swapped),
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
        let lock = self.root.join(LOCK_FILE);
        let message = format!("cannot write {name}: another process keeps {} locked", lock.display());
        Err(StoreError::new(StoreErrorKind::Unavailable, message))
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        validate_name(name)?;
        self.run(name, |store, path| {
            let Some(bytes) = if_found(read_whole(&*store.disk, path))? else { return Ok(None) };
            // The writer may have stopped between its rename and its sync. Never return what a power cut could undo.
            store.disk.sync_dir(store.folder_of(path))?;
            let tag = Tag::checksum(&bytes);
            Ok(Some((bytes.into(), tag)))
        })
        .await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        validate_name(name)?;
        self.run(name, |store, path| match if_found(store.disk.remove(path))? {
            Some(()) => store.disk.sync_dir(store.folder_of(path)),
            None => Ok(()),
        })
        .await
    }

    /// Uses a single thread. One for each object would stay alive as long as the node is busy, each with a heap of its own.
    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        let valid = names.iter().filter(|name| validate_name(name).is_ok());
        let paths: Vec<PathBuf> = valid.map(|name| self.root.join(name)).collect();
        self.run("", move |store, _| store.remove_all(&paths)).await?;
        names.iter().try_for_each(|name| validate_name(name))
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        validate_prefix(prefix)?;
        let (owned_prefix, after) = (prefix.to_owned(), after.to_owned());
        self.run(prefix.trim_end_matches('/'), move |store, folder| {
            let mut names = Vec::new();
            let entries = if_found(store.disk.list(folder))?.unwrap_or_default();
            store.collect_names(&owned_prefix, entries, &mut names)?;
            names.retain(|name| *name > after);
            names.sort_unstable();
            Ok(names)
        })
        .await
    }

    fn location(&self) -> String {
        format!("file://{}", self.root.display())
    }

    fn latency(&self) -> Latency {
        Latency::Database
    }
}
