//! `dump` and `load` carry streams and consumers from one site to another.
#![expect(clippy::disallowed_methods, reason = "edits real files beside real processes")]

use std::io::Write;
use std::process::{Command, Stdio};

use super::server::Server;
use super::{TREE, eventually};

fn started(id: &'static str) -> Server {
    let mut server = Server::new(id);
    server.start();
    server
}

pub(super) fn run(server: &Server, args: &[&str]) -> String {
    let (code, said) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {said}");
    said
}

/// Returns the items that the consumer `billing` has not processed yet.
fn drained(server: &Server) -> String {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["consume", "mail", "--as", "billing", "--drain", "--url", &url, "--", "cat"]);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text").replace('\n', "")
}

#[test]
fn another_site_gets_the_streams_and_consumers_and_keeps_them() {
    let (old, mut new) = (started("old"), started("new"));
    assert!(old.api().wrote("k", "v"));
    run(&old, &["streams", "append", "mail", "one"]);
    assert_eq!(drained(&old), "one");
    run(&old, &["streams", "append", "mail", "two"]);
    run(&old, &["streams", "fork", "mail", "trial"]);
    run(&old, &["streams", "close", "trial"]);
    let file = old.dir().join("dump.zst");
    let file = file.to_str().expect("text");
    run(&old, &["dump", TREE, file]);
    for _ in 0..2 {
        run(&new, &["load", TREE, file]);
    }
    new.kill();
    new.start();
    for path in ["mail", "trial"] {
        assert_eq!(run(&new, &["streams", "read", path]), run(&old, &["streams", "read", path]));
    }
    assert_eq!(new.api().value("k").as_deref(), Some("v"));
    assert_eq!(new.tidewire(&["streams", "append", "trial", "x"]).0, Some(1), "it is closed");
    run(&new, &["streams", "append", "mail", "three"]);
    assert_eq!(drained(&new), "twothree");
}

#[test]
fn a_stream_in_the_way_and_a_cut_dump_are_reported() {
    let (old, new) = (started("old"), started("new"));
    assert!(old.api().wrote("k", "v"));
    run(&old, &["streams", "append", "mail", "dumped"]);
    run(&new, &["streams", "append", "mail", "own"]);
    assert_eq!(run(&old, &["dump", TREE, "-", "--keys-only"]).lines().count(), 1);
    let (dump, path) = (run(&old, &["dump", TREE, "-"]), old.dir().join("dump"));
    let file = path.to_str().expect("text");
    std::fs::write(file, &dump).expect("written");
    let (code, said) = new.tidewire(&["load", TREE, file]);
    assert!(
        code == Some(1) && said.contains("line 2 was rejected") && said.contains("--from-line 2"),
        "{said}"
    );
    run(&new, &["load", TREE, file, "--keys-only"]);
    assert_eq!(run(&new, &["streams", "read", "mail"]).trim(), "own");

    run(&new, &["streams", "delete", "mail"]);
    std::fs::write(file, dump.split_inclusive('\n').take(2).collect::<String>()).expect("written");
    let (code, said) = new.tidewire(&["load", TREE, file, "--allow-loss"]);
    assert!(code == Some(2) && said.contains("ends before the last line of the stream"), "{said}");
    std::fs::write(file, &dump).expect("written");
    run(&new, &["load", TREE, file, "--from-line", "3"]);
    assert_eq!(run(&new, &["streams", "read", "mail"]).trim(), "dumped");
}

#[test]
fn a_line_from_an_open_pipe_is_written_while_the_next_is_incomplete() {
    let server = started("a");
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["load", TREE, "-", "--url", &url]).stdin(Stdio::piped()).stdout(Stdio::null());
    let mut child = command.spawn().expect("it runs");
    let mut input = child.stdin.take().expect("piped");
    for (bytes, key) in
        [("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",", "a"), ("\"value\":\"2\"}\n", "b")]
    {
        input.write_all(bytes.as_bytes()).expect("written");
        eventually("the line is written", 60, || server.api().value(key));
    }
    drop(input);
    assert!(child.wait().expect("a child of ours").success());
}

#[test]
fn loaded_streams_reach_a_peer_and_take_its_appends() {
    let (old, [home, peer]) = (started("old"), Server::mesh(["a", "b"]));
    run(&old, &["streams", "append", "mail", "one"]);
    assert_eq!(drained(&old), "one");
    run(&old, &["streams", "append", "mail", "two"]);
    let file = old.dir().join("dump");
    let file = file.to_str().expect("text");
    run(&old, &["dump", TREE, file]);
    // A new site creates no stream until it has caught up with its peers.
    eventually("the dump is loaded", 60, || {
        (home.tidewire(&["load", TREE, file]).0 == Some(0)).then_some(())
    });
    eventually("the peer has the items", 60, || {
        (peer.tidewire(&["streams", "read", "mail"]) == (Some(0), "one\ntwo\n".to_owned())).then_some(())
    });
    run(&peer, &["streams", "append", "mail", "three"]);
    assert_eq!(drained(&home), "twothree");
}
