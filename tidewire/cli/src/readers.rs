//! The `readers` commands: list and remove named readers, for which the server retains its logs.

use std::io::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use tidewire_cluster::admin::readers::{ListReaders, RemoveReader};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::units::HumanDuration;

use super::client::{Client, Connection};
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
            let request = RemoveReader { name: args.name.clone(), tree: args.tree.clone() };
            args.connection.run(&request, out, |_| format!("removed {}", args.name))
        }
    }
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(&ListReaders {})?;
    if connection.json {
        writeln!(out, "{}", reply.json_list())?;
        return Ok(());
    }
    let readers = reply.parse()?.readers;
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
