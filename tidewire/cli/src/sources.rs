//! The `sources` commands: list and manage the sources of a server.

use std::io::Write;

use clap::{Args, Subcommand};
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::sources::{
    ListSources, PauseSource, RemoveSource, ResetSource, ResumeSource, ResyncSource, SourceOwner,
    TakeOverSource,
};
use tidewire_cluster::status::{SourceEventCounts, SourceStatus};
use tidewire_cluster::terminal::CommandFailure;

use super::client::{Client, Connection};
use super::sinks::{Takeover, state_with_owner};
use super::table::{Table, bytes_for_people, counted};

/// The commands about sources.
#[derive(Debug, Subcommand)]
pub enum SourcesCommand {
    /// List the sources with their state, lag and position, and count their change events by table and operation
    List(Connection),
    /// List the tables of the PostgreSQL sources with the progress of their copies, and the collected trees that lag
    Tables(Connection),
    /// Pause a source until it is resumed, even across restarts; the other system retains its changes meanwhile
    Pause(SourceArgs),
    /// Resume a paused or halted source from its position
    Resume(SourceArgs),
    /// Discard a source's position, so that it starts over; an intact replication slot stays, with its unread changes
    Reset(SourceArgs),
    /// Compare the tables of a PostgreSQL source with the tree, and write only the rows that differ; with mode = "changes",
    /// send all their rows again
    Resync {
        /// A table to resync, such as orders or sales.orders; repeat it for several; the default is all tables
        #[arg(long, value_name = "TABLE")]
        table: Vec<String>,
        /// The source
        #[command(flatten)]
        source: SourceArgs,
    },
    /// Make this site the owner of a source; the former owner becomes a standby
    Takeover(SourceArgs),
    /// Stop a source, drop its replication slot and delete its position; its keys stay, and a standby drops no slot
    Remove {
        /// Leave the slot to another reader, such as Debezium; this needs no database
        #[arg(long)]
        keep_slot: bool,
        /// The source
        #[command(flatten)]
        source: SourceArgs,
    },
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
        SourcesCommand::Tables(connection) => list_tables(connection, out),
        SourcesCommand::Resync { table, source } => resync(source, table, out),
        SourcesCommand::Takeover(args) => take_over(args, out),
        SourcesCommand::Remove { keep_slot, source } => {
            source.run(|source, tree| RemoveSource { source, tree, keep_slot: *keep_slot }, "removed", out)
        }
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

/// Sends one request for each table. If one is refused, the output has shown those that are stored.
fn resync(source: &SourceArgs, tables: &[String], out: &mut dyn Write) -> Result<(), CommandFailure> {
    let all = tables.is_empty().then_some(None);
    tables.iter().cloned().map(Some).chain(all).try_for_each(|table| {
        let named = table.as_ref().filter(|_| tables.len() > 1).map(|table| format!(" table {table} of"));
        let done = format!("requested a resync of{}", named.unwrap_or_default());
        source.run(|source, tree| ResyncSource { source, tree, table }, &done, out)
    })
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
    if let Some(events) = event_table(&sources) {
        write!(out, "\n{events}")?;
    }
    Ok(())
}

/// Builds the table of change events, unless there are none. It leaves out the tables without events.
fn event_table(sources: &[SourceStatus]) -> Option<Table> {
    let head = ["SOURCE", "TREE", "TABLE", "COPIED", "INSERTS", "UPDATES", "DELETES", "TRUNCATES"];
    let mut output = None;
    for source in sources {
        for table in &source.tables {
            let Some(events) = table.events.filter(|events| *events != SourceEventCounts::default()) else {
                continue;
            };
            output.get_or_insert_with(|| Table::new(head)).row([
                source.name.clone(),
                source.tree.clone(),
                table.name.clone(),
                events.copied.to_string(),
                events.inserts.to_string(),
                events.updates.to_string(),
                events.deletes.to_string(),
                events.truncates.to_string(),
            ]);
        }
    }
    output
}

fn list_tables(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if connection.json {
        return list(connection, out);
    }
    let sources = Client::new(connection)?.call(&ListSources {})?.parse()?.sources;
    if sources.iter().all(|source| source.tables.is_empty()) {
        writeln!(
            out,
            "no tables: a PostgreSQL source lists them once its copy has started, and no collected tree lags"
        )?;
        return Ok(());
    }
    let mut output = Table::new(["SOURCE", "TREE", "TABLE", "STATE", "ROWS COPIED", "PROBLEM"]);
    for source in sources {
        for table in source.tables {
            let is_unfinished = matches!(table.state.as_str(), "waiting" | "copying" | "comparing");
            let rows = if source.kind == "trees" {
                format!("{} behind", counted(table.estimated_rows, "record"))
            } else if is_unfinished && table.estimated_rows > table.rows {
                format!("{} of about {}", table.rows, table.estimated_rows)
            } else {
                table.rows.to_string()
            };
            let problem = table.problem.unwrap_or_else(|| "-".to_owned());
            output.row([source.name.clone(), source.tree.clone(), table.name, table.state, rows, problem]);
        }
    }
    write!(out, "{output}")?;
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
