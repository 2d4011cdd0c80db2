//! Tests deletes by condition, and their filter as the condition of a batch.

use serde_json::json;

use super::harness::Served;

const REQUEST: &str = "POST /v1/trees/orders/delete-where";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_lists_the_keys_that_the_request_then_deletes() {
    let server = Served::start().await;
    for (key, value) in [
        ("a1", r#"{"id":18446744073709551617}"#),
        ("a%FF", r#"{"id":18446744073709551617.0}"#),
        ("a2", r#"{"id":18446744073709551616}"#),
        ("a3", r#"{"id":null}"#),
        ("b1", r#"{"id":18446744073709551617}"#),
        ("b2", "text"),
    ] {
        assert_eq!(server.put(key, value.as_bytes()).status, 200);
    }
    let send = |body: &str| server.send(REQUEST, &[], body.as_bytes());
    let listed = send(r#"{"prefix":"a","field":"id","equals":18446744073709551617,"dry_run":true}"#);
    assert_eq!(listed.json(), json!({"count": 2, "keys": [{"key": "a1"}, {"key_base64": "Yf8="}]}));
    for (body, count) in [
        (r#"{"prefix":"a","field":"id","equals":18446744073709551617}"#, 2),
        (r#"{"from_base64":"AA==","to_base64":"/w==","field":"id","equals":null}"#, 1),
        (r#"{"from":"b","to":"b2","value":"text"}"#, 0),
        (r#"{"from":"b","to_base64":"/w==","value_base64":"dGV4dA=="}"#, 1),
    ] {
        let answer = send(body);
        assert_eq!(answer.json()["count"], count, "{body}");
        assert_eq!(answer.json()["version"].as_str(), answer.header("Tidewire-Version"), "{body}");
    }
    let left: Vec<_> = server.parts.tree.scan(b"", None, 10).into_iter().map(|row| row.key).collect();
    assert_eq!(left, ["a2", "b1"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mistyped_request_deletes_nothing() {
    let server = Served::start().await;
    assert_eq!(server.put("k", b"1").status, 200);
    for body in [
        "",
        r#" ["k",null,null,null,null,null,"1",null,null]"#,
        r#"{"from":"a","to":"z"}"#,
        r#"{"from":"a","to":"z","valeu":"1"}"#,
        r#"{"from":"a","to":"z","value":null}"#,
        r#"{"from":"a","value":"1"}"#,
        r#"{"value":"1"}"#,
        r#"{"prefix":"","value":"1"}"#,
        r#"{"prefix_base64":"","value":"1"}"#,
        r#"{"from":"","to":"z","value":"1"}"#,
        r#"{"prefix":"k","from":"a","to":"z","value":"1"}"#,
        r#"{"prefix":"k","value":"2","value":"1"}"#,
        r#"{"prefix":"k","value":"1","dryrun":true}"#,
        r#"{"prefix":"k","value":"1","dry_run":null}"#,
        r#"{"prefix":"k","value":"1","field":"a"}"#,
        r#"{"prefix":"k","field":""}"#,
        r#"{"prefix":"k","equals":1}"#,
    ] {
        assert_eq!(server.send(REQUEST, &[], body.as_bytes()).status, 400, "{body}");
    }
    let valid = br#"{"prefix":"k","value":"1"}"#;
    server.send(&format!("{REQUEST}?dry_run=true"), &[], valid).refused(400, "invalid");
    server.send("DELETE /v1/trees/orders/delete-where", &[], valid).refused(405, "invalid");
    server.send("DELETE /v1/trees/orders/keys?from=a&to=z&value=2", &[], b"").refused(400, "invalid");
    assert!(server.parts.tree.get("k").is_some());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_can_require_a_json_field() {
    let server = Served::start().await;
    server.put("k", br#"{"id":18446744073709551617,"note":null}"#);
    for (condition, status) in [
        (r#""field":"id""#, 400),
        (r#""equals":null,"absent":false"#, 400),
        (r#""field":"a..b","equals":1"#, 400),
        (r#""field":"note","equals":null,"value":"v""#, 400),
        (r#""field":"id","equals":18446744073709551616"#, 412),
        (r#""field":"other","equals":null"#, 412),
        (r#""field":"id","equals":18446744073709551617"#, 200),
        (r#""field":"note","equals":null"#, 200),
    ] {
        let batch =
            format!(r#"{{"if":[{{"key":"k",{condition}}}],"ops":[{{"op":"set","key":"done","value":""}}]}}"#);
        assert_eq!(server.post_batch(&batch).status, status, "{condition}");
        assert_eq!(server.parts.tree.get("done").is_some(), status == 200, "{condition}");
    }
    server.stop().await;
}
