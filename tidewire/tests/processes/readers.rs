//! A named reader of a real server: goes on where it stopped, holds the log, and is let go of after its time to live.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually, pause};

/// Reads so many changes as `billing`, and says of which keys.
fn watch(server: &Server, args: &[&str], lines: usize) -> Vec<String> {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["watch", TREE, "--as", "billing", "--url", &url]).args(args).stdout(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let mut output = BufReader::new(child.stdout.take().expect("piped"));
    let mut keys = Vec::new();
    for _ in 0..lines {
        let mut line = String::new();
        output.read_line(&mut line).expect("a line");
        let change: Value = serde_json::from_str(&line).expect("JSON");
        keys.push(change["key"].as_str().expect("a key").to_owned());
    }
    // By then the server knows what is printed.
    pause(1_500);
    child.kill().expect("a child of ours");
    child.wait().expect("a child of ours");
    keys
}

#[test]
fn a_named_reader_goes_on_where_it_stopped_until_its_ttl_ends() {
    let mut server = Server::new("a");
    server.start();
    for key in ["k1", "k2"] {
        assert!(server.api().wrote(key, "v"));
    }
    assert_eq!(watch(&server, &["--ttl", "4s"], 2), ["k1", "k2"], "a new reader begins with everything");
    assert!(server.api().wrote("k3", "v"));
    server.kill();
    server.start();
    assert_eq!(watch(&server, &[], 1), ["k3"]);
    assert!(server.api().wrote("k4", "v"));
    let (code, said) = server.tidewire(&["readers", "list"]);
    assert!(code == Some(0) && said.contains("billing") && said.contains("silent"), "{said}");
    let (code, said) = server.tidewire(&["gc", TREE, "--dry-run"]);
    assert!(code == Some(0) && said.contains("reader billing"), "{said}");
    eventually("the reader is let go of", 30, || {
        let (_, said) = server.tidewire(&["readers", "list"]);
        said.contains("fell off").then_some(())
    });
    let (code, said) = server.tidewire(&["watch", TREE, "--as", "billing"]);
    assert!(code == Some(1) && said.contains("time to live of 4s") && said.contains("start over"), "{said}");
    eventually("the reader is counted", 30, || {
        server.api().counter("tidewire_readers_fell_off_total").filter(|count| *count > 0.0)
    });
    assert_eq!(watch(&server, &["--from", "beginning"], 4), ["k1", "k2", "k3", "k4"]);
    let (code, said) = server.tidewire(&["readers", "remove", "billing"]);
    assert!(code == Some(0) && said.contains("removed billing"), "{said}");
    for (args, expected) in [
        (&["readers", "remove", "billing"][..], "no reader billing"),
        (&["watch", TREE, "--as", "Billing"], "must match"),
        (&["watch", TREE, "--as", "x", "--ttl", "soon"], "not a duration"),
    ] {
        let (code, said) = server.tidewire(args);
        assert!(code != Some(0) && said.contains(expected), "{said}");
    }
}
