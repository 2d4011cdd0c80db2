//! Tests sources as an operator sees them: in the configuration, admin commands, health and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tidewire_core::disk::MemDisk;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::testing::eventually;
use tidewire_core::transport::MemNetwork;
use tidewire_source::testing::MemoryUpstream;
use tidewire_source::{Source, SourceContext, SourceError};
use tokio::time::sleep;

use crate::Cluster;
use crate::admin::AdminRequest;
use crate::admin::sources::{PauseSource, RemoveSource, ResetSource, ResumeSource, TakeOverSource};
use crate::config::{ClusterConfig, SourceConfig, TreeConfig, Types};
use crate::status::{HealthState, SourceStatus};

#[derive(Deserialize)]
struct Settings {
    upstream: String,
}

/// A site whose sources of the type `memory` read one of the upstreams `first` and `second`.
struct TestSite {
    cluster: Cluster,
    first: MemoryUpstream,
    second: MemoryUpstream,
}

fn source(name: &str, upstream: &str) -> SourceConfig {
    let mut source = SourceConfig::new(name, "t", "memory");
    source.settings.insert("upstream".to_owned(), upstream.into());
    source
}

fn config(sources: &[SourceConfig]) -> ClusterConfig {
    let trees = vec![TreeConfig::new("t")];
    ClusterConfig { trees, sources: sources.to_vec(), ..ClusterConfig::new("a", "/data") }
}

impl TestSite {
    async fn open(sources: &[SourceConfig]) -> Self {
        let (first, second) = (MemoryUpstream::new(), MemoryUpstream::new());
        let upstreams = BTreeMap::from([("first", first.clone()), ("second", second.clone())]);
        let mut types = Types::default();
        types.add_source("memory", move |Settings { upstream }| {
            Ok(Box::new(upstreams[upstream.as_str()].clone()) as Box<dyn Source>)
        });
        let endpoint = MemNetwork::new(&Random::from_seed(1)).endpoint(&ClusterId::new("a").expect("a name"));
        let builder = Cluster::builder(config(sources)).types(types).transport(Arc::new(endpoint));
        let builder = builder.disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::new()));
        let cluster = builder.simulated(Duration::from_millis(1)).open().await.expect("the site opens");
        Self { cluster, first, second }
    }

    async fn wait_until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        let describe = || format!("{what}: {:?}", self.cluster.status().sources);
        eventually(Duration::from_secs(60), Duration::from_millis(50), || holds(self), describe).await;
    }

    async fn wait_for_key(&self, key: &str) {
        self.wait_until(key, |site| site.has(key)).await;
    }

    fn has(&self, key: &str) -> bool {
        self.cluster.find_tree("t").is_some_and(|tree| tree.get(key).is_some())
    }

    fn status(&self) -> SourceStatus {
        self.cluster.status().sources.remove(0)
    }

    fn reasons(&self) -> String {
        self.cluster.status().health.reasons.join(" | ")
    }

    async fn run<R: AdminRequest>(&self, request: R) -> serde_json::Value {
        R::ENDPOINT
            .call(&self.cluster, request.arguments())
            .expect("a valid request")
            .await
            .expect("the command succeeds")
    }

    fn metric(&self, name: &str) -> Option<u64> {
        let series = format!("tidewire_source_{name}{{tree=\"t\",source=\"in\"}} ");
        self.cluster.metrics().render().lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    }
}

#[tokio::test(start_paused = true)]
async fn a_reload_adds_changes_and_removes_sources_and_keeps_their_positions() {
    let site = TestSite::open(&[]).await;
    let reload = async |sources: &[SourceConfig]| {
        let done = site.cluster.reload(config(sources)).await.expect("the reload succeeds");
        assert_eq!(done.needs_restart, [""; 0]);
        done.sources
    };
    site.first.put("first-1", "v");
    assert_eq!(reload(&[source("in", "first")]).await, ["t/in"]);
    site.wait_for_key("first-1").await;
    assert_eq!(reload(&[source("in", "first")]).await, [""; 0]);

    site.second.put("second-1", "v");
    site.second.put("second-2", "v");
    assert_eq!(reload(&[source("in", "second")]).await, ["t/in"]);
    site.wait_for_key("second-2").await;
    assert_eq!(site.metric("failing"), Some(0));

    assert_eq!(reload(&[]).await, ["t/in"]);
    assert_eq!((site.cluster.status().sources.len(), site.metric("failing")), (0, None));
    site.second.put("second-3", "v");
    sleep(Duration::from_secs(60)).await;
    assert!(!site.has("second-3"));
    reload(&[source("in", "second")]).await;
    site.wait_for_key("second-3").await;
    assert!(!site.has("second-1"), "each start resumed from the stored position");

    let unknown = SourceConfig::new("in", "t", "other");
    let error = site.cluster.reload(config(&[unknown])).await.expect_err("the type is unknown");
    assert_eq!((error.kind(), site.status().kind.as_str()), (ErrorKind::Invalid, "memory"));
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn health_and_metrics_show_a_source_that_halts_or_keeps_failing() {
    let site = TestSite::open(&[source("in", "first")]).await;
    site.first.put("a", "v");
    site.wait_until("the change is counted", |site| site.metric("applied_changes_total") == Some(1)).await;
    assert_eq!(
        (site.reasons(), site.metric("owner"), site.metric("lag_bytes")),
        (String::new(), Some(1), None)
    );

    site.first.set_failure(Some(SourceError::retry("connection refused")));
    site.wait_until("the retries are reported", |site| site.reasons().contains("connection refused")).await;
    assert_eq!((site.metric("failing"), site.metric("halted")), (Some(1), Some(0)));

    site.first.set_failure(Some(SourceError::halt("the slot is gone")));
    site.wait_until("the source halts", |site| site.status().state == "halted").await;
    assert!(site.reasons().starts_with("source in (t) has halted: the slot is gone"), "{}", site.reasons());
    assert_eq!((site.cluster.status().health.state, site.metric("halted")), (HealthState::Degraded, Some(1)));
    assert_eq!(site.cluster.readiness(true).problems, []);

    site.first.set_failure(None);
    site.run(ResumeSource { source: "in".into(), tree: None }).await;
    site.wait_until("health recovers", |site| site.reasons().is_empty()).await;
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn health_shows_a_source_that_lacks_its_replicas() {
    let site = TestSite::open(&[SourceConfig { min_replicas: Some(2), ..source("in", "first") }]).await;
    site.first.put("a", "v");
    site.wait_until("the wait is reported", |site| site.reasons().contains("min_replicas")).await;
    assert!(site.metric("unconfirmed_seconds") > Some(0) && site.first.confirmed() == 0);

    site.cluster.reload(config(&[source("in", "first")])).await.expect("the reload succeeds");
    site.wait_until("the position is confirmed", |site| site.first.confirmed() == 1).await;
    assert_eq!(site.reasons(), "");
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_source_stays_paused_through_a_reload_and_a_reset() {
    let site = TestSite::open(&[source("in", "first")]).await;
    site.first.put("first-1", "v");
    site.wait_for_key("first-1").await;
    site.run(PauseSource { source: "in".into(), tree: None }).await;
    assert!(site.reasons().contains("tidewire sources resume in --tree t"), "{}", site.reasons());

    site.second.put("second-1", "v");
    site.cluster.reload(config(&[source("in", "second")])).await.expect("the reload succeeds");
    site.run(ResetSource { source: "in".into(), tree: None }).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!((site.status().state.as_str(), site.has("second-1")), ("paused", false));

    site.run(ResumeSource { source: "in".into(), tree: None }).await;
    site.wait_for_key("second-1").await;
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn a_standby_reports_an_unreachable_owner_and_takes_over_by_command() {
    let site = TestSite::open(&[SourceConfig { owner: Some("b".to_owned()), ..source("in", "first") }]).await;
    site.first.put("a", "v");
    site.wait_until("the owner is missed", |site| site.reasons().starts_with("source in (t)")).await;
    assert_eq!(
        (site.status().state.as_str(), site.metric("owner"), site.has("a")),
        ("standby", Some(0), false)
    );

    let response = site.run(TakeOverSource { source: "in".into(), tree: None }).await;
    assert_eq!((response["owner"].as_str(), response["former_owner"].as_str()), (Some("a"), Some("b")));
    site.wait_for_key("a").await;
    assert_eq!(site.metric("owner"), Some(1));
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn a_tree_with_a_source_is_deleted_only_by_force_and_leaves_nothing_behind() {
    let site = TestSite::open(&[source("in", "first")]).await;
    site.cluster.reload(ClusterConfig::new("a", "/data")).await.expect("the tree is not listed any more");
    site.cluster.add_source("t", "in", site.first.clone()).await.expect("the source is added");
    site.first.put("a", "v");
    site.wait_for_key("a").await;
    site.run(PauseSource { source: "in".into(), tree: None }).await;
    assert_eq!(site.metric("failing"), Some(1));

    let error = site.cluster.delete_tree("t", false).await.expect_err("the tree is needed");
    assert!(error.kind() == ErrorKind::Conflict && error.to_string().contains("source in"), "{error}");
    site.cluster.delete_tree("t", true).await.expect("the tree is deleted");
    assert_eq!((site.cluster.status().sources.len(), site.metric("failing")), (0, None));

    // The source of a new tree with the same name is not paused, and has no position.
    site.second.put("b", "v");
    site.cluster.reload(config(&[source("in", "second")])).await.expect("the reload succeeds");
    site.wait_for_key("b").await;
    site.cluster.abort().await;
}

/// Has a divergence or else an unavailable check, once it has stored a position.
struct SourceWithFinding {
    upstream: MemoryUpstream,
    has_diverged: bool,
}

#[async_trait::async_trait]
impl Source for SourceWithFinding {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        self.upstream.run(ctx).await
    }

    fn divergence(&self, _position: &[u8], _timeline: &[u8]) -> Option<String> {
        self.has_diverged.then(|| "rows differ".to_owned())
    }

    fn unavailable_check(&self, _position: &[u8], _timeline: &[u8]) -> Option<String> {
        (!self.has_diverged).then(|| "resync {source}".to_owned())
    }
}

async fn site_with_finding(has_diverged: bool) -> TestSite {
    let site = TestSite::open(&[]).await;
    let source = SourceWithFinding { upstream: site.first.clone(), has_diverged };
    site.cluster.add_source("t", "in", Box::new(source)).await.expect("the source is added");
    site.first.put("a", "v");
    site.wait_for_key("a").await;
    site
}

#[tokio::test(start_paused = true)]
async fn a_paused_source_still_reports_its_divergence() {
    let site = site_with_finding(true).await;
    let counts = || {
        let problems = site.cluster.problems();
        ["source_diverged", "source_stalled"]
            .map(|kind| problems.iter().filter(|problem| problem.kind == kind).count())
    };
    assert_eq!(counts(), [1, 0]);
    site.run(PauseSource { source: "in".into(), tree: None }).await;
    assert_eq!(counts(), [1, 1]);
    site.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_check_of_a_source_is_only_a_notice() {
    let site = site_with_finding(false).await;
    let problems = site.cluster.problems();
    let notice = problems.iter().find(|problem| problem.kind == "loss_check_unavailable");
    assert!(notice.expect("a notice").description.contains("resync in --tree t"), "{problems:?}");
    assert_eq!(site.cluster.status().health.state, HealthState::Ok);
    site.cluster.abort().await;
}

/// Stores a position like that of a PostgreSQL source, as release 0.6 did without storing the section.
struct FormerPostgresSource;

#[async_trait::async_trait]
impl Source for FormerPostgresSource {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let mut batch = tidewire_source::SourceBatch::new();
        batch.put("a", "v");
        batch.set_position(&b"pg\x01"[..]);
        ctx.write(batch).await?;
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn a_postgres_position_without_a_section_is_listed_until_its_slot_is_given_up() {
    let site = TestSite::open(&[]).await;
    site.cluster.add_source("t", "in", FormerPostgresSource).await.expect("the source is added");
    site.wait_for_key("a").await;
    site.cluster.stop_source("t", "in").await.expect("it runs");
    site.cluster.reload(config(&[])).await.expect("the reload succeeds");
    assert_eq!(site.status().state, "removed");
    assert!(site.reasons().contains("sources remove in --tree t --keep-slot"), "{}", site.reasons());

    let error = site.cluster.remove_source("t", "in", false).await.expect_err("the slot is not known");
    assert_eq!(error.kind(), ErrorKind::Conflict, "{error}");
    site.run(RemoveSource { source: "in".into(), tree: None, keep_slot: true }).await;
    site.cluster.reload(config(&[])).await.expect("the reload succeeds");
    assert_eq!((site.cluster.sources().len(), site.reasons()), (0, String::new()));
    site.cluster.abort().await;
}
