//! A paused sink of stream items with a standby. One of its pending items has been trimmed, and is only in the log.
#![expect(clippy::disallowed_methods, reason = "reads the files of a real process")]

use serde_json::Value;

use super::site::{Site, connect, converge};
use super::{Workspace, assert_facts};
use crate::processes::{eventually, pause};

const SINK: &str = "[[sinks]]\nname = 'events'\ntree = 'orders'\ntype = 'jsonl'\npath = 'events.jsonl'\n\
                    streams = ['outbox/**']\nowner = 'eu'\n";

/// Waits until the sink has delivered `last` on this site, and returns all items that it has delivered there.
fn delivered_through(site: &Site, last: &str) -> Vec<String> {
    eventually(&format!("the sink on {} delivers {last}", site.id()), 60, || {
        let text = std::fs::read_to_string(site.folder.join("events.jsonl")).ok()?;
        let item =
            |line| Some(serde_json::from_str::<Value>(line).ok()?["value"].as_str()?.trim().to_owned());
        Some(text.lines().filter_map(item).collect::<Vec<_>>())
            .filter(|items| items.iter().any(|item| item == last))
    })
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us] = Site::mesh(workspace, ["eu", "us"], SINK);
    connect([&mut eu, &mut us]);
    eu.append("outbox/eu", "one");
    eu.append("other", "ignored");
    assert_eq!(delivered_through(&eu, "one"), ["one"]);
    // The owner reports its progress to the standby once a second.
    pause(3_000);
    eu.run(&["sinks", "pause", "events"]);
    eu.append("outbox/eu", "two");
    eu.append("outbox/eu", "three");
    let (status, body) = eu.server.api().admin("DELETE", "/v1/trees/orders/streams/outbox/eu?before=3");
    assert!(status < 300, "{status}: {body}");
    converge(&[&eu, &us]);
    us.append("outbox/us", "four");
    converge(&[&eu, &us]);
    let facts = eu.facts();
    eu.stop();
    us.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    for (index, command, earlier) in [(0, "resume", &["one"][..]), (1, "takeover", &[])] {
        let copy = workspace.copy();
        let mut sites = Site::mesh(&copy, ["eu", "us"], SINK);
        connect(sites.each_mut());
        let site = &sites[index];
        assert_facts(site.id(), &site.facts(), facts);
        if command == "resume" {
            // The file has a new path since it was unpacked.
            site.run(&["sinks", "accept", "events"]);
        }
        site.run(&["sinks", command, "events"]);
        site.append("outbox/us", "new");
        assert_eq!(
            delivered_through(site, "new"),
            [earlier, &["two", "three", "four", "new"]].concat(),
            "{command}"
        );
    }
}
