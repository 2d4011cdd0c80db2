//! A source and a sink with `mode = "changes"`: their settings, and the way from a real database to a real topic.
#![expect(clippy::disallowed_methods, reason = "sets up real files beside a real process")]

use serde_json::{Value, json};

use super::super::postgres_sink::Schema;
use super::super::server::Server;
use super::super::sink_fields::SECRET;
use super::super::{TREE, eventually};
use super::broker::Broker;
use super::topic::{Topic, create};

const CHANGES: &str = "mode = 'changes'\n";
const OWNED: &str = "mode = 'changes'\nowner = 'a'\n";
const NO_SERVER: &str = "127.0.0.1:1";

fn sink(name: &str, brokers: &str, more: &str) -> String {
    format!(
        "[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'kafka'\nbrokers = '{brokers}'\nsource = 'db'\n\
         topic = 'shop.{{schema}}.{{table}}'\nformat = 'debezium'\ndelivery = 'exactly_once'\n{more}\n"
    )
}

/// Returns a section for a database that does not exist.
fn database(list: &str, more: &str) -> String {
    let slot = if list == "sources" { "publication = 'p'\nslot = 's'" } else { "" };
    format!(
        "[[{list}]]\nname = 'db'\ntree = '{TREE}'\ntype = 'postgres'\nurl = 'postgres://me@{NO_SERVER}/shop'\n{slot}\n{more}\n"
    )
}

#[test]
fn settings_that_do_not_suit_change_events_are_refused() {
    let (server, source) = (Server::new("a"), database("sources", CHANGES));
    let with = |more: &str| sink("out", NO_SERVER, &format!("{OWNED}{more}"));
    let in_tree = |setting: &str| {
        with(&format!("[[trees]]\nname = 'other'\n{setting}")).replace(&format!("'{TREE}'"), "'other'")
    };
    for (sections, expected) in [
        (source.clone() + &with(""), None),
        (source.clone(), None),
        (with("min_replicas = 2"), None),
        (source.clone() + &database("sinks", "table = 'keys'"), None),
        (sink("out", NO_SERVER, CHANGES).replace("format =", "#").replace("delivery =", "#"), None),
        (with("start = 'now'"), Some("first_copy = false")),
        (with("on_poison = 'dead_letter'"), Some("sinks[0].on_poison")),
        (with("on_position_lost = 'resnapshot'"), Some("sinks[0].on_position_lost")),
        (with("key_prefixes = ['a/']"), None),
        (with("expiry_deletes = true"), None),
        (with("streams = ['**']"), Some("sinks[0].streams")),
        (in_tree("consistency = 'eventual'"), Some("causal")),
        (in_tree("interest = ['a/']"), Some("the whole tree")),
        (database("sources", "") + &with(""), Some("in both sections")),
        (source.clone() + &sink("out", NO_SERVER, ""), Some("stores no rows")),
        (source.clone() + &database("sinks", "source = 'db'"), Some("stores no rows")),
        (with("") + &sink("second", NO_SERVER, OWNED), Some("sink out already does")),
        (sink("rows", NO_SERVER, "") + &with(""), Some("sink rows already does")),
    ] {
        server.configure(&[], &sections);
        let output =
            server.command().args(["config", "check"]).arg(server.config()).output().expect("it runs");
        let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
        assert_eq!(output.status.success(), expected.is_none(), "{sections}{text}");
        assert!(text.contains(expected.unwrap_or_default()) && !text.contains("a loop"), "{sections}{text}");
    }
}

#[test]
fn a_sink_of_change_events_that_a_command_added_stays_the_only_one() {
    let mut server = Server::new("a");
    server.configure(&[], "");
    server.start();
    let add = |name: &str| {
        let file = server.dir().join("sink.toml");
        std::fs::write(&file, sink(name, NO_SERVER, OWNED)).expect("written");
        server.tidewire(&["sinks", "add", &file.to_string_lossy()])
    };
    let (first, second) = (add("out"), add("second"));
    assert!(first.0 == Some(0) && second.1.contains("sink out already does"), "{first:?} {second:?}");
    assert_eq!(server.tidewire(&["sinks", "change", "out", "send_truncates=true"]).0, Some(0));
    assert_eq!(server.tidewire(&["sinks", "change", "out", "owner="]).0, Some(0));
    assert!(server.tidewire(&["sinks", "reset", "out", "--to", "beginning"]).1.contains("sources resync db"));
    let status = server.api().json("/v1/status").expect("it runs");
    let names_events = status["sinks"][0]["destination"].to_string().contains("change events to");
    assert!(names_events && status["sink_streams"].is_null(), "{status}");

    server.configure(&[], &sink("listed", NO_SERVER, OWNED));
    server.reload_until("allows only one");
    server.configure(&[], &database("sources", ""));
    server.reload_until("in both sections");
}

/// Returns the key, the operation and both rows of the next message. All but the key are null for a tombstone.
fn next_event(topic: &Topic) -> Value {
    let message = eventually("the next event arrives", 180, || topic.next());
    assert!(!format!("{message:?}").contains(SECRET), "{message:?}");
    let payload = |text: &str| {
        let parsed: Value = serde_json::from_str(text).expect("JSON");
        parsed.get("payload").unwrap_or(&parsed).clone()
    };
    let value = payload(message.value.as_deref().unwrap_or("null"));
    json!([payload(&message.key)["id"], value["op"], value["before"], value["after"]])
}

fn wait_for_halt(server: &Server, advice: &str) {
    eventually("the sink halts", 180, || {
        let sink = &server.api().json("/v1/status")?["sinks"][0];
        (sink["state"] == "halted" && sink["reason"].as_str()?.contains(advice)).then_some(())
    });
}

/// Checks that the status and `sources list` show the same counts, which include a copied row, an insert and a delete.
fn check_event_counts(server: &Server) {
    eventually("the events are listed", 60, || {
        let events = server.api().json("/v1/status")?["sources"][0]["tables"][0]["events"].clone();
        let counts =
            ["copied", "inserts", "updates", "deletes", "truncates"].map(|name| events[name].to_string());
        // A run that starts over reads events again, so the exact numbers can vary.
        let has_expected_operations =
            counts.each_ref().map(|count| count != "0") == [true, true, false, true, false];
        let list = server.tidewire(&["sources", "list"]).1;
        let row = list.lines().find(|line| line.contains("people "))?;
        (has_expected_operations && row.split_whitespace().skip(3).eq(&counts)).then_some(())
    });
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_change_events_arrive_once_and_masked_across_kills() {
    let schema = Schema::new("CREATE TABLE people (id int PRIMARY KEY, email text, visits int)");
    let (broker, mut server) = (Broker::given(), Server::new("a"));
    let name = schema.run("SELECT current_schema()").concat();
    schema.run(&format!(
        "ALTER TABLE people REPLICA IDENTITY FULL; CREATE PUBLICATION {name} FOR TABLE people; \
         INSERT INTO people VALUES (1, '{SECRET}', 0)"
    ));
    let configure = |server: &Server, masks: &str| {
        let sink = sink(&name, &broker.address, &format!("{OWNED}mask_fields = [{masks}]"));
        server.configure(&[], &(schema.source(&name) + CHANGES + &sink));
    };
    let topic = format!("shop.{name}.people");
    create(&broker.address, &topic, 1);
    let topic = Topic::open(&broker.address, &topic, 1);
    let row = |id: u32, visits: u32| json!({"id": id, "email": "***", "visits": visits});
    configure(&server, "'/email'");
    server.start();
    assert_eq!(next_event(&topic), json!([1, "r", null, row(1, 0)]));

    schema.run(&format!("INSERT INTO people VALUES (2, '{SECRET}', 0); DELETE FROM people WHERE id = 2"));
    assert_eq!(next_event(&topic), json!([2, "c", null, row(2, 0)]));
    assert_eq!(next_event(&topic), json!([2, "d", row(2, 0), null]));
    assert_eq!(next_event(&topic), json!([2, null, null, null]));
    check_event_counts(&server);

    schema.run("UPDATE people SET visits = 1");
    server.kill();
    schema.run("UPDATE people SET visits = 2");
    server.start();
    assert_eq!(next_event(&topic), json!([1, "u", row(1, 0), row(1, 1)]));
    assert_eq!(next_event(&topic), json!([1, "u", row(1, 1), row(1, 2)]));

    // A restarted sink sees only the new name, and must still know the old one.
    schema.run("ALTER TABLE people RENAME email TO contact; UPDATE people SET visits = 3");
    wait_for_halt(&server, "add \"/contact\" to mask_fields");
    server.kill();
    server.start();
    wait_for_halt(&server, "add \"/contact\" to mask_fields");
    configure(&server, "'/email', '/contact'");
    server.reload();
    let renamed = |visits: u32| json!({"id": 1, "contact": "***", "visits": visits});
    assert_eq!(next_event(&topic), json!([1, "u", renamed(2), renamed(3)]));

    assert_eq!(server.tidewire(&["sources", "resync", "db"]).0, Some(0));
    assert_eq!(next_event(&topic), json!([1, "r", null, renamed(3)]));
    assert!(server.api().scan().is_empty() && !server.log().contains(SECRET));
    server.kill();
    schema.wait_for(&format!("SELECT 1 FROM pg_drop_replication_slot('{name}')"), &["1"]);
}
