//! The `sources` commands: list and manage the sources of a server.

use std::io::Write;

use clap::{Args, Subcommand};
use serde::Deserialize;
use tidewire_cluster::status::SourceStatus;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, segment};
use super::sinks::{Takeover, state_with_owner};
use super::table::{Table, bytes_for_people, counted};

/// The commands about sources.
#[derive(Debug, Subcommand)]
pub enum SourcesCommand {
    /// List the sources with their state, lag and position
    List(Connection),
    /// Pause a source until it is resumed, even across restarts; the other system retains its changes meanwhile
    Pause(SourceArgs),
    /// Resume a paused or halted source from its position
    Resume(SourceArgs),
    /// Discard a source's position and its replication slot, if any, so that it starts over
    Reset(SourceArgs),
    /// Make this site the owner of a source; the former owner becomes a standby
    Takeover(SourceArgs),
}

/// A source of a server.
#[derive(Debug, Args)]
pub struct SourceArgs {
    /// The source's name
    name: String,
    /// The source's tree; required if several trees have a source with this name
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &SourcesCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (args, action, done) = match command {
        SourcesCommand::List(connection) => return list(connection, out),
        SourcesCommand::Pause(args) => (args, "pause", Some("paused")),
        SourcesCommand::Resume(args) => (args, "resume", Some("resumed")),
        SourcesCommand::Reset(args) => (args, "reset", Some("reset")),
        SourcesCommand::Takeover(args) => (args, "takeover", None),
    };
    let client = Client::new(&args.connection)?;
    let path = format!("/v1/admin/sources/{}/{action}", segment(&args.name));
    let query: Vec<(&str, &[u8])> = args.tree.iter().map(|tree| ("tree", tree.as_bytes())).collect();
    let response = client.order("POST", &path, &query, None)?;
    if args.connection.json {
        writeln!(out, "{response}")?;
    } else if let Some(done) = done {
        writeln!(out, "{done} {}", on_one_line(&args.name))?;
    } else {
        let takeover = Takeover::deserialize(&response).map_err(|error| client.not_understood(&error))?;
        takeover.print(&args.name, "reading", out)?;
    }
    Ok(())
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let sources = client.json("/v1/admin/sources", &[])?.get("sources").cloned().unwrap_or_default();
    if connection.json {
        writeln!(out, "{sources}")?;
        return Ok(());
    }
    let sources =
        Vec::<SourceStatus>::deserialize(&sources).map_err(|error| client.not_understood(&error))?;
    if sources.is_empty() {
        writeln!(out, "no sources: add [[sources]] to the configuration file")?;
    } else {
        write!(out, "{}", table(&sources))?;
    }
    Ok(())
}

/// Builds the table of sources.
pub(super) fn table(sources: &[SourceStatus]) -> Table {
    let mut table =
        Table::new(["SOURCE", "TREE", "TYPE", "STATE", "BEHIND", "POSITION", "APPLIED", "SKIPPED", "REASON"]);
    for source in sources {
        let mut position = source.position.clone().unwrap_or_else(|| "-".to_owned());
        if source.partial_transaction {
            position += " (within a transaction)";
        }
        table.row([
            source.name.clone(),
            source.tree.clone(),
            source.kind.clone(),
            state_with_owner(&source.state, source.owner.as_deref(), &source.standbys),
            lag_of(source),
            position,
            source.applied.to_string(),
            source.skipped.to_string(),
            source.reason.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }
    table
}

/// Describes the lag in the units that the other system can tell.
fn lag_of(source: &SourceStatus) -> String {
    let parts = [
        source.lag_entries.map(|entries| counted(entries, "change")),
        source.lag_bytes.map(bytes_for_people),
        source.lag_seconds.map(|seconds| format!("{seconds:.3} s")),
    ];
    let known: Vec<String> = parts.into_iter().flatten().collect();
    if known.is_empty() { "-".to_owned() } else { known.join(", ") }
}
