//! The `readers` commands: list and remove named readers, for which the server retains its logs.

use std::io::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Deserialize;
use tidewire_cluster::status::ReaderStatus;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::units::HumanDuration;

use super::client::{Client, Connection, segment};
use super::table::{Table, bytes_for_people};

/// The commands about named readers.
#[derive(Debug, Subcommand)]
pub enum ReadersCommand {
    /// List the named readers with their idle time and the amount of log retained for them
    List(Connection),
    /// Remove a named reader and stop retaining the log for it
    Remove(ReaderArgs),
}

/// A named reader.
#[derive(Debug, Args)]
pub struct ReaderArgs {
    /// The reader's name
    name: String,
    /// The reader's tree; required if several trees have a reader with this name
    #[arg(long, value_name = "TREE")]
    tree: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &ReadersCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ReadersCommand::List(connection) => list(connection, out),
        ReadersCommand::Remove(args) => {
            let path = format!("/v1/admin/readers/{}", segment(&args.name));
            let query: Vec<(&str, &[u8])> = args.tree.iter().map(|tree| ("tree", tree.as_bytes())).collect();
            let answer = Client::new(&args.connection)?.order("DELETE", &path, &query, None)?;
            if args.connection.json {
                writeln!(out, "{answer}")?;
            } else {
                writeln!(out, "removed {}", on_one_line(&args.name))?;
            }
            Ok(())
        }
    }
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let raw = client.json("/v1/admin/readers", &[])?;
    let readers = raw.get("readers").cloned().unwrap_or_default();
    if connection.json {
        writeln!(out, "{readers}")?;
        return Ok(());
    }
    let readers =
        Vec::<ReaderStatus>::deserialize(&readers).map_err(|error| client.not_understood(&error))?;
    if readers.is_empty() {
        writeln!(out, "no readers: `tidewire watch TREE --as NAME` creates one")?;
        return Ok(());
    }
    let time = |seconds| HumanDuration::from(Duration::from_secs(seconds)).to_string();
    let mut table = Table::new(["READER", "TREE", "STATE", "SILENT FOR", "TTL", "HOLDS"]);
    for reader in readers {
        table.row([
            reader.name,
            reader.tree,
            reader.state.replace('_', " "),
            time(reader.silent_seconds),
            time(reader.ttl_seconds),
            bytes_for_people(reader.held_bytes),
        ]);
    }
    write!(out, "{table}")?;
    Ok(())
}
