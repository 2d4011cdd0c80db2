//! [`MemSink`]: a destination in memory, for tests of the code that drives sinks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use super::conformance::DeliveredChange;
use crate::contract::Change;
use crate::error::SinkError;
use crate::feed::{Batch, Cursor};
use crate::id::Version;
use crate::record::Kind;
use crate::sink::contract::{Sink, SinkContext};
use crate::sink::stateful::StatefulSink;

/// How long the destination takes to make something durable.
const FLUSH: Duration = Duration::from_millis(1);

/// How often a sink that recognises its destination looks at it while nothing is outstanding.
const LOOK: Duration = Duration::from_secs(1);
/// How many keys it lists at once.
const KEYS: usize = 3;

/// The number of the next destination.
static NEXT: AtomicU64 = AtomicU64::new(1);
/// The number of each that was deleted.
const DELETED: u64 = 0;

struct Destination {
    /// Tells it from others, but for those that were deleted.
    number: u64,
    changes: Vec<Change>,
    closed: u64,
}

impl Default for Destination {
    fn default() -> Self {
        Self { number: NEXT.fetch_add(1, Ordering::Relaxed), changes: Vec::new(), closed: 0 }
    }
}

/// The durable data of a [`MemSink`]. Cheap to clone; outlives its sinks.
#[derive(Clone, Default)]
pub struct MemDestination(Arc<Mutex<Destination>>);

impl MemDestination {
    /// Creates an empty destination.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a sink for this destination, as a newly started process would.
    pub fn sink(&self) -> MemSink {
        MemSink { destination: self.clone(), run: None, flushing: Vec::new(), seen: None }
    }

    /// Creates a sink that implements [`StatefulSink`], and so detects a replaced destination.
    pub fn stateful_sink(&self) -> MemSink {
        MemSink { seen: Some(Seen::default()), ..self.sink() }
    }

    /// Replaces the destination with an empty one of the same name.
    pub fn replace(&self) {
        *self.0.lock() = Destination::default();
    }

    /// Deletes the destination, like a topic that has not been recreated.
    pub fn delete(&self) {
        *self.0.lock() = Destination { number: DELETED, ..Destination::default() };
    }

    /// Discards the newest `count` changes, as a restore from an older copy would.
    pub fn lose(&self, count: usize) {
        let changes = &mut self.0.lock().changes;
        let left = changes.len().saturating_sub(count);
        changes.truncate(left);
    }

    /// Returns all durable changes in delivery order.
    pub fn changes(&self) -> Vec<Change> {
        self.0.lock().changes.clone()
    }

    /// Returns all durable changes in the form that the conformance suite expects.
    pub fn held(&self) -> Vec<DeliveredChange> {
        let held = |change: &Change| {
            let value = (change.kind == Kind::Set).then(|| change.value.clone());
            DeliveredChange { key: change.key.clone(), value }
        };
        self.0.lock().changes.iter().map(held).collect()
    }

    /// Returns how many times a sink for this destination was closed.
    pub fn closed(&self) -> u64 {
        self.0.lock().closed
    }

    fn seen(&self) -> Seen {
        let destination = self.0.lock();
        Seen { number: destination.number, changes: destination.changes.len() }
    }

    pub(super) fn add(&self, changes: impl IntoIterator<Item = Change>) {
        self.0.lock().changes.extend(changes);
    }
}

pub(super) struct SinkRun {
    pub(super) ctx: SinkContext,
    pub(super) written: Cursor,
    pub(super) durable: Cursor,
}

/// The identity and change count of the destination when the sink last checked it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Seen {
    number: u64,
    changes: usize,
}

impl Seen {
    fn read(state: &[u8]) -> Option<Self> {
        let (number, changes) = std::str::from_utf8(state).ok()?.split_once(' ')?;
        Some(Self { number: number.parse().ok()?, changes: changes.parse().ok()? })
    }

    /// Whether this can be seen after something else was.
    fn follows(self, before: Self) -> Result<Self, SinkError> {
        if self.number != before.number {
            return Err(match self.number == DELETED {
                true => SinkError::destination_gone("it was deleted"),
                false => SinkError::destination_changed("it was replaced"),
            });
        }
        if self.changes < before.changes {
            let said = format!("it holds {} changes, and had {}", self.changes, before.changes);
            return Err(SinkError::destination_changed(said));
        }
        Ok(self)
    }
}

/// A sink that buffers changes and makes them durable shortly afterward. Dropping it loses the buffered changes.
pub struct MemSink {
    pub(super) destination: MemDestination,
    pub(super) run: Option<SinkRun>,
    pub(super) flushing: Vec<Change>,
    /// Of a type that recognises its destination.
    seen: Option<Seen>,
}

impl MemSink {
    pub(super) fn run(&mut self) -> &mut SinkRun {
        self.run.as_mut().expect("a run begins with resume")
    }

    /// Stays pending as long as the destination is the one of before.
    async fn watch(&mut self) -> SinkError {
        if self.seen.is_none() {
            std::future::pending::<()>().await;
        }
        loop {
            tokio::time::sleep(LOOK).await;
            if let Err(error) = self.look() {
                return error;
            }
        }
    }

    /// Makes sure that the destination is the one of before.
    fn look(&mut self) -> Result<(), SinkError> {
        if let Some(seen) = &mut self.seen {
            *seen = self.destination.seen().follows(*seen)?;
        }
        Ok(())
    }
}

#[async_trait]
impl Sink for MemSink {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.flushing.clear();
        if let Some(seen) = &mut self.seen {
            let known = ctx.state.as_deref().map(Seen::read);
            let known =
                known.map(|known| known.ok_or_else(|| SinkError::destination_changed("of another type")));
            *seen = known.transpose()?.unwrap_or_else(|| self.destination.seen());
        }
        self.look()?;
        self.run = Some(SinkRun { ctx: ctx.clone(), written: ctx.checkpoint, durable: ctx.checkpoint });
        Ok(None)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.look()?;
        let run = self.run();
        let changes =
            run.ctx.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        run.written = batch.end();
        self.flushing.extend(changes);
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let run = self.run();
        if run.durable == run.written {
            return Err(self.watch().await);
        }
        tokio::time::sleep(FLUSH).await;
        self.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.look()?;
        self.destination.add(self.flushing.drain(..));
        self.look()?;
        let run = self.run();
        run.durable = run.written;
        Ok(run.durable)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.destination.0.lock().closed += 1;
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        if self.seen.is_some() { Some(self) } else { None }
    }
}

#[async_trait]
impl StatefulSink for MemSink {
    fn state(&self) -> Bytes {
        let seen = self.seen.filter(|seen| seen.changes > 0);
        seen.map(|seen| format!("{} {}", seen.number, seen.changes).into()).unwrap_or_default()
    }

    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Ok(keys_there(self.destination.changes(), after.as_deref()))
    }
}

/// Returns the page of live keys after `after`, for a destination that has received `changes`.
pub(super) fn keys_there(changes: Vec<Change>, after: Option<&[u8]>) -> Vec<(Bytes, Version)> {
    let mut keys = BTreeMap::new();
    for change in changes {
        match change.kind {
            Kind::Set => _ = keys.insert(change.key, change.version),
            Kind::DeleteRange => {
                let inside = change.key..change.end_key.unwrap_or_default();
                keys.retain(|key, _| !inside.contains(key));
            }
            Kind::Delete | Kind::Mark => _ = keys.remove(&change.key),
        }
    }
    let behind = keys.into_iter().filter(|(key, _)| after.is_none_or(|after| &key[..] > after));
    behind.take(KEYS).collect()
}
