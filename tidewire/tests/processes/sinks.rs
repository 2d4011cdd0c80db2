//! Sinks of a real server: JSON lines into a file and to standard output, over kills, a pause and log rotation.
#![expect(clippy::disallowed_methods, reason = "reads and moves the files of real sinks")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually};

/// Whether it was done, and what was said.
fn tidewire(server: &Server, args: &[&str]) -> (bool, String) {
    let (code, said) = server.tidewire(args);
    (code == Some(0), said)
}

/// Each line of the sink's file; a torn last one is not there yet.
fn lines(server: &Server) -> Vec<Value> {
    let text = std::fs::read_to_string(server.data_dir().join("out.jsonl")).unwrap_or_default();
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    whole.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
}

#[test]
fn every_change_reaches_the_file_over_kills_and_a_pause() {
    let mut server = Server::new("a");
    let path = server.data_dir().join("out.jsonl");
    let sink = format!(
        "[[sinks]]\nname = \"out\"\ntree = \"{TREE}\"\ntype = \"jsonl\"\npath = \"{}\"\n",
        path.display()
    );
    server.configure(&[], &sink);
    server.start();
    let mut written = BTreeMap::new();
    for round in 0..4 {
        for n in 0..200 {
            let (key, value) = (format!("k{}", n % 50), format!("{round}-{n}"));
            assert!(server.api().wrote(&key, &value));
            written.insert(key, value);
        }
        if round == 2 {
            let (done, said) = tidewire(&server, &["sinks", "pause", "out"]);
            assert!(done, "{said}");
        }
        server.kill();
        server.start();
    }
    let (done, said) = tidewire(&server, &["sinks", "list"]);
    assert!(done && said.contains("paused") && said.contains("jsonl"), "a pause outlives a kill: {said}");
    let (done, said) = tidewire(&server, &["sinks", "resume", "out"]);
    assert!(done, "{said}");
    eventually("the sink has caught up", 30, || {
        let (done, said) = tidewire(&server, &["sinks", "list", "--json"]);
        (done && said.contains("caught_up")).then_some(())
    });
    let (mut dots, mut last) = (BTreeSet::new(), BTreeMap::new());
    for line in lines(&server) {
        if dots.insert(line["dot"].to_string()) {
            let text = |name: &str| line[name].as_str().expect("text").to_owned();
            last.insert(text("key"), text("value"));
        }
    }
    assert_eq!(
        (dots.len(), last),
        (800, written),
        "no dot is missing, and the last value of each key is the tree's"
    );
    let metrics = server.api().counter("tidewire_sink_delivered_records_total").expect("it is there");
    assert!(metrics > 0.0);
    let (done, said) = tidewire(&server, &["sinks", "remove", "out"]);
    assert!(done, "{said}");
    let (done, said) = tidewire(&server, &["sinks", "pause", "out"]);
    assert!(!done && said.contains("no sink out"), "{said}");
}

/// A sink of JSON lines, as a configuration has it.
fn sink(name: &str, path: &Path, more: &str) -> String {
    let path = path.display();
    format!("[[sinks]]\nname = \"{name}\"\ntree = \"{TREE}\"\ntype = \"jsonl\"\npath = \"{path}\"\n{more}\n")
}

/// The keys of the changes in a file, with blanks between them.
fn keys(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter_map(|line| Some(line["key"].as_str()?.to_owned())).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_mode_of_a_json_lines_sink_writes_its_lines_at_once() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("before", "v"));
    server.kill();
    let [file, new, out] = ["file", "new", "stdout"].map(|name| server.config().with_file_name(name));
    let more =
        sink("file", &file, "") + &sink("new", &new, "start = \"now\"") + &sink("out", Path::new("-"), "");
    server.configure(&[], &more);
    start_redirected(&mut server, &out);
    assert!(server.api().wrote("after", "v"));
    for (path, expected) in [(&file, "before after"), (&new, "after"), (&out, "before after")] {
        eventually(&format!("{} has {expected:?}", path.display()), 30, || {
            (keys(path) == expected).then_some(())
        });
    }
}

#[test]
fn a_sink_halts_and_keeps_its_lines_while_standard_output_is_discarded() {
    let mut server = Server::new("a");
    server.configure(&[], &sink("out", Path::new("-"), ""));
    server.start();
    assert!(server.api().wrote("kept", "v"));
    eventually("the sink halts", 30, || {
        let list = tidewire(&server, &["sinks", "list"]).1;
        (list.contains("halted") && list.contains("/dev/null")).then_some(())
    });
    server.kill();
    let out = server.config().with_file_name("stdout");
    start_redirected(&mut server, &out);
    eventually("the line arrives", 30, || (keys(&out) == "kept").then_some(()));
}

#[test]
fn log_rotation_loses_no_line_and_leaves_what_was_there() {
    const NOTE: &str = "{\"note\": \"by somebody else, without a line break\"}";
    let mut server = Server::new("a");
    let file = server.config().with_file_name("out.jsonl");
    std::fs::write(&file, NOTE).expect("written");
    server.configure(&[], &sink("out", &file, ""));
    server.start();
    let mut files = vec![file.clone()];
    for n in 0..400 {
        assert!(server.api().wrote(&format!("k{n}"), "v"));
        if n % 50 == 49 {
            let moved = file.with_extension(files.len().to_string());
            if n % 100 == 99 {
                std::fs::rename(&file, &moved).expect("moved");
            } else {
                std::fs::copy(&file, &moved).expect("copied");
                std::fs::File::create(&file).expect("emptied");
            }
            files.push(moved);
        }
    }
    eventually("every key is in one of the files", 30, || {
        let texts: Vec<String> = files.iter().map(|path| keys(path)).collect();
        let found: BTreeSet<&str> = texts.iter().flat_map(|text| text.split_whitespace()).collect();
        (found.len() == 400).then_some(())
    });
    let whole = |path: &std::path::PathBuf| {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text[..text.rfind('\n').map_or(0, |end| end + 1)].to_owned() // a copy may end within a line
    };
    let text: String = files.iter().map(whole).collect();
    assert!(text.contains(&format!("{NOTE}\n")) && !text.contains('\0'), "the note is whole");
    assert!(text.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "each line is whole");
}

#[test]
fn a_file_has_one_sink_also_among_several_servers() {
    let [mut first, mut second] = ["a", "b"].map(Server::new);
    let file = first.config().with_file_name("out.jsonl");
    first.configure(&[], &(sink("one", &file, "") + &sink("two", &file, "")));
    let (done, said) = tidewire_config_check(&first);
    assert!(!done && said.contains("sink \"one\" writes this file"), "{said}");
    for server in [&mut first, &mut second] {
        server.configure(&[], &sink("out", &file, ""));
        server.start();
        assert!(server.api().wrote("key", "v"));
        eventually("the first one's key is there", 30, || (keys(&file) == "key").then_some(()));
    }
    eventually("the second one halts and says why", 30, || {
        let (_, said) = tidewire(&second, &["sinks", "list", "--json"]);
        (said.contains("halted") && said.contains("in use by another sink")).then_some(())
    });
    first.kill();
    assert!(tidewire(&second, &["sinks", "restart", "out"]).0);
    eventually("both keys are there", 30, || (keys(&file) == "key key").then_some(()));
}

fn tidewire_config_check(server: &Server) -> (bool, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_tidewire")).args(["config", "check"]).arg(server.config()).output();
    let output = output.expect("it runs");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn another_path_in_the_settings_is_noticed_and_the_command_delivers_everything() {
    let mut server = Server::new("a");
    let [first, second, third] =
        ["first", "second", "third"].map(|name| server.config().with_file_name(name));
    let exchange = |server: &mut Server, path: &Path| {
        if server.runs() {
            server.terminate();
            assert!(server.ended(30).success());
        }
        server.configure(&[], &sink("out", path, ""));
        server.start();
    };
    let halts = |server: &Server| {
        eventually("the sink halts, names the command, and is not healthy", 30, || {
            let (_, said) = tidewire(server, &["sinks", "list", "--json"]);
            let (status, _) = server.api().admin("GET", "/readyz");
            assert!(!said.contains("caught_up"), "{said}");
            let named = said.contains("tidewire sinks reset out --to beginning");
            (said.contains("halted") && named && status == 503).then_some(())
        });
    };
    exchange(&mut server, &first);
    ["a", "b"].iter().for_each(|key| assert!(server.api().wrote(key, "v")));
    eventually("both keys are there", 30, || (keys(&first) == "a b").then_some(()));
    exchange(&mut server, &second);
    halts(&server);
    assert_eq!(keys(&second), "");
    let (done, said) = tidewire(&server, &["sinks", "reset", "out", "--to", "nowhere"]);
    assert!(!done && said.contains("cursor"), "{said}");
    let (done, said) = tidewire(&server, &["sinks", "reset", "out", "--to", "beginning"]);
    assert!(done, "{said}");
    assert!(server.api().wrote("c", "v"));
    eventually("all keys are there", 30, || (keys(&second) == "a b c").then_some(()));
    // A sink that stops before it has recorded the end of its snapshot rows delivers them again.
    eventually("the rows are recorded", 30, || {
        server.log().contains("snapshot rows delivered").then_some(())
    });
    exchange(&mut server, &third);
    halts(&server);
    assert!(tidewire(&server, &["sinks", "accept", "out"]).0);
    assert!(server.api().wrote("d", "v"));
    eventually("the sink goes on where it was", 30, || (keys(&third) == "d").then_some(()));
}

#[test]
fn keys_are_sent_once_more_by_command_and_a_wrong_order_says_what_is_right() {
    let mut server = Server::new("a");
    let file = server.config().with_file_name("out.jsonl");
    server.configure(&[], &sink("out", &file, ""));
    server.start();
    for key in ["a1", "a2", "b1"] {
        assert!(server.api().wrote(key, "v"));
    }
    eventually("they are in the file", 30, || (keys(&file) == "a1 a2 b1").then_some(()));
    for (args, expected) in [
        (&["--prefix", "a"][..], "sent 2 keys"),
        (&["--key", "b1"], "sent 1 key "),
        (&["--key", "never", "--json"], "{\"keys\":1,\"sink\":\"out\"}"),
    ] {
        let (done, said) = tidewire(&server, &[&["sinks", "resend", "out"], args].concat());
        assert!(done && said.contains(expected), "{said}");
    }
    assert_eq!(keys(&file), "a1 a2 b1 a1 a2 b1 never");
    let text = std::fs::read_to_string(&file).expect("a file");
    let last: Value = serde_json::from_str(text.lines().last().expect("a line")).expect("JSON");
    assert_eq!((&last["op"], last.get("dot")), (&"delete".into(), None), "the tree does not know it");
    for (args, expected) in [
        (&["sinks", "resend", "out"][..], "--key"),
        (&["sinks", "resend", "other", "--key", "a1"], "no sink other"),
        (&["sinks", "skip", "out", "a/0/1"], "not halted at the record a/0/1; it is caught_up"),
        (&["dead-letters", "replay", TREE, "a/0/1", "--sink", "out"], "sink out has no dead letter"),
    ] {
        let (done, said) = tidewire(&server, args);
        assert!(!done && said.contains(expected), "{said}");
    }
    let (done, said) = tidewire(&server, &["sinks", "pause", "out"]);
    assert!(done, "{said}");
    let (done, said) = tidewire(&server, &["sinks", "resend", "out", "--key", "a1"]);
    assert!(!done && said.contains("sink out: the sink is paused"), "{said}");
}

/// Starts the server as `tidewire serve > out` does.
fn start_redirected(server: &mut Server, out: &Path) {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" serve -c \"$1\" > \"$2\"", env!("CARGO_BIN_EXE_tidewire")]);
    command.arg(server.config()).arg(out);
    server.start_with(command);
}

/// Delivers two lines. The sink has checked the file after the first when the second appears.
fn deliver_lines(server: &Server, out: &Path, name: &str) {
    for key in [format!("{name}-1"), format!("{name}-2")] {
        assert!(server.api().wrote(&key, "v"));
        eventually("the line arrives", 60, || keys(out).ends_with(&key).then_some(()));
    }
}

fn reports_rotation(server: &Server) -> bool {
    server.api().json("/v1/status").expect("a status")["health"].to_string().contains("rotated copy")
}

#[test]
fn standard_output_that_is_truncated_and_refilled_is_reported() {
    let mut server = Server::new("a");
    server.configure(&[], &sink("out", Path::new("-"), ""));
    let out = server.config().with_file_name("stdout");
    start_redirected(&mut server, &out);
    deliver_lines(&server, &out, "first");
    assert!(!reports_rotation(&server));
    // A busy machine can miss the five seconds after a write, so this takes several attempts.
    let is_reported = (0..10).any(|attempt| {
        let length = std::fs::read(&out).expect("a file").len();
        std::fs::write(&out, "\n".repeat(length)).expect("refilled");
        deliver_lines(&server, &out, &format!("attempt{attempt}"));
        reports_rotation(&server)
    });
    assert!(is_reported);
}

#[test]
fn standard_output_of_an_idle_sink_is_truncated_without_a_report() {
    // Nothing shows when the sink stops watching, and a busy machine can delay that.
    let stays_healthy = [7, 20, 60].into_iter().any(|idle_seconds| {
        let mut server = Server::new("a");
        server.configure(&[], &sink("out", Path::new("-"), ""));
        let out = server.config().with_file_name("stdout");
        start_redirected(&mut server, &out);
        deliver_lines(&server, &out, "first");
        std::thread::sleep(std::time::Duration::from_secs(idle_seconds));
        let length = std::fs::read(&out).expect("a file").len();
        std::fs::write(&out, "\n".repeat(length)).expect("refilled");
        deliver_lines(&server, &out, "later");
        !reports_rotation(&server)
    });
    assert!(stays_healthy);
}

#[test]
fn standard_output_that_is_truncated_after_a_stop_is_reported_only_with_an_early_copy() {
    let mut server = Server::new("a");
    server.configure(&[], &sink("out", Path::new("-"), ""));
    let out = server.config().with_file_name("stdout");
    start_redirected(&mut server, &out);
    deliver_lines(&server, &out, "first");
    let copy = std::fs::File::create(out.with_extension("1")).expect("created");
    let mut is_reported = |attempt: u32, copy_age_seconds: u64| {
        server.terminate();
        assert!(server.ended(60).success());
        let written = out.metadata().and_then(|file| file.modified()).expect("a time");
        copy.set_modified(written - std::time::Duration::from_secs(copy_age_seconds)).expect("set");
        start_redirected(&mut server, &out);
        deliver_lines(&server, &out, &format!("attempt{attempt}"));
        reports_rotation(&server)
    };
    assert!(
        !is_reported(0, 3_600),
        "the shell has emptied the file, and the copy is from an earlier rotation"
    );
    // A busy machine can miss the five seconds after a write, so this takes several attempts.
    assert!((1..10).any(|attempt| is_reported(attempt, 1)));
}
