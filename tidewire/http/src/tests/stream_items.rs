//! Tests streams over HTTP: what readers receive, which stream a path means, and what is counted.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_core::tasks::Threads;
use tidewire_core::tree::{Append, Fork, StreamOptions};

use super::harness::{Answer, Parts, Served, raw};

const TEXT: (&str, &str) = ("Content-Type", "text/plain");
const JSON: (&str, &str) = ("Content-Type", "application/json");

/// A response with server-sent events.
struct Follower {
    lines: Box<dyn BufRead>,
    headers: ureq::http::HeaderMap,
}

impl Follower {
    fn open(server: &Served, path: &str, offset: &str) -> Self {
        let config =
            ureq::Agent::config_builder().proxy(None).timeout_per_read(Some(Duration::from_secs(20)));
        let url = format!("http://{}/v1/stream/{path}?offset={offset}&live=sse", server.address);
        let (head, body) = config.build().new_agent().get(&url).call().expect("events").into_parts();
        Self { lines: Box::new(BufReader::new(body.into_reader())), headers: head.headers }
    }

    /// Returns the name and the data of the next event.
    fn event(&mut self) -> (String, String) {
        let lines = (&mut self.lines).lines().map(|line| line.expect("UTF-8"));
        let lines: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let data: Vec<&str> = lines.iter().filter_map(|line| line.strip_prefix("data:")).collect();
        (lines[0].trim_start_matches("event: ").to_owned(), data.join("\n"))
    }

    /// Returns the data up to the next control event, and the offset in that event.
    fn step(&mut self) -> (String, String) {
        let (name, first) = self.event();
        let (data, control) = if name == "data" { (first, self.event().1) } else { (String::new(), first) };
        let control: Value = serde_json::from_str(&control).expect("JSON");
        (data, control["streamNextOffset"].as_str().expect("an offset").to_owned())
    }
}

fn create(server: &Served, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
    let created = server.send(&format!("PUT /v1/stream/{path}"), headers, body);
    assert_eq!(created.status, 201, "{}", created.text());
    created
}

fn append_in_batch(server: &Served, stream: &str, value: &str) -> Answer {
    server.post_batch(&json!({"ops": [{"op": "append", "stream": stream, "value": value}]}).to_string())
}

fn paths(server: &Served, query: &str) -> Value {
    let listed = server.get(&format!("/v1/stream?{query}")).json();
    listed["streams"].as_array().expect("a list").iter().map(|stream| stream["path"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_readers_get_whole_characters_across_items_and_reconnects() {
    let server = Served::start().await;
    create(&server, "s", &[TEXT], b"");
    let mut staying = Follower::open(&server, "s", "-1");
    assert_eq!(staying.headers["x-accel-buffering"], "no");
    let (mut stayed, mut offset) = staying.step();
    let mut reconnected = String::new();
    for byte in "a€🦀\r\nä".bytes() {
        assert_eq!(server.send("POST /v1/stream/s", &[TEXT], &[byte]).status, 204);
        stayed += &staying.step().0;
        let (data, next) = Follower::open(&server, "s", &offset).step();
        reconnected += &data;
        offset = next;
    }
    assert_eq!([stayed, reconnected], ["a€🦀\nä"; 2]);

    create(&server, "latin", &[("Content-Type", "text/plain; charset=ISO-8859-1")], b"\xe4");
    let mut latin = Follower::open(&server, "latin", "-1");
    assert_eq!(latin.headers["stream-sse-data-encoding"], "base64");
    assert_eq!(latin.step().0, "5A==");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_readers_get_whole_characters_across_pages() {
    let server = Served::start().await;
    create(&server, "s", &[TEXT], b"");
    // Each item but the last ends inside a character, so the first page does too.
    let text = format!("a{}", "🦀".repeat(300_000));
    let items = text.as_bytes().chunks(40_000).map(bytes::Bytes::copy_from_slice).collect();
    server.parts.tree.stream("s").append_all(items).await.expect("appended");
    let mut follower = Follower::open(&server, "s", "-1");
    let (first, second) = (follower.step().0, follower.step().0);
    assert!(!second.is_empty() && first + &second == text);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_json_stream_stays_json() {
    let server = Served::start().await;
    create(&server, "s", &[JSON], b"1");
    assert!(append_in_batch(&server, "s", "paid").refused(400, "invalid").contains("not valid JSON"));
    assert_eq!(append_in_batch(&server, "s", "\"paid\"").status, 200);
    assert_eq!(server.get("/v1/stream/s").json(), json!([1, "paid"]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_item_runs_as_a_page() {
    let server = Served::start().await;
    for (path, kind) in [("html", "text/html"), ("svg", "image/svg+xml"), ("xml", "application/xhtml+xml")] {
        create(&server, path, &[("Content-Type", kind)], b"<script>1</script>");
        for query in ["", "?offset=-1&live=long-poll"] {
            let read = server.get(&format!("/v1/stream/{path}{query}"));
            assert_eq!(read.header("content-type"), Some(kind));
            assert_eq!(read.header("content-security-policy"), Some("sandbox; default-src 'none'"));
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slashes_around_a_path_mean_nothing_on_any_route() {
    let server = Served::start().await;
    create(&server, "%2Fmail/eu", &[TEXT], b"1");
    assert_eq!(server.send("POST /v1/stream/mail/eu/", &[TEXT], b"2").status, 204);
    assert_eq!(append_in_batch(&server, "/mail/eu/", "3").status, 200);
    create(&server, "mail/fork/", &[("Stream-Forked-From", "/proxy/v1/stream//mail/eu")], b"");
    assert_eq!(server.get("/v1/stream/mail/fork").text(), "123");
    append_in_batch(&server, "__ds/subscriptions", "x").refused(400, "invalid");
    server.send("PUT /v1/stream//__ds/x", &[], b"").refused(400, "invalid");

    // The library and earlier versions store paths literally, and their streams remain reachable.
    server.parts.tree.stream("/mail/old").append("1").await.expect("appended");
    assert_eq!(append_in_batch(&server, "/mail/old", "2").status, 200);
    assert_eq!(server.get("/v1/stream//mail/old").text(), "12");
    for query in ["prefix=/mail/", "prefix=/", ""] {
        assert_eq!(paths(&server, query), json!(["/mail/old", "mail/eu", "mail/fork"]), "{query}");
    }
    assert_eq!(paths(&server, "prefix=/mail/&limit=1&after=/mail/old"), json!(["mail/eu"]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_location_of_a_new_stream_is_right_behind_a_proxy() {
    let server = Served::start().await;
    let own = server.address;
    for (name, rest, expected) in [
        ("a", "HTTP/1.1\r\nHost: localhost".to_owned(), "http://localhost/v1/stream/mail/a".to_owned()),
        ("b", format!("HTTP/1.0\r\nHost: {own}"), format!("http://{own}/v1/stream/mail/b")),
        ("c", "HTTP/1.0\r\nHost: localhost".into(), "./c".into()),
        ("d", "HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-Proto: https".into(), "./d".into()),
        (
            "e",
            "HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-Prefix: /sub/".into(),
            "/sub/v1/stream/mail/e".into(),
        ),
    ] {
        let created =
            raw(&server, &format!("PUT /v1/stream/mail/{name} {rest}\r\nConnection: close\r\n\r\n"));
        assert_eq!(created.header("location"), Some(expected.as_str()));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_is_the_first_reason_for_a_refusal_and_a_ttl_may_be_zero() {
    let server = Served::start().await;
    create(&server, "s", &[JSON, ("Stream-Closed", "true")], b"1");
    let refused = server.send("POST /v1/stream/s", &[TEXT], b"not JSON");
    assert_eq!((refused.status, refused.header("stream-closed")), (409, Some("true")));
    assert!(refused.header("stream-next-offset").is_some());
    create(&server, "short", &[TEXT, ("Stream-TTL", "0")], b"x");
    server.get("/v1/stream/short").refused(404, "not_found");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_item_and_every_refusal_is_counted_once() {
    let server = Served::start().await;
    let counter = |series: &str| {
        let metrics = server.parts.site.metrics().render();
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)).expect("the series exists");
        value.trim().parse::<u64>().expect("a number")
    };
    let refusals = || {
        ["missing", "type", "invalid", "closed"].map(|reason| {
            counter(&format!("tidewire_stream_refused_appends_total{{tree=\"orders\",reason=\"{reason}\"}}"))
        })
    };
    assert_eq!(refusals(), [0; 4]);
    let (stream, options) =
        (server.parts.tree.stream("s"), StreamOptions { content_type: JSON.1.into(), ..Default::default() });
    stream.create(options, Append { items: vec!["1".into()], ..Append::default() }).await.expect("created");
    server.send("POST /v1/stream/s", &[JSON], b"[2,3]");
    append_in_batch(&server, "s", "4");
    stream
        .fork("closed", Fork { items: vec!["5".into()], closes: true, ..Fork::default() })
        .await
        .expect("forked");
    server.send("POST /v1/stream/none", &[JSON], b"1").refused(404, "not_found");
    server.send("POST /v1/stream/s", &[TEXT], b"text").refused(409, "conflict");
    server.send("POST /v1/stream/s", &[JSON], b"text").refused(400, "invalid");
    append_in_batch(&server, "s", "text").refused(400, "invalid");
    server.send("POST /v1/stream/closed", &[JSON], b"1").refused(409, "conflict");
    append_in_batch(&server, "closed", "1").refused(409, "conflict");
    assert_eq!(refusals(), [1, 1, 2, 2]);
    assert_eq!(counter("tidewire_stream_appended_items_total{tree=\"orders\"}"), 5);
    server.stop().await;
}

/// The tree checks JSON with code of its own, which must agree with the parser of request bodies.
#[tokio::test(start_paused = true)]
async fn the_tree_and_the_server_agree_on_what_is_json() {
    let parts = Parts::new(Threads::Inline).await;
    let stream = parts.tree.stream("s");
    let options = StreamOptions { content_type: JSON.1.into(), ..StreamOptions::default() };
    // A closed stream checks the items of an append, but stores none.
    stream.create(options, Append { closes: true, ..Append::default() }).await.expect("created");
    let mut items = vec![["[".repeat(10_000), "]".repeat(10_000)].concat().into_bytes()];
    for valid in
        [r#" {"a" : [-0.5e+10, 12E3, true, {}], "\ud800\n\/ä":{"":[ ]}} "#, "[false,null]", "10", r#""x""#]
    {
        for at in 0..valid.len() {
            let (before, after) = valid.as_bytes().split_at(at);
            items.extend([before.to_vec(), [before, &after[1..]].concat()]);
            for byte in b"[]{},:\"\\01-+.eu \n\x0c\x1f\x7f\xff" {
                items.extend([after, &after[1..]].map(|after| [before, &[*byte], after].concat()));
            }
        }
    }
    let mut counts = [0, 0];
    for item in items {
        let is_json = serde_json::from_slice::<&serde_json::value::RawValue>(&item).is_ok();
        let written = stream.write(Append { items: vec![item.clone().into()], ..Append::default() }).await;
        assert_eq!(written.is_ok(), is_json, "{}: {written:?}", item.escape_ascii());
        counts[usize::from(is_json)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 200), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_reads_end_before_the_time_to_live_does() {
    let server = Served::start().await;
    create(&server, "s", &[TEXT, ("Stream-TTL", "16")], b"x");
    let follower = Follower::open(&server, "s", "-1");
    assert_eq!(server.get("/v1/stream/s?offset=now&live=long-poll").status, 204);
    let lines: Vec<String> = follower.lines.lines().map(|line| line.expect("UTF-8")).collect();
    let has_event = |name: &str| lines.contains(&format!("event: {name}"));
    assert!(has_event("data") && !has_event("error"), "{lines:?}");
    server.stop().await;
}
