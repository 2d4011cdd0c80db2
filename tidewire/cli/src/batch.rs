//! The `batch` command, which writes to several trees atomically.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;

use super::client::{Client, Connection};
use super::input;
use super::replicas::ReplicaArgs;

#[derive(Debug, Args)]
pub struct BatchArgs {
    /// A JSON file such as {"trees":{"orders":{"ops":[{"op":"set","key":"k","value":"v"}]}}}, or - for standard input
    file: PathBuf,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
}

/// Sends a batch. Its results are printed even if too few replicas confirm it, because popped items exist nowhere else.
pub fn batch(args: &BatchArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::writer(&args.connection, args.replicas)?;
    let sent = client.post_write("/v1/batch", &read_body(&args.file)?);
    let (response, confirmed) = sent.map_err(|failure| failure.or_server_too_old("batch"))?;
    if args.connection.json {
        writeln!(out, "{response}")?;
    } else {
        let version =
            response["version"].as_str().ok_or_else(|| client.not_understood(&"it has no version"))?;
        writeln!(out, "{version}")?;
        print_results(&response["trees"], out)?;
    }
    confirmed
}

/// Reads the body of a request from a file, or from standard input for `-`.
pub(super) fn read_body(file: &Path) -> Result<Vec<u8>, CommandFailure> {
    let mut body = Vec::new();
    input::open(file)
        .and_then(|(mut reader, _)| reader.read_to_end(&mut body))
        .map_err(|error| CommandFailure::usage(format!("cannot read {}: {error}", file.display())))?;
    Ok(body)
}

/// Prints a line for each operation on a merged value, with its tree, its index and its result.
fn print_results(trees: &Value, out: &mut dyn Write) -> Result<(), CommandFailure> {
    for (tree, part) in trees.as_object().into_iter().flatten() {
        for (index, result) in part["results"].as_array().into_iter().flatten().enumerate() {
            for (name, value) in result.as_object().into_iter().flatten() {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                writeln!(out, "{tree}\tops[{index}]\t{name}\t{value}")?;
            }
        }
    }
    Ok(())
}
