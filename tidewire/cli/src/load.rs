//! The `load` command: imports a JSON lines or CSV file into a tree. Each batch is durable before the next one is sent.
//! A batch is sent when it is full or when the input pauses, so lines from a pipe are written as they arrive.
//!
//! If a line fails, the command prints its number, and `--from-line` resumes from there. Loading a line twice has the
//! same result as loading it once. The output of `dump`, `scan --json` and `watch`, and the files of a JSON lines sink,
//! can be loaded: deletes keep their order among the writes, and values keep their expiry times. If such input
//! shows that the copy would differ from its source, the command fails.

mod csv;
mod deadlines;
mod entry;
mod loading;
mod losses;
mod merged_key;
mod newest_lines;
mod recent_writes;
mod replay;
#[cfg(test)]
mod replay_tests;

use std::io::{Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use self::csv::{CsvArgs, CsvEntries};
pub(super) use self::entry::is_collection;
use self::loading::Loading;
use self::losses::LossCheck;
use super::client::{Client, Connection};
use super::encoding::open_text;
use super::file_form::form_of;
use super::input::can_be_read_twice;
use super::lines::{Lines, NextLine};
use super::progress::ProgressDisplay;
use super::replicas::ReplicaArgs;
use super::table::counted;
use super::warning::warn;

/// The maximum length of a line: enough for a 16 MiB record in which every byte is escaped as six.
const LINE_BYTES: usize = 100 * 1024 * 1024;
/// How long a line may wait for more input before it is written.
const LINGER: Duration = Duration::from_millis(50);
/// After this long without input, the lines that belong together have all arrived.
const PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub struct LoadArgs {
    /// The tree
    tree: String,
    /// The input file, or - for standard input, optionally compressed with gzip or zstd. It has lines like
    /// {"key":"k","value":"v"}, or the output of dump, scan --json or watch. Use key_base64 and value_base64 for binary
    /// data. With --key-column, it is CSV
    file: PathBuf,
    /// Start at this line, counting from 1; an interrupted load prints the number to use
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    from_line: u64,
    /// Skip the streams and consumers of a dump
    #[arg(long)]
    keys_only: bool,
    /// Also load the lines in which a sink has excluded or masked fields
    #[arg(long)]
    allow_redacted: bool,
    /// Load the input although data is lost: a dump that lacks its end, rows that overwrite each other, or lines of
    /// several trees
    #[arg(long)]
    allow_loss: bool,
    /// Merge plain values by version: skip each key that the tree has written since. Reads the whole input first
    #[arg(long, conflicts_with_all = ["from_line", "key_column"])]
    if_newer: bool,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    csv: CsvArgs,
}

fn start_progress(bytes: Option<u64>) -> ProgressDisplay {
    let template = match bytes {
        Some(_) => "{bar:32} {percent:>3}%  {binary_bytes}/{binary_total_bytes}  {msg}  {eta} left",
        None => "{spinner} {binary_bytes}  {msg}  {elapsed}",
    };
    ProgressDisplay::new(bytes, template)
}

fn show_progress(progress: &mut ProgressDisplay, bytes: u64, lines: u64, next: u64) -> std::io::Result<()> {
    progress.bar.set_position(bytes);
    let seconds = progress.bar.elapsed().as_secs_f64().max(0.001);
    progress.bar.set_message(format!("{lines} lines, {:.0}/s", lines as f64 / seconds));
    progress.report(|bar| {
        let share = bar.length().filter(|length| *length > 0).map(|length| bytes * 100 / length);
        let share = share.map_or_else(String::new, |share| format!("{share} %, "));
        format!("{share}{lines} lines written, next is line {next}")
    })
}

fn take_csv(
    input: impl Read,
    args: &LoadArgs,
    loading: &mut Loading<'_>,
    progress: &mut ProgressDisplay,
) -> Result<(), CommandFailure> {
    let opened = CsvEntries::open(input, &args.csv);
    let mut entries = opened.map_err(|problem| CommandFailure::usage(problem).with("nothing was written"))?;
    let mut take_all = || {
        while let Some(entry) =
            entries.next(args.from_line).map_err(|problem| loading.stop_at(problem.line, &problem.cause))?
        {
            let written = loading.written;
            loading.take_row(entry)?;
            if loading.written > written {
                let (bytes, line) = entries.progress();
                show_progress(progress, bytes, loading.written, line)?;
            }
        }
        Ok(())
    };
    let result = take_all();
    entries.warnings().for_each(|warning| warn(warning));
    loading.last_line = entries.progress().1;
    result
}

fn take_json_lines(
    input: impl Read + Send + 'static,
    args: &LoadArgs,
    loading: &mut Loading<'_>,
    progress: &mut ProgressDisplay,
) -> Result<(), CommandFailure> {
    let mut lines = Lines::new(input, 1, LINE_BYTES);
    // The time at which the unwritten lines are sent even if their batch is not full.
    let mut due: Option<Duration> = None;
    loop {
        let timeout = due.map_or(PAUSE, |due| due.saturating_sub(progress.bar.elapsed()));
        let (written, bytes) = (loading.written, lines.bytes);
        match lines.next(timeout) {
            Ok((_, NextLine::End)) => return Ok(()),
            Ok((_, NextLine::Pending)) if timeout.is_zero() => loading.send()?,
            Ok((_, NextLine::Pending)) => {
                if due.is_none() && lines.bytes == bytes {
                    loading.check_pause()?;
                }
            }
            Ok((number, NextLine::Line(line))) => loading.take(number, line)?,
            Ok((number, NextLine::TooLong(_))) if number < args.from_line => lines.skip_line(),
            Ok((number, NextLine::TooLong(start))) => {
                let form = form_of(start).filter(|_| number == 1).map(|form| format!(" ({form})"));
                let what =
                    format!("it is over the limit of {} MiB{}", LINE_BYTES >> 20, form.unwrap_or_default());
                return Err(loading.stop_at(number, &what));
            }
            Err(error) => return Err(loading.stop_at(lines.number, &format!("it cannot be read: {error}"))),
        }
        if loading.written > written {
            due = None;
            let next = loading.first_unwritten().unwrap_or(lines.number);
            show_progress(progress, lines.bytes, loading.written, next)?;
        }
        due = loading.first_unwritten().map(|_| due.unwrap_or_else(|| progress.bar.elapsed() + LINGER));
    }
}

pub fn load(args: &LoadArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::writer(&args.connection, args.replicas)?;
    let (input, length) =
        open_text(&args.file, args.csv.encoding).map_err(|error| unreadable(&args.file, &error))?;
    let mut progress = start_progress(length);
    let mut losses = (!args.allow_loss).then(|| LossCheck::new(args));
    if let Some(check) = losses.take_if(|_| !args.if_newer && can_be_read_twice(&args.file)) {
        check.read_file().map_err(|loss| CommandFailure::usage(loss).with("nothing was written"))?;
    }
    let mut loading = Loading::new(client, args, losses)?;
    let is_csv = !args.csv.key_column.is_empty();
    if is_csv {
        take_csv(input, args, &mut loading, &mut progress)?;
    } else {
        take_json_lines(input, args, &mut loading, &mut progress)?;
    }
    let truncated = loading.marks.lacks_end();
    if truncated && !args.allow_loss {
        return Err(CommandFailure::usage(losses::NO_END).with(loading.stop()?));
    }
    if args.if_newer {
        progress.bar.set_message("merging");
    }
    loading.finish()?;
    progress.bar.finish_and_clear();
    let (written, seconds) = (loading.written, progress.bar.elapsed().as_secs_f64());
    if !is_csv && loading.last_line == 0 {
        // The dump of an empty tree has no line that could carry the marks.
        warn(
            "the input is empty; unless its source is empty too, the file was cut or the command that wrote it failed",
        );
    }
    if args.connection.json {
        let mut summary = json!({"lines": written, "seconds": seconds, "truncated": truncated});
        if args.if_newer {
            summary["skipped"] = loading.skipped.into();
        }
        writeln!(out, "{summary}")?;
    } else if args.if_newer {
        let (keys, tree) = (counted(written, "key"), on_one_line(&args.tree));
        writeln!(out, "{keys} written to {tree} and {} skipped in {seconds:.1} s", loading.skipped)?;
    } else {
        writeln!(
            out,
            "{} written to {} in {seconds:.1} s",
            counted(written, if is_csv { "row" } else { "line" }),
            on_one_line(&args.tree)
        )?;
    }
    Ok(())
}

fn unreadable(file: &std::path::Path, error: &std::io::Error) -> CommandFailure {
    CommandFailure::usage(format!("{}: cannot be read: {error}", file.display()))
}
