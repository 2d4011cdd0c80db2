//! The commands for sites that are kept in a store, on real servers with stores in directories.

use std::path::Path;
use std::process::Command;

use super::server::Server;
use super::{TREE, eventually};

/// Runs a command that needs no server, and returns its exit code and output.
pub(super) fn offline(args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_tidewire")).args(args).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[track_caller]
fn succeeded((code, output): (Option<i32>, String)) -> String {
    assert_eq!(code, Some(0), "{output}");
    output
}

pub(super) fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Makes a server the node `name` of a site whose stores and backups are in `shared`.
fn configure(server: &Server, name: &str, shared: &Path) {
    let [old, new, backups] = ["old", "new", "backups"].map(|folder| shared.join(folder));
    let sections = format!(
        "[stores.old]\ntype = \"dir\"\npath = {old:?}\n[stores.new]\ntype = \"dir\"\npath = {new:?}\n\
         [backup]\ndir = {backups:?}\n\
         [site]\nstore = \"old\"\nnode = \"{name}\"\nlease = \"3s\"\nurl = \"http://127.0.0.1:{}\"",
        server.http_port()
    );
    server.configure(&[], &sections);
}

fn stop(server: &mut Server) {
    server.terminate();
    assert!(server.ended(30).success(), "{}", server.log());
}

#[test]
fn a_site_is_created_handed_over_moved_and_exported() {
    let shared = tempfile::tempdir().expect("a directory");
    let (mut a, mut b, mut single) = (Server::new("eu"), Server::new("eu"), Server::new("eu"));
    a.start();
    assert!(a.api().wrote("first", "1"));
    stop(&mut a);
    configure(&a, "a", shared.path());
    configure(&b, "b", shared.path());
    let config = text(&a.config());
    assert!(succeeded(offline(&["site", "init", "-c", &config])).contains("1 tree"));
    assert_eq!(offline(&["site", "init", "-c", &config]).0, Some(1), "a site is created only once");
    a.start();
    eventually("a owns the site", 30, || a.api().value("first"));
    b.start();
    eventually("b stands by", 30, || a.tidewire(&["nodes", "list"]).1.contains("standby").then_some(()));
    assert!(succeeded(a.tidewire(&["status"])).contains("node a  owner"));
    assert_eq!(a.tidewire(&["nodes", "handover", "--to", "c"]).0, Some(1));
    assert_eq!(succeeded(a.tidewire(&["nodes", "handover"])), "node b has taken over from a\n");
    assert!(b.api().wrote("second", "2"));

    assert!(
        succeeded(b.tidewire(&["stores", "move", "--to", "new"])).contains("moved the site to store new")
    );
    assert!(succeeded(b.tidewire(&["stores", "reclaim", "old"])).contains("from store old"));
    assert!(b.api().wrote("third", "3"));
    stop(&mut a);
    stop(&mut b);
    assert_eq!(succeeded(offline(&["nodes", "list", "-c", &config])), "no node is running\n");
    succeeded(offline(&["wal", "verify", &text(&b.data_dir())]));
    let (code, output) = offline(&["wal", "repair", "--cut", &text(&b.data_dir())]);
    assert!(code == Some(2) && output.contains("belongs to a node"), "{output}");

    succeeded(offline(&["site", "export", "-c", &config, "--data-dir", &text(&single.data_dir())]));
    single.start();
    assert_eq!(["first", "second", "third"].map(|key| single.api().value(key).is_some()), [true; 3]);
}

#[test]
fn the_backup_of_a_node_becomes_a_new_site() {
    let (shared, elsewhere) =
        (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let (mut node, mut restored) = (Server::new("eu"), Server::new("eu"));
    configure(&node, "a", shared.path());
    succeeded(offline(&["site", "init", "-c", &text(&node.config())]));
    node.start();
    eventually("the node owns the site", 30, || node.api().wrote("k", "v").then_some(()));
    succeeded(node.tidewire(&["increment", TREE, "counter"]));
    succeeded(node.tidewire(&["backup", "daily"]));
    node.kill();

    let backup = text(&shared.path().join("backups/daily"));
    succeeded(offline(&["restore", &backup, "--data-dir", &text(&restored.data_dir())]));
    restored.start();
    assert_eq!(restored.api().value("counter").as_deref(), Some("1"), "it is an ordinary directory");
    stop(&mut restored);
    configure(&restored, "a", elsewhere.path());
    succeeded(offline(&["site", "init", "-c", &text(&restored.config())]));
    restored.start();
    eventually("the new site accepts writes", 30, || restored.api().wrote("later", "v").then_some(()));
    assert_eq!(restored.api().value("k").as_deref(), Some("v"));
}
