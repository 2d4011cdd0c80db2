//! An example sink that writes a ledger: a file with one line per change.
//!
//! The sink appends the changes and its position to the [file](file) in a single write. The ledger therefore contains
//! each change exactly once, even if the server crashes.

pub mod file;
pub mod mailbox;
pub mod source;
pub mod transport;

use std::io;
use std::path::{Path, PathBuf};

use tidewire::plugin::{
    Batch, Begun, Cursor, InvalidSettings, KeptPosition, PositionCheck, Sink, SinkContext, SinkError,
    SinkErrorKind, SnapshotPosition, StatefulSink, StoredPosition, async_trait,
};
use tidewire::{Bytes, Change, Kind, Version};

use file::{Position, hex};

/// The sink's settings, read from the `[[sinks]]` entry that has `type = "ledger"`.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct LedgerConfig {
    /// The path of the ledger file.
    pub path: PathBuf,
}

/// A sink that appends each change to a ledger file.
pub struct Ledger {
    path: PathBuf,
    run: Option<Run>,
}

/// The state of one run, which lasts from `resume` to `close`.
struct Run {
    ctx: SinkContext,
    /// Buffered lines that have not been passed to a file write yet.
    lines: String,
    /// The positions after the buffered lines, in the log (`taken`) and in the snapshot rows (`rows`).
    taken: Cursor,
    rows: Option<SnapshotPosition>,
    /// Whether the buffered lines end inside a log group. A group must be written completely or not at all.
    within_group: bool,
    /// The file write in progress, and its position. It is stored here and not in a local variable, so that cancelling
    /// `durable` does not lose it.
    writing: Option<(Position, Begun<io::Result<u64>>)>,
    /// The last position line in the file (`kept`) and the file's length (`length`).
    kept: Option<Position>,
    length: u64,
    /// Every change before this cursor is durable in the file.
    written: Cursor,
    /// The cursor that the sink last reported as durable.
    answered: Cursor,
}

impl Ledger {
    /// Validates the settings and creates the sink. It must not open anything, because `config check` also calls it.
    pub fn new(config: LedgerConfig) -> Result<Self, InvalidSettings> {
        if config.path.as_os_str().is_empty() {
            return Err(InvalidSettings::form("path is empty; set it to the ledger file"));
        }
        Ok(Self { path: config.path, run: None })
    }

    fn run(&mut self) -> &mut Run {
        self.run.as_mut().expect("resume is called first")
    }

    /// Compares the ledger's position with the one that the server has stored, and returns the cursor to resume from.
    fn recognise(&self, ctx: &SinkContext, kept: Option<&Position>) -> Result<Cursor, SinkError> {
        let state = ctx.state.as_deref().map(String::from_utf8_lossy).unwrap_or_default();
        let (before, path) = state.split_once(' ').unwrap_or_default();
        let stored = StoredPosition::of(ctx, before.parse().ok());
        match PositionCheck::new(stored, kept.map(|kept| kept.log)) {
            PositionCheck::Continue(from) => Ok(from),
            PositionCheck::Fenced(_) => {
                Err(SinkError::new(SinkErrorKind::Transient, "another process has taken over"))
            }
            PositionCheck::LogWentBack => Err(SinkError::log_went_back()),
            // The file is empty, so it is safe for the server to refill it automatically.
            PositionCheck::Missing(_) if kept.is_none() && path == self.path.to_string_lossy() => {
                Err(SinkError::destination_gone(format!("{path} was emptied or deleted")))
            }
            PositionCheck::Missing(_) | PositionCheck::Behind(_) | PositionCheck::OtherLog => {
                let said =
                    format!("{} does not contain the changes delivered to {path}", self.path.display());
                Err(SinkError::destination_changed(said))
            }
        }
    }

    /// Writes the buffered lines to the file and waits until they are durable, unless they end inside a log group.
    async fn flush(&mut self) -> Result<(), SinkError> {
        let path = self.path.clone();
        let run = self.run();
        loop {
            if let Some((position, work)) = &mut run.writing {
                let (position, done) = (position.clone(), work.await);
                run.writing = None;
                run.length =
                    done.map_err(|error| failed(&path, &error))?.map_err(|error| failed(&path, &error))?;
                run.written = position.log.position;
                run.kept = Some(position);
            }
            if run.within_group {
                return Ok(());
            }
            if run.lines.is_empty() && run.rows == run.kept.as_ref().and_then(|kept| kept.rows.clone()) {
                // There is nothing to write, so only the server's checkpoint advances.
                run.written = run.taken;
                return Ok(());
            }
            let SinkContext { instance, epoch, .. } = run.ctx;
            let log = KeptPosition { position: run.taken, instance, epoch };
            let position = Position { log, rows: run.rows.clone() };
            // The position follows its changes in the same write, which makes delivery exactly once.
            let lines = format!("{}{position}\n", std::mem::take(&mut run.lines));
            let (path, length) = (path.clone(), run.length);
            let append = move || file::append(&path, length, &lines);
            run.writing = Some((position, run.ctx.tasks.begin_blocking(append)));
        }
    }
}

#[async_trait]
impl Sink for Ledger {
    fn kind(&self) -> &'static str {
        "ledger"
    }

    fn destination(&self) -> Option<String> {
        Some(self.path.display().to_string())
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let path = self.path.clone();
        let begun = ctx.tasks.blocking(move || file::begin(&path)).await;
        let (length, kept) =
            begun.map_err(|error| failed(&self.path, &error))?.map_err(|error| unread(&self.path, &error))?;
        let from = self.recognise(ctx, kept.as_ref())?;
        // Ignore a position that was written before the sink was last reset.
        let kept = kept.filter(|kept| kept.log.instance == ctx.instance);
        // The position in the file takes precedence over the server's checkpoint.
        let own = kept.is_some().then_some(from);
        self.run = Some(Run {
            ctx: ctx.clone(),
            lines: String::new(),
            taken: from,
            rows: kept.as_ref().and_then(|kept| kept.rows.clone()),
            within_group: false,
            writing: None,
            kept,
            length,
            written: from,
            answered: from,
        });
        Ok(own)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let run = self.run();
        let changes = run.ctx.changes.try_decode(&batch, batch.start().lsn);
        for change in changes.map_err(SinkError::unreadable_value)? {
            add_lines(&mut run.lines, &run.ctx, &change);
        }
        run.taken = batch.end();
        run.within_group = batch.ends_within_group();
        run.rows = batch.snapshot().cloned().or(run.rows.take());
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let run = self.run();
        if run.within_group || run.taken == run.answered {
            // There is no progress to report. The server cancels this call when it has another batch.
            std::future::pending::<()>().await;
        }
        self.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.flush().await?;
        let run = self.run();
        run.answered = run.written;
        Ok(run.answered)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        // The next run receives the unsynced changes again. A write in progress must finish before that run starts.
        if let Some((_, work)) = self.run.take().and_then(|run| run.writing) {
            work.await
                .map_err(|error| failed(&self.path, &error))?
                .map_err(|error| failed(&self.path, &error))?;
        }
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}

/// Lets the server detect a ledger that was emptied, deleted or replaced. Without this trait, such a ledger would
/// silently receive only new changes.
#[async_trait]
impl StatefulSink for Ledger {
    /// The server stores these bytes with the checkpoint and passes them to `resume` as `ctx.state`.
    fn state(&self) -> Bytes {
        let kept = self.run.as_ref().and_then(|run| run.kept.as_ref());
        kept.map(|kept| format!("{} {}", kept.log.position, self.path.display()).into()).unwrap_or_default()
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        self.run.as_ref()?.kept.as_ref()?.rows.clone()
    }

    /// A destination that stores the current value of each key, such as a table, lists its keys here. When the sink
    /// starts over, the server then deletes the keys that are no longer in the tree.
    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Err(SinkError::new(SinkErrorKind::Config, "a ledger is append-only and cannot list its keys"))
    }
}

/// Converts an I/O failure into a sink error. The server shows the text in the sink's status and retries with backoff.
fn failed(path: &Path, error: &dyn std::fmt::Display) -> SinkError {
    SinkError::new(SinkErrorKind::Destination, format!("{}: {error}", path.display()))
}

/// Converts a failure to open the ledger. A file that is not a ledger is a configuration error, which halts the sink.
fn unread(path: &Path, error: &io::Error) -> SinkError {
    if error.kind() != io::ErrorKind::InvalidData {
        return failed(path, error);
    }
    let said = format!(
        "{} is not a ledger and was left unchanged; change the sink's path or move the file, then restart \
         the sink",
        path.display()
    );
    SinkError::new(SinkErrorKind::Config, said)
}

fn add_lines(lines: &mut String, ctx: &SinkContext, change: &Change) {
    match change.kind {
        Kind::Set => {
            *lines += &format!("set {} {}", hex(&change.key), hex(&change.value));
            // Expiry does not produce a delete, so the destination needs the deadline.
            if let Some(deadline) = change.deadline_ms {
                *lines += &format!(" until {deadline}");
            }
            lines.push('\n');
        }
        Kind::Delete => *lines += &format!("delete {}\n", hex(&change.key)),
        // The ledger has no range deletes, so write one delete for each key that the range removed.
        Kind::DeleteRange => {
            let mut last = None;
            loop {
                let keys = ctx.changes.removed(change, last.as_deref(), 1_000);
                keys.iter().for_each(|key| *lines += &format!("delete {}\n", hex(key)));
                let Some(key) = keys.last() else { break };
                last = Some(key.clone());
            }
        }
        Kind::Mark => {}
    }
}

#[cfg(test)]
mod tests {
    use tidewire::plugin::testing::MemFeed;
    use tidewire::plugin::{LogView, Random, StateRow, Tasks, Threads};

    use super::*;

    #[tokio::test]
    async fn the_moment_at_which_a_value_expires_is_passed_on() {
        let log = std::sync::Arc::new(MemFeed::sample());
        let (tasks, random) = (Tasks::new(Threads::Inline), Random::from_seed(1));
        let ctx = SinkContext::new("out", log.clone(), log.clone(), log.end(), tasks, random);
        let row = StateRow {
            key: "a".into(),
            value: Some("b".into()),
            deadline_ms: Some(1_700_000_000_000),
            version: Version::default(),
        };
        let batch = Batch::of_rows(vec![row], log.end());
        let mut lines = String::new();
        for change in ctx.changes.try_decode(&batch, batch.start().lsn).expect("readable values") {
            add_lines(&mut lines, &ctx, &change);
        }
        assert_eq!(lines, "set x61 x62 until 1700000000000\n");
    }
}
