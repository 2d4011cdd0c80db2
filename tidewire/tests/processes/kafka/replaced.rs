//! A topic that is not the one that the sink has filled: the sink says so, and a reset fills the topic that is there.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::client::DefaultClientContext;
use serde_json::Value;

use super::super::eventually;
use super::super::server::Server;
use super::broker::Broker;
use super::table;
use super::topic::{Topic, create};

const PARTITIONS: i32 = 2;

pub(super) fn delete_topic(broker: &Broker, topic: &str) {
    let mut client = ClientConfig::new();
    let admin: AdminClient<DefaultClientContext> =
        client.set("bootstrap.servers", &broker.address).create().expect("an admin client");
    let options = AdminOptions::new().operation_timeout(Some(Duration::from_secs(30)));
    let answers = futures::executor::block_on(admin.delete_topics(&[topic], &options));
    for answer in answers.expect("an answer") {
        answer.expect("deleted");
    }
}

struct Rig {
    broker: Broker,
    server: Server,
}

impl Rig {
    fn new() -> Self {
        Self { broker: Broker::given(), server: Server::new("a") }
    }

    /// Starts the server with a sink for this topic.
    fn start(&mut self, topic: &str) {
        let address = &self.broker.address;
        let sink = format!(
            "[[sinks]]\nname = \"out\"\ntree = \"t\"\ntype = \"kafka\"\nbrokers = \"{address}\"\ntopic = \"{topic}\"\n\
             partitions = {PARTITIONS}\nconnect_timeout = \"2s\"\npartition_check = \"500ms\"\n\
             librdkafka = {{ \"topic.metadata.propagation.max.ms\" = 500 }}\n"
        );
        self.server.configure(&[], &sink);
        self.server.start();
    }

    /// Stops the server, which stores where the sink is.
    fn stop(&mut self) {
        self.server.terminate();
        self.server.ended(30);
    }

    fn write(&self, keys: &str) {
        for key in keys.split_whitespace() {
            assert!(self.server.api().wrote(key, "v"));
        }
    }

    /// Waits until the status of the sink has this.
    fn shows(&self, name: &str, value: impl Into<Value>) -> Value {
        let value = value.into();
        eventually(&format!("the sink has {name} {value}"), 60, || {
            let status = self.server.api().json("/v1/status")?;
            let sink = status["sinks"].as_array()?.first()?.clone();
            (sink[name] == value).then_some(sink)
        })
    }

    /// The sink halts and names the command, which fills the topic.
    fn reset_fills(&self, topic: &str, keys: &str) {
        let sink = self.shows("state", "halted");
        let reason = sink["reason"].as_str().expect("a reason");
        assert!(reason.contains("tidewire sinks reset out --to beginning"), "{reason}");
        let (code, said) = self.server.tidewire(&["sinks", "reset", "out", "--to", "beginning"]);
        assert_eq!(code, Some(0), "{said}");
        let (reader, mut messages) = (Topic::open(&self.broker.address, topic, PARTITIONS), Vec::new());
        eventually(&format!("{topic} has {keys}"), 60, || {
            messages.extend(reader.next());
            (table(&messages).into_keys().collect::<Vec<_>>().join(" ") == keys).then_some(())
        });
        self.shows("state", "caught_up");
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_topic_that_was_replaced_is_complete_after_a_reset() {
    let mut rig = Rig::new();
    let [first, other] = ["replaced", "exchanged"].map(|name| format!("{name}-{}", std::process::id()));
    rig.start(&first);
    rig.write("a b c");
    rig.shows("delivered", 3);
    // While the server runs, and nobody creates the topic anew.
    delete_topic(&rig.broker, &first);
    rig.write("d");
    rig.reset_fills(&first, "a b c d");
    // While it is stopped, and the topic is there again.
    rig.stop();
    delete_topic(&rig.broker, &first);
    create(&rig.broker.address, &first, PARTITIONS);
    rig.start(&first);
    rig.write("e");
    rig.reset_fills(&first, "a b c d e");
    // In the settings. A key that is deleted meanwhile leaves the first topic when the sink comes back to it.
    rig.stop();
    rig.start(&other);
    assert!(rig.server.api().admin("DELETE", "/v1/trees/t/keys/a").0 == 200);
    rig.reset_fills(&other, "b c d e");
    rig.stop();
    rig.start(&first);
    rig.write("f");
    rig.reset_fills(&first, "b c d e f");
}
