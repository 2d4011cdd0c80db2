//! [`EventReader`]: turns the blocks of a source into JSON records with an ID, a table, a key and a value. Does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::EventBlock;

use crate::format::Message;
use crate::format::event_format::TableEncoder;
use crate::format::events::EventSettings;
use crate::format::hidden::ColumnGuard;
use crate::tables::{
    EventParts, EventPlace, EventTable, EventTransaction, RowEvent, RowOperation, TableEvent, check_prefixes,
    is_selected,
};

/// The bytes with which every record starts.
pub(crate) const RECORD_START: &str = r#"{"id":""#;

/// The encoder for one description of a table.
struct DescribedTable {
    /// The text between the ID and the key of each record.
    name: Vec<u8>,
    encoder: TableEncoder,
}

/// What the earlier blocks of one run of the source have said.
#[derive(Default)]
struct SourceRun {
    parts: EventParts,
    /// The tables by OID. Those that `key_prefixes` leaves out are `None`.
    tables: BTreeMap<u32, Option<DescribedTable>>,
    transaction: EventTransaction,
    place: Option<EventPlace>,
}

pub(super) struct EventReader {
    settings: EventSettings,
    prefixes: Arc<[String]>,
    guard: ColumnGuard,
    run: SourceRun,
    /// The unread events of the current block.
    rest: Bytes,
    /// The prefixes of the tables that the block has described, unless the source has a position.
    announced: Option<Vec<String>>,
    messages: [Message; 3],
    id: String,
}

impl EventReader {
    pub(super) fn new(settings: EventSettings, prefixes: Arc<[String]>, guard: ColumnGuard) -> Self {
        let (run, rest, messages, id) = Default::default();
        Self { settings, prefixes, guard, run, rest, announced: None, messages, id }
    }

    /// Starts the next block. The previous one must have been read.
    pub(super) fn begin(&mut self, block: EventBlock) {
        debug_assert!(self.rest.is_empty(), "no event is skipped");
        if block.is_first {
            self.run = SourceRun::default();
        }
        self.rest = self.run.parts.join(block.events);
        self.announced = block.position.is_empty().then(Vec::new);
    }

    /// Reads one entry of the block, and passes the key and the record of each of its messages to `add`. Returns false at
    /// the end of the block. After an error, the entry is still unread.
    pub(super) fn read_next(&mut self, add: impl FnMut(Bytes, Bytes)) -> Result<bool, SinkError> {
        let block = self.rest.clone();
        let mut rest = &block[..];
        if rest.is_empty() {
            // An empty slice could keep a whole group of the log in memory.
            self.rest = Bytes::new();
            return Ok(false);
        }
        match TableEvent::read(&mut rest).ok_or_else(damaged)? {
            TableEvent::Table(table) => self.describe(&table)?,
            TableEvent::Announced(_) => {
                self.announced.iter().try_for_each(|tables| check_prefixes(&self.prefixes, tables))?;
                self.guard.check_described()?;
            }
            TableEvent::Transaction(transaction) => {
                (self.run.transaction, self.run.place) = (transaction, None)
            }
            TableEvent::Place(place) => self.run.place = Some(place),
            TableEvent::Change(event) => {
                self.guard.check_described()?;
                let mut next = self.run.place.ok_or_else(|| {
                    let message = "the source gives its events no IDs; upgrade the site that runs it";
                    SinkError::new(SinkErrorKind::Config, message)
                })?;
                let place = next.take();
                if event.operation != RowOperation::Truncate || self.settings.send_truncates {
                    self.encode(&event, place, add)?;
                }
                self.run.place = Some(next);
            }
        }
        self.rest = block.slice(block.len() - rest.len()..);
        Ok(true)
    }

    fn describe(&mut self, table: &EventTable) -> Result<(), SinkError> {
        let description = &table.description;
        let encoder = is_selected(table, &self.prefixes)?.then(|| TableEncoder::new(&self.settings, table));
        let mut name = Vec::new();
        write_member(&mut name, r#"","table":"#, &format!("{}.{}", description.schema, description.name));
        let described = encoder.transpose()?.map(|encoder| DescribedTable { name, encoder });
        if described.is_some() {
            self.guard.describe(description);
        }
        self.run.tables.insert(description.oid, described);
        self.announced.iter_mut().for_each(|tables| tables.push(description.prefix.clone()));
        Ok(())
    }

    fn encode(
        &mut self,
        event: &RowEvent<'_>,
        place: EventPlace,
        mut add: impl FnMut(Bytes, Bytes),
    ) -> Result<(), SinkError> {
        let table = self.run.tables.get_mut(&event.table).ok_or_else(damaged)?;
        let Some(DescribedTable { name, encoder }) = table else { return Ok(()) };
        let (outbox, route) = (self.settings.outbox.as_ref(), encoder.outbox_route(event)?);
        let now_us = SystemClock.now_millis().cast_signed() * 1_000;
        let messages = encoder.encode(&self.run.transaction, event, now_us, &mut self.messages)?;
        for (index, message) in messages.iter().enumerate() {
            let mut record = Vec::with_capacity(message.len() + name.len() + 96);
            record.extend_from_slice(RECORD_START.as_bytes());
            place.write_id(&mut self.id, event.operation, index, messages.len());
            record.extend_from_slice(self.id.as_bytes());
            record.extend_from_slice(name);
            let key = message.key().filter(|_| !event.operation.removes_earlier_rows());
            write_part(&mut record, r#","key":"#, key, outbox.is_some_and(|it| it.string_key));
            write_part(
                &mut record,
                r#","value":"#,
                message.value(),
                outbox.is_some_and(|it| it.string_value),
            );
            route.iter().for_each(|route| write_member(&mut record, r#","route":"#, route));
            let own = message.headers().iter().map(|(name, text)| (name, Some(text.as_bytes())));
            let headers: BTreeMap<_, _> = own
                .chain(encoder.outbox_headers())
                .map(|(name, text)| (name, text.map(String::from_utf8_lossy)))
                .collect();
            if !headers.is_empty() {
                write_member(&mut record, r#","headers":"#, &headers);
            }
            record.push(b'}');
            add(Bytes::copy_from_slice(key.unwrap_or(self.id.as_bytes())), record.into());
        }
        Ok(())
    }
}

/// Writes a key or a value, which is JSON already unless it is an outbox's plain text.
fn write_part(record: &mut Vec<u8>, label: &str, part: Option<&[u8]>, is_plain_text: bool) {
    match part {
        Some(json) if !is_plain_text => {
            record.extend_from_slice(label.as_bytes());
            record.extend_from_slice(json);
        }
        text => write_member(record, label, &text.map(String::from_utf8_lossy)),
    }
}

fn write_member(record: &mut Vec<u8>, label: &str, value: &impl Serialize) {
    record.extend_from_slice(label.as_bytes());
    serde_json::to_writer(record, value).expect("plain data into memory always serializes");
}

fn damaged() -> SinkError {
    let message = "an event of the source is damaged or from a newer release; upgrade this site";
    SinkError::new(SinkErrorKind::Config, message)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::event_sink::EventSinkConfig;
    use crate::tables::Datum;

    const COLUMNS: [&str; 4] = ["id", "aggregatetype", "aggregateid", "payload"];

    fn table(oid: u32, name: &str, key: &[&str]) -> TableEvent<'static> {
        let columns =
            COLUMNS.map(|name| json!({"name": name, "type": {"schema": "pg_catalog", "name": "text"}}));
        let description = json!({"oid": oid, "schema": "public", "name": name, "prefix": format!("{name}/"), "columns": columns, "key": key});
        TableEvent::Table(serde_json::from_value(json!({"description": description})).unwrap())
    }

    fn change(table: u32, operation: RowOperation, ids: [Option<&'static str>; 2]) -> TableEvent<'static> {
        let row = |id| [id, "order", "a\"b", "{}"].map(|text: &'static str| Datum::Text(text.into())).into();
        let [old, new] = ids.map(|id| id.map(row));
        TableEvent::Change(RowEvent { table, operation, lsn: 9, old, new })
    }

    fn place(earlier: u64) -> TableEvent<'static> {
        TableEvent::Place(EventPlace { reset: 0, lsn: 0x16, earlier })
    }

    /// Returns the key of each change, and its record.
    fn read(
        settings: Value,
        prefixes: &[&str],
        events: &[TableEvent<'_>],
    ) -> Result<Vec<(Bytes, Value)>, SinkError> {
        let config: EventSinkConfig = serde_json::from_value(settings).unwrap();
        let config = EventSinkConfig { source: Some("db".to_owned()), schemas_enable: Some(false), ..config };
        let config = EventSinkConfig { format: crate::format::FormatName::Debezium, ..config };
        let prefixes = prefixes.iter().map(ToString::to_string).collect();
        let mut reader = EventReader::new(config.event_settings().unwrap(), prefixes, ColumnGuard::default());
        let (mut bytes, mut records) = (Vec::new(), Vec::new());
        events.iter().for_each(|event| event.write(&mut bytes));
        for (events, _) in EventParts::split(&bytes, 100) {
            reader.begin(EventBlock { events, ..EventBlock::default() });
            while reader
                .read_next(|key, record| records.push((key, serde_json::from_slice(&record).unwrap())))?
            {
            }
        }
        Ok(records)
    }

    #[test]
    fn ids_follow_from_the_place_and_count_the_events_that_are_left_out() {
        let events = [
            table(1, "orders", &["id"]),
            table(2, "other", &["id"]),
            place(0),
            change(1, RowOperation::Copy, [None, Some("1")]),
            place(0),
            change(2, RowOperation::Insert, [None, Some("1")]),
            change(1, RowOperation::Truncate, [None, None]),
            change(1, RowOperation::Update, [Some("1"), Some("2")]),
        ];
        let records = read(json!({}), &["orders/"], &events).unwrap();
        let summary = |(_, record): &(Bytes, Value)| {
            let id = record["id"].as_str().unwrap().strip_prefix("000000000000-0000000000000016-");
            json!([id, record["key"]["id"], record["value"]["op"]])
        };
        let expected = [
            json!(["000000000000-0", "1", "r"]),
            json!(["100000000002-0", "1", "d"]),
            json!(["100000000002-1", "1", null]),
            json!(["100000000002-2", "2", "c"]),
        ];
        assert_eq!(records.iter().map(summary).collect::<Vec<_>>(), expected);
        let fewer = read(json!({"tombstones": false}), &["orders/"], &events).unwrap();
        assert_eq!(summary(&fewer[2]), expected[3]);
        let (key, last) = &records[3];
        assert_eq!((&key[..], &last["table"]), (&br#"{"id":"2"}"#[..], &json!("public.orders")));
        assert_eq!(last["headers"], json!({"__debezium.oldkey": r#"{"id":"1"}"#}));
    }

    #[test]
    fn an_event_without_a_key_has_its_id_as_the_key_of_its_change() {
        let events = [table(1, "log", &[]), place(5), change(1, RowOperation::Truncate, [None, None])];
        let [(key, record)] = &read(json!({"send_truncates": true}), &[], &events).unwrap()[..] else {
            panic!()
        };
        assert_eq!((record["id"].as_str(), &record["key"]), (str::from_utf8(key).ok(), &Value::Null));
    }

    #[test]
    fn the_event_of_an_outbox_has_its_route_and_its_plain_text_is_quoted() {
        let events =
            [table(1, "outbox", &["id"]), place(0), change(1, RowOperation::Insert, [None, Some("7")])];
        let settings = json!({"outbox": {"string_key": true, "expand_json": true}});
        let (_, mut record) = read(settings, &[], &events).unwrap().remove(0);
        record.as_object_mut().unwrap().remove("id");
        let expected = json!({"table": "public.outbox", "key": "a\"b", "value": {}, "route": "order", "headers": {"id": "7"}});
        assert_eq!(record, expected);
    }

    #[test]
    fn a_source_without_places_and_a_prefix_without_a_table_halt_the_sink() {
        let (orders, insert) =
            (table(1, "orders", &["id"]), change(1, RowOperation::Insert, [None, Some("1")]));
        let older = [orders.clone(), place(0), TableEvent::Transaction(EventTransaction::default()), insert];
        assert!(read(json!({}), &[], &older).unwrap_err().to_string().contains("upgrade the site"));
        let error = read(json!({}), &["order/"], &[orders, TableEvent::Announced(Vec::new())]).unwrap_err();
        assert!(error.to_string().contains("matches no published table"), "{error}");
    }
}
