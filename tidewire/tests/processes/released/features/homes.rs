//! A tree whose home has moved from `eu` to `us`, with Redis streams and long members in a snapshot, in the log and in a dump.

use serde_json::{Value, json};

use super::site::{Site, connect, converge, list};
use super::{Workspace, assert_facts};
use crate::processes::eventually;

const STAGES: [&str; 2] = ["snapshot", "log"];
const DUMP: &str = "orders.jsonl.zst";

fn sites(workspace: &Workspace) -> [Site; 2] {
    let mut sites = Site::mesh(workspace, ["eu", "us"], "");
    sites.iter_mut().for_each(|site| site.tree_settings = "home = 'eu'");
    sites
}

/// A member that is stored under its digest, because it does not fit into a key.
fn long_member() -> String {
    "long".repeat(1_500)
}

fn accepts_writes(site: &Site) -> bool {
    site.server.api().on("orders").wrote("probe", site.id())
}

fn write_in(site: &Site, stage: &str) {
    eventually("the home accepts writes", 60, || accepts_writes(site).then_some(()));
    let long = long_member();
    site.redis().check(&[
        (&format!("XADD {stage}:events 1-0 state new"), "$3 1-0"),
        (&format!("XADD {stage}:events 2-0 state paid"), "$3 2-0"),
        (&format!("XADD {stage}:events 3-0 state sent"), "$3 3-0"),
        (&format!("XDEL {stage}:events 1-0 3-0"), ":2"),
        (&format!("ZADD {stage}:due 1.5 {long}"), ":1"),
        (&format!("HSET {stage}:jobs {long} waiting"), ":1"),
    ]);
}

fn facts_with_home(site: &Site) -> Value {
    let homes: Value =
        list(&site.get("/v1/status")["homes"]).iter().map(|home| home["home"].clone()).collect();
    json!({"homes": homes, "digest": site.digest("orders")})
}

/// Reads and changes the values of both stages.
fn continue_on(site: &Site) {
    let long = long_member();
    for stage in STAGES {
        site.redis().check(&[
            (&format!("XRANGE {stage}:events - +"), "*1 *2 $3 2-0 *2 $5 state $4 paid"),
            // The stream remembers the ID of its last entry, which was deleted.
            (&format!("XADD {stage}:events 3-* state returned"), "$3 3-1"),
            (&format!("ZRANGE {stage}:due 0 -1"), &format!("*1 ${} {long}", long.len())),
            (&format!("ZINCRBY {stage}:due 1 {long}"), "$3 2.5"),
            (&format!("HGET {stage}:jobs {long}"), "$7 waiting"),
        ]);
    }
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us] = sites(workspace);
    connect([&mut eu, &mut us]);
    write_in(&eu, "snapshot");
    converge(&[&eu, &us]);
    eu.snapshot();
    us.snapshot();
    eu.run(&["trees", "move", "orders", "--to", "us"]);
    write_in(&us, "log");
    converge(&[&eu, &us]);
    us.run(&["dump", "orders", DUMP]);
    let facts = facts_with_home(&us);
    assert_eq!(facts["homes"], json!(["us"]));
    // A clean stop may write a snapshot.
    eu.server.kill();
    us.server.kill();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us] = sites(workspace);
    // One at a time, so that neither learns of the move from the other.
    for site in [&mut eu, &mut us] {
        site.start();
        assert_facts(site.id(), &facts_with_home(site), facts);
        site.stop();
    }
    connect([&mut eu, &mut us]);
    eventually("the home accepts writes", 60, || accepts_writes(&us).then_some(()));
    assert!(!accepts_writes(&eu), "the former home accepted a write");
    continue_on(&us);
    us.run(&["trees", "move", "orders", "--to", "eu"]);
    eventually("the home moves back", 60, || accepts_writes(&eu).then_some(()));

    let mut loaded = Site::new(workspace, "loaded", "loaded", "");
    loaded.start();
    loaded.run(&["load", "orders", &format!("../us/{DUMP}")]);
    continue_on(&loaded);
}
