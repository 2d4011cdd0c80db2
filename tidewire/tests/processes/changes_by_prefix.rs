//! Change streams that are limited to a prefix.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use serde_json::{Value, json};

use super::TREE;
use super::server::Server;
use crate::command_line::{against, ok, stdout};

fn follow(server: &Server, query: &str) -> impl Iterator<Item = Value> + use<> {
    let url = format!("http://127.0.0.1:{}/v1/trees/{TREE}/changes?{query}", server.http_port());
    let request = ureq::get(url).config().proxy(None).timeout_global(Some(Duration::from_secs(120))).build();
    let lines = BufReader::new(request.call().expect("a stream").into_body().into_reader()).lines();
    let lines = lines.map(|line| line.expect("a line")).filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_str(&line).expect("JSON"))
}

fn changes(server: &Server, query: &str, count: usize) -> Vec<Value> {
    follow(server, query).filter(|line| line["key"].is_string()).take(count).collect()
}

#[test]
fn a_prefix_selects_keys_and_elements_and_clips_range_deletes() {
    let mut server = Server::new("a");
    server.start();
    let api = server.api();
    let ops = ["a", "b/1", "b0"].map(|key| json!({"op": "set", "key": key, "value": "v"}));
    let batch = json!({"atomic": true, "ops": ops}).to_string();
    assert_eq!(api.post(&format!("/v1/trees/{TREE}/batch"), &[], &batch).0, 200);
    assert!(api.deleted_range("aa", "b/") && api.deleted_range("a", "z"));
    for key in ["c", "b/2"] {
        assert_eq!(server.tidewire(&["elements", "add", TREE, key, "red"]).0, Some(0));
    }
    let found = changes(&server, "from=beginning&prefix=b/", 3);
    let found: Value = found
        .iter()
        .map(|line| json!([line["key"], line["end_key"], line["element"]]))
        .chain([found[0]["tx"]["total"].clone()])
        .collect();
    assert_eq!(found, json!([["b/1", null, null], ["b/", "b0", null], ["b/2", null, "red"], 3]));
    let rows = changes(&server, "from=beginning&prefix_base64=Yi8=&format=flat", 3);
    assert_eq!(json!([rows[1]["key"], rows[1]["__op"], rows[2]["__deleted"]]), json!(["b/1", "d", "false"]));
}

#[test]
fn a_named_reader_of_a_quiet_prefix_gets_a_cursor_after_the_skipped_changes() {
    let mut server = Server::new("a");
    server.start();
    let mut lines = follow(&server, "as=quiet&prefix=b");
    assert!(server.api().wrote("a", "v"));
    let line = lines.next().expect("a line");
    let cursor = line["cursor"].as_str().expect("a cursor");
    assert_eq!(line, json!({"cursor": cursor}));
    assert_eq!(server.api().post(&format!("/v1/trees/{TREE}/readers/quiet?cursor={cursor}"), &[], "").0, 200);
    assert!(server.api().wrote("b", "v"));
    assert_eq!(lines.next().expect("a line")["key"], "b");
    assert_eq!(changes(&server, &format!("cursor={cursor}"), 1)[0]["key"], "b");
    assert_eq!(changes(&server, "as=quiet&prefix=b", 1)[0]["key"], "b");
}

#[test]
fn watch_acknowledges_a_cursor_line_without_printing_it() {
    let end = "{\"error\":{\"kind\":\"not_found\",\"message\":\"deleted\"}}\n";
    let stream = ok("", &format!("{{\"cursor\":\"c1\"}}\n{end}"));
    let (output, asked) = against(
        &[&stream, &ok("", "{}")],
        &["watch", "t", "--as", "r", "--prefix", "b", "--resolved", "--", "cat"],
        b"",
    );
    assert!(output.status.code() == Some(1) && stdout(&output).is_empty(), "{output:?}");
    assert!(asked[0].contains("prefix=b") && asked[1].contains("readers/r?cursor=c1"), "{asked:?}");
}
