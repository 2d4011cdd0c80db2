//! [`JsonlSink`]: a minimal [`Sink`] implementation, which writes JSON lines.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::{Sink, SinkContext, StatefulSink};

use super::config::JsonlConfig;
use super::encode::LineEncoder;
use super::last_line::LinePrefixes;
use super::output::Output;
use crate::InvalidSettings;
use crate::event_sink::{RECORD_START, has_events};
use crate::format::hidden::ColumnGuard;
use crate::format::{FormatName, FormatSettings};
use crate::resolved::{ResolvedMarks, mark_prefix};

/// A sink that writes each change of a tree as one line of JSON, with at-least-once delivery.
///
/// # Examples
///
/// ```
/// # use tidewire_connectors_base as tidewire_connectors;
/// # use tidewire_connectors::format::FormatName;
/// # use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};
/// # use tidewire_core::sink::Sink;
/// // The path "-" selects standard output.
/// let config = JsonlConfig { format: Some(FormatName::Flat), ..JsonlConfig::new("-") };
/// let sink = JsonlSink::new(config)?;
/// assert_eq!(sink.destination().as_deref(), Some("standard output"));
/// # Ok::<(), tidewire_connectors_base::InvalidSettings>(())
/// ```
pub struct JsonlSink {
    pub(super) output: Output,
    format: FormatSettings,
    writes_marks: bool,
    run: Option<FileRun>,
}

/// The state of one run, which starts with `resume`.
struct FileRun {
    ctx: SinkContext,
    guard: ColumnGuard,
    encoder: LineEncoder,
    marks: Option<ResolvedMarks>,
    written: Cursor,
    durable: Cursor,
    /// Lines were appended since the last sync.
    appended: bool,
}

impl JsonlSink {
    /// Creates a sink. It does not open the file until it runs.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(config: JsonlConfig) -> Result<Self, InvalidSettings> {
        Self::on(Arc::new(RealDisk), config)
    }

    /// Like [`new`](Self::new), but writes to the given [`Disk`], such as a simulated one.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn on(disk: Arc<dyn Disk>, config: JsonlConfig) -> Result<Self, InvalidSettings> {
        let config = config.validate()?;
        let output = config.file().map_or_else(Output::stdout, |path| Output::file(disk, path.to_owned()));
        Ok(Self { output, format: config.format(), writes_marks: config.resolved, run: None })
    }

    /// Returns the prefixes of the sink's lines, which are used to detect a torn line. An earlier run may have written
    /// marks even if this one does not.
    pub(super) fn beginning(&self, ctx: &SinkContext) -> LinePrefixes {
        let change = if has_events(ctx) { RECORD_START.to_owned() } else { self.format.beginning(&ctx.tree) };
        [change.into(), mark_prefix(&ctx.tree).into()]
    }

    fn run(&mut self) -> &mut FileRun {
        self.run.as_mut().expect("a run begins with resume")
    }
}

#[async_trait]
impl Sink for JsonlSink {
    fn kind(&self) -> &'static str {
        "jsonl"
    }

    fn destination(&self) -> Option<String> {
        Some(self.output.place())
    }

    fn delivers_while_idle(&self) -> bool {
        self.writes_marks || self.format.hides_fields()
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let guard = ColumnGuard::of_keys(&self.format, None, ctx);
        self.recognise(ctx).await?;
        self.output.open(ctx, self.beginning(ctx)).await?;
        let format = if has_events(ctx) { &FormatSettings::new(FormatName::Value) } else { &self.format };
        let (start, encoder) = (ctx.checkpoint, LineEncoder::new(format, ctx));
        ctx.findings.set_separates_elements(self.format.format == FormatName::Json);
        let marks = self.writes_marks.then(|| ResolvedMarks::new(ctx));
        self.run = Some(FileRun {
            ctx: ctx.clone(),
            guard,
            encoder,
            marks,
            written: start,
            durable: start,
            appended: false,
        });
        Ok(None) // a file of lines knows no position: go on at the checkpoint
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let output = self.output.clone();
        let run = self.run();
        run.guard.check(&batch)?;
        run.encoder.begin(&run.ctx, &batch)?;
        while let Some(lines) = run.encoder.lines()? {
            run.appended = true; // snapshot rows do not move the cursor, but must still be synced
            output.append(&run.ctx.tasks, lines).await?;
        }
        if let Some(marks) = &mut run.marks
            && let Some(mark) = marks.after(&batch, true).await
        {
            // Sync first, so that no crash keeps a mark and loses a line before it.
            if std::mem::take(&mut run.appended) {
                output.sync(&run.ctx.tasks).await?;
            }
            output.append_mark(&run.ctx.tasks, mark).await?;
            output.sync(&run.ctx.tasks).await?; // also finds a rotation while the tree is idle
        }
        run.written = batch.end(); // when all is appended; also without records, which moves the cursor
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let output = self.output.clone();
        let run = self.run();
        if run.durable.lsn >= run.written.lsn {
            output.rest(&run.ctx.tasks).await?; // nothing is outstanding
        }
        self.sync().await // if this is cancelled, no position was returned and the next call syncs again
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let output = self.output.clone();
        let run = self.run();
        if run.appended {
            output.sync(&run.ctx.tasks).await?;
        }
        (run.durable, run.appended) = (run.written, false);
        Ok(run.durable)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        // The next run writes the unsynced lines again.
        match self.run.take() {
            Some(run) => self.output.close(&run.ctx.tasks).await,
            None => Ok(()),
        }
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}
