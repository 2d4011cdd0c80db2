//! Tests that the other features of a cluster survive a takeover.

use std::time::Duration;

use tidewire_core::sink::MemDestination;
use tidewire_source::testing::MemoryUpstream;
use tokio::time::sleep;

use super::rig::{Rig, config, eventually, has, ordinary, put, reasons, within};
use crate::config::{ClusterConfig, Peer, TreeConfig};
use crate::retirement::RetireOptions;
use crate::status::HealthState;
use crate::{Batch, Cluster};

fn with_peer(mut config: ClusterConfig, peer: &str) -> ClusterConfig {
    config.peers.push(Peer::new(peer, "http://127.0.0.1:1"));
    config
}

/// Crashes the owner, and opens the site on a node with an empty disk.
async fn crash(rig: &Rig, owner: Cluster, next: ClusterConfig) -> Cluster {
    owner.abort().await;
    drop(owner);
    rig.open(next).await
}

#[tokio::test(start_paused = true)]
async fn a_peer_sees_only_a_reconnect_and_a_sink_resumes_at_once() {
    let (rig, destination) = (Rig::new().await, MemDestination::new());
    let us = rig.open(with_peer(ordinary("us"), "eu")).await;
    let mut eu = rig.open(with_peer(config("a"), "us")).await;
    let link_boot = eu.0.links.boot;
    for (round, node) in ["b", "a", "c"].into_iter().enumerate() {
        eu.add_sink("orders", "out", destination.sink()).await.expect("it is added");
        let (from_eu, from_us) = (format!("eu{round}"), format!("us{round}"));
        put(&eu, &from_eu).await;
        eventually(2, || destination.held().iter().any(|change| change.key == from_eu.as_bytes())).await;
        put(&us, &from_us).await;
        eventually(30, || has(&us, &from_eu) && has(&eu, &from_us)).await;
        assert_eq!((reasons(&us), reasons(&eu)), (String::new(), String::new()));
        let run = eu.boot();
        eu = crash(&rig, eu, with_peer(config(node), "us")).await;
        assert!(eu.0.links.boot == link_boot && eu.boot() != run);
        assert!(has(&eu, &from_us));
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_resumes_on_the_next_node_and_stays_paused() {
    let (rig, upstream) = (Rig::new().await, MemoryUpstream::new());
    let mut eu = rig.open(config("a")).await;
    for (node, is_paused) in [("b", false), ("c", true), ("a", false)] {
        let end = upstream.put(node, "v");
        eu.add_source("orders", "in", upstream.clone()).await.expect("it is added");
        assert_eq!(eu.sources()[0].state == "paused", node == "a");
        eu.resume_source("orders", "in").await.expect("resumed");
        eventually(5, || upstream.confirmed() == end).await;
        assert_eq!((has(&eu, node), eu.sources()[0].applied), (true, 1));
        if is_paused {
            eu.pause_source("orders", "in").await.expect("paused");
        }
        eu = crash(&rig, eu, config(node)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn created_and_deleted_trees_stay_that_way() {
    let rig = Rig::new().await;
    let a = rig.open(config("a")).await;
    for name in ["deleted", "kept", "recreated"] {
        a.create_tree(TreeConfig::new(name)).await.expect("created").put("old", "v").await.expect("written");
    }
    let published = a.node().expect("a node").read_cluster(a.id()).await.expect("a descriptor").trees;
    assert_eq!(published, ["deleted", "kept", "orders", "recreated"]);
    a.checkpoint().await.expect("a checkpoint");
    for name in ["deleted", "recreated"] {
        a.delete_tree(name, false).await.expect("deleted");
    }
    a.create_tree(TreeConfig::new("recreated"))
        .await
        .expect("created")
        .put("new", "v")
        .await
        .expect("written");

    let b = crash(&rig, a, config("b")).await;
    let names: Vec<String> = b.tree_members().into_iter().map(|tree| tree.name).collect();
    assert_eq!(names, ["kept", "orders", "recreated"]);
    let has = |tree, key| b.find_tree(tree).expect("it is open").get(key).is_some();
    assert!(has("kept", "old") && has("recreated", "new") && !has("recreated", "old"));
}

#[tokio::test(start_paused = true)]
async fn batches_sagas_and_counters_continue_on_the_next_node() {
    let two_trees = |node| {
        let mut config = config(node);
        config.trees.push(TreeConfig::new("stock"));
        config
    };
    let parts = |key: &'static str| {
        let (mut order, mut stock) = (Batch::new(), Batch::new());
        order.put(key, "paid");
        stock.increment("sold", 1);
        [("orders", order), ("stock", stock)]
    };
    let rig = Rig::new().await;
    let a = rig.open(two_trees("a")).await;
    a.batch(parts("batch")).await.expect("committed");
    let saga = a.saga("checkout", Duration::from_secs(600)).await.expect("begun");
    saga.prepare("pay", parts("saga")).await.expect("prepared");
    drop(saga);

    let b = crash(&rig, a, two_trees("b")).await;
    assert!(has(&b, "batch") && !has(&b, "saga"));
    b.find_saga("checkout", None).expect("it is open").commit().await.expect("committed");
    let c = crash(&rig, b, two_trees("c")).await;
    assert!(has(&c, "saga"));
    assert_eq!(c.find_tree("stock").and_then(|tree| tree.get("sold")).expect("a counter").value, "2");
}

#[tokio::test(start_paused = true)]
async fn a_seed_and_a_retirement_survive_a_takeover() {
    let rig = Rig::new().await;
    let us = rig.open(with_peer(ordinary("us"), "eu")).await;
    let a = rig.open(with_peer(config("a"), "us")).await;
    put(&us, "seeded").await;
    eventually(30, || has(&a, "seeded")).await;
    a.reseed("us", None).await.expect("a seed is requested");
    assert!(!a.0.repairs.seeding().is_empty());
    eventually(60, || a.0.repairs.seeding().is_empty()).await;
    us.abort().await;

    let b = crash(&rig, a, with_peer(config("b"), "us")).await;
    assert!(has(&b, "seeded") && b.0.repairs.seeding().is_empty(), "the request for the seed is fulfilled");
    sleep(Duration::from_secs(60)).await;
    within(120, b.retire_peers(&["us"], &RetireOptions::default())).await.expect("retired");
    let c = crash(&rig, b, with_peer(config("c"), "us")).await;
    assert_eq!(c.retirements().iter().map(|retired| retired.id.as_str()).collect::<Vec<_>>(), ["us"]);
    put(&c, "later").await;
}

#[tokio::test(start_paused = true)]
async fn an_outdated_file_discards_nothing_until_it_is_reloaded() {
    let rig = Rig::new().await;
    let a = rig.open(with_peer(config("a"), "us")).await;
    put(&a, "eu/k").await;
    put(&a, "us/k").await;
    let outdated = |node| {
        let mut config = config(node);
        config.trees[0].interest = vec!["eu/".to_owned()];
        config
    };
    let mut owner = a;
    // The second node with the same file must not take the first one for a confirmation.
    for node in ["b", "c"] {
        owner = crash(&rig, owner, outdated(node)).await;
        assert_eq!(owner.release_unlisted_peers().await.expect("no failure"), 0);
        assert!(has(&owner, "us/k") && !owner.0.links.unlisted_holders().is_empty());
        let reasons = reasons(&owner);
        assert!(
            reasons.contains("retained for peer us") && reasons.contains("interest of tree orders"),
            "{reasons}"
        );
    }
    owner.reload(with_peer(config("c"), "us")).await.expect("the right file");
    assert!(has(&owner, "us/k") && !reasons(&owner).contains("SIGHUP"));

    owner = crash(&rig, owner, config("d")).await;
    owner.reload(config("d")).await.expect("the peer was really removed");
    sleep(Duration::from_secs(1)).await;
    assert_eq!(owner.0.links.unlisted_holders(), [""; 0]);
    assert_eq!(owner.status().health.state, HealthState::Ok, "{}", reasons(&owner));
}
