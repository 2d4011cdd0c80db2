//! Tests of single parts. They build only what the part uses, and open no site.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::MemDisk;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_source::SourceSettings;
use tidewire_source::testing::MemoryUpstream;

use super::rig::eventually;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::sinks::Sinks;
use crate::cluster::site::parts::SiteResources;
use crate::cluster::sources::Sources;
use crate::cluster::trees::lifecycle::TreeLifecycle;
use crate::cluster::{ClusterBuilder, SinkOptions};
use crate::config::{ClusterConfig, TreeConfig};
use crate::plugin::testing::MemDestination;
use crate::status::TreeSource;

/// Returns a lifecycle with the tree `t`, and the resources that keep its directory open.
async fn lifecycle() -> (Arc<TreeLifecycle>, SiteResources) {
    let id = ClusterId::new("a").expect("a name");
    let transport = MemNetwork::new(&Random::from_seed(1)).endpoint(&id);
    let builder = ClusterBuilder::new(ClusterConfig::new("a", "/data")).disk(Arc::new(MemDisk::new()));
    let builder = builder.meta(Arc::new(MemMeta::new())).transport(Arc::new(transport));
    let (links, resources) =
        builder.simulated(Duration::from_millis(3)).open_components(None).await.expect("opens");
    links.recall(&[]).await.expect("has no peers");
    let lifecycle = TreeLifecycle::new(&Arc::new(RecoveryStatus::new(id)), &links).await.expect("built");
    lifecycle.create(TreeConfig::new("t"), false).await.expect("created");
    (Arc::new(lifecycle), resources)
}

#[tokio::test(start_paused = true)]
async fn the_lifecycle_drops_a_deleted_tree_and_its_keys() {
    let (lifecycle, _resources) = lifecycle().await;
    let (trees, site_tree) = (&lifecycle.trees, Arc::downgrade(&lifecycle.trees.get("t").expect("open")));
    assert_eq!(trees.source_of("t"), TreeSource::Kept);
    trees.require("t").expect("open").put("k", "v").await.expect("written");

    lifecycle.delete_tree("t", false).await.expect("deleted");
    assert!(site_tree.upgrade().is_none() && trees.members().is_empty() && trees.deleted_at("t").is_some());

    let tree = lifecycle.start_tree(TreeConfig::new("t")).await.expect("created");
    assert!(tree.size().entries == 0 && trees.deleted_at("t").is_none());
    assert_eq!(trees.source_of("t"), TreeSource::None);
}

#[tokio::test(start_paused = true)]
async fn sinks_deliver_unless_they_are_paused() {
    let ((lifecycle, _resources), destination) = (lifecycle().await, MemDestination::new());
    let TreeLifecycle { context, trees, links, .. } = &*lifecycle;
    let (sinks, tree) = (Arc::new(Sinks::new(context, trees, links)), trees.require("t").expect("open"));
    sinks
        .add_checked(&tree, "out", Box::new(destination.sink()), SinkOptions::default())
        .await
        .expect("added");
    tree.put("first", "v").await.expect("written");
    eventually(10, || destination.changes().len() == 1).await;

    sinks.pause_sink("t", "out").await.expect("paused");
    tree.put("second", "v").await.expect("written");
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(destination.changes().len(), 1);
    sinks.resume_sink("t", "out").await.expect("resumed");
    eventually(10, || destination.changes().len() == 2).await;

    sinks.remove_sink("t", "out").await.expect("removed");
    assert!(sinks.status().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_source_that_is_started_again_continues_from_its_position() {
    let ((lifecycle, _resources), upstream) = (lifecycle().await, MemoryUpstream::new());
    let sources = Arc::new(Sources::new(&lifecycle.context, &lifecycle.trees));
    let tree = lifecycle.trees.require("t").expect("open");
    let start = || sources.start(&tree, "in", Box::new(upstream.clone()), SourceSettings::default());
    for key in ["first", "second"] {
        start().await.expect("started");
        assert_eq!(start().await.expect_err("it is running").kind(), ErrorKind::Conflict);
        let position = upstream.put(key, "v");
        eventually(30, || upstream.confirmed() == position).await;
        assert_eq!(sources.status()[0].applied, 1);
        sources.stop_source("t", "in").await.expect("stopped");
    }
    assert!(tree.get("first").is_some() && tree.get("second").is_some());
}
