//! The suite for range deletes accepts a correct sink, and finds the usual mistakes.

use std::sync::Arc;

use tidewire::changes::Cursor;
use tidewire::plugin::testing::{DeliveredChange, SinkRig, sink_conformance, sink_range_deletes};
use tidewire::plugin::{Batch, Sink, SinkContext, SinkError, async_trait};
use tidewire::{Bytes, Change, Kind};
use tokio::sync::Mutex;

/// Chooses the keys that the sink deletes for a range.
type Expansion = fn(&SinkContext, &Change) -> Vec<Bytes>;

#[derive(Clone)]
struct Table {
    rows: Arc<Mutex<std::collections::BTreeMap<Bytes, Bytes>>>,
    expand: Expansion,
    context: Option<SinkContext>,
    unreported: Option<Cursor>,
}

fn table(expand: Expansion) -> Box<dyn SinkRig> {
    Box::new(Table { rows: Arc::default(), expand, context: None, unreported: None })
}

#[async_trait]
impl Sink for Table {
    async fn resume(&mut self, context: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        (self.context, self.unreported) = (Some(context.clone()), None);
        Ok(None)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let (context, mut rows) = (self.context.as_ref().expect("resumed"), self.rows.lock().await);
        for change in
            context.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?
        {
            match change.kind {
                Kind::Set => _ = rows.insert(change.key, change.value),
                Kind::Delete => _ = rows.remove(&change.key),
                Kind::DeleteRange => {
                    (self.expand)(context, &change).iter().for_each(|key| _ = rows.remove(key))
                }
                Kind::Mark => {}
            }
        }
        self.unreported = Some(batch.end()).filter(|end| *end != context.checkpoint);
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if self.unreported.is_some() { self.sync().await } else { std::future::pending().await }
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let context = self.context.as_mut().expect("resumed");
        context.checkpoint = self.unreported.take().unwrap_or(context.checkpoint);
        Ok(context.checkpoint)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

#[async_trait]
impl SinkRig for Table {
    async fn sink(&self) -> Box<dyn Sink> {
        Box::new(self.clone())
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        let rows = self.rows.lock().await.clone();
        rows.into_iter().map(|(key, value)| DeliveredChange { key, value: Some(value) }).collect()
    }

    fn keeps_history(&self) -> bool {
        false
    }
}

fn all_keys(context: &SinkContext, range: &Change) -> Vec<Bytes> {
    context.changes.removed(range, None, usize::MAX)
}

#[tokio::test(start_paused = true)]
async fn a_correct_sink_passes() {
    sink_range_deletes(async || table(all_keys)).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a range delete removes the keys from its start")]
async fn ignoring_ranges_passes_only_the_basic_suite() {
    let ignoring = async || table(|_, _| Vec::new());
    sink_conformance(ignoring).await;
    sink_range_deletes(ignoring).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = r#"its end: b"d" is None"#)]
async fn deleting_the_end_key_fails() {
    let inclusive: Expansion =
        |context, range| all_keys(context, range).into_iter().chain(range.end_key.clone()).collect();
    sink_range_deletes(async || table(inclusive)).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "any number of keys")]
async fn deleting_only_one_page_fails() {
    sink_range_deletes(async || table(|context, range| context.changes.removed(range, None, 1_000))).await;
}
