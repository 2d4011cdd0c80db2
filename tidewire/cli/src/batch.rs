//! The `batch` command, which writes to several trees atomically.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::de::IgnoredAny;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;

use super::client::{Client, Connection};
use super::encoding::{WIDE_TEXT_ADVICE, open_text};
use super::replicas::ReplicaArgs;

/// The largest request that a server can be set to accept: twice the highest `log.pending_bytes`.
const MAX_BODY_BYTES: u64 = 2 << 30;
/// The size of the start of an input that must be JSON before the rest is read.
const PROBE_BYTES: u64 = 1 << 20;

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
    let (response, confirmed) = client.post_write("/v1/batch", &read_body(&args.file)?)?;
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
    read_json(file).map_err(|error| CommandFailure::usage(format!("cannot read {}: {error}", file.display())))
}

fn read_json(file: &Path) -> io::Result<Vec<u8>> {
    let advice = "use `tidewire load` to import a large file";
    let too_large =
        || io::Error::other(format!("it is over the limit of {} GiB; {advice}", MAX_BODY_BYTES >> 30));
    let (text, length) = open_text(file, None)?;
    // The byte order mark is not sent.
    if length.is_some_and(|length| length > MAX_BODY_BYTES + 3) {
        return Err(too_large());
    }
    let (mut text, mut body) = (text.take(MAX_BODY_BYTES + 1), Vec::new());
    (&mut text).take(PROBE_BYTES).read_to_end(&mut body)?;
    if body.contains(&0) {
        return Err(io::Error::other(format!(
            "it is not one JSON object, as it has zero bytes; {WIDE_TEXT_ADVICE}"
        )));
    }
    if body.len() as u64 == PROBE_BYTES {
        // A number that is cut short would count as an error.
        let whole = body.iter().rposition(|byte| !b"-+.eE".contains(byte)).unwrap_or(0);
        if let Err(error) = serde_json::from_slice::<IgnoredAny>(&body[..=whole])
            && !error.is_eof()
        {
            return Err(io::Error::other(format!("it is not one JSON object ({error}); {advice}")));
        }
        text.read_to_end(&mut body)?;
    }
    if text.limit() == 0 { Err(too_large()) } else { Ok(body) }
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
