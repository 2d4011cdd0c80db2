//! What the command line prints as JSON is a file that it loads.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually, now};

/// The changes of the tree, up to the range delete that is the last of them.
fn watched(server: &Server) -> String {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["watch", TREE, "--from", "beginning", "--resolved", "--url", &url]).stdout(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let (mut said, mut output) = (Vec::new(), child.stdout.take().expect("piped"));
    while !(said.ends_with(b"\n") && said.windows(12).any(|part| part == b"delete_range")) {
        let mut piece = [0; 4096];
        let length = output.read(&mut piece).expect("it goes on");
        assert!(length > 0, "it ended: {}", String::from_utf8_lossy(&said));
        said.extend_from_slice(&piece[..length]);
    }
    child.kill().expect("a child of ours");
    child.wait().expect("a child of ours");
    String::from_utf8(said).expect("text")
}

fn entries(server: &Server, tree: &str) -> Vec<Value> {
    let (code, said) = server.tidewire(&["scan", tree, "--json"]);
    assert_eq!(code, Some(0), "{said}");
    let lines = said.lines().map(|line| serde_json::from_str(line).expect("json"));
    let without_version = |mut entry: Value| {
        entry.as_object_mut().expect("an entry").remove("version");
        entry
    };
    lines.map(without_version).collect()
}

#[test]
fn a_dump_is_loaded_with_the_moments_at_which_values_expire() {
    let mut server = Server::new("a");
    server.configure(
        &[],
        "[[trees]]\nname = \"scanned\"\n[[trees]]\nname = \"watched\"\n[[trees]]\nname = \"dumped\"\n",
    );
    server.start();
    let run = |args: &[&str]| {
        let (code, said) = server.tidewire(args);
        assert_eq!(code, Some(0), "{args:?}: {said}");
        said
    };
    for key in ["kept", "gone", "range/1", "range/2"] {
        run(&["put", TREE, key, "v"]);
    }
    run(&["put", TREE, "expires", "v", "--ttl", "1h"]);
    run(&["put", TREE, "brief", "v", "--ttl", "1s"]);
    run(&["delete", TREE, "gone"]);
    run(&["delete-range", TREE, "range/", "range0"]);
    let one = run(&["get", TREE, "expires", "--json"]);
    eventually("it expires", 10, || (server.tidewire(&["get", TREE, "brief"]).0 == Some(1)).then_some(()));
    let all = entries(&server, TREE);
    assert_eq!(all.len(), 2, "{all:?}");
    assert!(all[0]["deadline_ms"].is_string() && all[1].get("deadline_ms").is_none(), "{all:?}");
    assert_eq!(serde_json::from_str::<Value>(&one).expect("json")["deadline_ms"], all[0]["deadline_ms"]);
    let file = server.dir().join("dump.jsonl");
    let path = file.to_str().expect("text");
    assert!(run(&["dump", TREE, path]).starts_with("2 lines of "), "in a file");
    run(&["load", "dumped", path]);
    assert_eq!(entries(&server, "dumped"), all);
    let whole = run(&["dump", TREE, "-"]);
    #[expect(clippy::disallowed_methods, reason = "a file for a real process")]
    std::fs::write(&file, whole.split_inclusive('\n').next().expect("a line")).expect("written");
    let (code, said) = server.tidewire(&["load", "dumped", path]);
    assert!(code == Some(2) && said.contains("lacks its end"), "{said}");
    let said = run(&["load", "dumped", path, "--json", "--allow-loss"]);
    assert!(said.contains(r#""truncated":true"#), "{said}");
    let dumps = [("scanned", run(&["scan", TREE, "--json"])), ("watched", watched(&server))];
    for (tree, dump) in dumps {
        // What the dump says to be gone is gone, also where it was before.
        run(&["put", tree, if tree == "watched" { "brief" } else { "expires" }, "older"]);
        let file = tempfile::NamedTempFile::new().expect("a file");
        #[expect(clippy::disallowed_methods, reason = "a file for a real process")]
        std::fs::write(file.path(), &dump).expect("written");
        run(&["load", tree, file.path().to_str().expect("text")]);
        assert_eq!(entries(&server, tree), all, "{dump}");
    }
}

#[test]
fn a_dump_is_packed_if_its_name_says_so_and_names_a_file_that_is_full() {
    let mut server = Server::new("a");
    server.configure(&[], "[[trees]]\nname = \"copy\"\n");
    server.start();
    assert!(server.api().wrote("k", &"long ".repeat(10_000)));
    let all = entries(&server, TREE);
    for (name, start) in
        [("dump.gz", &b"\x1f\x8b"[..]), ("dump.zst", b"\x28\xb5\x2f\xfd"), ("dump", b"{\"key\"")]
    {
        let path = server.dir().join(name);
        let file = path.to_str().expect("text");
        let (code, said) = server.tidewire(&["dump", TREE, file]);
        assert_eq!(code, Some(0), "{said}");
        #[expect(clippy::disallowed_methods, reason = "a file of a real process")]
        let bytes = std::fs::read(&path).expect("written");
        assert!(
            bytes.starts_with(start) && (name == "dump" || bytes.len() < 5_000),
            "{name}: {}",
            bytes.len()
        );
        assert_eq!(server.tidewire(&["delete", "copy", "k"]).0, Some(0));
        assert_eq!(server.tidewire(&["load", "copy", file]).0, Some(0));
        assert_eq!(entries(&server, "copy"), all, "{name}");
    }
    let (code, said) = server.tidewire(&["dump", TREE, "/dev/full"]);
    assert!(code == Some(2) && said.contains("/dev/full: cannot be written"), "{code:?}: {said}");
}

#[test]
fn a_dump_is_the_tree_at_one_moment() {
    const PAIRS: usize = 700;
    let mut server = Server::new("a");
    server.configure(&[], "[[trees]]\nname = \"copy\"\n");
    server.start();
    // The two keys of a pair lie on different pages, and always have the same value.
    let pair = |number: usize, value: usize| {
        ["a", "b"].map(|side| (format!("{side}-{number:04}"), value.to_string()))
    };
    let all: Vec<_> = (0..PAIRS).flat_map(|number| pair(number, 0)).collect();
    assert!(server.api().wrote_batch(&all));
    let (file, stop) = (server.dir().join("dump.jsonl"), AtomicBool::new(false));
    let path = file.to_str().expect("text");
    let mut changed = 0;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let api = server.api();
            // A check that fails must not wait for it for ever.
            let end = now() + Duration::from_secs(120);
            for count in (1..).take_while(|_| !stop.load(Ordering::Relaxed) && now() < end) {
                assert!(api.wrote_batch(&pair(count * 7 % PAIRS, count)));
            }
        });
        for _ in 0..10 {
            let (code, said) = server.tidewire(&["dump", TREE, path]);
            assert_eq!(code, Some(0), "{said}");
            assert_eq!(server.tidewire(&["load", "copy", path]).0, Some(0));
            let copy = entries(&server, "copy");
            let (a, b) = copy.split_at(PAIRS);
            assert_eq!(copy.len(), 2 * PAIRS);
            assert!(a.iter().zip(b).all(|(a, b)| a["value"] == b["value"]), "half of a batch is there");
            changed +=
                said.split(' ').next().and_then(|lines| lines.parse::<usize>().ok()).expect("a number")
                    - 2 * PAIRS;
        }
        stop.store(true, Ordering::Relaxed);
    });
    assert!(changed > 0, "nothing was written while the pages were read");
}

#[test]
fn watch_goes_on_behind_its_last_line_when_the_server_is_back() {
    let mut server = Server::new("a");
    server.start();
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["watch", TREE, "--from", "beginning", "--url", &url]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    for count in 0..4 {
        assert!(server.api().wrote("key", &count.to_string()));
        let line = lines.next().expect("one more").expect("text");
        assert_eq!(serde_json::from_str::<Value>(&line).expect("json")["value"], count.to_string());
        server.kill();
        server.start();
    }
    child.kill().expect("a child of ours");
    let said = child.wait_with_output().expect("a child of ours").stderr;
    let said = String::from_utf8(said).expect("text");
    assert_eq!(said.matches("will resume after the last line").count(), said.lines().count(), "{said}");
}
