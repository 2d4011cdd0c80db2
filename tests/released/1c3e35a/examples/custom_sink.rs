//! A custom sink that counts words and stores its position together with the counts.
//!
//! `tidewire::plugin::Sink` documents the contract, and `tidewire::plugin::testing::sink_conformance` tests it. For a
//! larger sink, see docs/connect/plugins.md. Run with `cargo run -p tidewire-examples --example custom_sink`.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidewire::plugin::{Batch, Sink, SinkContext, SinkError, async_trait};
use tidewire::{Cluster, ClusterConfig, Cursor};

type Counts = Arc<Mutex<(BTreeMap<String, u64>, Option<Cursor>)>>;
/// Counts words. One lock protects both the counts and the position, so no change is counted twice.
struct WordCount(Counts, Option<(SinkContext, Cursor)>);

#[async_trait]
impl Sink for WordCount {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let own = self.0.lock().expect("the lock is not poisoned").1;
        self.1 = Some((ctx.clone(), own.unwrap_or(ctx.checkpoint)));
        Ok(own) // the sink's own position takes precedence over the checkpoint
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let (ctx, _) = self.1.as_ref().expect("resume is called first");
        let mut counts = self.0.lock().expect("the lock is not poisoned");
        for change in
            ctx.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?
        {
            for word in String::from_utf8_lossy(&change.value).split_whitespace() {
                *counts.0.entry(word.to_owned()).or_default() += 1;
            }
        }
        counts.1 = Some(batch.end());
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        let (_, answered) = self.1.as_ref().expect("resume is called first");
        if self.0.lock().expect("the lock is not poisoned").1.is_none_or(|own| own == *answered) {
            std::future::pending::<()>().await; // no progress to report; cancelled when the next batch arrives
        }
        self.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        let (_, answered) = self.1.as_mut().expect("resume is called first");
        *answered = self.0.lock().expect("the lock is not poisoned").1.unwrap_or(*answered);
        Ok(*answered)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let (dir, counts) = (tempfile::tempdir()?, Counts::default());
    let mut config = ClusterConfig::new("eu-west", dir.path());
    config.listen.replication = "127.0.0.1:0".parse()?;
    let cluster = Cluster::open(config).await?;
    let texts = cluster.tree("texts").await?;
    cluster.add_sink("texts", "word-count", WordCount(counts.clone(), None)).await?;
    texts.put("one", "the tide comes").await?;
    texts.put("two", "and the tide goes").await?;
    while cluster.status().sinks[0].state != "caught_up" {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    cluster.shutdown().await?;
    let counted = counts.lock().expect("the lock is not poisoned");
    assert_eq!((counted.0["tide"], counted.0["goes"]), (2, 1));
    println!("{:?} up to {:?}", counted.0, counted.1);
    Ok(())
}
