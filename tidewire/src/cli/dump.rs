//! The `dump` command: exports a consistent copy of a tree as lines that `load` can import.
//!
//! Each page of a scan is read at a different time, so the changes made during the scan are written after the pages.
//! Applying all lines in order gives the tree as it was when the last page was read.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use tempfile::NamedTempFile;
use tidewire_core::tree::ReadPosition;

use super::CommandFailure;
use super::client::{Client, Connection};
use super::output::Output;
use super::printable::on_one_line;
use super::scan::Pages;
use super::watch::ChangeLines;

#[derive(Debug, Args)]
pub(crate) struct DumpArgs {
    /// The tree
    tree: String,
    /// The output file, or - for standard output. It is compressed if its name ends in .gz or .zst, and an existing
    /// file is replaced only when the dump is complete
    file: PathBuf,
    #[command(flatten)]
    connection: Connection,
}

/// Runs `dump`. `out` receives the lines unescaped.
pub(crate) fn dump(args: &DumpArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    if args.file.as_os_str() == "-" {
        write_lines(&client, &args.tree, &mut BufWriter::new(out), &CommandFailure::from)?;
        return Ok(());
    }
    let unfit = |error: io::Error| {
        CommandFailure::usage(format!("{}: cannot be written: {error}", args.file.display()))
    };
    let write = |file: &mut dyn Write| {
        let mut lines = Output::new(file, &args.file).map_err(unfit)?;
        let count = write_lines(&client, &args.tree, &mut lines, &unfit)?;
        lines.finish().map_err(unfit)?;
        Ok::<u64, CommandFailure>(count)
    };
    let count = if std::fs::metadata(&args.file).is_ok_and(|there| !there.is_file()) {
        // A pipe or a device.
        #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
        let mut file = File::create(&args.file).map_err(unfit)?;
        write(&mut file)?
    } else {
        let dir = args.file.parent().filter(|dir| !dir.as_os_str().is_empty());
        let mut file = NamedTempFile::new_in(dir.unwrap_or(Path::new("."))).map_err(unfit)?;
        let count = write(&mut file)?;
        file.as_file().sync_all().map_err(unfit)?;
        file.persist(&args.file).map_err(|error| unfit(error.error))?;
        count
    };
    if args.connection.json {
        writeln!(out, "{}", json!({"lines": count}))?;
    } else {
        let (tree, file) = (on_one_line(&args.tree), on_one_line(&args.file.to_string_lossy()));
        writeln!(out, "{count} lines of {tree} written to {file}")?;
    }
    Ok(())
}

/// Converts a write error to the command's failure.
type Unfit<'a> = &'a dyn Fn(io::Error) -> CommandFailure;

/// Writes the rows, then the changes made during the scan. Returns the number of lines.
fn write_lines(
    client: &Client,
    tree: &str,
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<u64, CommandFailure> {
    let position =
        |cursor: &str| cursor.parse::<ReadPosition>().map_err(|error| client.not_understood(&error));
    let (mut pages, mut count, mut first, mut end) = (Pages::new(client, tree, b""), 0, None, None);
    while let Some(page) = pages.next(u64::MAX)? {
        for mut entry in page.entries {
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
