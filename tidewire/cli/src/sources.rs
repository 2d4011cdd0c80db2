//! The `sources` commands: list and manage the sources of a server.

use std::io::Write;

use clap::{Args, Subcommand};
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::sources::{
    ListSources, PauseSource, ResetSource, ResumeSource, SourceOwner, TakeOverSource,
};
use tidewire_cluster::status::SourceStatus;
use tidewire_cluster::terminal::CommandFailure;

use super::client::{Client, Connection};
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
    match command {
        SourcesCommand::List(connection) => list(connection, out),
        SourcesCommand::Pause(args) => args.run(|source, tree| PauseSource { source, tree }, "paused", out),
        SourcesCommand::Resume(args) => {
            args.run(|source, tree| ResumeSource { source, tree }, "resumed", out)
        }
        SourcesCommand::Reset(args) => args.run(|source, tree| ResetSource { source, tree }, "reset", out),
        SourcesCommand::Takeover(args) => take_over(args, out),
    }
}

impl SourceArgs {
    /// Sends the command that `request` builds from the source's name and tree, and reports it with the verb `done`.
    fn run<R: AdminRequest<Response: Default>>(
        &self,
        request: impl FnOnce(String, Option<String>) -> R,
        done: &str,
        out: &mut dyn Write,
    ) -> Result<(), CommandFailure> {
        let request = request(self.name.clone(), self.tree.clone());
        self.connection.run(&request, out, |_| format!("{done} {}", self.name))
    }
}

fn take_over(args: &SourceArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let reply = client.call(&TakeOverSource { source: args.name.clone(), tree: args.tree.clone() })?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
        return Ok(());
    }
    let SourceOwner { owner, epoch, former_owner, waiting, .. } = reply.parse()?;
    Takeover { owner, epoch, former_owner, waiting }.print(&args.name, "reading", out)
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(&ListSources {})?;
    if connection.json {
        writeln!(out, "{}", reply.json_list())?;
        return Ok(());
    }
    let sources = reply.parse()?.sources;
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
