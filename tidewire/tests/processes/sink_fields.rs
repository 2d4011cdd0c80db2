//! Masked fields and deletes on expiry, with every built-in sink of a real server.
#![expect(clippy::disallowed_methods, reason = "reads the files of real sinks")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::server::Server;
use super::{TREE, eventually};

/// The text of every hidden field.
pub(super) const SECRET: &str = "4111-hush";
pub(super) const HIDDEN: &str =
    "mask_fields = ['/cards/number', '/pin']\nexclude_fields = ['/customer/email']\n";

/// A webhook that keeps every request body.
pub(super) struct Webhook {
    pub(super) url: String,
    bodies: Arc<Mutex<String>>,
}

impl Webhook {
    /// Starts one that rejects the bodies that contain `refused`, and quotes each body in its response.
    pub(super) fn start() -> Self {
        Self::responding(|body| (if body.contains("refused") { "400 Bad Request" } else { "200 OK" }, body))
    }

    /// Starts one that gets the status and the body of each response from `respond`.
    pub(super) fn responding(respond: fn(String) -> (&'static str, String)) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("it is bound"));
        let bodies = Arc::new(Mutex::new(String::new()));
        let kept = bodies.clone();
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                let (mut request, mut body) = (BufReader::new(&socket), String::new());
                let head: Vec<String> = request
                    .by_ref()
                    .lines()
                    .map_while(Result::ok)
                    .take_while(|line| !line.is_empty())
                    .collect();
                let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                // The server may be killed at any moment.
                _ = request.take(length.unwrap_or(0)).read_to_string(&mut body);
                kept.lock().expect("not poisoned").push_str(&body);
                let (status, body) = respond(body);
                _ = write!(
                    socket,
                    "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
            }
        });
        Self { url, bodies }
    }

    pub(super) fn received(&self) -> String {
        self.bodies.lock().expect("not poisoned").clone()
    }
}

pub(super) fn file_sink(server: &Server, name: &str, more: &str) -> String {
    let path = server.dir().join(name);
    format!(
        "[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'jsonl'\npath = '{}'\n{more}\n",
        path.display()
    )
}

pub(super) fn file(server: &Server, name: &str) -> String {
    std::fs::read_to_string(server.dir().join(name)).unwrap_or_default()
}

fn run(server: &Server, arguments: &[&str]) -> String {
    let (code, output) = server.tidewire(arguments);
    assert_eq!(code, Some(0), "{arguments:?}: {output}");
    output
}

fn order(id: Value) -> String {
    json!({"id": id, "cards": [{"number": SECRET}], "customer": {"email": SECRET, "name": "Ada"}}).to_string()
}

/// Writes hidden fields in every kind of value, some of which a sink has to reject. The last key is `last`.
pub(super) fn write_secrets(server: &Server) {
    let (api, valid) = (server.api(), order(json!(1)));
    assert!(api.wrote("order", &valid));
    assert!(api.wrote("spelled", &format!(r#"{{"p\u0069n":"{SECRET}","pin":{{"again":"{SECRET}"}}}}"#)));
    assert!(api.wrote("truncated", &valid[..valid.len() - 1]));
    assert!(api.wrote("mistyped", &order(json!("refused"))));
    for operation in [
        json!({"op": "set_fields", "key": "map", "fields": {"pin": SECRET, "order": valid}}),
        json!({"op": "push", "key": "list", "values": [valid]}),
        json!({"op": "add", "key": "set", "elements": [valid, order(json!(2))]}),
        json!({"op": "set_scores", "key": "scores", "scores": {&valid: 1}}),
        json!({"op": "remove", "key": "set", "elements": [valid]}),
        json!({"op": "delete", "key": "order"}),
    ] {
        assert!(api.wrote_operations(std::slice::from_ref(&operation)), "{operation}");
    }
    let stream = format!("/v1/trees/{TREE}/streams/events");
    let (status, _) =
        api.send("PUT", &stream, &[("content-type", "application/json")], &valid).expect("it answers");
    assert_eq!(status, 201);
    assert!(api.deleted_range("sc", "sd") && api.wrote("last", &valid));
}

/// Returns everything that the API and the command line tell about the dead letters of a sink, with values decoded.
pub(super) fn dead_letters(server: &Server, sink: &str) -> String {
    let mut shown = run(server, &["dead-letters", "list", TREE, "--sink", sink]);
    let list = server.api().json(&format!("/v1/admin/dead-letters/{sink}")).expect("a list");
    for letter in list["dead_letters"].as_array().expect("a list") {
        let dot = letter["dot"].as_str().expect("a dot");
        let whole =
            server.api().json(&format!("/v1/admin/dead-letters/{sink}/{dot}")).expect("a dead letter");
        let value = STANDARD.decode(whole["value_base64"].as_str().unwrap_or_default()).expect("base64");
        shown += &format!("{letter}\n{whole}\n{}\n", String::from_utf8_lossy(&value));
        shown += &run(server, &["dead-letters", "show", TREE, dot, "--sink", sink]);
    }
    shown
}

#[test]
fn a_hidden_field_appears_in_no_message_dead_letter_status_trace_or_log_line() {
    let (mut server, webhook) = (Server::new("a"), Webhook::start());
    let parking = format!("{HIDDEN}on_poison = 'dead_letter'\n");
    let columns =
        "columns = { id = 'long', customer = 'json', '/cards/*/number as cards_number' = 'array<string>' }";
    let sinks = [
        file_sink(&server, "json", &parking),
        file_sink(&server, "debezium", &format!("{parking}format = 'debezium'")),
        file_sink(&server, "columns", &format!("{parking}format = 'flat'\n{columns}")),
        file_sink(&server, "halts", HIDDEN),
        file_sink(&server, "hook", ""),
    ];
    server.configure(&[], &sinks.concat());
    let mut command = Command::new("env");
    command.args(["RUST_LOG=trace", env!("CARGO_BIN_EXE_tidewire"), "serve", "-c"]).arg(server.config());
    server.start_with(command);
    // The settings of this sink are in the metadata, and those of its namesake in the file no longer apply.
    run(&server, &["sinks", "remove", "hook"]);
    let added = server.dir().join("hook.toml");
    let hook = format!("name = 'hook'\ntree = '{TREE}'\ntype = 'http'\nurl = '{}'\n{parking}", webhook.url);
    std::fs::write(&added, hook).expect("written");
    run(&server, &["sinks", "add", added.to_str().expect("text")]);
    let change = |setting: &str| server.tidewire(&["sinks", "change", "hook", setting]);
    assert!(change("tables={ users = { columns = [] } }").1.contains("columns is empty"));
    assert_eq!(change(r#"mask_fields=["/cards/number", "/pin"]"#).0, Some(0));
    write_secrets(&server);

    let messages = |sink: &str| if sink == "hook" { webhook.received() } else { file(&server, sink) };
    let mut outputs = Vec::new();
    for sink in ["json", "debezium", "columns", "hook"] {
        eventually(&format!("{sink} delivers"), 90, || {
            messages(sink).contains(r#""key":"last""#).then_some(())
        });
        let before = messages(sink).matches(r#""key":"last""#).count();
        run(&server, &["sinks", "resend", sink, "--key", "last"]);
        assert!(messages(sink).matches(r#""key":"last""#).count() > before, "{sink} has no snapshot row");
        let (messages, letters) = (messages(sink), dead_letters(&server, sink));
        assert!(
            messages.contains("***") && messages.contains("Ada") && !messages.contains("email"),
            "{messages}"
        );
        assert!(letters.contains("is not JSON") && letters.contains("set member"), "{sink}: {letters}");
        assert_eq!(
            letters.contains(r#""number":"***""#),
            matches!(sink, "columns" | "hook"),
            "{sink}: {letters}"
        );
        outputs.extend([messages, letters]);
    }
    outputs.push(eventually("the strict sink halts", 90, || {
        Some(run(&server, &["sinks", "list"])).filter(|list| list.contains("is not JSON"))
    }));
    for key in ["truncated", "mistyped", "map", "set", "last"] {
        outputs.push(server.tidewire(&["trace", TREE, key, "--json"]).1);
        assert!(outputs.last().is_some_and(|trace| trace.contains("halts")), "{outputs:?}");
    }
    outputs
        .extend(["/v1/status", "/v1/admin/sinks", "/metrics"].map(|path| server.api().admin("GET", path).1));
    outputs.extend([server.tidewire(&["status"]).1, file(&server, "halts"), server.log()]);
    assert!(server.log().contains("record stored as a dead letter"));
    for line in outputs.iter().flat_map(|output| output.lines()) {
        assert!(!line.contains(SECRET), "{line}");
    }
}

#[test]
fn a_new_mask_sends_the_affected_rows_again_once() {
    let mut server = Server::new("a");
    server.configure(&[], &file_sink(&server, "out", ""));
    server.start();
    let value = |number| match number % 3 {
        0 => format!(r#"{{"pin":"{SECRET}"}}"#),
        1 => "{}".to_owned(),
        _ => "not JSON".to_owned(),
    };
    // These are several pages.
    for start in (0..3_000).step_by(500) {
        let entries =
            Vec::from_iter((start..start + 500).map(|number| (format!("key-{number:04}"), value(number))));
        assert!(server.api().wrote_batch(&entries));
    }
    let wait_for_lines = |server: &Server, count: usize| {
        eventually(&format!("the file has {count} lines"), 90, || {
            (file(server, "out").lines().count() == count).then_some(())
        });
    };
    wait_for_lines(&server, 3_000);
    server.configure(&[], &file_sink(&server, "out", HIDDEN));
    server.reload_until("sent rows again");
    wait_for_lines(&server, 4_000);
    assert!(
        file(&server, "out").lines().skip(3_000).all(|line| line.contains("***") && !line.contains(SECRET))
    );

    server.terminate();
    assert!(server.ended(60).success());
    server.start();
    assert!(server.api().wrote("last", "{}"));
    eventually("the sink resumes", 90, || file(&server, "out").contains("last").then_some(()));
    assert_eq!(file(&server, "out").lines().count(), 4_001);
}

#[test]
fn a_sink_that_selects_a_prefix_again_reports_the_deletes_that_it_has_skipped() {
    let mut server = Server::new("a");
    let is_reported = |server: &Server| server.tidewire(&["problems"]).1.contains("skipped the deletes");
    for (round, prefixes) in ["'a/', 'b/'", "'a/'", "'a/', 'b/'"].into_iter().enumerate() {
        server.configure(&[], &file_sink(&server, "out", &format!("key_prefixes = [{prefixes}]")));
        if round == 0 {
            server.start()
        } else {
            server.reload()
        }
        let key = format!("a/{round}");
        assert!(server.api().wrote("b/1", "{}") && server.api().wrote(&key, "{}"));
        eventually("the sink delivers", 60, || file(&server, "out").contains(&key).then_some(()));
        eventually("only the last change is reported", 60, || {
            (is_reported(&server) == (round == 2)).then_some(())
        });
    }
    run(&server, &["sinks", "reset", "out", "--to", "beginning"]);
    eventually("the report ends", 60, || (!is_reported(&server)).then_some(()));
}

pub(super) fn put_expiring(server: &Server, key: &str, seconds: &str) {
    let answer =
        server.api().send("PUT", &format!("/v1/trees/{TREE}/keys/{key}"), &[("Tidewire-TTL", seconds)], "{}");
    assert!(answer.is_ok_and(|(status, _)| status < 300));
}

#[test]
fn a_value_that_expires_while_the_server_is_down_is_deleted_except_in_an_archive() {
    let (mut server, webhook) = (Server::new("a"), Webhook::start());
    let sinks = [
        format!("[[sinks]]\nname = 'hook'\ntree = '{TREE}'\ntype = 'http'\nurl = '{}'\n", webhook.url),
        file_sink(&server, "deletes", "key_prefixes = ['session']"),
        file_sink(&server, "keeps", "expiry_deletes = false"),
    ];
    server.configure(&[], &sinks.concat());
    server.start();
    put_expiring(&server, "session-renewed", "2");
    assert!(server.api().wrote("session-renewed", "{}"));
    put_expiring(&server, "other", "2");
    put_expiring(&server, "session-1", "2");
    eventually("the value is delivered", 60, || file(&server, "keeps").contains("session-1").then_some(()));
    server.kill();
    server.start();
    let deleted = |key: &str| format!(r#""key":"{key}","op":"delete""#);
    eventually("the deletes are delivered", 60, || {
        let has_deleted = |messages: String| messages.contains(&deleted("session-1"));
        (has_deleted(file(&server, "deletes")) && has_deleted(webhook.received())).then_some(())
    });
    assert!(!file(&server, "deletes").contains("other") && !file(&server, "keeps").contains("delete"));
    let last_change =
        file(&server, "deletes").lines().rfind(|line| line.contains("renewed")).map(str::to_owned);
    assert!(last_change.is_some_and(|line| line.contains(r#""op":"set""#)));
}
