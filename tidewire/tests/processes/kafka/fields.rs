//! Masked fields and deletes on expiry in a real topic.

use super::super::eventually;
use super::super::server::Server;
use super::super::sink_fields::{HIDDEN, SECRET, put_expiring, write_secrets};
use super::broker::Broker;
use super::topic::{Topic, create};

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_topic_has_no_hidden_field_and_gets_a_tombstone_on_expiry() {
    let (broker, name) = (Broker::given(), format!("fields-{}", std::process::id()));
    create(&broker.address, &name, 1);
    let sink = format!(
        "[[sinks]]\nname = '{name}'\ntree = 't'\ntype = 'kafka'\nbrokers = '{}'\ntopic = '{name}'\n\
         delivery = 'exactly_once'\non_poison = 'dead_letter'\nexpiry_deletes = true\n{HIDDEN}",
        broker.address
    );
    let mut server = Server::new("a");
    server.configure(&[], &sink);
    server.start();
    write_secrets(&server);
    put_expiring(&server, "session", "1");
    let (topic, mut messages) = (Topic::open(&broker.address, &name, 1), Vec::new());
    eventually("the expired value is deleted", 120, || {
        messages.push(topic.next()?);
        messages.last().filter(|message| message.key == "session" && message.value.is_none()).map(|_| ())
    });
    let last =
        messages.iter().find(|message| message.key == "last").and_then(|message| message.value.clone());
    assert!(last.is_some_and(|value| value.contains(r#"{"number":"***"}"#)), "{messages:?}");
    assert!(!format!("{messages:?}").contains(SECRET) && !server.log().contains(SECRET), "{messages:?}");

    // The topic now ends with a message that is in no log record. The next run must still recognize it.
    server.kill();
    server.start();
    assert!(server.api().wrote("after", "{}"));
    eventually("the sink resumes", 120, || topic.next().filter(|message| message.key == "after"));
}
