//! What real servers keep out of their logs: warnings about ordinary events, keys and values.

use std::process::Command;

use super::server::Server;
use super::sink_fields::Webhook;
use super::{TREE, eventually};

fn run(server: &Server, args: &[&str]) -> String {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
    output
}

fn replicate(from: &Server, to: &Server, tree: &str, key: &str) {
    run(from, &["put", tree, key, "value"]);
    eventually("the write arrives", 60, || to.api().on(tree).value(key));
}

fn await_line(server: &Server, text: &str) {
    eventually(text, 90, || server.log().contains(text).then_some(()));
}

fn warnings(server: &Server) -> Vec<String> {
    let is_warning = |line: &&str| matches!(line.split_whitespace().nth(1), Some("WARN" | "ERROR"));
    // Some systems cannot measure memory.
    server
        .log()
        .lines()
        .filter(is_warning)
        .filter(|line| !line.contains("memory limit"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn a_start_a_restart_and_a_new_tree_log_no_warning() {
    let [a, mut b] = Server::mesh(["a", "b"]);
    replicate(&a, &b, TREE, "started");

    b.terminate();
    b.ended(30);
    run(&a, &["put", TREE, "meanwhile", "value"]);
    b.start();
    replicate(&a, &b, TREE, "restarted");

    run(&a, &["trees", "create", "orders"]);
    await_line(&b, "has no tree");
    run(&b, &["trees", "create", "orders"]);
    replicate(&a, &b, "orders", "created");

    assert_eq!([warnings(&a), warnings(&b)].concat(), [""; 0]);
}

#[test]
fn a_lost_peer_causes_one_warning_for_all_trees() {
    let [a, mut b] = Server::mesh(["a", "b"]);
    run(&a, &["trees", "create", "orders"]);
    run(&b, &["trees", "create", "orders"]);
    replicate(&a, &b, "orders", "created");
    b.kill();
    for tree in [TREE, "orders"] {
        run(&a, &["put", tree, "waiting", "value"]);
    }
    await_line(&a, "cannot replicate with a peer");
    b.start();
    replicate(&a, &b, "orders", "returned");
    assert_eq!(warnings(&a).len(), 1, "{}", a.log());
}

#[test]
fn keys_and_values_stay_out_of_the_most_detailed_log() {
    let ([mut a, b], webhook) = (Server::mesh(["a", "b"]), Webhook::start());
    let sink = |name: &str, setting: &str| {
        format!(
            "[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'http'\nurl = '{}{name}'\n{setting}\n",
            webhook.url
        )
    };
    a.kill();
    a.configure(
        &[("b", b.replication_port())],
        &(sink("halts", "") + &sink("parks", "on_poison = 'dead_letter'")),
    );
    let mut command = Command::new("env");
    command.args(["RUST_LOG=trace", env!("CARGO_BIN_EXE_tidewire"), "serve", "-c"]).arg(a.config());
    a.start_with(command);

    run(&a, &["put", TREE, "hush-key", "hush-value, refused"]);
    await_line(&a, "record stored as a dead letter");
    await_line(&a, "the destination refuses the record");
    assert_ne!(a.tidewire(&["increment", TREE, "hush-key"]).0, Some(0));
    replicate(&b, &a, TREE, "hush-remote");
    run(&a, &["trace", TREE, "hush-key"]);
    run(&a, &["delete-range", TREE, "hush-r", "hush-s"]);
    run(&a, &["peers", "reseed", "b"]);
    await_line(&a, "seeded from a snapshot");

    let parts = ["the sink has halted", "`tidewire problems`", "fix the destination", "dead_letter"];
    let is_readable = |line: &String| parts.iter().all(|part| line.contains(part));
    assert!(warnings(&a).iter().any(is_readable), "a halt warns at once: {}", a.log());
    for line in (a.log() + &b.log()).lines() {
        assert!(!line.contains("hush"), "{line}");
    }
}
