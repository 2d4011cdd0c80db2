//! [`Readers`]: the named readers of a tree's changes, for which its log is kept.
//!
//! A reader is a consumer of the log until it has been silent for longer than its time to live. Silence is the time in which
//! this process runs, and neither a reading of that name is open nor a request of it comes. The time of day plays no part.
//! A restart loses a hundredth of the time to live at most, an hour at most.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::registry::{Registry, ReportOutcome};
use super::stored_reader::StoredReader;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Incarnation, ReaderName, TreeName};
use crate::meta::{MetaChange, MetaStore};
use crate::units::HumanDuration;

/// How names of readers begin among the consumers of a log.
pub const READER: &str = "reader ";
/// How many readers a tree may have.
const MOST: usize = 1_000;
/// The time to live of a reader that is new and names none.
const TTL: Duration = Duration::from_hours(7 * 24);

/// The name of a reader among the consumers of a log.
pub fn consumer_of_reader(reader: &ReaderName) -> String {
    format!("{READER}{reader}")
}

/// A named reader at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReaderInfo {
    /// Its name.
    pub name: ReaderName,
    /// For how long of silence the log is kept for it.
    pub ttl: Duration,
    /// For how long it has been silent.
    pub silent: Duration,
    /// How many readings of this name are open.
    pub open: usize,
    /// Its time to live is over: the log is not kept for it any more.
    pub is_over: bool,
}

struct Known {
    stored: StoredReader,
    /// The last acknowledged position in the log.
    cursor: Option<Cursor>,
    open: usize,
    /// Silence counts from here on, beside what is stored.
    since: Instant,
}

impl Known {
    fn silent(&self) -> Duration {
        if self.open > 0 { Duration::ZERO } else { self.stored.silent + self.since.elapsed() }
    }

    /// It was heard at this moment.
    fn hear(&mut self) {
        (self.stored.silent, self.since) = (Duration::ZERO, Instant::now());
    }

    /// How often its silence is stored.
    fn step(&self) -> Duration {
        (self.stored.ttl / 100).clamp(Duration::from_secs(1), Duration::from_hours(1))
    }

    fn is_overdue(&self) -> bool {
        self.open == 0 && !self.stored.is_over && self.silent() >= self.stored.ttl
    }

    /// When its silence has to be looked at; None while it is heard, or once it is over.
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
    known: Mutex<BTreeMap<ReaderName, Known>>,
    /// Somebody came or went.
    changed: Notify,
    /// One beginning or end of a reader at a time.
    changing: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Readers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Readers").field("known", &self.list()).finish_non_exhaustive()
    }
}

/// A reading under a name: while it is there, the reader is not silent.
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
    /// What the reader acknowledged last; None for a new one.
    pub fn position(&self) -> Option<&str> {
        self.position.as_deref()
    }

    /// The reader goes on here, and needs the log from `cursor` on, whatever it acknowledged before.
    ///
    /// # Errors
    /// When it cannot be stored.
    pub async fn begin_at(&self, cursor: Cursor, position: &str) -> Result<(), Error> {
        self.readers.note(&self.name, Some(cursor), position).await?;
        self.readers.registry.hold(&consumer_of_reader(&self.name), cursor);
        Ok(())
    }

    /// The reader is done with everything before a position, durably.
    ///
    /// # Errors
    /// As [`Readers::acknowledge`].
    pub async fn acknowledge(&self, cursor: Cursor, position: &str) -> Result<(), Error> {
        self.readers.acknowledge(&self.name, cursor, position).await
    }
}

impl Readers {
    /// Reads the readers of a tree. `registry` has their positions.
    ///
    /// # Errors
    /// When the store cannot be read, or holds something else there.
    pub async fn open(
        meta: Arc<dyn MetaStore>,
        tree: &TreeName,
        registry: Arc<Registry>,
    ) -> Result<Self, Error> {
        let (prefix, mut known) = (format!("reader/{tree}/"), BTreeMap::new());
        let cursors: BTreeMap<String, Option<Cursor>> = registry.stored().into_iter().collect();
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
                // No log has incarnation 0. Under its own, this log would grow past the position, and the reader would miss changes.
                let nowhere = Cursor { incarnation: Incarnation::new(0), ..beyond };
                stored.position = Some(nowhere.to_string());
                lost.push(MetaChange::put(key.clone(), stored.encode()));
                tracing::warn!(tree = %tree, reader = %name, "the log ends before the position of a reader: it went back, and the reader has to begin anew");
            }
            let cursor = cursors.get(&consumer_of_reader(&name)).copied().flatten();
            known.insert(name, Known { stored, cursor, open: 0, since: Instant::now() });
        }
        if !lost.is_empty() {
            meta.commit(lost).await?;
        }
        let (known, changed, changing) = (Mutex::new(known), Notify::new(), tokio::sync::Mutex::default());
        Ok(Self { meta, registry, prefix, known, changed, changing })
    }

    /// Begins a reading under a name. The log is kept for it when this returns. `ttl` changes that of a reader which is
    /// there; a new one has 7 days without it. With `anew` it goes on nowhere, and one that was silent for too long is as
    /// good as new.
    ///
    /// # Errors
    /// [`FellOff`](crate::error::ErrorDetail::FellOff) when the reader was silent for too long; `Conflict` when there are too
    /// many; or when it cannot be stored.
    pub async fn enter(
        self: &Arc<Self>,
        name: &ReaderName,
        ttl: Option<Duration>,
        anew: bool,
    ) -> Result<OpenReader, Error> {
        let _one = self.changing.lock().await;
        let before = self.known.lock().get(name).map(|known| known.stored.clone());
        if before.as_ref().is_some_and(|before| before.is_over) && !anew {
            return Err(self.fell_off(name));
        }
        if before.is_none() && self.known.lock().len() >= MOST {
            self.make_room().await?;
        }
        let ttl = ttl.or(before.as_ref().map(|before| before.ttl)).unwrap_or(TTL);
        let position = before.and_then(|before| before.position).filter(|_| !anew);
        let stored = StoredReader { ttl, position: position.clone(), ..StoredReader::default() };
        self.store([(name, &stored)]).await?;
        self.registry.register(&consumer_of_reader(name)).await?;
        let mut readers = self.known.lock();
        let open = readers.get(name).map_or(0, |known| known.open) + 1;
        readers.insert(name.clone(), Known { stored, cursor: None, open, since: Instant::now() });
        Ok(OpenReader { readers: self.clone(), name: name.clone(), position })
    }

    /// A reader is done with everything before a position, durably. `position` is where it goes on, as text, and `cursor` from
    /// where on it needs the log. An older position than the last one changes nothing.
    ///
    /// # Errors
    /// `NotFound` when there is no such reader; [`FellOff`](crate::error::ErrorDetail::FellOff) when it was silent for too
    /// long; or when it cannot be stored.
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
            // Its end was begun and could not be stored: it is a reader still.
            self.registry.register(&consumer).await?;
            self.registry.report(&consumer, cursor);
        }
        Ok(())
    }

    /// Forgets one that was silent for too long, so that another one can be.
    async fn make_room(&self) -> Result<(), Error> {
        let oldest = {
            let known = self.known.lock();
            let over = known.iter().filter(|(_, known)| known.stored.is_over);
            over.min_by_key(|(_, known)| known.since).map(|(name, _)| name.clone())
        };
        let Some(oldest) = oldest else {
            let said = format!("there are {MOST} readers already; remove some: `tidewire readers list`");
            return Err(Error::new(ErrorKind::Conflict, said));
        };
        self.meta.commit(vec![MetaChange::delete(format!("{}{oldest}", self.prefix))]).await?;
        self.known.lock().remove(&oldest);
        Ok(())
    }

    /// Waits until a reader was silent for too long, and names it: the caller [ends](Self::end) it. Stores from time to time how long each is silent. Cancel-safe; for one task.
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

    /// Ends a reader whose time to live is over: `release` gives up its hold on the log, and its answer comes back. None if the
    /// reader was heard meanwhile. Other readers wait until `release` is done.
    ///
    /// # Errors
    /// When that fails, or cannot be stored; then the reader is overdue still.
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

    /// Forgets a reader: `release` gives up its hold on the log, and its answer comes back.
    ///
    /// # Errors
    /// `NotFound` when there is no such reader; or when that fails, or cannot be stored.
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
        self.meta.commit(vec![MetaChange::delete(format!("{}{name}", self.prefix))]).await?;
        self.known.lock().remove(name);
        Ok(released)
    }

    /// All readers, by name.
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

    fn hear(&self, name: &ReaderName) {
        self.known.lock().get_mut(name).into_iter().for_each(Known::hear);
    }

    /// Stores where a reader goes on.
    async fn note(&self, name: &ReaderName, cursor: Option<Cursor>, position: &str) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let stored = self.known.lock().get(name).map(|known| known.stored.clone()).ok_or_else(|| {
            let said = format!("there is no reader {name}; a reading of changes under this name makes one");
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
            tracing::warn!(%error, "how long readers are silent is not stored; a restart counts from before");
        }
    }

    async fn store(
        &self,
        readers: impl IntoIterator<Item = (&ReaderName, &StoredReader)>,
    ) -> Result<(), Error> {
        let put = |(name, stored): (&ReaderName, &StoredReader)| {
            MetaChange::put(format!("{}{name}", self.prefix), stored.encode())
        };
        let puts: Vec<MetaChange> = readers.into_iter().map(put).collect();
        if puts.is_empty() { Ok(()) } else { Ok(self.meta.commit(puts).await?) }
    }

    fn fell_off(&self, name: &ReaderName) -> Error {
        let ttl = self.known.lock().get(name).map_or(TTL, |known| known.stored.ttl);
        Error::fell_off(format!(
            "reader {name} was silent for its time to live of {}, and the log is not kept for it any more: begin anew from \
             the beginning, with all that the tree holds, or from now",
            HumanDuration::from(ttl)
        ))
    }
}

#[cfg(test)]
#[path = "readers_tests.rs"]
mod tests;
