//! The `sinks` commands: list and manage the sinks of a server.

use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::json;
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::sinks::{
    AcceptSink, ListSinks, PauseSink, RemoveSink, ResendToSink, ResetSink, RestartSink, ResumeSink,
    SkipSinkRecord, TakeOverSink,
};
use tidewire_cluster::status::{SinkStatus, SinkTakeover};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection};
use super::setup::recording::SinkChange;
use super::sink_settings;
use super::sink_settings::{AddSinkArgs, ChangeSinkArgs};
use super::status::lag_for_people;
use super::table::Table;

/// The commands about sinks.
#[derive(Debug, Subcommand)]
pub enum SinksCommand {
    /// List the sinks with their state and lag
    List(Connection),
    /// Add a sink; it is kept across restarts
    Add(AddSinkArgs),
    /// Change the settings of a sink created with `sinks add`; it resumes from its position
    Change(ChangeSinkArgs),
    /// Pause a sink until it is resumed, even across restarts; the log is retained for it
    Pause(SinkArgs),
    /// Resume a paused sink
    Resume(SinkArgs),
    /// Close a sink's destination and reopen it immediately, even if the sink is halted
    Restart(SinkArgs),
    /// Remove a sink with its dead letters, and release the log that was retained for it
    Remove(SinkArgs),
    /// Restart a sink from another position, even if its destination has changed
    Reset(ResetArgs),
    /// Accept that a sink's destination has changed, and resume delivery to it as it is
    Accept(SinkArgs),
    /// Deliver the current state of some keys again, including deletes
    Resend(ResendArgs),
    /// Turn the record at which a sink is halted into a dead letter, and resume after it
    Skip(SkipArgs),
    /// Make this site the owner of a sink; the former owner becomes a standby
    Takeover(SinkArgs),
}

/// The arguments of `sinks resend`.
#[derive(Debug, Args)]
pub struct ResendArgs {
    #[command(flatten)]
    sink: SinkArgs,
    /// Resend this key
    #[arg(long, value_name = "KEY", required_unless_present = "prefix", conflicts_with = "prefix")]
    key: Option<String>,
    /// Resend all keys with this prefix, except deleted keys whose tombstones were removed
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
}

/// A sink and the record at which it is halted.
#[derive(Debug, Args)]
pub struct SkipArgs {
    #[command(flatten)]
    sink: SinkArgs,
    /// The record's id, as shown in the REASON column of `sinks list`: ORIGIN/PARTITION/OFFSET
    #[arg(value_name = "DOT")]
    dot: String,
}

/// The arguments of `sinks reset`.
#[derive(Debug, Args)]
pub struct ResetArgs {
    #[command(flatten)]
    sink: SinkArgs,
    /// Where to start: beginning (the whole tree), now (only new changes), or the cursor of a change
    #[arg(long, value_name = "beginning|now|CURSOR")]
    to: String,
}

/// A sink of a server.
#[derive(Debug, Args)]
pub struct SinkArgs {
    /// The sink's name
    name: String,
    /// The sink's tree; required if several trees have a sink with this name
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn sinks(command: &SinksCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        SinksCommand::List(connection) => list(connection, out),
        SinksCommand::Add(args) => sink_settings::add(args, out),
        SinksCommand::Change(args) => sink_settings::change(args, out),
        SinksCommand::Pause(args) => args.run(|name, tree| PauseSink { name, tree }, "paused", out),
        SinksCommand::Resume(args) => args.run(|name, tree| ResumeSink { name, tree }, "resumed", out),
        SinksCommand::Restart(args) => args.run(|name, tree| RestartSink { name, tree }, "restarted", out),
        SinksCommand::Remove(args) => {
            args.run_recorded(SinkChange::Remove, |name, tree| RemoveSink { name, tree }, "removed", out)
        }
        SinksCommand::Accept(args) => args.run(|name, tree| AcceptSink { name, tree }, "accepted", out),
        SinksCommand::Reset(ResetArgs { sink, to }) => {
            sink.run(|name, tree| ResetSink { name, tree, to: to.clone() }, "reset", out)
        }
        SinksCommand::Skip(SkipArgs { sink, dot }) => {
            let done = "moved the record to the dead letters and resumed";
            sink.run(|name, tree| SkipSinkRecord { name, tree, dot: dot.clone() }, done, out)
        }
        SinksCommand::Resend(args) => resend(args, out),
        SinksCommand::Takeover(args) => take_over(args, out),
    }
}

fn take_over(args: &SinkArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let reply = client.call(&TakeOverSink { name: args.name.clone(), tree: args.tree.clone() })?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
        return Ok(());
    }
    let SinkTakeover { owner, epoch, former_owner, waiting, .. } = reply.parse()?;
    Takeover { owner, epoch, former_owner, waiting }.print(&args.name, "delivering", out)
}

/// The result of the takeover of a sink or a source.
pub(super) struct Takeover {
    pub(super) owner: String,
    pub(super) epoch: u64,
    pub(super) former_owner: Option<String>,
    pub(super) waiting: Option<String>,
}

impl Takeover {
    /// Prints the result. `activity` is what the sink or source does once it runs.
    pub(super) fn print(
        &self,
        name: &str,
        activity: &str,
        out: &mut dyn Write,
    ) -> Result<(), CommandFailure> {
        let Self { owner, epoch, former_owner, waiting } = self;
        let summary = match former_owner {
            Some(former) => format!("{owner} took over {name} from {former} (epoch {epoch})"),
            None => format!("{owner} already owns {name} (epoch {epoch})"),
        };
        writeln!(out, "{}", on_one_line(&summary))?;
        if let Some(reason) = waiting {
            writeln!(out, "not {activity} yet: {}", on_one_line(reason))?;
        }
        Ok(())
    }
}

/// Repeats the request until every key has been sent.
fn resend(args: &ResendArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.sink.connection)?;
    let mut request = ResendToSink {
        name: args.sink.name.clone(),
        tree: args.sink.tree.clone(),
        key: args.key.clone().map(String::into_bytes),
        key_base64: None,
        prefix: args.prefix.clone().map(String::into_bytes),
        prefix_base64: None,
        after: None,
        after_base64: None,
    };
    let mut sent = 0;
    loop {
        let page = client.call(&request)?.parse()?;
        sent += page.keys;
        if page.next.is_none() && page.next_base64.is_none() {
            break;
        }
        (request.after, request.after_base64) = (page.next.map(String::into_bytes), page.next_base64);
    }
    let name = on_one_line(&args.sink.name);
    if args.sink.connection.json {
        writeln!(out, "{}", json!({"sink": args.sink.name, "keys": sent}))?;
    } else {
        let keys = if sent == 1 { "key" } else { "keys" };
        writeln!(
            out,
            "sent {sent} {keys} to {name}; keys with a pending change are delivered with that change"
        )?;
    }
    Ok(())
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(&ListSinks {})?;
    if connection.json {
        writeln!(out, "{}", reply.json_list())?;
        return Ok(());
    }
    let sinks = reply.parse()?.sinks;
    if sinks.is_empty() {
        writeln!(out, "no sinks: add [[sinks]] to the configuration file, or run `tidewire sinks add`")?;
    } else {
        write!(out, "{}", table(&sinks))?;
    }
    Ok(())
}

/// Sinks as a table.
pub(super) fn table(sinks: &[SinkStatus]) -> Table {
    let mut table =
        Table::new(["SINK", "TREE", "TYPE", "STATE", "BEHIND", "DELIVERED", "DEAD LETTERS", "REASON"]);
    for sink in sinks {
        table.row([
            sink.name.clone(),
            sink.tree.clone(),
            sink.kind.clone(),
            state_with_owner(&sink.state, sink.owner.as_deref(), &sink.standbys),
            lag_for_people(sink.lag),
            sink.delivered.to_string(),
            sink.dead_letters.to_string(),
            sink.reason.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }
    table
}

/// Returns the state of a sink or a source, with its owner and standbys if it has an owner.
pub(super) fn state_with_owner(state: &str, owner: Option<&str>, standbys: &[String]) -> String {
    let state = state.replace('_', " ");
    match owner {
        None => state,
        Some(owner) if standbys.is_empty() => format!("{state} (owner {owner}, no standby)"),
        Some(owner) => format!("{state} (owner {owner}, standbys {})", standbys.join(" ")),
    }
}

impl SinkArgs {
    /// Like [`run`](Self::run), for a command that the operator's folder must record.
    pub(super) fn run_recorded<R: AdminRequest<Response: Default>>(
        &self,
        change: SinkChange,
        request: impl FnOnce(String, Option<String>) -> R,
        done: &str,
        out: &mut dyn Write,
    ) -> Result<(), CommandFailure> {
        change.record((&self.name, self.tree.as_deref()), &self.connection, out, |out| {
            self.run(request, done, out)
        })
    }

    /// Sends the command that `request` builds from the sink's name and tree, and reports it with the verb `done`.
    pub(super) fn run<R: AdminRequest<Response: Default>>(
        &self,
        request: impl FnOnce(String, Option<String>) -> R,
        done: &str,
        out: &mut dyn Write,
    ) -> Result<(), CommandFailure> {
        let request = request(self.name.clone(), self.tree.clone());
        self.connection.run(&request, out, |_| format!("{done} {}", self.name))
    }
}
