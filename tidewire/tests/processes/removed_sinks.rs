//! A sink that leaves the configuration file stops, and is listed until it returns or is removed.
#![expect(clippy::disallowed_methods, reason = "writes the file that a command reads")]

use serde_json::Value;

use super::server::{Server, free_port};
use super::sink_fields::{file, file_sink};
use super::{TREE, eventually};

fn sinks(server: &Server) -> Vec<Value> {
    serde_json::from_str(&server.tidewire(&["sinks", "list", "--json"]).1).expect("a list")
}

/// Returns the names of the sinks in the state `removed`.
fn removed(server: &Server) -> Vec<Value> {
    sinks(server).iter().filter(|sink| sink["state"] == "removed").map(|sink| sink["name"].clone()).collect()
}

fn reload(server: &Server, sections: &str) {
    server.configure(&[], sections);
    server.reload();
}

fn deliver(server: &Server, key: &str, to: &str) {
    assert!(server.api().wrote(key, "v"));
    eventually(key, 60, || file(server, to).contains(key).then_some(()));
}

#[test]
fn a_removed_sink_stops_at_the_reload_and_resumes_when_it_returns() {
    let mut server = Server::new("a");
    let (out, witness) = (file_sink(&server, "out", ""), file_sink(&server, "witness", ""));
    server.configure(&[], &(out.clone() + &witness));
    server.start();
    deliver(&server, "first", "out");

    reload(&server, &witness);
    assert_eq!(removed(&server), ["out"]);
    deliver(&server, "second", "witness");
    server.kill();
    server.start();
    assert_eq!(removed(&server), ["out"]);
    assert!(!file(&server, "out").contains("second"));

    reload(&server, &(out + &witness));
    deliver(&server, "third", "out");
    assert_eq!((file(&server, "out").lines().count(), removed(&server).len()), (3, 0));

    reload(&server, "");
    for name in ["out", "witness"] {
        assert_eq!(server.tidewire(&["sinks", "remove", name]).0, Some(0));
    }
    server.kill();
    server.start();
    assert_eq!(sinks(&server), [""; 0]);
}

#[test]
fn a_renamed_sink_gets_the_file_of_the_former_one() {
    let mut server = Server::new("a");
    let old = file_sink(&server, "old", "");
    server.configure(&[], &old);
    server.start();
    deliver(&server, "first", "old");
    reload(&server, &old.replace("name = 'old'", "name = 'new'"));
    deliver(&server, "second", "old");
    assert_eq!(removed(&server), ["old"]);
}

#[test]
fn a_command_takes_over_a_removed_sink_and_later_reloads_leave_it_alone() {
    let mut server = Server::new("a");
    let port = free_port();
    let hook = format!(
        "[[sinks]]\nname = 'out'\ntree = '{TREE}'\ntype = 'http'\nurl = 'http://127.0.0.1:{port}/'\n"
    );
    server.configure(&[], &hook);
    server.start();
    reload(&server, "");
    let path = server.dir().join("sink.toml");
    std::fs::write(&path, hook).expect("written");
    let (code, output) = server.tidewire(&["sinks", "add", &path.to_string_lossy()]);
    assert_eq!(code, Some(0), "{output}");
    reload(&server, "");
    assert_eq!((sinks(&server).len(), removed(&server).len()), (1, 0));
}

#[test]
fn a_standby_takes_over_from_an_owner_whose_sink_was_removed() {
    let [a, b] = Server::mesh(["a", "b"]);
    let configure = |server: &Server, peer: &Server, sections: &str| {
        server.configure(&[(peer.id(), peer.replication_port())], sections);
        server.reload();
    };
    configure(&a, &b, &file_sink(&a, "out", "owner = 'a'"));
    configure(&b, &a, &file_sink(&b, "out", "owner = 'a'"));
    deliver(&a, "first", "out");
    configure(&a, &b, "");
    assert!(a.api().wrote("second", "v"));
    eventually("the standby misses the owner's sink", 60, || sinks(&b)[0]["reason"].as_str().map(drop));
    assert_eq!(b.tidewire(&["sinks", "takeover", "out"]).0, Some(0));
    eventually("the new owner delivers", 60, || file(&b, "out").contains("second").then_some(()));
    assert!(removed(&a) == ["out"] && !file(&a, "out").contains("second"));
}
