//! The built-in sources on a real server, managed from the command line. Nothing listens at their addresses.
#![expect(clippy::disallowed_methods, reason = "sets up files for a real process")]

use std::process::Command;

use serde_json::{Value, json};

use super::server::{Server, free_port};
use super::{TREE, eventually};

/// Returns a `[[sources]]` or `[[sinks]]` section of the type `kafka`.
pub(super) fn kafka(list: &str, name: &str, port: u16, more: &str) -> String {
    format!(
        "[[{list}]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'kafka'\nbrokers = '127.0.0.1:{port}'\n{more}\n"
    )
}

fn postgres(name: &str, user: &str, port: u16, more: &str) -> String {
    format!(
        "[[sources]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'postgres'\npublication = 'shop'\nslot = 'shop'\n\
         url = 'postgres://{user}@127.0.0.1:{port}/shop?sslmode=disable'\n{more}\n"
    )
}

/// Runs a command that must succeed, and returns its output.
fn run(server: &Server, args: &[&str]) -> String {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
    output
}

fn sources(server: &Server) -> Vec<Value> {
    serde_json::from_str(&run(server, &["sources", "list", "--json"])).expect("a list")
}

/// Runs `config check` or `config show` on a file with these sections.
fn config(server: &Server, command: &str, sections: &str) -> (Option<i32>, String) {
    server.configure(&[], sections);
    let mut process = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let output = process.args(["config", command]).arg(server.config()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn the_check_refuses_loops_and_shared_slots_and_no_password_is_printed() {
    const PASSWORD: &str = "correct-horse";
    let (server, port) = (Server::new("a"), free_port());
    let file = server.dir().join("password");
    let with_file = postgres("in", "me", port, &format!("password_file = {file:?}"));
    let reads_own_topic = |more| kafka("sources", "in", port, "") + &kafka("sinks", "out", port, more);
    for (sections, expected, part) in [
        (reads_own_topic(""), 0, "ok"),
        (reads_own_topic("message_headers = ['dot']"), 2, "would form a loop"),
        (kafka("sources", "in", port, "topik = 'x'"), 2, "did you mean \"topic\""),
        (postgres("one", "me", port, "") + &postgres("two", "you", port, ""), 2, "sources[1].slot"),
        (postgres("in", &format!("me:{PASSWORD}"), port, ""), 2, "password_file"),
        (with_file.clone(), 0, "cannot be read"),
    ] {
        let (code, output) = config(&server, "check", &sections);
        assert!(code == Some(expected) && output.contains(part), "{sections}: {output}");
        assert!(!(output + &config(&server, "show", &sections).1).contains(PASSWORD), "{sections}");
    }
    std::fs::write(&file, PASSWORD).expect("written");
    let (code, shown) = config(&server, "show", &with_file);
    assert!(code == Some(0) && shown.contains("password_file") && !shown.contains(PASSWORD), "{shown}");
}

#[test]
fn sources_are_listed_paused_reloaded_and_taken_over() {
    let (mut server, port) = (Server::new("a"), free_port());
    server.configure(&[], &postgres("rows", "me", port, ""));
    server.start();
    eventually("the source fails", 30, || (sources(&server)[0]["failures"].as_u64() > Some(0)).then_some(()));
    let (code, output) = server.tidewire(&["sources", "reset", "rows"]);
    assert_eq!(code, Some(3), "the slot cannot be dropped: {output}");
    let (code, output) = server.tidewire(&["sources", "pause", "other"]);
    assert!(code == Some(1) && output.contains("no source other"), "{output}");
    let (code, output) = server.tidewire(&["sources", "resync", "rows", "--table", "sales.orders"]);
    assert!(code == Some(1) && output.contains(r#"no table "sales.orders""#), "{output}");
    assert!(run(&server, &["sources", "tables"]).starts_with("no tables"));

    assert_eq!(run(&server, &["sources", "pause", "rows"]), "paused rows\n");
    server.kill();
    server.start();
    let status = run(&server, &["status"]);
    assert!(status.contains("health degraded") && status.contains("SOURCE"), "{status}");
    assert_eq!(sources(&server)[0]["state"], "paused");
    assert_eq!(server.api().counter("tidewire_source_failing"), Some(1.0));
    let resumed = run(&server, &["sources", "resume", "rows", "--tree", TREE, "--json"]);
    assert_eq!(serde_json::from_str::<Value>(&resumed).ok(), Some(json!({"source": "rows", "tree": TREE})));

    server.configure(&[], &kafka("sources", "messages", port, "owner = 'b'"));
    server.hang_up();
    eventually("only the new source is left", 30, || {
        matches!(&sources(&server)[..], [only] if only["type"] == "kafka" && only["state"] == "standby")
            .then_some(())
    });
    assert!(run(&server, &["sources", "takeover", "messages"]).starts_with("a took over messages from b"));
    assert!(run(&server, &["sources", "list"]).contains("(owner a, no standby)"));
}

#[test]
fn a_sink_by_command_and_a_listed_source_cannot_form_a_loop() {
    let (mut server, port) = (Server::new("a"), free_port());
    server.configure(&[], &kafka("sources", "in", port, ""));
    server.start();
    let file = server.dir().join("sink.toml");
    let add = |more: &str| {
        std::fs::write(&file, kafka("sinks", "out", port, &format!("message_headers = []\n{more}")))
            .expect("written");
        server.tidewire(&["sinks", "add", file.to_str().expect("text")])
    };
    let (code, output) = add("");
    assert!(code == Some(2) && output.contains("would form a loop"), "{output}");
    assert_eq!(add("topic = 'other'").0, Some(0));

    server.configure(&[], &kafka("sources", "in", port, "topic = 'other'"));
    server.hang_up();
    eventually("the reload is refused", 30, || {
        run(&server, &["status"]).contains("would form a loop").then_some(())
    });
    assert_eq!(sources(&server)[0]["upstream"], format!("topic {TREE} at 127.0.0.1:{port}"));
}

#[test]
fn only_an_admin_manages_sources_and_a_limited_token_sees_only_those_of_its_trees() {
    let mut server = Server::new("a");
    let mut sections = kafka("sources", "in", free_port(), "") + "[[trees]]\nname = 'other'\n";
    let tokens = [("admin", ""), ("write", ""), ("read", "trees = ['other']")].map(|(role, trees)| {
        let file = server.dir().join(role);
        std::fs::write(&file, format!("a-token-for-the-role-{role}\n")).expect("written");
        sections += &format!("[[tokens]]\nname = '{role}'\nrole = '{role}'\n{trees}\nfile = {file:?}\n");
        file.to_str().expect("text").to_owned()
    });
    server.configure(&[], &sections);
    server.start();
    for command in [&["sources", "list"][..], &["sources", "pause", "in"]] {
        let codes =
            tokens.each_ref().map(|file| server.tidewire(&[command, &["--token-file", file]].concat()).0);
        assert_eq!(codes, [Some(0), Some(1), Some(1)], "{command:?}");
    }
    let visible = tokens.map(|file| run(&server, &["status", "--token-file", &file]).contains("SOURCE"));
    assert_eq!(visible, [true, true, false]);
}
