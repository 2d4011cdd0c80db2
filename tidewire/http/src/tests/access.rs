//! Tests access tokens, connection limits, unknown resources and shutdown.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_core::error::ErrorKind;
use tidewire_core::tasks::Threads;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use super::harness::{Parts, Served, read_answer};
use crate::{HttpConfig, HttpServer};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_a_token_lets_nobody_else_under_v1() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.token = Some("s3cret".to_owned());
    assert!(!format!("{:?}", parts.config).contains("s3cret"));
    let empty = HttpConfig { token: Some(" ".to_owned()), ..parts.config.clone() };
    assert!(HttpServer::start(empty, parts.site.clone(), &parts.tasks).await.is_err());
    let server = parts.serve().await;
    let status = |authorization: Option<&str>| {
        let headers: Vec<(&str, &str)> =
            authorization.map(|value| ("Authorization", value)).into_iter().collect();
        server.send("GET /v1/status", &headers, b"")
    };
    assert_eq!(status(Some("Bearer s3cret")).status, 200);
    assert_eq!(status(Some("bearer s3cret")).status, 200);
    for wrong in [
        None,
        Some("Bearer s3creT"),
        Some("Bearer s3cre"),
        Some("Bearer s3cret1"),
        Some("Bearer"),
        Some("Bearer "),
        Some("Basic s3cret"),
        Some("s3cret"),
    ] {
        let answer = status(wrong);
        answer.refused(401, "unauthorized");
        assert_eq!(answer.header("WWW-Authenticate"), Some("Bearer"), "{wrong:?}");
    }
    for path in ["/v1/trees/orders/keys/k", "/v1/trees/nope/digest", "/v1/nope", "/v1"] {
        server.get(path).refused(401, "unauthorized");
    }
    server.put("k", b"v").refused(401, "unauthorized");
    assert!(server.parts.tree.get("k").is_none());
    for open in ["/", "/healthz", "/readyz", "/metrics"] {
        assert_eq!(server.get(open).status, 200, "{open}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_allows_what_its_role_and_its_trees_say() {
    let mut parts = Parts::new(Threads::Spawn).await;
    let token = |name: &str, role, trees: &[&str]| AccessToken {
        name: name.to_owned(),
        secrets: vec![format!("{name}-old"), format!("{name}-new")],
        role,
        trees: trees.iter().map(|tree| (*tree).to_owned()).collect(),
    };
    parts.config.tokens = vec![
        token("reader", Role::Read, &[]),
        token("writer", Role::Write, &["orders"]),
        token("foreign", Role::Write, &["parcels"]),
        token("admin", Role::Admin, &[]),
    ];
    parts.config.metrics_token = true;
    assert!(!format!("{:?}", parts.config).contains("reader-old"));
    let server = parts.serve().await;
    let send = |who: &str, request: &str| {
        let secret = format!("Bearer {who}");
        server.send(
            request,
            &[("Authorization", &secret)],
            if request.starts_with("PUT") { b"v" } else { b"" },
        )
    };
    let (put, get) = ("PUT /v1/trees/orders/keys/k", "GET /v1/trees/orders/keys/k");
    let gc = "POST /v1/admin/trees/orders/gc?dry_run=true";
    send("writer-new", "POST /v1/admin/trees/orders/repair?peer=b").refused(403, "refused");
    assert!(send("reader-old", put).refused(403, "refused").contains("reader may read"));
    assert_eq!(send("writer-new", put).status, 200);
    assert!(send("foreign-new", put).refused(403, "refused").contains("parcels"));
    assert!(send("foreign-new", get).refused(403, "refused").contains("parcels"));
    send("reader-old", "POST /v1/trees/orders/keys/k").refused(403, "refused");
    for (who, status) in [("reader-old", 403), ("foreign-new", 403), ("writer-new", 200)] {
        let (secret, body) = (format!("Bearer {who}"), br#"{"prefix":"k","value":"other"}"#);
        let answer = server.send("POST /v1/trees/orders/delete-where", &[("Authorization", &secret)], body);
        assert_eq!(answer.status, status, "{who}");
    }
    for elements in ["GET /v1/trees/orders/elements/n", "GET /v1/trees/orders/elements?key=n"] {
        send("foreign-new", elements).refused(403, "refused");
        send("reader-old", elements).refused(404, "not_found");
    }
    for who in ["reader-old", "reader-new", "writer-old", "admin-old"] {
        assert_eq!(send(who, get).status, 200, "{who}");
    }
    assert_eq!(send("reader-new", "GET /metrics").status, 200);
    send("writer-new", "GET /metrics").refused(403, "refused");
    for who in ["reader-old", "writer-old"] {
        send(who, gc).refused(403, "refused");
        send(who, "GET /v1/admin/peers").refused(403, "refused");
    }
    assert_eq!(send("admin-new", gc).status, 200);
    assert!(
        !send("foreign-old", "GET /v1/trees/parcels/digest").refused(404, "not_found").contains("orders")
    );
    for request in [get, "GET /metrics", "GET /v1/nope"] {
        send("reader", request).refused(401, "unauthorized");
    }
    server.parts.site.report_reload(&["tree parcels: its settings are invalid".to_owned()]);
    for (who, reasons) in [("admin-old", 1), ("reader-old", 1), ("writer-old", 0)] {
        let status = send(who, "GET /v1/status").json();
        assert_eq!(status["health"]["reasons"].as_array().map(Vec::len), Some(reasons), "{who}");
        assert_eq!(status["problems"].as_array().map(Vec::len), Some(reasons), "{who}");
    }
    assert_eq!(server.get("/healthz").status, 200);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_cluster_says_about_itself_is_there() {
    let server = Served::start().await;
    assert_eq!(server.get("/healthz").text(), "ok\n");
    let ready = server.get("/readyz");
    assert_eq!((ready.status, &ready.json()["ready"]), (200, &true.into()));
    // Like a failing sink, full memory does not count with sinks=false.
    server.parts.fill_memory();
    let ready = server.get("/readyz");
    assert_eq!((ready.status, &ready.json()["problems"][0]["kind"]), (503, &"memory_full".into()));
    assert_eq!(ready.json()["reasons"][0], server.parts.site.readiness(true).reasons[0]);
    for (query, status) in [("sinks=false", 200), ("a=b&sinks=false", 200), ("sinks=true", 503), ("a", 503)] {
        assert_eq!(server.get(&format!("/readyz?{query}")).status, status, "{query}");
    }
    let status = server.get("/v1/status").json();
    assert_eq!(status["cluster"], "eu-west");
    assert_eq!(status["listen"]["http"], server.address.to_string());
    let metrics = server.get("/metrics");
    assert!(metrics.text().contains("tidewire_conflicts"));
    let page = server.get("/");
    assert!(page.text().contains("eu-west") && page.text().contains("/v1/trees/{tree}/changes"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_digest_names_the_frontier_and_changes_with_the_state() {
    let server = Served::start().await;
    let digest = || server.get("/v1/trees/orders/digest").json();
    let empty = digest();
    assert_eq!(empty["entries"], 0);
    server.put("k", b"v");
    let one = digest();
    assert_eq!(one["entries"], 1);
    assert_eq!(one["digest"].as_str().expect("hex").len(), 32);
    assert_ne!(one["digest"], empty["digest"]);
    server.send("DELETE /v1/trees/orders/keys/k", &[], b"");
    assert_eq!(digest()["digest"], empty["digest"]);
    let frontier = digest()["frontier"].clone();
    assert!(frontier["eu-west"].as_str().is_some_and(|hlc| hlc.parse::<u64>().is_ok()), "{frontier}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_path_is_404_and_a_wrong_method_405_with_what_is_allowed() {
    let server = Served::start().await;
    for path in ["/nope", "/v1", "/v1/trees/orders", "/v1/trees/orders/nope", "/v1/admin/nope", "/../healthz"]
    {
        server.get(path).refused(404, "not_found");
    }
    for (request, allow) in [
        ("PATCH /v1/trees/orders/keys/k", "GET, HEAD, PUT, POST, DELETE"),
        ("PUT /v1/trees/orders/keys", "GET, HEAD, DELETE"),
        ("GET /v1/trees/orders/batch", "POST"),
        ("DELETE /v1/trees/orders/changes", "GET, HEAD"),
        ("POST /metrics", "GET, HEAD"),
        ("PUT /v1/admin/peers", "GET, HEAD, POST"),
        ("GET /v1/admin/sinks/out/pause", "POST"),
        ("GET /v1/admin/sinks/out/reset", "POST"),
    ] {
        let answer = server.send(request, &[], b"");
        assert!(answer.refused(405, "invalid").contains(allow), "{request}");
        assert_eq!(answer.header("Allow"), Some(&*format!("{allow}, OPTIONS")), "{request}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_in_use_is_an_error_that_names_it_and_says_what_to_do() {
    let server = Served::start().await;
    let mut config = server.parts.config.clone();
    config.address = server.address;
    let error =
        HttpServer::start(config, server.parts.site.clone(), &server.parts.tasks).await.expect_err("in use");
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    let said = error.to_string();
    assert!(said.contains(&server.address.to_string()) && said.contains("listen.http"), "{said}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_lets_requests_in_flight_end_and_closes_what_is_idle() {
    let server = Served::start().await;
    let mut idle = server.connect();
    idle.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("sent");
    assert!(idle.read(&mut [0; 1024]).expect("an answer") > 0);
    let mut busy = server.connect();
    busy.write_all(b"PUT /v1/trees/orders/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\nab")
        .expect("sent");
    tokio::time::sleep(Duration::from_millis(200)).await;
    server.parts.begin_stop();
    assert_eq!(idle.read(&mut [0; 1024]).expect("an end"), 0);
    busy.write_all(b"cd").expect("still open");
    assert_eq!(read_answer(busy).status, 200);
    assert_eq!(server.parts.tree.get("k").expect("written").value, "abcd");
    let address = server.address;
    server.stop().await;
    assert!(TcpStream::connect(address).is_err(), "nobody listens any more");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::disallowed_methods, reason = "the clients block")]
async fn a_stop_leaves_no_request_without_an_answer() {
    let server = Served::start().await;
    let ask = |mut stream: TcpStream| {
        let (mut asked, mut piece) = (0, [0; 4096]);
        loop {
            stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("sent");
            let read = stream.read(&mut piece).expect("an answer");
            assert!(read > 0, "request {asked} was cut off");
            asked += 1;
            if String::from_utf8_lossy(&piece[..read]).contains("connection: close") {
                return asked;
            }
        }
    };
    let clients: Vec<_> = (0..8).map(|_| server.connect()).collect();
    let clients: Vec<_> = clients.into_iter().map(|stream| std::thread::spawn(move || ask(stream))).collect();
    tokio::time::sleep(Duration::from_millis(100)).await;
    server.parts.begin_stop();
    // Who comes now learns it from an answer, too.
    assert_eq!(ask(server.connect()), 1);
    // One who comes back at once holds up no stop.
    let address = server.address;
    let again = std::thread::spawn(move || while TcpStream::connect(address).is_ok() {});
    for client in clients {
        assert!(client.join().expect("every request was answered") > 1);
    }
    server.stop().await;
    again.join().expect("refused in the end");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_finish_its_headers_is_cut_off() {
    let server = Parts::new(Threads::Inline).await.serve().await;
    for (sent, seconds) in [("", 30), ("GET /healthz HTTP/1.1\r\nHos", 30)] {
        let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("it listens");
        let began = Instant::now();
        stream.write_all(sent.as_bytes()).await.expect("sent");
        let mut answer = Vec::new();
        // An end or a reset: what counts is that it is over.
        let _ended = stream.read_to_end(&mut answer).await;
        let took = began.elapsed().as_secs();
        assert!((seconds..seconds + 5).contains(&took), "{sent:?} took {took} s");
        assert!(!answer.starts_with(b"HTTP/1.1 2"), "{}", String::from_utf8_lossy(&answer));
    }
    server.stop().await;
}
