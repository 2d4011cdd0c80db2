//! The `trace` command: shows the last write of a key, and which sites, sinks and readers have it.

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::process::ExitCode;

use serde::Deserialize;
use tidewire_cluster::status::SiteLink;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_cluster::trace::{DeliveryTrace, KeyTrace, SiteTrace, TracedWrite};
use time::OffsetDateTime;

use super::client::{Client, tree_path};
use super::closed_pipe::IgnoreClosedPipe;
use super::data::KeyArgs;
use super::table::{Table, bytes_for_people};

/// Runs `trace`. The exit code is 1 if the site knows no write of the key.
pub fn trace(args: &KeyArgs, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    let (client, key) = (Client::new(&args.connection)?, args.key.as_bytes());
    let raw = client.json(&tree_path(&args.tree, "trace"), &[("key", key)])?;
    let trace = KeyTrace::deserialize(&raw).map_err(|error| client.not_understood(&error))?;
    let mut out = IgnoreClosedPipe(out);
    if args.connection.json {
        writeln!(out, "{raw}")?;
    } else {
        write!(out, "{}", text(&on_one_line(&String::from_utf8_lossy(key)), &trace))?;
    }
    out.flush()?;
    Ok(ExitCode::from(u8::from(trace.write.is_none())))
}

fn text(key: &str, trace: &KeyTrace) -> String {
    let state = trace.state.describe();
    let mut text = format!("{key} in {} on {} {state}\n", trace.tree, trace.site);
    if let Some(write) = &trace.write {
        text += &write_lines(write);
        text += &format!("\n{}", site_table(&trace.sites));
    }
    for (heading, deliveries) in
        [("SINK", &trace.sinks), ("READER", &trace.readers), ("CONSUMER", &trace.consumers)]
    {
        if !deliveries.is_empty() {
            text += &format!("\n{}", delivery_table(heading, deliveries));
        }
    }
    if !trace.waiting.is_empty() {
        text += &format!("\n{}", waiting_table(trace));
    }
    if !trace.waiting_complete {
        text += "\nMore writes of this key may be waiting; see `tidewire status`.\n";
    }
    text
}

fn write_lines(write: &TracedWrite) -> String {
    let dot = match &write.dot {
        Some(dot) => dot.as_str(),
        None if write.seeded => "none: the write came with a seed or a replayed dead letter",
        None => "none: the record has been trimmed from the log",
    };
    let written = format!("{} on {}", utc(write.hlc_ms), write.origin);
    let facts = [
        ("version", Some(write.version.clone())),
        ("written", Some(written)),
        ("dot", Some(dot.to_owned())),
        ("type", write.value_type.clone()),
        ("size", write.value_bytes.map(bytes_for_people)),
        ("expiry", write.deadline_ms.as_ref().and_then(|deadline| deadline.parse().ok()).map(utc)),
    ];
    let lines =
        facts.into_iter().filter_map(|(name, fact)| Some(format!("  {name:<8} {}\n", on_one_line(&fact?))));
    lines.collect()
}

fn site_table(sites: &[SiteTrace]) -> Table {
    let mut table = Table::new(["SITE", "STATE", "DETAILS"]);
    for site in sites {
        let state = site.state.describe();
        table.row([
            site.site.clone(),
            state.to_owned(),
            site.links.first().map(link_text).unwrap_or_default(),
        ]);
        for link in site.links.iter().skip(1) {
            table.row([String::new(), String::new(), link_text(link)]);
        }
    }
    table
}

fn link_text(link: &SiteLink) -> String {
    let since = link.since_ms.map(|since| format!(" since {}", utc(since))).unwrap_or_default();
    let reason = link.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    let stale = if link.stale { " (last known)" } else { "" };
    format!("link from {}{stale}: {}{since}{reason}", link.from, link.state.replace('_', " "))
}

fn delivery_table(heading: &str, deliveries: &[DeliveryTrace]) -> Table {
    let mut table = Table::new([heading, "STATE", "DETAILS"]);
    for delivery in deliveries {
        let state = delivery.state.describe();
        let owner =
            delivery.owner.as_ref().map(|owner| format!("{owner} delivers, and this site is a standby"));
        let details: Vec<String> = owner.into_iter().chain(delivery.reason.clone()).collect();
        table.row([delivery.name.clone(), state.to_owned(), details.join("; ")]);
    }
    table
}

fn waiting_table(trace: &KeyTrace) -> Table {
    let mut table = Table::new(["NEWER WRITE", "OPERATION", "WAITING SINCE", "REASON"]);
    for write in &trace.waiting {
        let reason = match &write.dead_letter {
            Some(dot) => format!("dead letter {dot}: {}", write.reason),
            None => write.reason.clone(),
        };
        table.row([write.version.clone(), write.op.replace('_', " "), utc(write.since_ms), reason]);
    }
    table
}

/// Formats milliseconds since 1970 as a date and time.
fn utc(millis: u64) -> String {
    match OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000) {
        Ok(at) => format!("{} {:02}:{:02}:{:02} UTC", at.date(), at.hour(), at.minute(), at.second()),
        Err(_) => format!("{millis} ms after 1970"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_names_who_lacks_the_write_and_why() {
        let json = serde_json::json!({
            "site": "eu", "tree": "orders", "state": "live", "waiting_complete": true,
            "write": {"op": "set", "version": "7@eu", "origin": "eu", "hlc_ms": 86_400_000, "seeded": false, "value_bytes": 4},
            "sites": [
                {"site": "eu", "state": "has", "links": []},
                {"site": "us", "state": "lacks", "links": [
                    {"from": "eu", "to": "us", "state": "connecting", "reason": "no\nroute", "since_ms": 1_000, "reported_by": "eu"},
                    {"from": "ap", "to": "us", "state": "working", "reported_by": "ap", "stale": true},
                ]},
            ],
            "sinks": [{"name": "out", "state": "pending", "owner": "us"}],
            "readers": [],
            "waiting": [{"op": "delete_range", "version": "8@ap", "since_ms": 0, "dead_letter": "ap/1/2", "reason": "stale"}],
        });
        let shown = text("k", &KeyTrace::deserialize(&json).expect("a trace"));
        for part in [
            "k in orders on eu has a value\n",
            "written  1970-01-02 00:00:00 UTC on eu\n",
            "trimmed from the log",
            "lacks it  link from eu: connecting since 1970-01-01 00:00:01 UTC: no\\nroute\n",
            "link from ap (last known): working\n",
            "pending  us delivers",
            "delete range",
            "dead letter ap/1/2: stale",
        ] {
            assert!(shown.contains(part), "{part:?} is not in\n{shown}");
        }
        assert!(!shown.contains("READER") && !shown.contains("expiry"), "{shown}");
    }
}
