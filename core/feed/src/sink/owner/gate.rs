//! [`ReplicaGate`]: holds back each write until `min_replicas` sites have it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::host::SinkHost;
use crate::causal::{VersionVector, Watermarks};
use crate::clock::WallClock;
use crate::feed::{Batch, Cursor, FeedError, FeedReader};
use crate::id::{Hlc, OriginTag};
use crate::record::Group;

/// The wait of one sink for copies of the writes that it is about to deliver.
pub(crate) struct ReplicaGate {
    host: Arc<dyn SinkHost>,
    pub(crate) min_replicas: usize,
    wall: Arc<dyn WallClock>,
    /// When the current wait began, and how old the next write was then.
    waiting_since: Mutex<Option<(Instant, Duration)>>,
    /// Since when snapshot rows have been waiting for a takeover or for copies. Rows have no position in the log that
    /// would tell their age, so this outlasts the pump.
    rows_due_since: Mutex<Option<Instant>>,
}

impl ReplicaGate {
    pub(super) fn new(host: Arc<dyn SinkHost>, min_replicas: usize, wall: Arc<dyn WallClock>) -> Self {
        Self { host, min_replicas, wall, waiting_since: Mutex::default(), rows_due_since: Mutex::default() }
    }

    /// Returns the age of the next write if it is held back. A pause or a takeover does not restart this time.
    pub(crate) fn waited(&self) -> Option<Duration> {
        self.waiting_since.lock().map(|(since, age)| age + since.elapsed())
    }

    /// Forgets the wait of a pump that has ended.
    pub(crate) fn rest(&self) {
        *self.waiting_since.lock() = None;
    }

    /// Makes a wait for the snapshot rows that follow a takeover count from the start of that takeover.
    pub(crate) fn note_takeover(&self, began: Instant) {
        *self.rows_due_since.lock() = Some(began);
    }

    /// Returns a reader that returns only the writes that enough sites have.
    pub(crate) fn guard(self: &Arc<Self>, reader: Box<dyn FeedReader>) -> Box<dyn FeedReader> {
        // A sink that reads the log has no rows waiting.
        *self.rows_due_since.lock() = None;
        Box::new(GuardedReader { gate: self.clone(), reader, held: None })
    }

    /// Waits until enough sites have every write below `watermarks`. `written_ms` is the time of the next write to deliver.
    pub(crate) async fn wait_for_all(&self, watermarks: &Watermarks, written_ms: Option<u64>) {
        let marks = watermarks
            .iter()
            .flat_map(|(origin, marks)| marks.iter().map(move |(_, mark)| (origin, mark.hlc)));
        let held: VersionVector = marks.collect();
        self.wait_for_writes(&held, written_ms).await;
    }

    /// Like [`wait_for_all`](Self::wait_for_all), given the last write of each origin.
    pub(crate) async fn wait_for_writes(&self, held: &VersionVector, written_ms: Option<u64>) {
        let due_since = *self.rows_due_since.lock().get_or_insert_with(Instant::now);
        let age = self.age_of(written_ms).max(due_since.elapsed());
        self.wait_until(held, || age, |replicated| replicated.covers(held)).await;
        *self.rows_due_since.lock() = None;
    }

    fn age_of(&self, written_ms: Option<u64>) -> Duration {
        Duration::from_millis(written_ms.map_or(0, |written| self.wall.now_millis().saturating_sub(written)))
    }

    /// Waits until the replicated part of `held` is enough, and returns it. `age` is called only if it must wait.
    async fn wait_until(
        &self,
        held: &VersionVector,
        age: impl Fn() -> Duration,
        suffices: impl Fn(&VersionVector) -> bool,
    ) -> VersionVector {
        let origins: Vec<OriginTag> = held.iter().map(|(origin, _)| origin).collect();
        let board = self.host.report_board();
        let mut requests = std::pin::pin!(board.request_replicas(Instant::now(), origins, self.min_replicas));
        loop {
            let acknowledgement = self.host.next_acknowledgement();
            let replicated = self.host.replicated_part(self.min_replicas, held);
            if suffices(&replicated) {
                self.rest();
                return replicated;
            }
            self.waiting_since.lock().get_or_insert_with(|| (Instant::now(), age()));
            tokio::select! { biased;
                () = acknowledgement => {}
                never = &mut requests => match never {},
            }
        }
    }
}

/// Returns the origin and the last timestamp of each block of a group.
fn last_writes(group: &Group) -> impl Iterator<Item = (OriginTag, Hlc)> + '_ {
    group.blocks().iter().map(|framed| (framed.block.origin(), framed.block.last_hlc()))
}

fn is_replicated(group: &Group, replicated: &VersionVector) -> bool {
    last_writes(group).all(|(origin, hlc)| hlc <= replicated.get(origin))
}

struct GuardedReader {
    gate: Arc<ReplicaGate>,
    reader: Box<dyn FeedReader>,
    /// The groups that were read but not returned yet.
    held: Option<Batch>,
}

#[async_trait]
impl FeedReader for GuardedReader {
    async fn next(&mut self) -> Result<Batch, FeedError> {
        let batch = match self.held.clone() {
            Some(batch) => batch,
            None => {
                let batch = self.reader.next().await?;
                self.held.insert(batch).clone()
            }
        };
        let groups = batch.groups();
        let mut held = VersionVector::default();
        for group in groups {
            last_writes(group).for_each(|(origin, hlc)| _ = held.raise(origin, hlc));
        }
        let has_first =
            |replicated: &VersionVector| groups.first().is_none_or(|group| is_replicated(group, replicated));
        let (gate, written_ms) = (&*self.gate, batch.first_millis());
        let replicated = gate.wait_until(&held, || gate.age_of(written_ms), has_first).await;
        let ready = groups.iter().take_while(|group| is_replicated(group, &replicated)).count();
        if ready == groups.len() {
            self.held = None;
            return Ok(batch);
        }
        let split = batch.cursor_after(ready).lsn;
        self.held = Some(batch.slice(split, batch.end().lsn));
        Ok(batch.slice(batch.start().lsn, split))
    }

    async fn idle(&mut self) -> Result<Option<Batch>, FeedError> {
        if self.held.is_some() { Ok(None) } else { self.reader.idle().await }
    }

    fn cursor(&self) -> Cursor {
        self.held.as_ref().map_or_else(|| self.reader.cursor(), Batch::start)
    }
}
