//! Key streams, `trim_consumed` and `resolved` marks on real servers, over HTTP and on the command line.
#![expect(clippy::disallowed_methods, reason = "reads real files beside real processes")]

use std::process::Command;

use super::dumped_streams::run;
use super::server::Server;
use super::{TREE, eventually};

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    eventually(what, 60, || holds().then_some(()));
}

fn consume(server: &Server, path: &str) -> String {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["consume", path, "--as", "worker", "--drain", "--url", &url, "--", "cat"]);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn keys_are_read_followed_consumed_and_dumped_as_a_stream() {
    let [eu, us] = Server::mesh(["eu", "us"]);
    assert!(eu.api().wrote("%C3%A9%20v/001", "one") && eu.api().wrote("%C3%A9%20v/002", "2"));
    let create = ["streams", "create", "events", "--keys", "é v/"];
    wait_until("the stream is created", || eu.tidewire(&create).0 == Some(0));
    run(&eu, &create);
    assert_eq!(eu.tidewire(&["streams", "create", "events", "--keys", "other/"]).0, Some(1));
    wait_until("it is replicated", || us.tidewire(&["streams", "read", "events"]).1 == "\"one\"\n2\n");

    let listed = eu.api().json("/v1/stream").expect("a list");
    let offset = listed["streams"][0]["next_offset"].as_str().expect("an offset");
    let followed = std::thread::scope(|scope| {
        let path = format!("/v1/stream/events?offset={offset}&live=long-poll");
        let api = eu.api();
        let follower = scope.spawn(move || api.json(&path));
        assert!(us.api().wrote("%C3%A9%20v/003", "3"));
        follower.join().expect("no panic")
    });
    assert_eq!(followed, Some(serde_json::json!([3])));
    assert_eq!(consume(&eu, "events"), "one23");
    let (code, message) = eu.tidewire(&["streams", "append", "events", "x"]);
    assert!(code == Some(1) && message.contains("put the key \"é v/4\""), "{message}");

    assert!(
        eu.api().wrote("%C3%A9%20v/005", "5") && eu.api().deleted_range("%C3%A9%20v/002", "%C3%A9%20v/003")
    );
    wait_until("the gap is shown", || run(&eu, &["streams", "list"]).contains("waiting for é v/4"));
    let (code, message) = eu.tidewire(&["streams", "read", "events"]);
    assert!(code == Some(1) && message.contains("\"one\"") && message.contains("was deleted"), "{message}");
    let offset = message.split("follows the offset ").nth(1).expect("an offset")[..41].to_owned();
    assert_eq!(run(&eu, &["streams", "read", "events", "--from", &offset]), "3\n");

    let (mut copy, file) = (Server::new("copy"), eu.dir().join("dump"));
    copy.start();
    run(&eu, &["dump", TREE, file.to_str().expect("text")]);
    run(&copy, &["load", TREE, file.to_str().expect("text")]);
    assert!(copy.api().wrote("%C3%A9%20v/004", "4"));
    assert_eq!(consume(&copy, "events"), "45");
}

#[test]
fn the_headers_of_a_key_stream_are_checked_and_need_the_write_role() {
    let mut server = Server::new("a");
    let mut tokens = String::new();
    for role in ["read", "write"] {
        let file = server.dir().join(role);
        std::fs::write(&file, role.repeat(10)).expect("written");
        tokens += &format!("[[tokens]]\nname = {role:?}\nrole = {role:?}\nfile = {file:?}\n");
    }
    server.configure(&[], &tokens);
    server.start();
    let prefix = ("Tidewire-Key-Prefix", "e/");
    for (role, method, headers, expected) in [
        ("read", "PUT", &[prefix][..], 403),
        ("write", "PUT", &[("Tidewire-Key-Prefix", "e1")], 400),
        ("write", "PUT", &[("Tidewire-Key-Prefix", "%FF")], 400),
        ("write", "PUT", &[("Tidewire-First-Key", "1")], 400),
        ("write", "PUT", &[prefix, ("Tidewire-First-Key", "x")], 400),
        ("write", "PUT", &[prefix, ("Stream-Closed", "true")], 400),
        ("write", "PUT", &[prefix, ("Stream-Forked-From", "/v1/stream/other")], 400),
        ("write", "PUT", &[prefix, ("Tidewire-First-Key", "5")], 201),
        ("write", "PUT", &[prefix, ("Tidewire-First-Key", "6")], 409),
        ("write", "POST", &[prefix], 400),
        ("write", "POST", &[], 409),
    ] {
        let token = format!("Bearer {}", role.repeat(10));
        let headers = [headers, &[("Authorization", token.as_str())]].concat();
        let (status, body) = server.api().send(method, "/v1/stream/s", &headers, "").expect("a response");
        assert_eq!(status, expected, "{method} {headers:?}: {body}");
    }
}

#[test]
fn the_settings_trim_consumed_items_and_add_marks_that_load_ignores() {
    let mut server = Server::new("a");
    let file = server.dir().join("out.jsonl");
    let settings = format!(
        "[[stream_rules]]\nprefix = \"\"\ntrim_consumed = true\n\
         [[sinks]]\nname = \"out\"\ntree = \"{TREE}\"\ntype = \"jsonl\"\npath = {file:?}\nresolved = true\n"
    );
    server.configure(&[], &settings);
    server.start();
    assert!(server.api().wrote("k", "v"));
    run(&server, &["streams", "append", "jobs", "one"]);
    assert_eq!(consume(&server, "jobs"), "one\n");
    wait_until("the item is trimmed", || run(&server, &["streams", "read", "jobs"]).is_empty());
    let text = || std::fs::read_to_string(&file).unwrap_or_default();
    wait_until("a mark follows the change", || {
        text().split_once("\"key\":\"k\"").is_some_and(|(_, rest)| rest.contains("\"resolved\":{\"a\":"))
    });
    run(&server, &["load", TREE, file.to_str().expect("text")]);
}
