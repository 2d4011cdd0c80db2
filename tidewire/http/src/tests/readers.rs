//! Tests named readers over HTTP.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use serde_json::Value;

use super::harness::Served;

/// The first lines of a stream, with its cursors.
fn watch(server: &Served, query: &str, lines: usize) -> Vec<(String, String)> {
    let config = ureq::Agent::config_builder().timeout_per_read(Some(Duration::from_secs(20))).build();
    let url = format!("http://{}/v1/trees/orders/changes?{query}", server.address);
    let response = config.new_agent().get(&url).call().expect("a stream");
    let mut body = BufReader::new(response.into_body().into_reader());
    let mut next = || {
        let mut line = String::new();
        body.read_line(&mut line).expect("a line");
        let change: Value = serde_json::from_str(&line).expect("JSON");
        let text = |name: &str| change[name].as_str().expect("text").to_owned();
        (text("key"), text("cursor"))
    };
    (0..lines).map(|_| next()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_named_reader_acknowledges_by_cursor_and_goes_on_behind_it() {
    let server = Served::start().await;
    for key in ["a", "b", "c", "d"] {
        server.put(key, b"v");
    }
    let keys = |lines: &[(String, String)]| lines.iter().map(|(key, _)| key.clone()).collect::<String>();
    let first = watch(&server, "as=billing&ttl=1h", 3);
    assert_eq!(keys(&first), "abc", "a new reader begins with everything");
    assert_eq!(keys(&watch(&server, "as=billing", 3)), "abc", "nothing was acknowledged");
    let acknowledge = |cursor: &str| {
        server.send(&format!("POST /v1/trees/orders/readers/billing?cursor={cursor}"), &[], b"")
    };
    assert_eq!(acknowledge(&first[1].1).json()["reader"], "billing");
    assert_eq!(acknowledge(&first[0].1).status, 200, "an older one changes nothing");
    assert_eq!(keys(&watch(&server, "as=billing", 2)), "cd");
    assert_eq!(keys(&watch(&server, &format!("as=billing&cursor={}", first[2].1), 1)), "d");
    assert_eq!(keys(&watch(&server, "as=billing", 1)), "d", "the cursor has acknowledged what is before it");
    assert_eq!(keys(&watch(&server, "as=billing&from=beginning", 4)), "abcd");
    let head = server.send("HEAD /v1/trees/orders/changes?as=billing&from=now", &[], b"");
    assert_eq!((head.status, head.header("Content-Type")), (200, Some("application/x-ndjson")));
    assert_eq!(keys(&watch(&server, "as=billing", 4)), "abcd", "asking for the head moves nobody");
    for (request, status, kind, said) in [
        ("POST /v1/trees/orders/readers/other?cursor=c1-1-1", 409, "conflict", "log"),
        ("POST /v1/trees/orders/readers/billing", 400, "invalid", "cursor is missing"),
        ("GET /v1/trees/orders/changes?ttl=1h", 400, "invalid", "as="),
        ("GET /v1/trees/orders/changes?as=billing&ttl=10ms", 400, "invalid", "a second"),
        ("GET /v1/trees/orders/changes?as=billing&cursor=c1-1-1", 409, "conflict", "log"),
    ] {
        let message = server.send(request, &[], b"").refused(status, kind);
        assert!(message.contains(said), "{request}: {message}");
    }
    let other = format!("POST /v1/trees/orders/readers/other?cursor={}", first[0].1);
    server.send(&other, &[], b"").refused(404, "not_found");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_named_reader_must_start_over_to_widen_its_prefix() {
    let server = Served::start().await;
    for key in ["b1", "b2", "a"] {
        server.put(key, b"v");
    }
    let cursor = format!("&cursor={}", watch(&server, "as=billing&prefix=b", 1)[0].1);
    for query in ["", "&prefix=a", cursor.as_str()] {
        let request = format!("GET /v1/trees/orders/changes?as=billing{query}");
        let message = server.send(&request, &[], b"").refused(409, "conflict");
        assert!(message.contains("prefix \"b\""), "{request}: {message}");
    }
    assert_eq!(watch(&server, "as=billing&prefix=b", 1)[0].0, "b1", "a refusal acknowledges nothing");
    assert_eq!(watch(&server, "as=billing&from=beginning", 3)[2].0, "a");
    assert_eq!(watch(&server, "as=billing", 3)[2].0, "a");
    server.stop().await;
}
