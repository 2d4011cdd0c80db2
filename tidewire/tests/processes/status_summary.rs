//! What `status` shows first, and what it summarizes.

use super::eventually;
use super::server::Server;

#[test]
fn the_status_of_many_trees_starts_with_the_problems_and_is_short() {
    let (mut server, stopped) = (Server::new("a"), Server::new("b"));
    let trees: String = (10..34).map(|number| format!("[[trees]]\nname = 'tree{number}'\n")).collect();
    server.configure(&[("b", stopped.replication_port())], &trees);
    server.start();
    assert!(server.api().on("tree33").wrote("k", "v"));
    assert_eq!(server.tidewire(&["peers", "pause", "b"]).0, Some(0));
    let short = eventually("the paused links are joined and reported", 60, || {
        let text = server.tidewire(&["status"]).1;
        let is_joined = text.lines().any(|line| line.starts_with("b ") && line.contains("25 trees"));
        (is_joined && text.contains("health degraded") && text.contains("\ntree33 ")).then_some(text)
    });
    assert!(short.lines().nth(1).is_some_and(|line| line.starts_with("! ")), "{short}");
    assert!(short.contains("\n25 trees  entries 1 ") && short.lines().count() < 50, "{short}");
    let full = server.tidewire(&["status", "--full"]).1;
    assert!((10..34).all(|number| full.contains(&format!("\ntree{number} "))), "{full}");
    let json: serde_json::Value =
        serde_json::from_str(&server.tidewire(&["status", "--json"]).1).expect("JSON");
    assert_eq!(json["trees"].as_array().map(Vec::len), Some(25));
}

#[test]
fn broken_links_come_first_and_working_ones_share_a_line() {
    let [a, _b, mut c] = Server::mesh(["a", "b", "c"]);
    let shown = |line: &str| {
        eventually(line, 60, || Some(a.tidewire(&["status"]).1).filter(|text| text.contains(line)))
    };
    assert!(!shown("4 links caught up with b, c").contains("DIRECTION"));
    c.kill();
    let text = shown("2 links caught up with b ");
    assert!(text.contains("\nc ") && !text.contains("\nb "), "{text}");
    let full = a.tidewire(&["status", "--full"]).1;
    assert!(full.find("\nc ") < full.find("\nb "), "{full}");
}

#[test]
fn the_status_shows_memory_and_the_latency_of_requests_that_do_not_wait() {
    let mut server = Server::new("a");
    server.configure(&[], "max_memory_bytes = '2GiB'");
    server.start();
    assert!(server.api().wrote("k", "v"));
    for path in ["/healthz", "/v1/status", "/v1/stream/s?offset=-1&live=long-poll", "/v1/stream/s"] {
        server.api().admin("GET", path);
    }
    // Without a place for backups, these requests are mistakes.
    for _ in 0..3 {
        assert_ne!(server.tidewire(&["backup"]).0, Some(0));
    }
    let text = server.tidewire(&["status"]).1;
    assert!(text.contains(" of 2.0 GiB (") && text.contains("(2 http requests"), "{text}");
    assert!(text.contains("health ok") && !text.contains("backup"), "{text}");
}
