//! Counters, lists and memory follow what exists, and not what was removed or merely asked for.

use super::server::Server;
use super::{TREE, eventually, sized};

/// The series of all gauges, with their values.
fn gauges(server: &Server) -> Vec<String> {
    let (_, text) = server.api().admin("GET", "/metrics");
    let families = text
        .split("# TYPE ")
        .filter(|family| family.lines().next().is_some_and(|head| head.ends_with(" gauge")));
    let series = families.flat_map(|family| family.lines().skip(1)).filter(|line| !line.starts_with('#'));
    series.map(str::to_owned).collect()
}

fn succeeds(server: &Server, command: &[&str]) -> String {
    let (code, output) = server.tidewire(command);
    assert_eq!(code, Some(0), "{command:?}: {output}");
    output
}

#[test]
fn dead_letters_are_counted_after_their_origin_is_removed() {
    const SMALL: &str = "max_record_bytes = \"4KiB\"\n";
    let (mut origin, mut site) = (Server::new("a"), Server::new("b"));
    origin.configure(&[("b", site.replication_port())], "");
    site.configure(&[("a", origin.replication_port())], SMALL);
    origin.start();
    site.start();
    assert!(origin.api().wrote_batch(&["k1", "k2", "k3"].map(|key| (key.to_owned(), "x".repeat(5_000)))));
    assert!(origin.api().wrote("later", "1"));
    eventually("the later write arrives", 60, || site.api().value("later"));
    site.kill();
    site.configure(&[], SMALL);
    site.start();

    let counts = || {
        let status = site.api().json("/v1/status").expect("a status");
        (status["trees"][0]["dead_letters"]["a"].as_u64(), site.api().counter("tidewire_dead_letters"))
    };
    assert_eq!(counts(), (Some(3), Some(3.0)));
    let list = succeeds(&site, &["dead-letters", "list", TREE]);
    let (code, output) = site.tidewire(&["dead-letters", "replay", TREE, "--all"]);
    assert!(code == Some(1) && output.contains("0 of 3 dead letters were replayed"), "{output}");
    for dot in list.lines().skip(1).filter_map(|row| row.split(' ').next()) {
        succeeds(&site, &["dead-letters", "drop", TREE, dot]);
    }
    assert_eq!(counts(), (None, Some(0.0)));
}

#[test]
fn removed_sinks_and_deleted_trees_leave_no_gauges() {
    let (mut site, mut peer) = (Server::new("a"), Server::new("b"));
    let file = site.dir().join("out.jsonl");
    let sink = format!("[[sinks]]\nname = \"out\"\ntree = \"{TREE}\"\ntype = \"jsonl\"\npath = {file:?}\n");
    site.configure(&[("b", peer.replication_port())], &sink);
    peer.configure(&[("a", site.replication_port())], "[[trees]]\nname = \"gone\"\n");
    site.start();
    succeeds(&site, &["trees", "create", "gone"]);
    peer.start();
    assert!(peer.api().on("gone").wrote("k", "v"));
    eventually("the write arrives", 60, || site.api().on("gone").value("k"));
    for (label, path) in [("out\"", "sinks/out"), ("\"gone\"", "trees/gone?force=true")] {
        let labeled =
            || gauges(&site).into_iter().filter(|series| series.contains(label)).collect::<Vec<_>>();
        assert!(!labeled().is_empty(), "{label}");
        let (status, body) = site.api().admin("DELETE", &format!("/v1/admin/{path}"));
        assert_eq!(status, 200, "{body}");
        assert_eq!(labeled(), Vec::<String>::new());
    }
}

#[test]
fn asking_for_things_that_do_not_exist_keeps_nothing() {
    let mut server = Server::new("a");
    server.start();
    let api = server.api();
    let page = api.json(&format!("/v1/trees/{TREE}/keys")).expect("a page");
    let acknowledge =
        format!("/v1/trees/{TREE}/readers/NAME?cursor={}", page["cursor"].as_str().expect("a cursor"));
    let requests = [
        ("GET", "/LONG"),
        ("GET", "/ui/LONG"),
        ("GET", "/v1/trees/LONG/keys/k"),
        ("GET", "/v1/trees/NAME/changes?as=NAME"),
        ("GET", "/v1/trees/t/keys/LONG"),
        ("POST", &acknowledge),
        ("POST", "/v1/admin/trees/NAME/gc"),
        ("DELETE", "/v1/admin/trees/NAME"),
        ("DELETE", "/v1/admin/readers/NAME?tree=t"),
        ("POST", "/v1/admin/sinks/NAME/pause?tree=t"),
        ("POST", "/v1/admin/peers/NAME/pause"),
        ("GET", "/v1/admin/trees/t/dead-letters/LONG/0/0"),
    ];
    let ask = |numbers: std::ops::Range<usize>| {
        for (number, (method, path)) in numbers.flat_map(|number| requests.map(|request| (number, request))) {
            let path = path
                .replace("NAME", &format!("missing{number:056}"))
                .replace("LONG", &format!("missing{number:04000}"));
            assert_eq!(api.admin(method, &path).0, 404, "{method} {path}");
        }
    };
    // The first requests fill the allocator's pools.
    ask(0..100);
    let (before, rounds) = (server.resident_kib(), sized(4_000, 20_000));
    ask(100..100 + rounds);
    let growth = server.resident_kib().saturating_sub(before);
    assert!(growth < 8 * 1024, "{growth} KiB after {rounds} rounds, each with 20 KB of names");
    for path in ["/metrics", "/v1/status", "/v1/admin/trees", "/v1/admin/readers", "/v1/admin/peers"] {
        assert!(!api.admin("GET", path).1.contains("missing0"), "{path}");
    }
}
