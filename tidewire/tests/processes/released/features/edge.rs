//! The folders that `init` and `invite --edge` write for an operator, a hub and a shop, with undelivered writes on both sites.
//!
//! Unlike in the other scenarios, the configuration files are part of the recording, and only their ports are replaced.
//! Every command runs with the recorded clock, so the certificates never expire.
#![expect(clippy::disallowed_methods, reason = "edits the files of real processes")]

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::site::{list, select};
use super::{Workspace, assert_facts};
use crate::processes::server::{Server, free_port, free_ports};
use crate::processes::{eventually, versions};

/// The ports of a site: for replication, HTTP and Redis.
const PORTS: u16 = 3;
const TREES: [&str; 2] = ["catalogue", "shop"];

/// The operator's folder `fleet`, and the copies of the sites' folders in `machines`.
struct Fleet<'a> {
    workspace: &'a Workspace,
    binary: PathBuf,
}

impl Fleet<'_> {
    /// A command whose arguments are separated by spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).current_dir(self.workspace.path(""));
        command.envs(self.workspace.clock.iter().flat_map(|clock| clock.environment()));
        command.env("TIDEWIRE_PROFILE", "fleet/profile.toml");
        command
    }

    /// Returns the standard output of a command, or all its output if it fails.
    fn try_run(&self, line: &str) -> Result<String, String> {
        let output = self.command(line).output().expect("the binary starts");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() { Ok(text) } else { Err(text + &String::from_utf8_lossy(&output.stderr)) }
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.try_run(line).expect(line)
    }

    /// Repeats a command until it prints `wanted`.
    fn await_output(&self, line: &str, wanted: &str) {
        eventually(&format!("`{line}` prints {wanted:?}"), 120, || {
            self.try_run(line).ok().filter(|output| output.contains(wanted))
        });
    }

    fn start(&self, site: &'static str) -> Server {
        if !self.workspace.path(&format!("machines/{site}")).exists() {
            let mut copy = Command::new("cp");
            copy.args(["-rp", &format!("fleet/{site}"), "machines/"]).current_dir(self.workspace.path(""));
            assert!(copy.status().expect("cp starts").success());
        }
        let mut server = Server::new(site);
        server.start_with(self.command(&format!("serve -c machines/{site}/tidewire.toml")));
        eventually(&format!("{site} serves its trees"), 60, || {
            self.try_run(&format!("scan catalogue --at {site}")).ok()
        });
        server
    }

    /// The keys of both trees with their values and versions, and the sinks.
    fn facts(&self, site: &str) -> Value {
        let parse = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
        let rows = |tree| self.run(&format!("scan {tree} --json --at {site}")).lines().map(parse).collect();
        let status = parse(&self.run(&format!("status --json --at {site}")));
        let sinks = list(&status["sinks"]).iter().map(|sink| select(sink, &["name", "tree", "state"]));
        json!({"rows": TREES.map(|tree| -> Value { rows(tree) }), "sinks": sinks.collect::<Value>()})
    }
}

fn stop(mut server: Server) {
    server.terminate();
    assert_eq!(server.ended(90).code(), Some(0), "{} did not stop cleanly", server.id());
}

/// Replaces each recorded port in the TOML files below `folder`.
fn replace_ports(folder: &Path, ports: &[(u16, u16)]) {
    for path in std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path()) {
        if path.is_dir() {
            replace_ports(&path, ports);
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            // One pass, because a new port may equal another recorded one.
            let replace = |piece: &str| {
                let new = |(old, new)| Some(format!("{new}\"{}", piece.strip_prefix(&format!("{old}\""))?));
                ports.iter().copied().find_map(new).unwrap_or_else(|| piece.to_owned())
            };
            let text = std::fs::read_to_string(&path).expect("text");
            std::fs::write(&path, text.split(':').map(replace).collect::<Vec<_>>().join(":"))
                .expect("written");
        }
    }
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let is_release = std::env::var_os("TIDEWIRE_RELEASE").is_some();
    let fleet =
        Fleet { workspace, binary: if is_release { versions::other() } else { versions::OWN.into() } };
    let (hub_port, shop_port) = (free_ports(PORTS), free_ports(PORTS));
    std::fs::create_dir(workspace.path("machines")).expect("created");
    fleet.run(&format!("init fleet hub=127.0.0.1:{hub_port} --tree catalogue --redis"));
    let hub = fleet.start("hub");
    fleet.run(&format!("invite shop=127.0.0.1:{shop_port} --edge --read catalogue"));
    // The sink is paused before the first write, so it never calls its address.
    let sink =
        format!("name = 'sales'\ntree = 'shop'\ntype = 'http'\nurl = 'http://127.0.0.1:{}/'\n", free_port());
    std::fs::write(workspace.path("sink.toml"), sink).expect("written");
    fleet.run("sinks add sink.toml");
    fleet.run("sinks pause sales");

    let shop = fleet.start("shop");
    fleet.run("put catalogue coffee 3.20");
    fleet.await_output("get catalogue coffee --at shop", "3.20");
    fleet.run("put shop sale-1 coffee --at shop");
    fleet.run("increment shop sold 1 --at shop");
    fleet.await_output("get shop sold", "1");
    stop(shop);

    fleet.run("put catalogue tea 2.80");
    fleet.run("increment shop sold 10");
    let hub_facts = fleet.facts("hub");
    stop(hub);

    let mut shop = fleet.start("shop");
    fleet.run("put shop sale-2 coffee --at shop");
    fleet.run("increment shop sold 100 --at shop");
    let shop_facts = fleet.facts("shop");
    shop.kill();
    json!({"ports": [hub_port, shop_port], "hub": hub_facts, "shop": shop_facts})
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let fleet = Fleet { workspace, binary: versions::OWN.into() };
    let recorded: [u16; 2] = serde_json::from_value(facts["ports"].clone()).expect("two ports");
    let moves = recorded.map(|port| (port, free_ports(PORTS)));
    let ports = moves.iter().flat_map(|(old, new)| (0..PORTS).map(move |next| (old + next, new + next)));
    replace_ports(&workspace.path(""), &ports.collect::<Vec<_>>());

    // Each site first starts alone, so that it shows only what it had stored.
    let hub = fleet.start("hub");
    assert_facts("hub", &fleet.facts("hub"), &facts["hub"]);
    stop(hub);
    let shop = fleet.start("shop");
    assert_facts("shop", &fleet.facts("shop"), &facts["shop"]);

    // The shop's applications keep their rights, and gain none.
    let till = |line: &str, token: &str| {
        let url = format!("https://127.0.0.1:{}", moves[1].1 + 1);
        let files = format!("--ca machines/shop/ca.crt --token-file machines/shop/{token}.token");
        let mut command = fleet.command(&format!("{line} --url {url} {files}"));
        command.env_remove("TIDEWIRE_PROFILE").output().expect("the binary starts").status.success()
    };
    assert!(till("increment shop sold 1000", "app") && till("get catalogue coffee", "read"));
    assert!(!till("put catalogue coffee 0", "app") && !till("put shop sale-1 void", "read"));

    let hub = fleet.start("hub");
    for site in ["hub", "shop"] {
        fleet.await_output(&format!("get shop sold --at {site}"), "1111");
        fleet.await_output(&format!("get shop sale-2 --at {site}"), "coffee");
        fleet.await_output(&format!("get catalogue tea --at {site}"), "2.80");
    }
    assert_eq!(fleet.facts("hub")["rows"], fleet.facts("shop")["rows"]);

    // Head office can change the shop, whose folder needs no edit for that.
    for line in
        ["trees create prices --all", "put prices cake 4.10", "edges set shop --read catalogue --read prices"]
    {
        fleet.run(line);
    }
    fleet.await_output("get prices cake --at shop", "4.10");

    // The operator's folder can still issue certificates and tokens.
    fleet.run(&format!("invite kiosk=127.0.0.1:{} --edge --read catalogue", free_ports(PORTS)));
    let kiosk = fleet.start("kiosk");
    fleet.await_output("get catalogue tea --at kiosk", "2.80");
    fleet.await_output("status", "2 edge sites: 2 connected");
    fleet.await_output("doctor", "no problems");
    for server in [kiosk, shop, hub] {
        stop(server);
    }
}
