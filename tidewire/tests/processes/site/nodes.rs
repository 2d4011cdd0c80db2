//! [`Nodes`]: the three processes of the site, and its peer.
#![expect(clippy::disallowed_methods, reason = "writes the configuration files of real processes")]

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tidewire_core::random::Random;

use super::super::TREE;
use super::super::api::Api;
use super::super::kafka::PARTITIONS;
use super::super::kafka::broker::Broker;
use super::super::server::Server;
use super::wait_for;

/// The shortest lease that a bucket allows.
pub(super) const LEASE: Duration = Duration::from_secs(2);
pub(super) const TREES: [&str; 2] = [TREE, "u"];
const SITE: &str = "eu";
const PEER: &str = "us";

pub(super) struct Nodes {
    nodes: [Server; 3],
    pub(super) peer: Server,
    pub(super) topic: String,
}

impl Nodes {
    /// Creates a site in a new part of a store that `scripts/stores` has started, and starts all processes.
    pub(super) fn start(store: &str, broker: &Broker) -> Self {
        let name = format!("site_{:x}", Random::from_os().id());
        let mut all =
            Self { nodes: [SITE; 3].map(Server::new), peer: Server::new(PEER), topic: name.clone() };
        let shared = format!(
            "[stores.main]\n{}\
             [[sinks]]\nname = \"kafka\"\ntree = \"{TREE}\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{name}\"\n\
             partitions = {PARTITIONS}\ndelivery = \"exactly_once\"\nowner = \"{SITE}\"\n\
             [[trees]]\nname = \"{}\"\n",
            store_settings(store, &name),
            broker.address,
            TREES[1]
        );
        for (index, node) in all.nodes.iter().enumerate() {
            let site = format!(
                "[site]\nstore = \"main\"\nnode = \"node-{index}\"\nurl = \"http://127.0.0.1:{}\"\nlease = \"{LEASE:?}\"\n",
                node.http_port()
            );
            node.configure(&[(PEER, all.peer.replication_port())], &(site + &shared));
        }
        let [first, others @ ..] =
            all.nodes.each_ref().map(|node| format!("http://127.0.0.1:{}", node.replication_port()));
        let peer = format!("[[peers]]\nid = \"{SITE}\"\nurl = \"{first}\"\nother_urls = {others:?}\n");
        all.peer.configure(&[], &format!("{peer}[[trees]]\nname = \"{}\"\n", TREES[1]));

        let init = tidewire(&all.nodes[0], &["site", "init"]).output().expect("the binary runs");
        assert!(init.status.success(), "site init: {}", String::from_utf8_lossy(&init.stderr));
        let serve_peer = tidewire(&all.peer, &["serve"]);
        all.peer.start_with(serve_peer);
        (0..3).for_each(|index| all.start_node(index));
        all
    }

    pub(super) fn api(&self, index: usize) -> Api {
        self.nodes[index].api()
    }

    pub(super) fn start_node(&mut self, index: usize) {
        let serve = tidewire(&self.nodes[index], &["serve"]);
        self.nodes[index].start_with(serve);
    }

    pub(super) fn kill_and_wipe(&mut self, index: usize) {
        self.nodes[index].kill();
        std::fs::remove_dir_all(self.nodes[index].data_dir()).expect("the data directory is removed");
    }

    pub(super) fn pause(&self, index: usize) {
        self.signal(index, Signal::STOP);
    }

    pub(super) fn wake(&self, index: usize) {
        self.signal(index, Signal::CONT);
    }

    fn signal(&self, index: usize, signal: Signal) {
        let pid = i32::try_from(self.nodes[index].pid()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, signal).expect("the node runs");
    }

    /// Waits until exactly one node says that it is the owner.
    pub(super) fn await_owner(&self) -> usize {
        self.await_owner_among(&[0, 1, 2])
    }

    /// Waits until a node other than `former` is the owner. It does not contact `former`.
    pub(super) fn await_successor(&self, former: usize) -> usize {
        self.await_owner_among(&[(former + 1) % 3, (former + 2) % 3])
    }

    fn await_owner_among(&self, candidates: &[usize]) -> usize {
        wait_for("one node is the owner", || {
            let responses: Vec<_> = candidates
                .iter()
                .map(|&index| (index, self.api(index).admin("GET", "/readyz?owner&sinks=false")))
                .collect();
            let owners: Vec<_> = responses.iter().filter(|(_, (status, _))| *status == 200).collect();
            if let [(owner, _)] = owners[..] { Ok(*owner) } else { Err(format!("{responses:?}")) }
        })
    }

    /// Waits until the current owner has delivered changes to Kafka, so that a fault interrupts a working sink.
    pub(super) fn await_deliveries(&self) {
        wait_for("the sink delivers", || {
            let sink = &self.api(0).json("/v1/status").unwrap_or_default()["sinks"][0];
            (sink["delivered"].as_u64() > Some(0)).then_some(()).ok_or_else(|| sink.to_string())
        });
    }

    /// Checks that the peer has the same data, and got there without a snapshot or a complaint about the site's log.
    pub(super) fn check_peer(&self, owner: usize) {
        for tree in TREES {
            wait_for("the peer has the same data", || {
                let digests = [self.api(owner), self.peer.api()].map(|api| api.on(tree).digest());
                (digests[0].is_some() && digests[0] == digests[1])
                    .then_some(())
                    .ok_or_else(|| format!("{digests:?}"))
            });
        }
        assert_eq!(
            self.peer.api().counter("tidewire_reseeds_total"),
            Some(0.0),
            "the peer needed a snapshot"
        );
        let log = self.peer.log();
        let is_alarming = |line: &&str| {
            ["ERROR", "went back", "two processes", "link refused"].iter().any(|word| line.contains(word))
        };
        let alarming: Vec<&str> = log.lines().filter(is_alarming).collect();
        assert!(alarming.is_empty(), "the peer noticed more than a reconnect: {alarming:#?}");
    }

    pub(super) fn await_health(&self, owner: usize) {
        for api in [self.api(owner), self.peer.api()] {
            wait_for("health is ok", || {
                let health = &api.json("/v1/status").unwrap_or_default()["health"];
                (health["state"] == "ok").then_some(()).ok_or_else(|| health.to_string())
            });
        }
    }
}

/// Returns a command for a server's configuration. It has no environment, and so no credentials but the test's own.
pub(super) fn tidewire(server: &Server, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.env_clear().args(arguments).arg("-c").arg(server.config());
    command
}

/// Returns the settings of one of the running stores, with `name` as its table or prefix.
pub(super) fn store_settings(store: &str, name: &str) -> String {
    let dir = std::env::var("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`");
    let text = std::fs::read_to_string(Path::new(&dir).join("stores.toml")).expect("the stores' settings");
    let file: toml::Table = text.parse().expect("TOML");
    let mut settings = file["stores"][store].as_table().expect("a section").clone();
    if store == "postgres" {
        settings.insert("table".into(), name.into());
    } else {
        let url = format!("{}/{name}", settings["url"].as_str().expect("a URL"));
        settings.insert("url".into(), url.into());
    }
    settings.to_string()
}
