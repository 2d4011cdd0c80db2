//! Measures a `Feed` against a named reader, and a `Destination` against a sink that only decodes, on one backlog.
//!
//! `cargo bench -p tidewire-embedding`

use std::hint::black_box;
use std::time::Instant;

use tidewire::changes::{Cursor, Event, NamedStart};
use tidewire::plugin::{self, Sink, SinkContext, SinkError, async_trait};
use tidewire::prelude::*;
use tokio::sync::watch;

const WRITES: usize = 500_000;
const TURNS: usize = 21;

/// Counts what it receives, as a destination or as a sink.
#[derive(Default)]
struct Counter {
    count: watch::Sender<usize>,
    context: Option<SinkContext>,
    has_progress: bool,
}

impl Destination for Counter {
    async fn apply(&mut self, updates: Vec<Update>) -> Result<(), BoxError> {
        self.count.send_modify(|count| *count += black_box(updates).len());
        Ok(())
    }
}

#[async_trait]
impl Sink for Counter {
    async fn resume(&mut self, context: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.context = Some(context.clone());
        Ok(None)
    }

    async fn write(&mut self, batch: plugin::Batch) -> Result<(), SinkError> {
        let context = self.context.as_mut().expect("resumed");
        let changes = context.changes.try_decode(&batch, batch.start().lsn)?;
        self.count.send_modify(|count| *count += black_box(changes).len());
        self.has_progress |= std::mem::replace(&mut context.checkpoint, batch.end()) != batch.end();
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if self.has_progress { self.sync().await } else { std::future::pending().await }
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.has_progress = false;
        Ok(self.context.as_ref().expect("resumed").checkpoint)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

/// Returns the seconds that a feed, or else a named reader, takes for the backlog. Neither acknowledges anything.
async fn read(tree: &Tree, start: &ReadPosition, uses_adapter: bool) -> Result<f64, BoxError> {
    let (began, mut count) = (Instant::now(), 0);
    if uses_adapter {
        let mut feed = tree.follow("reader", Some(start.clone())).await?;
        while count < WRITES {
            count += black_box(feed.try_next().await?.ok_or("the feed has ended")?).updates.len();
        }
    } else {
        let mut reader = tree.changes_as_from("reader", None, NamedStart::Behind(start.clone())).await?;
        while count < WRITES {
            count += usize::from(matches!(black_box(reader.next().await?), Event::Change(_)));
        }
    }
    Ok(began.elapsed().as_secs_f64())
}

/// Returns the seconds that a destination, or else a sink, takes for the backlog.
async fn deliver(site: &Cluster, tree: &Tree, uses_adapter: bool) -> Result<f64, BoxError> {
    let (began, counter) = (Instant::now(), Counter::default());
    let mut count = counter.count.subscribe();
    if uses_adapter {
        tree.deliver_to("counter", counter).await?;
    } else {
        site.add_sink("bench", "counter", counter).await?;
    }
    count.wait_for(|count| *count >= WRITES).await?;
    let seconds = began.elapsed().as_secs_f64();
    site.remove_sink("bench", "counter").await?;
    Ok(seconds)
}

async fn compare(name: &str, seconds: impl AsyncFn(bool) -> Result<f64, BoxError>) -> Result<(), BoxError> {
    let (mut ratios, mut rates) = (Vec::new(), Vec::new());
    for _ in 0..TURNS {
        let (below, adapter) = (seconds(false).await?, seconds(true).await?);
        ratios.push(below / adapter);
        rates.push(WRITES as f64 / adapter);
    }
    ratios.sort_by(f64::total_cmp);
    rates.sort_by(f64::total_cmp);
    let [low, median, high] = [1, 2, 3].map(|quartile| ratios[TURNS * quartile / 4]);
    println!("{name}: {:.0} updates/s, ratio {median:.2} ({low:.2} to {high:.2})", rates[TURNS / 2]);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let site =
        Cluster::builder(ClusterConfig::new("eu", dir.path())).listen("127.0.0.1:0".parse()?).open().await?;
    let tree = site.tree("bench").await?;
    let start = tree.follow("reader", None).await?.try_next().await?.ok_or("the feed has ended")?.position;
    for first in (0..WRITES).step_by(100) {
        let mut batch = Batch::new();
        (first..first + 100).for_each(|key| _ = batch.put(format!("key/{key:012}"), vec![b'x'; 100]));
        tree.commit(batch).await?;
    }
    compare("feed", async |uses_adapter| read(&tree, &start, uses_adapter).await).await?;
    compare("destination", async |uses_adapter| deliver(&site, &tree, uses_adapter).await).await?;
    Ok(site.shutdown().await?)
}
