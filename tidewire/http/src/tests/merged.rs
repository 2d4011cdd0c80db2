//! Tests counters, collections and deadlines over HTTP.

use serde_json::{Value, json};

use super::harness::{Answer, Served};

const TREE: &str = "/v1/trees/orders";

fn post(server: &Served, key: &str, headers: &[(&str, &str)], operation: &Value) -> Answer {
    server.send(&format!("POST {TREE}/keys/{key}"), headers, operation.to_string().as_bytes())
}

/// Applies an operation, and returns its result without the version and the token.
fn apply(server: &Served, key: &str, operation: Value) -> Value {
    let answer = post(server, key, &[], &operation);
    assert_eq!(answer.status, 200, "{operation}: {}", answer.text());
    let mut result = answer.json();
    for (field, header) in [("version", "Tidewire-Version"), ("token", "Tidewire-Token")] {
        let removed = result.as_object_mut().expect("an object").remove(field).expect(field);
        assert_eq!(removed.as_str(), answer.header(header));
    }
    result
}

fn read(server: &Served, target: &str) -> Answer {
    server.get(&format!("{TREE}/{target}"))
}

/// Reads a collection in pages of two, and returns one field of each element.
fn column(server: &Served, target: &str, field: &str) -> Vec<String> {
    let (mut found, mut after) = (Vec::new(), String::new());
    for _ in 0..10 {
        let page = read(server, &format!("elements/{target}&limit=2&after={after}")).json();
        let elements = page["elements"].as_array().filter(|all| !all.is_empty()).expect("no empty page");
        found.extend(elements.iter().map(|element| element[field].as_str().expect(field).to_owned()));
        let Some(next) = page["next"].as_str() else { break };
        next.clone_into(&mut after);
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_counter_has_a_type_and_totals_but_no_entity_tag() {
    let server = Served::start().await;
    server.put("n", b"40");
    assert_eq!(apply(&server, "n", json!({"op": "increment"})), json!({"value": "41"}));
    let tag = read(&server, "keys").header("ETag").expect("a tag").to_owned();
    let large = apply(&server, "n", json!({"op": "increment", "by": "9007199254740952"}));
    assert_eq!(large["value"], "9007199254740993");
    let scan = server.send(&format!("GET {TREE}/keys"), &[("If-None-Match", &tag)], b"");
    assert_eq!(scan.json()["entries"][0]["type"], "counter");
    let found = read(&server, "keys/n");
    assert_eq!((found.header("ETag"), found.header("Tidewire-Type")), (None, Some("counter")));
    let totals = read(&server, "elements/n").json();
    assert_eq!(totals["totals"], json!([{"site": "eu-west", "total": "9007199254740953"}]));
    assert_eq!(totals["value"], found.text());

    let version = format!("\"{}\"", found.header("Tidewire-Version").expect("a version"));
    assert_eq!(server.send(&format!("GET {TREE}/keys/n"), &[("If-None-Match", &version)], b"").status, 200);
    let increment = json!({"op": "increment", "by": -3});
    for condition in [("If-Match", &version[..]), ("If-None-Match", "*")] {
        let refused = post(&server, "n", &[condition], &increment);
        refused.refused(412, "condition_failed");
        assert_eq!(refused.header("ETag"), None);
    }
    assert_eq!(post(&server, "n", &[("If-Match", "*")], &increment).json()["value"], "9007199254740990");
    post(&server, "n", &[], &json!({"op": "increment", "by": i64::MAX})).refused(400, "invalid");
    apply(&server, "f", json!({"op": "increment", "by": 0.1}));
    assert_eq!(apply(&server, "f", json!({"op": "increment", "by": "0.2"}))["value"], "0.3");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deadline_is_set_extended_and_removed() {
    let server = Served::start().await;
    let deadline = || read(&server, "keys/s").header("Tidewire-Deadline-Ms").map(str::to_owned);
    assert_eq!(apply(&server, "s", json!({"op": "persist"})), json!({"found": false}));
    server.put("s", b"alice");
    assert_eq!(apply(&server, "s", json!({"op": "expire", "ttl_seconds": 60})), json!({"found": true}));
    assert!(deadline().is_some());
    apply(&server, "s", json!({"op": "expire", "deadline_ms": "4102444800000"}));
    assert_eq!(deadline().as_deref(), Some("4102444800000"));
    apply(&server, "s", json!({"op": "persist"}));
    assert_eq!((deadline(), read(&server, "keys/s").text()), (None, "alice"));
    apply(&server, "s", json!({"op": "expire", "deadline_ms": 1}));
    read(&server, "keys/s").refused(404, "not_found");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn collections_are_read_in_pages_in_their_own_order() {
    let server = Served::start().await;
    let added = apply(&server, "s", json!({"op": "add", "elements": ["d", "", "b", "a", "b", "c"]}));
    assert_eq!(added, json!({"added": 5}));
    assert_eq!(apply(&server, "s", json!({"op": "remove", "elements": ["b", "x"]})), json!({"removed": 1}));
    post(&server, "s", &[], &json!({"op": "remove", "type": "map", "elements": ["a"]}))
        .refused(409, "conflict");
    assert_eq!(column(&server, "s?", "element"), ["", "a", "c", "d"]);
    assert_eq!(read(&server, "keys/s").text(), r#"{"type":"set","count":4}"#);
    read(&server, "elements/s?element=b").refused(404, "not_found");

    apply(
        &server,
        "z",
        json!({"op": "set_scores", "scores": {"a": 2, "b": "-inf", "c": 2, "d": 2, "e": -1.5}}),
    );
    assert_eq!(
        apply(&server, "z", json!({"op": "increment_score", "element": "e", "by": 9}))["value"],
        "7.5"
    );
    assert_eq!(column(&server, "z?", "score"), ["-inf", "2", "2", "2", "7.5"]);
    assert_eq!(column(&server, "z?reverse=true", "element"), ["e", "d", "c", "a", "b"]);
    // A page continues after an element that has been removed since.
    let next = read(&server, "elements/z?limit=2").json()["next"].as_str().expect("a cursor").to_owned();
    apply(&server, "z", json!({"op": "remove", "type": "sorted_set", "elements": ["a", "b"]}));
    assert_eq!(read(&server, &format!("elements/z?after={next}")).json()["elements"][0]["element"], "c");
    read(&server, &format!("elements/s?after={next}")).refused(400, "invalid");

    apply(&server, "l", json!({"op": "push", "values": ["c", "d", "e"]}));
    assert_eq!(apply(&server, "l", json!({"op": "push", "end": "front", "values": ["b", "a"]}))["length"], 5);
    assert_eq!(column(&server, "l?", "value"), ["a", "b", "c", "d", "e"]);
    let name = column(&server, "l?reverse=true", "element").swap_remove(1);
    assert_eq!(read(&server, &format!("elements/l?element={name}")).json()["elements"][0]["value"], "d");
    apply(&server, "l", json!({"op": "remove", "elements": [name]}));
    let popped = apply(&server, "l", json!({"op": "pop", "end": "back", "count": 2}));
    assert_eq!(popped, json!({"items": [{"value": "e"}, {"value": "c"}]}));
    assert_eq!(apply(&server, "l", json!({"op": "pop"})), json!({"items": [{"value": "a"}]}));

    apply(&server, "%FF", json!({"op": "set_fields", "fields_base64": {"/g==": "/Q=="}}));
    apply(&server, "%FF", json!({"op": "increment", "element": "n", "by": 2}));
    let binary = json!({"element_base64": "/g==", "value_base64": "/Q=="});
    let elements = json!([{"element": "n", "value": "2"}, binary]);
    let page = json!({"type": "map", "count": 2, "elements": elements, "next": null});
    assert_eq!(read(&server, "elements?key_base64=/w==").json(), page);
    assert_eq!(read(&server, "elements/%FF?element=%FE").json()["elements"], json!([binary]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_returns_each_result_or_names_the_operation_that_failed() {
    let server = Served::start().await;
    let ops = json!([
        {"op": "set", "key": "n", "value": "5"},
        {"op": "increment", "key": "n", "by": 2},
        {"op": "push", "key": "l", "values": ["x"]},
    ]);
    for (atomic, length) in [(true, 1), (false, 2)] {
        let answer = server.post_batch(&json!({"atomic": atomic, "ops": ops}).to_string()).json();
        assert_eq!(answer["results"], json!([null, {"value": "7"}, {"length": length}]), "{answer}");
    }
    let ops = json!([
        {"op": "delete", "key": "x"},
        {"op": "increment", "key": "n"},
        {"op": "add", "key": "l", "elements": ["x"]},
    ]);
    let refused = server.post_batch(&json!({"ops": ops}).to_string());
    assert!(refused.refused(409, "conflict").contains("type list"));
    assert_eq!(refused.json()["error"]["operation"], 2);
    assert_eq!(read(&server, "keys/n").text(), "7");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_that_exceeds_a_batch_can_be_deleted_or_expired() {
    let server = Served::start().await;
    for (method, resource, body) in [
        ("DELETE", "keys/l", ""),
        ("POST", "keys/l", r#"{"op":"expire","deadline_ms":1}"#),
        ("POST", "import", r#"{"ops":[{"op":"set","key":"l","type":"list","deadline_ms":1}]}"#),
    ] {
        for _ in 0..2 {
            apply(&server, "l", json!({"op": "push", "values": vec!["x"; 5_001]}));
        }
        let answer = server.send(&format!("{method} {TREE}/{resource}"), &[], body.as_bytes());
        assert_eq!(answer.status, 200, "{method} {resource}: {}", answer.text());
        read(&server, "keys/l").refused(404, "not_found");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pop_is_limited_in_bytes_and_a_batch_in_pops() {
    let server = Served::start().await;
    apply(&server, "l", json!({"op": "push", "values": vec!["x".repeat(60_000); 37]}));
    let popped = apply(&server, "l", json!({"op": "pop", "count": 37}));
    assert_eq!(popped["items"].as_array().map(Vec::len), Some(35));
    for atomic in [true, false] {
        let batch = json!({"atomic": atomic, "ops": vec![json!({"op": "pop", "key": "l"}); 17]});
        assert!(server.post_batch(&batch.to_string()).refused(413, "too_large").contains("16 pops"));
    }
    assert_eq!(read(&server, "keys/l").text(), r#"{"type":"list","count":2}"#);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_operation_is_refused_and_writes_nothing() {
    let server = Served::start().await;
    for (operation, reason) in [
        (json!("5"), "must be an operation"),
        (json!({"op": "set", "value": "v"}), "use PUT"),
        (json!({"op": "increment", "key": "k"}), "the path names the key"),
        (json!({"op": "increment", "by": "many"}), "must be a number"),
        (json!({"op": "increment", "by": [1]}), "must be a number"),
        (json!({"op": "increment", "by": u64::MAX}), "64-bit"),
        (json!({"op": "increment", "by": "inf"}), "finite"),
        (json!({"op": "increment", "ttl_seconds": 5}), "ttl_seconds does not apply"),
        (json!({"op": "add", "type": "set", "elements": ["a"]}), "type does not apply"),
        (json!({"op": "increment_score"}), "element is missing"),
        (json!({"op": "expire"}), "deadline is missing"),
        (json!({"op": "expire", "ttl_seconds": 0}), "at least 1"),
        (json!({"op": "expire", "ttl_seconds": 1, "deadline_ms": 1}), "together"),
        (json!({"op": "add", "elements": []}), "from 1 to"),
        (json!({"op": "add", "elements": ["a"], "elements_base64": ["YQ=="]}), "together"),
        (json!({"op": "push", "values_base64": ["*"]}), "base64"),
        (json!({"op": "set_scores", "scores": {"a": "nan"}}), "must be a number"),
        (json!({"op": "pop", "count": 0}), "from 1 to"),
    ] {
        let message = post(&server, "k", &[], &operation).refused(400, "invalid");
        assert!(message.contains(reason), "{operation}: {message}");
    }
    post(&server, "k", &[], &json!({"op": "pop", "count": 10_001})).refused(413, "too_large");
    post(&server, "k", &[], &json!({"op": "add", "elements": ["x".repeat(1024 * 1024)]}))
        .refused(413, "too_large");
    post(&server, "k", &[("Tidewire-TTL", "5")], &json!({"op": "increment"})).refused(400, "invalid");
    server.post_batch(r#"{"ops":[{"op":"set","key":"k","value":"1","by":1}]}"#).refused(400, "invalid");
    read(&server, "elements/k").refused(404, "not_found");
    server.put("k", b"text");
    read(&server, "elements/k").refused(409, "conflict");
    post(&server, "k", &[], &json!({"op": "increment"})).refused(400, "invalid");
    server.stop().await;
}
