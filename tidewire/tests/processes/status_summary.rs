//! `status` on a site with many trees.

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
