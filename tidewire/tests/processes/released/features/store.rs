//! A site in a store whose owner was killed: a checkpoint, the journal after it, and a backup in the same store.
//!
//! The store is a directory. The objects have the same names and contents in every type of store.

use serde_json::{Value, json};

use super::site::Site;
use super::{Workspace, assert_facts};
use crate::processes::eventually;

/// A node with an empty data directory, not started yet.
fn node(workspace: &Workspace, name: &str) -> Site {
    let store = workspace.path("store");
    let settings = format!(
        "[stores.main]\ntype = 'dir'\npath = {store:?}\n[site]\nstore = 'main'\nnode = '{name}'\nlease = '5s'\n\
         [backup]\nstore = 'main'\n"
    );
    Site::new(workspace, "eu", name, &settings)
}

/// Starts a node, waits until it owns the site, and returns its epoch.
fn take_over(node: &mut Site) -> u64 {
    node.start();
    eventually("the node owns the site", 60, || {
        let status = node.server.api().json("/v1/status")?;
        let epoch = status["node"]["epoch"].to_string().trim_matches('"').parse().ok();
        epoch.filter(|_| status["node"]["role"] == "owner")
    })
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let mut owner = node(workspace, "a");
    owner.run_offline(&["site", "init", "-c", "tidewire.toml"]);
    take_over(&mut owner);
    owner.place_order("in-the-checkpoint", 1);
    owner.write(&json!([{"op": "add", "key": "cart", "elements": ["book", "pen"]}]));
    owner.append("paid", "one");
    assert_eq!(owner.consume("paid"), ["one"]);
    owner.snapshot();
    owner.run(&["backup", "whole"]);
    let backup = owner.facts();
    owner.stop();

    let epoch = take_over(&mut owner);
    owner.run(&["trees", "create", "added"]);
    owner.put("added", "key", "in the journal");
    owner.write(&json!([{"op": "remove", "key": "cart", "elements": ["pen"]}]));
    owner.append("paid", "two");
    owner.place_order("in-the-journal", 1);
    let facts = json!({"backup": backup, "site": owner.facts(), "epoch": epoch});
    owner.server.kill();
    // The node's machine is lost, so only the store is recorded.
    std::fs::remove_dir_all(&owner.folder).expect("removed");
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let mut owner = node(workspace, "b");
    // The store has a new path since it was unpacked.
    owner.run_offline(&["site", "init", "--from-copy", "-c", "tidewire.toml"]);
    assert!(take_over(&mut owner) > facts["epoch"].as_u64().expect("an epoch"), "the epoch rises");
    assert_facts("site", &owner.facts(), &facts["site"]);
    assert_eq!(owner.value("added", "key").as_deref(), Some("in the journal"));
    assert_eq!(owner.consume("paid"), ["two"], "the consumer resumes");
    owner.place_order("new", 1);
    owner.stop();

    let mut next = node(workspace, "c");
    take_over(&mut next);
    assert_eq!(next.sold(), 3, "the next node has the recorded orders and the new one");
    next.stop();

    let mut restored = Site::new(workspace, "eu", "restored", "");
    let data = restored.folder.join("data").display().to_string();
    next.run_offline(&[
        "restore",
        "whole",
        "--store",
        "main",
        "-c",
        "tidewire.toml",
        "--data-dir",
        &data,
        "--alone",
    ]);
    restored.start();
    assert_facts("backup", &restored.facts(), &facts["backup"]);
}
