//! A tree merges deadlines only once every site and every node supports that. Until then, it refuses no write.

use std::sync::Arc;

use tidewire_cluster::status::problem_kinds::{DEADLINE_NOT_MERGED, LOSS_CHECK_UNAVAILABLE};
use tidewire_cluster::{Cluster, Tree};
use tidewire_core::health::ProblemKind;
use tidewire_site::store::Store;
use tidewire_tests::nodes::{DiskFate, NODE_SITE, NodePlan, NodeWorld, Opened};
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, started, three_sites};

/// Gives a value its first deadline, and returns whether that has used the feature.
async fn merges_deadlines(tree: &Tree) -> bool {
    let version = tree.put("k", "v").await.expect("written");
    tree.expire("k", 600 * SECOND).await.expect("written");
    let has_feature = tree.features().contains(&"deadlines");
    assert_eq!(tree.get("k").expect("it exists").version == version, has_feature);
    has_feature
}

fn reports(cluster: &Cluster, kind: ProblemKind) -> bool {
    cluster.problems().iter().any(|problem| problem.is(kind))
}

fn awaited(cluster: &Cluster) -> Vec<String> {
    cluster.status().awaited_upgrades.remove("t").unwrap_or_default()
}

#[test]
fn the_feature_waits_for_a_site_that_only_the_peer_of_a_peer_knows() {
    virtual_time(async {
        // The sites form a chain, and forward nothing.
        let mut world = World::new(0, 4);
        for (one, other) in [(0, 2), (0, 3), (1, 3), (2, 0), (3, 0), (3, 1)] {
            let id = world.sites[other].id().clone();
            world.sites[one].forget(&id);
        }
        world.sites[2].oldest_release = Some("0.3");
        for at in 0..3 {
            world.start(at).await;
        }
        sleep(10 * SECOND).await;
        for at in 0..3 {
            assert_eq!(awaited(&world.cluster(at)), ["d"]);
        }
        assert!(!merges_deadlines(&world.tree(0)).await);
        assert!(reports(&world.cluster(0), DEADLINE_NOT_MERGED));
        world.start(3).await;
        sleep(40 * SECOND).await;
        assert!(awaited(&world.cluster(0)).is_empty() && world.tree(0).features().is_empty());
        assert!(merges_deadlines(&world.tree(0)).await);
        sleep(SECOND).await;
        assert_eq!(world.tree(1).features(), ["merge", "deadlines"]);
    });
}

#[test]
fn the_support_of_other_sites_is_remembered_across_a_restart() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        world.isolate(0);
        world.sites[0].oldest_release = Some("0.3");
        world.kill_and_start(0).await;
        sleep(4 * SECOND).await;
        assert!(merges_deadlines(&world.tree(0)).await);
    });
}

#[test]
fn a_lone_site_needs_neither_the_feature_nor_tombstones_for_absent_keys() {
    virtual_time(async {
        let world = started(World::new(0, 1)).await;
        assert!(!merges_deadlines(&world.tree(0)).await);
        assert_eq!(world.cluster(0).problems(), []);
        let deleted = world.tree(0).transact(|transaction| Ok(transaction.invalidate(b"absent")?)).await;
        assert_eq!(deleted.expect("decided").version, None);
    });
}

#[test]
fn the_feature_waits_for_an_older_standby_also_after_a_takeover() {
    virtual_time(async {
        // This plan lists the peer in the settings of the nodes.
        let mut world =
            NodeWorld::new(1, 3, NodePlan { store_loses_data: true, ..NodePlan::default() }).await;
        for node in &mut world.nodes {
            node.start(Arc::new(|_: Opened| {}));
        }
        sleep(20 * SECOND).await;
        let owner = world.owner().expect("a node owns the site").0;
        let older = (owner + 1) % 3;
        world.nodes[older].crash(DiskFate::Kept).await;

        // Leave the note as release 0.3 writes it.
        let (store, suffix) = (&world.stores.0[0], format!("nodes/{}", world.nodes[older].name()));
        let names = store.list("", "").await.expect("listed");
        let name = names.iter().find(|name| name.ends_with(&suffix)).expect("a note");
        let note = store.get(name).await.expect("readable").expect("it exists").0;
        let note = String::from_utf8_lossy(&note).replace("\"features\"", "\"unknown\"");
        store.put(name, note.into()).await.expect("stored");

        world.nodes[owner].crash(DiskFate::Kept).await;
        world.peer.oldest_release = Some("0.3");
        world.peer.start().await.expect("it starts");
        let peer = world.peer.cluster().expect("it runs").clone();
        let tree = peer.tree("t").await.expect("it is open");
        for _ in 0..120 {
            assert!(!merges_deadlines(&tree).await);
            sleep(SECOND).await;
        }
        let successor = world.owner().expect("a standby has taken over").1.cluster;
        assert_eq!([awaited(&peer), awaited(&successor)], [[NODE_SITE]; 2]);
        assert!(!reports(&peer, LOSS_CHECK_UNAVAILABLE), "the owner runs this release");

        world.nodes[older].start(Arc::new(|_: Opened| {}));
        sleep(60 * SECOND).await;
        assert!(merges_deadlines(&tree).await);
    });
}

#[test]
fn a_deadline_that_rewrites_a_long_key_has_a_notice_until_it_is_accepted() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        assert!(merges_deadlines(&world.tree(0)).await);
        let key = "k".repeat(4_090);
        world.tree(0).put(key.clone(), "v").await.expect("written");
        assert_eq!(world.cluster(0).problems(), []);
        world.tree(0).expire(key, 600 * SECOND).await.expect("written");
        sleep(SECOND).await;
        world.kill_and_start(0).await;
        assert!(reports(&world.cluster(0), DEADLINE_NOT_MERGED));
        world.cluster(0).accept_loss(Some("t")).await.expect("accepted");
        assert!(!reports(&world.cluster(0), DEADLINE_NOT_MERGED));
    });
}

#[test]
fn a_peer_that_reports_like_release_0_3_has_a_notice_until_it_is_upgraded() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        assert!(merges_deadlines(&world.tree(0)).await);
        sleep(40 * SECOND).await;
        world.tree(1).reports().attach_bytes("deadlines", Vec::new().into()).expect("removed");
        sleep(10 * SECOND).await;
        assert!(reports(&world.cluster(0), LOSS_CHECK_UNAVAILABLE));
        world.kill_and_start(1).await;
        sleep(40 * SECOND).await;
        assert!(!reports(&world.cluster(0), LOSS_CHECK_UNAVAILABLE));
    });
}
