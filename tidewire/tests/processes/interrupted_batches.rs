//! The offline commands on a data directory whose latest batches across trees are durable only in `INTENTS`.
#![expect(clippy::disallowed_methods, reason = "changes the files of a real process")]

use std::path::PathBuf;

use serde_json::{Value, json};

use super::eventually;
use super::node_commands::{offline, text};
use super::server::Server;

const TREES: &str = "[[trees]]\nname = \"orders\"\n[[trees]]\nname = \"stock\"\n";
const VALUES: [&str; 3] = ["first-value", "second-value", "third-value"];

fn first_segment(server: &Server) -> PathBuf {
    let files = std::fs::read_dir(server.data_dir().join("trees/stock/wal")).expect("listed");
    let paths = files.map(|file| file.expect("listed").path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "seg")).min().expect("a segment")
}

/// Returns a stopped server whose log of `stock` has a gap before an intact batch, as after a power failure.
fn after_a_power_failure() -> Server {
    let mut server = Server::new("eu");
    server.configure(&[], TREES);
    server.start();
    for value in VALUES {
        let part = json!({"ops": [{"op": "set", "key": value, "value": value}]});
        let batch = json!({"trees": {"orders": part, "stock": part}});
        assert_eq!(server.api().post("/v1/batch", &[], &batch.to_string()).0, 200);
    }
    server.kill();
    let path = first_segment(&server);
    let (mut bytes, lost) = (std::fs::read(&path).expect("read"), VALUES[1].as_bytes());
    let at = bytes.windows(lost.len()).position(|window| window == lost).expect("the value is in the log");
    bytes[at..at + lost.len()].fill(0);
    std::fs::write(&path, bytes).expect("written");
    server
}

#[test]
fn wal_verify_completes_the_logs_and_names_the_trees_of_the_last_batches() {
    let server = after_a_power_failure();
    let (intents, aside) = (server.data_dir().join("INTENTS"), server.dir().join("aside"));
    let verify = || offline(&["wal", "verify", &text(&server.data_dir().join("trees/stock"))]);
    std::fs::rename(&intents, &aside).expect("moved");
    let (code, output) = verify();
    assert!(code == Some(1) && output.contains("DAMAGED"), "{output}");
    std::fs::rename(&aside, &intents).expect("moved back");
    let (code, output) = verify();
    assert!(code == Some(0) && output.contains("orders, stock may be incomplete"), "{output}");
}

#[test]
fn wal_verify_reports_a_missing_tree_of_the_last_batches() {
    let server = after_a_power_failure();
    std::fs::rename(server.data_dir().join("trees/orders"), server.dir().join("aside")).expect("moved");
    let (code, output) = offline(&["wal", "verify", &text(&server.data_dir())]);
    assert!(
        code == Some(1) && output.contains("stock: ok") && output.contains("orders: MISSING"),
        "{output}"
    );
    let (code, output) = offline(&["wal", "verify", "--json", &text(&server.data_dir().join("trees/stock"))]);
    let report: Value = serde_json::from_str(&output).expect("JSON");
    assert_eq!((code, &report["missing_batch_trees"]), (Some(1), &json!(["orders"])));
}

#[test]
fn site_init_uploads_completed_logs() {
    let (first, mut second) = (after_a_power_failure(), Server::new("eu"));
    let store = first.dir().join("store");
    for (server, node) in [(&first, "a"), (&second, "b")] {
        let site = format!(
            "[stores.shared]\ntype = \"dir\"\npath = {store:?}\n\
             [site]\nstore = \"shared\"\nnode = \"{node}\"\nurl = \"http://127.0.0.1:{}\"",
            server.http_port()
        );
        server.configure(&[], &format!("{TREES}{site}"));
    }
    let (code, output) = offline(&["site", "init", "-c", &text(&first.config())]);
    assert_eq!(code, Some(0), "{output}");
    second.start();
    for value in VALUES {
        assert_eq!(eventually("b owns the site", 30, || second.api().on("stock").value(value)), value);
    }
}
