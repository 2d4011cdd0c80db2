//! Tests compressed bodies, entity tags, and requests that use neither.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::{GzDecoder, MultiGzDecoder};
use flate2::write::GzEncoder;

use super::harness::{Answer, Served, raw};

const GZIP: [(&str, &str); 1] = [("Content-Encoding", "gzip")];

fn packed(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

/// By HTTP/1.0, whose bodies end with the connection.
fn ask(server: &Served, request: &str, accept: &str) -> Answer {
    raw(server, &format!("{request} HTTP/1.0\r\nHost: localhost\r\nAccept-Encoding: {accept}\r\n\r\n"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_answers_are_packed_for_those_who_take_gzip_and_values_never() {
    let server = Served::start().await;
    let value = "a value that repeats itself; ".repeat(100);
    for key in 0..100 {
        server.put(&format!("k{key}"), value.as_bytes());
    }
    let plain = ask(&server, "GET /v1/trees/orders/keys", "identity");
    let short = ask(&server, "GET /v1/trees/orders/keys", "deflate, gzip");
    assert_eq!((plain.header("Content-Encoding"), short.header("Content-Encoding")), (None, Some("gzip")));
    assert!([&plain, &short].iter().all(|answer| answer.header("Vary") == Some("accept-encoding")));
    let mut unpacked = Vec::new();
    MultiGzDecoder::new(&short.body[..]).read_to_end(&mut unpacked).expect("whole");
    assert_eq!(unpacked, plain.body);
    assert!(short.body.len() * 10 < plain.body.len(), "{} of {}", short.body.len(), plain.body.len());
    assert_eq!(ask(&server, "HEAD /v1/trees/orders/keys", "gzip").body, b"");
    for request in
        ["GET /v1/trees/orders/keys/k1", "GET /healthz", "GET /v1/trees/orders/keys?limit=1&prefix=x"]
    {
        let answer = ask(&server, request, "gzip");
        assert_eq!((answer.status, answer.header("Content-Encoding")), (200, None), "{request}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packed_stream_of_changes_shows_each_line_when_it_happens() {
    let server = Served::start().await;
    let mut stream = server.connect();
    let request = "GET /v1/trees/orders/changes HTTP/1.0\r\nHost: localhost\r\nAccept-Encoding: gzip\r\n\r\n";
    stream.write_all(request.as_bytes()).expect("sent");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("a head");
        head.push(byte[0]);
    }
    assert!(String::from_utf8(head).expect("text").contains("content-encoding: gzip"));
    server.put("key-0", b"v");
    // A decoder waits for the first bytes as soon as it is made.
    let mut lines = GzDecoder::new(stream);
    for number in 0..3 {
        let key = format!("key-{number}");
        if number > 0 {
            server.put(&key, b"v");
        }
        let (mut line, mut piece) = (Vec::new(), [0; 4096]);
        // Where nothing happens for long, an empty line comes. The decoder keeps what a small buffer has no room for.
        while line.trim_ascii().is_empty() || !line.ends_with(b"\n") {
            let read = lines.read(&mut piece).expect("the line comes before the next change");
            line.extend_from_slice(&piece[..read]);
        }
        let line = String::from_utf8(line).expect("text");
        assert!(line.contains(&key), "{line}");
    }
    drop(lines);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_may_be_packed_and_is_bounded_by_what_it_unpacks_to() {
    let server = Served::start().await;
    let post = |body: &[u8]| server.send("POST /v1/trees/orders/batch", &GZIP, body);
    let batch = |blanks: usize| {
        let text = " ".repeat(blanks) + r#"{"ops":[{"op":"set","key":"k","value":"packed"}]}"#;
        packed(text.as_bytes())
    };
    assert_eq!(post(&batch(300_000)).status, 200);
    assert_eq!(server.parts.tree.get("k").expect("written").value, "packed");
    let most = server.parts.config.max_batch_bytes;
    post(&batch(most)).refused(413, "too_large");
    assert!(post(&batch(0)[..20]).refused(400, "invalid").contains("gzip"));
    assert!(post(b"{\"ops\":[]}").refused(400, "invalid").contains("gzip"));
    // What was taken for it is free again.
    for _ in 0..20 {
        assert_eq!(post(&batch(most / 2)).status, 200);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_and_a_digest_have_a_tag_that_lasts_until_what_they_show_changes() {
    let server = Served::start().await;
    server.put("a1", b"1");
    for target in ["/v1/trees/orders/keys?prefix=a", "/v1/trees/orders/digest"] {
        let ask = |tag: &str| server.send(&format!("GET {target}"), &[("If-None-Match", tag)], b"");
        let first = server.get(target);
        let tag = first.header("ETag").expect("a tag").to_owned();
        let again = ask(&tag);
        assert_eq!((again.status, again.header("ETag"), again.body.len()), (304, Some(&*tag), 0), "{target}");
        server.put("a1", b"2");
        let changed = ask(&tag);
        assert_eq!(changed.status, 200, "{target}");
        assert_ne!(changed.header("ETag"), Some(&*tag));
    }
    // A write that the page does not show leaves its tag.
    let page = "/v1/trees/orders/keys?prefix=a";
    let tag = server.get(page).header("ETag").expect("a tag").to_owned();
    server.put("b1", b"1");
    assert_eq!(server.send(&format!("GET {page}"), &[("If-None-Match", &tag)], b"").status, 304);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_names_the_methods_of_a_path() {
    let server = Served::start().await;
    for (path, allow) in [
        ("/v1/trees/orders/keys/k", "GET, HEAD, PUT, POST, DELETE, OPTIONS"),
        ("/v1/trees/orders/batch", "POST, OPTIONS"),
        ("/v1/admin/peers", "GET, HEAD, POST, OPTIONS"),
        ("/v1/stream/s", "GET, HEAD, PUT, POST, DELETE, OPTIONS"),
        ("/healthz", "GET, HEAD, OPTIONS"),
    ] {
        let answer = server.send(&format!("OPTIONS {path}"), &[], b"");
        assert_eq!((answer.status, answer.header("Allow")), (204, Some(allow)), "{path}");
    }
    server.send("OPTIONS /nope", &[], b"").refused(404, "not_found");
    server.stop().await;
}
