//! `edges list`: what one hub knows about its edge sites.

use std::io::Write;

use clap::Args;
use tidewire_cluster::admin::edges::ListEdges;
use tidewire_cluster::internal::matches_tree;
use tidewire_cluster::status::{EdgeState, EdgeStatus};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};
use tidewire_core::clock::{SystemClock, WallClock};

use crate::client::{Client, Connection};
use crate::table::{Table, counted};

const DAY_MS: u64 = 24 * 3_600_000;

/// The arguments of `edges list`.
#[derive(Debug, Args)]
pub struct ListEdgesArgs {
    /// List only the edge sites with this name, in which * stands for any text
    #[arg(value_name = "PATTERN", default_value = "*")]
    pattern: String,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn list(args: &ListEdgesArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let mut edges = Client::new(&args.connection.or_running_site()?)?.call(&ListEdges {})?.parse()?.edges;
    edges.retain(|edge| matches_tree(&args.pattern, &edge.id));
    if args.connection.json {
        return Ok(writeln!(out, "{}", serde_json::json!({"edges": edges}))?);
    }
    if edges.is_empty() {
        return Ok(writeln!(out, "no edge sites")?);
    }
    let mut table =
        Table::new(["EDGE SITE", "STATE", "RELEASE", "HEALTH", "CERTIFICATE", "READS", "PENDING"]);
    edges.iter().for_each(|edge| table.row(row(edge, SystemClock.now_millis())));
    write!(out, "{table}")?;
    for EdgeStatus { id, refusal, problems, .. } in &edges {
        let refusal = refusal.iter().map(|reason| format!("cannot apply a change: {reason}"));
        for line in refusal.chain(problems.iter().map(|problem| problem.description.clone())) {
            writeln!(out, "! {id}: {}", on_one_line(&line))?;
        }
    }
    Ok(())
}

fn row(edge: &EdgeStatus, now_ms: u64) -> [String; 7] {
    let or_dash =
        |text: String| if text.is_empty() { "-".to_owned() } else { on_one_line(&text).to_string() };
    // A report may be outdated while its site is away, and release 0.6 sends none.
    let is_reporting = edge.state == EdgeState::Connected && edge.release.as_deref() != Some("0.6");
    let health = match edge.problems.len() {
        0 if is_reporting => "ok".to_owned(),
        0 => "unknown".to_owned(),
        count => counted(count as u64, "problem"),
    };
    let certificate = edge.certificate_expires_ms.map(|time| match time.checked_sub(now_ms) {
        Some(left) => format!("{} left", counted(left / DAY_MS, "day")),
        None => "expired".to_owned(),
    });
    [
        edge.id.clone(),
        edge.state.name().to_owned(),
        or_dash(edge.release.clone().unwrap_or_default()),
        health,
        or_dash(certificate.unwrap_or_default()),
        or_dash(edge.reads.join(",")),
        or_dash(edge.pending.join(",")),
    ]
}
