//! Counters, collections and their deadlines in a real topic.

use serde_json::{Value, json};

use super::super::eventually;
use super::super::server::Server;
use super::broker::Broker;
use super::topic::{Message, Topic, create};

/// A time in the year 2096.
const LATER: &str = "4000000000000";

fn next_message(topic: &Topic) -> Message {
    eventually("a message arrives", 60, || topic.next())
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_merged_values_arrive_under_their_joined_keys() {
    let broker = Broker::given();
    let formats = ["value", "json"];
    let name = |format: &str| format!("merged-{format}-{}", std::process::id());
    let sinks = formats.map(|format| {
        create(&broker.address, &name(format), 1);
        format!(
            "[[sinks]]\nname = '{format}'\ntree = 't'\ntype = 'kafka'\nbrokers = '{}'\ntopic = '{}'\n\
             format = '{format}'\n",
            broker.address,
            name(format)
        )
    });
    let mut server = Server::new("a");
    server.configure(&[], &sinks.concat());
    server.start();
    let [values, changes] = formats.map(|format| Topic::open(&broker.address, &name(format), 1));

    // A value is read when it is sent, so each write waits for the messages of the one before it.
    let check = |operation: Value, key: &str, value: Option<&str>, fields: Value| {
        assert!(server.api().wrote_operations(std::slice::from_ref(&operation)), "{operation}");
        let (plain, change) = (next_message(&values), next_message(&changes));
        assert_eq!(plain.value.as_deref(), value, "{operation}: {plain:?}");
        for message in [&plain, &change] {
            let op = if value.is_some() { "set" } else { "delete" };
            let found = (message.key.as_str(), message.headers["tw-op"].as_str());
            assert_eq!(found, (key, op), "{operation}: {message:?}");
            let deadline = message.headers.get("tw-deadline").map(String::as_str);
            assert_eq!(deadline, fields["deadline_ms"].as_str(), "{operation}: {message:?}");
        }
        // A removal is a tombstone in both formats.
        assert_eq!(change.value.is_some(), value.is_some(), "{operation}: {change:?}");
        let line = change.value.map_or(Value::Null, |text| serde_json::from_str(&text).expect("JSON"));
        for (field, expected) in fields.as_object().into_iter().flatten() {
            assert_eq!(&line[field], expected, "{operation}: {line}");
        }
    };
    for (by, sum) in [(5, "5"), (-2, "3")] {
        let fields = json!({"key": "views", "type": "counter", "value": sum, "by": by});
        check(json!({"op": "increment", "key": "views", "by": by}), "views", Some(sum), fields);
    }
    let fields = json!({"key": "cart", "type": "set", "element": "pen", "collection_deadline_ms": null});
    check(json!({"op": "add", "key": "cart", "elements": ["pen"]}), "cart\x1fpen", Some(""), fields);
    let fields = json!({"key": "cart", "type": "set", "element": null, "deadline_ms": LATER});
    let summary = Some(r#"{"type":"set","count":1}"#);
    check(json!({"op": "expire", "key": "cart", "deadline_ms": LATER}), "cart", summary, fields);
    let fields = json!({"element": "ink", "collection_deadline_ms": LATER});
    check(json!({"op": "add", "key": "cart", "elements": ["ink"]}), "cart\x1fink", Some(""), fields);
    check(json!({"op": "remove", "key": "cart", "elements": ["pen"]}), "cart\x1fpen", None, Value::Null);
}
