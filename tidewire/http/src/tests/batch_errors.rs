//! Tests that the error of a batch names the operation that caused it.

use serde_json::{Value, json};

use super::harness::Served;

fn set(key: &str, value: &str) -> Value {
    json!({"op": "set", "key": key, "value": value})
}

fn append(stream: &str) -> Value {
    json!({"op": "append", "stream": stream, "value": "text"})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_operation_is_named_by_its_index() {
    let server = Served::start().await;
    for (path, header) in
        [("json", ("Content-Type", "application/json")), ("closed", ("Stream-Closed", "true"))]
    {
        assert_eq!(server.send(&format!("PUT /v1/trees/orders/streams/{path}"), &[header], b"").status, 201);
    }
    let error = |batch: Value| server.post_batch(&batch.to_string()).json()["error"].clone();
    for atomic in [true, false] {
        for (bad, kind) in [
            (set("large", &"x".repeat(70_000)), "too_large"),
            (json!({"op": "set", "key": "k", "value": "v", "ttl_seconds": u64::MAX}), "invalid"),
            (append("json"), "invalid"),
            (append("closed"), "conflict"),
            (append("__ds/reserved"), "invalid"),
        ] {
            let found =
                error(json!({"atomic": atomic, "ops": [append("open"), set("a", "v"), bad, set("b", "v")]}));
            assert_eq!((&found["kind"], &found["operation"]), (&json!(kind), &json!(2)), "{atomic}: {found}");
        }
    }
    assert_eq!(error(json!({"ops": [set("a", "1"), set("b", "2"), set("a", "3")]}))["operation"], 2);
    let unmet = error(json!({"if": [{"key": "a", "absent": true}], "ops": [set("b", "v")]}));
    assert_eq!((&unmet["kind"], &unmet["operation"]), (&json!("condition_failed"), &Value::Null));
    server.stop().await;
}
