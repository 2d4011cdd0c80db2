//! A webhook behind the real [`EventSink`], which stores no position and fences nobody, and the events that it needs.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::{Value, json};
use tidewire_connectors::event_sink::{
    Datum, EventPlace, EventSink, EventSinkConfig, EventTransaction, RowEvent, RowOperation, TableEvent,
};
use tidewire_connectors::format::FormatName;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::{Sink, SinkContext};
use tokio::time::sleep;

use super::SOURCE;
use super::connectors::reach_destination;
use super::systems::{EVENT_BYTES, Event, Outage, SharedSystems, Systems};

/// Returns the block with which a run of the source starts.
pub(super) fn describe_table() -> Bytes {
    let column = |name: &str| json!({"name": name, "type": {"schema": "pg_catalog", "name": "text"}});
    let columns = ["key", "value", "secret"].map(column);
    let table =
        json!({"description": {"schema": "public", "name": "rows", "columns": columns, "key": ["key"]}});
    let mut block = Vec::new();
    TableEvent::Table(serde_json::from_value(table).expect("a table")).write(&mut block);
    block.into()
}

/// Translates a block to the events of a real source. Only the first block of a run has a place inside a transaction.
pub(super) fn table_events(systems: &Systems, block: &[u8], snapshot: u64, is_first: bool) -> Bytes {
    let mut events = Vec::new();
    for (index, Event { key, value, lsn }) in block.chunks(EVENT_BYTES).map(Event::read).enumerate() {
        let (start, earlier) = if lsn == 0 { (snapshot, key) } else { systems.place_of(lsn) };
        if lsn == 0 || earlier == 0 || is_first && index == 0 {
            TableEvent::Transaction(EventTransaction::default()).write(&mut events);
            TableEvent::Place(EventPlace { reset: 0, lsn: start, earlier }).write(&mut events);
        }
        let texts = [key.to_string(), value.to_string(), "hush".repeat(EVENT_BYTES / 8)];
        let row = Some(texts.map(|text| Datum::Text(text.into())).into());
        let (operation, old, new) = match (lsn, value) {
            (0, _) => (RowOperation::Copy, None, row),
            (_, 0) => (RowOperation::Delete, row, None),
            _ => (RowOperation::Update, None, row),
        };
        TableEvent::Change(RowEvent { table: 0, operation, lsn, old, new }).write(&mut events);
    }
    events.into()
}

pub(super) struct Webhook {
    systems: SharedSystems,
    site: usize,
    ctx: Option<SinkContext>,
    unsent: Vec<Bytes>,
    /// The position after the written batches, and the last one that was returned.
    written: Option<Cursor>,
    returned: Option<Cursor>,
}

impl Webhook {
    pub(super) fn wrapped(systems: SharedSystems, site: usize) -> EventSink<Self> {
        let mut config = EventSinkConfig::new(SOURCE);
        (config.format, config.schemas_enable, config.tombstones) =
            (FormatName::Debezium, Some(false), Some(false));
        config.mask_fields = vec!["/secret".to_owned()];
        let webhook = Self { systems, site, ctx: None, unsent: Vec::new(), written: None, returned: None };
        EventSink::new(webhook, config).expect("the settings are valid")
    }

    fn receive(&self, record: &[u8]) {
        let record: Value = serde_json::from_slice(record).expect("a record is JSON");
        let number = |text: &Value| text.as_str().map_or(0, |text| text.parse().expect("a number"));
        let event = Event {
            key: number(&record["key"]["key"]),
            value: number(&record["value"]["after"]["value"]),
            lsn: record["value"]["source"]["lsn"].as_u64().expect("an LSN"),
        };
        let mut systems = self.systems.lock();
        systems.check(!record.to_string().contains("hush"), "a hidden column was sent");
        systems.receive(record["id"].as_str().expect("an ID"), event);
    }
}

#[async_trait]
impl Sink for Webhook {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        (self.ctx, self.unsent) = (Some(ctx.clone()), Vec::new());
        (self.written, self.returned) = (Some(ctx.checkpoint), Some(ctx.checkpoint));
        Ok(None)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.systems.lock().check(batch.groups().is_empty(), "the wrapped sink got unmasked blocks");
        let changes = self
            .ctx
            .as_ref()
            .expect("it has resumed")
            .changes
            .try_decode(&batch, batch.start().lsn)
            .expect("readable values");
        self.unsent.extend(changes.into_iter().map(|change| change.value));
        self.written = Some(batch.end());
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if self.written == self.returned {
            std::future::pending::<()>().await;
        }
        self.returned = self.written;
        Ok(self.written.expect("it has resumed"))
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let random = self.ctx.as_ref().expect("it has resumed").random.clone();
        for request in std::mem::take(&mut self.unsent).chunks(2) {
            sleep(Duration::from_millis(random.below(60))).await;
            let is_slow = self.systems.lock().is_slow;
            for _ in 0..if is_slow { 6 } else { 0 } {
                sleep(Duration::from_secs(8)).await;
                self.ctx.as_ref().expect("it has resumed").publication.note_response();
            }
            reach_destination(&self.systems, self.site).await?;
            request.iter().for_each(|record| self.receive(record));
            if self.systems.lock().outage.take_if(|outage| *outage == Outage::LosesResponse).is_some() {
                return Err(SinkError::new(SinkErrorKind::Transient, "the response was lost"));
            }
        }
        self.returned = self.written;
        Ok(self.written.expect("it has resumed"))
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.ctx = None;
        Ok(())
    }
}
