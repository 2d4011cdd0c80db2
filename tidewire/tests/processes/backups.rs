//! Backups of running servers, and servers that are restored from them.
#![expect(clippy::disallowed_methods, reason = "moves and damages real files beside real processes")]

#[cfg(feature = "http")]
mod drills;
mod dumps;
mod lost_directories;
mod replacing;
mod timer;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually, pause, random};

/// Runs the command line on files: exit code, and what was said.
fn tidewire(args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_tidewire")).args(args).output().expect("it runs");
    let said =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code(), said)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

fn section(dir: &Path) -> String {
    format!("[backup]\ndir = \"{}\"", dir.display())
}

fn backup(server: &Server) -> Value {
    let (code, said) = server.tidewire(&["backup", "daily", "--json"]);
    assert_eq!(code, Some(0), "{said}");
    // A warning follows if the site has not heard from its peer yet.
    serde_json::from_str(said.lines().next().expect("a line")).expect("json")
}

/// Starts two peers. The first has a place for backups.
fn pair() -> (Server, Server) {
    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    a.configure(&[("b", b.replication_port())], &section(&a.dir().join("backups")));
    b.configure(&[("a", a.replication_port())], "");
    a.start();
    b.start();
    share(&a, &b, "first");
    (a, b)
}

fn share(from: &Server, to: &Server, key: &str) {
    eventually("the write is accepted", 60, || from.api().wrote(key, "v").then_some(()));
    eventually("the peer has it", 60, || to.api().value(key));
}

fn serve_with(server: &mut Server, option: &str) {
    let mut command = server.command();
    command.args(["serve", option, "-c"]).arg(server.config());
    server.start_with(command);
}

/// Restores the backup `name` of `from` in place of the data of `to`, and returns the output.
fn restore(from: &Server, name: &str, to: &Server, options: &[&str]) -> String {
    let (backup, data_dir) = (from.dir().join("backups").join(name), to.data_dir());
    let _missing = std::fs::remove_dir_all(&data_dir);
    let (code, output) =
        tidewire(&[&["restore", text(&backup), "--data-dir", text(&data_dir)], options].concat());
    assert_eq!(code, Some(0), "{output}");
    output
}

#[track_caller]
fn assert_fails((code, output): (Option<i32>, String), expected: i32, part: &str) {
    assert!(code == Some(expected) && output.contains(part), "{code:?}: {output}");
}

#[test]
fn a_word_that_looks_like_a_command_names_a_backup_only_after_two_hyphens() {
    let mut server = Server::new("a");
    let backups = server.dir().join("backups");
    server.configure(&[], &section(&backups));
    server.start();
    for word in ["list", "status", "verify", "check"] {
        assert_fails(server.tidewire(&["backup", "--json", word]), 2, &format!("backup -- {word}"));
    }
    assert!(!backups.exists());
    let url = format!("http://127.0.0.1:{}", server.http_port());
    assert_eq!(tidewire(&["backup", "--url", &url, "--", "list"]).0, Some(0));
    assert!(backups.join("list/BACKUP").exists());
}

#[test]
fn a_backup_names_the_trees_that_it_leaves_out_and_replaces_none_that_has_them() {
    let mut server = Server::new("a");
    let section = section(&server.dir().join("backups"));
    server.configure(&[], &format!("{section}\n[[trees]]\nname = \"archive\""));
    server.start();
    assert_eq!(backup(&server).get("omitted_trees"), None);
    server.kill();
    server.configure(&[], &section);
    server.start();
    assert_fails(server.tidewire(&["backup", "daily"]), 1, "lacks (archive)");
    let (code, said) = server.tidewire(&["backup", "weekly"]);
    assert!(code == Some(0) && said.contains("tree archive has files on this site, but is not in"), "{said}");
    assert_eq!(server.tidewire(&["trees", "delete", "archive"]).0, Some(0));
    backup(&server);
}

#[test]
fn a_backup_under_writes_is_restored_and_catches_up_with_the_peer() {
    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    let backups = a.dir().join("backups");
    a.configure(&[("b", b.replication_port())], &section(&backups));
    b.configure(&[("a", a.replication_port())], "");
    a.start();
    b.start();
    let (stop, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let api = a.api();
            for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                assert!(api.wrote(&format!("k{number}"), &number.to_string()));
                written.store(number + 1, Ordering::Relaxed);
            }
        });
        eventually("there is something", 60, || (written.load(Ordering::Relaxed) > 50).then_some(()));
        let first = backup(&a);
        let second = backup(&a);
        assert!(
            second["copied_bytes"].as_u64() < first["bytes"].as_u64().map(|bytes| bytes + (1 << 20)),
            "{first} {second}"
        );
        stop.store(true, Ordering::Relaxed);
    });
    let kept = backups.join("daily");
    let (code, said) = tidewire(&["backup", "check", text(&kept)]);
    assert!(code == Some(0) && said.contains("is intact"), "{said}");
    assert!(a.api().wrote("last", "only the peer has it"));
    eventually("the peer has it", 60, || b.api().value("last"));

    a.kill();
    let written = written.load(Ordering::Relaxed);
    let (code, said) = tidewire(&["restore", text(&kept), "--data-dir", text(&a.data_dir())]);
    assert!(code == Some(1) && said.contains("not empty"), "{said}");
    std::fs::rename(a.data_dir(), a.dir().join("lost")).expect("moved");
    let (code, said) = tidewire(&["restore", text(&kept), "--data-dir", text(&a.data_dir())]);
    assert_eq!(code, Some(0), "{said}");
    a.start();
    eventually("it takes writes again", 120, || a.api().wrote("new", "1").then_some(()));
    assert_eq!(a.api().value("last").as_deref(), Some("only the peer has it"));
    eventually("the digests are equal", 60, || (a.api().digest()? == b.api().digest()?).then_some(()));
    assert_eq!(a.api().digest().expect("a digest").1, written as u64 + 2);
    let (code, said) = a.tidewire(&["verify", TREE, "--peer", "b"]);
    assert!(code == Some(0) && said.contains("no difference"), "{said}");
    b.kill();
    assert_eq!(a.tidewire(&["verify", TREE, "--peer", "b"]).0, Some(3), "nothing could be compared");
}

#[test]
fn a_restored_counter_recovers_its_later_increments_and_keeps_the_layout_of_its_backup() {
    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    let backups = a.dir().join("backups");
    a.configure(&[("b", b.replication_port())], &section(&backups));
    b.configure(&[("a", a.replication_port())], "");
    a.start();
    b.start();
    let increment = |server: &Server, by| {
        let is_accepted = || server.tidewire(&["increment", TREE, "n", by]).0 == Some(0);
        eventually("the increment is accepted", 120, || is_accepted().then_some(()));
    };
    let shows = |server: &Server, sum| {
        eventually(sum, 60, || server.api().value("n").filter(|value| value == sum));
    };
    increment(&a, "5");
    backup(&a);
    increment(&a, "4");
    shows(&b, "9");
    a.kill();
    std::fs::rename(a.data_dir(), a.dir().join("lost")).expect("moved");
    let (code, said) =
        tidewire(&["restore", text(&backups.join("daily")), "--data-dir", text(&a.data_dir())]);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(std::fs::read_to_string(a.data_dir().join("VERSION")).expect("restored"), "2\n");
    a.start();
    increment(&a, "2");
    shows(&a, "11");
    shows(&b, "11");
}

#[test]
fn a_kill_in_the_middle_leaves_nothing_that_looks_whole() {
    let random = random("a_kill_in_the_middle_leaves_nothing_that_looks_whole");
    let mut server = Server::new("a");
    let backups = server.dir().join("backups");
    server.configure(&[], &section(&backups));
    server.start();
    let value = vec![b'v'; 256 << 10];
    let fill = |server: &Server, from: usize| {
        (from..from + 40).for_each(|number| _ = server.api().put(&format!("k{number}"), &value));
    };
    fill(&server, 0);
    let kept = backups.join("daily");
    let whole = || tidewire(&["backup", "check", text(&kept)]);
    assert!(whole().1.contains("no complete backup"), "nothing was written yet");
    for round in 0..4 {
        let url = format!("http://127.0.0.1:{}", server.http_port());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command.args(["backup", "daily", "--url", &url]).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn().expect("it runs");
        pause(random.below(120));
        server.kill();
        child.wait().expect("a child of ours");
        let (code, said) = whole();
        assert!(code == Some(0) || said.contains("no complete backup"), "{said}");
        server.start();
        backup(&server);
        assert_eq!(whole().0, Some(0));
        fill(&server, 40 * (round + 1));
    }
    backup(&server);
    for _ in 0..6 {
        let target = server.dir().join("restored");
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command.args(["restore", text(&kept), "--data-dir", text(&target), "--alone"]);
        let mut child = command.stdout(Stdio::null()).spawn().expect("it runs");
        pause(random.below(150));
        child.kill().expect("a child of ours");
        let finished = child.wait().expect("a child of ours").success();
        assert!(target.exists() || !finished);
        if target.exists() {
            assert!(target.join("VERSION").exists() && target.join("meta.redb").exists(), "it is whole");
            std::fs::remove_dir_all(&target).expect("removed");
        }
    }

    // The first damaged file is named.
    let mut files: Vec<_> =
        std::fs::read_dir(kept.join("files")).expect("there").flatten().map(|entry| entry.path()).collect();
    files.sort();
    let damaged = files.first().expect("a file");
    let mut bytes = std::fs::read(damaged).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(damaged, bytes).expect("written");
    let (code, said) = whole();
    assert!(code == Some(1) && said.contains(text(damaged)) && said.contains("trees/t/"), "{said}");
    let (code, said) = tidewire(&["restore", text(&kept), "--data-dir", text(&server.dir().join("never"))]);
    assert!(code == Some(1) && !server.dir().join("never").exists(), "{said}");
}

#[test]
fn a_full_disk_says_so_and_the_backup_before_stays_whole() {
    let mut server = Server::new("a");
    let backups = server.dir().join("backups");
    std::fs::create_dir_all(&backups).expect("created");
    server.configure(&[], &section(&backups));
    // A small file system in a namespace of the process alone.
    let script = "mount -t tmpfs -o size=6m tidewire \"$1\" && exec \"$2\" serve -c \"$3\"";
    let can =
        Command::new("unshare").args(["--mount", "mount", "-t", "tmpfs", "tidewire"]).arg(&backups).output();
    if !can.is_ok_and(|output| output.status.success()) {
        println!("skipped: no small file system can be mounted here");
        return;
    }
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, "sh"]);
    command.arg(&backups).arg(env!("CARGO_BIN_EXE_tidewire")).arg(server.config());
    server.start_with(command);
    assert!(server.api().wrote("first", "1"));
    backup(&server);
    (0..40).for_each(|number| _ = server.api().put(&format!("k{number}"), &vec![b'v'; 256 << 10]));
    let (code, said) = server.tidewire(&["backup", "daily"]);
    assert!(code == Some(3) && said.contains("cannot be copied"), "{said}");
    let seen = format!("/proc/{}/root{}", server.pid(), backups.join("daily").display());
    let (code, said) = tidewire(&["backup", "check", &seen]);
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn a_backup_in_a_store_is_checked_and_restored_by_name() {
    let mut server = Server::new("a");
    let store = server.dir().join("store");
    let settings =
        format!("[stores.far]\ntype = \"dir\"\npath = \"{}\"\n[backup]\nstore = \"far\"", store.display());
    server.configure(&[], &settings);
    let config = server.config();
    let (code, said) = tidewire(&["stores", "check", "far", "-c", text(&config), "--json"]);
    assert!(code == Some(0) && said.contains("\"passed\":true"), "{said}");
    let (code, said) = tidewire(&["stores", "check", "near", "-c", text(&config)]);
    assert!(code == Some(2) && said.contains("did you mean \"far\"?"), "{said}");

    server.start();
    assert!(server.api().wrote("kept", "1"));
    backup(&server);
    server.kill();
    let in_store = |args: &[&str]| tidewire(&[args, &["--store", "far", "-c", text(&config)]].concat());
    let (code, said) = in_store(&["backup", "check", "weekly"]);
    assert!(code == Some(1) && said.contains("no complete backup"), "{said}");
    let (code, said) = in_store(&["backup", "check", "daily"]);
    assert!(code == Some(0) && said.contains("_backups/a/daily is intact"), "{said}");
    let (code, said) = in_store(&["dump", TREE, "-", "--backup", "daily"]);
    assert!(code == Some(0) && said.contains(r#""key":"kept""#), "{said}");
    std::fs::remove_dir_all(server.data_dir()).expect("removed");
    let (code, said) = in_store(&["restore", "daily", "--data-dir", text(&server.data_dir()), "--alone"]);
    assert_eq!(code, Some(0), "{said}");
    server.start();
    assert_eq!(server.api().value("kept").as_deref(), Some("1"));
}
