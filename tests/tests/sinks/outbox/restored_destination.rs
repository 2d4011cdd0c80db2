//! A plugin that stores its position with its data, and whose destination goes back to a backup.

use async_trait::async_trait;
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::{MemDestination, Sink, SinkContext};
use tidewire_tests::ProblemQueries;

use super::super::owners::scenario;
use super::*;

/// Resumes every run where the first one began.
struct RestoredSink<S> {
    sink: S,
    backup: Option<Cursor>,
}

#[async_trait]
impl<S: Sink> Sink for RestoredSink<S> {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let mut ctx = ctx.clone();
        ctx.checkpoint = *self.backup.get_or_insert(ctx.checkpoint);
        self.sink.resume(&ctx).await?;
        Ok(self.backup)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.sink.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.sink.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.sink.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.sink.close().await
    }
}

#[test]
fn a_destination_that_resumes_before_delivered_items_halts_the_sink() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        let (destination, owner) = (MemDestination::new(), cluster(world, 0));
        let plugin = RestoredSink { sink: destination.sink(), backup: None };
        owner.add_sink_with(TREE, "plugin", plugin, sink.options.clone()).await.expect("added");
        append(world, 0, "out/s", 2).await;
        seconds(20).await;
        owner.pause_sink(TREE, "plugin").await.expect("paused");
        append(world, 0, "out/s", 1).await;
        owner.resume_sink(TREE, "plugin").await.expect("resumed");
        seconds(100).await;
        owner.demand_problem(SINK_HALTED, &["before items that it has acknowledged", "sinks accept plugin"]);
        assert_eq!(destination.changes().len(), 2);

        owner.accept_sink(TREE, "plugin").await.expect("accepted");
        seconds(20).await;
        assert_eq!(destination.changes().len(), 3);
    });
}
