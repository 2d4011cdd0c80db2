//! The `peers retire` command: retires lost sites on all remaining sites, and prints what survived and what moved.

use std::io::Write;

use clap::Args;
use tidewire_cluster::admin::peers::RetirePeers;
use tidewire_cluster::retirement::{NameList, RetiredSite, RetiredTree, RetirementReport, RetirementState};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::client::{Client, Connection};
use super::setup::recording::set_retired;
use super::table::counted;

/// The arguments of `peers retire`.
#[derive(Debug, Args)]
pub struct RetireArgs {
    /// The cluster.id of each lost site
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    /// The site that takes over the streams, consumers, sinks and sources; by default, the site that runs the command
    #[arg(long, value_name = "SITE")]
    heir: Option<String>,
    /// Show what would happen and what is in the way, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Finish even if a remaining site is away, or cannot get all writes of the lost site
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn retire(args: &RetireArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    for id in &args.ids {
        ClusterId::new(id)?;
    }
    let request = RetirePeers {
        ids: args.ids.join(","),
        heir: args.heir.clone(),
        dry_run: args.dry_run,
        accept_loss: args.accept_loss,
    };
    let client = Client::new(&args.connection.avoiding(&args.ids))?;
    let (answer, report) = loop {
        let reply = client.call(&request)?;
        let report = reply.parse()?;
        if report.state != RetirementState::InProgress {
            break (reply.json, report);
        }
    };
    if !args.dry_run {
        set_retired(&args.connection, &args.ids, true);
    }
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        for line in lines(&report) {
            writeln!(out, "{}", on_one_line(&line))?;
        }
    }
    let problem = match report.state {
        RetirementState::Blocked if args.accept_loss => {
            "the retirement is announced, and finishes by itself once the obstacles are gone"
        }
        RetirementState::Blocked => {
            "the retirement is announced, and finishes by itself once the obstacles are gone; to finish without the \
             missing writes, run the command again with --accept-loss"
        }
        _ if !report.obstacles.is_empty() => {
            "the retirement would wait until the obstacles are gone, unless you add --accept-loss"
        }
        _ => return Ok(()),
    };
    Err(Error::new(ErrorKind::Conflict, problem).into())
}

fn lines(report: &RetirementReport) -> Vec<String> {
    let (mut lines, is_complete) = (Vec::new(), report.state == RetirementState::Complete);
    for RetiredSite { id, heir, trees, .. } in &report.sites {
        lines.push(match report.state {
            RetirementState::Complete => format!("retired {id}; its heir is {heir}"),
            RetirementState::Planned => format!("would retire {id}; its heir would be {heir}"),
            RetirementState::InProgress | RetirementState::Blocked => {
                format!("retiring {id}; its heir is {heir}")
            }
        });
        for summary @ RetiredTree { tree, writes, last_write_ms, .. } in trees {
            let verb = if is_complete { "survived" } else { "would survive" };
            let last = last_write_ms.and_then(moment).map(|time| format!(", the last at {time}"));
            lines.push(format!(
                "tree {tree}: {} {verb}{}",
                counted(*writes, "write"),
                last.unwrap_or_default()
            ));
            let moved = summary.moved().filter(|(_, list)| list.count > 0);
            lines.extend(moved.map(|(noun, list)| listed(list, noun)));
        }
    }
    lines.extend(report.warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.extend(report.obstacles.iter().map(|obstacle| format!("obstacle: {obstacle}")));
    lines
}

fn listed(list: &NameList, noun: &str) -> String {
    let more = list.count.saturating_sub(list.names.len() as u64);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("  {}: {}{more}", counted(list.count, noun), list.names.join(", "))
}

fn moment(millis: u64) -> Option<String> {
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).ok()?.format(&Rfc3339).ok()
}
