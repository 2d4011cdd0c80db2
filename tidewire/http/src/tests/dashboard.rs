//! Tests the dashboard's files and the endpoints that it calls.

use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_core::tasks::Threads;

use super::harness::{Parts, Served};
use crate::ui::FILES;

const BROWSER: (&str, &str) = ("Accept", "text/html,application/xhtml+xml,*/*;q=0.8");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_gets_the_page_and_others_the_list_of_calls() {
    let server = Served::start().await;
    let page = server.send("GET /", &[BROWSER], b"");
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    assert!(page.text().starts_with("<!doctype html>"));
    for headers in [&[][..], &[("Accept", "*/*")], &[("Accept", "application/json")]] {
        let list = server.send("GET /", headers, b"");
        assert!(list.text().starts_with("tidewire ") && list.text().contains("/v1/status"), "{headers:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_file_of_the_page_is_small_and_keeps_to_a_strict_policy() {
    let server = Served::start().await;
    let mut bytes = 0;
    for file in FILES {
        let path = if file.name == "index.html" { "/".to_owned() } else { format!("/ui/{}", file.name) };
        let answer = server.send(&format!("GET {path}"), &[BROWSER], b"");
        assert_eq!(answer.status, 200, "{path}");
        let policy = answer.header("content-security-policy").expect("a policy");
        assert!(
            policy.starts_with("default-src 'none';") && policy.contains("frame-ancestors 'none'"),
            "{path}"
        );
        assert!(!policy.contains("unsafe") && !policy.contains('*') && !policy.contains("http"), "{path}");
        assert_eq!(answer.header("x-content-type-options"), Some("nosniff"), "{path}");
        assert!(!answer.text().contains("innerHTML"), "{path}: texts of users stay text");
        bytes += answer.body.len();
    }
    assert!(bytes < 300_000, "{bytes} bytes");
    server.get("/ui/index.html").refused(404, "not_found");
    server.get("/ui/../Cargo.toml").refused(404, "not_found");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_of_another_site_opens_the_page_and_nothing_else() {
    let server = Served::start().await;
    let link =
        [("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Mode", "navigate"), ("Sec-Fetch-Dest", "document")];
    let opens = |request: &str, more: &[(&str, &str)]| server.send(request, &[&link, more].concat(), b"");
    assert_eq!(opens("GET /", &[BROWSER]).status, 200);
    opens("GET /", &[]).refused(403, "refused");
    opens("GET /v1/status", &[BROWSER]).refused(403, "refused");
    opens("GET /ui/main.js", &[BROWSER]).refused(403, "refused");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_share_a_status_and_the_history_and_need_the_token() {
    let mut parts = Parts::new(Threads::Spawn).await;
    parts.config.tokens = vec![AccessToken {
        name: "some".to_owned(),
        secrets: vec!["a-secret-of-16-bytes".to_owned()],
        role: Role::Read,
        trees: vec!["orders".to_owned()],
    }];
    parts.site.report_reload(&["of another tree".to_owned()]);
    let server = parts.serve().await;
    assert_eq!(server.send("GET /", &[BROWSER], b"").status, 200, "the page holds nothing");
    assert_eq!(server.get("/ui/main.js").status, 200);
    let token = [("Authorization", "Bearer a-secret-of-16-bytes")];
    for call in ["/v1/status?recent=true", "/v1/status/history"] {
        server.get(call).refused(401, "unauthorized");
        assert_eq!(server.send(&format!("GET {call}"), &token, b"").status, 200, "{call}");
    }
    let status = server.send("GET /v1/status?recent=true", &token, b"").json();
    assert_eq!(status["health"]["reasons"], serde_json::json!([]));
    assert_eq!(status["problems"], serde_json::json!([]));
    assert_eq!(status["role"], "read");
    server.stop().await;
}
