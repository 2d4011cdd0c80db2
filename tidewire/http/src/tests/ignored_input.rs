//! Tests that a write is refused if it has input that the server would ignore or take for something else.

use serde_json::{Value, json};

use super::harness::Served;
use super::openapi::{description, operations, sample};

const STREAM: &str = "/v1/trees/orders/streams/mail";
const CONSUMER: &str = "/v1/trees/orders/streams/__ds/subscriptions/billing";
const TEXT: (&str, &str) = ("Content-Type", "text/plain");

/// Starts a server with a key, a stream with one item, and a consumer of that stream.
async fn prepared() -> Served {
    let server = Served::start().await;
    server.put("k", b"before");
    assert_eq!(server.send(&format!("PUT {STREAM}"), &[TEXT], b"item").status, 201);
    let consumer = br#"{"type":"pull-wake","streams":["mail"],"from":"beginning"}"#;
    assert_eq!(server.send(&format!("PUT {CONSUMER}"), &[], consumer).status, 201);
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_ignores_an_option_in_its_query_or_its_body() {
    let (server, description) = (prepared().await, description());
    assert_eq!(server.send(&format!("PUT {STREAM}/eu"), &[], b"").status, 201);
    let (end, mut writes) = (server.parts.tree.size().log.next, 0);
    for (template, path) in description["paths"].as_object().expect("paths") {
        for (method, operation) in operations(path).into_iter().filter(|(method, _)| *method != "get") {
            let request = format!("{} {}", method.to_uppercase(), sample(&description, template, path));
            let message = server.send(&format!("{request}?dryrun=true"), &[], b"").refused(400, "invalid");
            assert!(message.contains("dryrun") || message.contains("takes no"), "{request}: {message}");
            if operation["requestBody"].is_null() {
                let message = server.send(&request, &[], br#"{"dry_run":true}"#).refused(400, "invalid");
                assert!(
                    message.contains("takes no body") || message.contains("dry_run"),
                    "{request}: {message}"
                );
            }
            writes += 1;
        }
    }
    assert!(writes > 40, "{writes}");
    assert_eq!((server.parts.tree.size().log.next, server.parts.tree.last_snapshot()), (end, None));
    for request in ["POST /v1/admin/trees/orders/gc", "DELETE /v1/trees/orders/keys/k"] {
        assert_eq!(server.send(request, &[], b"{ }\n").status, 200, "{request}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_to_a_stream_needs_its_tree_and_headers_that_apply_to_it() {
    let server = prepared().await;
    let end = server.parts.tree.size().log.next;
    server.send("DELETE /v1/trees//streams/mail", &[], b"").refused(404, "not_found");
    for (method, header) in [
        ("POST", ("Stream-TTL", "30")),
        ("POST", ("Stream-Sequence", "1")),
        ("PUT", ("Producer-Id", "p")),
        ("PUT", ("X-Tidewire-TTL", "30")),
        ("DELETE", ("Stream-Closed", "true")),
        ("DELETE", ("Stream-Seq", "1")),
    ] {
        let body: &[u8] = if method == "DELETE" { b"" } else { b"more" };
        let message =
            server.send(&format!("{method} {STREAM}"), &[TEXT, header], body).refused(400, "invalid");
        assert!(message.contains(&header.0.to_lowercase()), "{method}: {message}");
    }
    assert_eq!(server.parts.tree.size().log.next, end);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_obeys_all_of_a_request_or_none() {
    let server = prepared().await;
    let lease = server.send(&format!("POST {CONSUMER}/claim"), &[], br#"{"worker":"w","item":true}"#).json();
    let token = format!("Bearer {}", lease["token"].as_str().expect("a token"));
    let settlement = |field: &str| {
        let acks = json!([{"stream": "mail", "offset": lease["next"]["offset"]}]);
        let mut body = json!({"wake_id": lease["wake_id"], "generation": lease["generation"], "acks": acks});
        body[field] = json!([{"op": "set", "key": "effect", "value": "v"}]);
        body
    };
    let send = |method: &str, action: &str, body: &Value| {
        let request = format!("{method} {CONSUMER}{action}");
        server.send(&request, &[("Authorization", &token)], body.to_string().as_bytes())
    };
    let end = server.parts.tree.size().log.next;
    for (method, action, body, status) in [
        ("POST", "/ack", settlement("operations"), 400),
        ("POST", "/dead-letter", settlement("ops"), 400),
        ("POST", "/retry", settlement("ops"), 400),
        ("POST", "/release", settlement("ops"), 400),
        ("POST", "/restart", json!({"stream": "mail", "from": lease["next"]["offset"]}), 400),
        ("POST", "/restart", json!({"stream": "mail", "offset": ""}), 400),
        ("POST", "/skip", json!({"stream": "other"}), 400),
        ("POST", "/pause/skip", json!({}), 404),
        ("DELETE", "//streams/mail", json!({}), 404),
        ("PUT", "2", json!({"type": "pull-wake", "streams": ["mail"], "form": "beginning"}), 400),
    ] {
        assert_eq!(send(method, action, &body).status, status, "{action}: {body}");
    }
    assert_eq!(server.parts.tree.size().log.next, end);
    assert_eq!(send("POST", "/ack", &settlement("ops")).status, 200);
    assert!(server.parts.tree.get("effect").is_some());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_number_or_setting_that_cannot_be_meant_is_refused() {
    let server = prepared().await;
    let end = server.parts.tree.size().log.next;
    for (deadline, advice) in [("0", "omit it"), ("4000000000", "milliseconds")] {
        let put = server.send("PUT /v1/trees/orders/keys/k", &[("Tidewire-Deadline-Ms", deadline)], b"after");
        assert!(put.refused(400, "invalid").contains(advice), "{deadline}");
    }
    for operation in [
        json!({"op": "set", "key": "k", "value": "after", "deadline_ms": 0}),
        json!({"op": "set", "key": "k", "value": "after", "deadline_ms": "4000000000"}),
        json!({"op": "expire", "key": "k", "deadline_ms": 4_000_000_000_u64}),
        json!({"op": "increment", "key": "n", "by": null}),
        json!({"op": "increment_score", "key": "z", "element": "e", "by": null}),
        json!({"op": "set_scores", "key": "z", "scores": {"e": "1e999"}}),
    ] {
        server.post_batch(&json!({"ops": [operation]}).to_string()).refused(400, "invalid");
    }
    let twice = server.send("POST /v1/admin/trees/orders/set", &[], br#"{"interest":"a","interest":"b"}"#);
    assert!(twice.refused(400, "invalid").contains("more than once"));
    assert_eq!(server.parts.tree.size().log.next, end);
    // Generated clients send null for the fields that an operation does not have.
    let nulls = json!({"op": "set", "key": "k", "value": "after", "by": null, "deadline_ms": null});
    assert_eq!(server.post_batch(&json!({"ops": [nulls]}).to_string()).status, 200);
    server.stop().await;
}
