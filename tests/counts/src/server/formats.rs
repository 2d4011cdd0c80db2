//! A backlog of changes through the feed into the messages of a Kafka sink. One operation is a change.
//!
//! The messages are encoded with their headers, and then discarded. The counts do not include librdkafka.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use tidewire::connectors::format::{ColumnType, Encoder, FormatName, FormatSettings, Message};
use tidewire_connectors_base::internal::MessageSchema;
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::{Sink, SinkContext};
use tidewire_core::tree::ChangeView;

use super::{open_site, until};
use crate::components::TREE;
use crate::puts::{keys, put_all};
use crate::{Result, VALUE_BYTES, measure};

const SINK: &str = "encoder";
const WARM_UP_CHANGES: usize = 1_280;
const CHANGES: usize = 12_800;
/// The backlog has groups of this many single puts.
const WRITERS: usize = 64;
/// The start of each value, whose last field fills it up to its size.
const FIELDS: &str = r#"{"id":1048576,"customer":"customer-4711","total":129.95,"paid":true,"note":""#;

pub(super) async fn encode(folder: &Path, format: FormatName) -> Result<usize> {
    let (site, tree) = open_site(folder).await?;
    let note_bytes = VALUE_BYTES - FIELDS.len() - 2;
    let (keys, value) = (keys(CHANGES), Bytes::from(format!("{FIELDS}{}\"}}", "n".repeat(note_bytes))));
    let encoded = Arc::new(AtomicUsize::new(0));
    let sink = EncodingSink { settings: settings(format), note_bytes, encoded: encoded.clone(), run: None };
    site.add_sink(TREE, SINK, sink).await?;
    put_all(&tree, WRITERS, &keys[..WARM_UP_CHANGES], &value).await?;
    until(|| encoded.load(Ordering::Relaxed) >= WARM_UP_CHANGES).await;

    site.pause_sink(TREE, SINK).await?;
    put_all(&tree, WRITERS, &keys, &value).await?;
    assert_eq!(encoded.swap(0, Ordering::Relaxed), WARM_UP_CHANGES);
    let catch_up = async {
        site.resume_sink(TREE, SINK).await?;
        until(|| encoded.load(Ordering::Relaxed) >= CHANGES).await;
        Result::Ok(())
    };
    measure(catch_up).await?;
    assert_eq!(encoded.load(Ordering::Relaxed), CHANGES);
    Ok(CHANGES)
}

/// Returns the default settings, with the fields as columns if the format needs a schema.
fn settings(format: FormatName) -> FormatSettings {
    let mut settings = FormatSettings::new(format);
    if format.needs_registry() {
        let columns = [
            ("id", ColumnType::Long),
            ("customer", ColumnType::String),
            ("total", ColumnType::Double),
            ("paid", ColumnType::Boolean),
            ("note", ColumnType::String),
        ];
        settings.columns = columns.map(|(name, column_type)| (name.to_owned(), column_type)).into();
    }
    settings
}

/// Encodes changes as the Kafka sink does.
struct EncodingSink {
    settings: FormatSettings,
    note_bytes: usize,
    /// The number of messages that had headers and were long enough to contain the note.
    encoded: Arc<AtomicUsize>,
    run: Option<EncodingRun>,
}

struct EncodingRun {
    view: Arc<dyn ChangeView>,
    encoder: Encoder,
    message: Message,
    written: Cursor,
    reported: Cursor,
}

impl EncodingSink {
    fn run(&mut self) -> &mut EncodingRun {
        self.run.as_mut().expect("a run starts with `resume`")
    }
}

#[async_trait]
impl Sink for EncodingSink {
    async fn resume(&mut self, ctx: &SinkContext) -> std::result::Result<Option<Cursor>, SinkError> {
        let (identity, view) = (ctx.log.identity(), ctx.changes.clone());
        let mut encoder = Encoder::new(&self.settings, &identity, view.clone())
            .with_tombstones()
            .with_tree_header(&identity);
        if self.settings.format.needs_registry() {
            encoder.set_format(MessageSchema::of_columns(&self.settings, TREE).into_format(1));
        }
        let (written, reported) = (ctx.checkpoint, ctx.checkpoint);
        self.run = Some(EncodingRun { view, encoder, message: Message::default(), written, reported });
        Ok(None)
    }

    async fn write(&mut self, batch: Batch) -> std::result::Result<(), SinkError> {
        let (note_bytes, run, mut count) = (self.note_bytes, self.run(), 0);
        for change in &run.view.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)? {
            run.encoder.begin(change);
            while run.encoder.next(&mut run.message)? {
                count += usize::from(run.message.len() > note_bytes && !run.message.headers().is_empty());
            }
        }
        run.written = batch.end();
        self.encoded.fetch_add(count, Ordering::Relaxed);
        Ok(())
    }

    async fn durable(&mut self) -> std::result::Result<Cursor, SinkError> {
        let run = self.run();
        if run.reported == run.written {
            std::future::pending::<()>().await;
        }
        self.sync().await
    }

    async fn sync(&mut self) -> std::result::Result<Cursor, SinkError> {
        let run = self.run();
        run.reported = run.written;
        Ok(run.written)
    }

    async fn close(&mut self) -> std::result::Result<(), SinkError> {
        Ok(())
    }
}
