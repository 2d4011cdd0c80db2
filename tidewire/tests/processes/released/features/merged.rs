//! Merged values and a key stream, on two sites and in a backup and a dump.

use serde_json::{Value, json};

use super::site::{BACKUPS, Site, connect, converge, list, rejoin};
use super::{Workspace, assert_facts};
use crate::processes::pause;

/// The same concurrent writes are made under three prefixes. They end up in a snapshot, in the log, and not yet exchanged.
const STAGES: [&str; 3] = ["snapshot", "log", "unsent"];
/// A deadline in the year 2100.
const DEADLINE_MS: u64 = 4_102_444_800_000;
const DUMP: &str = "orders.jsonl.zst";

/// Writes operations whose keys get the stage as a prefix.
fn write_in(site: &Site, stage: &str, mut operations: Value) {
    for operation in operations.as_array_mut().expect("an array") {
        operation["key"] = format!("{stage}/{}", operation["key"].as_str().expect("a key")).into();
    }
    site.write(&operations);
}

/// Compares some keys of a stage. Null stands for a key that is absent.
#[track_caller]
fn assert_stage(actual: &Value, stage: &str, expected: &Value) {
    for (key, value) in expected.as_object().expect("an object") {
        assert_eq!(&actual[format!("{stage}/{key}")], value, "{stage}/{key}");
    }
}

/// Creates a value of each type, and then changes it on both sites while their links are paused.
fn write_concurrently(eu: &Site, us: &Site, stage: &str) {
    let (earlier, later) = ((DEADLINE_MS - 86_400_000).to_string(), DEADLINE_MS.to_string());
    let shared = json!([
        {"op": "increment", "key": "views", "by": 10},
        {"op": "increment", "key": "reset", "by": 10},
        {"op": "increment", "key": "rebased", "by": 10},
        {"op": "add", "key": "cart", "elements": ["book", "pen"]},
        {"op": "set_fields", "key": "user", "fields": {"name": "first", "old": "1"}},
        {"op": "set_scores", "key": "board", "scores": {"ada": 0.5, "alan": 9}},
        {"op": "push", "key": "recent", "values": ["first", "second"]},
        {"op": "increment", "key": "forever"},
        {"op": "expire", "key": "forever", "deadline_ms": later},
        {"op": "set", "key": "session", "value": "kept", "deadline_ms": earlier},
        {"op": "set", "key": "logout", "value": "in", "deadline_ms": earlier},
    ]);
    write_in(eu, stage, shared);
    eu.place_order(&format!("{stage}/order"), 1);
    converge(&[eu, us]);
    eu.run(&["peers", "pause", "us"]);
    us.run(&["peers", "pause", "eu"]);
    for (site, by) in [(eu, 3_u32), (us, 4)] {
        let (id, deadline) = (site.id(), (DEADLINE_MS - u64::from(by)).to_string());
        let on_both = json!([
            {"op": "increment", "key": "views", "by": by},
            {"op": "increment", "key": "price", "by": f64::from(by) / 4.0},
            {"op": "add", "key": "cart", "elements": [id]},
            {"op": "set_fields", "key": "user", "fields": {"name": id, id: "1"}},
            {"op": "increment", "key": "user", "element": "visits", "by": by},
            {"op": "increment_score", "key": "board", "element": "ada", "by": by},
            {"op": "pop", "key": "recent"},
            {"op": "expire", "key": "session", "deadline_ms": deadline},
            {"op": "expire", "key": "cart", "deadline_ms": deadline},
        ]);
        write_in(site, stage, on_both);
        // The next write has a later timestamp, which decides the field `name`.
        pause(100);
    }
    let on_us = json!([
        {"op": "increment", "key": "reset", "by": 2},
        {"op": "increment", "key": "rebased", "by": 2},
        {"op": "add", "key": "cart", "elements_base64": ["cGVu", "/w=="]},
        {"op": "increment_score", "key": "board", "element": "alan", "by": 2},
        {"op": "push", "key": "recent", "values": ["us"], "end": "front"},
        {"op": "add", "key": "mixed", "elements": ["member"]},
        {"op": "persist", "key": "forever"},
        {"op": "expire", "key": "logout", "deadline_ms": later},
    ]);
    write_in(us, stage, on_us);
    let on_eu = json!([
        {"op": "delete", "key": "reset"},
        {"op": "set", "key": "rebased", "value": "100"},
        {"op": "remove", "key": "cart", "elements": ["book", "pen"]},
        {"op": "remove", "key": "user", "elements": ["old"]},
        {"op": "remove", "key": "board", "elements": ["alan"]},
        {"op": "push", "key": "recent", "values": ["eu"]},
        {"op": "increment", "key": "mixed"},
        {"op": "delete", "key": "logout"},
    ]);
    write_in(eu, stage, on_eu);
}

/// Writes a key of the key stream `parts`.
fn put_part(site: &Site, number: u32) {
    site.put("orders", &format!("part/{number:03}"), &format!("p{number}\n"));
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], BACKUPS);
    connect([&mut eu, &mut us]);
    put_part(&eu, 0);
    put_part(&eu, 1);
    eu.run(&["streams", "create", "parts", "--keys", "part/", "--type", "text/plain", "--tree", "orders"]);
    assert_eq!(eu.consume("parts"), ["p0", "p1"]);
    // One item is pending, and one comes after a gap.
    put_part(&us, 2);
    put_part(&us, 4);

    write_concurrently(&eu, &us, "snapshot");
    rejoin(&mut eu, &mut us);
    eu.snapshot();
    us.snapshot();
    write_concurrently(&eu, &us, "log");
    rejoin(&mut eu, &mut us);
    eu.run(&["backup", "whole"]);
    eu.run(&["dump", "orders", DUMP]);
    let mut facts = json!({"backup": eu.facts(), "dump": eu.values(), "deadlines": eu.deadlines()});
    write_concurrently(&eu, &us, "unsent");
    for site in [&mut eu, &mut us] {
        facts[site.id()] = site.facts();
        site.stop();
    }
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], BACKUPS);
    for site in [&mut eu, &mut us] {
        site.start();
        assert_facts(site.id(), &site.facts(), &facts[site.id()]);
        let status = site.get("/v1/status");
        assert!(
            list(&status["trees"]).iter().all(|tree| !tree["snapshot"].is_null()),
            "a snapshot is unused"
        );
    }
    rejoin(&mut eu, &mut us);
    STAGES.iter().for_each(|stage| continue_stage(&eu, &us, stage));
    fill_the_gap(&eu);
    eu.stop();
    us.stop();

    let restored = eu.restore(workspace);
    assert_facts("backup", &restored.facts(), &facts["backup"]);
    let mut loaded = Site::new(workspace, "loaded", "loaded", "");
    loaded.start();
    loaded.run(&["load", "orders", &eu.folder.join(DUMP).display().to_string()]);
    assert_eq!(loaded.values(), facts["dump"]);
    assert_eq!(loaded.deadlines(), facts["deadlines"]);
    for copy in [&restored, &loaded] {
        write_in(copy, "log", json!([{"op": "increment", "key": "views"}]));
        assert_stage(&copy.values(), "log", &json!({"views": "18"}));
        fill_the_gap(copy);
    }
}

/// Checks how the concurrent writes were merged, and that new writes build on the recorded contributions.
fn continue_stage(eu: &Site, us: &Site, stage: &str) {
    let merged = json!({
        "views": "17", "reset": "2", "rebased": "102", "price": "1.75", "cart": "eu pen us /w==",
        "user": "eu=1 name=us us=1 visits=7", "board": "alan=2 ada=7.5", "recent": "us second eu",
        "mixed": "member", "session": "kept", "forever": "1", "logout": null,
    });
    let deadline = (DEADLINE_MS - 3).to_string();
    for site in [eu, us] {
        assert_stage(&site.values(), stage, &merged);
        assert_stage(
            &site.deadlines(),
            stage,
            &json!({"session": deadline, "cart": deadline, "forever": null}),
        );
    }
    // Each site adds to its old totals, and removes what the other had written.
    for (site, other) in [(eu, us), (us, eu)] {
        let operations = json!([
            {"op": "increment", "key": "views"},
            {"op": "increment", "key": "reset"},
            {"op": "increment_score", "key": "board", "element": "ada"},
            {"op": "remove", "key": "cart", "elements": [other.id()]},
            {"op": "remove", "key": "user", "elements": [other.id()]},
            {"op": "push", "key": "recent", "values": ["new"]},
        ]);
        write_in(site, stage, operations);
    }
    converge(&[eu, us]);
    let continued = json!({
        "views": "19", "reset": "4", "board": "alan=2 ada=9.5", "cart": "pen /w==",
        "user": "name=us visits=7", "recent": "us second eu new new",
    });
    assert_stage(&us.values(), stage, &continued);
}

fn fill_the_gap(site: &Site) {
    put_part(site, 3);
    assert_eq!(site.consume("parts"), ["p2", "p3", "p4"], "the consumer of the key stream resumes");
}
