//! Retiring and readmitting a killed server on the command line.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::server::Server;
use super::source_commands::kafka;
use super::{TREE, eventually};

fn done(server: &Server, args: &[&str]) -> String {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
    output
}

#[test]
fn one_command_retires_a_killed_site_and_another_readmits_it() {
    let [a, mut b, mut c] = Server::mesh(["a", "b", "c"]);
    let append =
        |server: &Server, item| server.tidewire(&["streams", "append", "mail", item, "--tree", TREE]);
    eventually("the stream is created", 30, || (append(&c, "1").0 == Some(0)).then_some(()));
    assert!(c.api().wrote("last", "v"));
    eventually("the write arrives", 30, || a.api().value("last"));
    let (code, output) = a.tidewire(&["peers", "retire", "c"]);
    assert!(code == Some(1) && output.contains("working link"), "{output}");

    c.kill();
    let plan = eventually("the links are down", 30, || {
        Some(a.tidewire(&["peers", "retire", "c", "--heir", "b", "--dry-run"]))
            .filter(|(code, _)| *code == Some(0))
    });
    assert!(plan.1.contains("would retire c") && plan.1.contains("1 stream: mail"), "{}", plan.1);
    let report = done(&a, &["peers", "retire", "c", "--heir", "b"]);
    for part in ["retired c; its heir is b", "survived, the last at 2", "1 stream: mail"] {
        assert!(report.contains(part), "{part}: {report}");
    }
    assert_eq!(append(&b, "2").0, Some(0));

    // The files still list c.
    a.reload();
    b.kill();
    b.start();
    for server in [&a, &b] {
        eventually("health is ok", 30, || done(server, &["status"]).contains("health ok").then_some(()));
        assert!(done(server, &["peers", "list"]).contains("retired"));
        let (status, metrics) = server.api().admin("GET", "/metrics");
        assert!(status == 200 && !metrics.contains("\"c\""), "{metrics}");
    }

    c.start();
    eventually("c knows", 30, || done(&c, &["status"]).contains("a has retired this site").then_some(()));
    assert!(!c.api().wrote("refused", "v"));
    let resumed = done(&b, &["peers", "resume", "c"]);
    assert!(resumed.contains("readmitted") && resumed.contains("commits of sagas"), "{resumed}");
    eventually("c accepts writes", 30, || c.api().wrote("back", "v").then_some(()));
    eventually("a accepts them", 30, || a.api().value("back"));
}

#[test]
fn the_dry_run_and_the_report_name_the_sources_that_move() {
    // Ownership needs no working broker, so this one never answers.
    let broker = TcpListener::bind("127.0.0.1:0").expect("bound");
    let source = kafka("sources", "from-shop", broker.local_addr().expect("bound").port(), "owner = 'a'");
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    a.configure(&[("b", b.replication_port())], &source);
    b.configure(&[("a", a.replication_port())], &source);
    a.start();
    b.start();
    let json = |args: &[&str]| serde_json::from_str::<Value>(&done(&b, args)).expect("JSON");
    eventually("a accepts writes", 30, || a.api().wrote("last", "v").then_some(()));
    eventually("the write arrives", 30, || b.api().value("last"));

    a.kill();
    let (_, plan) = eventually("the links are down", 30, || {
        Some(b.tidewire(&["peers", "retire", "a", "--dry-run"])).filter(|(code, _)| *code == Some(0))
    });
    for output in [plan, done(&b, &["peers", "retire", "a"])] {
        assert!(output.contains("  1 source: from-shop\n"), "{output}");
    }
    assert_eq!(json(&["sources", "list", "--json"])[0]["owner"], "b");
    let report = json(&["peers", "retire", "a", "--json"]);
    assert_eq!(report["sites"][0]["trees"][0]["sources"], json!({"count": 1, "names": ["from-shop"]}));
}
