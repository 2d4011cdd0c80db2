//! [`Server`]: one process of `tidewire serve` with a directory of its own, ended and reaped with its handle.
#![expect(clippy::disallowed_methods, reason = "sets up and reads real files beside a real process")]

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
pub(super) use tidewire_test_features::ports::{free_port, free_ports};

use super::api::Api;
use super::{TREE, eventually};

/// A server, running or not.
#[derive(Debug)]
pub(super) struct Server {
    id: &'static str,
    dir: TempDir,
    http: u16,
    replication: u16,
    starts: usize,
    child: Option<Child>,
    environment: Vec<(&'static str, String)>,
    binary: PathBuf,
}

impl Server {
    /// A server that knows no peers and is not started.
    pub(super) fn new(id: &'static str) -> Self {
        Self::within(id, &std::env::temp_dir())
    }

    /// Like [`new`](Self::new), with the server's directory in `parent`.
    pub(super) fn within(id: &'static str, parent: &Path) -> Self {
        let dir = tempfile::tempdir_in(parent).expect("a directory");
        let (http, replication) = (free_port(), free_port());
        let binary = env!("CARGO_BIN_EXE_tidewire").into();
        let server =
            Self { id, dir, http, replication, starts: 0, child: None, environment: Vec::new(), binary };
        server.configure(&[], "");
        server
    }

    /// Servers that all exchange writes with each other. Returns once all links are up.
    pub(super) fn mesh<const N: usize>(ids: [&'static str; N]) -> [Self; N] {
        let mut servers = ids.map(Self::new);
        let peers = servers.each_ref().map(|server| (server.id, server.replication));
        for server in &mut servers {
            let others: Vec<_> = peers.iter().filter(|peer| peer.0 != server.id).copied().collect();
            server.configure(&others, "");
            server.start();
        }
        for server in &servers {
            ids.iter().filter(|id| **id != server.id).for_each(|id| server.await_link_to(id));
        }
        servers
    }

    /// Servers of which each takes from the one before it and sends on to the next, in a circle. Returns once all links
    /// are up.
    pub(super) fn ring<const N: usize>(ids: [&'static str; N]) -> [Self; N] {
        let mut servers = ids.map(Self::new);
        let ports = servers.each_ref().map(|server| (server.id, server.replication));
        for (at, server) in servers.iter_mut().enumerate() {
            let (next, before) = (ports[(at + 1) % N], ports[(at + N - 1) % N]);
            server.configure(&[], "");
            let mut text = read(&server.config());
            text += &format!(
                "[[peers]]\nid = \"{}\"\nurl = \"http://127.0.0.1:{}\"\nforward = true\n\
                 [[peers]]\nid = \"{}\"\nsend = false\n",
                next.0, next.1, before.0
            );
            std::fs::write(server.config(), text).expect("written");
            server.start();
        }
        for (at, server) in servers.iter().enumerate() {
            server.await_link_to(ids[(at + 1) % N]);
        }
        servers
    }

    /// Waits until the link that sends to `peer` is up and has nothing left to send.
    fn await_link_to(&self, peer: &str) {
        let api = self.api();
        eventually(&format!("the link from {} to {peer} is caught up", self.id), 60, || {
            api.peer(peer, "send").filter(|link| link["state"] == "caught_up")
        });
    }

    /// Writes the configuration file.
    pub(super) fn configure(&self, peers: &[(&str, u16)], more: &str) {
        let mut text = format!(
            "[cluster]\nid = \"{}\"\ndata_dir = \"{}\"\n[listen]\nhttp = \"127.0.0.1:{}\"\nreplication = \"127.0.0.1:{}\"\n\
             [limits]\ndrain_budget = \"10s\"\n{more}\n[[trees]]\nname = \"{TREE}\"\n",
            self.id,
            self.data_dir().display(),
            self.http,
            self.replication,
        );
        for (id, port) in peers {
            text += &format!("[[peers]]\nid = \"{id}\"\nurl = \"http://127.0.0.1:{port}\"\n");
        }
        std::fs::write(self.config(), text).expect("written");
    }

    /// From the next start on it holds the keys with these prefixes alone. After [`configure`](Self::configure).
    pub(super) fn hold(&self, prefixes: &[&str]) {
        let text = read(&self.config());
        let kept = text.lines().filter(|line| !line.starts_with("interest = "));
        let tree = format!("name = \"{TREE}\"");
        let told = |line: &str| {
            let interest = if line == tree { format!("interest = {prefixes:?}\n") } else { String::new() };
            format!("{line}\n{interest}")
        };
        std::fs::write(self.config(), kept.map(told).collect::<String>()).expect("written");
    }

    pub(super) fn id(&self) -> &'static str {
        self.id
    }

    /// The folder with everything that is its own.
    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn config(&self) -> PathBuf {
        self.dir.path().join("tidewire.toml")
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    pub(super) fn replication_port(&self) -> u16 {
        self.replication
    }

    pub(super) fn http_port(&self) -> u16 {
        self.http
    }

    /// The id of the running process.
    pub(super) fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    /// Resident memory of the running process, in KiB.
    pub(super) fn resident_kib(&self) -> u64 {
        self.proc_status("VmRSS:")
    }

    /// How many threads the running process has.
    pub(super) fn threads(&self) -> u64 {
        self.proc_status("Threads:")
    }

    /// Counts how often the process's threads go to sleep during `wait`. Each thread is compared with itself, because
    /// one that ends takes its whole count out of a sum.
    pub(super) fn switches_during(&self, wait: impl FnOnce()) -> u64 {
        let before = self.switches_by_thread();
        wait();
        let after = self.switches_by_thread();
        after.iter().map(|(thread, count)| count - before.get(thread).unwrap_or(&0)).sum()
    }

    fn switches_by_thread(&self) -> BTreeMap<PathBuf, u64> {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.pid())).expect("it runs");
        let counts = tasks.flatten().filter_map(|task| {
            let count = number(&read(&task.path().join("status")), "voluntary_ctxt_switches:")?;
            Some((task.path(), count))
        });
        counts.collect()
    }

    fn proc_status(&self, name: &str) -> u64 {
        number(&read(Path::new(&format!("/proc/{}/status", self.pid()))), name).expect("a number")
    }

    /// Sets environment variables for every later [`command`](Self::command), including the server's own.
    pub(super) fn set_environment(&mut self, environment: Vec<(&'static str, String)>) {
        self.environment = environment;
    }

    /// Chooses another binary for every later [`command`](Self::command), including the server's own.
    #[cfg(all(feature = "kafka", feature = "postgres"))]
    pub(super) fn set_binary(&mut self, binary: PathBuf) {
        self.binary = binary;
    }

    /// The binary with this server's environment, and no arguments yet.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Runs the command line against it: exit code, and what was said.
    pub(super) fn tidewire(&self, args: &[&str]) -> (Option<i32>, String) {
        let url = format!("http://127.0.0.1:{}", self.http_port());
        let output = self.command().args(args).args(["--url", &url]).output();
        let output = output.expect("it runs");
        let said =
            String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        (output.status.code(), said)
    }

    pub(super) fn api(&self) -> Api {
        Api::new(self.http)
    }

    /// Starts it and waits until it listens.
    pub(super) fn start(&mut self) {
        self.start_with(self.serve_command());
    }

    /// Starts it without waiting.
    pub(super) fn launch(&mut self) {
        self.spawn(self.serve_command());
    }

    fn serve_command(&self) -> Command {
        let mut command = self.command();
        command.arg("serve").arg("-c").arg(self.config());
        command
    }

    fn spawn(&mut self, mut command: Command) {
        assert!(self.child.is_none(), "{} runs already", self.id);
        self.starts += 1;
        let file = File::create(self.log_path(self.starts)).expect("a log file");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(file).env_remove("RUST_LOG");
        self.child = Some(command.spawn().expect("the binary starts"));
    }

    /// Starts it by a command that ends in the server, and waits until it listens.
    pub(super) fn start_with(&mut self, command: Command) {
        self.spawn(command);
        let log = self.log_path(self.starts);
        eventually(&format!("{} listens", self.id), 60, || {
            let said = read(&log);
            let ended = self.child.as_mut().and_then(|child| child.try_wait().expect("a child of ours"));
            assert!(ended.is_none(), "{} ended with {ended:?}:\n{said}", self.id);
            // A transport listens before the client ports are served.
            let is_ready = |line: &str| line.contains("listening") && !line.contains("transport listening");
            said.lines().any(is_ready).then_some(())
        });
    }

    fn log_path(&self, start: usize) -> PathBuf {
        self.dir.path().join(format!("stderr.{start}"))
    }

    /// What every process of this server has said so far.
    pub(super) fn log(&self) -> String {
        (1..=self.starts).map(|start| read(&self.log_path(start))).collect()
    }

    /// SIGKILL, and reaped.
    pub(super) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("a child of ours");
            child.wait().expect("a child of ours");
        }
    }

    /// SIGTERM, without waiting.
    pub(super) fn terminate(&self) {
        let pid = Pid::from_child(self.child.as_ref().expect("it runs"));
        kill_process(pid, Signal::TERM).expect("a child of ours");
    }

    /// SIGHUP, without waiting.
    pub(super) fn hang_up(&self) {
        let pid = Pid::from_child(self.child.as_ref().expect("it runs"));
        kill_process(pid, Signal::HUP).expect("a child of ours");
    }

    /// Sends SIGHUP, and waits until the server has applied its configuration.
    pub(super) fn reload(&self) {
        self.reload_until("configuration read again");
    }

    /// Sends SIGHUP, and waits until the log contains `line` once more.
    pub(super) fn reload_until(&self, line: &str) {
        let before = self.log().matches(line).count();
        self.hang_up();
        eventually(line, 60, || (self.log().matches(line).count() > before).then_some(()));
    }

    /// Waits until a metric has a value. Metrics are updated after the work that they count becomes visible.
    pub(super) fn await_metric(&self, name: &str, value: u32) {
        let has_value = || self.api().counter(name) == Some(f64::from(value));
        eventually(&format!("{name} is {value} on {}", self.id), 60, || has_value().then_some(()));
    }

    /// How it ended; fails if it has not within so many seconds.
    pub(super) fn ended(&mut self, seconds: u64) -> ExitStatus {
        let child = self.child.as_mut().expect("it runs");
        let status = eventually("the process ends", seconds, || child.try_wait().expect("a child of ours"));
        self.child = None;
        status
    }

    /// Whether the process is still there.
    pub(super) fn runs(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().expect("a child of ours").is_none())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            println!("--- log of {}\n{}", self.id, tail(&self.log()));
        }
    }
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// A number behind a name, at the beginning of a line.
fn number(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().trim_end_matches(" kB").parse().ok()
}

/// The last lines, for people.
fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(40)..].join("\n")
}
