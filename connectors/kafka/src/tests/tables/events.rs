//! Tests the mode "changes". Most of these tests need a real Kafka, which `scripts/test services` starts.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use tidewire_connectors_base::format::FormatName;
use tidewire_connectors_base::internal::{Datum, EventPlace, RowEvent, RowOperation, TableEvent, TableState};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::FeedSource as _;
use tidewire_core::id::SinkInstance;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{BlockProgress, EventBlock, Sink as _, SinkContext, StatefulSink as _};
use tidewire_core::tree::LogView as _;

use super::{Database, DescribedLog};
use crate::client::reader::TopicReader;
use crate::client::sharing::caller::CallerHandle;
use crate::partitioner::partition_of;
use crate::sink::progress::ProgressTopic;
use crate::tests::reader::{Read, read_committed};
use crate::tests::real_brokers::Brokers;
use crate::tests::world::World;
use crate::{DecimalEncoding, KafkaConfig, KafkaDelivery, KafkaMode, KafkaSink, UnwrapConfig, causes};

const PATIENCE: Duration = Duration::from_mins(1);
const KEY: &str = r#"{"id":1}"#;

fn settings(changes: &Value) -> KafkaConfig {
    let mut given = json!({
        "brokers": "127.0.0.1:1", "topic": "shop.{schema}.{table}", "source": "shop", "mode": "changes",
        "format": "debezium", "delivery": "exactly_once", "schemas_enable": false, "partitions": 3,
    });
    given.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    serde_json::from_value(given).unwrap()
}

/// Describes the table `t1`, `t2` and so on, which has the columns `id` and `note`.
pub(super) fn table(oid: u32, key: &[&str]) -> TableEvent<'static> {
    let column = |name, kind| json!({"name": name, "type": {"schema": "pg_catalog", "name": kind}});
    let description = json!({
        "schema": "public", "name": format!("t{oid}"), "prefix": format!("t{oid}/"), "oid": oid, "key": key,
        "columns": [column("id", "int4"), column("note", "text")],
    });
    let exact = json!({"kinds": [{"Scalar": "Number"}, {"Scalar": "Text"}]});
    TableEvent::Table(serde_json::from_value(json!({"description": description, "exact": exact})).unwrap())
}

pub(super) fn insert(table: u32, note: &str) -> TableEvent<'_> {
    let new = Some(vec![Datum::Text("1".into()), Datum::Text(note.into())]);
    TableEvent::Change(RowEvent { table, operation: RowOperation::Insert, lsn: 1, old: None, new })
}

fn own_partition() -> i32 {
    partition_of(KEY.as_bytes(), 3)
}

/// A sink and its source. `brokers` controls the topic of the table `t1`.
pub(super) struct EventRig {
    world: World,
    pub(super) brokers: Brokers,
    pub(super) config: KafkaConfig,
    ctx: SinkContext,
}

impl EventRig {
    pub(super) fn new(name: &str) -> Self {
        let (world, mut brokers) = (World::new(), Brokers::given(&format!("events-{name}")));
        let topic = format!("{}.{{schema}}.{{table}}", brokers.topic);
        let config =
            settings(&json!({"brokers": brokers.address, "topic": topic, "progress_topic": brokers.topic}));
        brokers.topic.push_str(".public.t1");
        Self { ctx: world.context(world.beginning()), world, brokers, config }
    }

    fn record(&self) -> Value {
        let (_token, caller) = CallerHandle::new();
        json!(
            ProgressTopic::settled(&self.config, self.config.progress_topic.as_ref().unwrap(), &caller)
                .unwrap()
        )
    }

    fn committed(&self) -> BlockProgress {
        self.record()["events"]["block"].as_str().map(|text| text.parse().unwrap()).unwrap_or_default()
    }

    /// Runs the sink and the source once. The log has every block twice.
    pub(super) async fn run(&mut self, blocks: &[&[TableEvent<'_>]]) -> Result<(), SinkError> {
        let BlockProgress { number, position, .. } = self.committed();
        let mut block = EventBlock {
            run: number + 1,
            number: number + 1,
            is_first: true,
            position,
            events: Bytes::new(),
        };
        let (mut sink, log) = (KafkaSink::new(self.config.clone()).unwrap(), &self.world.log);
        let run = async {
            sink.resume(&self.ctx).await?;
            for events in [&[][..]].iter().chain(blocks) {
                let (mut bytes, mut feed) = (Vec::new(), log.feed(log.end()));
                events.iter().for_each(|event| event.write(&mut bytes));
                block.events = bytes.into();
                if matches!(events.last(), Some(TableEvent::Announced(_))) {
                    block.position.clear();
                }
                log.push(&[Mutation::set("block", block.encode()), Mutation::set("again", block.encode())]);
                sink.write(feed.next().await.unwrap()).await?;
                self.ctx.checkpoint = sink.durable().await?;
                self.ctx.state = Some(sink.state());
                (block.number, block.is_first, block.position) =
                    (block.number + 1, false, format!("at {}", block.number + 1).into());
            }
            Ok(())
        };
        let result = run.await;
        sink.close().await.unwrap();
        self.ctx.restart.is_accepted = false;
        result
    }

    pub(super) async fn halts(&mut self, blocks: &[&[TableEvent<'_>]], expected: &str) {
        let error = self.run(blocks).await.unwrap_err();
        let text = error.to_string();
        assert!(
            error.kind() == SinkErrorKind::Config && text.contains(expected) && !text.contains("on_poison"),
            "{error:?}"
        );
    }

    /// Starts a new instance, as a takeover, `sinks reset` and `sinks accept` do.
    pub(super) fn renew(&mut self, is_accepted: bool) {
        self.ctx.instance = SinkInstance::new(self.ctx.instance.get() + 1);
        (self.ctx.state, self.ctx.restart.is_accepted) = (None, is_accepted);
    }

    /// Writes a transaction of a former producer, and waits until it has ended.
    pub(super) fn produce(&self, partition: i32, messages: &[[Option<&str>; 2]], commits: bool) {
        let Brokers { address, topic, .. } = &self.brokers;
        let producer: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", address)
            .set("transactional.id", topic)
            .create()
            .unwrap();
        producer.init_transactions(PATIENCE).unwrap();
        producer.begin_transaction().unwrap();
        for &[key, payload] in messages {
            producer.send(BaseRecord { key, payload, ..BaseRecord::to(topic).partition(partition) }).unwrap();
        }
        producer.flush(PATIENCE).unwrap();
        if commits { producer.commit_transaction(PATIENCE) } else { producer.abort_transaction(PATIENCE) }
            .unwrap();
        self.read();
    }

    fn read(&self) -> Vec<Read> {
        let ((_token, caller), topic) = (CallerHandle::new(), &self.brokers.topic);
        let ends = TopicReader::open(&self.config, topic, &caller).unwrap().confirmed_ends().unwrap();
        for (partition, end) in (0..).zip(ends) {
            TopicReader::committed(&self.config, topic, &caller)
                .unwrap()
                .stable_bounds(partition, end)
                .unwrap();
        }
        read_committed(&self.brokers.address, topic, 3)
    }
}

#[test]
fn settings_without_a_meaning_for_events_are_refused() {
    settings(&json!({"send_truncates": true})).validate().unwrap();
    for topic in ["{table}", "{schema}_{table}", "all"] {
        settings(&json!({"topic": topic, "topic_prefix": "shop"})).validate().unwrap();
    }
    settings(&json!({"topic": "{route}", "outbox": {}})).validate().unwrap();
    for (changes, key) in [
        (json!({"topic": "all"}), "topic"),
        (json!({"topic": "a.{route}"}), "topic"),
        (json!({"outbox": {}}), "topic"),
        (json!({"topic_prefix": "a b"}), "topic_prefix"),
        (json!({"topic": "t", "outbox": {}, "unwrap": {}}), "unwrap"),
        (json!({"topic": "t", "outbox": {"headers": ["a:"]}}), "outbox"),
        (json!({"topic": "t", "outbox": {"fallback_topic": "{route}"}}), "outbox"),
        (json!({"topic": "t", "outbox": {"expand_json": true, "string_value": true}}), "outbox"),
        (json!({"unwrap": {"add_fields": ["source.op"]}}), "unwrap"),
        (json!({"unwrap": {"add_fields": ["op", "lsn:op"]}}), "unwrap"),
        (json!({"unwrap": {"deletes": "drop", "json_null": true}}), "unwrap"),
        (json!({"unwrap": {}, "send_truncates": true}), "send_truncates"),
        (json!({"unwrap": {"deletes": "rewrite_with_tombstone"}, "tombstones": false}), "tombstones"),
        (json!({"mode": "rows", "decimals": "string"}), "decimals"),
        (json!({"source": null, "topic": "t"}), "source"),
        (json!({"format": null, "times": "connect"}), "times"),
        (json!({"mode": "rows", "format": "exact"}), "format"),
        (json!({"format": "flat"}), "format"),
        (json!({"set_op": "c"}), "set_op"),
        (json!({"resolved": true}), "resolved"),
        (json!({"message_headers": []}), "message_headers"),
        (json!({"schema_registry": {"url": "http://127.0.0.1:1"}}), "schemas_enable"),
        (json!({"mode": "rows", "send_truncates": true}), "send_truncates"),
        (json!({"send_truncates": true, "topic_config": {"cleanup.policy": "compact"}}), "topic_config"),
    ] {
        let problem = settings(&changes).validate().unwrap_err().to_string();
        assert!(problem.contains(&format!("{key}: ")), "{changes}: {problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_position_of_events_outlasts_instances_and_migrations() {
    let mut rig = EventRig::new("position");
    rig.run(&[&[table(1, &["id"])], &[]]).await.unwrap();
    assert_eq!((rig.committed().position, rig.brokers.has_topic()), ("at 3".into(), false));
    for _restart in 0..2 {
        rig.run(&[&[table(1, &["id"]), insert(1, "a")]]).await.unwrap();
    }
    rig.renew(false);
    rig.run(&[&[table(1, &[]), insert(1, "b"), table(1, &["note"]), insert(1, "c")]]).await.unwrap();
    assert_eq!(rig.committed().position, "at 9");
    let mut found: Vec<_> = rig.read().into_iter().map(|message| (message.key, message.partition)).collect();
    found.sort();
    let placed = |key: &str| (Some(key.to_owned()), partition_of(key.as_bytes(), 3));
    assert_eq!(found, [(None, 0), placed(KEY), placed(KEY), placed(r#"{"note":"c"}"#)]);
    assert_ne!(rig.record()["sink"], *rig.ctx.sink, "earlier releases must not take the record for theirs");

    rig.config.mode = KafkaMode::Rows;
    rig.halts(&[], "mode of an existing sink").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_only_selected_tables_and_requested_truncations_are_sent() {
    let mut rig = EventRig::new("selection");
    let truncate = RowEvent { table: 1, operation: RowOperation::Truncate, lsn: 1, old: None, new: None };
    let events = [table(1, &["id"]), insert(1, "a"), TableEvent::Change(truncate)];
    rig.ctx.key_prefixes = ["t1/7".to_owned()].into();
    rig.halts(&[&events], "only whole tables").await;
    for (prefix, send_truncates, total) in [("t1/", false, 1), ("t2/", true, 1), ("t", true, 3)] {
        (rig.ctx.key_prefixes, rig.config.send_truncates) =
            ([prefix.to_owned()].into(), Some(send_truncates));
        rig.run(&[&events]).await.unwrap();
        assert_eq!(rig.read().len(), total, "{prefix}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_different_keys_halt_until_that_halt_is_accepted() {
    let mut rig = EventRig::new("keys");
    rig.brokers.create_topic(3, &[("cleanup.policy", "compact")]).await;
    rig.produce((own_partition() + 1) % 3, &[[Some(KEY), None]], true);
    rig.renew(true);
    let events = [table(2, &["id"]), insert(2, "a"), table(1, &["id"])];
    rig.halts(&[&events], "its last key is in partition").await;
    rig.produce(own_partition(), &[[Some(r#"{"code":1}"#), None]], true);
    rig.produce(own_partition(), &[[Some(KEY), Some("{}")]; 100], false);
    rig.renew(false);
    rig.halts(&[&events], "table public.t1").await;
    assert!(rig.record()["topics"].is_null(), "no table was delivered");

    rig.renew(true);
    rig.run(&[]).await.unwrap();
    rig.run(&[&events, &[insert(1, "a")]]).await.unwrap();
    assert_eq!(rig.read().len(), 3);
    rig.config.schemas_enable = None;
    rig.halts(&[&events], "in 2 of its topics").await;
}

/// Returns a value as Debezium 2.4 writes it.
fn old_envelope(operation: &str, row: &Value) -> String {
    let (before, after) = if operation == "d" { (row, &Value::Null) } else { (&Value::Null, row) };
    json!({"before": before, "after": after, "source": {"table": "t1"}, "op": operation, "ts_ms": 1})
        .to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_forgotten_column_behind_tombstones_halts_until_it_is_hidden_or_accepted() {
    let mut rig = EventRig::new("values");
    rig.brokers.create_topic(3, &[]).await;
    let value = old_envelope("c", &json!({"id": 1}));
    let mut messages = vec![[Some(KEY), Some(&*value)]];
    messages.extend([[Some(KEY), None]; 20]);
    messages.push([None, Some(r#"{"op":"t"}"#)]);
    rig.produce(own_partition(), &messages, true);
    let events = [table(1, &["id"]), TableEvent::Announced(vec![1])];
    rig.halts(&[&events], r#"it lacks the field "note""#).await;
    rig.config.exclude_fields = vec!["/note".to_owned()];
    rig.run(&[&events]).await.unwrap();

    rig.config.exclude_fields.clear();
    rig.halts(&[&events], r#"it lacks the field "note""#).await;
    rig.renew(true);
    rig.run(&[&events, &[insert(1, "a")]]).await.unwrap();
    assert_eq!(rig.read().len(), 23);
    assert!(rig.ctx.findings.problems(&[&causes::DIFFERENT_VALUES]).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_an_earlier_delete_shows_that_tombstones_are_off() {
    let mut rig = EventRig::new("tombstones");
    rig.brokers.create_topic(3, &[]).await;
    let [deleted, created] =
        ["d", "c"].map(|operation| old_envelope(operation, &json!({"id": 1, "note": null})));
    let mut messages = vec![[Some(KEY), Some(&*deleted)]];
    messages.extend([[Some(KEY), Some(&*created)]; 40]);
    rig.produce(own_partition(), &messages, true);
    rig.halts(&[&[table(1, &["id"])]], "its deletes have no tombstones").await;
    rig.config.tombstones = Some(false);
    rig.run(&[&[table(1, &["id"]), insert(1, "a")]]).await.unwrap();

    // Only the keys of a running pipeline are checked again.
    (rig.config.unwrap, rig.config.decimals) = (Some(UnwrapConfig::default()), Some(DecimalEncoding::String));
    rig.run(&[&[table(1, &["id"]), insert(1, "b")]]).await.unwrap();
    rig.config.key_schemas_enable = Some(true);
    rig.halts(&[&[table(1, &["id"])]], "key_schemas_enable = false").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_neither_another_table_nor_another_halt_lets_a_column_into_a_topic() {
    let mut rig = EventRig::new("shared");
    rig.brokers.create_topic(3, &[]).await;
    (rig.config.topic, rig.config.topic_prefix) = (rig.brokers.topic.clone(), Some("shop".to_owned()));
    let value = old_envelope("d", &json!({"id": 1}));
    rig.produce(own_partition(), &[[Some(KEY), Some(&value)]], true);
    let TableEvent::Table(mut narrow) = table(2, &["id"]) else { unreachable!("it is a description") };
    narrow.description.columns.pop();
    let events = [table(1, &["id"]), TableEvent::Table(narrow)];
    rig.config.exclude_fields = vec!["/note".to_owned()];
    rig.halts(&[&events], "no tombstones").await;
    rig.config.exclude_fields.clear();
    rig.renew(true);
    rig.halts(&[&events], r#"it lacks the field "note""#).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_an_outbox_halts_at_an_unusable_topic_until_it_has_a_fallback() {
    let mut rig = EventRig::new("outbox");
    let base = rig.config.progress_topic.clone().unwrap();
    let outbox = json!({"route_by": "note", "key": "id", "payload": "note", "headers": ["note:kind"], "string_value": true});
    (rig.config.topic, rig.config.outbox) =
        (format!("{base}.{{route}}"), serde_json::from_value(outbox).unwrap());
    let unrouted = Some(vec![Datum::Text("1".into()), Datum::Null]);
    let unrouted = RowEvent { table: 1, operation: RowOperation::Insert, lsn: 1, old: None, new: unrouted };
    let odd = [
        (insert(1, "no name"), "not a valid name"),
        (insert(1, "public_t1"), "collides with"),
        (TableEvent::Change(unrouted), "is null"),
    ];
    let mut events = vec![table(1, &["id"]), insert(1, "public.t1")];
    rig.run(&[&events]).await.unwrap();
    for (event, problem) in odd {
        rig.halts(&[&[table(1, &["id"]), event.clone()]], problem).await;
        events.push(event);
    }
    rig.config.outbox.as_mut().unwrap().fallback_topic = Some(format!("{base}.other"));
    rig.run(&[&events]).await.unwrap();
    let routed = rig.read();
    assert_eq!(
        (routed.len(), routed[0].key.as_deref(), routed[0].value.as_deref()),
        (2, Some("1"), Some(&b"public.t1"[..]))
    );
    assert_eq!(Vec::from_iter(routed[0].headers.iter().map(|(name, _)| &**name)), ["id", "kind"]);
    rig.brokers.topic = format!("{base}.other");
    let values = Vec::from_iter(rig.read().into_iter().map(|message| message.value));
    assert_eq!(values, [Some("no name".into()), Some("public_t1".into()), None]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_rejected_event_halts_with_its_table_and_commits_no_part_of_its_block() {
    let (mut rig, large) = (EventRig::new("large"), "x".repeat(9_000));
    rig.brokers.create_topic(3, &[("max.message.bytes", "5000")]).await;
    rig.config.librdkafka.insert("batch.size".into(), "4000".into());
    let events = [table(1, &["id"]), insert(1, "a"), insert(1, &large)];
    rig.halts(&[&events], "table public.t1").await;
    assert_eq!((rig.committed().number, rig.read().len()), (1, 0));
    rig.config.exclude_fields = vec!["/note".to_owned()];
    rig.run(&[&events]).await.unwrap();
    assert_eq!(rig.read().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_replaced_event_is_noticed_without_headers() {
    let mut rig = EventRig::new("replaced");
    rig.run(&[&[table(1, &["id"]), insert(1, "a")]]).await.unwrap();
    assert!(rig.read()[0].headers.iter().all(|(name, _)| !name.starts_with("tw-")));
    rig.brokers.delete_topic().await;
    while rig.brokers.has_topic() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    rig.brokers.create_topic(3, &[]).await;
    rig.produce(own_partition(), &[[Some(KEY), Some("{}")]], true);
    rig.halts(&[], "has a different message").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_topic_of_a_removed_table_may_be_deleted() {
    let (mut rig, database) = (EventRig::new("removed"), Database::new(KafkaDelivery::ExactlyOnce));
    database.describe_as("t1", &["id"], TableState::Removed);
    rig.config.source = database.config.source.clone();
    rig.ctx.changes = Arc::new(DescribedLog(rig.world.log.clone(), database.log.1.lock().clone().into()));
    rig.run(&[&[table(1, &["id"]), insert(1, "a")]]).await.unwrap();
    rig.brokers.delete_topic().await;
    while rig.brokers.has_topic() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    rig.run(&[&[table(2, &["id"]), insert(2, "b")]]).await.unwrap();
    // Without a stored state, only the progress record lists the topics.
    rig.ctx.state = None;
    rig.run(&[&[table(2, &["id"]), insert(2, "c")]]).await.unwrap();
    let error = rig.run(&[&[table(1, &["id"]), insert(1, "d")]]).await.unwrap_err();
    assert!(error.to_string().contains(&rig.brokers.topic), "{error}");
}

#[cfg(feature = "avro")]
#[tokio::test(flavor = "multi_thread")]
async fn an_equal_schema_keeps_its_id_and_a_check_registers_nothing() {
    let stub = crate::tests::http_stub::HttpStub::start(|request| match &*request.path {
        "/subjects/t-key/versions/latest" => {
            (200, json!({"id": 7, "schema": r#"{"b": 2, "a": 1}"#}).to_string())
        }
        "/subjects/t-key/versions" => (200, json!({"id": 8}).to_string()),
        _ => (404, String::new()),
    })
    .await;
    let client = tidewire_connectors_base::internal::ServiceClient::new(&stub.url, None, PATIENCE).unwrap();
    for (schema, may_register, id) in
        [(r#"{"a":1,"b":2}"#, true, Some(7)), ("{}", false, None), ("{}", true, Some(8))]
    {
        assert_eq!(
            crate::sink::messages::registry::event_schema_id(&client, "t-key", schema, may_register)
                .await
                .unwrap()
                .ok(),
            id
        );
    }
    assert_eq!(stub.requests().iter().filter(|request| request.path.ends_with("/versions")).count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_new_pipeline_is_checked_again_until_its_configuration_fits() {
    let mut rig = EventRig::new("announced");
    rig.brokers.create_topic(3, &[]).await;
    rig.produce(own_partition(), &[[Some(KEY), None]], true);
    let mut empty = Brokers::given("events-announced");
    empty.topic.push_str(".public.t2");
    empty.create_topic(1, &[]).await;
    let events = [table(1, &["id"]), table(2, &["id"]), table(3, &["id"]), TableEvent::Announced(vec![1, 2])];
    rig.ctx.key_prefixes = ["t1/".to_owned(), "public.t2/".to_owned()].into();
    rig.halts(&[&events], "matches no published table").await;
    for (prefix, count) in [("t", 1), ("t1/", 0)] {
        rig.ctx.key_prefixes = [prefix.to_owned()].into();
        rig.run(&[&events]).await.unwrap();
        let notices = rig.ctx.findings.problems(&[&causes::MISSING_TOPICS]);
        assert_eq!(notices.len(), count, "{notices:?}");
        assert!(
            notices
                .iter()
                .all(|notice| notice.description.contains("for 1 of") && notice.description.contains(".t2"))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_exact_events_have_ids_and_reach_every_partition_if_they_remove_rows() {
    let mut rig = EventRig::new("exact");
    rig.config.format = None;
    let place = |earlier| TableEvent::Place(EventPlace { reset: 0, lsn: 2, earlier });
    let rowless =
        |operation| TableEvent::Change(RowEvent { table: 1, operation, lsn: 1, old: None, new: None });
    let (truncation, closing) = (rowless(RowOperation::Truncate), rowless(RowOperation::Close));
    rig.run(&[&[table(1, &["id"]), place(0), closing, place(0), insert(1, "a"), truncation]]).await.unwrap();
    let messages = rig.read();
    for partition in 0..3 {
        let own = messages.iter().filter(|message| message.partition == partition);
        let found: Vec<_> =
            own.map(|it| format!("{} {}", &it.header("tw-id")[30..], it.key.clone().unwrap())).collect();
        let mut expected = vec![
            r#"000000000000-0 {"__op":"e","__table":"public.t1"}"#,
            r#"100000000001-0 {"__op":"t","__table":"public.t1"}"#,
        ];
        if partition == own_partition() {
            expected.insert(1, r#"100000000000-0 {"id":1}"#);
        }
        assert_eq!(found, expected);
    }
    let large = "x".repeat(2 << 20);
    let rejected = [table(1, &["id"]), place(7), insert(1, "b"), insert(1, &large)];
    rig.halts(&[&rejected], "-100000000008-0 of table public.t1").await;

    rig.config.format = Some(FormatName::Debezium);
    rig.halts(&[], "set format = \"exact\"").await;
    rig.renew(true);
    rig.run(&[&[table(1, &["id"]), insert(1, "c")]]).await.unwrap();
    rig.run(&[&[table(1, &["id"]), insert(1, "d")]]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_exact_events_do_not_continue_a_topic_of_another_format() {
    let mut rig = EventRig::new("foreign");
    rig.config.format = None;
    rig.brokers.create_topic(3, &[]).await;
    rig.produce(own_partition(), &[[Some(KEY), Some(r#"{"op":"c"}"#)]], true);
    rig.halts(&[&[table(1, &["id"]), insert(1, "a")]], "need format = \"debezium\"").await;
}
