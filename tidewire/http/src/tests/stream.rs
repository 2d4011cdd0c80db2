//! Tests the stream of changes as JSON lines.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use axum::response::IntoResponse;
use futures::StreamExt;
use serde_json::{Value, json};
use tidewire_cluster::frontend::access::Caller;
use tidewire_core::error::ErrorKind;
use tidewire_core::tasks::Threads;
use tokio::time::Instant;

use super::harness::{Parts, Served};
use crate::failure::RequestFailure;

struct Watch(Box<dyn BufRead>);

impl Watch {
    fn open(server: &Served, query: &str) -> Self {
        let config = ureq::Agent::config_builder().timeout_per_read(Some(Duration::from_secs(20))).build();
        let url = format!("http://{}/v1/trees/orders/changes?{query}", server.address);
        let response = config.new_agent().get(&url).call().expect("a stream");
        assert_eq!(response.headers()["content-type"], "application/x-ndjson");
        Self(Box::new(BufReader::new(response.into_body().into_reader())))
    }

    /// The next line; None at the end.
    fn line(&mut self) -> Option<Value> {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a line");
        (!line.is_empty())
            .then(|| serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line:?}")))
    }

    fn next(&mut self) -> Value {
        self.line().expect("the stream goes on")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_says_what_happened_where_and_how_to_go_on() {
    let server = Served::start().await;
    let put = server.put("k", b"v");
    server.put("%FF", b"\xfe");
    server.send("DELETE /v1/trees/orders/keys/k2", &[], b"");
    let mut watch = Watch::open(&server, "from=beginning");
    let first = watch.next();
    let version = put.header("Tidewire-Version").expect("a version");
    let hlc: u64 = version.split('@').next().and_then(|hlc| hlc.parse().ok()).expect("a number");
    let dot = first["dot"].as_str().expect("a dot");
    assert!(dot.starts_with("eu-west/") && dot.ends_with("/0") && dot.split('/').count() == 3, "{dot}");
    assert_eq!(
        first,
        json!({"tree": "orders", "key": "k", "op": "set", "value": "v", "version": version, "hlc_ms": hlc >> 16,
            "origin": "eu-west", "dot": dot, "cursor": first["cursor"]})
    );
    let second = watch.next();
    assert_eq!((&second["key_base64"], &second["value_base64"]), (&json!("/w=="), &json!("/g==")));
    assert!(second.get("key").is_none() && second.get("value").is_none());
    let third = watch.next();
    assert_eq!((&third["op"], &third["key"]), (&json!("delete"), &json!("k2")));
    assert!(third.get("value").is_none() && third.get("value_base64").is_none());
    server.send("PUT /v1/trees/orders/keys/t", &[("Tidewire-TTL", "60")], b"v");
    let deadline = server.parts.tree.get("t").and_then(|found| found.deadline_ms).expect("a deadline");
    assert_eq!(watch.next()["deadline_ms"], json!(deadline.to_string()));
    server.send("DELETE /v1/trees/orders/keys?from=k&to=%FF", &[], b"");
    let range = watch.next();
    assert_eq!(
        (&range["op"], &range["key"], &range["end_key_base64"]),
        (&json!("delete_range"), &json!("k"), &json!("/w=="))
    );
    assert!(range.get("value").is_none() && range.get("end_key").is_none(), "{range}");
    drop(watch);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reading_resumes_at_any_cursor_without_a_repeat_or_a_gap() {
    let server = Served::start().await;
    let ops: Vec<String> =
        (0..40).map(|at| format!(r#"{{"op":"set","key":"k{at:02}","value":"{at}"}}"#)).collect();
    for part in ops.chunks(10) {
        assert_eq!(server.post_batch(&format!("{{\"ops\":[{}]}}", part.join(","))).status, 200);
    }
    let mut watch = Watch::open(&server, "from=beginning");
    let all: Vec<Value> = (0..40).map(|_| watch.next()).collect();
    for at in [0, 3, 9, 10, 25, 38] {
        let mut resumed =
            Watch::open(&server, &format!("cursor={}", all[at]["cursor"].as_str().expect("text")));
        for expected in &all[at + 1..] {
            assert_eq!(&resumed.next(), expected, "resumed after {at}");
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_other_formats_positions_stand_between_the_changes() {
    let server = Served::start().await;
    for at in 0..5 {
        server.put(&format!("k{at}"), b"v");
    }
    server.send("DELETE /v1/trees/orders/keys?from=k1&to=k3", &[], b"");
    let mut quiet = Watch::open(&server, "from=beginning&format=debezium");
    let rows = (0..7).map(|_| quiet.next()["payload"].take()).collect::<Vec<_>>();
    let ops: Vec<_> = rows.iter().map(|row| row["op"].as_str().expect("text")).collect();
    assert_eq!(ops, ["u", "u", "u", "u", "u", "d", "d"]);
    assert_eq!((&rows[5]["before"]["key"], &rows[6]["before"]["key"]), (&json!("k1"), &json!("k2")));
    let (mut from, mut seen) = ("from=beginning".to_owned(), Vec::new());
    while seen.len() < 9 {
        let mut watch = Watch::open(&server, &format!("{from}&resolved=true&format=flat"));
        let cursor = loop {
            let line = watch.next();
            match line["cursor"].as_str() {
                Some(cursor) => break cursor.to_owned(),
                None => seen.push(line["key"].as_str().expect("a key").to_owned()),
            }
        };
        from = format!("cursor={cursor}");
        server.put(&format!("later{}", seen.len()), b"v");
    }
    assert_eq!(seen, ["k0", "k1", "k2", "k3", "k4", "k1", "k2", "later7", "later8"]);
    let refused = server.send("GET /v1/trees/orders/changes?format=value", &[], b"");
    assert_eq!(refused.status, 400);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_from_now_brings_what_comes_and_marks_how_far_it_is_complete() {
    let server = Served::start().await;
    server.put("before", b"1");
    let mut watch = Watch::open(&server, "resolved=true");
    let mut silent = Watch::open(&server, "from=now");
    let put = server.put("after", b"2");
    let change = watch.next();
    assert_eq!(change["key"], "after");
    assert_eq!(silent.next(), change);
    let mark = watch.next();
    assert_eq!(mark["cursor"], change["cursor"]);
    let resolved: u64 =
        mark["resolved"]["eu-west"].as_str().and_then(|hlc| hlc.parse().ok()).expect("a reading");
    assert!(resolved > 0, "{mark}");
    assert!(put.header("Tidewire-Version").is_some());
    server.put("last", b"3");
    assert_eq!(silent.next()["key"], "last", "marks come only where they are asked for");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_falls_behind_by_megabytes_misses_nothing() {
    let server = Served::start().await;
    let mut watch = Watch::open(&server, "from=now");
    for at in 0..400_u32 {
        server.parts.tree.put(format!("{at}"), vec![b'x'; 50_000]).await.expect("put");
    }
    for at in 0..400_u32 {
        assert_eq!(watch.next()["key"], at.to_string());
    }
    server.stop().await;
}

/// Writes more than a segment of the log holds, and has the log let go of it.
async fn write_and_trim(server: &Served, value: &[u8]) {
    for at in 0..KEYS {
        server.parts.tree.put(format!("k{at:02}"), value.repeat(50_000)).await.expect("put");
    }
    let report = server.send("POST /v1/admin/trees/orders/gc", &[], b"").json();
    assert!(report["trimmed_records"].as_u64().is_some_and(|trimmed| trimmed > 20), "{report}");
}

/// More than two segments.
const KEYS: usize = 90;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_log_forgot_comes_as_rows_and_a_reader_who_is_cut_off_within_them_loses_none() {
    let server = Served::start().await;
    write_and_trim(&server, b"1").await;
    let (mut keys, mut rows, mut query) = (Vec::new(), 0, "from=beginning".to_owned());
    for round in 0.. {
        let mut watch = Watch::open(&server, &query);
        for _ in 0..7 {
            let change = watch.next();
            let key = change["key"].as_str().expect("text").to_owned();
            rows += usize::from(change.get("dot").is_none());
            if key == "last" {
                query.clear();
                break;
            }
            keys.extend(Some(key).filter(|key| key != "meanwhile"));
            query = format!("cursor={}", change["cursor"].as_str().expect("text"));
        }
        if query.is_empty() {
            break;
        }
        server.put(if round < 12 { "meanwhile" } else { "last" }, b"v");
    }
    let expected: Vec<String> = (0..KEYS).map(|at| format!("k{at:02}")).collect();
    assert_eq!(keys, expected, "each once, in order");
    assert!((20..KEYS).contains(&rows), "{rows} rows, then the log");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_behind_the_log_gets_what_he_missed_deletes_included_and_no_error() {
    let server = Served::start().await;
    server.put("old", b"1");
    server.put("gone", b"1");
    let mut watch = Watch::open(&server, "from=beginning");
    assert_eq!(watch.next()["key"], "old");
    let cursor = watch.next()["cursor"].as_str().expect("text").to_owned();
    server.send("DELETE /v1/trees/orders/keys/gone", &[], b"");
    write_and_trim(&server, b"2").await;
    let mut watch = Watch::open(&server, &format!("cursor={cursor}"));
    let deleted = watch.next();
    assert_eq!((&deleted["op"], &deleted["key"]), (&json!("delete"), &json!("gone")), "{deleted}");
    for at in 0..KEYS {
        assert_eq!(watch.next()["key"], format!("k{at:02}"), "what he had does not come again");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scan_says_from_where_to_follow() {
    let server = Served::start().await;
    server.put("a", b"1");
    server.put("b", b"1");
    let page = server.get("/v1/trees/orders/keys?limit=1").json();
    server.put("a", b"2");
    let mut watch = Watch::open(&server, &format!("cursor={}", page["cursor"].as_str().expect("a cursor")));
    let change = watch.next();
    assert_eq!((&change["key"], &change["value"]), (&json!("a"), &json!("2")));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_stream_cannot_be_asked_is_an_answer_and_no_stream() {
    let server = Served::start().await;
    server.put("k", b"v");
    let changes = "/v1/trees/orders/changes";
    for (query, names) in [
        ("format=avro", "debezium"),
        ("resolved=1", "true or false"),
        ("from=c1-1-1", "beginning"),
        ("from=now&cursor=c1-1-1", "cannot be used together"),
        ("cursor=x", "cursor"),
        ("form=now", "form"),
    ] {
        let message = server.get(&format!("{changes}?{query}")).refused(400, "invalid");
        assert!(message.contains(names), "{query}: {message}");
    }
    server.get(&format!("{changes}?cursor=c1-1-0")).refused(409, "conflict");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_end_in_order_when_the_server_stops() {
    let server = Served::start().await;
    let mut watch = Watch::open(&server, "from=beginning");
    server.put("k", b"v");
    assert_eq!(watch.next()["key"], "k");
    server.stop().await;
    // If the server had waited for the stream and then cut it off, the last chunk would be missing and the read would fail.
    assert!(watch.line().is_none(), "the end is orderly");
}

#[tokio::test(start_paused = true)]
async fn an_idle_stream_sends_an_empty_line_every_15_seconds() {
    let parts = Parts::new(Threads::Inline).await;
    let response =
        parts.api().changes(&parts.tree, Caller::Unrestricted, Some("from=now")).await.expect("a stream");
    let mut lines = response.into_body().into_data_stream();
    let began = Instant::now();
    for round in 1..=3 {
        assert_eq!(lines.next().await.expect("goes on").expect("no error"), "\n");
        assert_eq!(began.elapsed().as_secs(), round * 15);
    }
    parts.begin_stop();
    assert!(lines.next().await.is_none());
    parts.stop().await;
}

#[tokio::test(start_paused = true)]
async fn streams_over_their_number_are_429_until_one_ends() {
    let parts = Parts::new(Threads::Inline).await;
    let api = parts.api();
    let open = || api.changes(&parts.tree, Caller::Unrestricted, None);
    let mut streams = Vec::new();
    for _ in 0..512 {
        streams.push(open().await.expect("there is a place"));
    }
    let error = open().await.expect_err("there is none");
    assert_eq!(error.kind(), ErrorKind::Busy);
    let response = RequestFailure::from(error).into_response();
    assert_eq!(
        (response.status().as_u16(), &response.headers()["retry-after"]),
        (429, &"1".parse().expect("text"))
    );
    streams.pop();
    assert!(open().await.is_ok());
    parts.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_has_dependencies_only_on_request() {
    let server = Served::start().await;
    server.put("k", b"v");
    let mut expected = Watch::open(&server, "from=beginning").next();
    assert_eq!(expected.get("dependencies"), None);
    expected["dependencies"] = json!({});
    assert_eq!(Watch::open(&server, "from=beginning&dependencies=true").next(), expected);
    for other in ["format=flat", "conflicts=true"] {
        server.get(&format!("/v1/trees/orders/changes?dependencies=true&{other}")).refused(400, "invalid");
    }
    server.stop().await;
}
