//! Two open sagas, a committed one and an aborted one, on two sites and in a backup.

use serde_json::{Value, json};

use super::site::{BACKUPS, Site, connect, converge, order, select};
use super::{Workspace, assert_facts};

/// The name of each saga, and the quantity that it orders.
const SAGAS: [(&str, u32); 4] = [("open", 1), ("to-abort", 10), ("committed", 100), ("aborted", 1000)];

fn facts_with_sagas(site: &Site) -> Value {
    let mut facts = site.facts();
    for (name, _) in SAGAS {
        let saga = site.get(&format!("/v1/sagas/{name}"));
        facts["sagas"][name] = select(&saga, &["site", "state", "deadline_ms", "steps", "trees", "version"]);
    }
    facts
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], BACKUPS);
    connect([&mut eu, &mut us]);
    for (name, quantity) in SAGAS {
        eu.post(&format!("/v1/sagas/{name}/prepare?step=reserve&timeout=30d"), &order(name, quantity));
    }
    converge(&[&eu, &us]);
    // The first steps are in a snapshot, and the rest is in the log.
    eu.snapshot();
    us.snapshot();
    let step = json!({"trees": {"orders": {
        "if": [{"key": "payment", "value": "made"}],
        "ops": [
            {"op": "add", "key": "tags", "elements": ["gift"]},
            {"op": "set_fields", "key": "address", "fields": {"city": "Oslo"}},
            {"op": "set_scores", "key": "rank", "scores": {"ada": 2}},
            {"op": "push", "key": "queue", "values": ["one"]},
            {"op": "delete", "key": "payment"},
        ],
    }}});
    eu.post("/v1/sagas/open/prepare?step=pay", &step);
    eu.post("/v1/sagas/committed/commit", &Value::Null);
    eu.post("/v1/sagas/aborted/abort", &Value::Null);
    converge(&[&eu, &us]);
    eu.run(&["backup", "whole"]);
    let facts = facts_with_sagas(&eu);
    eu.stop();
    us.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], BACKUPS);
    us.start();
    assert_facts("us", &facts_with_sagas(&us), facts);
    connect([&mut eu, &mut us]);
    finish_sagas(&eu, facts);
    converge(&[&eu, &us]);
    eu.stop();
    us.stop();
    finish_sagas(&eu.restore(workspace), facts);
}

fn finish_sagas(site: &Site, facts: &Value) {
    assert_facts(&site.folder.display().to_string(), &facts_with_sagas(site), facts);
    // Repeating a step or a commit changes nothing.
    site.post("/v1/sagas/open/prepare?step=reserve", &order("open", 1));
    let repeated = site.post("/v1/sagas/committed/commit", &Value::Null);
    assert_eq!(repeated["version"], facts["sagas"]["committed"]["version"]);
    for (request, expected) in
        [("aborted/commit", 409), ("committed/abort", 409), ("open/commit", 412), ("to-abort/abort", 200)]
    {
        let (status, body) = site.server.api().admin("POST", &format!("/v1/sagas/{request}"));
        assert_eq!(status, expected, "{request}: {body}");
    }
    site.put("orders", "payment", "made");
    site.post("/v1/sagas/open/commit?steps=2", &Value::Null);
    let expected = json!({
        "open": "placed", "committed": "placed", "tags": "gift", "address": "city=Oslo", "rank": "ada=2", "queue": "one",
    });
    assert_eq!((site.values(), site.sold()), (expected, 101));
}
