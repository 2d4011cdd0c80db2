//! One object of a running site is deleted from a real store, and its owner is killed. The standby has to serve every
//! write, or name the object and a way out that works.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire::site::Store;
use tidewire_core::random::Random;

use super::super::server::Server;
use super::super::{TREE, pause, sized};
use super::nodes::{LEASE, store_settings, tidewire};
use super::wait_for;

/// The number of sites that run at once.
const PARALLEL_SITES: usize = 4;

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_lost_object_loses_no_write_on_minio() {
    run("minio");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_lost_object_loses_no_write_on_postgres() {
    run("postgres");
}

/// Loses the first object of each kind, or in a full run every object, each in a site of its own.
fn run(store: &str) {
    let mut outcomes = BTreeMap::<_, usize>::new();
    let mut kinds = vec!["descriptor", "checkpoints/", "pieces/", "journal/"];
    kinds.extend((sized(0, 1) == 1).then_some("nodes/"));
    for index in 0..sized(1, usize::MAX) {
        let mut left = Vec::new();
        for kinds in kinds.chunks(PARALLEL_SITES) {
            let results = std::thread::scope(|scope| {
                let runs: Vec<_> =
                    kinds.iter().map(|kind| scope.spawn(move || lose(store, kind, index))).collect();
                runs.into_iter().map(|run| run.join().expect("the site passes")).collect::<Vec<_>>()
            });
            for (kind, outcome) in kinds.iter().zip(results) {
                let Some(outcome) = outcome else { continue };
                *outcomes.entry((*kind, outcome)).or_default() += 1;
                left.push(*kind);
            }
        }
        assert!(index > 0 || left == kinds, "a site lacks a kind of object: {outcomes:?}");
        kinds = left;
        if kinds.is_empty() {
            break;
        }
    }
    println!("passed on {store}: {outcomes:?}");
}

/// Two nodes, and their part of the store.
struct Site {
    nodes: [Server; 2],
    store: Arc<dyn Store>,
    runtime: tokio::runtime::Runtime,
}

impl Site {
    fn start(store: &str) -> Self {
        let (nodes, settings) = (["eu"; 2].map(Server::new), new_prefix(store));
        nodes.iter().enumerate().for_each(|(index, node)| configure(node, index, &settings));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let config = toml::from_str(&settings).expect("the settings of a store");
        let store = runtime.block_on(async { tidewire_connectors::stores::open(&config) }).expect("it opens");
        let mut site = Self { nodes, store, runtime };
        succeed(&site.nodes[0], &["site", "init"]);
        serve(&mut site.nodes[0]);
        await_owner(&site.nodes[0]);
        serve(&mut site.nodes[1]);
        site
    }

    fn write(&self, keys: std::ops::Range<u32>) {
        for key in keys {
            let put = || {
                self.nodes[0].api().wrote(&format!("key-{key}"), "x").then_some(()).ok_or_else(String::new)
            };
            wait_for("a write succeeds", put);
        }
    }

    /// Waits until the descriptor records every slot. Until then, the loss of the last few cannot be detected.
    fn await_recorded_end(&self) {
        wait_for("the descriptor records the last slot", || {
            let (bytes, _) =
                self.runtime.block_on(self.store.get("eu/descriptor")).expect("read").expect("it exists");
            let descriptor: serde_json::Value = serde_json::from_slice(&bytes).expect("JSON");
            let journal = &descriptor["journals"][0];
            let last =
                self.objects("journal/").pop().and_then(|name| name.rsplit('/').next()?.parse::<u64>().ok());
            (journal["confirmed"].as_u64() > last).then_some(()).ok_or_else(|| descriptor.to_string())
        });
    }

    fn objects(&self, kind: &str) -> Vec<String> {
        let mut names = self.runtime.block_on(self.store.list("eu/", "")).expect("listed");
        names.retain(|name| name.starts_with(&format!("eu/{kind}")));
        names
    }
}

/// Loses the object number `index` of a kind, and returns what the standby did. Returns `None` if there is no such object.
fn lose(store: &str, kind: &str, index: usize) -> Option<&'static str> {
    let mut site = Site::start(store);
    site.write(0..4);
    let (status, body) = site.nodes[0].api().admin("POST", &format!("/v1/admin/trees/{TREE}/snapshot"));
    assert_eq!(status, 200, "{body}");
    site.write(4..10);
    site.await_recorded_end();
    // Time for the standby's note, and for the deletion of the slots before the checkpoint.
    pause(500);
    let object = site.objects(kind).into_iter().nth(index)?;
    site.runtime.block_on(site.store.delete(&object)).expect("deleted");
    let [owner, standby] = &mut site.nodes;
    owner.kill();

    let serves = wait_for("the standby takes over or exits", || match standby.runs() {
        true => is_owner(standby).map(|()| true),
        false => Ok(false),
    });
    if serves {
        assert_eq!(standby.api().scan().len(), 10, "without {object}");
        return Some("served");
    }
    let log = standby.log();
    assert!(log.contains(&object) && log.contains("site init --from-node"), "without {object}: {log}");
    configure(owner, 0, &new_prefix(store));
    succeed(owner, &["site", "init", "--from-node", "--alone"]);
    std::fs::remove_dir_all(owner.data_dir()).expect("removed");
    serve(owner);
    await_owner(owner);
    assert_eq!(owner.api().scan().len(), 10, "after the loss of {object}");
    assert!(owner.api().wrote("later", "x"));
    Some("refused and restored")
}

fn new_prefix(store: &str) -> String {
    store_settings(store, &format!("site_{:x}", Random::from_os().id()))
}

fn configure(node: &Server, index: usize, store: &str) {
    let url = format!("http://127.0.0.1:{}", node.http_port());
    let site =
        format!("store = \"main\"\nnode = \"node-{index}\"\nurl = \"{url}\"\nlease = \"{:?}\"", 2 * LEASE);
    node.configure(&[], &format!("[site]\n{site}\n[stores.main]\n{store}"));
}

fn succeed(node: &Server, arguments: &[&str]) {
    let output = tidewire(node, arguments).output().expect("the binary runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

fn serve(node: &mut Server) {
    let command = tidewire(node, &["serve"]);
    node.start_with(command);
}

fn is_owner(node: &Server) -> Result<(), String> {
    let status = node.api().json("/v1/status").unwrap_or_default();
    if status["node"]["role"] == "owner" && status["trees"].is_array() {
        Ok(())
    } else {
        Err(status.to_string())
    }
}

fn await_owner(node: &Server) {
    wait_for("the node owns the site", || is_owner(node));
}
