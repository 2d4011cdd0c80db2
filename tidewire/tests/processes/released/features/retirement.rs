//! A retired site `ap`, whose stream, consumer and sink have passed to `eu`. Its own data directory is recorded too.
#![expect(clippy::disallowed_methods, reason = "reads the files of a real process")]

use serde_json::{Value, json};

use super::site::{Site, connect, converge, list, select};
use super::{Workspace, assert_facts};
use crate::processes::eventually;

const SINK: &str =
    "[[sinks]]\nname = 'export'\ntree = 'orders'\ntype = 'jsonl'\npath = 'export.jsonl'\nowner = 'ap'\n";

/// The keys that the sink has delivered on this site.
fn exported(site: &Site) -> Vec<String> {
    let text = std::fs::read_to_string(site.folder.join("export.jsonl")).unwrap_or_default();
    let changes = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    changes.map(|change| change["key"].as_str().expect("a key").to_owned()).collect()
}

fn await_export(site: &Site, key: &str) {
    eventually(&format!("the sink on {} delivers {key}", site.id()), 60, || {
        exported(site).iter().any(|exported| exported == key).then_some(())
    });
}

fn facts_with_roles(site: &Site) -> Value {
    let (mut facts, status) = (site.facts(), site.get("/v1/status"));
    let each = |name: &str, fields| list(&status[name]).iter().map(|item| select(item, fields)).collect();
    facts["members"] = each("members", &["id", "sealed"]);
    facts["sinks"] = each("sinks", &["name", "owner", "owner_epoch"]);
    facts["retirements"] = status["retirements"].clone();
    facts
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us, mut ap] = Site::mesh(workspace, ["eu", "us", "ap"], SINK);
    connect([&mut eu, &mut us, &mut ap]);
    ap.write(&json!([{"op": "increment", "key": "views", "by": 5}]));
    ap.append("paid", "one");
    assert_eq!(ap.consume("paid"), ["one"]);
    ap.append("paid", "two");
    converge(&[&eu, &us, &ap]);
    ap.server.kill();
    eventually("the survivors notice the loss and retire the site", 60, || {
        (eu.server.tidewire(&["peers", "retire", "ap"]).0 == Some(0)).then_some(())
    });
    eu.append("paid", "three");
    us.put("orders", "delivered", "by the heir");
    await_export(&eu, "delivered");
    eventually("the sink stores its position", 60, || {
        (eu.get("/v1/status")["sinks"][0]["state"] == "caught_up").then_some(())
    });
    eu.run(&["sinks", "pause", "export"]);
    us.put("orders", "pending", "for the sink");
    converge(&[&eu, &us]);
    eventually("the other survivor hears of the handover", 60, || {
        (us.get("/v1/status")["retirements"][0]["stage"] == "complete").then_some(())
    });
    let facts = json!({"eu": facts_with_roles(&eu), "us": facts_with_roles(&us)});
    eu.stop();
    us.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us, mut ap] = Site::mesh(workspace, ["eu", "us", "ap"], SINK);
    // One at a time, so that neither learns of the retirement from the other.
    for site in [&mut eu, &mut us] {
        site.start();
        assert_facts(site.id(), &facts_with_roles(site), &facts[site.id()]);
        site.stop();
    }
    connect([&mut eu, &mut us]);
    eu.append("paid", "new");
    assert_eq!(eu.consume("paid"), ["two", "three", "new"], "the inherited consumer resumes");

    let delivered = exported(&eu).len();
    // The file has a new path since it was unpacked.
    eu.run(&["sinks", "accept", "export"]);
    eu.run(&["sinks", "resume", "export"]);
    us.put("orders", "last", "1");
    await_export(&eu, "last");
    assert_eq!(exported(&eu)[delivered..], ["pending", "last"], "the inherited sink resumes");
    eu.write(&json!([{"op": "increment", "key": "views"}]));
    assert_eq!(eu.value("orders", "views").as_deref(), Some("6"), "the share of the retired site counts");

    ap.start();
    ap.server.await_metric("tidewire_retired", 1);
    let (status, body) = ap.server.api().on("orders").put("late", b"1").expect("a response");
    assert_eq!(status, 503, "the retired site accepted a write: {body}");
}
