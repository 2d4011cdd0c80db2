//! The `sagas` commands: prepare writes, commit or abort them, and list the sagas that are open.

use std::io::Write;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::units::HumanDuration;

use super::batch::read_body;
use super::client::{Client, Connection, segment};
use super::replicas::ReplicaArgs;
use super::table::{Table, counted, seconds_for_people};

/// The commands about sagas.
#[derive(Debug, Subcommand)]
pub enum SagasCommand {
    /// List the open sagas of all sites
    List(Connection),
    /// Show a saga's steps and prepared writes, and whether it is open or how it ended
    Show(SagaArgs),
    /// Add a step to a saga, or begin one; its writes stay invisible until the commit
    Prepare(PrepareArgs),
    /// Check the conditions of all steps, and make their writes visible together
    Commit(CommitArgs),
    /// Discard the prepared writes
    Abort(AbortArgs),
}

/// An existing saga.
#[derive(Debug, Args)]
pub struct SagaArgs {
    /// The saga's name
    name: String,
    /// The site that began the saga; needed if several sites have used the name
    #[arg(long, value_name = "SITE")]
    site: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub struct PrepareArgs {
    /// The saga's name
    name: String,
    /// A JSON file of the same form as for `tidewire batch`, or - for standard input
    file: PathBuf,
    /// The step's name, "main" by default; preparing a step again has no effect
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// The time after which a new saga expires, 60s by default
    #[arg(long, value_name = "DURATION")]
    timeout: Option<HumanDuration>,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub struct CommitArgs {
    #[command(flatten)]
    saga: SagaArgs,
    /// Commit only if the saga has exactly N steps; required on the heir of a retired site
    #[arg(long, value_name = "N")]
    steps: Option<usize>,
    #[command(flatten)]
    replicas: ReplicaArgs,
}

#[derive(Debug, Args)]
pub struct AbortArgs {
    #[command(flatten)]
    saga: SagaArgs,
    #[command(flatten)]
    replicas: ReplicaArgs,
}

#[derive(Deserialize)]
struct SagaJson {
    name: String,
    site: String,
    state: String,
    steps: Vec<String>,
    trees: Vec<String>,
    version: Option<String>,
    remaining_ms: Option<u64>,
}

impl SagaJson {
    fn remaining(&self) -> String {
        seconds_for_people(self.remaining_ms.unwrap_or(0).div_ceil(1_000))
    }
}

pub fn run(command: &SagasCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        SagasCommand::List(connection) => list(connection, out),
        SagasCommand::Show(saga) => show(saga, out),
        SagasCommand::Prepare(args) => {
            let timeout = args.timeout.map(|timeout| timeout.to_string());
            let target = target(&args.name, "prepare", &[("step", &args.step), ("timeout", &timeout)]);
            change(&args.connection, args.replicas, &target, &read_body(&args.file)?, out)
        }
        SagasCommand::Commit(CommitArgs { saga, steps, replicas }) => {
            let steps = steps.map(|steps| steps.to_string());
            let target = target(&saga.name, "commit", &[("site", &saga.site), ("steps", &steps)]);
            change(&saga.connection, *replicas, &target, &[], out)
        }
        SagasCommand::Abort(AbortArgs { saga, replicas }) => change(
            &saga.connection,
            *replicas,
            &target(&saga.name, "abort", &[("site", &saga.site)]),
            &[],
            out,
        ),
    }
}

fn show(saga: &SagaArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&saga.connection)?;
    let path = format!("/v1/sagas/{}", segment(&saga.name));
    let mut query: Vec<(&str, &[u8])> = vec![("writes", b"true")];
    query.extend(saga.site.iter().map(|site| ("site", site.as_bytes())));
    let answer = client.json(&path, &query)?;
    print(&client, &saga.connection, &answer, out)?;
    let writes = answer["writes"].as_array().filter(|writes| !writes.is_empty() && !saga.connection.json);
    let Some(writes) = writes else { return Ok(()) };
    let mut table = Table::new(["STEP", "TREE", "OPERATION", "KEY", "VALUE"]);
    for write in writes {
        let text = |name: &str| write[name].as_str().unwrap_or_default().to_owned();
        let key =
            if write["key"].is_string() { text("key") } else { format!("{} (base64)", text("key_base64")) };
        table.row([text("step"), text("tree"), text("op"), key, text("summary")]);
    }
    Ok(write!(out, "\n{table}")?)
}

/// Returns the path and query of a request that changes a saga.
fn target(name: &str, action: &str, parameters: &[(&str, &Option<String>)]) -> String {
    let mut target = format!("/v1/sagas/{}/{action}", segment(name));
    let given = parameters.iter().filter_map(|(parameter, value)| Some((parameter, value.as_deref()?)));
    for (index, (parameter, value)) in given.enumerate() {
        target += &format!("{}{parameter}={}", if index == 0 { '?' } else { '&' }, segment(value));
    }
    target
}

fn change(
    connection: &Connection,
    replicas: ReplicaArgs,
    target: &str,
    body: &[u8],
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::writer(connection, replicas)?;
    let (answer, confirmed) = client.post_write(target, body)?;
    print(&client, connection, &answer, out)?;
    confirmed
}

fn print(
    client: &Client,
    connection: &Connection,
    answer: &Value,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    if connection.json {
        writeln!(out, "{answer}")?;
        return Ok(());
    }
    let saga = SagaJson::deserialize(answer).map_err(|error| client.not_understood(&error))?;
    let state = match (saga.state.as_str(), &saga.version) {
        ("open", _) => format!("open, expires in {}", saga.remaining()),
        ("committed", Some(version)) => format!("committed as {version}"),
        (state, _) => state.to_owned(),
    };
    let (count, steps) = (counted(saga.steps.len() as u64, "step"), saga.steps.join(", "));
    let line =
        format!("{} of {}: {state}; {count} ({steps}) in {}", saga.name, saga.site, saga.trees.join(", "));
    writeln!(out, "{}", on_one_line(&line))?;
    Ok(())
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let answer = client.json("/v1/sagas", &[])?;
    if connection.json {
        writeln!(out, "{}", answer["sagas"])?;
        return Ok(());
    }
    let sagas =
        Vec::<SagaJson>::deserialize(&answer["sagas"]).map_err(|error| client.not_understood(&error))?;
    if sagas.is_empty() {
        writeln!(out, "no open sagas")?;
        return Ok(());
    }
    let mut table = Table::new(["SAGA", "SITE", "TREES", "STEPS", "EXPIRES IN"]);
    for saga in sagas {
        let remaining = saga.remaining();
        table.row([saga.name, saga.site, saga.trees.join(","), saga.steps.len().to_string(), remaining]);
    }
    write!(out, "{table}")?;
    Ok(())
}
