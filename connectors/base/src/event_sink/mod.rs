//! [`EventSink`]: gives any sink the change events of a source with `mode = "changes"`, at least once.
//!
//! The wrapped sink never sees the blocks of the log, which have the hidden columns. It gets each event as a change whose
//! value is a JSON record, and it needs to know nothing of sources.

mod config;
mod queue;
mod reader;
mod view;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::ownership::FIRST_EPOCH;
use tidewire_core::sink::{Sink, SinkContext, SinkTenure, StatefulSink};

pub use self::config::{EventSinkConfig, SinkMode};
use self::queue::EventQueue;
use self::reader::EventReader;
#[cfg(feature = "jsonl")]
pub(crate) use self::reader::RECORD_START;
use self::view::EventView;
use crate::InvalidSettings;
use crate::format::event_format::check_format;
use crate::format::events::EventSettings;
use crate::format::hidden::ColumnGuard;
// The simulation's source writes these.
pub use crate::tables::{
    Datum, EventPlace, EventTable, EventTransaction, RowEvent, RowOperation, TableEvent,
};

/// The note with the format of the events that the destination gets.
const FORMAT_NOTE: &str = "event_format";

/// Returns whether a sink's changes are the records of an [`EventSink`], which it must pass on as they are.
pub(crate) fn has_events(ctx: &SinkContext) -> bool {
    ctx.tenure.as_ref().is_some_and(|tenure| tenure.takes_blocks())
}

/// Wraps a sink so that it receives the change events of a source instead of the tree's keys.
pub struct EventSink<S> {
    sink: S,
    source: String,
    settings: EventSettings,
    queue: Option<EventQueue>,
    /// Whether the last run ended with a failure that a retry can overcome. The next one then continues the queue, so the
    /// source need not read its slot again, or take another snapshot.
    is_interrupted: bool,
    /// The position that the pump has last heard of.
    returned: Option<Cursor>,
}

impl<S: Sink> EventSink<S> {
    /// Wraps `sink`.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn new(sink: S, config: EventSinkConfig) -> Result<Self, InvalidSettings> {
        Ok(Self {
            sink,
            settings: config.event_settings()?,
            source: config.source.unwrap_or_default(),
            queue: None,
            is_interrupted: false,
            returned: None,
        })
    }

    /// Halts if the destination has had another format, and otherwise records the format for later runs and standbys.
    async fn keep_format(&mut self, ctx: &SinkContext, tenure: &SinkTenure) -> Result<(), SinkError> {
        let is_exact = self.settings.is_exact();
        let has_delivered = tenure.ownership().owner.epoch > FIRST_EPOCH.into()
            || tenure.stored_blocks()?.is_some_and(|stored| !stored.position.is_empty());
        if has_delivered {
            // Release 0.6 had only Debezium's format, and left no note.
            check_format(ctx, ctx.findings.note(FORMAT_NOTE).as_deref() == Some("exact"), is_exact)?;
        }
        ctx.findings.set_note(FORMAT_NOTE, Some(if is_exact { "exact" } else { "debezium" }));
        ctx.findings.share_notes();
        tenure.set_event_needs(self.settings.needs());
        Ok(ctx.findings.store_now().await?)
    }

    fn note_failure(&mut self, error: &SinkError) {
        // After a halt, the events are read again, because the remedy may have changed them.
        self.is_interrupted = matches!(error.kind(), SinkErrorKind::Destination | SinkErrorKind::Transient);
        if let Some(queue) = self.queue.as_ref().filter(|_| !self.is_interrupted) {
            queue.tenure.is_retrying_events.store(true, Ordering::Relaxed);
        }
    }
}

#[async_trait]
impl<S: Sink> Sink for EventSink<S> {
    fn kind(&self) -> &'static str {
        self.sink.kind()
    }

    fn destination(&self) -> Option<String> {
        self.sink.destination()
    }

    fn destination_for(&self, tree: &str) -> Option<String> {
        self.sink.destination_for(tree)
    }

    fn block_source(&self) -> Option<&str> {
        Some(&self.source)
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let no_owner = || SinkError::new(SinkErrorKind::Config, "a sink of change events needs an owner");
        let tenure = ctx.tenure.clone().ok_or_else(no_owner)?;
        self.keep_format(ctx, &tenure).await?;
        let changes = Arc::new(EventView(ctx.changes.clone()));
        let position = self.sink.resume(&SinkContext { changes, ..ctx.clone() }).await?;
        self.returned = Some(position.unwrap_or(ctx.checkpoint));
        let is_interrupted = std::mem::take(&mut self.is_interrupted);
        match self.queue.as_mut().filter(|queue| is_interrupted && Arc::ptr_eq(&queue.tenure, &tenure)) {
            Some(queue) => (queue.ctx, queue.synced) = (ctx.clone(), None),
            None => {
                let guard = ColumnGuard::of_tables(&self.settings.format, Some(&self.source), ctx, &[]);
                let reader = EventReader::new(self.settings.clone(), ctx.key_prefixes.clone(), guard);
                self.queue.insert(EventQueue::new(ctx, tenure, reader)?).report().await?;
            }
        }
        Ok(position)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let queue = self.queue.as_mut().expect("a run begins with resume");
        queue.write(&mut self.sink, &batch).await.inspect_err(|error| self.note_failure(error))?;
        let mut progress = Batch::progress(batch.start(), batch.end());
        if let Some(snapshot) = batch.snapshot() {
            progress = progress.up_to(snapshot.clone());
        }
        self.sink.write(progress).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        // The sink does not return a position again that a `sync` within `write` has returned.
        let synced = self.queue.as_mut().and_then(|queue| queue.synced.take());
        let position = match synced.filter(|synced| self.returned.is_none_or(|known| known.lsn < synced.lsn))
        {
            Some(synced) => synced,
            None => self.sink.durable().await?,
        };
        Ok(*self.returned.insert(position))
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let position = self.sink.sync().await?;
        Ok(*self.returned.insert(position))
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.queue.take_if(|_| !self.is_interrupted);
        self.sink.close().await
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        self.sink.stateful()
    }
}
