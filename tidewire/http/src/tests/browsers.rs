//! Tests that other web pages cannot use a server that trusts local clients.

use tidewire_core::tasks::Threads;

use super::harness::{Answer, Parts, Served, raw};

const PAGES: [(&str, &str); 7] = [
    ("Origin", "http://evil.example"),
    ("Origin", "https://127.0.0.1"),
    ("Origin", "http://localhost:3000"),
    ("Origin", "null"),
    ("Sec-Fetch-Site", "cross-site"),
    ("Sec-Fetch-Site", "same-site"),
    ("sec-fetch-site", "CROSS-SITE"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_of_another_origin_can_neither_write_nor_read() {
    let server = Served::start().await;
    server.put("k", b"before");
    for page in PAGES {
        for request in [
            "PUT /v1/trees/orders/keys/k",
            "DELETE /v1/trees/orders/keys/k",
            "DELETE /v1/trees/orders/keys?from=a&to=z",
            "POST /v1/admin/trees/orders/snapshot",
            "GET /v1/trees/orders/keys/k",
            "GET /metrics",
        ] {
            server.send(request, &[page], b"").refused(403, "refused");
        }
        let batch = br#"{"ops":[{"op":"set","key":"k","value":"after"}]}"#;
        let form = [page, ("Content-Type", "text/plain")];
        server.send("POST /v1/trees/orders/batch", &form, batch).refused(403, "refused");
    }
    assert_eq!(server.parts.tree.get("k").expect("there").value, "before");
    assert_eq!(server.parts.tree.last_snapshot(), None);
    // What is typed into the address bar, and what a page of this very server sends.
    let own = format!("http://localhost:{}", server.address.port());
    assert_eq!(server.send("GET /v1/status", &[("Sec-Fetch-Site", "none")], b"").status, 200);
    let host = format!("localhost:{}", server.address.port());
    let put = format!(
        "PUT /v1/trees/orders/keys/k HTTP/1.1\r\nHost: {host}\r\nOrigin: {own}\r\nSec-Fetch-Site: same-origin\r\n\
         Connection: close\r\nContent-Length: 5\r\n\r\nafter"
    );
    assert_eq!(raw(&server, &put).status, 200);
    server.stop().await;
}

fn ask(server: &Served, host: &str, path: &str) -> Answer {
    raw(server, &format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_token_a_loopback_address_answers_to_its_names_alone() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.names = vec!["data.example".to_owned()];
    let server = parts.serve().await;
    for host in ["localhost", "localhost:9", "127.0.0.1:7401", "[::1]:7401", "Data.example:80"] {
        assert_eq!(ask(&server, host, "/v1/status").status, 200, "{host}");
    }
    for host in ["evil.example", "evil.example:7401", "x.data.example", "10.0.0.1", "127.0.0.1.evil.example"]
    {
        for path in ["/v1/status", "/", "/metrics", "/readyz"] {
            let said = ask(&server, host, path).refused(403, "refused");
            assert!(said.contains("listen.names"), "{said}");
        }
        assert_eq!(ask(&server, host, "/healthz").status, 200, "a probe learns that the process lives");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_has_passed_opens_the_server_to_nothing_else() {
    let server = Served::start().await;
    for _ in 0..2 {
        assert_eq!(ask(&server, "evil.example", "/healthz").status, 200);
        ask(&server, "evil.example", "/v1/status").refused(403, "refused");
        assert_eq!(ask(&server, "localhost", "/v1/status").status, 200);
        let status = |line: &str, more: &str| {
            raw(&server, &format!("{line} HTTP/1.1\r\nHost: localhost\r\n{more}Connection: close\r\n\r\n"))
        };
        status("GET /v1/status", "Origin: http://evil.example\r\n").refused(403, "refused");
        status("GET /v1/status", "Sec-Fetch-Site: cross-site\r\n").refused(403, "refused");
        status("GET http://evil.example/v1/status", "").refused(403, "refused");
        status("GET /v1/status", "Host: evil.example\r\n").refused(400, "invalid");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_token_any_name_will_do() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.token = Some("s3cret".to_owned());
    let server = parts.serve().await;
    ask(&server, "data.example", "/v1/status").refused(401, "unauthorized");
    assert_eq!(ask(&server, "data.example", "/metrics").status, 200);
    for page in PAGES {
        let headers = [page, ("Authorization", "Bearer s3cret")];
        server.send("PUT /v1/trees/orders/keys/k", &headers, b"v").refused(403, "refused");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_that_the_settings_name_may_do_what_its_token_allows() {
    const APP: &str = "https://app.example";
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.cors_origins = vec![APP.to_owned()];
    parts.config.token = Some("s3cret".to_owned());
    let server = parts.serve().await;
    let page = [("Origin", APP), ("Sec-Fetch-Site", "cross-site")];
    let wanted = "authorization, tidewire-ttl";
    let asks = [page[0], page[1], ("Access-Control-Request-Method", "PUT")];
    let preflight = [&asks[..], &[("Access-Control-Request-Headers", wanted)]].concat();
    for path in ["/v1/trees/orders/keys/k", "/v1/stream/s", "/v1/nope"] {
        let answer = server.send(&format!("OPTIONS {path}"), &preflight, b"");
        assert_eq!(answer.status, 204, "{path}: it comes without a token");
        assert_eq!(answer.header("Access-Control-Allow-Origin"), Some(APP));
        assert_eq!(answer.header("Access-Control-Allow-Headers"), Some(wanted));
        assert!(answer.header("Access-Control-Allow-Methods").is_some_and(|methods| methods.contains("PUT")));
    }
    let put = "PUT /v1/trees/orders/keys/k";
    let refused = server.send(put, &page, b"v");
    refused.refused(401, "unauthorized");
    assert_eq!(refused.header("Access-Control-Allow-Origin"), Some(APP), "the page may read why");
    let token = ("Authorization", "Bearer s3cret");
    let written = server.send(put, &[page[0], page[1], token], b"v");
    assert_eq!((written.status, written.header("Access-Control-Expose-Headers")), (200, Some("*")));
    for other in PAGES {
        let answer = server.send(put, &[other, token], b"v");
        answer.refused(403, "refused");
        assert_eq!(answer.header("Access-Control-Allow-Origin"), None);
        let asked = server.send("OPTIONS /v1/trees/orders/keys/k", &[other, asks[2]], b"");
        assert_eq!((asked.status, asked.header("Access-Control-Allow-Origin")), (403, None));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_star_admits_every_page_and_still_no_other_name() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.cors_origins = vec!["*".to_owned()];
    let server = parts.serve().await;
    for origin in ["http://localhost:3000", "null"] {
        let answer = server.send("GET /v1/status", &[("Origin", origin)], b"");
        assert_eq!((answer.status, answer.header("Access-Control-Allow-Origin")), (200, Some(origin)));
    }
    server.send("GET /v1/status", &[("Sec-Fetch-Site", "cross-site")], b"").refused(403, "refused");
    ask(&server, "evil.example", "/v1/status").refused(403, "refused");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_data_never_runs_as_a_page_of_this_server() {
    let server = Served::start().await;
    let (html, page) = ([("Content-Type", "text/html")], b"<script>document.title = 1</script>");
    assert_eq!(server.send("PUT /v1/trees/orders/keys/a.html", &html, page).status, 200);
    assert_eq!(server.send("PUT /v1/stream/a.html", &html, page).status, 201);
    for path in ["keys/a.html", "keys", "streams/a.html", "keys/missing.html"] {
        let answer = server.send(&format!("GET /v1/trees/orders/{path}"), &[("Accept", "text/html")], b"");
        let policy = answer.header("Content-Security-Policy").expect("a policy");
        assert!(policy.contains("sandbox") && !policy.contains("allow-"), "{path}: {policy}");
        assert_eq!(answer.header("X-Content-Type-Options"), Some("nosniff"), "{path}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn behind_a_proxy_the_own_page_is_told_from_others() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.names = vec!["data.example".to_owned()];
    let server = parts.serve().await;
    let (write, script) = ("PUT /v1/trees/orders/keys/k", "GET /ui/main.js");
    let (named, dashboard) = (("Origin", "http://data.example:8080"), ("X-Requested-With", "tidewire"));
    let site = |value| ("Sec-Fetch-Site", value);
    // `Host` is always "localhost" here, which matches none of the origins.
    for (request, headers, status) in [
        (write, &[("Origin", "http://localhost:8080"), site("same-origin")][..], 200),
        (write, &[("Origin", "https://proxy.example"), site("same-origin")], 200),
        (script, &[named], 200),
        (write, &[named, dashboard], 200),
        (write, &[named], 403),
        (write, &[named, site("none")], 403),
        (write, &[named, dashboard, site("same-site")], 403),
        (write, &[("Origin", "http://other.example:8080"), dashboard], 403),
        (write, &[("Origin", "null"), site("same-origin")], 403),
        (script, &[named, site("cross-site")], 403),
    ] {
        assert_eq!(server.send(request, headers, b"").status, status, "{request} {headers:?}");
    }
    for path in ["/v1/trees/orders/keys/k", "/v1/stream/s"] {
        let preflight = [named, ("Access-Control-Request-Method", "PUT")];
        let answer = server.send(&format!("OPTIONS {path}"), &preflight, b"");
        assert_eq!(answer.header("Access-Control-Allow-Origin"), None, "{path}");
    }
    server.stop().await;
}
