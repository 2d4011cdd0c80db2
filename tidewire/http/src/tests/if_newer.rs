//! Tests the import of plain values by version.

use serde_json::{Value, json};

use super::harness::{Answer, Served};

fn merge(server: &Served, ops: &[Value]) -> Answer {
    server.send("POST /v1/trees/orders/import?if_newer=true", &[], json!({"ops": ops}).to_string().as_bytes())
}

fn set(key: &str, version: &str) -> Value {
    json!({"op": "set", "key": key, "value": "loaded", "version": version})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_keys_that_were_not_written_since_are_merged() {
    let server = Served::start().await;
    let tree = &server.parts.tree;
    for key in ["older", "to delete", "to expire", "deleted"] {
        tree.put(key, "kept").await.expect("written");
    }
    tree.increment("counter", 1).await.expect("written");
    let same = server.put("same", b"kept");
    let version = same.header("Tidewire-Version").expect("a version");
    tree.put("newer", "kept").await.expect("written");
    tree.delete("deleted").await.expect("deleted");
    tree.delete_range("r", "s").await.expect("deleted");

    let mut ops =
        ["older", "same", "newer", "deleted", "range", "counter"].map(|key| set(key, version)).to_vec();
    for (key, deadline_ms) in [("absent", 9_000_000_000_000_u64), ("to expire", 5), ("expired", 5)] {
        ops.push(json!({"op": "set", "key": key, "value": "loaded", "version": version, "deadline_ms": deadline_ms}));
    }
    ops.extend(["to delete", "unknown"].map(|key| json!({"op": "delete", "key": key, "version": version})));
    assert_eq!(merge(&server, &ops).json(), json!({"count": 4, "skipped": 7}));
    assert_eq!(merge(&server, &ops).json(), json!({"count": 0, "skipped": 11}));

    let rows = tree.scan(b"", None, 20);
    let found: Vec<_> =
        rows.iter().map(|row| format!("{}={}", row.key.escape_ascii(), row.value.escape_ascii())).collect();
    assert_eq!(found, ["absent=loaded", "counter=1", "newer=kept", "older=loaded", "same=kept"]);
    assert_eq!(rows[0].deadline_ms, Some(9_000_000_000_000));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_with_a_wrong_operation_writes_nothing() {
    let server = Served::start().await;
    for wrong in [
        json!({"op": "set", "key": "b", "value": "v"}),
        json!({"op": "increment", "key": "b", "by": 1, "version": "1@a"}),
        set("b", "yesterday"),
        set("a", "2@a"),
    ] {
        let answer = merge(&server, &[set("a", "1@a"), wrong]);
        answer.refused(400, "invalid");
        assert_eq!(answer.json()["error"]["operation"], 1);
    }
    let now = server.parts.tree.put("now", "").await.expect("written").hlc.get();
    for (millis, status, kind) in [(19_000, 503, "unavailable"), (3_600_000, 409, "conflict")] {
        let ahead = set("b", &format!("{}@a", now + (millis << 16)));
        assert!(merge(&server, &[set("a", "1@a"), ahead]).refused(status, kind).contains("ahead"));
    }
    assert!(server.parts.tree.get("a").is_none());
    server.stop().await;
}
