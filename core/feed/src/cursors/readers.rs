//! [`Readers`]: the named readers of a tree, for which the log is retained.
//!
//! A reader retains the log until it has been idle for its time to live (TTL). A reader is idle while it has no open
//! read and sends no requests. Only time during which this process runs is counted, so the wall clock has no effect. A
//! restart loses at most 1% of the TTL from the idle time, and never more than an hour.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::reader_user::ReaderUser;
use super::registry::{Registry, ReportOutcome};
use super::stored_reader::StoredReader;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Incarnation, ReaderName, TreeName};
use crate::limits::MAX_KEY_BYTES;
use crate::meta::{MetaChange, MetaStore, keys};
use crate::units::HumanDuration;

/// The prefix of a reader's name among the consumers of a log.
pub const READER: &str = "reader ";
/// The maximum number of readers per tree.
const MOST: usize = 1_000;
/// The default TTL of a new reader.
const TTL: Duration = Duration::from_hours(7 * 24);

/// Returns the name under which a reader is registered as a consumer of the log.
pub fn consumer_of_reader(reader: &ReaderName) -> String {
    format!("{READER}{reader}")
}

/// The status of a named reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReaderInfo {
    /// The name of the reader.
    pub name: ReaderName,
    /// How long the reader may be idle before the log is no longer retained for it.
    pub ttl: Duration,
    /// How long the reader has been idle.
    pub silent: Duration,
    /// The number of open reads under this name.
    pub open: usize,
    /// Whether the TTL has expired, so that the log is no longer retained for the reader.
    pub is_over: bool,
}

struct Known {
    stored: StoredReader,
    /// The name of the token to which the reader belongs. Readers of earlier releases have none until they are opened.
    owner: Option<String>,
    /// The last acknowledged position in the log.
    cursor: Option<Cursor>,
    open: usize,
    /// The start of the idle time that is not yet included in `stored.silent`.
    since: Instant,
}

impl Known {
    fn silent(&self) -> Duration {
        if self.open > 0 { Duration::ZERO } else { self.stored.silent + self.since.elapsed() }
    }

    /// Resets the idle time.
    fn hear(&mut self) {
        (self.stored.silent, self.since) = (Duration::ZERO, Instant::now());
    }

    /// Returns the interval at which the idle time is stored.
    fn step(&self) -> Duration {
        (self.stored.ttl / 100).clamp(Duration::from_secs(1), Duration::from_hours(1))
    }

    fn is_overdue(&self) -> bool {
        self.open == 0 && !self.stored.is_over && self.silent() >= self.stored.ttl
    }

    /// Returns the time until the idle time must be checked, or `None` if the reader is active or expired.
    fn due_in(&self) -> Option<Duration> {
        let left = self.stored.ttl.saturating_sub(self.silent());
        let step = self.step().saturating_sub(self.since.elapsed());
        (self.open == 0 && !self.stored.is_over).then(|| left.min(step))
    }
}

/// The named readers of one tree.
pub struct Readers {
    meta: Arc<dyn MetaStore>,
    registry: Arc<Registry>,
    prefix: String,
    owner_prefix: String,
    known: Mutex<BTreeMap<ReaderName, Known>>,
    /// Notified when a read is closed.
    changed: Notify,
    /// Serializes changes to the stored readers.
    changing: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Readers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Readers").field("known", &self.list()).finish_non_exhaustive()
    }
}

/// An open read under a reader's name. The reader is not idle while this value exists.
#[derive(Debug)]
pub struct OpenReader {
    readers: Arc<Readers>,
    name: ReaderName,
    position: Option<String>,
}

impl Drop for OpenReader {
    fn drop(&mut self) {
        if let Some(known) = self.readers.known.lock().get_mut(&self.name) {
            known.open = known.open.saturating_sub(1);
            known.hear();
        }
        self.readers.changed.notify_one();
    }
}

impl OpenReader {
    /// Returns the last acknowledged position when the read was opened, or `None` for a new reader.
    pub fn position(&self) -> Option<&str> {
        self.position.as_deref()
    }

    /// Moves the reader to `position` and retains the log from `cursor`, regardless of earlier acknowledgements.
    ///
    /// # Errors
    /// Fails if the position cannot be stored.
    pub async fn begin_at(&self, cursor: Cursor, position: &str) -> Result<(), Error> {
        self.readers.note(&self.name, Some(cursor), position).await?;
        self.readers.registry.hold(&consumer_of_reader(&self.name), cursor);
        Ok(())
    }

    /// Durably records that the reader has processed everything before `position`.
    ///
    /// # Errors
    /// Fails like [`Readers::acknowledge`].
    pub async fn acknowledge(&self, cursor: Cursor, position: &str) -> Result<(), Error> {
        self.readers.acknowledge(&self.name, cursor, position).await
    }
}

impl Readers {
    /// Loads the readers of a tree. Their log positions come from `registry`.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read or contains an invalid entry.
    pub async fn open(
        meta: Arc<dyn MetaStore>,
        tree: &TreeName,
        registry: Arc<Registry>,
    ) -> Result<Self, Error> {
        let (prefix, mut known) = (keys::READER.of(tree), BTreeMap::new());
        let cursors: BTreeMap<String, Option<Cursor>> = registry.stored().into_iter().collect();
        let owner_prefix = keys::READER_OWNER.of(tree);
        let owners: BTreeMap<_, _> = meta.list(&owner_prefix).await?.into_iter().collect();
        let mut lost = Vec::new();
        for (key, value) in meta.list(&prefix).await? {
            let name = ReaderName::new(&key[prefix.len()..]).ok();
            let Some((name, mut stored)) = name.zip(StoredReader::decode(&value)) else {
                return Err(Error::new(
                    ErrorKind::Corrupt,
                    format!("the stored reader {key} cannot be read"),
                ));
            };
            if let Some(beyond) = stored.cursor().filter(|cursor| registry.has_lost(*cursor)) {
                // The log went back. Use incarnation 0, which no log has. Otherwise the log would grow past the
                // position again, and the reader would silently miss changes.
                let nowhere = Cursor { incarnation: Incarnation::new(0), ..beyond };
                stored.position = Some(nowhere.to_string());
                lost.push(MetaChange::put(key.clone(), stored.encode()));
                tracing::warn!(
                    tree = %tree,
                    reader = %name,
                    "the log went back and ends before a reader's position; the reader must start over"
                );
            }
            let cursor = cursors.get(&consumer_of_reader(&name)).copied().flatten();
            let owner = owners.get(&format!("{owner_prefix}{name}"));
            let owner = owner.map(|owner| String::from_utf8_lossy(owner).into_owned());
            known.insert(name, Known { stored, owner, cursor, open: 0, since: Instant::now() });
        }
        if !lost.is_empty() {
            meta.commit(lost).await?;
        }
        let (known, changed, changing) = (Mutex::new(known), Notify::new(), tokio::sync::Mutex::default());
        Ok(Self { meta, registry, prefix, owner_prefix, known, changed, changing })
    }

    /// Opens a read under `name`, creating the reader if needed. The log is retained for it once this returns.
    ///
    /// `ttl` replaces the reader's TTL, which is 7 days by default. If `anew` is true, the stored position is
    /// discarded, and an expired reader becomes usable again.
    ///
    /// # Errors
    /// Returns [`FellOff`](crate::error::ErrorDetail::FellOff) if the reader has expired, and `Conflict` if the tree
    /// has too many readers or the reader has followed only a prefix. Also fails if the reader cannot be stored.
    pub async fn enter(
        self: &Arc<Self>,
        name: &ReaderName,
        ttl: Option<Duration>,
        anew: bool,
    ) -> Result<OpenReader, Error> {
        self.enter_with_prefix(name, ttl, anew, &[], &ReaderUser::Unrestricted).await
    }

    /// Like [`enter`](Self::enter), for a read by `user` that skips the keys outside `key_prefix`.
    ///
    /// # Errors
    /// Also returns `Conflict` if the read would resume with keys that the previous one has skipped, `TooLarge` if
    /// the prefix is longer than any key, and `Refused` if the reader belongs to another token.
    pub async fn enter_with_prefix(
        self: &Arc<Self>,
        name: &ReaderName,
        ttl: Option<Duration>,
        anew: bool,
        key_prefix: &[u8],
        user: &ReaderUser,
    ) -> Result<OpenReader, Error> {
        if key_prefix.len() > MAX_KEY_BYTES {
            let message = format!("a reader's prefix can have at most {MAX_KEY_BYTES} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        // No escaped byte is the start of another, so `starts_with` gives the same result as on the bytes.
        let key_prefix = key_prefix.escape_ascii().to_string();
        let _one = self.changing.lock().await;
        let before = self.known.lock().get(name).map(|known| known.stored.clone());
        let owner = self.owner(name);
        user.check(name, owner.as_deref())?;
        let owner = owner.or_else(|| user.claim(anew && before.is_some()));
        if before.as_ref().is_some_and(|before| before.is_over) && !anew {
            return Err(self.fell_off(name));
        }
        let resumed = before.as_ref().filter(|before| before.position.is_some() && !anew);
        if let Some(resumed) = resumed.filter(|resumed| !key_prefix.starts_with(&resumed.key_prefix)) {
            let message = format!(
                "reader {name} has skipped the keys outside the prefix \"{}\"; resume with that prefix, \
                 or start over from the beginning or from now",
                resumed.key_prefix
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        if before.is_none() && self.known.lock().len() >= MOST {
            self.make_room().await?;
        }
        let ttl = ttl.or(before.as_ref().map(|before| before.ttl)).unwrap_or(TTL);
        let position = before.and_then(|before| before.position).filter(|_| !anew);
        let stored = StoredReader { ttl, position: position.clone(), key_prefix, ..StoredReader::default() };
        let owner_key = format!("{}{name}", self.owner_prefix);
        let owner_change = match &owner {
            Some(owner) => MetaChange::put(owner_key, owner.clone()),
            None => MetaChange::delete(owner_key),
        };
        self.meta.commit(vec![self.put(name, &stored), owner_change]).await?;
        self.registry.register(&consumer_of_reader(name)).await?;
        let mut readers = self.known.lock();
        let open = readers.get(name).map_or(0, |known| known.open) + 1;
        readers.insert(name.clone(), Known { stored, owner, cursor: None, open, since: Instant::now() });
        Ok(OpenReader { readers: self.clone(), name: name.clone(), position })
    }

    /// Durably records that a reader has processed everything before `position`.
    ///
    /// `position` is the text from which the reader resumes, and `cursor` is the first log position that it still
    /// needs. A position older than the last one is ignored.
    ///
    /// # Errors
    /// Returns `NotFound` if the reader does not exist, and [`FellOff`](crate::error::ErrorDetail::FellOff) if it has
    /// expired. Also fails if the position cannot be stored.
    pub async fn acknowledge(&self, name: &ReaderName, cursor: Cursor, position: &str) -> Result<(), Error> {
        let last =
            self.known.lock().get(name).filter(|known| !known.stored.is_over).and_then(|known| known.cursor);
        if last.is_some_and(|last| last.incarnation == cursor.incarnation && last.lsn > cursor.lsn) {
            self.hear(name);
            return Ok(());
        }
        self.note(name, Some(cursor), position).await?;
        let consumer = consumer_of_reader(name);
        if self.registry.report(&consumer, cursor) == ReportOutcome::Unknown {
            // The reader's expiry released the log but could not be stored, so the reader still exists.
            self.registry.register(&consumer).await?;
            self.registry.report(&consumer, cursor);
        }
        Ok(())
    }

    /// Checks that `user` may move a reader.
    ///
    /// # Errors
    /// Returns `Refused` if the reader belongs to another token.
    pub fn check_user(&self, name: &ReaderName, user: &ReaderUser) -> Result<(), Error> {
        user.check(name, self.owner(name).as_deref())
    }

    fn owner(&self, name: &ReaderName) -> Option<String> {
        self.known.lock().get(name)?.owner.clone()
    }

    async fn remove(&self, name: &ReaderName) -> Result<(), Error> {
        let deletes =
            [&self.prefix, &self.owner_prefix].map(|prefix| MetaChange::delete(format!("{prefix}{name}")));
        self.meta.commit(deletes.into()).await?;
        self.known.lock().remove(name);
        Ok(())
    }

    /// Removes an expired reader to make room for a new one.
    async fn make_room(&self) -> Result<(), Error> {
        let oldest = {
            let known = self.known.lock();
            let over = known.iter().filter(|(_, known)| known.stored.is_over);
            over.min_by_key(|(_, known)| known.since).map(|(name, _)| name.clone())
        };
        let Some(oldest) = oldest else {
            let said =
                format!("there are {MOST} readers already; see `tidewire readers list` and remove some");
            return Err(Error::new(ErrorKind::Conflict, said));
        };
        self.remove(&oldest).await
    }

    /// Waits until a reader has been idle for its TTL, and returns its name so that the caller can [end](Self::end) it.
    ///
    /// While waiting, it periodically stores each reader's idle time. It is cancel-safe, and only one task may call it.
    pub async fn overdue(&self) -> ReaderName {
        loop {
            let due = self.known.lock().values().filter_map(Known::due_in).min();
            let waits = async {
                match due {
                    Some(due) => sleep(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! { biased;
                () = waits => {}
                () = self.changed.notified() => continue,
            }
            if let Some((name, _)) = self.known.lock().iter().find(|(_, known)| known.is_overdue()) {
                return name.clone();
            }
            self.store_silence().await;
        }
    }

    /// Expires an overdue reader. Awaits `release`, which must release the reader's hold on the log, and returns its
    /// result.
    ///
    /// Returns `None` if the reader has become active again. Other readers wait until `release` completes.
    ///
    /// # Errors
    /// Fails if `release` fails or the expiry cannot be stored. The reader then remains overdue.
    pub async fn end<T>(
        &self,
        name: &ReaderName,
        release: impl Future<Output = Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        let _one = self.changing.lock().await;
        let overdue =
            self.known.lock().get(name).filter(|known| known.is_overdue()).map(|known| known.stored.clone());
        let Some(stored) = overdue else { return Ok(None) };
        let released = release.await?;
        let stored = StoredReader { is_over: true, position: None, ..stored };
        self.store([(name, &stored)]).await?;
        if let Some(known) = self.known.lock().get_mut(name) {
            known.stored = stored;
        }
        Ok(Some(released))
    }

    /// Removes a reader. Awaits `release`, which must release the reader's hold on the log, and returns its result.
    ///
    /// # Errors
    /// Returns `NotFound` if the reader does not exist. Also fails if `release` fails or the removal cannot be stored.
    pub async fn forget<T>(
        &self,
        name: &ReaderName,
        release: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let _one = self.changing.lock().await;
        if !self.known.lock().contains_key(name) {
            return Err(Error::new(ErrorKind::NotFound, format!("there is no reader {name}")));
        }
        let released = release.await?;
        self.remove(name).await?;
        Ok(released)
    }

    /// Returns all readers, sorted by name.
    pub fn list(&self) -> Vec<ReaderInfo> {
        let known = self.known.lock();
        let info = |(name, known): (&ReaderName, &Known)| ReaderInfo {
            name: name.clone(),
            ttl: known.stored.ttl,
            silent: known.silent(),
            open: known.open,
            is_over: known.stored.is_over,
        };
        known.iter().map(info).collect()
    }

    /// Returns the last acknowledged position of a reader, or `None` if it is unknown, new or expired.
    pub fn position(&self, name: &ReaderName) -> Option<String> {
        self.known.lock().get(name)?.stored.position.clone()
    }

    /// Returns whether a reader was last opened with exactly this prefix, or `None` if it is unknown.
    pub fn has_prefix(&self, name: &ReaderName, key_prefix: &[u8]) -> Option<bool> {
        Some(self.known.lock().get(name)?.stored.key_prefix == key_prefix.escape_ascii().to_string())
    }

    fn hear(&self, name: &ReaderName) {
        self.known.lock().get_mut(name).into_iter().for_each(Known::hear);
    }

    /// Stores the position from which a reader resumes.
    async fn note(&self, name: &ReaderName, cursor: Option<Cursor>, position: &str) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let stored = self.known.lock().get(name).map(|known| known.stored.clone()).ok_or_else(|| {
            let said = format!("there is no reader {name}; read changes under this name to create it");
            Error::new(ErrorKind::NotFound, said)
        })?;
        if stored.is_over {
            return Err(self.fell_off(name));
        }
        let stored = StoredReader { silent: Duration::ZERO, position: Some(position.to_owned()), ..stored };
        self.store([(name, &stored)]).await?;
        if let Some(known) = self.known.lock().get_mut(name) {
            (known.stored, known.cursor, known.since) = (stored, cursor, Instant::now());
        }
        Ok(())
    }

    async fn store_silence(&self) {
        let _one = self.changing.lock().await;
        let silent: Vec<(ReaderName, StoredReader)> = {
            let mut known = self.known.lock();
            let due = known.iter_mut().filter(|(_, known)| known.due_in().is_some_and(|due| due.is_zero()));
            let counted = due.map(|(name, known)| {
                (known.stored.silent, known.since) = (known.silent(), Instant::now());
                (name.clone(), known.stored.clone())
            });
            counted.collect()
        };
        if let Err(error) = self.store(silent.iter().map(|(name, stored)| (name, stored))).await {
            tracing::warn!(%error, "cannot store the idle time of readers; a restart uses the last stored value");
        }
    }

    async fn store(
        &self,
        readers: impl IntoIterator<Item = (&ReaderName, &StoredReader)>,
    ) -> Result<(), Error> {
        let puts: Vec<MetaChange> =
            readers.into_iter().map(|(name, stored)| self.put(name, stored)).collect();
        if puts.is_empty() { Ok(()) } else { Ok(self.meta.commit(puts).await?) }
    }

    fn put(&self, name: &ReaderName, stored: &StoredReader) -> MetaChange {
        MetaChange::put(format!("{}{name}", self.prefix), stored.encode())
    }

    fn fell_off(&self, name: &ReaderName) -> Error {
        let ttl = self.known.lock().get(name).map_or(TTL, |known| known.stored.ttl);
        Error::fell_off(format!(
            "reader {name} expired after being idle for its time to live of {}, so the log is no longer \
             retained for it; start over from the beginning to get all data in the tree, or from now",
            HumanDuration::from(ttl)
        ))
    }
}

#[cfg(test)]
#[path = "readers_tests.rs"]
mod tests;
