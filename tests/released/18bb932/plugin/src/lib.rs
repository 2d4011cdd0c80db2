//! A sink that writes a ledger: a file with one line for each change, and its own position among them.
//!
//! Changes and position go into the [file](file) with one write. So the ledger has each change once, whatever stops the server.

pub mod file;

use std::io;
use std::path::{Path, PathBuf};

use tidewire::plugin::{
    Batch, Begun, Cursor, InvalidSettings, KeptPosition, PositionCheck, Sink, SinkContext, SinkError,
    SinkErrorKind, SnapshotPosition, StatefulSink, StoredPosition, async_trait,
};
use tidewire::{Bytes, Change, Kind, Version};

use file::{Position, hex};

/// The settings: the keys beside `type = "ledger"`.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct LedgerConfig {
    /// The file.
    pub path: PathBuf,
}

/// The sink.
pub struct Ledger {
    path: PathBuf,
    run: Option<Run>,
}

/// What belongs to one run, from `resume` to `close`.
struct Run {
    ctx: SinkContext,
    /// Lines that no write has taken yet.
    lines: String,
    /// Up to where they go in the log, and in the rows of the state.
    taken: Cursor,
    rows: Option<SnapshotPosition>,
    /// They end within a group of the log, which is written whole or not at all.
    within_group: bool,
    /// A write that is going on, and up to where it goes. It stays here while somebody waits for it: who stops waiting loses
    /// nothing.
    writing: Option<(Position, Begun<io::Result<u64>>)>,
    /// The last position in the file, and the length of the file.
    kept: Option<Position>,
    length: u64,
    /// Everything before it is in the file.
    written: Cursor,
    /// What was answered last.
    answered: Cursor,
}

impl Ledger {
    /// Checks the settings. Opens nothing: `config check` calls this too.
    pub fn new(config: LedgerConfig) -> Result<Self, InvalidSettings> {
        if config.path.as_os_str().is_empty() {
            return Err(InvalidSettings::form("path is empty; give the file for the ledger"));
        }
        Ok(Self { path: config.path, run: None })
    }

    fn run(&mut self) -> &mut Run {
        self.run.as_mut().expect("a run begins with resume")
    }

    /// Compares the ledger with the one that the server remembers, and answers where to go on.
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
            // Nothing of others is there, so the server fills it anew by itself.
            PositionCheck::Missing(_) if kept.is_none() && path == self.path.to_string_lossy() => {
                Err(SinkError::destination_gone(format!("{path} was emptied or deleted")))
            }
            PositionCheck::Missing(_) | PositionCheck::Behind(_) | PositionCheck::OtherLog => {
                let said = format!("{} does not have what was written to {path}", self.path.display());
                Err(SinkError::destination_changed(said))
            }
        }
    }

    /// Has the file hold everything that was taken over.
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
                // Without changes the server alone remembers how far the log is read.
                run.written = run.taken;
                return Ok(());
            }
            let SinkContext { instance, epoch, .. } = run.ctx;
            let log = KeptPosition { position: run.taken, instance, epoch };
            let position = Position { log, rows: run.rows.clone() };
            // The position stands behind its changes, in the same write.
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
        // What an earlier beginning of this sink wrote does not count.
        let kept = kept.filter(|kept| kept.log.instance == ctx.instance);
        // The file knows better than the server where it is.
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
        for change in run.ctx.changes.decode(&batch, batch.start().lsn) {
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
            // Nothing to answer: the server gives up waiting when it has more.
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
        // What was not synced comes again with the next run. A write that is going on has to end before that.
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

/// By this a ledger that was emptied, deleted or replaced is noticed. Without it only new changes would come.
#[async_trait]
impl StatefulSink for Ledger {
    /// The server remembers this, and hands it to `resume` as `ctx.state`.
    fn state(&self) -> Bytes {
        let kept = self.run.as_ref().and_then(|run| run.kept.as_ref());
        kept.map(|kept| format!("{} {}", kept.log.position, self.path.display()).into()).unwrap_or_default()
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        self.run.as_ref()?.kept.as_ref()?.rows.clone()
    }

    /// A destination that holds the present value of each key, as a table does, lists its keys here: when the sink begins anew,
    /// the server has it delete those that the tree no longer has.
    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Err(SinkError::new(SinkErrorKind::Config, "a ledger is a history, in which nothing is removed"))
    }
}

/// An error of the destination: the server tries again, later and later, and shows this text.
fn failed(path: &Path, error: &dyn std::fmt::Display) -> SinkError {
    SinkError::new(SinkErrorKind::Destination, format!("{}: {error}", path.display()))
}

/// The same of a file that cannot be read. One that is no ledger halts the sink: that is a matter of its settings.
fn unread(path: &Path, error: &io::Error) -> SinkError {
    if error.kind() != io::ErrorKind::InvalidData {
        return failed(path, error);
    }
    let said = format!(
        "{} is no ledger, and stays as it is: give the sink another path, or move this file away, then restart the sink",
        path.display()
    );
    SinkError::new(SinkErrorKind::Config, said)
}

fn add_lines(lines: &mut String, ctx: &SinkContext, change: &Change) {
    match change.kind {
        Kind::Set => {
            *lines += &format!("set {} {}", hex(&change.key), hex(&change.value));
            // No delete follows when the value expires: the destination has to know the moment.
            if let Some(deadline) = change.deadline_ms {
                *lines += &format!(" until {deadline}");
            }
            lines.push('\n');
        }
        Kind::Delete => *lines += &format!("delete {}\n", hex(&change.key)),
        // A ledger knows keys alone: each one in the range is deleted.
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
        for change in ctx.changes.decode(&batch, batch.start().lsn) {
            add_lines(&mut lines, &ctx, &change);
        }
        assert_eq!(lines, "set x61 x62 until 1700000000000\n");
    }
}
