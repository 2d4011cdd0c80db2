//! Changes of deadlines that race with other writes, in a tree that merges deadlines.

use serde_json::{Value, json};

use super::site::{Site, connect, converge, rejoin};
use super::{Workspace, assert_facts};
use crate::processes::{eventually, pause};

/// The same races are made under three prefixes. They end up in a snapshot, in the log, and not yet exchanged.
const STAGES: [&str; 3] = ["snapshot", "log", "unsent"];
/// A deadline in the year 2100.
const DEADLINE_MS: u64 = 4_102_444_800_000;

fn race(eu: &Site, us: &Site, stage: &str) {
    let (mut at_eu, mut at_us) = (eu.redis(), us.redis());
    at_eu.check(&[
        (&format!("INCR {stage}:deleted"), ":1"),
        (&format!("PEXPIREAT {stage}:deleted {DEADLINE_MS}"), ":1"),
        (&format!("SET {stage}:replaced old"), "+OK"),
    ]);
    converge(&[eu, us]);
    eu.run(&["peers", "pause", "us"]);
    us.run(&["peers", "pause", "eu"]);
    at_eu.check(&[
        (&format!("DEL {stage}:deleted"), ":1"),
        (&format!("SET {stage}:replaced new"), "+OK"),
        (&format!("INCR {stage}:created"), ":1"),
    ]);
    // The writes of `us` have later timestamps.
    pause(100);
    at_us.check(&[
        (&format!("INCRBY {stage}:deleted 2"), ":3"),
        (&format!("PEXPIREAT {stage}:replaced {DEADLINE_MS}"), ":1"),
        (&format!("INCRBY {stage}:created 2"), ":2"),
        (&format!("PEXPIREAT {stage}:created {DEADLINE_MS}"), ":1"),
    ]);
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], "");
    connect([&mut eu, &mut us]);
    let merges =
        |site: &Site| site.get("/v1/status")["awaited_upgrades"].as_array().is_none_or(Vec::is_empty);
    eventually("both sites merge deadlines", 60, || (merges(&eu) && merges(&us)).then_some(()));
    race(&eu, &us, "snapshot");
    rejoin(&mut eu, &mut us);
    eu.snapshot();
    us.snapshot();
    race(&eu, &us, "log");
    rejoin(&mut eu, &mut us);
    race(&eu, &us, "unsent");
    let facts = json!({"eu": eu.facts(), "us": us.facts()});
    eu.server.kill();
    us.server.kill();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], "");
    for site in [&mut eu, &mut us] {
        site.start();
        assert_facts(site.id(), &site.facts(), &facts[site.id()]);
    }
    rejoin(&mut eu, &mut us);
    for (site, stage) in [&eu, &us].into_iter().flat_map(|site| STAGES.map(|stage| (site, stage))) {
        site.redis().check(&[
            (&format!("GET {stage}:deleted"), "$1 2"),
            (&format!("PEXPIRETIME {stage}:deleted"), &format!(":{DEADLINE_MS}")),
            (&format!("GET {stage}:replaced"), "$3 new"),
            (&format!("PEXPIRETIME {stage}:replaced"), ":-1"),
            (&format!("GET {stage}:created"), "$1 3"),
            (&format!("PEXPIRETIME {stage}:created"), ":-1"),
        ]);
    }
}
