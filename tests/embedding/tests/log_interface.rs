//! The dependencies of changes, conditions on JSON fields, merging by version, and the timing of observers.

use std::sync::Arc;
use std::time::Duration;

use tidewire::batches::Operation;
use tidewire::changes::{ObservedWrite, Observer};
use tidewire::keys::ValueFilter;
use tidewire::plugin::{self, Cursor, Sink, SinkContext, SinkError, async_trait};
use tidewire::replication::VersionVector;
use tidewire::{
    Batch, BoxError, Cluster, ClusterConfig, Condition, Error, ErrorDetail, Event, Start, TestSites, Version,
};
use tokio::sync::mpsc;

const HOUR: Duration = Duration::from_secs(3_600);

fn vector(seen: &[Version]) -> Option<VersionVector> {
    Some(seen.iter().map(|version| (version.origin, version.hlc)).collect())
}

fn field(path: &str, json: &str) -> Condition {
    Condition::Matches(ValueFilter::json_field(path, json).expect("a filter"))
}

fn has_failed_condition<T>(result: Result<T, Error>) -> bool {
    result.is_err_and(|error| error.detail() == Some(ErrorDetail::ConditionFailed))
}

/// Sends the dependencies of each change to the test.
struct DependencySink {
    sender: mpsc::Sender<Option<VersionVector>>,
    context: Option<SinkContext>,
    has_progress: bool,
}

#[async_trait]
impl Sink for DependencySink {
    async fn resume(&mut self, context: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.context = Some(context.clone());
        Ok(None)
    }

    async fn write(&mut self, batch: plugin::Batch) -> Result<(), SinkError> {
        let context = self.context.as_mut().expect("resumed");
        for change in
            context.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)?
        {
            self.sender.try_send(change.dependencies(&batch)).expect("room in the channel");
        }
        (context.checkpoint, self.has_progress) = (batch.end(), true);
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if std::mem::take(&mut self.has_progress) { self.sync().await } else { std::future::pending().await }
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        Ok(self.context.as_ref().expect("resumed").checkpoint)
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn readers_and_sinks_learn_what_a_writer_had_seen() -> Result<(), BoxError> {
    let sites = TestSites::open(&["eu", "us"], &["shop"]).await?;
    let (eu, us) = (sites["eu"].tree("shop").await?, sites["us"].tree("shop").await?);
    let mut named = eu.changes_as("audit", HOUR).await?;
    let mut changes = eu.changes(Start::Beginning);
    let (sender, mut from_sink) = mpsc::channel(16);
    sites["eu"]
        .add_sink("shop", "vectors", DependencySink { sender, context: None, has_progress: false })
        .await?;
    let order = eu.put("order", "1").await?;
    sites.settle().await?;
    let invoice = us.put("invoice", "1").await?;
    sites.settle().await?;
    sites.cut("eu", "us");
    eu.put("unseen", "1").await?;
    us.put("concurrent", "1").await?;
    sites.heal();
    sites.settle().await?;
    let last = us.fetch("concurrent").await?.expect("a value").version;
    eu.increment("counter", 1).await?;

    let expected = [vector(&[]), vector(&[order]), vector(&[invoice]), vector(&[order]), vector(&[last])];
    for vector in &expected {
        let (event, _) = (changes.next().await?, named.next().await?);
        assert_eq!((&changes.dependencies(), &named.dependencies()), (vector, vector), "{event:?}");
        assert_eq!(from_sink.recv().await.as_ref(), Some(vector));
    }
    assert!(matches!(changes.next().await?, Event::Resolved { .. }));
    assert_eq!(changes.dependencies(), None);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_field_condition_needs_a_matching_plain_value() -> Result<(), BoxError> {
    let sites = TestSites::open(&["eu"], &["shop"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    shop.put("text", "count").await?;
    shop.add("set", ["red"]).await?;
    for key in ["absent", "text", "set"] {
        assert!(has_failed_condition(shop.put_if(key, "", field("count", "1")).await), "{key}");
    }
    shop.put("stock", r#"{"count":1.0}"#).await?;
    let sell = || shop.put_if("stock", r#"{"count":0}"#, field("count", "1"));
    let (first, second) = tokio::join!(sell(), sell());
    assert!(first.is_ok() && has_failed_condition(second));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn field_conditions_guard_batches_across_trees_and_sagas() -> Result<(), BoxError> {
    let mut sites = TestSites::open(&["eu"], &["shop", "post"]).await?;
    let ship = |parcel: &'static str| {
        let (mut shop, mut post) = (Batch::new(), Batch::new());
        shop.require("order", field("paid", "true"));
        post.put(parcel, "packed");
        [("shop", shop), ("post", post)]
    };
    sites["eu"].tree("shop").await?.put("order", r#"{"paid":false}"#).await?;
    sites["eu"].saga("ship", HOUR).await?.prepare("pack", ship("by saga")).await?;
    sites.restart("eu").await?;

    let (site, saga) = (&sites["eu"], sites["eu"].saga("ship", HOUR).await?);
    assert!(has_failed_condition(site.batch(ship("by batch")).await));
    assert!(has_failed_condition(saga.commit().await));
    site.tree("shop").await?.put("order", r#"{"paid":true}"#).await?;
    site.batch(ship("by batch")).await?;
    saga.commit().await?;
    assert_eq!(site.tree("post").await?.fetch_page(b"", None, (10, usize::MAX)).await?.rows.len(), 2);
    Ok(())
}

#[tokio::test]
async fn a_field_condition_reads_values_on_disk() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let mut config = ClusterConfig::new("eu", dir.path());
    config.listen.replication = "127.0.0.1:0".parse()?;
    config
        .trees
        .push(serde_json::from_str(r#"{"name":"shop","values":"disk","value_buffer_bytes":"1KiB"}"#)?);
    let site = Cluster::open(config).await?;
    let shop = site.tree("shop").await?;
    // Writes wait for the earlier values to move once the buffer is full.
    for id in 0..20 {
        shop.put(format!("order-{id}"), format!(r#"{{"note":"{}","id":{id}}}"#, "x".repeat(4_000))).await?;
    }
    assert!(shop.value_usage().values > 0);
    assert!(has_failed_condition(shop.put_if("order-0", "", field("id", "1")).await));
    shop.put_if("order-0", "", field("id", "0")).await?;
    Ok(site.shutdown().await?)
}

#[tokio::test(start_paused = true)]
async fn a_merge_by_version_replicates_and_spares_pending_writes() -> Result<(), BoxError> {
    let sites = TestSites::open(&["eu", "us"], &["shop", "old"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    let version = sites["eu"].tree("old").await?.put("a", "old").await?;
    let writes = ["a", "b", "c"].map(|key| (Operation::Set(key.into(), "old".into()), None, version));
    let (.., written) = tokio::try_join!(
        shop.put("b", "new"),
        shop.delete("c"),
        shop.transfers().import_if_newer(writes.to_vec())
    )?;
    assert_eq!(written, 1);
    sites.settle().await?;
    let rows = sites["us"].tree("shop").await?.fetch_page(b"", None, (10, usize::MAX)).await?.rows;
    assert_eq!(rows.into_iter().map(|row| row.value).collect::<Vec<_>>(), ["old", "new"]);
    Ok(())
}

struct IdleObserver;

impl Observer for IdleObserver {
    fn applied(&self, _: &ObservedWrite<'_>) {}
}

#[tokio::test(start_paused = true)]
async fn only_groups_with_observers_are_timed() -> Result<(), BoxError> {
    let sites = TestSites::open(&["eu"], &["shop"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    let has_count = |count: u32| {
        let line = format!(r#"tidewire_commit_observer_seconds_count{{tree="shop"}} {count}"#);
        sites["eu"].metrics().render().lines().any(|found| found == line)
    };
    shop.put("a", "1").await?;
    assert!(has_count(0));
    let _observing = shop.observe(Arc::new(IdleObserver));
    shop.put("b", "1").await?;
    assert!(has_count(1));
    Ok(())
}
