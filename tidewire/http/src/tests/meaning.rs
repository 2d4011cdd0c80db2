//! Tests that the server either honors the HTTP semantics of a request or refuses it.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::harness::{Served, raw};
use super::openapi::{description, operations, sample};

/// Sends a request in pieces on a connection that stays open, and reads its answer.
fn exchange(stream: &mut TcpStream, pieces: &[&str]) -> String {
    for piece in pieces {
        stream.write_all(piece.as_bytes()).expect("sent");
        std::thread::yield_now();
    }
    let (mut answer, mut byte) = (String::new(), [0]);
    let mut left = None;
    while left != Some(0) {
        stream.read_exact(&mut byte).expect("an answer");
        answer.push(char::from(byte[0]));
        left = left.map(|left: usize| left - 1);
        if left.is_none() && answer.ends_with("\r\n\r\n") {
            let length = answer.lines().find_map(|line| line.strip_prefix("content-length: "));
            left = Some(length.map_or(0, |length| length.parse().expect("a number")));
        }
    }
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blank_in_a_query_is_a_blank_however_it_is_written() {
    let server = Served::start().await;
    for key in ["shop%201/a", "shop%201/b", "shop+1/a"] {
        server.put(key, b"v");
    }
    for prefix in ["shop+1", "shop%201"] {
        let page = server.get(&format!("/v1/trees/orders/keys?prefix={prefix}")).json();
        assert_eq!(page["entries"].as_array().expect("entries").len(), 2, "{page}");
    }
    let deleted = server.send("DELETE /v1/trees/orders/keys?from=shop+1%2F&to=shop+1%2F~", &[], b"");
    assert_eq!(deleted.status, 200);
    let left: Vec<_> = server.parts.tree.scan(b"", None, 9).into_iter().map(|row| row.key).collect();
    assert_eq!(left, ["shop+1/a"]);
    let deleted = server.send("DELETE /v1/trees/orders/keys?from=shop%2B1&to=shop%2B2", &[], b"");
    assert_eq!((deleted.status, server.parts.tree.size().entries), (200, 0));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_with_a_date_a_part_or_a_packed_body_is_refused_and_changes_nothing() {
    let server = Served::start().await;
    server.put("k", b"before");
    let date = "Sat, 29 Oct 1994 19:43:31 GMT";
    let batch = br#"{"ops":[{"op":"set","key":"k","value":"after"}]}"#;
    let writes = [
        ("PUT /v1/trees/orders/keys/k", &b"after"[..]),
        ("DELETE /v1/trees/orders/keys/k", b""),
        ("DELETE /v1/trees/orders/keys?from=a&to=z", b""),
        ("POST /v1/trees/orders/batch", batch),
        ("POST /v1/admin/trees/orders/snapshot", b""),
    ];
    for (name, value, status) in [
        ("If-Unmodified-Since", date, 412),
        ("If-Modified-Since", date, 412),
        ("Content-Range", "bytes 0-4/10", 400),
        ("Content-Encoding", "br", 415),
        ("Content-Encoding", "identity, zstd", 415),
    ] {
        for (write, body) in writes {
            let said = server.send(write, &[(name, value)], body).refused(status, "invalid");
            assert!(said.to_lowercase().contains(&name.to_lowercase()), "{said}");
        }
    }
    // Which key they would be about is not said.
    for (write, body) in &writes[2..] {
        for header in [("If-Match", "*"), ("if-none-match", "*")] {
            server.send(write, &[header], body).refused(412, "invalid");
        }
    }
    let packed = [("Transfer-Encoding", "gzip, chunked")];
    let chunks = b"5\r\nafter\r\n0\r\n\r\n";
    server.send(writes[0].0, &packed, chunks).refused(501, "invalid");
    assert_eq!(server.parts.tree.get("k").expect("there").value, "before");
    assert_eq!((server.parts.tree.size().entries, server.parts.tree.last_snapshot()), (1, None));
    for plain in ["identity", "Identity", ""] {
        assert_eq!(server.send(writes[0].0, &[("Content-Encoding", plain)], b"after").status, 200);
    }
    assert_eq!(server.send("GET /v1/trees/orders/keys/k", &[("If-None-Match", "\"1\"")], b"").status, 200);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_names_one_host() {
    let server = Served::start().await;
    let ask = |hosts: &str| {
        raw(&server, &format!("GET /v1/trees/orders/keys HTTP/1.1\r\n{hosts}Connection: close\r\n\r\n"))
    };
    for wrong in [
        "",
        "Host: localhost\r\nHost: localhost\r\n",
        "Host: localhost\r\nHost: 127.0.0.1\r\n",
        "Host: local host\r\n",
        "Host: user@localhost\r\n",
        "Host:\r\n",
    ] {
        assert!(ask(wrong).refused(400, "invalid").contains("Host"), "{wrong:?}");
    }
    assert_eq!(ask("Host: localhost\r\n").status, 200);
    assert_eq!(raw(&server, "GET /healthz HTTP/1.0\r\n\r\n").status, 200, "HTTP/1.0 knows no Host");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_are_plain_text_unless_openmetrics_is_asked_for() {
    let server = Served::start().await;
    let plain = server.get("/metrics");
    assert_eq!(plain.header("Content-Type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    assert!(!plain.text().contains("# EOF"));
    let accept = [("Accept", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5")];
    let openmetrics = server.send("GET /metrics", &accept, b"");
    let named = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    assert_eq!(openmetrics.header("Content-Type"), Some(named));
    assert!(openmetrics.text().ends_with("# EOF\n"));
    let series = |text: &str| text.lines().filter(|line| !line.starts_with('#')).count();
    assert!(series(plain.text()) > 0);
    assert_eq!(series(plain.text()), series(openmetrics.text()));
    // In this format a family is called what its series are called.
    for name in plain.text().lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
    {
        let first = plain.text().lines().find(|line| !line.starts_with('#') && line.starts_with(name));
        assert!(name.ends_with("_total") && first.is_some(), "{name}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_was_not_encoded_is_refused_and_no_other_key_is_touched() {
    let server = Served::start().await;
    server.put("order", b"before");
    let mut stream = server.connect();
    for target in ["order?", "order#2", "order?x", "#"] {
        for write in ["PUT", "DELETE"] {
            let body = if write == "PUT" { "after # and\r\nmore #" } else { "" };
            let length = body.len();
            // On one connection, with and without a pause between head and body.
            let head = format!(
                "{write} /v1/trees/orders/keys/{target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n"
            );
            assert!(exchange(&mut stream, &[&head, body]).starts_with("HTTP/1.1 400 "), "{write} {target}");
        }
    }
    let fine =
        "PUT /v1/trees/orders/keys/order%232 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n#";
    assert!(exchange(&mut stream, &[fine]).starts_with("HTTP/1.1 200 "));
    let keys: Vec<_> = server.parts.tree.scan(b"", None, 9).into_iter().map(|row| row.key).collect();
    assert_eq!(keys, ["order", "order#2"]);
    assert_eq!(server.parts.tree.get("order").expect("there").value, "before");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn headers_about_expiry_and_tokens_are_obeyed_or_refused() {
    let server = Served::start().await;
    let (key, batch) = ("PUT /v1/trees/orders/keys/k", "POST /v1/trees/orders/batch");
    let far = "99999999999999";
    assert_eq!(server.send(key, &[("Tidewire-Deadline-Ms", far)], b"v").status, 200);
    assert_eq!(server.get("/v1/trees/orders/keys/k").header("Tidewire-Deadline-Ms"), Some(far));
    let ops = br#"{"ops":[{"op":"set","key":"b","value":"v"}]}"#;
    for header in [("Tidewire-TTL", "30"), ("Tidewire-Deadline-Ms", far)] {
        server.send(batch, &[header], ops).refused(400, "invalid");
        server.send("DELETE /v1/trees/orders/keys/k", &[header], b"").refused(400, "invalid");
        server.send(key, &[header, header], b"w").refused(400, "invalid");
    }
    server.send(key, &[("Tidewire-TTL", "30"), ("Tidewire-Deadline-Ms", far)], b"w").refused(400, "invalid");
    server.send(key, &[("Tidewire-Deadline-Ms", "soon")], b"w").refused(400, "invalid");
    let token = server.put("k", b"v").header("Tidewire-Token").expect("a token").to_owned();
    let twice = [("Tidewire-Token", &*token), ("Tidewire-Token", &*token)];
    server.send("GET /v1/trees/orders/keys/k", &twice, b"").refused(400, "invalid");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_write_refuses_a_header_whose_guarantee_it_does_not_provide() {
    let (server, description) = (Served::start().await, description());
    let token = server.put("order-17", b"before").header("Tidewire-Token").expect("a token").to_owned();
    let end = server.parts.tree.size().log.next;
    let mut writes = 0;
    for (template, path) in description["paths"].as_object().expect("paths") {
        for method in operations(path).into_keys().filter(|method| *method != "get") {
            let request = format!("{} {}", method.to_uppercase(), sample(&description, template, path));
            let mut headers =
                vec![("Tidewire-TLL", "30"), ("TIDEWIRE-VERSION", "1@a"), ("Tidewire-Wait", "5")];
            headers.push(("Tidewire-Token", &token));
            if !(method == "put" && template.ends_with("{key}")) {
                headers.extend([("Tidewire-TTL", "30"), ("Tidewire-Deadline-Ms", "99999999999999")]);
            }
            if !template.contains("/stream") {
                headers.extend([("Producer-Id", "p"), ("Stream-TTL", "30")]);
            }
            for header in headers {
                let message = server.send(&request, &[header], b"").refused(400, "invalid");
                assert!(message.contains(&header.0.to_lowercase()), "{request}: {message}");
            }
            writes += 1;
        }
    }
    assert!(writes > 40, "{writes}");
    assert_eq!(server.parts.tree.size().log.next, end);
    let read = server.send("GET /v1/trees/orders/keys/order-17", &[("Tidewire-TLL", "30")], b"");
    assert_eq!(read.text(), "before");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_read_of_a_tree_waits_for_its_token() {
    let server = Served::start().await;
    assert_eq!(server.send("PUT /v1/stream/mail", &[], b"").status, 201);
    let arrived = server.put("k", b"v").header("Tidewire-Token").expect("a token").to_owned();
    let of_another_site = "t1.0000000000000001-0000000000000001";
    for path in ["keys/k", "keys", "changes", "digest", "streams", "streams/mail"] {
        let request = format!("HEAD /v1/trees/orders/{path}");
        for (token, status) in [(arrived.as_str(), 200), (of_another_site, 409)] {
            let answer = server.send(&request, &[("Tidewire-Token", token), ("Tidewire-Wait", "1")], b"");
            assert_eq!(answer.status, status, "{path}");
        }
    }
    server.stop().await;
}
