//! [`StoreBackup`]: a backup in a store.
//!
//! A store has no locks, so several processes may write the same backup at once. Three rules keep it intact:
//!
//! 1. The list is replaced only if it is still the one that the writer read at the start.
//! 2. Each file has a random number that also records its *generation*, which is one higher than that of the list.
//! 3. After a commit, the writer deletes only unlisted files of its own or an earlier generation. Their writers have
//!    lost under rule 1. A writer that can still win has started from the new list, so its generation is higher.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_site::store::{CheckDepth, Store, StoreError, StoreErrorKind, Swapped, Tag, check};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::list::{BackupList, FileNumber, LIST};
use super::storage::{BackupDestination, BackupSource, PIECE_BYTES, Piece};

/// The folder of all backups. A site's objects are under its ID, which cannot start with an underscore.
const FOLDER: &str = "_backups";
/// A file's number is its generation times this, plus 64 random bits. In decimal, the generation is a prefix.
const GENERATION_UNIT: FileNumber = 10_u128.pow(20);
/// How often a request is sent before the backup fails. The pauses in between add up to about 16 seconds.
const ATTEMPTS: u32 = 7;
/// The pause after the first failure. It doubles after each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// The time limit for a request, in case a custom store has none of its own.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);

/// The objects of one backup.
pub struct StoreBackup {
    store: Arc<dyn Store>,
    /// The common prefix of the objects' names, without a trailing slash.
    folder: String,
    random: Random,
    /// Ends all requests, so that a slow store cannot delay a shutdown.
    stop: CancellationToken,
    /// The tag of the list that is being replaced.
    replaced: Option<Tag>,
    generation: FileNumber,
    /// The objects that this attempt has written and that no list can name.
    uncommitted: Vec<String>,
}

impl StoreBackup {
    /// Refers to the backup `name` of the site `cluster`. Both must be valid names.
    pub fn new(
        store: Arc<dyn Store>,
        cluster: &str,
        name: &str,
        random: Random,
        stop: CancellationToken,
    ) -> Self {
        let folder = format!("{FOLDER}/{cluster}/{name}");
        Self { store, folder, random, stop, replaced: None, generation: 0, uncommitted: Vec::new() }
    }

    fn list_name(&self) -> String {
        format!("{}/{LIST}", self.folder)
    }

    fn piece_name(&self, number: FileNumber, piece: Piece) -> String {
        format!("{}/files/{number}-{}", self.folder, piece.offset / PIECE_BYTES)
    }

    /// Sends a request, and repeats it after a temporary failure.
    async fn request<T, F: Future<Output = Result<T, StoreError>>>(
        &self,
        send: impl Fn() -> F,
    ) -> Result<T, Error> {
        let timed_out = |_| {
            let message = format!("{} did not respond within {REQUEST_TIMEOUT:?}", self.store.location());
            Err(StoreError::new(StoreErrorKind::Unavailable, message))
        };
        let attempts = async move {
            let (mut attempt, mut pause) = (1, FIRST_PAUSE);
            loop {
                match timeout(REQUEST_TIMEOUT, send()).await.unwrap_or_else(timed_out) {
                    Err(error) if error.kind() == StoreErrorKind::Unavailable && attempt < ATTEMPTS => {}
                    result => return result.map_err(Error::from),
                }
                sleep(pause).await;
                (attempt, pause) = (attempt + 1, pause * 2);
            }
        };
        self.stop.run_until_cancelled(attempts).await.unwrap_or_else(|| Err(Error::shutting_down()))
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, Error> {
        self.request(|| self.store.get(name)).await
    }

    /// Returns the name of each piece in the store, with the number of its file.
    async fn stored_pieces(&self) -> Result<Vec<(String, FileNumber)>, Error> {
        let prefix = format!("{}/files/", self.folder);
        let names = self.request(|| self.store.list(&prefix, "")).await?;
        let numbered = names.into_iter().filter_map(|name| {
            let number = name.strip_prefix(&prefix)?.split_once('-')?.0.parse().ok()?;
            Some((name, number))
        });
        Ok(numbered.collect())
    }

    /// Deletes objects until the first failure. The next backup deletes the rest.
    async fn delete(&self, names: Vec<String>) {
        for name in names {
            if let Err(error) = self.request(|| self.store.delete(&name)).await {
                tracing::debug!(%name, %error, "cannot remove an obsolete backup file");
                return;
            }
        }
    }
}

#[async_trait]
impl BackupSource for StoreBackup {
    fn location(&self) -> String {
        format!("{}/{}", self.store.location(), self.folder)
    }

    fn file_location(&self, number: FileNumber) -> String {
        format!("{}/files/{number}-*", self.location())
    }

    async fn read_list(&self) -> Result<Option<String>, Error> {
        Ok(self.get(&self.list_name()).await?.map(|(text, _)| String::from_utf8_lossy(&text).into_owned()))
    }

    async fn read_piece(&self, number: FileNumber, piece: Piece) -> Result<Option<Bytes>, Error> {
        Ok(self.get(&self.piece_name(number, piece)).await?.map(|(bytes, _)| bytes))
    }
}

#[async_trait]
impl BackupDestination for StoreBackup {
    async fn begin(&mut self) -> Result<Option<String>, Error> {
        // Rule 1 protects nothing on a store that ignores conditions.
        self.request(|| check(self.store.as_ref(), CheckDepth::Short, &self.random)).await?.to_result()?;
        let (bytes, tag) = self.get(&self.list_name()).await?.unzip();
        let text = bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let highest = match text.as_deref().map(BackupList::decode) {
            // Every backup writes a new metadata file, so the newest file has the generation of the list.
            Some(Ok(list)) => list.numbers().last().copied(),
            // Start above the files of the lost list, so that the commit removes them.
            None | Some(Err(_)) => self.stored_pieces().await?.into_iter().map(|(_, number)| number).max(),
        };
        (self.replaced, self.generation) = (tag, highest.unwrap_or(0) / GENERATION_UNIT + 1);
        Ok(text)
    }

    fn new_number(&mut self) -> FileNumber {
        self.generation.wrapping_mul(GENERATION_UNIT).wrapping_add(self.random.next_u64().into())
    }

    async fn write_piece(&mut self, number: FileNumber, piece: Piece, bytes: Bytes) -> Result<(), Error> {
        let name = self.piece_name(number, piece);
        self.uncommitted.push(name.clone());
        self.request(|| self.store.put(&name, bytes.clone())).await
    }

    async fn commit(&mut self, list: &BackupList) -> Result<(), Error> {
        // A swap that fails may still take effect later, so from here on the new files must stay.
        self.uncommitted.clear();
        let (name, text) = (self.list_name(), list.encode());
        let bytes = Bytes::from(text.clone());
        let swapped = self.request(|| self.store.swap(&name, self.replaced.clone(), bytes.clone())).await?;
        // A repeated swap is refused if an earlier attempt has succeeded.
        if swapped == Swapped::Refused && self.read_list().await? != Some(text) {
            let message = format!(
                "{}: another process wrote this backup at the same time, and its backup was kept; try again",
                self.location()
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let listed = list.numbers();
        let mut obsolete = self.stored_pieces().await.unwrap_or_default();
        obsolete
            .retain(|(_, number)| number / GENERATION_UNIT <= self.generation && !listed.contains(number));
        self.delete(obsolete.into_iter().map(|(name, _)| name).collect()).await;
        Ok(())
    }

    async fn discard(&mut self) {
        let names = std::mem::take(&mut self.uncommitted);
        self.delete(names).await;
    }

    async fn neighbour_names(&self) -> Result<Vec<String>, Error> {
        let prefix = self.folder.trim_end_matches(|letter| letter != '/');
        let objects = self.request(|| self.store.list(prefix, "")).await?;
        let names = objects.iter().filter_map(|object| Some(object.strip_prefix(prefix)?.split_once('/')?.0));
        Ok(names.map(str::to_owned).collect())
    }

    async fn remove(&self) -> Result<(), Error> {
        let list = self.list_name();
        self.request(|| self.store.delete(&list)).await?;
        self.delete(self.stored_pieces().await?.into_iter().map(|(name, _)| name).collect()).await;
        Ok(())
    }
}
