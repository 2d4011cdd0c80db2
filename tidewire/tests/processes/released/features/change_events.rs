//! What a site stores for change events: delivered and undelivered blocks in the log, the delivered position of the
//! source, and a sink of blocks with its owner.
//!
//! The built-in ends need a database and a broker, so this scenario embeds a site with a source and a sink of its own.
#![expect(clippy::disallowed_methods, reason = "the destination is a real file")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire::plugin::{
    Batch, Cursor, Sink, SinkContext, SinkError, Source, SourceContext, SourceError, SourceSettings,
    async_trait,
};
use tidewire::{Cluster, ClusterId, SinkOptions};
use tidewire_core::sink::{BlockFollower, EventBlock};
use tidewire_source::BlockWriter;

use super::Workspace;
use super::site::list;

const TREE: &str = "orders";
const SOURCE: &str = "numbers";
/// In the recording, the source has written this many events, and the sink has delivered the first [`DELIVERED`].
const WRITTEN: u32 = 5;
const DELIVERED: u32 = 3;

fn number(text: &[u8]) -> u32 {
    String::from_utf8_lossy(text).parse().expect("a number")
}

/// How far the source and the sink have come.
#[derive(Default)]
struct Progress {
    /// The last event that the site has stored as delivered.
    confirmed: AtomicU32,
    /// The last event that the sink has read from the log.
    read: AtomicU32,
}

/// Writes the numbers up to `last`, each as the event and the position of one block.
struct Numbers {
    last: u32,
    progress: Arc<Progress>,
}

#[async_trait]
impl Source for Numbers {
    async fn run(&self, context: &mut SourceContext) -> Result<(), SourceError> {
        let mut writer = BlockWriter::start(context).await;
        writer.describe("numbers/", "one column".into())?;
        for next in writer.position().map_or(0, |position| number(&position)) + 1..=self.last {
            writer.write(context, next.to_string().into(), next.to_string().into()).await?;
        }
        loop {
            let confirmed = writer.delivered().get().map_or(0, |position| number(&position));
            self.progress.confirmed.store(confirmed, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Commits the events up to `last` to a file, together with its progress. It stays behind at the next one.
struct Topic {
    file: PathBuf,
    last: u32,
    progress: Arc<Progress>,
    run: Option<TopicRun>,
}

struct TopicRun {
    context: SinkContext,
    follower: BlockFollower,
    events: Vec<Value>,
    is_behind: bool,
    written: Cursor,
    reported: Cursor,
}

impl TopicRun {
    fn report(&self) {
        self.context.tenure.as_ref().expect("the sink has an owner").report_blocks(&self.follower.progress());
    }
}

fn read_topic(file: &Path) -> Value {
    let text = std::fs::read(file).unwrap_or_else(|_| br#"{"events": []}"#.into());
    serde_json::from_slice(&text).expect("JSON")
}

#[async_trait]
impl Sink for Topic {
    fn block_source(&self) -> Option<&str> {
        Some(SOURCE)
    }

    async fn resume(&mut self, context: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let topic = read_topic(&self.file);
        let committed =
            topic["progress"].as_str().map(|text| text.parse().expect("the progress is readable"));
        let run = TopicRun {
            context: context.clone(),
            follower: BlockFollower::new(committed, &context.random),
            events: list(&topic["events"]).to_vec(),
            is_behind: false,
            written: context.checkpoint,
            reported: context.checkpoint,
        };
        self.run.insert(run).report();
        Ok(None)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let run = self.run.as_mut().expect("it has resumed");
        let changes = run.context.changes.try_decode(&batch, batch.start().lsn);
        for change in changes.map_err(SinkError::unreadable_value)? {
            let block = EventBlock::decode(change.value)?;
            let event = (!block.is_first).then(|| number(&block.events));
            self.progress.read.fetch_max(event.unwrap_or(0), Ordering::Relaxed);
            run.is_behind |= event > Some(self.last);
            if !run.is_behind && run.follower.accept(&block) {
                run.events.extend(event.map(Value::from));
                let topic = json!({"events": run.events, "progress": run.follower.progress().to_string()});
                std::fs::write(&self.file, topic.to_string()).expect("written");
                run.report();
            }
        }
        if !run.is_behind {
            run.written = batch.end();
        }
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if self.run.as_ref().is_some_and(|run| run.written == run.reported) {
            std::future::pending::<()>().await;
        }
        self.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let run = self.run.as_mut().expect("it has resumed");
        run.reported = run.written;
        Ok(run.reported)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

/// Runs the site until the sink has read `written` events and delivered `delivered`. Returns those in the topic.
fn run_pipeline(workspace: &Workspace, written: u32, delivered: u32) -> Value {
    let (file, progress) = (workspace.path("topic.json"), Arc::<Progress>::default());
    workspace.embed(async |cluster: &Cluster| {
        let (mut options, mut settings) = (SinkOptions::default(), SourceSettings::default());
        options.settings.owner = Some(ClusterId::new("eu").expect("an ID"));
        settings.owner.clone_from(&options.settings.owner);
        let sink = Topic { file: file.clone(), last: delivered, progress: progress.clone(), run: None };
        cluster.add_sink_with(TREE, "topic", sink, options).await.expect("a sink");
        let source = Numbers { last: written, progress: progress.clone() };
        cluster.add_source_with(TREE, SOURCE, source, settings).await.expect("a source");
        while progress.read.load(Ordering::Relaxed) < written
            || progress.confirmed.load(Ordering::Relaxed) < delivered
        {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    read_topic(&file)["events"].take()
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let events = run_pipeline(workspace, WRITTEN, DELIVERED);
    assert_eq!(events, json!([1, 2, 3]));
    json!({"events": events})
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    assert_eq!(read_topic(&workspace.path("topic.json"))["events"], facts["events"]);
    // A destination that has lost its progress continues after the position that the site has stored.
    let copy = workspace.copy();
    std::fs::remove_file(copy.path("topic.json")).expect("removed");
    assert_eq!(run_pipeline(&copy, 7, 7), json!([4, 5, 6, 7]));
    assert_eq!(run_pipeline(workspace, 7, 7), json!([1, 2, 3, 4, 5, 6, 7]));
}
