//! Tests for sink commands that are interrupted at any point by a metadata failure or a crash.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidewire_core::disk::MemDisk;
use tidewire_core::id::{ClusterId, Dot, Hlc, Offset, PartitionId, Version};
use tidewire_core::meta::{FaultyMeta, MemMeta, MetaStore};
use tidewire_core::random::Random;
use tidewire_core::record::Kind;
use tidewire_core::sink::DeadLetter;
use tidewire_core::transport::MemNetwork;
use tidewire_core::tree::LogView;

use super::*;
use crate::cluster::Cluster;
use crate::config::{ClusterConfig, OnPoison};

/// A process with its disk.
struct Bench {
    disk: MemDisk,
    store: MemMeta,
    /// The same store, with faults.
    meta: FaultyMeta,
    cluster: Cluster,
}

impl Bench {
    async fn new() -> Self {
        let store = MemMeta::new();
        let meta = FaultyMeta::new(Arc::new(store.clone()));
        let disk = MemDisk::new();
        let cluster = open(&disk, &meta).await;
        cluster.tree("t").await.expect("created");
        let settings = [("name", "out"), ("tree", "t"), ("type", "http"), ("url", "http://127.0.0.1:7639/")];
        let settings = settings.map(|(key, value)| (key.to_owned(), json!(value)));
        cluster.0.sinks.keep_sink(settings.into()).await.expect("added");
        Self { disk, store, meta, cluster }
    }

    /// Kills the process and starts it again, with a store that works.
    async fn again(&mut self) {
        self.cluster.abort().await;
        (self.store, self.disk) = (self.store.crash(), self.disk.crash(1));
        self.meta = FaultyMeta::new(Arc::new(self.store.clone()));
        self.cluster = open(&self.disk, &self.meta).await;
    }

    /// What is stored of the sink's settings.
    async fn on_poison(&self) -> Option<OnPoison> {
        let kept = self.meta.get(&kept_key("t", "out")).await.expect("readable")?;
        Some(stored(&kept).expect("settings").on_poison)
    }

    fn states(&self) -> Vec<String> {
        self.cluster.status().sinks.into_iter().map(|sink| sink.state).collect()
    }
}

async fn open(disk: &MemDisk, meta: &FaultyMeta) -> Cluster {
    let (id, random) = (ClusterId::new("a").expect("a name"), Random::from_seed(1));
    let mut config = ClusterConfig::new("a", "/data");
    config.trees = vec![crate::config::TreeConfig::new("t")];
    let builder = Cluster::builder(config).disk(Arc::new(disk.clone())).meta(Arc::new(meta.clone()));
    let builder = builder.transport(Arc::new(MemNetwork::new(&random).endpoint(&id)));
    builder.simulated(Duration::from_millis(3)).open().await.expect("opens")
}

#[tokio::test(start_paused = true)]
async fn a_sink_gets_its_new_settings_or_goes_on_with_those_that_it_has() {
    let (mut refused, mut done) = (0, 0);
    for transactions in 0..12 {
        let mut bench = Bench::new().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        bench.meta.fail_commits_after(transactions);
        let settings = [("on_poison".to_owned(), json!("dead_letter"))];
        let changed = bench.cluster.0.sinks.change_sink("t", "out", settings.into()).await;
        let expected = if changed.is_ok() { OnPoison::DeadLetter } else { OnPoison::Stop };
        *(if changed.is_ok() { &mut done } else { &mut refused }) += 1;
        bench.meta.heal();
        tokio::time::sleep(Duration::from_secs(120)).await;
        assert_eq!(bench.states(), ["caught_up"], "{transactions}: {changed:?}");
        assert_eq!(bench.on_poison().await, Some(expected), "{transactions}: {changed:?}");
        bench.again().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(bench.states(), ["caught_up"], "{transactions}: {changed:?}");
        bench.cluster.abort().await;
    }
    assert!(refused > 0 && done > 0, "{refused} {done}");
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_was_removed_stays_removed_wherever_the_process_ends() {
    let (mut removed, mut half) = (0, 0);
    for transactions in 0..12 {
        let mut bench = Bench::new().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        bench.meta.fail_commits_after(transactions);
        let answer = bench.cluster.remove_sink("t", "out").await;
        bench.again().await;
        if answer.is_ok() {
            assert_eq!(bench.states(), Vec::<String>::new(), "{transactions}");
            removed += 1;
        } else if bench.on_poison().await.is_none() {
            // What it still holds is given up by the same order.
            let holds_log = bench.meta.get("cursor/t/sink out").await.expect("readable").is_some();
            assert_eq!(bench.states(), Vec::from_iter(holds_log.then_some("removed")), "{transactions}");
            drop(bench.cluster.remove_sink("t", "out").await);
            half += 1;
        } else {
            let position = bench.meta.get("cursor/t/sink out").await.expect("readable");
            assert!(
                position.is_some_and(|position| !position.is_empty()),
                "{transactions}: it would begin anew"
            );
            bench.cluster.remove_sink("t", "out").await.expect("removed");
        }
        let mut left = bench.meta.list("").await.expect("readable");
        // The numbers of leases are never given out again, and a sink that returns must know of its removal.
        left.retain(|(key, _)| {
            key.contains("out") && !key.starts_with("lease/") && key != "sink-removed/t/out"
        });
        assert_eq!(left, [], "{transactions}");
        bench.cluster.abort().await;
    }
    assert!(removed > 0 && half > 0, "{removed} {half}");
}

#[tokio::test(start_paused = true)]
async fn a_stored_sink_that_cannot_start_stops_nothing_else_and_the_status_says_why() {
    let mut bench = Bench::new().await;
    let other = "name = \"other\"\ntree = \"t\"\ntype = \"of a plugin\"\n";
    let puts = [("other", other), ("broken", "]")];
    let puts = puts.map(|(name, settings)| MetaChange::put(kept_key("t", name), settings));
    bench.meta.commit(puts.into()).await.expect("stored");
    bench.again().await;
    bench.cluster.tree("t").await.expect("it is there").put("k", "v").await.expect("written");
    let sinks = bench.cluster.status().sinks;
    for (name, said) in [("other", "of a plugin"), ("broken", "cannot be read")] {
        let sink = sinks.iter().find(|sink| sink.name == name).expect("it is shown");
        let reason = sink.reason.as_deref().unwrap_or_default();
        assert!(sink.state == "halted" && reason.contains("cannot start"), "{sink:?}");
        assert!(reason.contains(said) && reason.contains("change or remove it"), "{sink:?}");
        bench.cluster.remove_sink("t", name).await.expect("removed");
    }
    assert_eq!(bench.cluster.status().sinks.len(), 1, "the third one runs");
    bench.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_cannot_start_shows_its_lag_and_dead_letters_until_its_tree_is_deleted() {
    let mut bench = Bench::new().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    bench.cluster.pause_sink("t", "out").await.expect("paused");
    let tree = bench.cluster.tree("t").await.expect("it is there");
    for key in ["a", "b", "c"] {
        tree.put(key, "v").await.expect("written");
    }
    let (origin, incarnation) = (tree.identity().origin(), tree.identity().incarnation);
    let letter = DeadLetter {
        at: tree.end(),
        kind: Kind::Set,
        key: "a".into(),
        end_key: None,
        value: "v".into(),
        deadline_ms: None,
        version: Version { hlc: Hlc::new(1), origin },
        dot: Dot { origin, incarnation, partition: PartitionId::new(0), offset: Offset::ZERO },
        error: "refused".to_owned(),
        parked_ms: 1,
    };
    let (tree_name, name) = (TreeName::new("t").expect("a name"), SinkName::new("out").expect("a name"));
    bench
        .cluster
        .0
        .sinks
        .letters_of(&tree_name, &name)
        .expect("running")
        .park(&letter)
        .await
        .expect("stored");
    let before = bench.cluster.status().sinks.remove(0);
    bench.meta.commit(vec![MetaChange::put(kept_key("t", "out"), "]")]).await.expect("stored");
    bench.again().await;

    let sink = bench.cluster.status().sinks.remove(0);
    assert_eq!((sink.state.as_str(), sink.dead_letters), ("halted", 1), "{sink:?}");
    assert!(before.lag.entries >= 3 && sink.lag.entries >= before.lag.entries, "{before:?} {sink:?}");
    assert!(sink.lag.bytes > 0 && sink.checkpoint == before.checkpoint, "{before:?} {sink:?}");
    assert_eq!(bench.cluster.dead_letters("t", "out").await.expect("listed").len(), 1);
    let refused = bench.cluster.restart_sink("t", "out").expect_err("it has no settings");
    assert!(refused.to_string().contains("cannot start"), "{refused}");
    let metrics = bench.cluster.metrics().render();
    for (name, value) in
        [("lag_entries", sink.lag.entries), ("dead_letters", 1), ("sink_delivered_records_total", 0)]
    {
        let line = format!("tidewire_{name}{{tree=\"t\",sink=\"out\"}} {value}\n");
        assert!(metrics.contains(&line), "{line} is missing from {metrics}");
    }
    bench.cluster.0.sinks.end_all(&tree_name).await;
    assert!(!bench.cluster.metrics().render().contains("sink=\"out\""));
    assert_eq!(bench.states(), Vec::<String>::new());
    bench.cluster.abort().await;
}

#[cfg(feature = "kafka")]
#[tokio::test(start_paused = true)]
async fn the_status_names_the_topic_of_a_kafka_sink_and_not_its_template() {
    let bench = Bench::new().await;
    // The sink is paused from the start, so it never connects.
    bench.meta.commit(vec![MetaChange::put("paused/t/kafka", "")]).await.expect("stored");
    let settings = [("name", "kafka"), ("tree", "t"), ("type", "kafka"), ("brokers", "127.0.0.1:7639")];
    let settings = settings.map(|(key, value)| (key.to_owned(), json!(value)));
    bench.cluster.0.sinks.keep_sink(settings.into()).await.expect("added");
    let sink =
        bench.cluster.status().sinks.into_iter().find(|sink| sink.name == "kafka").expect("it is shown");
    assert_eq!(sink.destination.as_deref(), Some("topic t at 127.0.0.1:7639"));
    bench.cluster.abort().await;
}

#[tokio::test(start_paused = true)]
async fn a_reload_starts_a_listed_sink_that_was_removed() {
    let bench = Bench::new().await;
    let mut config = ClusterConfig::clone(&bench.cluster.0.context.config());
    let mut sink = SinkConfig::new("listed", "t", "http");
    sink.settings.insert("url".to_owned(), "http://127.0.0.1:7639/listed".into());
    config.sinks.push(sink);
    for _ in 0..2 {
        assert_eq!(bench.cluster.reload(config.clone()).await.expect("reloaded").sinks, ["t/listed"]);
        bench.cluster.remove_sink("t", "listed").await.expect("it runs");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_has_left_the_configuration_is_reported_once_it_holds_records_but_the_site_stays_ready() {
    let bench = Bench::new().await;
    bench.cluster.remove_sink("t", "out").await.expect("it runs");
    let without = ClusterConfig::clone(&bench.cluster.0.context.config());
    let mut sink = SinkConfig::new("listed", "t", "http");
    sink.settings.insert("url".to_owned(), "http://127.0.0.1:7639/listed".into());
    bench.cluster.reload(ClusterConfig { sinks: vec![sink], ..without.clone() }).await.expect("reloaded");
    let done = bench.cluster.reload(without).await.expect("reloaded");
    assert_eq!((done.sinks, done.needs_restart), (vec!["t/listed".to_owned()], Vec::new()));

    bench.cluster.tree("t").await.expect("it is there").put("k", "v").await.expect("written");
    tokio::time::sleep(Duration::from_secs(120)).await;
    let causes: Vec<_> = bench.cluster.problems().into_iter().filter_map(|problem| problem.cause).collect();
    assert_eq!((causes, bench.cluster.readiness(true).ready), (vec!["sink.removed".to_owned()], true));
    bench.cluster.remove_sink("t", "listed").await.expect("it is listed");
    assert_eq!((bench.states(), bench.cluster.problems()), Default::default());
    bench.cluster.abort().await;
}
