//! The `dump` command: exports a consistent copy of a tree as lines that `load` can import.
//!
//! Each page of a scan is read at a different time. The streams and consumers are exported after the last page, and the
//! changes to keys up to that moment come last. Applying all lines in order gives the tree as it was at that moment.
//! Only a merged value that changes during the dump can be newer, because its changes have its current value.

mod backup_server;
mod destination;
mod stream_lines;

use std::io::{self, Write};
use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tidewire_cluster::internal::Types;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::tree::ReadPosition;

use self::backup_server::BackupServer;
pub use self::backup_server::StartApi;
use self::destination::{Destination, has_contents, is_standard_output};
use self::stream_lines::{write_collections, write_streams};
use super::backup::SourceArgs;
use super::client::{Client, Connection, GapLevel};
use super::dump_marks::MarkedLines;
use super::load::is_collection;
use super::output::Output;
use super::scan::Pages;
use super::table::counted;
use super::watch::ChangeLines;

#[derive(Debug, Args)]
pub struct DumpArgs {
    /// The tree
    tree: String,
    /// The output file, or - for standard output. It is compressed if its name ends in .gz or .zst, and an existing
    /// file is replaced only when the dump is complete
    file: PathBuf,
    /// Leave out streams and consumers
    #[arg(long)]
    keys_only: bool,
    /// Write the dump even if the site lacks data, for example because it is still catching up with its peers
    #[arg(long)]
    allow_incomplete: bool,
    /// Read the tree from this backup instead of a server: its directory, or its name if --store is given
    #[arg(long, value_name = "PATH", conflicts_with_all = ["at", "url"])]
    backup: Option<PathBuf>,
    /// Read the backup from this store of the configuration file
    #[arg(long, value_name = "NAME", requires = "backup")]
    store: Option<String>,
    /// With --store: the configuration file of the site that was backed up (default: tidewire.toml)
    #[arg(short, long, value_name = "FILE", requires = "store")]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs `dump`. `out` receives the lines unescaped.
pub fn dump(
    args: &DumpArgs,
    types: &Types,
    start_api: StartApi,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let Some(path) = args.backup.clone() else { return dump_from(Client::new(&args.connection)?, args, out) };
    let source = SourceArgs { path, store: args.store.clone(), config: args.config.clone() };
    let (_server, client) = BackupServer::start(&source, &args.tree, types, start_api)?;
    dump_from(client, args, out)
}

fn dump_from(mut client: Client, args: &DumpArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let is_printed = args.file.as_os_str() == "-" || is_standard_output(&args.file);
    // The server marks an incomplete result, so the refusal below can name the option.
    client.allow_gaps();
    if !args.allow_incomplete {
        // A doubtful dump is better than none, but must not replace one that may be good.
        let replaces = !is_printed && has_contents(&args.file);
        client.refuse_gaps(if replaces { GapLevel::Possible } else { GapLevel::Certain });
    }
    let write = |file: &mut dyn Write, unfit: Unfit<'_>| {
        let mut lines = MarkedLines::new(Output::new(file, &args.file).map_err(unfit)?);
        let count = write_lines(&client, args, &mut lines, unfit)?;
        lines.finish().and_then(Output::finish).map_err(unfit)?;
        Ok::<u64, CommandFailure>(count)
    };
    if is_printed {
        return write(out, &CommandFailure::from).map(drop);
    }
    let unfit = |error: io::Error| {
        CommandFailure::usage(format!("{}: cannot be written: {error}", args.file.display()))
    };
    let mut destination = Destination::open(&args.file).map_err(unfit)?;
    let count = write(destination.file(), &unfit)?;
    destination.finish().map_err(unfit)?;
    if args.connection.json {
        writeln!(out, "{}", json!({"lines": count}))?;
    } else {
        let (tree, file) = (on_one_line(&args.tree), on_one_line(&args.file.to_string_lossy()));
        writeln!(out, "{} of {tree} written to {file}", counted(count, "line"))?;
    }
    Ok(())
}

/// Converts a write error to the command's failure.
type Unfit<'a> = &'a dyn Fn(io::Error) -> CommandFailure;

/// Writes the rows, the collections, the streams and consumers, and the changes made during the scan. Returns the number of lines.
fn write_lines(
    client: &Client,
    args: &DumpArgs,
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<u64, CommandFailure> {
    let tree = args.tree.as_str();
    let position =
        |cursor: &str| cursor.parse::<ReadPosition>().map_err(|error| client.not_understood(&error));
    let (mut pages, mut count, mut first, mut end) = (Pages::new(client, tree, b""), 0, None, None);
    let mut has_collections = false;
    while let Some(page) = pages.next(u64::MAX)? {
        for mut entry in page.entries {
            // A scan has only the size of a collection.
            if entry["type"].as_str().is_some_and(is_collection) {
                has_collections = true;
                continue;
            }
            // The server returns a text value both as text and in base64.
            if let Some(entry) = entry.as_object_mut().filter(|entry| entry.contains_key("value")) {
                entry.remove("value_base64");
            }
            writeln!(out, "{entry}").map_err(unfit)?;
            count += 1;
        }
        end = Some(position(&page.cursor)?);
        first.get_or_insert(page.cursor);
    }
    if has_collections {
        let (lines, cursor) = write_collections(client, tree, out, unfit)?;
        count += lines;
        end = cursor.as_deref().map(position).transpose()?.or(end);
    }
    if !args.keys_only {
        let (lines, cursor) = write_streams(client, tree, out, unfit)?;
        count += lines;
        // The keys must be as new as the consumers, or an acknowledged item would lack its effects.
        end = cursor.as_deref().map(position).transpose()?.or(end);
    }
    if let (Some(first), Some(end)) = (first, end)
        && !position(&first)?.reaches(&end)
    {
        count += write_changes(client, tree, (&first, end), out, unfit)?;
    }
    out.flush().map_err(unfit)?;
    Ok(count)
}

/// Writes the changes between two positions. Returns the number of lines.
fn write_changes(
    client: &Client,
    tree: &str,
    (from, mut end): (&str, ReadPosition),
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<u64, CommandFailure> {
    let (mut lines, mut count, mut in_rows) = (ChangeLines::open(client, tree, from)?, 0, false);
    loop {
        let told = lines.next()?;
        let here: ReadPosition = told.cursor.parse().map_err(|error| client.not_understood(&error))?;
        // If the log was trimmed, the feed starts with snapshot rows. They are newer than `end`, so `end` must move.
        if here.is_within_rows() {
            in_rows = true;
        } else if std::mem::take(&mut in_rows)
            && let Some(page) = Pages::new(client, tree, b"").next(1)?
        {
            end = page.cursor.parse().map_err(|error| client.not_understood(&error))?;
        }
        let is_over = here.reaches(&end);
        if told.resolved.is_none() && (!is_over || end.reaches(&here)) {
            out.write_all(lines.text()).map_err(unfit)?;
            count += 1;
        }
        if is_over {
            return Ok(count);
        }
    }
}
