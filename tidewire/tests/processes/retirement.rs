//! Retiring and readmitting a killed server on the command line.

use super::server::Server;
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
    assert!(resumed.contains("readmitted") && resumed.contains("effects of consumers"), "{resumed}");
    eventually("c accepts writes", 30, || c.api().wrote("back", "v").then_some(()));
    eventually("a accepts them", 30, || a.api().value("back"));
}
