//! What clients and peers see of a site whose nodes are real processes on a shared directory.
#![expect(clippy::disallowed_methods, reason = "sets up files beside real processes")]

mod clusters;
mod exchange;
mod forwarding;
mod lifecycle;
mod mistakes;
mod peers;
mod redis;
mod security;
mod sources;
mod versions;

use std::process::Command;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::eventually;
use super::server::Server;

/// The directory that serves as the store of a test's nodes.
struct SharedStore(TempDir);

impl SharedStore {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    /// Configures a node without starting it. `more` continues the `[site]` section, and may add other sections.
    fn node(&self, cluster: &'static str, name: &str, more: &str) -> Server {
        let server = Server::new(cluster);
        let (path, port) = (self.0.path(), server.http_port());
        let site = format!(
            "[stores.shared]\ntype = \"dir\"\npath = {path:?}\n\
             [site]\nstore = \"shared\"\nnode = \"{name}\"\nurl = \"http://127.0.0.1:{port}\"\nlease = \"2s\"\n{more}"
        );
        server.configure(&[], &site);
        server
    }

    /// Makes every request to the store fail during `outage`, by replacing its directory with a link to itself.
    fn away_during(&self, outage: impl FnOnce()) {
        let (path, moved) = (self.0.path(), self.0.path().with_extension("away"));
        // The swap is atomic. An owner that found no directory would take the store for lost, and resign.
        let swap = || renameat_with(CWD, path, CWD, &moved, RenameFlags::EXCHANGE).expect("swapped");
        std::os::unix::fs::symlink(path, &moved).expect("linked");
        swap();
        outage();
        swap();
        std::fs::remove_file(&moved).expect("removed");
    }

    /// Starts the owner `a` and the standby `b` of a new cluster.
    fn pair(&self, more: &str) -> [Server; 2] {
        start_cluster(["a", "b"].map(|name| self.node("eu", name, more)))
    }
}

/// Creates a cluster and starts its nodes. The first one becomes the owner.
fn start_cluster<const N: usize>(mut nodes: [Server; N]) -> [Server; N] {
    let (code, output) = with_config(&nodes[0], &["site", "init"]);
    assert_eq!(code, Some(0), "{output}");
    nodes[0].start();
    await_takeovers(&nodes[0], 1);
    nodes[1..].iter_mut().for_each(Server::start);
    nodes
}

/// Runs a command with a node's configuration file, and returns its exit code and output.
fn with_config(node: &Server, args: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let output = command.args(args).arg("-c").arg(node.config()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Waits until a node has become the owner this many times in all.
fn await_takeovers(node: &Server, count: usize) {
    await_log(node, "serving as the owner", count);
}

fn await_log(node: &Server, line: &str, count: usize) {
    eventually(line, 30, || (node.log().matches(line).count() >= count).then_some(()));
}

/// Replaces text in a node's configuration file.
fn edit(node: &Server, old: &str, new: &str) {
    let text = std::fs::read_to_string(node.config()).expect("a configuration");
    assert!(text.contains(old), "{old} is not in {text}");
    std::fs::write(node.config(), text.replace(old, new)).expect("written");
}

fn add_listen_settings(node: &Server, settings: &str) {
    edit(node, "[listen]\n", &format!("[listen]\n{settings}\n"));
}

fn signal(node: &Server, signal: Signal) {
    let pid = Pid::from_raw(node.pid().try_into().expect("a process ID")).expect("not zero");
    kill_process(pid, signal).expect("a child of ours");
}

/// Stops a node's process with SIGSTOP, and waits until none of its threads runs.
fn freeze(node: &Server) {
    signal(node, Signal::STOP);
    eventually("the process is stopped", 10, || {
        let mut threads =
            std::fs::read_dir(format!("/proc/{}/task", node.pid())).expect("it exists").flatten();
        let is_stopped = |thread: std::fs::DirEntry| {
            std::fs::read_to_string(thread.path().join("status"))
                .map_or(true, |status| status.contains("(stopped)"))
        };
        threads.all(is_stopped).then_some(())
    });
}

fn hand_over(through: &Server) {
    let (code, output) = through.tidewire(&["nodes", "handover"]);
    assert_eq!(code, Some(0), "{output}");
}
