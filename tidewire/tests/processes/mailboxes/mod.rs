//! Sites that replicate through mailboxes, without ever connecting to each other.
#![expect(clippy::disallowed_methods, reason = "sets up and carries real files next to real processes")]

mod commands;
mod damage;
mod encryption;
mod large_writes;
mod leftovers;
mod monitoring;
mod read_prefixes;
mod taking_turns;
mod upgrades;

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::eventually;
use super::server::Server;

const SECRET: &str = "5f0c1a7e9b3d4c68a2e1f7b0d9c3e845\n";

/// Returns a `[[peers]]` section. `place` has the keys of the mailbox other than its secret and its interval.
fn peer(server: &Server, id: &str, place: &str) -> String {
    let secret = server.dir().join(format!("{id}.secret"));
    std::fs::write(&secret, SECRET).expect("written");
    format!(
        "[[peers]]\nid = {id:?}\nmailbox = {{ {place}, secret_file = {secret:?}, interval = \"20ms\" }}\n"
    )
}

/// Creates a directory in `parent`, and returns its path as a TOML string.
fn folder(parent: &Path, name: &str) -> String {
    std::fs::create_dir_all(parent.join(name)).expect("created");
    format!("{:?}", parent.join(name))
}

/// Returns the messages in the folder of a channel, oldest first.
fn messages(channel: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(channel).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| entry.path()).filter(|path| path.extension().is_none()).collect();
    paths.sort();
    paths
}

/// Returns the bundles in a mailbox, oldest first.
fn bundles(mailbox: &Path) -> Vec<PathBuf> {
    messages(&mailbox.join("t.bundles"))
}

/// Returns the writes in a bundle from `sender` to `peer`, as `peers read-bundles` prints them.
fn read_bundle(sender: &Server, peer: &str, bundle: &Path) -> String {
    let mut command = sender.command();
    command.args(["peers", "read-bundles", "--secret-file"]).arg(sender.dir().join(format!("{peer}.secret")));
    let output = command.arg(bundle).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("lines of JSON")
}

/// Runs a command that must succeed, and returns its output.
fn run(server: &Server, line: &str) -> String {
    let (code, output) = server.tidewire(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(0), "{line}: {output}");
    output.trim_end().to_owned()
}

/// Runs a command that must fail with a message that contains `expected`.
fn refuse(server: &Server, args: &[&str], expected: &str) {
    let (code, output) = server.tidewire(args);
    assert!(code != Some(0) && output.contains(expected), "{args:?}: {output}");
}

fn stop(server: &mut Server) {
    server.terminate();
    assert!(server.ended(60).success());
}

fn await_value(server: &Server, tree: &str, key: &str, value: &str) {
    let what = format!("{} has {key} = {value}", server.id());
    eventually(&what, 60, || (server.api().on(tree).value(key)? == value).then_some(()));
}

/// Waits until all links in one direction between a site and a peer meet a condition, and returns the first.
fn await_links(
    server: &Server,
    peer: &str,
    direction: &str,
    what: &str,
    holds: impl Fn(&Value) -> bool,
) -> Value {
    let deadline = super::now() + std::time::Duration::from_secs(60);
    loop {
        let mut links = server.api().peers().unwrap_or_default();
        links.retain(|link| link["id"] == peer && link["direction"] == direction);
        if !links.is_empty() && links.iter().all(&holds) {
            return links.swap_remove(0);
        }
        assert!(super::now() < deadline, "{}: {what}: {links:?}", server.id());
        super::pause(10);
    }
}

fn health(server: &Server) -> Value {
    server.api().json("/v1/status").expect("it answers")["health"].clone()
}

/// Waits until the health of a site has a reason that contains `text`.
fn await_reason(server: &Server, text: &str) {
    eventually(text, 60, || health(server)["reasons"].to_string().contains(text).then_some(()));
}

fn await_health(server: &Server) {
    eventually("the site is healthy", 60, || (health(server)["state"] == "ok").then_some(()));
    eventually("the site is ready", 60, || (server.api().json("/readyz")?["ready"] == true).then_some(()));
}
