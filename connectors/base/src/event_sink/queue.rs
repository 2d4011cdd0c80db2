//! [`EventQueue`]: passes events to the wrapped sink, and reports the blocks that it has acknowledged.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::Value;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor, StateRow};
use tidewire_core::id::{Hlc, Version};
use tidewire_core::sink::{BlockFollower, BlockProgress, EventBlock, Sink, SinkContext, SinkTenure};
use tokio::time::{Instant, timeout_at};

use super::reader::EventReader;

/// The number and the size of the events at which they are delivered. With its schemas, the events of one block can be a
/// hundred times as large as the block, so only this much of it is encoded at a time.
const MAX_EVENTS: usize = 1_000;
const MAX_BYTES: u64 = 1 << 20;
/// How often the source hears that a slow destination still responds. After 30 s without progress, it would start a new run, and
/// copy a table without a key from its beginning.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// The events between the log and the wrapped sink. It stays consistent if a call fails, so a later run can continue it.
pub(super) struct EventQueue {
    pub(super) ctx: SinkContext,
    pub(super) tenure: Arc<SinkTenure>,
    follower: BlockFollower,
    reader: EventReader,
    /// The version of the next event. It rises with each one, so that none looks like a repeat of its key's last change.
    version: Version,
    /// The events that the sink has not acknowledged, and their size.
    rows: Vec<StateRow>,
    bytes: u64,
    /// The last block that has no unread events, and the last one that was reported to the source.
    read: BlockProgress,
    reported: Option<BlockProgress>,
    /// The number of events to sync at once. It halves with each failure, so that a destination that takes only a few
    /// requests between failures still gets them all.
    step: usize,
    /// The position that the sink's last `sync` has returned.
    pub(super) synced: Option<Cursor>,
    /// The number of heartbeats, and the start of the interval that the next one covers.
    heartbeats: u64,
    interval_start: Instant,
}

impl EventQueue {
    /// Continues after the last block that this site has stored.
    pub(super) fn new(
        ctx: &SinkContext,
        tenure: Arc<SinkTenure>,
        reader: EventReader,
    ) -> Result<Self, SinkError> {
        let follower = BlockFollower::new(tenure.stored_blocks()?, &ctx.random);
        Ok(Self {
            ctx: ctx.clone(),
            tenure,
            read: follower.progress(),
            reported: None,
            follower,
            reader,
            version: Version::default(),
            rows: Vec::new(),
            bytes: 0,
            step: MAX_EVENTS,
            synced: None,
            heartbeats: 0,
            interval_start: Instant::now(),
        })
    }

    /// Delivers what a failed run has left, and then the blocks of a batch that continue the delivered ones.
    pub(super) async fn write(&mut self, sink: &mut dyn Sink, batch: &Batch) -> Result<(), SinkError> {
        let at = batch.start();
        self.interval_start = Instant::now();
        self.read_block(sink, at).await?;
        for change in self.ctx.changes.try_decode(batch, at.lsn).map_err(SinkError::unreadable_value)? {
            let block = EventBlock::decode(change.value)?;
            if self.follower.accept(&block) {
                self.version = Version { hlc: self.version.hlc.max(change.version.hlc), ..change.version };
                self.reader.begin(block);
                self.read_block(sink, at).await?;
            }
        }
        self.deliver(sink, at).await
    }

    /// Encodes the rest of the current block, and delivers whenever enough events have collected.
    async fn read_block(&mut self, sink: &mut dyn Sink, at: Cursor) -> Result<(), SinkError> {
        loop {
            if self.rows.len() >= MAX_EVENTS || self.bytes >= MAX_BYTES {
                self.deliver(sink, at).await?;
            }
            let has_read = self.reader.read_next(|key, record| {
                let row = StateRow { key, value: Some(record), deadline_ms: None, version: self.version };
                self.version.hlc = Hlc::new(self.version.hlc.get() + 1);
                self.bytes += row.bytes();
                self.rows.push(row);
            });
            match has_read {
                Ok(true) => {}
                Ok(false) => break,
                // The events before a halt are still delivered.
                Err(error) => return self.deliver(sink, at).await.and(Err(error)),
            }
        }
        self.read = self.follower.progress();
        Ok(())
    }

    /// Makes the collected events durable. They travel as rows, which can split a record of the log.
    async fn deliver(&mut self, sink: &mut dyn Sink, at: Cursor) -> Result<(), SinkError> {
        while !self.rows.is_empty() {
            let count = self.step.min(self.rows.len());
            let step = std::mem::replace(&mut self.step, count.div_ceil(2));
            let batch = Batch::of_rows(self.rows[..count].to_vec(), at);
            let sent = self.send(sink, batch).await;
            self.synced = Some(sent.map_err(|error| name_rejected(error, &self.rows[..count]))?);
            self.bytes -= self.rows.drain(..count).map(|row| row.bytes()).sum::<u64>();
            self.step = MAX_EVENTS.min(2 * step);
            self.ctx.publication.note_response();
            if self.rows.is_empty() {
                self.tenure.is_retrying_events.store(false, Ordering::Relaxed);
            }
        }
        self.report().await
    }

    /// Writes and syncs a batch, and reports a heartbeat for each interval in which the destination has responded.
    async fn send(&mut self, sink: &mut dyn Sink, batch: Batch) -> Result<Cursor, SinkError> {
        let mut sending = pin!(async {
            sink.write(batch).await?;
            sink.sync().await
        });
        loop {
            if let Ok(result) = timeout_at(self.interval_start + HEARTBEAT, &mut sending).await {
                return result;
            }
            let start = std::mem::replace(&mut self.interval_start, Instant::now());
            let has_responded = self.ctx.publication.silence(start) < HEARTBEAT;
            if let Some(stored) = self.reported.as_ref().filter(|_| has_responded) {
                self.heartbeats += 1;
                self.tenure.report_heartbeat(stored, self.heartbeats);
            }
        }
    }

    /// Stores the last block that was read, and lets the source confirm it. The sink must have all of its events.
    pub(super) async fn report(&mut self) -> Result<(), SinkError> {
        debug_assert!(self.rows.is_empty(), "only acknowledged blocks are reported");
        if self.reported.as_ref() != Some(&self.read) {
            self.tenure.store_blocks(&self.read).await?;
            self.reported = Some(self.read.clone());
        }
        Ok(())
    }
}

/// Names the event that the destination has rejected. If it was one of several, the next run sends half as many.
fn name_rejected(error: SinkError, events: &[StateRow]) -> SinkError {
    match events {
        _ if error.kind() != SinkErrorKind::Record => error,
        [event] => {
            let record: Value =
                serde_json::from_slice(event.value.as_deref().unwrap_or_default()).unwrap_or_default();
            let [id, table] = ["id", "table"].map(|member| record[member].as_str().unwrap_or_default());
            SinkError::new(SinkErrorKind::Record, format!("event {id} of table {table}: {error}"))
        }
        _ => SinkError::new_run("it searches for a rejected event"),
    }
}
