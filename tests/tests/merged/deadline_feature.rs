//! A tree with several writers merges deadlines from its first write, whatever it has heard from the other sites.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_cluster::status::problem_kinds::DEADLINE_NOT_MERGED;
use tidewire_tests::nodes::{NodePlan, NodeWorld, Opened};
use tidewire_tests::{ProblemQueries, World, virtual_time};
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

#[test]
fn the_first_write_merges_deadlines_although_no_peer_has_ever_answered() {
    virtual_time(async {
        let mut world = World::new(0, 3);
        world.start(0).await;
        assert!(merges_deadlines(&world.tree(0)).await);
        sleep(10 * SECOND).await;
        assert!(!world.cluster(0).has_problem(DEADLINE_NOT_MERGED));
        world.start(1).await;
        world.start(2).await;
        world.demand_convergence(90 * SECOND).await;
        assert_eq!(world.tree(2).features(), ["merge", "deadlines"]);
    });
}

#[test]
fn the_first_write_after_a_restart_merges_deadlines_while_the_peers_are_away() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        world.isolate(0);
        world.kill_and_start(0).await;
        assert!(merges_deadlines(&world.tree(0)).await);
    });
}

#[test]
fn a_new_owner_merges_deadlines_before_it_has_heard_from_its_standbys() {
    virtual_time(async {
        // This plan lists the peer in the settings of the nodes.
        let mut world =
            NodeWorld::new(1, 3, NodePlan { store_loses_data: true, ..NodePlan::default() }).await;
        for node in &mut world.nodes {
            node.start(Arc::new(|_: Opened| {}));
        }
        while world.owner().is_none() {
            sleep(Duration::from_millis(100)).await;
        }
        sleep(SECOND).await;
        let owner = world.owner().expect("a node owns the site").1.cluster;
        assert!(merges_deadlines(&owner.tree("t").await.expect("it is open")).await);
    });
}

#[test]
fn every_report_tells_release_0_6_that_the_site_merges_deadlines() {
    virtual_time(async {
        let world = three_sites(0).await;
        sleep(10 * SECOND).await;
        let received = world.tree(0).reports().received();
        assert_eq!(received.len(), 2);
        for other in received {
            // The fields 1 and 4 of a protobuf message, both true.
            assert_eq!(other.report.attachments["deadlines"][..], [1 << 3, 1, 4 << 3, 1]);
        }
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
        assert!(world.cluster(0).has_problem(DEADLINE_NOT_MERGED));
        world.cluster(0).accept_loss(Some("t")).await.expect("accepted");
        assert!(!world.cluster(0).has_problem(DEADLINE_NOT_MERGED));
    });
}
