//! Change events for the HTTP sink and the jsonl sink: their settings, and the way from a real database.
#![expect(clippy::disallowed_methods, reason = "sets up and reads real files beside a real process")]

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::postgres_sink::Schema;
use super::server::Server;
use super::sink_fields::{SECRET, file, file_sink};
use super::{TREE, eventually};

const EVENTS: &str = "mode = 'changes'\nsource = 'db'\nowner = 'a'\n";
const BARE: &str = "schemas_enable = false\nmask_fields = ['/email']\n";
const PEER: &str = "[[peers]]\nid = 'b'\nurl = 'http://127.0.0.1:1'\n";
const NOWHERE: &str = "http://127.0.0.1:1/";

fn hook(name: &str, url: &str, more: &str) -> String {
    format!("[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'http'\nurl = '{url}'\n{more}\n")
}

fn absent_source(mode: &str) -> String {
    format!(
        "[[sources]]\nname = 'db'\ntree = '{TREE}'\ntype = 'postgres'\nurl = 'postgres://me@127.0.0.1:1/shop'\n\
         publication = 'p'\nslot = 's'\nmode = '{mode}'\n"
    )
}

#[test]
fn settings_that_do_not_suit_events_in_a_webhook_are_refused() {
    let (server, source) = (Server::new("a"), absent_source("changes"));
    let with = |more: &str| hook("out", NOWHERE, &format!("{EVENTS}{more}"));
    for (sections, is_valid, expected) in [
        (source.clone() + &with("format = 'debezium'\ndecimals = 'string'"), true, "ok"),
        (source.clone() + &file_sink(&server, "out", EVENTS), true, "ok"),
        (hook("out", NOWHERE, "mode = 'rows'"), true, "ok"),
        (source.clone() + &hook("keys", NOWHERE, ""), true, "warning: sink keys gets only the keys"),
        (with("") + &file_sink(&server, "keys", ""), true, "none of the change events of source db"),
        (with("") + &file_sink(&server, "second", EVENTS), false, "sink out already does"),
        (absent_source("rows") + &with(""), false, "in both sections"),
        (hook("out", NOWHERE, "mode = 'changes'\nowner = 'a'"), false, "sinks[0].source: must name"),
        (hook("out", NOWHERE, "mode = 'changes'\nsource = 'db'"), true, "ok"),
        (hook("out", NOWHERE, "mode = 'changes'\nsource = 'db'") + PEER, false, "needs an owner"),
        (with("") + &file_sink(&server, "other", &EVENTS.replace("db", "second")), false, "their own tree"),
        (source.replace("'db'", "'second'") + &with(""), false, "their own tree"),
        (
            source.clone() + "first_copy = 'skip'\n" + &with("schemas_enable = false\nsend_truncates = true"),
            true,
            "ok",
        ),
        (source.clone() + "first_copy = 'never'", false, "\"skip\""),
        (with("times = 'connect'"), false, "sinks[0].times: needs format = \"debezium\""),
        (hook("out", NOWHERE, "format = 'exact'"), false, "sinks[0].format"),
        (hook("out", NOWHERE, "mode = 'change'"), false, "sinks[0].mode"),
        (hook("out", NOWHERE, "tombstones = false"), false, "sinks[0].tombstones: applies only"),
        (with("format = 'flat'"), false, "sinks[0].format"),
        (with("resolved = true"), false, "sinks[0].resolved"),
        (with("delivery = 'exactly_once'"), false, "sinks[0].delivery"),
        (with("on_poison = 'dead_letter'"), false, "sinks[0].on_poison"),
        (with("mask_fields = ['email']"), false, "sinks[0].mask_fields"),
        (with("format = 'debezium'\nsend_truncates = true\nunwrap = {}"), false, "needs an envelope"),
        (with("outbox = { fallback_topic = 'x' }"), false, "only to Kafka"),
    ] {
        server.configure(&[], &sections);
        let output =
            server.command().args(["config", "check"]).arg(server.config()).output().expect("it runs");
        let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
        assert!(output.status.success() == is_valid && text.contains(expected), "{sections}{text}");
        assert_eq!(text.contains("warning"), is_valid && expected != "ok", "{sections}{text}");
    }
}

#[test]
fn a_command_warns_of_a_sink_that_gets_no_change_events() {
    let mut server = Server::new("a");
    server.configure(&[], "");
    server.start();
    let add = |name: &str, more: &str| {
        let file = server.dir().join("sink.toml");
        std::fs::write(&file, hook(name, NOWHERE, more)).expect("written");
        server.tidewire(&["sinks", "add", &file.to_string_lossy()])
    };
    for (name, more, is_added, expected) in [
        ("first", "", true, "added first"),
        ("events", EVENTS, true, "sink first gets only the keys"),
        ("later", "", true, "sink later gets only the keys"),
        ("second", EVENTS, false, "sink events already does"),
    ] {
        let (code, text) = add(name, more);
        assert!((code == Some(0)) == is_added && text.contains(expected), "{name}: {text}");
    }
}

/// The key of the row that the receiver rejects.
const REJECTED: u32 = 7_777;

/// The events that a receiver has been sent, and the number of further requests that it accepts.
type Received = Arc<Mutex<(Vec<Value>, usize)>>;

/// Starts a receiver that demands a token. It also keeps the events of a request that it answers with 503.
fn start_receiver() -> (String, Received) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("it is bound"));
    let received = Received::default();
    let shared = received.clone();
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let mut request = BufReader::new(&socket);
            let lines = request.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            // The server may be killed at any moment.
            let Ok(events) = serde_json::from_reader::<_, Vec<Value>>(request.take(length.unwrap_or(0)))
            else {
                continue;
            };
            let (all, accepts) = &mut *shared.lock().expect("not poisoned");
            let status = if events.iter().any(|event| event["key"]["id"] == REJECTED) {
                422
            } else if head.iter().any(|line| line == "authorization: Bearer letmein") {
                all.extend(events);
                if std::mem::replace(accepts, accepts.saturating_sub(1)) > 0 { 200 } else { 503 }
            } else {
                401
            };
            _ = write!(socket, "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        }
    });
    (url, received)
}

/// Creates a table and its publication, and returns the name of that and of the schema.
fn people(rows: u32) -> (Schema, String) {
    let schema = Schema::new("CREATE TABLE people (id int PRIMARY KEY, email text, visits int)");
    let name = schema.run("SELECT current_schema()").concat();
    schema.run(&format!(
        "CREATE PUBLICATION {name} FOR TABLE people; INSERT INTO people SELECT generate_series(1, {rows}), '{SECRET}', 0"
    ));
    (schema, name)
}

/// Applies events, without the repeats, and returns the rows as `Schema::run` does.
fn rows_after(events: &[Value]) -> Vec<String> {
    let (mut rows, mut seen) = (BTreeMap::new(), BTreeMap::new());
    for event in events.iter().filter(|event| event["value"]["op"] != "e") {
        let (id, key) = (event["id"].as_str().expect("an ID"), event["key"]["id"].as_u64().expect("a key"));
        let after = &event["value"]["after"];
        if let Some(known) = seen.insert(id, (key, after)) {
            assert_eq!(known, (key, after), "two events have the ID {id}");
            continue;
        }
        assert_eq!(seen.keys().next_back(), Some(&id), "the IDs of new events rise");
        rows.insert(key, after.get("visits").map(|visits| format!("{key}|{visits}")));
    }
    rows.into_values().flatten().collect()
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_webhook_gets_every_change_event_across_kills_and_outages() {
    let ((schema, name), (url, received), mut server) = (people(300), start_receiver(), Server::new("a"));
    let events = || received.lock().expect("not poisoned").0.clone();
    // Accepts some requests, and waits until the receiver has refused the next one.
    let accept = |requests: usize| {
        let mut state = received.lock().expect("not poisoned");
        let expected = state.0.len() + 10 * (requests + 1);
        state.1 = requests;
        drop(state);
        eventually("a request is refused", 120, || (events().len() >= expected).then_some(()));
    };
    let wait_until_equal = || {
        received.lock().expect("not poisoned").1 = usize::MAX;
        let rows = schema.run("SELECT id, visits FROM people ORDER BY id");
        eventually("the receiver has the table", 120, || (rows_after(&events()) == rows).then_some(()));
    };
    let headers = server.dir().join("headers");
    std::fs::write(&headers, "Authorization: Bearer letmein\n").expect("written");
    let settings = format!("{EVENTS}{BARE}batch = 10\nheaders_file = '{}'", headers.display());
    server.configure(&[], &(schema.source(&name) + "mode = 'changes'\n" + &hook("out", &url, &settings)));
    server.start();
    accept(3);
    server.kill();
    schema.run("DELETE FROM people WHERE id % 7 = 0; UPDATE people SET visits = 1 WHERE id % 2 = 0");
    server.start();
    wait_until_equal();

    // One transaction of several blocks, which the kill interrupts after the first.
    received.lock().expect("not poisoned").1 = 0;
    schema.run(&format!("INSERT INTO people SELECT generate_series(1001, 1400), repeat('{SECRET}', 200), 2"));
    accept(25);
    server.kill();
    schema.run("UPDATE people SET id = -id + 5000 WHERE id < 5");
    server.start();
    wait_until_equal();

    let all = events();
    let inserts = all.iter().filter(|event| event["value"]["after"]["visits"] == 2);
    let ids: BTreeMap<_, _> = inserts.map(|event| (event["id"].as_str(), &event["table"])).collect();
    assert!(ids.len() == 400 && ids.values().all(|table| **table == format!("{name}.people")), "{ids:?}");
    assert!(!json!(all).to_string().contains(SECRET) && !server.log().contains(SECRET));
    assert!(server.api().scan().is_empty());

    schema.run(&format!("INSERT INTO people SELECT generate_series({REJECTED} - 25, {REJECTED} + 25)"));
    // The last part of the ID counts the earlier changes of the transaction.
    let named = format!("-100000000019-0 of table {name}.people");
    eventually("the halt names the event", 120, || {
        let sink = &server.api().json("/v1/status")?["sinks"][0];
        (sink["state"] == "halted" && sink["reason"].as_str()?.contains(&named)).then_some(())
    });
    server.kill();
    schema.wait_for(&format!("SELECT 1 FROM pg_drop_replication_slot('{name}')"), &["1"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_file_gets_change_events_and_never_a_hidden_column() {
    let ((schema, name), mut server) = (people(1), Server::new("a"));
    let configure = |server: &Server, masks: &str| {
        let settings = format!(
            "{EVENTS}{}format = 'debezium'\nunwrap = {{ add_fields = ['op'] }}",
            BARE.replace("'/email'", masks)
        );
        server.configure(
            &[],
            &(schema.source(&name) + "mode = 'changes'\n" + &file_sink(server, "out", &settings)),
        );
    };
    let wait_for = |server: &Server, key: u32, value: Value| {
        eventually("the line is written", 120, || {
            let last: Value = serde_json::from_str(file(server, "out").lines().next_back()?).ok()?;
            (last["key"] == json!({"id": key}) && last["value"] == value).then_some(())
        });
    };
    configure(&server, "'/email'");
    server.start();
    wait_for(&server, 1, json!({"id": 1, "email": "***", "visits": 0, "__op": "r"}));
    schema.run("DELETE FROM people");
    wait_for(&server, 1, Value::Null);

    schema.run(&format!(
        "ALTER TABLE people RENAME email TO contact; INSERT INTO people VALUES (2, '{SECRET}', 0)"
    ));
    eventually("the sink halts", 120, || {
        let sink = &server.api().json("/v1/status")?["sinks"][0];
        (sink["state"] == "halted" && sink["reason"].as_str()?.contains("/contact")).then_some(())
    });
    configure(&server, "'/email', '/contact'");
    server.reload();
    wait_for(&server, 2, json!({"id": 2, "contact": "***", "visits": 0, "__op": "c"}));
    assert!(!file(&server, "out").contains(SECRET) && !server.log().contains(SECRET));
    server.kill();
    schema.wait_for(&format!("SELECT 1 FROM pg_drop_replication_slot('{name}')"), &["1"]);
}
