//! The `nodes` commands: list the nodes of a site, and hand the site over to another node.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;
use tidewire_cluster::admin::nodes::{HandOverSite, ListNodes, StartedHandover};
use tidewire_cluster::internal::Types;
use tidewire_cluster::status::{NodeList, NodeOwner, NodeStatus, StandbyStatus};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, wait};
use super::site::with_builder;
use super::table::{Table, bytes_for_people, counted, seconds_for_people};

/// The pause between two checks of whether a handover has finished.
const POLL_MILLIS: u64 = 100;
/// The number of such checks. A clean stop drains links and sinks first, so a handover can take a while.
const POLLS: usize = 1_200;

/// The commands about the nodes of a site that is kept in a store.
#[derive(Debug, Subcommand)]
pub enum NodesCommand {
    /// List the owner and the standbys, and how much each standby still has to download
    List(ListArgs),
    /// Stop the owner cleanly and let a standby take over; the former owner becomes a standby
    Handover(HandoverArgs),
}

/// The arguments of `nodes list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Read the store directly, with the settings in this file, instead of asking a server
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `nodes handover`.
#[derive(Debug, Args)]
pub struct HandoverArgs {
    /// The standby that takes over; by default, the one that is best prepared
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &NodesCommand, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        NodesCommand::List(args) => list(args, types, out),
        NodesCommand::Handover(args) => hand_over(args, out),
    }
}

fn list(args: &ListArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (json, nodes) = match &args.config {
        Some(file) => {
            let report = with_builder(file, types, async |builder| builder.list_nodes().await)?;
            (json!(report), report)
        }
        None => {
            let client = Client::new(&args.connection)?;
            let reply = client.call(&ListNodes {})?;
            let report = reply.parse()?;
            (reply.json, report)
        }
    };
    if args.connection.json {
        writeln!(out, "{json}")?;
    } else if nodes.owner.is_none() && nodes.standbys.is_empty() {
        writeln!(out, "no node is running")?;
    } else {
        write!(
            out,
            "{}",
            table(nodes.owner.as_ref(), nodes.owner_version.as_deref(), &nodes.standbys, &nodes.unfit)
        )?;
    }
    Ok(())
}

fn hand_over(args: &HandoverArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let started = client.call(&HandOverSite { to: args.to.clone() })?.parse()?;
    let (owner, epoch) = await_new_owner(&client, started.epoch)?;
    let StartedHandover { from, to, .. } = started;
    if owner != to {
        let message = format!("node {to} did not take over, and {owner} owns the site; see the log of {to}");
        return Err(CommandFailure::negative(message));
    }
    if args.connection.json {
        writeln!(out, "{}", json!({"from": from, "to": to, "epoch": epoch}))?;
    } else {
        writeln!(out, "node {} has taken over from {}", on_one_line(&to), on_one_line(&from))?;
    }
    Ok(())
}

/// Waits until an owner with an epoch above `old_epoch` answers, and returns its name and epoch.
fn await_new_owner(client: &Client, old_epoch: u64) -> Result<(String, u64), CommandFailure> {
    let mut failed_polls = 0;
    for _ in 0..POLLS {
        wait(POLL_MILLIS);
        match client.call(&ListNodes {}).and_then(|reply| reply.parse()) {
            Ok(NodeList { owner: Some(owner), epoch, .. }) if epoch > old_epoch => {
                return Ok((owner.name, epoch));
            }
            Ok(_) => {}
            // The server holds a request while there is no owner, so each failure may have taken many seconds.
            Err(failure) if failure.is_servers() && failed_polls < 20 => failed_polls += 1,
            Err(failure) => return Err(failure.with("the handover has started; see `tidewire nodes list`")),
        }
    }
    Err(CommandFailure::server(
        "the handover has started, but no node has taken over yet; see `tidewire nodes list`",
    ))
}

/// Returns the lines that `tidewire status` prints about a node.
pub(super) fn summary(node: &NodeStatus) -> String {
    let lease = node.lease_age_seconds.map_or_else(|| "-".to_owned(), |age| format!("{age:.1}s"));
    let role = format!(
        "node {}  {}  epoch {}  lease age {lease}  store {} ({})  journal {}, {}",
        node.name,
        node.role.name().replace('_', " "),
        node.epoch,
        node.store,
        node.location,
        counted(node.journal_slots, "slot"),
        bytes_for_people(node.journal_bytes)
    );
    let phases: Vec<String> =
        node.last_takeover.iter().map(|phase| format!("{} {:.1}s", phase.name, phase.seconds)).collect();
    let takeover = (!phases.is_empty()).then(|| format!("last takeover: {}", phases.join(", ")));
    std::iter::once(role).chain(takeover).map(|line| on_one_line(&line) + "\n").collect()
}

pub(super) fn table(
    owner: Option<&NodeOwner>,
    owner_version: Option<&str>,
    standbys: &[StandbyStatus],
    unfit: &BTreeMap<String, String>,
) -> Table {
    let mut table = Table::new(["NODE", "ROLE", "URL", "VERSION", "TO DOWNLOAD", "LAST SEEN", "PROBLEM"]);
    let none = || "-".to_owned();
    let unfitness = |name: &str| unfit.get(name).map(|reason| format!("unfit: {reason}"));
    if let Some(owner) = owner {
        let url = owner.url.clone().unwrap_or_else(none);
        let version = owner_version.map_or_else(none, str::to_owned);
        let problem = unfitness(&owner.name).unwrap_or_else(none);
        table.row([owner.name.clone(), "owner".to_owned(), url, version, none(), none(), problem]);
    }
    for standby in standbys {
        let differs = standby.settings_differ.then(|| "different settings".to_owned());
        let duplicate = standby.duplicate_setting.as_ref().map(|setting| format!("duplicate {setting}"));
        table.row([
            standby.name.clone(),
            "standby".to_owned(),
            standby.url.clone().unwrap_or_else(none),
            standby.version.clone(),
            bytes_for_people(standby.missing_bytes),
            format!("{} ago", seconds_for_people(standby.age_seconds)),
            standby
                .problem
                .clone()
                .or(duplicate)
                .or_else(|| unfitness(&standby.name))
                .or(differs)
                .unwrap_or_else(none),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_says_why_a_node_is_unfit() {
        let mut answer = json!({
            "owner": {"name": "a", "url": null},
            "standbys": [{"name": "b", "settings_differ": true}, {"name": "c"}],
        });
        let fit: NodeList = serde_json::from_value(answer.clone()).expect("an answer");
        answer["unfit"] = json!({"a": "its clock is wrong", "b": "it lacks a tree"});
        let unfit: NodeList = serde_json::from_value(answer).expect("an answer");
        for (report, problems) in [
            (fit, ["-", "different settings", "-"]),
            (unfit, ["unfit: its clock is wrong", "unfit: it lacks a tree", "-"]),
        ] {
            let text = table(report.owner.as_ref(), None, &report.standbys, &report.unfit).to_string();
            assert_eq!(text.lines().count(), 4, "{text}");
            for (line, problem) in text.lines().skip(1).zip(problems) {
                assert!(line.trim_end().ends_with(problem), "{text}");
            }
        }
    }
}
