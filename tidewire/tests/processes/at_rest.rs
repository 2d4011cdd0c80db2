//! `tidewire wal` on the files of a server.
#![expect(clippy::disallowed_methods, reason = "damages a real file beside a real process")]

use std::path::Path;
use std::process::{Command, Output};

use super::TREE;
use super::server::Server;

fn wal(what: &[&str], dir: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("wal").args(what).arg(dir).output().expect("the binary starts")
}

fn said(output: &Output) -> String {
    let both = [&output.stdout[..], &output.stderr[..]].concat();
    String::from_utf8_lossy(&both).into_owned()
}

#[test]
fn a_damaged_log_is_shown_checked_and_cut_when_told_to() {
    let mut server = Server::new("a");
    server.start();
    for number in 0..50 {
        assert!(server.api().wrote(&format!("key-{number:02}"), "value"));
    }
    let dir = server.data_dir();
    let running = wal(&["verify"], &dir);
    assert_eq!(running.status.code(), Some(2), "{}", said(&running));
    assert!(said(&running).contains("held by a running server"), "{}", said(&running));
    server.kill();

    let whole = wal(&["verify"], &dir);
    assert_eq!(whole.status.code(), Some(0), "{}", said(&whole));
    assert!(said(&whole).contains("ok: 1 segment, 50 groups, 50 records"), "{}", said(&whole));
    let shown = wal(&["inspect"], &dir.join("trees").join(TREE));
    assert!(said(&shown).contains("SEGMENT") && said(&shown).contains("a ("), "{}", said(&shown));
    let offsets: u64 =
        said(&shown).lines().filter_map(|line| line.split_once("  0..")).fold(0, |sum, (_, end)| {
            sum + end.split(' ').next().and_then(|end| end.parse::<u64>().ok()).expect("an offset")
        });
    assert_eq!(offsets, 50, "each partition with its offsets: {}", said(&shown));

    let segment = dir.join("trees").join(TREE).join("wal").join(format!("{:020}.seg", 1));
    let mut bytes = std::fs::read(&segment).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&segment, bytes).expect("written");
    for what in [&["verify"][..], &["verify", "--json"], &["inspect"]] {
        let (reader, closed) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        let status = command.arg("wal").args(what).arg(&dir).stdout(closed).status().expect("it runs");
        assert_eq!(status.code(), Some(1), "{what:?}: a closed pipe must not hide the damage");
    }
    for (what, code) in [(&["verify"][..], 1), (&["repair"], 1), (&["repair", "--cut"], 0), (&["verify"], 0)]
    {
        let output = wal(what, &dir);
        assert_eq!(output.status.code(), Some(code), "{what:?}: {}", said(&output));
    }
    server.start();
    let entries = server.api().scan().len();
    assert!((20..30).contains(&entries), "{entries} of 50 were before the damage");

    server.kill();
    std::fs::remove_file(segment.with_file_name("MANIFEST")).expect("removed");
    for what in [&["inspect"][..], &["verify"], &["repair", "--cut"]] {
        let output = wal(what, &dir);
        assert_eq!(output.status.code(), Some(1), "{what:?}: {}", said(&output));
        assert!(
            said(&output).contains("no MANIFEST; restore this tree's directory"),
            "{what:?}: {}",
            said(&output)
        );
    }
}

#[test]
fn requests_for_a_damaged_tree_fail_until_its_log_is_cut_and_the_other_trees_are_served() {
    let mut server = Server::new("a");
    let sink = format!("name = 'out'\ntree = 'cache'\ntype = 'jsonl'\npath = {:?}", server.dir().join("out"));
    server.configure(&[], &format!("[[trees]]\nname = 'cache'\n[[sinks]]\n{sink}"));
    server.start();
    assert!((0..9).all(|key| server.api().on("cache").wrote(&format!("k{key}"), &format!("value-{key}"))));
    server.kill();
    let dir = server.data_dir().join("trees/cache");
    let segment = dir.join(format!("wal/{:020}.seg", 1));
    let mut bytes = std::fs::read(&segment).expect("read");
    let value = bytes.windows(7).position(|bytes| bytes == b"value-5").expect("the value");
    bytes[value] ^= 1;
    std::fs::write(&segment, bytes).expect("written");

    server.start();
    server.reload();
    assert!(server.api().wrote("k", "v"));
    for (method, path) in [
        ("GET", "/v1/trees/cache/keys/k0"),
        ("GET", "/v1/trees/cache/keys"),
        ("DELETE", "/v1/trees/cache/keys/k0"),
        ("POST", "/v1/admin/trees/cache/snapshot"),
    ] {
        let (status, body) = server.api().admin(method, path);
        assert!(status == 500 && body.contains("tree cache is damaged"), "{method} {path}: {status} {body}");
    }
    for list in ["peers", "sagas", "readers", "sinks", "sources", "trees"] {
        let (code, output) = server.tidewire(&[list, "list"]);
        assert!(code == Some(0) && output.contains("because tree cache is damaged"), "{list}: {output}");
    }
    for command in [
        &["dump", "cache", "-"][..],
        &["verify", "cache", "--peer", "b"],
        &["peers", "retire", "b"],
        &["peers", "reseed", "b"],
        &["sources", "pause", "unknown"],
    ] {
        let (code, output) = server.tidewire(command);
        assert!(code == Some(1) && output.contains("tree cache is damaged"), "{command:?}: {output}");
    }
    let status = server.tidewire(&["status"]).1;
    assert!(status.contains(&format!("wal repair --cut {}", dir.display())), "{status}");
    assert!(status.contains("sink out (cache) is halted"), "{status}");

    server.kill();
    assert_eq!(wal(&["repair", "--cut"], &dir).status.code(), Some(0));
    server.start();
    assert_eq!(server.api().on("cache").scan().len(), 5);
}

#[test]
fn a_file_that_cannot_be_read_stops_only_its_tree() {
    let mut server = Server::new("a");
    server.start();
    assert_eq!(server.tidewire(&["trees", "create", "cache"]).0, Some(0));
    server.kill();
    let manifest = server.data_dir().join("trees/cache/wal/MANIFEST");
    std::fs::remove_file(&manifest).and_then(|()| std::fs::create_dir(&manifest)).expect("replaced");
    server.start();
    assert!(server.api().wrote("k", "v") && server.tidewire(&["status"]).1.contains("tree cache is damaged"));
}

#[test]
fn a_log_without_segments_is_reported_as_missing_and_the_advice_works() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("lost", "1"));
    server.terminate();
    server.ended(30);
    let dir = server.data_dir();
    let tree = dir.join("trees").join(TREE);
    let demand_missing = || {
        for what in [&["verify"][..], &["repair", "--cut"], &["verify", "--json"]] {
            let output = wal(what, &dir);
            let expected = if what.contains(&"--json") { r#""log_missing":true"# } else { "nothing to cut" };
            assert_eq!(output.status.code(), Some(1), "{what:?}: {}", said(&output));
            assert!(said(&output).contains(expected), "{what:?}: {}", said(&output));
        }
    };
    std::fs::remove_file(tree.join(format!("wal/{:020}.seg", 1))).expect("removed");
    demand_missing();
    std::fs::remove_dir_all(tree.join("wal")).expect("removed");
    std::fs::create_dir_all(tree.join("snapshots")).expect("created");
    std::fs::write(tree.join(format!("snapshots/{:020}.snap", 1)), "").expect("written");
    demand_missing();

    std::fs::rename(&tree, server.dir().join("moved")).expect("moved");
    server.start();
    assert!(server.api().wrote("new", "1"));
}
