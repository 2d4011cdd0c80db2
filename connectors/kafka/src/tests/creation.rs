//! Tests the creation of topics, and the checks of their settings.

use rdkafka::types::RDKafkaApiKey as Api;
use rdkafka::types::RDKafkaRespErr::*;
use tidewire_core::error::SinkErrorKind::{Config, Destination, Transient};
use tidewire_core::sink::Findings;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_source::Source as _;

use super::scripted_broker::{Mishap, Script, ScriptedBroker, TopicSettings, connect, impatient};
use crate::client::admin;
use crate::client::sharing::caller::CallerHandle;
use crate::client::topic_settings::TopicContents;
use crate::{KafkaConfig, KafkaDelivery, KafkaSource, KafkaSourceConfig, ValueFormat};

fn with_progress(broker: &ScriptedBroker, delivery: KafkaDelivery) -> KafkaConfig {
    KafkaConfig { progress_topic: Some("progress".into()), delivery, ..broker.config() }
}

fn settings(pairs: &[(&str, &str)]) -> TopicSettings {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn more_partitions_than_one_request_may_create_take_several() {
    let names: Vec<String> = (0..501).map(|number| format!("t{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for (partitions, is_forbidden) in [(Some(24), false), (Some(10_000), false), (None, false), (None, true)]
    {
        let forbidden_setting = is_forbidden.then_some(("retention.ms", RD_KAFKA_RESP_ERR_POLICY_VIOLATION));
        let broker = ScriptedBroker::start(Script { forbidden_setting, ..Script::default() });
        let config =
            KafkaConfig { partitions, topic_config: settings(&[("retention.ms", "1")]), ..broker.config() };
        let (_token, caller) = CallerHandle::new();
        let refusal =
            admin::create(&config, &names, TopicContents::Keys, &caller).err().map(|error| error.to_string());
        assert_eq!(refusal.map(|text| text.contains("topic t0: ")), is_forbidden.then_some(true));
        assert_eq!(broker.script.lock().topics.len(), if is_forbidden { 0 } else { names.len() });
    }
}

/// Creates the topic `orders`, and returns its settings.
fn create(broker: &ScriptedBroker, config: &KafkaConfig, contents: TopicContents) -> TopicSettings {
    let (_token, caller) = CallerHandle::new();
    admin::create(config, &["orders"], contents, &caller).unwrap();
    broker.script.lock().topics.remove("orders").unwrap()
}

#[test]
fn a_new_topic_keeps_every_key_with_the_settings_that_the_brokers_allow() {
    let (compact, delete) = (("cleanup.policy", "compact"), ("cleanup.policy", "delete"));
    let (history, tombstones) =
        (("min.compaction.lag.ms", "604800000"), ("delete.retention.ms", "604800000"));
    let (any_age, any_size) = (("retention.ms", "-1"), ("retention.bytes", "-1"));
    for (forbidden, value, given, expected) in [
        (None, ValueFormat::Value, &[][..], &[compact, history, tombstones][..]),
        (Some(history.0), ValueFormat::Value, &[], &[compact, tombstones]),
        (Some(tombstones.0), ValueFormat::Value, &[], &[compact]),
        (Some(compact.0), ValueFormat::Value, &[], &[any_age]),
        (None, ValueFormat::Json, &[], &[delete, any_age, any_size]),
        (None, ValueFormat::Value, &[(history.0, "5")], &[compact, (history.0, "5"), tombstones]),
        (None, ValueFormat::Value, &[(any_age.0, "5")], &[(any_age.0, "5")]),
        (None, ValueFormat::Value, &[delete], &[delete]),
    ] {
        let forbidden_setting = forbidden.map(|name| (name, RD_KAFKA_RESP_ERR_POLICY_VIOLATION));
        let broker = ScriptedBroker::start(Script { forbidden_setting, ..Script::default() });
        let config = KafkaConfig { value, topic_config: settings(given), ..broker.config() };
        assert_eq!(
            create(&broker, &config, TopicContents::Keys),
            settings(expected),
            "{forbidden:?} {given:?}"
        );
    }
    let broker = ScriptedBroker::start(Script::default());
    assert_eq!(create(&broker, &broker.config(), TopicContents::Events), settings(&[delete]));
    assert_eq!(create(&broker, &broker.config(), TopicContents::Bundles), settings(&[]));
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_that_keep_no_topic_forever_get_one_only_on_request() {
    let forbidden_setting = Some(("retention.ms", RD_KAFKA_RESP_ERR_POLICY_VIOLATION));
    let broker = ScriptedBroker::start(Script { forbidden_setting, ..Script::default() });
    let config = KafkaConfig { value: ValueFormat::Json, ..broker.config() };
    let error = connect(config.clone()).await.unwrap_err().to_string();
    assert!(error.contains(r#"topic_config = { "cleanup.policy" = "delete" }"#), "{error}");
    connect(KafkaConfig { topic_config: settings(&[("cleanup.policy", "delete")]), ..config }).await.unwrap();
}

#[test]
fn a_new_topic_has_three_replicas_if_there_are_enough_brokers() {
    for (other_brokers, default, given, fixes_replication, expected) in [
        (0, "1", None, false, -1),
        (1, "1", None, false, 2),
        (4, "1", None, false, 3),
        (4, "hidden", None, false, 3),
        (4, "4", None, false, -1),
        (1, "3", None, false, -1),
        (4, "1", Some(1), false, 1),
        (4, "1", None, true, -1),
    ] {
        // The script describes a broker like a topic with its ID.
        let described = settings(&[("default.replication.factor", default)]);
        let topics = (1..=5).map(|id| (id.to_string(), described.clone())).collect();
        let broker =
            ScriptedBroker::start(Script { topics, other_brokers, fixes_replication, ..Script::default() });
        let config = KafkaConfig { replication: given, ..broker.config() };
        assert_eq!(create(&broker, &config, TopicContents::Keys).len(), 3);
        assert_eq!(broker.script.lock().replication.take(), Some(expected), "{other_brokers} {default}");
        let (_token, caller) = CallerHandle::new();
        admin::create_progress(&config, "progress", &caller).unwrap();
        assert_eq!(broker.script.lock().replication, Some(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_creation_is_classified_by_its_code() {
    for (code, kind, part) in [
        (RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR, Destination, "fewer brokers than replicas"),
        (RD_KAFKA_RESP_ERR_POLICY_VIOLATION, Destination, "create the topic yourself"),
        (RD_KAFKA_RESP_ERR_THROTTLING_QUOTA_EXCEEDED, Transient, "quota"),
        (RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, Config, "permission"),
        (RD_KAFKA_RESP_ERR_INVALID_PARTITIONS, Config, "`partitions`"),
    ] {
        let mishap = Some((Api::CreateTopics, Mishap::Refuse(code), u32::MAX));
        let broker = ScriptedBroker::start(Script { mishap, ..Script::default() });
        let error = connect(broker.config()).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
        assert!(error.to_string().contains(part) && error.to_string().contains("orders"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_breaks_during_a_creation_does_not_halt_the_sink() {
    let mishap = Some((Api::CreateTopics, Mishap::Disconnect, 1));
    let broker = ScriptedBroker::start(Script { mishap, ..Script::default() });
    assert_eq!(connect(broker.config()).await.unwrap_err().kind(), Transient);
    connect(broker.config()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_progress_topic_gets_small_segments_only_where_they_are_allowed() {
    let compact = ("cleanup.policy", "compact");
    for (refusal, expected) in [
        (None, &[compact, ("segment.bytes", "16777216")][..]),
        (Some(RD_KAFKA_RESP_ERR_POLICY_VIOLATION), &[compact]),
        (Some(RD_KAFKA_RESP_ERR_INVALID_CONFIG), &[compact]),
    ] {
        let forbidden_setting = refusal.map(|code| ("segment.bytes", code));
        let broker = ScriptedBroker::start(Script { forbidden_setting, ..Script::default() });
        connect(with_progress(&broker, KafkaDelivery::AtLeastOnce)).await.unwrap();
        assert_eq!(broker.script.lock().topics["progress"], settings(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_progress_topic_is_never_created_without_compaction() {
    let forbidden_setting = Some(("cleanup.policy", RD_KAFKA_RESP_ERR_POLICY_VIOLATION));
    let broker = ScriptedBroker::start(Script { forbidden_setting, ..Script::default() });
    let error = connect(with_progress(&broker, KafkaDelivery::ExactlyOnce)).await.unwrap_err();
    assert!(error.to_string().contains("cleanup.policy=compact"), "{error}");
    assert!(broker.script.lock().topics.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_progress_topic_that_appears_with_other_settings_than_requested_is_checked() {
    let imposed_settings = Some(settings(&[("cleanup.policy", "delete")]));
    let broker = ScriptedBroker::start(Script { imposed_settings, ..Script::default() });
    let error = connect(with_progress(&broker, KafkaDelivery::ExactlyOnce)).await.unwrap_err();
    assert!(error.kind() == Config && error.to_string().contains("set cleanup.policy=compact"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_progress_topic_must_keep_the_position_for_exactly_once() {
    let hidden = Mishap::Refuse(RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED);
    let cases = [
        ("delete", "604800000", "-1", None, false),
        ("compact,delete", "604800000", "-1", None, false),
        ("delete", "-1", "1000000", None, false),
        ("compact", "604800000", "1000000", None, true),
        ("delete", "-1", "-1", None, true),
        ("delete", "604800000", "-1", Some((Api::DescribeConfigs, hidden, u32::MAX)), true),
    ];
    let checks = cases.map(|(policy, millis, bytes, mishap, is_accepted)| async move {
        let topic =
            settings(&[("cleanup.policy", policy), ("retention.ms", millis), ("retention.bytes", bytes)]);
        let topics = [("progress".to_owned(), topic)].into();
        let broker = ScriptedBroker::start(Script { topics, mishap, ..Script::default() });
        connect(with_progress(&broker, KafkaDelivery::AtLeastOnce)).await.unwrap();
        // This broker has no transaction coordinator, which a sink that accepts the topic finds out next.
        let config = impatient(with_progress(&broker, KafkaDelivery::ExactlyOnce));
        let error = connect(config).await.unwrap_err();
        let (kind, part) = match is_accepted {
            true => (Destination, "transaction.state.log.replication.factor"),
            false => (Config, "set cleanup.policy=compact"),
        };
        assert!(
            error.kind() == kind && error.to_string().contains(part),
            "{policy} {millis} {bytes}: {error}"
        );
    });
    futures::future::join_all(checks).await;
}

#[test]
fn settings_are_understood_however_a_service_writes_them() {
    use crate::client::admin::Retention::{BySize, Forever, Millis};
    use crate::client::admin::{retention, tombstone_retention};

    let broker = ScriptedBroker::start(Script::default());
    for (policy, limit, messages, tombstones) in [
        ("compact", Some("-1"), Forever, Millis(u64::MAX)),
        ("compact", Some("0"), Forever, Millis(0)),
        ("compact", None, Forever, Millis(5_000)),
        ("Compact, Delete", Some("7"), BySize, Millis(7)),
        ("delete", Some("9223372036854775807"), Forever, Forever),
        ("delete", Some("18446744073709551615"), Forever, Forever),
        ("delete", None, BySize, Forever),
        ("none", Some("7"), Forever, Forever),
        ("", Some("7"), Forever, Forever),
    ] {
        let mut pairs = vec![("cleanup.policy", policy)];
        for name in ["retention.ms", "retention.bytes", "delete.retention.ms"] {
            pairs.extend(limit.map(|limit| (name, limit)));
        }
        broker.script.lock().topics.insert("orders".to_owned(), settings(&pairs));
        assert_eq!(
            retention(&broker.config(), "orders", &CallerHandle::new().1),
            Some(messages),
            "{pairs:?}"
        );
        assert_eq!(
            tombstone_retention(&broker.config(), "orders", &CallerHandle::new().1),
            Ok(Some(tombstones)),
            "{pairs:?}"
        );
    }
}

#[test]
fn unsafe_or_hidden_settings_give_a_sink_notices_until_they_are_corrected() {
    let (broker, findings) = (ScriptedBroker::start(Script::default()), Findings::default());
    let (_token, caller) = CallerHandle::new();
    let (delete, compact) = (("cleanup.policy", "delete"), ("cleanup.policy", "compact"));
    for (topic, pairs, expected) in [
        // The progress topic does not exist yet.
        ("orders", &[delete][..], ""),
        ("progress", &[], "hidden_settings"),
        ("progress", &[delete], "expiring_position"),
        ("progress", &[compact], ""),
        ("orders", &[], "hidden_settings"),
        ("orders", &[("unclean.leader.election.enable", "true")], "unclean_elections"),
        ("orders", &[("unclean.leader.election.enable", "false")], ""),
    ] {
        broker.script.lock().topics.insert(topic.to_owned(), settings(pairs));
        crate::audit::settings::check(&broker.config(), &["orders"], Some("progress"), &findings, &caller);
        let causes: String = findings.notices().into_iter().filter_map(|notice| notice.cause).collect();
        assert_eq!(causes.trim_start_matches("kafka."), expected, "{topic}: {pairs:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_gives_a_notice_while_its_topic_allows_unclean_elections() {
    let broker = ScriptedBroker::start(Script::default());
    let source =
        KafkaSource::new(KafkaSourceConfig::new(format!("127.0.0.1:{}", broker.port), "orders")).unwrap();
    for value in ["true", "false"] {
        let topic = settings(&[("unclean.leader.election.enable", value)]);
        broker.script.lock().topics.insert("orders".to_owned(), topic);
        source.check_election_setting("orders", &Tasks::new(Threads::Spawn)).await;
        assert_eq!(source.findings(&[], &[]).len(), usize::from(value == "true"));
    }
}
