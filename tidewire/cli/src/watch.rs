//! The `watch` command: prints the changes of a tree, or passes them to a command.

mod batch_command;
mod change_lines;

use std::ffi::OsString;
use std::io::Write;
use std::time::Duration;

use clap::{Args, ValueEnum};
use rustix::fs::{FileType, fstat, fsync};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::ErrorKind;
use tokio::time::Instant;

use self::batch_command::BatchCommand;
pub(super) use self::change_lines::ChangeLines;
use super::client::{Client, Connection, segment, tree_path, wait};

/// The delays, in milliseconds, before reconnecting a broken stream or repeating a failed command. The last one repeats.
const PAUSES: [u64; 4] = [100, 500, 2_000, 5_000];
/// How often a named reader acknowledges the changes that it has printed or skipped.
const TELL_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub struct WatchArgs {
    /// The tree
    tree: String,
    /// Where to start: now, beginning, or the cursor of an earlier line. The default is now. A named reader resumes
    /// at its stored position, and a new one starts at the beginning
    #[arg(long, value_name = "now|beginning|CURSOR")]
    from: Option<String>,
    /// Read as this named reader. The server retains the log after the last acknowledged change, and the next `watch`
    /// with this name resumes there. Without a command, the output must be a file or a terminal
    #[arg(long = "as", value_name = "NAME")]
    name: Option<String>,
    /// How long the log is retained while the named reader is idle; 7d by default for a new reader
    #[arg(long, value_name = "DURATION", requires = "name")]
    ttl: Option<String>,
    /// Print only the changes to keys that start with this. After widening it, use --from beginning to get the keys
    /// that were skipped
    #[arg(long, allow_hyphen_values = true)]
    prefix: Option<OsString>,
    /// Also print resolved markers, which show that all changes up to a time have been delivered
    #[arg(long)]
    resolved: bool,
    /// Print the writes that lost to a concurrent write instead, each with the version that won. Starts at the
    /// beginning of the log unless --from is given
    #[arg(long, conflicts_with = "name")]
    conflicts: bool,
    /// The output format
    #[arg(long, value_enum, default_value = "json")]
    format: WatchFormat,
    #[command(flatten)]
    connection: Connection,
    /// With --as: the command to run for each batch of changes, which it gets as lines on its standard input. Exit
    /// status 0 acknowledges the batch. After any other end, the command gets the batch again
    #[arg(last = true, requires = "name", value_name = "COMMAND")]
    command: Vec<String>,
}

/// The output format of `watch`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum WatchFormat {
    /// A JSON object for each change
    Json,
    /// A row with the key and its value, as produced by Debezium's unwrap transform
    Flat,
    /// A Debezium envelope, with the schema and the row before and after the change
    Debezium,
}

impl WatchFormat {
    const fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Flat => "flat",
            Self::Debezium => "debezium",
        }
    }
}

/// Converts the line that ends a stream into a failure with the server's message and the exit code of its kind.
fn final_error(line: &[u8]) -> CommandFailure {
    let line: serde_json::Value = serde_json::from_slice(line).unwrap_or_default();
    let message = line["error"]["message"].as_str().unwrap_or("the server ended the stream");
    match ErrorKind::ALL.iter().find(|kind| line["error"]["kind"] == kind.name()) {
        Some(kind) => CommandFailure::status(kind.http_status(), message),
        None => CommandFailure::server(message),
    }
}

/// Returns the type of the file behind standard output.
fn output_type() -> Option<FileType> {
    fstat(std::io::stdout()).ok().map(|out| FileType::from_raw_mode(out.st_mode))
}

/// Waits before the next attempt, after `failures` earlier ones.
fn pause(failures: usize) {
    wait(PAUSES[failures.min(PAUSES.len() - 1)]);
}

/// Prints changes, or runs the command for them. If the stream breaks, reconnects indefinitely and resumes after the
/// last line that was delivered.
pub fn watch(args: &WatchArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let command = BatchCommand::new(&args.command)?;
    if args.name.is_some()
        && command.is_none()
        && matches!(output_type(), Some(FileType::Fifo | FileType::Socket))
    {
        return Err(CommandFailure::usage(
            "--as cannot print to a pipe, which would lose acknowledged changes if its reader stopped; put the program \
             at the end instead, as in `tidewire watch TREE --as NAME -- PROGRAM`, or redirect the output to a file",
        ));
    }
    let named = [
        ("as", args.name.as_deref()),
        ("ttl", args.ttl.as_deref()),
        ("conflicts", args.conflicts.then_some("true")),
    ];
    let mut more: Vec<(&str, &[u8])> =
        named.into_iter().filter_map(|(name, value)| Some((name, value?.as_bytes()))).collect();
    more.extend(args.prefix.iter().map(|prefix| ("prefix", prefix.as_encoded_bytes())));
    let start = args.from.as_deref().or((args.name.is_none() && !args.conflicts).then_some("now"));
    let mut watch =
        Watch { client: &client, args, command, delivered: None, acknowledged: None, failures: 0 };
    loop {
        let from = watch.delivered.as_deref().or(start);
        let broken = match ChangeLines::open_as(&client, &args.tree, from, args.format, &more) {
            Ok(lines) => watch.follow(lines, out)?,
            Err(failure) => failure,
        };
        // Reconnecting without a cursor would miss changes.
        if watch.delivered.is_none() || !broken.is_servers() {
            return Err(broken);
        }
        if watch.failures == 0 {
            broken.with("will resume after the last line when the server responds").report();
        }
        pause(watch.failures);
        watch.failures += 1;
    }
}

/// The state that outlasts a connection.
struct Watch<'a> {
    client: &'a Client,
    args: &'a WatchArgs,
    command: Option<BatchCommand<'a>>,
    /// The cursor up to which everything is delivered. Opening a stream there acknowledges it.
    delivered: Option<String>,
    /// The last cursor that a named reader has acknowledged, and when.
    acknowledged: Option<(String, Instant)>,
    /// The number of connections in a row that have brought no cursor.
    failures: usize,
}

impl Watch<'_> {
    /// Delivers the lines of one connection, and returns the failure that broke it. An error ends the watch.
    fn follow(
        &mut self,
        mut lines: ChangeLines<'_>,
        out: &mut dyn Write,
    ) -> Result<CommandFailure, CommandFailure> {
        let is_json = matches!(self.args.format, WatchFormat::Json);
        // Lines of an earlier connection that were not delivered come again.
        self.command.iter_mut().for_each(BatchCommand::clear);
        loop {
            let patience = self.command.as_ref().map_or(Duration::MAX, BatchCommand::patience);
            let told = match lines.next_within(patience) {
                Ok(told) => told,
                Err(failure) => return Ok(failure),
            };
            let (mut cursor, mut is_urgent) = (None, false);
            if let Some(told) = told {
                // In the other formats a change has no cursor.
                let is_change = told.resolved.is_none() && (told.op.is_some() || told.cursor.is_empty());
                // In JSON, a line with only a cursor stands for changes outside the prefix.
                let is_shown = is_change || (self.args.resolved && (told.resolved.is_some() || !is_json));
                (cursor, is_urgent) =
                    (Some(told.cursor).filter(|cursor| !cursor.is_empty()), told.resolved.is_some());
                if let Some(command) = &mut self.command {
                    cursor = command.add(is_shown.then(|| lines.text()), cursor);
                } else if is_shown {
                    out.write_all(lines.text())?;
                    out.flush()?;
                }
                if told.error.is_some() {
                    return Err(final_error(lines.text()));
                }
            }
            if let Some(end) = self.command.as_mut().map(BatchCommand::run_if_due).transpose()?.flatten() {
                (cursor, is_urgent) = (Some(end), true);
            }
            let Some(cursor) = cursor else { continue };
            (self.delivered, self.failures) = (Some(cursor), 0);
            let acknowledged = self.acknowledge(is_urgent);
            self.command.iter().for_each(BatchCommand::rest);
            if let Err(failure) = acknowledged {
                return Ok(failure);
            }
        }
    }

    /// Acknowledges the delivered changes of a named reader, at most once a second unless it `is_urgent`.
    fn acknowledge(&mut self, is_urgent: bool) -> Result<(), CommandFailure> {
        let (Some(name), Some(cursor)) = (&self.args.name, &self.delivered) else { return Ok(()) };
        // An idle tree repeats its mark, which has to be acknowledged only once.
        let can_wait =
            |(last, at): &(String, Instant)| last == cursor || (!is_urgent && at.elapsed() < TELL_EVERY);
        if self.acknowledged.as_ref().is_some_and(can_wait) {
            return Ok(());
        }
        if self.command.is_none() && output_type() == Some(FileType::RegularFile) {
            fsync(std::io::stdout()).map_err(std::io::Error::from)?;
        }
        let path = tree_path(&self.args.tree, &format!("readers/{}", segment(name)));
        self.client.post_query(&path, &[("cursor", cursor.as_bytes())])?;
        self.acknowledged = Some((cursor.clone(), Instant::now()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_ends_with_an_error_reports_its_cause() {
        let deleted = final_error(br#"{"error":{"kind":"not_found","message":"tree t was deleted"}}"#);
        assert!(deleted.is_missing() && deleted.to_string() == "tree t was deleted");
        assert!(final_error(br#"{"error":{"kind":"unavailable","message":"no disk"}}"#).is_servers());
        assert!(final_error(br#"{"error":1}"#).is_servers());
    }
}
