//! The `sinks` commands: list and manage the sinks of a server.

use std::io::Write;

use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_cluster::status::SinkStatus;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, segment};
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
    pub(super) name: String,
    /// The sink's tree; required if several trees have a sink with this name
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    pub(super) connection: Connection,
}

pub fn sinks(command: &SinksCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let mut more = None;
    let (args, method, action, done) = match command {
        SinksCommand::List(connection) => return list(connection, out),
        SinksCommand::Add(args) => return sink_settings::add(args, out),
        SinksCommand::Change(args) => return sink_settings::change(args, out),
        SinksCommand::Pause(args) => (args, "POST", "/pause", "paused"),
        SinksCommand::Resume(args) => (args, "POST", "/resume", "resumed"),
        SinksCommand::Restart(args) => (args, "POST", "/restart", "restarted"),
        SinksCommand::Remove(args) => (args, "DELETE", "", "removed"),
        SinksCommand::Accept(args) => (args, "POST", "/accept", "accepted"),
        SinksCommand::Reset(args) => {
            more = Some(("to", args.to.as_bytes()));
            (&args.sink, "POST", "/reset", "reset")
        }
        SinksCommand::Skip(args) => {
            more = Some(("dot", args.dot.as_bytes()));
            (&args.sink, "POST", "/skip", "moved the record to the dead letters and resumed")
        }
        SinksCommand::Resend(args) => return resend(args, out),
        SinksCommand::Takeover(args) => return take_over(args, out),
    };
    let path = format!("/v1/admin/sinks/{}{action}", segment(&args.name));
    let query: Vec<(&str, &[u8])> = args.query().into_iter().chain(more).collect();
    let answer = Client::new(&args.connection)?.order(method, &path, &query, None)?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        writeln!(out, "{done} {}", on_one_line(&args.name))?;
    }
    Ok(())
}

fn take_over(args: &SinkArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let path = format!("/v1/admin/sinks/{}/takeover", segment(&args.name));
    let answer = client.order("POST", &path, &args.query(), None)?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
        return Ok(());
    }
    let takeover = Takeover::deserialize(&answer).map_err(|error| client.not_understood(&error))?;
    takeover.print(&args.name, "delivering", out)
}

/// The response to the takeover of a sink or a source.
#[derive(Deserialize)]
pub(super) struct Takeover {
    owner: String,
    epoch: u64,
    former_owner: Option<String>,
    waiting: Option<String>,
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
    let path = format!("/v1/admin/sinks/{}/resend", segment(&args.sink.name));
    let one = args.key.as_ref().map(|key| ("key", key.as_bytes()));
    let all = args.prefix.as_ref().map(|prefix| ("prefix", prefix.as_bytes()));
    let (mut sent, mut next): (u64, Option<(&str, String)>) = (0, None);
    loop {
        let after = next.as_ref().map(|(name, after)| (*name, after.as_bytes()));
        let query: Vec<(&str, &[u8])> =
            args.sink.query().into_iter().chain(one).chain(all).chain(after).collect();
        let answer = client.order("POST", &path, &query, None)?;
        let text = |name: &str| answer.get(name).and_then(Value::as_str).map(str::to_owned);
        sent += answer.get("keys").and_then(Value::as_u64).unwrap_or_default();
        next = text("next").map(|after| ("after", after));
        next = next.or_else(|| text("next_base64").map(|after| ("after_base64", after)));
        if next.is_none() {
            break;
        }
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
    let raw = client.json("/v1/admin/sinks", &[])?;
    let sinks = raw.get("sinks").cloned().unwrap_or_default();
    if connection.json {
        writeln!(out, "{sinks}")?;
        return Ok(());
    }
    let sinks = Vec::<SinkStatus>::deserialize(&sinks).map_err(|error| client.not_understood(&error))?;
    if sinks.is_empty() {
        writeln!(out, "no sinks: add [[sinks]] to the configuration file")?;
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
    pub(super) fn query(&self) -> Vec<(&str, &[u8])> {
        self.tree.iter().map(|tree| ("tree", tree.as_bytes())).collect()
    }
}
