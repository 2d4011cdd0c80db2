//! The `problems` commands: list what needs attention, explain a cause, and accept a possible loss or a notice.

use std::cmp::Reverse;
use std::io::Write;

use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::json;
use tidewire_cluster::admin::problems::AcceptProblem;
use tidewire_cluster::status::{Cause, Ending, HealthProblem, HealthState, ProblemSubject, causes};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};
use tidewire_core::units::HumanDuration;

use super::client::Connection;
use super::table::seconds_for_people;

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Options follow the subcommand, if there is one."
)]
pub struct ProblemsArgs {
    #[command(subcommand)]
    command: Option<ProblemsCommand>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum ProblemsCommand {
    /// Explain a cause, or all causes of a kind, and give the remedy; needs no server
    Explain {
        #[arg(help = "A cause such as log.shortened, or a kind such as sink_incomplete")]
        cause: String,
    },
    /// End the report of one possible loss, or acknowledge a notice; changes no data
    ///
    /// A loss that occurs again gets a new ID, so this never covers a later one. Other problems end when you fix them.
    Accept {
        /// The ID that `tidewire problems` shows for this site
        id: String,
        #[command(flatten)]
        connection: Connection,
    },
}

pub fn run(args: &ProblemsArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match &args.command {
        None => list(&args.connection, out),
        Some(ProblemsCommand::Explain { cause }) => explain(cause, out),
        Some(ProblemsCommand::Accept { id, connection }) => {
            connection.run(&AcceptProblem { id: id.clone() }, out, |reply| {
                format!("accepted: {}", on_one_line(&reply.accepted))
            })
        }
    }
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (raw, status) = super::status::fetch(connection)?;
    let mut problems = Vec::<HealthProblem>::deserialize(&raw["problems"]).unwrap_or_default();
    let site = on_one_line(&status.cluster);
    if problems.is_empty() && status.health.state != HealthState::Ok {
        return Err(CommandFailure::usage(format!(
            "site {site} has problems, but does not list them; use a token for all trees"
        )));
    }
    if connection.json {
        return Ok(writeln!(out, "{}", raw.get("problems").unwrap_or(&json!([])))?);
    }
    if problems.is_empty() {
        return Ok(writeln!(out, "site {site} has no problems")?);
    }
    problems.sort_by_key(|problem| Reverse(problem.severity));
    for HealthProblem { id, cause, kind, severity, since_ms, description, advice, .. } in problems {
        let seconds = raw["clock_ms"].as_u64().map(|now_ms| now_ms.saturating_sub(since_ms) / 1_000);
        let age = seconds.map(|seconds| format!("for {}", seconds_for_people(seconds))).unwrap_or_default();
        let level = format!("{severity:?}").to_lowercase();
        writeln!(out, "{}  {level}  {}  {age}", on_one_line(&id), on_one_line(&cause.unwrap_or(kind)))?;
        for line in [description].into_iter().chain(advice) {
            writeln!(out, "  {}", on_one_line(&line))?;
        }
        writeln!(out)?;
    }
    if let Some(at) = &connection.at {
        writeln!(out, "Add `--at {at}` to the commands for this site.")?;
    }
    Ok(writeln!(out, "For more about a cause, run `tidewire problems explain CAUSE`.")?)
}

fn explain(name: &str, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let found: Vec<&Cause> =
        causes::all().filter(|cause| [cause.id, cause.kind.name].contains(&name)).collect();
    if found.is_empty() {
        let similar: Vec<&str> = causes::all().map(|cause| cause.id).filter(|id| id.contains(name)).collect();
        let hint = match similar.len() {
            1..=20 => format!("did you mean {}?", similar.join(", ")),
            _ => "`tidewire problems` shows the cause after the ID and the level".to_owned(),
        };
        return Err(CommandFailure::usage(format!("this version knows no cause or kind {name:?}; {hint}")));
    }
    for cause in found {
        let (message, remedy) = cause.render(&ProblemSubject::site(), &[]);
        writeln!(out, "{} (kind {}: {})", cause.id, cause.kind.name, effects(cause))?;
        writeln!(out, "  {}\n  Message: {message}\n  Remedy: {remedy}\n", cause.explanation)?;
    }
    Ok(())
}

/// Says what a cause does to a site, and how its report ends unless that is with its condition.
pub fn effects(cause: &Cause) -> String {
    let mut effects = vec![format!("{:?}", cause.kind.severity).to_lowercase()];
    effects.extend(cause.kind.blocks_readiness.then(|| "not ready".to_owned()));
    effects.extend(cause.protects_backup.then(|| "protects the backup".to_owned()));
    match cause.ends {
        Ending::OnAccept => effects.push("survives restarts, can be accepted".to_owned()),
        Ending::After(time) => effects.push(format!("ends after {}", HumanDuration::from(time))),
        _ => {}
    }
    effects.join(", ")
}
