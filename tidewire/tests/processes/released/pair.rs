//! [`Pair`]: two servers that exchange their trees; one feeds two files. Packed, unpacked, and asked what they hold.
#![expect(clippy::disallowed_methods, reason = "reads and writes files beside real processes")]

use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value, json};

use super::super::eventually;
use super::super::server::Server;
use super::clock::RecordedClock;

/// What is packed of each server; the second one has no sinks.
const EU: &[&str] = &["tidewire.toml", "data", "done.jsonl", "rests.jsonl", "backups", super::runtime::DUMP];
const US: &[&str] = &["tidewire.toml", "data"];

/// Of both; [`Pair::start`] fills in the addresses.
const LISTEN: &str = "[listen]\nhttp = \"\"\nreplication = \"\"\n";
/// The trees in the configuration files. Others are created by command.
pub(super) const TREES: &str = r#"
[[trees]]
name = "orders"
[[trees]]
name = "events"
partitions = 2
consistency = "eventual"
[[trees]]
name = "held"
interest = ["eu/"]
"#;
const SINKS_AND_BACKUPS: &str = r#"
[backup]
dir = "backups"
[[sinks]]
name = "done"
tree = "orders"
type = "jsonl"
path = "done.jsonl"
[[sinks]]
name = "rests"
tree = "orders"
type = "jsonl"
path = "rests.jsonl"
"#;
/// What is larger becomes a dead letter there.
const SMALL: &str = "[limits]\nmax_record_bytes = \"4KiB\"\n";

pub(super) struct Pair {
    pub(super) eu: Server,
    pub(super) us: Server,
}

impl Pair {
    /// Two servers with nothing in them, not started.
    pub(super) fn new() -> Self {
        let pair = Self { eu: Server::new("eu"), us: Server::new("us") };
        for (site, peer, more) in [(&pair.eu, "us", SINKS_AND_BACKUPS), (&pair.us, "eu", SMALL)] {
            let text = format!(
                "[cluster]\nid = \"{}\"\ndata_dir = \"data\"\n{LISTEN}{TREES}{more}[[peers]]\nid = \"{peer}\"\nurl = \"\"\n",
                site.id()
            );
            std::fs::write(site.config(), text).expect("written");
        }
        pair
    }

    /// Copies of two servers that were packed, not started.
    pub(super) fn unpack(folder: &Path, clock: &RecordedClock) -> Self {
        let mut pair = Self { eu: Server::new("eu"), us: Server::new("us") };
        for site in [&mut pair.eu, &mut pair.us] {
            site.set_environment(clock.environment());
            tar("-xzf", folder, site, &[]);
        }
        pair
    }

    /// Sets `values` for the trees in both files, with the smallest buffer, from the next start.
    pub(super) fn store_values(&self, storage: &str) {
        for site in [&self.eu, &self.us] {
            let text = std::fs::read_to_string(site.config()).expect("it has a file");
            let kept: String = text.split_inclusive('\n').filter(|line| !line.starts_with("value")).collect();
            let section = format!("[[trees]]\nvalues = '{storage}'\nvalue_buffer_bytes = '1KiB'\n");
            std::fs::write(site.config(), kept.replace("[[trees]]\n", &section)).expect("written");
        }
    }

    /// Packs both; they are stopped.
    pub(super) fn pack(&self, folder: &Path) {
        tar("-czf", folder, &self.eu, EU);
        tar("-czf", folder, &self.us, US);
    }

    /// Starts both with their files, at addresses of today, and waits until all links and sinks have caught up.
    pub(super) fn start(&mut self) {
        let ports = [self.us.replication_port(), self.eu.replication_port()];
        for (site, peer) in [&mut self.eu, &mut self.us].into_iter().zip(ports) {
            let text = std::fs::read_to_string(site.config()).expect("it has a file");
            let (http, replication) = (site.http_port(), site.replication_port());
            let line = |line: &str| match line.split(" = ").next() {
                Some("http") => format!("http = \"127.0.0.1:{http}\"\n"),
                Some("replication") => format!("replication = \"127.0.0.1:{replication}\"\n"),
                Some("url") => format!("url = \"http://127.0.0.1:{peer}\"\n"),
                _ => format!("{line}\n"),
            };
            std::fs::write(site.config(), text.lines().map(line).collect::<String>()).expect("written");
            let mut command = site.command();
            command.args(["serve", "-c", "tidewire.toml"]).current_dir(site.dir());
            site.start_with(command);
        }
        self.settle();
    }

    /// Waits until every link has caught up, in both directions, and every sink that is not paused.
    pub(super) fn settle(&self) {
        let links = |site: &Server| {
            let peers = site.api().peers().unwrap_or_default();
            let caught_up = |peer: &&Value| {
                ["eu", "us"].contains(&peer["id"].as_str().unwrap_or_default())
                    && peer["state"] == "caught_up"
            };
            let trees = site.api().json("/v1/status")?["trees"].as_array()?.len();
            (trees >= 3 && peers.iter().filter(caught_up).count() == 2 * trees).then_some(())
        };
        let sinks = || {
            let status = self.eu.api().json("/v1/status")?;
            let settled = |sink: &Value| sink["state"] == "caught_up" || sink["state"] == "paused";
            status["sinks"].as_array()?.iter().all(settled).then_some(())
        };
        eventually("all links and sinks catch up", 60, || {
            links(&self.eu).and_then(|()| links(&self.us)).and_then(|()| sinks())
        });
    }

    /// Tells both to stop; fails if one does not do so cleanly.
    pub(super) fn stop(&mut self) {
        for site in [&mut self.eu, &mut self.us] {
            site.terminate();
            assert_eq!(site.ended(90).code(), Some(0), "{} did not stop cleanly", site.id());
        }
    }

    /// What a sink of the first server has written, line by line.
    pub(super) fn lines(&self, sink: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(self.eu.dir().join(format!("{sink}.jsonl"))).expect("it writes");
        let whole = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
        whole.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
    }
}

/// What no later version may change: contents, versions, digests, positions, dead letters, orders about peers and sinks.
pub(super) fn facts(site: &Server) -> Value {
    let ask = |path: &str| site.api().json(path).expect("the server answers with 200");
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let status = ask("/v1/status");
    let mut trees = Map::new();
    for tree in list(&status["trees"]) {
        let name = tree["name"].as_str().expect("a name");
        let page = ask(&format!("/v1/trees/{name}/keys?limit=10000"));
        assert!(page["next"].is_null() && page["next_base64"].is_null(), "{name} has more than one page");
        let row = |entry: &Value| {
            let bytes = || format!("base64:{}", entry["key_base64"].as_str().expect("a key"));
            let key = entry["key"].as_str().map_or_else(bytes, ToOwned::to_owned);
            (key, json!([entry["value_base64"], entry["version"]]))
        };
        let facts = json!({
            "scan": list(&page["entries"]).iter().map(row).collect::<Map<_, _>>(),
            "digest": ask(&format!("/v1/trees/{name}/digest"))["digest"],
            "entries": tree["entries"],
            "partitions": tree["partitions"],
            "interest": list(&tree["interest"]),
            "next": tree["log"]["next"],
            "snapshot": !tree["snapshot"].is_null(),
            "dead_letters": ask(&format!("/v1/admin/trees/{name}/dead-letters"))["dead_letters"],
        });
        trees.insert(name.to_owned(), facts);
    }
    let sorted = |named: &str, facts: &[&str]| {
        let mut all = list(&status[named]);
        all.sort_by_key(|one| one[facts[0]].to_string());
        all.iter().map(|one| facts.iter().map(|fact| one[*fact].clone()).collect()).collect::<Vec<Value>>()
    };
    json!({
        "cluster": status["cluster"],
        "trees": trees,
        "members": sorted("members", &["id", "source", "paused", "sealed"]),
        "sinks": sorted("sinks", &["name", "state"]),
    })
}

/// Runs `tar` on the archive of a server, from its folder.
fn tar(what: &str, folder: &Path, site: &Server, files: &[&str]) {
    let archive = folder.join(format!("{}.tar.gz", site.id()));
    let status = Command::new("tar").arg(what).arg(&archive).args(files).current_dir(site.dir()).status();
    assert!(status.expect("tar is there").success(), "tar {what} {}", archive.display());
}
