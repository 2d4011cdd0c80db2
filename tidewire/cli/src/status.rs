//! The `status` command: prints a server's status as tables or as JSON.

mod edge_sites;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use serde::Deserialize;
use tidewire_cluster::status::{
    BackupStatus, ComparisonStatus, Direction, HealthProblem, HealthState, HomeStatus, Lag, MemoryStatus,
    PeerState, PeerStatus, ProblemSeverity, RefusedStatus, Status, TreeStatus, problem_kinds,
};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::tree::Feature;

use super::client::{Client, Connection};
use super::table::{Table, bytes_for_people, counted, seconds_for_people};
use super::{nodes, sinks};

#[derive(Debug, clap::Args)]
pub struct StatusArgs {
    /// List every tree and link, including those that need no attention
    #[arg(long)]
    full: bool,
    /// Print one line for each site of the profile
    #[arg(long, conflicts_with_all = ["at", "url", "full"])]
    all: bool,
    #[command(flatten)]
    connection: Connection,
}

pub fn status(args: &StatusArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let connection = &args.connection;
    if args.all {
        return super::setup::all_sites::status(connection, out);
    }
    let (raw, mut status) = fetch(&connection.or_running_site()?)?;
    if connection.json {
        writeln!(out, "{raw}")?;
        return Ok(());
    }
    let edges = if args.full { String::new() } else { edge_sites::summarize(&mut status) };
    let totals =
        (!args.full && status.trees.len() > summary::MANY_TREES).then(|| summary::shorten(&mut status));
    write_health(&status, totals.is_some(), out)?;
    write_vitals(&status, out)?;
    write_notes(&status, out)?;
    write!(out, "{edges}")?;
    write_tables(&status, args.full, totals.as_deref(), out)
}

/// Prints the first line, the problems and the notices.
fn write_health(status: &Status, is_summary: bool, out: &mut dyn Write) -> std::io::Result<()> {
    let problems = &status.problems;
    let uptime = seconds_for_people(status.uptime_seconds);
    let health = serde_json::to_value(status.health.state).unwrap_or_default();
    writeln!(
        out,
        "site {}  health {}  version {}  up {uptime}  boot {}",
        on_one_line(&status.cluster),
        health.as_str().unwrap_or_default(),
        on_one_line(&status.version),
        on_one_line(&status.boot)
    )?;
    for reason in &status.health.reasons {
        writeln!(out, "! {}", on_one_line(reason))?;
    }
    if status.health.state != HealthState::Ok && status.health.reasons.is_empty() {
        writeln!(out, "! the reasons are shown only with a token for all trees")?;
    }
    for notice in notices(problems, is_summary) {
        writeln!(out, "note: {}", on_one_line(&notice))?;
    }
    if !problems.is_empty() {
        writeln!(out, "For IDs and causes, run `tidewire problems`.\n")?;
    }
    Ok(())
}

/// Prints the memory, the last backup and the request latency, as far as the server reports them.
fn write_vitals(status: &Status, out: &mut dyn Write) -> std::io::Result<()> {
    if let Some(MemoryStatus { used_bytes, limit_bytes, .. }) = status.memory {
        let limit = limit_bytes.map_or_else(
            || "(no limit)".to_owned(),
            |limit| {
                format!("of {} ({:.0}%)", bytes_for_people(limit), 100.0 * used_bytes as f64 / limit as f64)
            },
        );
        writeln!(out, "memory {} {limit}", bytes_for_people(used_bytes))?;
    }
    if let Some(BackupStatus { age_seconds, failures, .. }) = status.backup {
        let last = age_seconds.map_or_else(
            || "no backup yet".to_owned(),
            |age| format!("last backup {} ago", seconds_for_people(age)),
        );
        let failed = (failures > 0).then(|| format!("  {}", counted(failures, "failed attempt")));
        writeln!(out, "{last}{}", failed.unwrap_or_default())?;
    }
    for (protocol, latency) in &status.latency {
        let requests = counted(latency.requests, &format!("{} request", on_one_line(protocol)));
        let (median, p99) = (latency.median_seconds * 1e3, latency.p99_seconds * 1e3);
        writeln!(out, "latency median {median:.2} ms  p99 {p99:.2} ms  ({requests} in the last 5m)")?;
    }
    Ok(())
}

/// Prints the addresses, and the facts that have no table.
fn write_notes(status: &Status, out: &mut dyn Write) -> std::io::Result<()> {
    let address = |bound: &Option<String>| bound.as_deref().map_or_else(|| "off".to_owned(), on_one_line);
    writeln!(
        out,
        "http {}  replication {}",
        address(&status.listen.http),
        address(&status.listen.replication)
    )?;
    if let Some(redis) = &status.listen.redis {
        let connections = status.listen.redis_connections.unwrap_or(0);
        writeln!(out, "redis {}  connections {connections}", on_one_line(redis))?;
    }
    write!(out, "{}", status.node.as_ref().map(nodes::summary).unwrap_or_default())?;
    if let Some(report) = &status.last_shutdown {
        writeln!(out, "the last shutdown abandoned {}", report.abandoned)?;
    }
    print_tree_notes(status, out)?;
    for RefusedStatus { address, claimed, proven, count } in &status.listen.refused {
        let times = if *count == 1 { "once".to_owned() } else { format!("{count} times") };
        let said = format!("{address} claimed {times} to be {claimed}; its certificate has {proven}");
        writeln!(out, "refused: {}", on_one_line(&said))?;
    }
    Ok(())
}

/// Returns the notices, which are not among the reasons of the site's health.
fn notices(problems: &[HealthProblem], is_summary: bool) -> Vec<String> {
    let mut problems = problems.to_vec();
    problems.retain(|problem| problem.severity == ProblemSeverity::Notice);
    let mut lines = problems.iter().map(ToString::to_string).collect();
    if is_summary {
        summary::shorten_reasons(&mut lines, &problems);
    }
    lines
}

/// Returns the unfit nodes. The health reasons above the table say why they are unfit.
fn unfit_nodes(problems: &[HealthProblem]) -> BTreeMap<String, String> {
    let unfit = problems.iter().filter(|problem| problem.is(problem_kinds::NODE_UNFIT));
    unfit.filter_map(|problem| Some((problem.subject.node.clone()?, "see above".to_owned()))).collect()
}

/// `totals` is set if the status was shortened.
fn write_tables(
    status: &Status,
    is_full: bool,
    totals: Option<&str>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let unfit = unfit_nodes(&status.problems);
    if !status.peers.is_empty() {
        let mut links = status.peers.clone();
        links.sort_by_key(|link| link.state.is_flowing());
        let text =
            if is_full { peers_table(&links).to_string() } else { summary::links(&links, totals.is_some()) };
        write!(out, "\n{text}{}", mailbox_lines(&links))?;
    }
    if let Some(node) = &status.node {
        write!(
            out,
            "\n{}",
            nodes::table(node.owner.as_ref(), Some(&status.version), &node.standbys, &unfit)
        )?;
    }
    write!(out, "\n{}{}", totals.unwrap_or_default(), trees_table(&status.trees))?;
    write!(out, "{}", retention_lines(&status.trees))?;
    if let Some(table) = stable_table(&status.trees, is_full) {
        write!(out, "\n{table}")?;
    }
    write!(out, "{}{}", feature_lines(&status.trees), log_lines(&status.trees))?;
    if status.trees.iter().any(|tree| !tree.waiting.is_empty()) {
        writeln!(out)?;
        write!(out, "{}", waiting_table(&status.trees))?;
    }
    if status.trees.iter().any(has_open_batches) {
        write!(out, "\n{}", batches_table(&status.trees))?;
    }
    if status.trees.iter().any(|tree| !tree.consumers_without_worker.is_empty()) {
        write!(out, "\n{}", super::consumers::unattended_table(&status.trees))?;
    }
    if status.trees.iter().flat_map(|tree| &tree.comparisons).any(ComparisonStatus::was_attempted) {
        write!(out, "\n{}", super::verify::comparisons_table(&status.trees))?;
    }
    if !status.sinks.is_empty() {
        writeln!(out)?;
        write!(out, "{}", sinks::table(&status.sinks))?;
    }
    if !status.sources.is_empty() {
        write!(out, "\n{}", super::sources::table(&status.sources))?;
    }
    Ok(())
}

pub(super) fn fetch(connection: &Connection) -> Result<(serde_json::Value, Status), CommandFailure> {
    let client = Client::new(connection)?;
    let raw = client.json("/v1/status", &[])?;
    let status = parse(&raw).map_err(|error| client.not_understood(&error))?;
    Ok((raw, status))
}

/// Parses a status. A later release may send details that this one cannot read, and then only the basics are kept.
fn parse(raw: &serde_json::Value) -> serde_json::Result<Status> {
    const BASICS: &str = "cluster version boot uptime_seconds listen health node trees peers members \
                          retirements sinks sources last_shutdown";
    Status::deserialize(raw).or_else(|_| {
        serde_json::from_value(
            BASICS.split(' ').filter_map(|name| Some((name, raw.get(name)?.clone()))).collect(),
        )
    })
}

/// Names the homes of trees, their value files, and the sites that evict.
fn print_tree_notes(status: &Status, out: &mut dyn Write) -> std::io::Result<()> {
    for HomeStatus { tree, home, waiting, .. } in &status.homes {
        let note = waiting.as_ref().map(|reason| format!(", which is waiting: {reason}")).unwrap_or_default();
        writeln!(out, "{}", on_one_line(&format!("the home of tree {tree} is {home}{note}")))?;
    }
    for (tree, values) in &status.values {
        let [memory, disk, reclaimable] =
            [values.memory_bytes, values.disk_bytes, values.reclaimable_bytes].map(bytes_for_people);
        let line = format!(
            "tree {tree} has {memory} in memory and {disk} in value files ({reclaimable} reclaimable)"
        );
        writeln!(out, "{}", on_one_line(&line))?;
    }
    for (tree, budgets) in &status.evicting_sites {
        for (site, budget) in budgets {
            let line = format!("{site} evicts keys of tree {tree} above {}", bytes_for_people(*budget));
            writeln!(out, "{}", on_one_line(&line))?;
        }
    }
    Ok(())
}

/// Names the logs that are not stored in files, and the write buffers that are at least half full.
fn log_lines(trees: &[TreeStatus]) -> String {
    let mut lines = Vec::new();
    for TreeStatus { name, log, .. } in trees {
        if let Some(provider) = &log.provider {
            lines.push(format!("tree {name} stores its log with the provider {provider}"));
        }
        let (percent, waiting) = (log.saturation.percent, log.saturation.waiting_writers);
        if percent >= 50 && !log.saturation.rejects_writes {
            lines.push(format!(
                "the write buffer of tree {name} is {percent}% full; writes waiting: {waiting}"
            ));
        }
    }
    lines.iter().map(|line| on_one_line(line) + "\n").collect()
}

fn trees_table(trees: &[TreeStatus]) -> Table {
    let mut table = Table::new([
        "TREE",
        "PARTITIONS",
        "ENTRIES",
        "TOMBSTONES",
        "LOG",
        "RETAINED",
        "ON DISK",
        "PINNED BY",
        "SNAPSHOT",
        "DEAD LETTERS",
    ]);
    for tree in trees {
        let log = &tree.log;
        table.row([
            tree.name.clone(),
            tree.partitions.to_string(),
            tree.entries.to_string(),
            (tree.dead.tombstones + tree.dead.expired).to_string(),
            format!("{}..{}", log.first, log.next),
            bytes_for_people(log.retained_bytes),
            bytes_for_people(log.physical_bytes),
            log.pinned_by.as_ref().map_or_else(
                || "-".to_owned(),
                |pin| format!("{} ({})", pin.consumer, bytes_for_people(pin.bytes)),
            ),
            tree.snapshot.as_ref().map_or_else(
                || "-".to_owned(),
                |last| {
                    let (bytes, age) = (bytes_for_people(last.bytes), seconds_for_people(last.age_seconds));
                    format!("..{} ({bytes}, {age} old)", last.covered)
                },
            ),
            tree.dead_letters.values().sum::<u64>().to_string(),
        ]);
    }
    table
}

/// Says which logs are not collected automatically, and when lagging readers will fall off a log.
fn retention_lines(trees: &[TreeStatus]) -> String {
    let mut lines = Vec::new();
    for TreeStatus { name, log, .. } in trees {
        lines.extend(log.collector_off.then(|| format!("The collector of {name} is off.")));
        for reader in &log.falls_off {
            let when = match (reader.in_seconds, log.collector_off) {
                (0, false) => "at the next run of the collector".to_owned(),
                (0, true) => "at the next `tidewire gc`".to_owned(),
                (seconds, false) => format!("in {}", seconds_for_people(seconds)),
                (seconds, true) => {
                    format!("at the first `tidewire gc` after {}", seconds_for_people(seconds))
                }
            };
            let (consumer, behind) = (&reader.consumer, bytes_for_people(reader.bytes));
            lines.push(format!("{consumer} is {behind} behind and will fall off the log of {name} {when}."));
        }
    }
    let text: String = lines.iter().map(|line| on_one_line(line) + "\n").collect();
    if text.is_empty() { text } else { format!("\n{text}") }
}

/// Names the trees that use each feature.
fn feature_lines(trees: &[TreeStatus]) -> String {
    let lines = Feature::all().filter_map(|feature| {
        let description = match feature {
            Feature::Merge => "merged values",
            Feature::CrossTree => "batches across trees or sagas",
            _ => feature.description(),
        };
        let users = trees.iter().filter(|tree| tree.features.iter().any(|used| used == feature.name()));
        let names = users.map(|tree| tree.name.as_str()).collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("\nTrees with {description}: {names}\n"))
    });
    lines.collect()
}

/// Returns whether a tree has writes from other sites, or writes that other sites lack.
fn is_shared(tree: &TreeStatus) -> bool {
    tree.stable.len() > 1 || tree.stable.values().any(|stable| stable.held_by.is_some())
}

/// Builds the table of the stable frontiers that lag, or of all. Returns `None` if it would be empty.
fn stable_table(trees: &[TreeStatus], is_full: bool) -> Option<Table> {
    let mut table = None;
    for tree in trees.iter().filter(|tree| is_shared(tree)) {
        for (origin, stable) in &tree.stable {
            let lacks_report =
                stable.held_by.as_ref().is_some_and(|site| tree.sites_without_report.contains(site));
            if !is_full && !lacks_report && stable.age_seconds < summary::NOTABLE_LAG_SECONDS {
                continue;
            }
            let (state, site) = match &stable.held_by {
                None => ("all".to_owned(), "-".to_owned()),
                Some(site) => {
                    let note = if lacks_report { " (no report yet)" } else { "" };
                    (format!("{} behind", seconds_for_people(stable.age_seconds)), format!("{site}{note}"))
                }
            };
            let table =
                table.get_or_insert_with(|| Table::new(["WRITES OF", "TREE", "STABLE", "HELD BACK BY"]));
            table.row([origin.clone(), tree.name.clone(), state, site]);
        }
    }
    table
}

/// Builds the table of records that are waiting for missing writes.
fn waiting_table(trees: &[TreeStatus]) -> Table {
    let mut table = Table::new([
        "WAITING",
        "TREE",
        "BYTES",
        "SINCE (MS)",
        "FOR WRITES OF",
        "UP TO",
        "FROM",
        "ASKED",
        "HELD BY LOGS OF",
    ]);
    for tree in trees {
        for held in &tree.waiting {
            let from = held.waits_for.from.iter();
            let from: Vec<String> =
                from.map(|from| format!("{} ({})", from.peer, state_for_people(from.state))).collect();
            let list = |names: &[String]| if names.is_empty() { "-".to_owned() } else { names.join(", ") };
            table.row([
                held.origin.clone(),
                tree.name.clone(),
                bytes_for_people(held.bytes),
                held.since_ms.to_string(),
                held.waits_for.origin.clone(),
                held.waits_for.hlc.clone(),
                list(&from),
                if held.waits_for.asked { "relays" } else { "-" }.to_owned(),
                list(&held.pins.logs_of),
            ]);
        }
    }
    table
}

/// Returns whether a tree has open sagas, or batches across trees that are not complete on this site.
fn has_open_batches(tree: &TreeStatus) -> bool {
    tree.open_sagas > 0
        || !tree.held_parts.is_empty()
        || !tree.partially_seeded.is_empty()
        || tree.stuck_batch.is_some()
}

/// Builds the table of open sagas and incomplete batches, with one row for each fact.
fn batches_table(trees: &[TreeStatus]) -> Table {
    let mut table = Table::new(["BATCHES IN", "STATE", "DETAILS"]);
    for tree in trees {
        let mut add = |state: &str, details: String| {
            table.row([tree.name.clone(), state.to_owned(), details]);
        };
        if let Some(cause) = &tree.stuck_batch {
            add("stuck", cause.clone());
        }
        for held in &tree.held_parts {
            let (bytes, waited) = (bytes_for_people(held.bytes), seconds_for_people(held.waited_seconds));
            add("held", format!("{bytes} from {} waiting {waited} for tree {}", held.origin, held.partner));
        }
        if !tree.partially_seeded.is_empty() {
            let origins: Vec<&str> = tree.partially_seeded.keys().map(String::as_str).collect();
            add("partially seeded", format!("may show parts of batches from {}", origins.join(", ")));
        }
        if tree.open_sagas > 0 {
            add("prepared", format!("{}; see `tidewire sagas list`", counted(tree.open_sagas, "open saga")));
        }
    }
    table
}

pub(super) fn peers_table(peers: &[PeerStatus]) -> Table {
    let mut table = Table::new(["PEER", "TREE", "DIRECTION", "STATE", "BEHIND", "REASON"]);
    for peer in peers {
        table.row([
            peer.id.clone(),
            peer.tree.clone(),
            direction_for_people(peer),
            state_for_people(peer.state),
            lag_for_people(peer.lag),
            peer.reason.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }
    table
}

/// Says for each mailbox peer whether its folders can be carried away. Nobody carries a Kafka topic.
fn mailbox_lines(links: &[PeerStatus]) -> String {
    let is_carried =
        |link: &&PeerStatus| link.mailbox.as_ref().is_some_and(|mailbox| mailbox.kind != "kafka");
    let peers: BTreeSet<&str> = links.iter().filter(is_carried).map(|link| link.id.as_str()).collect();
    let describe = |peer: &str| {
        let (mut busy, mut stopped) = (BTreeSet::new(), BTreeSet::new());
        let is_unfinished =
            |link: &&PeerStatus| link.mailbox.as_ref().is_some_and(|mailbox| !mailbox.complete);
        for link in links.iter().filter(|link| link.id == peer).filter(is_unfinished) {
            // Waiting does not help such a link, but carrying the mail may.
            let is_stopped =
                matches!(link.state, PeerState::Paused | PeerState::Refused | PeerState::FellOff);
            let trees = if is_stopped { &mut stopped } else { &mut busy };
            trees.insert(link.tree.as_str());
        }
        match [busy, stopped].map(|trees| Vec::from_iter(trees).join(", ")) {
            [busy, _] if !busy.is_empty() => {
                format!("The mail for {peer} is not ready yet. Waiting for: {busy}")
            }
            [_, stopped] if !stopped.is_empty() => format!(
                "The mail for {peer} can be carried away, but may lack writes of trees whose links are stopped: {stopped}"
            ),
            _ => format!("The mail for {peer} is complete and can be carried away."),
        }
    };
    peers.into_iter().map(|peer| format!("\n{}\n", on_one_line(&describe(peer)))).collect()
}

fn direction_for_people(peer: &PeerStatus) -> String {
    let way = match peer.direction {
        Direction::Send => "send",
        Direction::Receive => "receive",
    };
    if let Some(mailbox) = &peer.mailbox {
        let receipted = mailbox.receipted.map_or_else(String::new, |number| format!(", receipt {number}"));
        let repeated =
            mailbox.last_repeated.map_or_else(String::new, |number| format!(", last repeated {number}"));
        return format!("{way} by mailbox (bundle {}{receipted}{repeated})", mailbox.bundle);
    }
    peer.transport.as_ref().map_or_else(|| way.to_owned(), |transport| format!("{way} by {transport}"))
}

fn state_for_people(state: PeerState) -> String {
    state.name().replace('_', " ")
}

pub(super) fn lag_for_people(lag: Lag) -> String {
    let unit = if lag.entries == 1 { "entry" } else { "entries" };
    format!("{} {unit}, {}, {:.3} s", lag.entries, bytes_for_people(lag.bytes), lag.seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_with_unreadable_details_keeps_its_basics() {
        let mut raw = serde_json::json!({
            "cluster": "a", "version": "9", "boot": "2", "uptime_seconds": 3, "listen": {}, "clock_ms": 4,
            "health": {"state": "ok", "reasons": []}, "trees": [], "peers": [], "sinks": [],
        });
        assert_eq!(parse(&raw).expect("a status").clock_ms, Some(4));
        raw["problems"] = "of a later release".into();
        assert_eq!(parse(&raw).expect("the basics").cluster, "a");
    }

    #[test]
    fn notices_of_any_kind_are_listed_and_a_summary_shortens_them() {
        let problem = |kind, tree: &str| {
            HealthProblem::new(
                kind,
                tidewire_cluster::status::ProblemSubject::site().tree(tree),
                tree.to_owned(),
            )
        };
        let mut problems =
            ["a", "b", "c", "d"].map(|tree| problem(problem_kinds::WRITES_DROPPED, tree)).to_vec();
        problems.push(problem(problem_kinds::DEAD_LETTERS, "e"));
        problems[0].blocks_readiness = true;
        assert_eq!(notices(&problems, false), ["a", "b", "c", "d"]);
        assert_eq!(notices(&problems, true), ["a", "b", "c", "and 1 more of the same kinds"]);
    }

    #[test]
    fn a_lag_of_one_entry_is_singular() {
        let lag = |entries| lag_for_people(Lag { entries, bytes: 10, seconds: 0.25 });
        assert_eq!([lag(1), lag(2)], ["1 entry, 10 B, 0.250 s", "2 entries, 10 B, 0.250 s"]);
    }

    #[test]
    fn mail_can_be_carried_away_once_every_link_of_its_peer_is_complete() {
        let link = |id: &str, tree: &str, complete: bool| {
            let link = serde_json::json!({
                "id": id, "tree": tree, "direction": "send", "state": "streaming",
                "lag": {"entries": 1, "bytes": 1, "seconds": 0.0}, "dead_letters": 0, "applied_without_dependencies": 0,
                "mailbox": {"type": "dir", "two_way": true, "bundle": 1, "complete": complete},
            });
            PeerStatus::deserialize(&link).expect("a status")
        };
        let paused = PeerStatus { state: PeerState::Paused, ..link("a", "u", false) };
        assert!(mailbox_lines(&[link("a", "t", true), paused]).contains("links are stopped: u"));
        let text = mailbox_lines(&[link("a", "t", true), link("b", "t", true), link("b", "u", false)]);
        assert!(
            text.contains("for a is complete") && text.contains("for b is not ready yet. Waiting for: u\n"),
            "{text}"
        );
    }

    #[test]
    fn a_lagging_reader_is_told_when_it_falls_off() {
        let lines = |collector_off: bool, in_seconds: u64| {
            let tree = serde_json::json!({
                "name": "orders", "partitions": 1, "entries": 0, "frontier": {},
                "log": {
                    "first": "0", "next": "0", "retained_bytes": 0, "physical_bytes": 0, "collector_off": collector_off,
                    "falls_off": [{"consumer": "peer us", "in_seconds": in_seconds, "bytes": 10}],
                },
            });
            retention_lines(&[TreeStatus::deserialize(&tree).expect("a status")])
        };
        assert_eq!(
            lines(false, 40),
            "\npeer us is 10 B behind and will fall off the log of orders in 40s.\n"
        );
        let off = lines(true, 0);
        assert!(off.contains("orders is off") && off.contains("at the next `tidewire gc`"), "{off}");
    }

    #[test]
    fn open_sagas_and_incomplete_batches_each_get_a_row() {
        let tree = serde_json::json!({
            "name": "orders", "partitions": 1, "entries": 0, "frontier": {},
            "log": {"first": "0", "next": "0", "retained_bytes": 0, "physical_bytes": 0},
            "features": ["cross-tree"], "open_sagas": 2, "stuck_batch": "disk full", "partially_seeded": {"us": "7"},
            "held_parts": [{"origin": "eu", "partner": "stock", "hlc": "9", "bytes": 10, "waited_seconds": 3}],
        });
        let trees = [TreeStatus::deserialize(&tree).expect("a status")];
        assert!(has_open_batches(&trees[0]));
        let text = format!("{}{}", feature_lines(&trees), batches_table(&trees));
        for expected in
            ["or sagas", "disk full", "10 B from eu", "for tree stock", "batches from us", "2 open sagas"]
        {
            assert!(text.contains(expected), "{expected:?} is missing from {text}");
        }
    }
}
