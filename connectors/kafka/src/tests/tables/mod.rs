//! Tests a sink that delivers each table of a source to its own topic.

mod events;
mod logical_messages;
mod sharing;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rdkafka::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use tidewire_connectors_base::format::FormatName;
use tidewire_connectors_base::internal::{ColumnDescription, TableDescription, TableState, TypeDescription};
use tidewire_core::error::{Error, SinkError};
use tidewire_core::feed::{Batch, Cursor, KeyRange, StateRows};
use tidewire_core::id::{Lsn, OriginTag};
use tidewire_core::record::Mutation;
use tidewire_core::sink::{MemFeed, Sink, SinkContext, StatefulSink};
use tidewire_core::tree::{Change, ChangeView, LogView, SourceRecord, SourceRecordKind, SourceView};

use super::reader::{Read, read};
use super::world::World;
use crate::{KafkaConfig, KafkaDelivery, KafkaSink};

const PATIENCE: Duration = Duration::from_mins(1);

/// A log with the descriptions of the source `db`.
struct DescribedLog(MemFeed, Mutex<Vec<SourceRecord>>);

impl ChangeView for DescribedLog {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        self.0.try_decode(batch, from)
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let mut keys = self.0.removed(change, after, limit);
        keys.retain(|key| *key >= change.key && Some(key) < change.end_key.as_ref());
        keys
    }

    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        self.0.try_rows_of(keys, below)
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.0.origin_name(origin)
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        Some(self)
    }
}

impl SourceView for DescribedLog {
    fn records_in(&self, batch: &Batch) -> Vec<SourceRecord> {
        let positions = batch.start().lsn..batch.end().lsn;
        self.1.lock().iter().filter(|record| positions.contains(&record.lsn)).cloned().collect()
    }

    fn current_records(&self) -> Vec<SourceRecord> {
        let mut records = self.1.lock().clone();
        records.sort_by_key(|record| (record.name.clone(), std::cmp::Reverse(record.version)));
        records.dedup_by_key(|record| record.name.clone());
        records
    }

    fn description_writes(&self) -> u64 {
        self.1.lock().len() as u64
    }

    fn superseded_in(&self, _: &Batch) -> (Vec<SourceRecord>, Vec<Change>) {
        Default::default()
    }

    fn known_keys(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Option<Vec<Bytes>> {
        None
    }

    fn settled_end(&self) -> Option<Lsn> {
        None
    }

    fn has_dead_letters_from(&self, _: OriginTag) -> bool {
        false
    }
}

/// The tables `a` and `b` with one row each, and the table `empty`, which has no topic.
struct Database {
    world: World,
    log: Arc<DescribedLog>,
    config: KafkaConfig,
}

impl Database {
    fn new(delivery: KafkaDelivery) -> Self {
        let world = World::new();
        for topic in ["shop.a", "shop.b", "progress"] {
            world.cluster.create_topic(topic, 1, 1).expect("a new topic");
        }
        let config = KafkaConfig {
            topic: "shop.{table}".into(),
            source: Some("db".into()),
            format: Some(FormatName::Debezium),
            progress_topic: (delivery == KafkaDelivery::ExactlyOnce).then(|| "progress".into()),
            partition_check: Duration::from_millis(100).into(),
            delivery,
            ..world.config()
        };
        let database =
            Self { log: Arc::new(DescribedLog(world.log.clone(), Mutex::default())), world, config };
        for table in ["a", "b", "empty"] {
            database.describe(table, &["id"]);
        }
        database.world.log.push(&["b/1", "a/1"].map(|key| Mutation::set(key, r#"{"id":1}"#)));
        database
    }

    fn describe(&self, name: &str, columns: &[&str]) {
        self.describe_as(name, columns, TableState::default());
    }

    fn describe_as(&self, name: &str, columns: &[&str], state: TableState) {
        let column = |name: &&str| ColumnDescription {
            name: (*name).into(),
            data_type: TypeDescription::builtin("int4", None),
            ..Default::default()
        };
        let table = TableDescription {
            schema: "public".into(),
            name: name.into(),
            prefix: format!("{name}/"),
            columns: columns.iter().map(column).collect(),
            key: vec!["id".into()],
            state,
            ..Default::default()
        };
        // The description gets the position and the time of a write that the sink must skip.
        self.world.log.push(&[Mutation::set("unrelated", "")]);
        let Change { mut version, lsn, .. } = self
            .log
            .try_decode(&self.world.log.whole(), Lsn::ZERO)
            .expect("readable values")
            .pop()
            .expect("the write");
        version.origin = OriginTag::new(0);
        let (kind, value) = (SourceRecordKind::Description, Some(table.encode()));
        self.log.1.lock().push(SourceRecord {
            source: "db".into(),
            kind,
            name: table.prefix.into(),
            value,
            version,
            lsn,
        });
    }

    fn log_from(&self, from: Lsn) -> Batch {
        self.world.log.whole().slice(from, self.world.log.end().lsn)
    }

    fn context(&self, from: Cursor, state: Option<Bytes>) -> SinkContext {
        SinkContext { changes: self.log.clone(), state, ..self.world.context(from) }
    }

    async fn resume(&self, from: Cursor, state: Option<Bytes>) -> Result<KafkaSink, SinkError> {
        let mut sink = KafkaSink::new(self.config.clone()).expect("valid settings");
        sink.resume(&self.context(from, state)).await.map(|_| sink)
    }

    async fn deliver(&self) -> Result<KafkaSink, SinkError> {
        let mut sink = self.resume(self.world.beginning(), None).await?;
        sink.write(self.world.log.whole()).await?;
        sink.sync().await.map(|_| sink)
    }

    fn read(&self, topic: &str) -> Vec<Read> {
        read(&self.config.brokers, topic, 1)
    }

    /// Returns a part of each message that has a value.
    fn values(&self, topic: &str, pointer: &str) -> Vec<Value> {
        let part =
            |message: Read| serde_json::from_slice::<Value>(&message.value?).ok()?.pointer(pointer).cloned();
        self.read(topic).into_iter().filter_map(part).collect()
    }

    /// Appends messages as another client.
    fn append(&self, topic: &str, messages: &[Read]) {
        let client: BaseProducer =
            ClientConfig::new().set("bootstrap.servers", &self.config.brokers).create().expect("a client");
        for Read { key, value, headers, .. } in messages {
            let headers = headers.iter().fold(OwnedHeaders::new(), |all, (key, value)| {
                all.insert(Header { key, value: Some(value) })
            });
            let record = BaseRecord {
                key: key.as_ref(),
                payload: value.as_ref(),
                ..BaseRecord::to(topic).headers(headers)
            };
            client.send(record).expect("room in the queue");
        }
        client.flush(PATIENCE).expect("a running cluster");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_row_reaches_the_topic_of_its_table_in_the_shape_of_its_time() {
    let database = Database::new(KafkaDelivery::ExactlyOnce);
    database.describe("a", &["id", "added"]);
    database.world.log.push(&[Mutation::set("a/2", r#"{"id":2,"added":3}"#)]);
    database.world.log.push(&[Mutation::delete_range("a/2", "c")]);
    database.deliver().await.unwrap().close().await.unwrap();
    let first = json!({"id": 1, "__unconverted": null});
    let second = json!({"id": 2, "added": 3, "__unconverted": null});
    assert_eq!(database.values("shop.a", "/payload/after"), [first.clone(), second, Value::Null]);
    assert_eq!(database.values("shop.b", "/payload/before"), [Value::Null, first]);
    let topics = database.values("progress", "/topics").pop().unwrap();
    assert_eq!([&topics["shop.a"]["ends"]["0"], &topics["shop.b"]["ends"]["0"]], [4, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_topic_is_noticed_although_another_one_has_the_last_message() {
    for delivery in [KafkaDelivery::AtLeastOnce, KafkaDelivery::ExactlyOnce] {
        let (database, copy) = (Database::new(delivery), Database::new(delivery));
        let mut sink = database.deliver().await.unwrap();
        // Without a stored state, as after a crash, only the progress record lists the topics.
        let state = (delivery == KafkaDelivery::AtLeastOnce).then(|| sink.state());
        sink.close().await.unwrap();
        for topic in ["shop.a", "progress"] {
            copy.append(topic, &database.read(topic));
        }
        let error = copy.resume(copy.world.beginning(), state.clone()).await.unwrap_err();
        assert!(error.is_destination_changed() && error.to_string().contains("topic shop.b"), "{error}");
        assert!(!error.is_destination_gone(), "the other topic is not empty");
        copy.append("shop.b", &database.read("shop.b"));
        copy.resume(copy.world.beginning(), state).await.unwrap().close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_that_starts_over_lists_the_keys_of_every_topic() {
    let database = Database::new(KafkaDelivery::AtLeastOnce);
    database.deliver().await.unwrap().close().await.unwrap();
    let (mut sink, mut keys) =
        (database.resume(database.world.log.end(), None).await.unwrap(), Vec::<Bytes>::new());
    for _ in 0..3 {
        let page = sink.keys(keys.last().cloned()).await.unwrap();
        keys.extend(page.into_iter().map(|(key, _)| key));
    }
    assert_eq!(keys, ["a/1", "b/1"]);
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_request_is_repaired_in_any_topic() {
    let database = Database::new(KafkaDelivery::AtLeastOnce);
    database.world.log.push(&[Mutation::set("b/1", r#"{"id":7}"#)]);
    let mut sink = database.deliver().await.unwrap();
    database.append("shop.b", &database.read("shop.b")[..1]);
    let error = tokio::time::timeout(PATIENCE, sink.durable()).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("late request"), "{error}");
    let (end, state) = (database.world.log.end(), sink.state());
    sink.close().await.unwrap();
    sink.resume(&database.context(end, Some(state))).await.unwrap();
    sink.write(Batch::of_rows(Vec::new(), end)).await.unwrap();
    sink.close().await.unwrap();
    assert_eq!(database.values("shop.b", "/payload/after/id"), [1, 7, 1, 7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_skips_nothing_while_its_source_is_unknown() {
    let mut database = Database::new(KafkaDelivery::AtLeastOnce);
    database.config.source = Some("misspelled".into());
    let error = database.deliver().await.unwrap_err();
    assert!(error.to_string().contains("source misspelled has not described any table"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_topic_of_a_removed_table_is_not_checked_until_the_table_changes_again() {
    for delivery in [KafkaDelivery::AtLeastOnce, KafkaDelivery::ExactlyOnce] {
        let (database, copy) = (Database::new(delivery), Database::new(delivery));
        for each in [&database, &copy] {
            each.describe_as("b", &["id"], TableState::Removed);
        }
        let mut sink = database.deliver().await.unwrap();
        assert_eq!(database.read("shop.b").len(), 1);
        let checked: Vec<_> =
            sink.run().context().deliveries.topics().iter().map(|topic| topic.name.to_string()).collect();
        assert_eq!(checked, ["shop.a", "shop.empty"]);
        // Without a stored state, as after a crash, only the progress record lists the topics.
        let state = (delivery == KafkaDelivery::AtLeastOnce).then(|| sink.state());
        sink.close().await.unwrap();
        for topic in ["shop.a", "progress"] {
            copy.append(topic, &database.read(topic));
        }
        let end = copy.world.log.end();
        let mut sink = copy.resume(end, state).await.unwrap();
        copy.describe("b", &["id"]);
        copy.world.log.push(&[Mutation::set("b/2", r#"{"id":2}"#)]);
        let error = sink.write(copy.log_from(end.lsn)).await.unwrap_err();
        assert!(error.is_destination_changed() && error.to_string().contains("topic shop.b"), "{error}");
        sink.close().await.unwrap();
    }
}
