//! [`Registry`]: the consumers of one tree's log (peers, sinks and named readers) and their positions.
//!
//! A consumer is registered durably before it receives its first record. A reported position stays in memory until the
//! next [`flush`](Registry::flush), and garbage collection uses only stored positions. Reports never move a position
//! backward within an incarnation.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::expiry_marks::ExpiryMarks;
use super::stored_sink::StoredSink;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Incarnation, Lsn, SeedNumber, SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};

/// The prefix of a sink's name among the consumers of a log.
pub const SINK: &str = "sink ";
/// The prefix of the name of a source that collects the tree.
pub const SOURCE: &str = "source ";

/// Returns the name under which a sink is registered as a consumer of the log.
pub fn consumer_of(sink: &SinkName) -> String {
    format!("{SINK}{sink}")
}

/// The reported and stored positions of one consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) reported: Option<Cursor>,
    pub(super) stored: Option<Cursor>,
    /// Whether the last report was below the retained log.
    pub(super) fell_off: bool,
    /// Whether a rejected report has been logged.
    pub(super) warned: bool,
    /// Whether the consumer is still expected to announce the position from which it needs the log.
    pub(super) awaited: bool,
    /// The stored number of the last seed whose rows the sink has delivered.
    pub(super) filled: SeedNumber,
    /// Whether the log ended before the stored position when it was opened.
    pub(super) is_lost: bool,
}

/// The range of positions that is currently valid in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// The incarnation of the log.
    pub incarnation: Incarnation,
    /// The lowest position that is retained.
    pub floor: Lsn,
    /// The end of the applied log.
    pub head: Lsn,
}

/// The result of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportOutcome {
    /// The position was accepted and is stored by the next flush.
    Taken,
    /// The position does not advance the consumer.
    Unmoved,
    /// The log no longer contains the position. The consumer no longer retains any of the log.
    FellOff,
    /// The position belongs to another incarnation or is past the end of the log.
    Refused,
    /// No consumer of this name is registered.
    Unknown,
}

/// The stored state of a registered consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// The name of the consumer.
    pub name: String,
    /// The stored position, or `None` if the consumer has not reported one and needs the whole log.
    pub stored: Option<Cursor>,
    /// Whether the consumer reported a position that was already trimmed.
    pub fell_off: bool,
}

type LogWindow = Box<dyn Fn() -> Window + Send + Sync>;
/// Computes the position of a consumer, or returns `None` if it is unknown at the moment.
type DerivedPosition = Arc<dyn Fn() -> Option<Cursor> + Send + Sync>;

/// Tracks the consumers of one tree's log and stores their positions.
pub struct Registry {
    pub(super) meta: Arc<dyn MetaStore>,
    prefix: String,
    filled_prefix: String,
    pub(super) sinks_prefix: String,
    pub(super) consumers: Mutex<BTreeMap<String, Position>>,
    /// The state that is stored with each sink's position.
    pub(super) sinks: Mutex<BTreeMap<String, StoredSink>>,
    /// The consumers that report nothing, because their positions follow from other data.
    derived: Mutex<BTreeMap<String, DerivedPosition>>,
    expiry_marks: ExpiryMarks,
    pub(super) log: Option<LogWindow>,
    /// The end of the log when it was opened. A stored position past it refers to changes that the log has lost.
    pub(super) opened_at: Option<Cursor>,
    /// Notified when a reported position needs to be stored.
    reported: Notify,
    /// Held by a garbage collection pass from reading the consumers until the log is trimmed, and by a registration: no
    /// consumer can appear between the decision and the trim.
    pub(super) pass: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registry").field("consumers", &*self.consumers.lock()).finish()
    }
}

impl Registry {
    /// Loads the consumers of a tree.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read or contains an invalid position. The log must not be trimmed then.
    pub async fn open(meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<Self, Error> {
        let (prefix, filled_prefix) = (keys::CURSOR.of(tree), keys::SEEDED.of(tree));
        let stored = read(meta.as_ref(), &prefix).await?;
        let mut consumers: BTreeMap<_, _> = stored
            .into_iter()
            .map(|(name, stored)| (name, Position { reported: stored, stored, ..Position::default() }))
            .collect();
        for (key, value) in meta.list(&filled_prefix).await? {
            let number = std::str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
            let number: u64 = number.ok_or_else(|| {
                Error::new(ErrorKind::Corrupt, format!("the stored number {key} cannot be read"))
            })?;
            if let Some(position) = consumers.get_mut(&key[filled_prefix.len()..]) {
                position.filled = SeedNumber::new(number);
            }
        }
        let sinks_prefix = keys::DESTINATION.of(tree);
        let sinks = Mutex::new(StoredSink::read(meta.as_ref(), &sinks_prefix).await?);
        let consumers = Mutex::new(consumers);
        let (reported, pass) = (Notify::new(), tokio::sync::Mutex::default());
        Ok(Self {
            expiry_marks: ExpiryMarks::open(meta.clone(), tree).await?,
            meta,
            prefix,
            filled_prefix,
            sinks_prefix,
            consumers,
            sinks,
            derived: Mutex::default(),
            log: None,
            opened_at: None,
            reported,
            pass,
        })
    }

    /// Durably registers a consumer and returns its stored position. This method is idempotent.
    ///
    /// A new consumer first waits for any running garbage collection pass. Once this returns, no record that the
    /// consumer may need is trimmed.
    ///
    /// # Errors
    /// Fails if the registration cannot be stored.
    pub async fn register(&self, consumer: &str) -> Result<Option<Cursor>, Error> {
        if let Some(position) = self.consumers.lock().get(consumer) {
            return Ok(position.stored);
        }
        let _no_pass = self.pass.lock().await;
        // A concurrent call may have registered the consumer, and even stored a position.
        if let Some(position) = self.consumers.lock().get(consumer) {
            return Ok(position.stored);
        }
        self.meta.commit(vec![MetaChange::put(self.key(consumer), Bytes::new())]).await?;
        Ok(self.consumers.lock().entry(consumer.to_owned()).or_default().stored)
    }

    /// [Registers](Self::register) several consumers in one transaction.
    ///
    /// # Errors
    /// Fails if the transaction fails, in which case no new consumer is registered.
    pub async fn register_all(&self, consumers: &[String]) -> Result<(), Error> {
        let new = || -> Vec<&String> {
            let known = self.consumers.lock();
            consumers.iter().filter(|consumer| !known.contains_key(*consumer)).collect()
        };
        if new().is_empty() {
            return Ok(());
        }
        let _no_pass = self.pass.lock().await;
        // Another call may have done it meanwhile.
        let new = new();
        let puts = new.iter().map(|consumer| MetaChange::put(self.key(consumer), Bytes::new()));
        self.meta.commit(puts.collect()).await?;
        let mut known = self.consumers.lock();
        new.into_iter().for_each(|consumer| _ = known.entry(consumer.clone()).or_default());
        Ok(())
    }

    /// [Registers](Self::register) a consumer whose position each [`flush`](Self::flush) computes, so that it needs no task.
    ///
    /// # Errors
    /// Fails if the registration cannot be stored.
    pub async fn register_derived(&self, consumer: &str, position: DerivedPosition) -> Result<(), Error> {
        self.register(consumer).await?;
        self.derived.lock().insert(consumer.to_owned(), position);
        Ok(())
    }

    /// Blocks new registrations while the guard is held. Garbage collection must take it before reading the consumers.
    pub async fn begin_pass(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.pass.lock().await
    }

    /// Records a consumer's progress, to be stored by the next flush.
    /// Ignores a position that is outside the log or earlier than the known position in the same incarnation.
    pub fn report(&self, consumer: &str, cursor: Cursor) -> ReportOutcome {
        self.take(consumer, cursor, false)
    }

    /// Marks a consumer as [unheard](Self::unheard) until it calls [`hold`](Self::hold).
    pub fn expect(&self, consumer: &str) {
        if let Some(position) = self.consumers.lock().get_mut(consumer) {
            position.awaited = true;
        }
    }

    /// Returns an expected consumer that has not announced its position yet, if there is one.
    pub fn unheard(&self) -> Option<String> {
        let consumers = self.consumers.lock();
        consumers.iter().find(|(_, position)| position.awaited).map(|(name, _)| name.clone())
    }

    /// Sets the position from which a consumer needs the log, to be stored by the next flush.
    ///
    /// Unlike [`report`](Self::report), this can move the position backward, for a consumer that was restored or is
    /// being seeded.
    pub fn hold(&self, consumer: &str, cursor: Cursor) -> ReportOutcome {
        self.take(consumer, cursor, true)
    }

    fn take(&self, consumer: &str, cursor: Cursor, may_go_back: bool) -> ReportOutcome {
        let window = self.log.as_ref().map(|log| log());
        let mut consumers = self.consumers.lock();
        let Some(position) = consumers.get_mut(consumer) else { return ReportOutcome::Unknown };
        let foreign = |window: Window| window.incarnation != cursor.incarnation || cursor.lsn > window.head;
        let outcome = if window.is_some_and(foreign) {
            ReportOutcome::Refused
        } else if window.is_some_and(|window| cursor.lsn < window.floor) {
            position.fell_off = true;
            ReportOutcome::FellOff
        } else {
            let back = position
                .reported
                .is_some_and(|known| known.incarnation == cursor.incarnation && known.lsn > cursor.lsn);
            if back && !may_go_back {
                return ReportOutcome::Unmoved;
            }
            let moved = position.reported != Some(cursor);
            // Only `hold` announces where the consumer starts. A progress report leaves the flag as it is.
            let awaited = position.awaited && !may_go_back;
            let Position { stored, filled, .. } = *position;
            *position = Position { reported: Some(cursor), stored, awaited, filled, ..Position::default() };
            if moved {
                self.reported.notify_one();
            }
            return if moved { ReportOutcome::Taken } else { ReportOutcome::Unmoved };
        };
        if !std::mem::replace(&mut position.warned, true) {
            tracing::warn!(consumer, %cursor, ?window, ?outcome, "ignoring a position that is not in this log");
        }
        outcome
    }

    /// Waits until a reported position needs to be stored. It never returns while no consumer makes progress.
    ///
    /// This method is cancel-safe, and only one task may call it.
    pub async fn unstored(&self) {
        let differs =
            |position: &Position| position.reported.is_some() && position.reported != position.stored;
        while !self.consumers.lock().values().any(differs) {
            self.reported.notified().await;
        }
    }

    /// Stores the positions reported since the last flush, in one transaction.
    ///
    /// # Errors
    /// Fails if the positions cannot be stored. The next flush retries them.
    pub async fn flush(&self) -> Result<(), Error> {
        let derived = self.derived.lock().clone();
        for (consumer, position) in derived {
            position().inspect(|cursor| _ = self.hold(&consumer, *cursor));
        }
        let changed: Vec<(String, Cursor)> = {
            let consumers = self.consumers.lock();
            let moved = consumers.iter().filter(|(_, position)| position.reported != position.stored);
            moved.filter_map(|(name, position)| Some((name.clone(), position.reported?))).collect()
        };
        if changed.is_empty() {
            return Ok(());
        }
        let puts = changed
            .iter()
            .map(|(name, cursor)| MetaChange::put(self.key(name), cursor.to_string().into_bytes()));
        self.meta.commit(puts.collect()).await?;
        let mut consumers = self.consumers.lock();
        for (name, cursor) in changed {
            if let Some(position) = consumers.get_mut(&name) {
                position.stored = Some(cursor);
            }
        }
        Ok(())
    }

    /// Stores a consumer's position immediately, in one transaction with `fence`, the condition of its lease.
    ///
    /// Ignores a position that is earlier than the known position in the same incarnation.
    ///
    /// # Errors
    /// Returns `Conflict` if the fence fails, and `NotFound` if the consumer is not registered. Also fails if the
    /// position cannot be stored.
    pub async fn store(&self, consumer: &str, cursor: Cursor, fence: MetaChange) -> Result<(), Error> {
        self.store_with(consumer, cursor, None, fence).await
    }

    /// Stores a position together with the sink's state.
    pub(super) async fn store_with(
        &self,
        consumer: &str,
        cursor: Cursor,
        sink: Option<StoredSink>,
        fence: MetaChange,
    ) -> Result<(), Error> {
        let window = self.log.as_ref().map(|log| log());
        let back = {
            let mut consumers = self.consumers.lock();
            let known = consumers.get_mut(consumer).ok_or_else(|| {
                Error::new(ErrorKind::NotFound, format!("{consumer:?} is not a consumer of this log"))
            })?;
            let back = known
                .stored
                .is_some_and(|stored| stored.incarnation == cursor.incarnation && stored.lsn >= cursor.lsn);
            let of_log = window.filter(|window| window.incarnation == cursor.incarnation);
            known.fell_off = of_log.is_some_and(|window| cursor.lsn < window.floor);
            let outside = window.is_some() && of_log.is_none_or(|window| cursor.lsn > window.head);
            // A position that the log does not hold pins nothing: the consumer gets an error when it reads.
            if known.fell_off || outside || (back && sink.is_none()) {
                return Ok(());
            }
            back
        };
        let put = MetaChange::put(self.key(consumer), cursor.to_string().into_bytes());
        let position = (!back).then_some(put);
        let beside = sink.as_ref().map(|sink| MetaChange::put(self.sink_key(consumer), sink.encode()));
        self.meta.commit([fence].into_iter().chain(position).chain(beside).collect()).await?;
        if let Some(position) = self.consumers.lock().get_mut(consumer).filter(|_| !back) {
            let filled = position.filled;
            *position =
                Position { reported: Some(cursor), stored: Some(cursor), filled, ..Position::default() };
        }
        if let Some(sink) = sink {
            self.sinks.lock().insert(consumer.to_owned(), sink);
        }
        Ok(())
    }

    /// Returns how far each sink has deleted expired values.
    pub fn expiry_marks(&self) -> &ExpiryMarks {
        &self.expiry_marks
    }

    /// Durably removes a consumer.
    ///
    /// # Errors
    /// Fails if the removal cannot be stored. The consumer then stays registered.
    pub async fn remove(&self, consumer: &str) -> Result<(), Error> {
        let keys = [self.key(consumer), self.filled_key(consumer), self.sink_key(consumer)];
        let removals = keys.into_iter().map(MetaChange::delete).chain([self.expiry_marks.removal(consumer)]);
        self.meta.commit(removals.collect()).await?;
        self.expiry_marks.forget(consumer);
        self.consumers.lock().remove(consumer);
        self.sinks.lock().remove(consumer);
        self.derived.lock().remove(consumer);
        Ok(())
    }

    /// Returns every consumer with its stored position. A consumer without one needs the whole log.
    pub fn stored(&self) -> Vec<(String, Option<Cursor>)> {
        self.consumers.lock().iter().map(|(name, position)| (name.clone(), position.stored)).collect()
    }

    /// Returns every consumer from memory, without reading the metadata store.
    pub fn consumers(&self) -> Vec<Consumer> {
        let consumers = self.consumers.lock();
        let known = consumers.iter().map(|(name, position)| Consumer {
            name: name.clone(),
            stored: position.stored,
            fell_off: position.fell_off,
        });
        known.collect()
    }

    /// Reads every consumer and its position from the metadata store.
    ///
    /// # Errors
    /// Fails if the store is unreadable, has an invalid position or lacks a consumer. The log must not be trimmed then.
    pub async fn read_stored(&self) -> Result<Vec<Consumer>, Error> {
        let stored = read(self.meta.as_ref(), &self.prefix).await?;
        let consumers = self.consumers.lock();
        if let Some(lost) = consumers.keys().find(|name| !stored.contains_key(*name)) {
            return Err(Error::new(
                ErrorKind::Corrupt,
                format!("consumer {lost:?} is missing from the metadata store; restart the server"),
            ));
        }
        let fell_off = |name: &str| consumers.get(name).is_some_and(|position| position.fell_off);
        Ok(stored
            .into_iter()
            .map(|(name, stored)| Consumer { fell_off: fell_off(&name), name, stored })
            .collect())
    }

    pub(super) fn filled_key(&self, consumer: &str) -> String {
        format!("{}{consumer}", self.filled_prefix)
    }

    pub(super) fn key(&self, consumer: &str) -> String {
        format!("{}{consumer}", self.prefix)
    }
}

async fn read(meta: &dyn MetaStore, prefix: &str) -> Result<BTreeMap<String, Option<Cursor>>, Error> {
    let mut stored = BTreeMap::new();
    for (key, value) in meta.list(prefix).await? {
        let cursor = decode(&value).ok_or_else(|| {
            Error::new(ErrorKind::Corrupt, format!("the stored position {key} cannot be read"))
        })?;
        stored.insert(key[prefix.len()..].to_owned(), cursor);
    }
    Ok(stored)
}

pub(super) fn decode(value: &[u8]) -> Option<Option<Cursor>> {
    if value.is_empty() {
        return Some(None);
    }
    std::str::from_utf8(value).ok()?.parse().ok().map(Some)
}

#[cfg(test)]
#[path = "registry_tests.rs"]
mod tests;
