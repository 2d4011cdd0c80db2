//! [`BatchCommand`]: collects the lines of a named `watch` into batches, and runs the user's command for each.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::terminal::CommandFailure;
use tokio::time::Instant;

use super::pause;
use crate::client::wait;
use crate::item_command::{CommandEnd, CommandGroup, ItemCommand};
use crate::leaving::Leave;

/// How long the first line of a batch waits for more.
const LINGER: Duration = Duration::from_millis(50);
/// A batch ends at the first cursor after this size.
const BATCH_BYTES: usize = 4 << 20;

pub(super) struct BatchCommand<'a> {
    program: &'a str,
    arguments: &'a [String],
    group: Arc<CommandGroup>,
    leave: Leave,
    lines: Vec<u8>,
    /// The cursor after `lines`. It is `None` while they end with a change that has no cursor of its own.
    end: Option<String>,
    /// When the first of `lines` arrived.
    begun: Instant,
}

impl<'a> BatchCommand<'a> {
    /// Returns `None` if no command is given.
    pub(super) fn new(words: &'a [String]) -> Result<Option<Self>, CommandFailure> {
        let Some((program, arguments)) = words.split_first() else { return Ok(None) };
        let group = Arc::new(CommandGroup::new());
        let running = group.clone();
        let leave = Leave::listen(move || running.kill_before_exit())?;
        Ok(Some(Self {
            program,
            arguments,
            group,
            leave,
            lines: Vec::new(),
            end: None,
            begun: Instant::now(),
        }))
    }

    /// Discards the batch.
    pub(super) fn clear(&mut self) {
        self.lines.clear();
        self.end = None;
    }

    /// Adds a line of the feed, which has text for the command, a cursor, or both. Returns the cursor if no text
    /// precedes it, so that it can be acknowledged at once.
    pub(super) fn add(&mut self, text: Option<&[u8]>, cursor: Option<String>) -> Option<String> {
        if self.lines.is_empty() {
            if text.is_none() {
                return cursor;
            }
            self.begun = Instant::now();
        }
        self.lines.extend_from_slice(text.unwrap_or_default());
        self.end = cursor;
        None
    }

    /// Returns how long the batch can wait for another line.
    pub(super) fn patience(&self) -> Duration {
        match self.end {
            None => Duration::MAX,
            Some(_) if self.lines.len() >= BATCH_BYTES => Duration::ZERO,
            Some(_) => LINGER.saturating_sub(self.begun.elapsed()),
        }
    }

    /// If the batch is complete, repeats the command until it succeeds, and returns the cursor to acknowledge. A signal
    /// then waits for [`rest`](Self::rest).
    pub(super) fn run_if_due(&mut self) -> Result<Option<String>, CommandFailure> {
        if !self.patience().is_zero() {
            return Ok(None);
        }
        for failures in 0.. {
            self.leave.set_busy(true);
            let status = match self.run()? {
                CommandEnd::Succeeded(_) => break,
                CommandEnd::Failed(status) => status.to_string(),
                CommandEnd::BadOutput(reason) => reason,
            };
            self.rest();
            CommandFailure::usage(format!(
                "{} failed ({status}); it will get the same changes again",
                self.program
            ))
            .report();
            pause(failures);
        }
        self.lines.clear();
        Ok(self.end.take())
    }

    /// Marks the end of the work on a batch, and exits if a signal has asked for that.
    pub(super) fn rest(&self) {
        self.leave.set_busy(false);
        self.leave.leave();
    }

    fn run(&self) -> Result<CommandEnd, CommandFailure> {
        let mut command = Command::new(self.program);
        command.args(self.arguments);
        let mut running = ItemCommand::start(command, self.lines.clone(), &self.group)
            .map_err(|error| CommandFailure::usage(format!("{}: cannot be run: {error}", self.program)))?;
        let mut millis = 1;
        loop {
            if let Some(end) = running.poll()? {
                return Ok(end);
            }
            wait(millis);
            millis = (millis * 2).min(20);
        }
    }
}
