//! Counters and collections survive `dump` and `load`, and the change feed of a tree can be loaded into another one.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::TREE;
use super::server::Server;

/// A time in the year 2096.
const LATER: &str = "4000000000000";

fn run(server: &Server, args: &[&str]) -> String {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
    output
}

fn write_file(server: &Server, lines: &[Value]) -> String {
    let path = server.dir().join("lines.jsonl");
    std::fs::write(&path, lines.iter().map(Value::to_string).collect::<Vec<_>>().join("\n"))
        .expect("written");
    path.to_string_lossy().into_owned()
}

/// Returns the lines of a dump without their versions. A counter loses its type, as it does when it is loaded.
fn dump(server: &Server, tree: &str) -> Vec<Value> {
    let comparable = |line: &str| {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        let fields = line.as_object_mut().expect("an object");
        fields.retain(|name, value| name != "version" && !(name == "type" && *value == "counter"));
        line
    };
    run(server, &["dump", tree, "-"]).lines().map(comparable).collect()
}

fn elements() -> Vec<Value> {
    let id = |place: u8| format!("80{:012}{place:02x}{:032}", 0, 0);
    let mut lines = vec![
        json!({"key": "cart", "type": "map", "element": "apples", "value": "3", "collection_deadline_ms": LATER}),
        json!({"key": "cart", "type": "map", "element_base64": "/wA=", "value_base64": "/g==", "collection_deadline_ms": LATER}),
        json!({"key": "queue", "type": "list", "element": id(1), "value": "same"}),
        json!({"key": "queue", "type": "list", "element": id(2), "value": "same"}),
        json!({"key": "rank", "type": "sorted_set", "element": "ann", "value": "0.1"}),
        json!({"key": "rank", "type": "sorted_set", "element": "bob", "value": "-inf"}),
        json!({"key": "tags", "type": "set", "element": ""}),
    ];
    lines.extend(
        (0..1_100)
            .map(|number| json!({"key_base64": "/wAf", "type": "set", "element": format!("{number:04}")})),
    );
    lines.iter_mut().for_each(|line| line["op"] = "set".into());
    lines
}

#[test]
fn a_dump_during_writes_loads_as_a_state_that_the_tree_has_had() {
    let mut server = Server::new("a");
    server.configure(&[], "[[trees]]\nname = \"dumped\"\n");
    server.start();
    run(&server, &["load", TREE, &write_file(&server, &elements())]);
    let file = server.dir().join("dump.jsonl").to_string_lossy().into_owned();
    let (api, is_dumped) = (server.api(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (0..5_000).take_while(|_| !is_dumped.load(Ordering::Relaxed)) {
                let line =
                    json!({"op": "set", "key": "busy", "type": "set", "element": format!("{number:04}")});
                let (status, body) =
                    api.post(&format!("/v1/trees/{TREE}/import"), &[], &json!({"ops": [line]}).to_string());
                assert_eq!(status, 200, "{body}");
            }
        });
        let (code, output) = server.tidewire(&["dump", TREE, &file]);
        is_dumped.store(true, Ordering::Relaxed);
        assert_eq!(code, Some(0), "{output}");
    });
    run(&server, &["load", "dumped", &file]);
    let (busy, rest): (Vec<_>, Vec<_>) =
        dump(&server, "dumped").into_iter().partition(|line| line["key"] == "busy");
    assert_eq!(rest, elements());
    assert!(
        busy.iter().enumerate().all(|(number, line)| line["element"] == format!("{number:04}")),
        "{busy:?}"
    );
}

#[test]
fn merged_values_are_copied_by_a_dump_and_by_the_change_feed() {
    let mut server = Server::new("a");
    server.configure(&[], "[[trees]]\nname = \"dumped\"\n[[trees]]\nname = \"watched\"\n");
    server.start();
    let mut lines = vec![
        json!({"key": "tags", "value": "replaced by a set"}),
        json!({"key": "expired", "type": "set", "element": "x", "collection_deadline_ms": 1}),
        json!({"key": "queue", "type": "set", "element": "replaced by a list"}),
    ];
    lines.extend(elements());
    run(&server, &["load", TREE, &write_file(&server, &lines)]);
    run(&server, &["increment", TREE, "views", "5"]);
    let mut expected = vec![json!({"key": "views", "value": "5"})];
    expected.extend(elements());
    assert_eq!(dump(&server, TREE), expected);

    let file = server.dir().join("dump.jsonl").to_string_lossy().into_owned();
    run(&server, &["dump", TREE, &file]);
    for _ in 0..2 {
        run(&server, &["load", "dumped", &file]);
        assert_eq!(dump(&server, "dumped"), expected);
    }
    let changes = server.api().all_changes();
    let last = changes.last().expect("a change");
    assert_eq!((&last["type"], &last["by"], &last["value"]), (&json!("counter"), &json!(5), &json!("5")));
    run(&server, &["load", "watched", &write_file(&server, &changes)]);
    assert_eq!(dump(&server, "watched"), expected);
    let trace: Value = serde_json::from_str(&run(&server, &["trace", TREE, "cart", "--json"])).expect("JSON");
    assert_eq!((&trace["state"], &trace["write"]["type"]), (&json!("live"), &json!("map")), "{trace}");

    let scanned =
        serde_json::from_str(&run(&server, &["scan", TREE, "--prefix", "cart", "--json"])).expect("JSON");
    for (wrong, advice) in [
        (scanned, "use dump"),
        (json!({"key": "queue", "type": "list", "element": "1", "value": "v"}), "48 hexadecimal digits"),
        (json!({"key": "rank", "type": "sorted_set", "element": "ann", "value": "high"}), "its score"),
    ] {
        let (code, output) = server.tidewire(&["load", "dumped", &write_file(&server, &[wrong])]);
        assert!(code != Some(0) && output.contains(advice) && output.contains("line 1"), "{output}");
    }
    assert_eq!(dump(&server, "dumped"), expected);
}

#[test]
fn a_passed_deadline_drops_a_collection_only_if_no_later_line_changes_it() {
    let mut server = Server::new("a");
    server.start();
    let member = |key| json!({"op": "set", "key": key, "type": "set", "element": "x"});
    let deadline = |key, at| json!({"op": "set", "key": key, "type": "set", "value": "1", "deadline_ms": at});
    let mut lines = Vec::new();
    for key in ["expired", "extended", "kept", "renewed"] {
        let mut line = member(key);
        line["collection_deadline_ms"] = json!("1");
        lines.extend([line, deadline(key, "1")]);
    }
    lines.extend([
        deadline("expired", "2"),
        deadline("extended", "2"),
        deadline("extended", LATER),
        json!({"op": "delete", "key": "kept", "type": "set"}),
        json!({"op": "delete", "key": "renewed", "type": "set", "element": "x"}),
        json!({"op": "set", "key": "renewed", "type": "set", "element": "y"}),
        deadline("renewed", LATER),
    ]);
    run(&server, &["load", TREE, &write_file(&server, &lines)]);
    let mut expected = [member("extended"), member("kept"), member("renewed")];
    expected[0]["collection_deadline_ms"] = json!(LATER);
    expected[2]["collection_deadline_ms"] = json!(LATER);
    expected[2]["element"] = json!("y");
    assert_eq!(dump(&server, TREE), expected);
}

#[test]
fn a_feed_with_concurrent_writes_loads_as_its_tree_or_fails() {
    let mut server = Server::new("a");
    server.start();
    let change = |hlc: u8, mut line: Value| {
        let feed = json!({"tree": "t", "version": format!("{hlc}@b"), "dot": "b/0/0", "cursor": "c"});
        line.as_object_mut().expect("an object").extend(feed.as_object().expect("an object").clone());
        line
    };
    let field = |name| json!({"op": "set", "key": "x", "type": "map", "element": name, "value": "1"});
    let mut lines = vec![
        change(1, field("first")),
        change(2, json!({"op": "set", "key": "x", "type": "set", "element": "hidden", "value": ""})),
        change(3, field("second")),
        change(4, json!({"key": "older", "value": "v"})),
        change(6, json!({"key": "newer", "value": "v"})),
        change(5, json!({"op": "delete_range", "key": "a", "end_key": "p"})),
    ];
    let expected = [json!({"key": "newer", "value": "v"}), field("first"), field("second")];
    for from_line in ["1", "2", "6"] {
        run(&server, &["load", TREE, &write_file(&server, &lines), "--from-line", from_line]);
        assert_eq!(dump(&server, TREE), expected, "from line {from_line}");
    }

    lines.push(json!({"tree": "other", "key": "newer", "value": "v"}));
    let (code, output) = server.tidewire(&["load", TREE, &write_file(&server, &lines)]);
    assert!(code == Some(2) && output.contains("load each tree by itself"), "{output}");

    for (line, advice) in [
        (json!({"key": "k", "value": "v", "winner": "9@a"}), "lost a conflict"),
        (json!({"key": "k", "value": "***", "redacted": true}), "--allow-redacted"),
    ] {
        lines.truncate(6);
        lines.push(line);
        let (code, output) = server.tidewire(&["load", TREE, &write_file(&server, &lines)]);
        assert!(code == Some(2) && output.contains("line 7") && output.contains(advice), "{output}");
    }
    assert_eq!(dump(&server, TREE), expected);
    run(&server, &["load", TREE, &write_file(&server, &lines), "--allow-redacted"]);
    assert_eq!(run(&server, &["get", TREE, "k"]).trim(), "***");
}
