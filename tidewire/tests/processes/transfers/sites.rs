//! [`Sites`]: three servers in a chain, with their backups.

use std::path::PathBuf;
use std::process::Command;

use super::super::api::Api;
use super::super::relay::Relay;
use super::super::server::{Server, free_port};
use super::{SITES, TREES};

pub(super) struct Sites {
    pub(super) servers: [Server; 3],
    /// Carry the links from `a` to `b` and from `b` to `c`, so that the test can cut them.
    pub(super) proxies: [Relay; 2],
}

/// Returns for each tree whether the server says that it is partially seeded, or `None` if the server does not answer.
pub(super) fn partially_seeded(api: &Api) -> Option<[bool; 2]> {
    let status = api.json("/v1/status")?;
    let trees = status["trees"].as_array()?;
    Some(
        TREES
            .map(|name| trees.iter().any(|tree| tree["name"] == name && !tree["partially_seeded"].is_null())),
    )
}

fn backup_dir(server: &Server) -> PathBuf {
    server.dir().join("backups")
}

/// Configures both trees and a backup directory. Each peer has a port if the server sends to it.
fn configure(server: &Server, peers: &[(&str, Option<u16>)]) {
    let mut more =
        format!("[backup]\ndir = \"{}\"\n[[trees]]\nname = \"{}\"\n", backup_dir(server).display(), TREES[1]);
    for (id, port) in peers {
        let link = port.map(|port| format!("url = \"http://127.0.0.1:{port}\"\nforward = true"));
        more += &format!("[[peers]]\nid = \"{id}\"\n{}\n", link.as_deref().unwrap_or("send = false"));
    }
    server.configure(&[], &more);
}

/// Restores the backup of `from` into the data directory of `into`.
fn restore(from: &Server, into: &Server, options: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("restore").arg(backup_dir(from).join("latest")).arg("--data-dir").arg(into.data_dir());
    let output = command.args(options).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

impl Sites {
    pub(super) fn start() -> Self {
        let mut servers = SITES.map(Server::new);
        let [a, b, c] = servers.each_ref().map(Server::replication_port);
        let (to_b, to_c) = (free_port(), free_port());
        let proxies = [(to_b, b), (to_c, c)]
            .map(|(own, target)| Relay::between(format!("127.0.0.1:{own}"), format!("127.0.0.1:{target}")));
        configure(&servers[0], &[("b", Some(to_b)), ("c", None)]);
        configure(&servers[1], &[("a", Some(a)), ("c", Some(to_c))]);
        configure(&servers[2], &[("a", None), ("b", Some(b))]);
        servers.iter_mut().for_each(Server::start);
        Self { servers, proxies }
    }

    /// Backs a running site up. Returns a server without peers that runs on the restored backup.
    pub(super) fn back_up(&self, at: usize) -> Server {
        let (server, mut copy) = (&self.servers[at], Server::new(SITES[at]));
        let (code, output) = server.tidewire(&["backup", "latest"]);
        assert_eq!(code, Some(0), "{output}");
        configure(&copy, &[]);
        restore(server, &copy, &["--alone"]);
        copy.start();
        copy
    }

    /// Replaces the data directory of a site that is down with its last backup, and starts it.
    pub(super) fn restore(&mut self, at: usize) {
        let server = &mut self.servers[at];
        std::fs::remove_dir_all(server.data_dir()).expect("removed");
        restore(server, server, &[]);
        server.start();
    }
}
